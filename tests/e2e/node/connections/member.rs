//! Clients of the guest `rooms`.

use futures_util::SinkExt;
use serde_json::{Value, json};
use stead_tests::eventually::becomes;
use stead_tests::{Host, files};
use tokio_tungstenite::tungstenite::Message;

use crate::node::sockets::{self, Socket};

pub const GUEST: &str = "rooms";

/// An entity, as the clients of one node reach it.
#[derive(Clone, Copy)]
pub struct Room<'a> {
    pub host: &'a Host,
    pub service: &'a str,
    pub id: &'a str,
}

/// A connection over a WebSocket.
pub struct Member(pub Socket);

impl<'a> Room<'a> {
    pub fn at(host: &'a Host, id: &'a str) -> Self {
        Self { host, service: "Rooms", id }
    }

    pub async fn join(self, name: &str) -> Member {
        let mut member =
            Member::at(self.host, &format!("/rooms.v1.{}/Join", self.service), &[]).await;
        member.send(json!({"room": self.id, "name": name})).await;
        member.accepted().await
    }

    /// Runs a command that no connection has sent.
    pub async fn run(self, mut input: Value) {
        input["room"] = self.id.into();
        self.host.services.post(&format!("/rooms.v1.{}/Do", self.service), &input).await.ok();
    }

    /// Waits until the room has stored exactly these notes.
    pub async fn notes(self, wanted: &[&str]) {
        let path = format!("/rooms.v1.{}/Do", self.service);
        let input = json!({"room": self.id});
        let notes = async || self.host.services.post(&path, &input).await.json()["lines"].clone();
        becomes("the room's notes", json!(wanted), notes).await;
    }
}

impl Member {
    pub async fn at(host: &Host, path: &str, headers: &[(&'static str, &str)]) -> Self {
        let mut all = vec![("sec-websocket-protocol", "stead.json, stead.heartbeat")];
        all.extend_from_slice(headers);
        Self(sockets::open(host, path, &all).await.expect("opens"))
    }

    pub async fn accepted(mut self) -> Self {
        assert_eq!(sockets::next(&mut self.0).await, Message::text(""));
        self
    }

    pub async fn send(&mut self, input: Value) {
        self.0.send(Message::text(input.to_string())).await.expect("sends");
    }

    pub async fn order(&mut self, order: &str, text: &str) {
        self.send(json!({"order": order, "text": text})).await;
    }

    pub async fn ask(&mut self, order: &str) -> String {
        self.order(order, "").await;
        self.text().await
    }

    pub async fn hears(&mut self, text: &str) {
        assert_eq!(self.text().await, text);
    }

    pub async fn text(&mut self) -> String {
        self.json().await["text"].as_str().expect("a text").to_owned()
    }

    pub async fn json(&mut self) -> Value {
        match self.next().await {
            Message::Text(text) => serde_json::from_str(&text).expect("JSON"),
            other => panic!("{other:?} is no text"),
        }
    }

    pub async fn ends(mut self, code: u16, reason: &str) {
        match self.next().await {
            Message::Close(Some(end))
                if u16::from(end.code) == code && end.reason.contains(reason) => {}
            other => panic!("{other:?} is not the end {code} with {reason:?}"),
        }
    }

    /// The next frame that is no heartbeat.
    pub async fn next(&mut self) -> Message {
        for _ in 0..4 {
            let message = sockets::next(&mut self.0).await;
            if message != Message::text("") {
                return message;
            }
        }
        panic!("only heartbeats have come");
    }
}

/// Each member sends so many messages without waiting, and all must hear the same. Returns how many of the commands write,
/// which the others must not overtake.
pub async fn talk_at_once(members: &mut [Member], count: usize) -> usize {
    let speakers = members.len();
    for number in 0..count {
        let order = if number % 10 == 0 { "say" } else { "shout" };
        for (speaker, member) in members.iter_mut().enumerate() {
            member.order(order, &format!("{speaker} {number}")).await;
        }
    }
    let mut heard = Vec::new();
    let mut due = vec![0; speakers];
    for _ in 0..count * speakers {
        let text = members[0].text().await;
        let speaker: usize = text[..1].parse().expect("a speaker");
        assert_eq!(text, format!("{speaker} {}", due[speaker]));
        due[speaker] += 1;
        heard.push(text);
    }
    for member in &mut members[1..] {
        for text in &heard {
            member.hears(text).await;
        }
    }
    speakers * count.div_ceil(10)
}

/// Deploys a version of the guest that words its refusals differently.
pub async fn deploy_changed(host: &Host) {
    let module = files::renamed(GUEST, "room refuses", "room REFUSES");
    host.deploy_file(module.path()).await;
}
