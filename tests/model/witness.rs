//! An HTTP server to which the guest's consumers and the target of its effects report. It is
//! outside the store, so no erasure or restore changes what it has seen.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

use crate::clock::Stopwatch;

/// The words that a reader got for each entity, in order.
pub type Received = BTreeMap<String, Vec<String>>;

#[derive(Clone, Copy, Default, PartialEq)]
pub enum Gate {
    #[default]
    Open,
    Refusing,
    /// Responds only when the gate changes, and then refuses.
    Stalling,
}

#[derive(Default)]
pub struct Testimony {
    pub consumers: Gate,
    pub target: Gate,
    /// When the method with a declared rate has called.
    pub paced: Vec<Duration>,
    /// How often each word has come, also in vain.
    attempts: BTreeMap<String, usize>,
    /// By reader.
    pub received: BTreeMap<String, Received>,
    /// The word of each refused event, by reader, id and number.
    refused: BTreeMap<(String, String, u64), String>,
}

impl Testimony {
    fn gate(&self, reader: &str) -> Gate {
        if reader == "target" { self.target } else { self.consumers }
    }

    pub fn refused(&self, reader: &str, id: &str, seq: u64) -> Option<String> {
        self.refused.get(&(reader.into(), id.into(), seq)).cloned()
    }

    pub fn receive(&mut self, reader: &str, id: &str, word: &str) {
        let of_reader = self.received.entry(reader.into()).or_default();
        of_reader.entry(id.into()).or_default().push(word.into());
    }
}

#[derive(Clone)]
pub struct Witness {
    pub origin: String,
    stopwatch: Stopwatch,
    testimony: Arc<Mutex<Testimony>>,
}

impl Witness {
    /// It ends with the runtime.
    pub async fn start(stopwatch: Stopwatch) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let origin = format!("http://{}", listener.local_addr().expect("an address"));
        let witness = Self { origin, stopwatch, testimony: Arc::default() };
        let server = witness.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(server.clone().serve(stream));
            }
        });
        witness
    }

    pub fn testimony(&self) -> MutexGuard<'_, Testimony> {
        self.testimony.lock().expect("the witness has not panicked")
    }

    pub fn received(&self, reader: &str) -> Received {
        self.testimony().received.get(reader).cloned().unwrap_or_default()
    }

    pub fn attempts(&self, word: &str) -> usize {
        self.testimony().attempts.get(word).copied().unwrap_or_default()
    }

    /// All words that a reader has got.
    pub fn words(&self, reader: &str) -> BTreeSet<String> {
        self.received(reader).into_values().flatten().collect()
    }

    async fn serve(self, stream: TcpStream) -> Option<()> {
        let mut lines = BufReader::new(stream).lines();
        loop {
            let line = lines.next_line().await.ok()??;
            while !lines.next_line().await.ok()??.is_empty() {}
            let path = line.strip_prefix("GET /")?.split(' ').next()?;
            let [reader, id, seq, word] = path.split(',').collect::<Vec<_>>().try_into().ok()?;
            if reader == "paced" {
                self.testimony().paced.push(self.stopwatch.elapsed());
            }
            *self.testimony().attempts.entry(word.into()).or_default() += 1;
            let is_open = self.testimony().gate(reader) == Gate::Open;
            if is_open {
                self.testimony().receive(reader, id, word);
            } else {
                let event = (reader.into(), id.into(), seq.parse().unwrap_or_default());
                self.testimony().refused.insert(event, word.into());
                while self.testimony().gate(reader) == Gate::Stalling {
                    tokio::time::sleep(Duration::from_millis(20)).await;
                }
            }
            let status = if is_open { "200 OK" } else { "503 Service Unavailable" };
            let response = format!("HTTP/1.1 {status}\r\ncontent-length: 0\r\n\r\n");
            lines.get_mut().write_all(response.as_bytes()).await.ok()?;
        }
    }
}
