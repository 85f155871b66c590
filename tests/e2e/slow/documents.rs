//! Shared documents, by the bytes of y-websocket. `pages.rs` has real editors.

use futures_util::SinkExt;
use http::Method;
use prost::encoding::encode_varint;
use serde_json::{Value, json};
use stead_common::testing::PATIENCE;
use stead_tests::Host;
use stead_tests::eventually::becomes;
use stead_tests::files::another_version;
use stead_tests::host::Options;
use tokio_tungstenite::tungstenite::{Error, Message};

use crate::node::edges::{SECRET, TOKEN};
use crate::node::sockets::{Socket, next, open};

const GUEST: &str = "shared-document";
const SYNC_REQUEST: &[u8] = &[0, 0, 1, 0];
const SYNCED: &[u8] = &[0, 1, 2, 0, 0];

fn sized(head: &[u8], body: &[u8]) -> Vec<u8> {
    let mut message = head.to_vec();
    encode_varint(body.len() as u64, &mut message);
    [&message, body].concat()
}

fn update(update: &[u8]) -> Vec<u8> {
    sized(&[0, 2], update)
}

/// The first update of a client, which inserts into the empty text `text`.
fn insertion(client: u8, text: &str) -> Vec<u8> {
    let item = sized(&sized(&[1, 1, client, 0, 4, 1], b"text"), text.as_bytes());
    update(&[item, vec![0]].concat())
}

fn state(client: u8, clock: u8, json: &str) -> Vec<u8> {
    sized(&[1], &sized(&[1, client, clock], json.as_bytes()))
}

async fn send(socket: &mut Socket, message: &[u8]) {
    socket.send(Message::binary(message.to_vec())).await.expect("sends");
}

/// Reads up to the first message that `wanted` accepts. Heartbeats must not keep a failing test alive.
async fn until<T>(socket: &mut Socket, wanted: impl Fn(Message) -> Option<T>) -> T {
    for _ in 0..10 {
        if let Some(found) = wanted(next(socket).await) {
            return found;
        }
    }
    panic!("the message did not come");
}

async fn hears(socket: &mut Socket, wanted: &[u8]) {
    until(socket, |message| {
        assert!(message.is_binary(), "{message:?}");
        (message.into_data() == wanted).then_some(())
    })
    .await;
}

async fn is_closed(socket: &mut Socket, code: u16, words: &str) {
    let frame = until(socket, |message| match message {
        Message::Close(frame) => frame,
        _ => None,
    });
    let frame = frame.await;
    assert!(u16::from(frame.code) == code && frame.reason.contains(words), "{frame}");
}

/// Connects as a browser does, with the token as a sub-protocol, and asks for the document.
async fn editor(host: &Host, note: &str) -> Socket {
    let protocols = format!("stead.proto, stead.bearer.{TOKEN}");
    let headers = [("sec-websocket-protocol", &*protocols), ("stead-consistency", "stored")];
    let mut socket = open(host, &format!("/notes/{note}"), &headers).await.expect("opens");
    send(&mut socket, SYNC_REQUEST).await;
    hears(&mut socket, SYNC_REQUEST).await;
    socket
}

/// Returns once the host has handled all that the editor has sent.
async fn handled(socket: &mut Socket) {
    send(socket, SYNC_REQUEST).await;
    hears(socket, SYNC_REQUEST).await;
    hears(socket, SYNCED).await;
}

async fn text(host: &Host, note: &str) -> Value {
    host.services.get(&format!("/notes/{note}/text")).await.ok()["text"].clone()
}

fn with_token(mut host: Host) -> Host {
    host.services = host.services.with_header("authorization", &format!("Bearer {TOKEN}"));
    host
}

/// One host serves all cases, because it takes seconds to compile the module.
#[tokio::test]
async fn documents_are_guarded_shared_and_durable() {
    let keys = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(keys.path(), SECRET).expect("it can be written");
    let path = keys.path().to_str().expect("a path");
    let host = with_token(Options::default().argument("--jwt-keys").argument(path).start().await);
    host.deploy(GUEST).await;
    strangers_and_other_origins_are_refused(&host).await;
    bad_messages_close_only_their_own_socket(&host).await;
    an_editor_is_present_until_its_own_socket_closes(&host).await;
    an_editor_that_ignores_a_state_has_the_others_announce_themselves(&host).await;
    a_deletion_closes_the_sockets(&host).await;
    becomes("editors", 0.0, async || host.metric("stead_document_editors").await).await;
    let host = stored_edits_survive_a_kill(host).await;
    deployments_and_stops_tell_editors_to_connect_again(host).await;
}

