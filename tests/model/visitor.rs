//! The client of an entity's connection. It reads and writes its WebSocket while the history goes on.

use futures_util::{SinkExt, StreamExt};
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, watch};
use tokio_tungstenite::client_async;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;

use crate::nodes::{Nodes, text};
use crate::tokens::{USUAL_CALLER, bearer};

pub struct Visitor {
    pub name: String,
    /// Such as `hall/a`.
    pub room: String,
    pub sent: Vec<String>,
    /// It has done something that ends its connection.
    pub is_leaving: bool,
    /// The process that holds its socket.
    pid: u32,
    earlier_stops: usize,
    outgoing: Option<mpsc::UnboundedSender<Value>>,
    heard: watch::Receiver<Heard>,
}

#[derive(Clone, Default)]
pub struct Heard {
    pub words: Vec<String>,
    /// Why the connection has ended.
    pub end: Option<String>,
}

/// The service and the id of a room.
pub fn service_and_id(room: &str) -> (&'static str, &str) {
    let (journal, id) = room.split_once('/').expect("a journal and an id");
    (if journal == "hall" { "Halls" } else { "Booths" }, id)
}

impl Visitor {
    /// Returns when the first message has come, or the connection has ended.
    pub fn enter(nodes: &Nodes, room: &str, name: String) -> Self {
        let host = nodes.host();
        let address = host.services.address().to_string();
        let (service, id) = service_and_id(room);
        let (outgoing, queue) = mpsc::unbounded_channel();
        let (tell, mut heard) = watch::channel(Heard::default());
        outgoing.send(json!({"id": id, "text": name})).expect("the queue is open");
        nodes.runtime.spawn(async move {
            let end = converse(&address, service, queue, &tell)
                .await
                .unwrap_or_else(|error| error.to_string());
            tell.send_modify(|heard| heard.end = Some(end));
        });
        let changed = nodes.finish_within(stead_common::testing::PATIENCE, heard.changed());
        assert!(changed.is_some(), "the opening of {name} in {room} gets no response");
        Self {
            name,
            room: room.into(),
            sent: Vec::new(),
            is_leaving: false,
            pid: host.pid(),
            earlier_stops: nodes.stops.len(),
            outgoing: Some(outgoing),
            heard,
        }
    }

    /// Sends a new word with this ending, and does not wait.
    pub fn say(&mut self, ending: &str) {
        let word = format!("{}.{}{ending}", self.name, self.sent.len());
        if let Some(outgoing) = &self.outgoing {
            // The connection may have ended.
            let _ = outgoing.send(json!({"text": word}));
        }
        self.sent.push(word);
    }

    /// Drops the socket behind the words so far.
    pub fn hang_up(&mut self) {
        self.is_leaving = true;
        self.outgoing = None;
    }

    pub fn heard(&self) -> Heard {
        self.heard.borrow().clone()
    }

    pub fn is_present(&self) -> bool {
        !self.is_leaving && self.heard.borrow().end.is_none()
    }

    /// Its own node has stopped, or one that may have owned its room was killed.
    pub fn has_met_a_fault(&self, nodes: &Nodes) -> bool {
        nodes.stops[self.earlier_stops..].iter().any(|stop| stop.is_kill || stop.pid == self.pid)
    }
}

async fn converse(
    address: &str,
    service: &str,
    mut queue: mpsc::UnboundedReceiver<Value>,
    tell: &watch::Sender<Heard>,
) -> Result<String, Box<dyn std::error::Error + Send + Sync>> {
    let mut request =
        format!("ws://{address}/everything.v1.{service}/Join").into_client_request()?;
    request.headers_mut().insert("authorization", bearer(USUAL_CALLER).parse()?);
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    let (mut socket, _) = client_async(request, stream).await?;
    loop {
        tokio::select! {
            word = queue.recv() => match word {
                Some(word) => socket.send(Message::text(word.to_string())).await?,
                None => return Ok("it has hung up".into()),
            },
            frame = socket.next() => match frame.transpose()? {
                Some(Message::Text(json)) => {
                    let word: Value = serde_json::from_str(&json)?;
                    tell.send_modify(|heard| heard.words.push(text(&word["text"]).into()));
                }
                Some(Message::Ping(_) | Message::Pong(_)) => {}
                other => return Ok(format!("{other:?}")),
            },
        }
    }
}