async fn strangers_and_other_origins_are_refused(host: &Host) {
    let token = format!("Bearer {TOKEN}");
    let foreign = [("authorization", &*token), ("origin", "http://evil.example")];
    for (headers, status) in [(&[][..], 401), (&foreign, 403)] {
        let Err(Error::Http(refusal)) = open(host, "/notes/secret", headers).await else {
            panic!("{headers:?} was admitted");
        };
        assert_eq!(refusal.status(), status);
    }
}

async fn bad_messages_close_only_their_own_socket(host: &Host) {
    let mut ada = editor(host, "target").await;
    send(&mut ada, &insertion(1, "tea")).await;
    handled(&mut ada).await;
    // Lists within lists overflow the stack of yrs.
    let nested = [&b"\x01\x01\x09\x00\x08\x01\x01x\x01"[..], &[117, 1].repeat(100_000), &[126, 0]];
    for (message, code, words) in [
        (vec![9], 4003, "y-websocket"),
        (vec![0, 2, 100, 1], 4003, "y-websocket"),
        (update(&[1, 1, 1]), 4003, "not a Yjs update"),
        (update(&nested.concat()), 4013, ""),
        (insertion(9, &"x".repeat(400_000)), 4008, "limit"),
        (state(9, 1, "{"), 4003, "not JSON"),
        (state(9, 1, &"1".repeat(5_000)), 4008, "limit"),
        (sized(&[1], &[0xff, 0xff, 0x7f]), 4008, "limit"),
    ] {
        let mut hostile = editor(host, "target").await;
        send(&mut hostile, &message).await;
        is_closed(&mut hostile, code, words).await;
        assert_eq!(text(host, "target").await, "tea");
    }
    let mut grace = editor(host, "target").await;
    send(&mut grace, &insertion(2, "pot")).await;
    hears(&mut ada, &insertion(2, "pot")).await;
}

async fn an_editor_is_present_until_its_own_socket_closes(host: &Host) {
    let (mut ada, present) = (editor(host, "room").await, state(1, 5, r#"{"name":"Ada"}"#));
    send(&mut ada, &present).await;
    let mut echo = editor(host, "room").await;
    hears(&mut echo, &present).await;
    send(&mut echo, &present).await;
    send(&mut echo, &state(2, 1, "{}")).await;
    handled(&mut echo).await;
    drop(echo);
    hears(&mut ada, &state(2, 1, "null")).await;
    let mut grace = editor(host, "room").await;
    hears(&mut grace, &present).await;
    send(&mut grace, &state(3, 1, "{}")).await;
    handled(&mut grace).await;
    drop(ada);
    hears(&mut grace, &state(1, 5, "null")).await;
}

async fn an_editor_that_ignores_a_state_has_the_others_announce_themselves(host: &Host) {
    let mut bob = editor(host, "hall").await;
    send(&mut bob, &state(1, 5, "{}")).await;
    handled(&mut bob).await;
    // As with y-websocket's option `params: {token}`.
    let mut ada = open(host, &format!("/notes/hall?token={TOKEN}"), &[]).await.expect("opens");
    send(&mut ada, SYNC_REQUEST).await;
    hears(&mut bob, &state(1, 5, "null")).await;
    send(&mut bob, &state(1, 6, "{}")).await;
    hears(&mut ada, &state(1, 6, "{}")).await;
}

async fn a_deletion_closes_the_sockets(host: &Host) {
    let mut ada = editor(host, "old").await;
    host.services.send(Method::DELETE, "/notes/old", "application/json", "").await.ok();
    is_closed(&mut ada, 4005, "deleted").await;
}

async fn stored_edits_survive_a_kill(host: Host) -> Host {
    let (mut ada, long) = (editor(&host, "kept").await, "tea ".repeat(20_000));
    send(&mut ada, &insertion(1, &long)).await;
    handled(&mut ada).await;
    let host = with_token(host.kill_and_restart().await);
    hears(&mut editor(&host, "kept").await, &insertion(1, &long)).await;
    host.services.post("/notes/kept/text", &json!({"text": "pot"})).await.ok();
    assert_eq!(text(&host, "kept").await, long + "pot");
    host
}

async fn deployments_and_stops_tell_editors_to_connect_again(mut host: Host) {
    let newer = host.upload_bytes(another_version(GUEST, 2)).await.ok();
    let mut ada = editor(&host, "last").await;
    host.deploy_digest(newer["digest"].as_str().expect("a digest"), false).await.ok();
    is_closed(&mut ada, 4014, "deployed").await;
    let mut ada = editor(&host, "last").await;
    host.signal(libc::SIGTERM);
    is_closed(&mut ada, 4014, "stopping").await;
    assert!(host.ended(PATIENCE).await.success());
}
