//! The features of the Go SDK that the tests of the models leave out. One guest has them all, because each takes long to compile.

use std::collections::BTreeSet;

use futures_util::SinkExt as _;
use http::Method;
use serde_json::{Value, json};
use stead_tests::client::Answer;
use stead_tests::host::Options;
use stead_tests::{Host, files};
use tokio_tungstenite::tungstenite::Message;

use crate::node::actions::outside::Outside;
use crate::node::sockets::{self, Socket};

const GUEST: &str = "tck-model-go";

async fn count(host: &Host, id: &str, mistake: &str) -> Answer {
    host.services.post("/extras.Careless/Count", &json!({"id": id, "text": mistake})).await
}

#[tokio::test]
async fn a_strict_host_names_the_field_that_a_replay_would_not_give() {
    let host = Options::default().argument("--strict").start().await;
    host.deploy(GUEST).await;
    for (mistake, named) in
        [("handler", "count is 11, but 1"), ("map", "order["), ("small map", "after one replay")]
    {
        let error = count(&host, "ada", mistake).await.text();
        assert!(error.contains(named), "{mistake}: {error}");
    }
    for allowed in ["token", "dice", "now", "any key", "any key", "any key"] {
        count(&host, "ada", allowed).await.ok();
    }
    assert_eq!(count(&host, "ada", "").await.ok()["text"], "1", "nothing was stored");
}

#[tokio::test]
async fn in_production_a_changed_state_is_reported_and_replaced() {
    let host = Host::with_guest(GUEST).await;
    count(&host, "ada", "handler").await.ok();
    host.logs("count is 11, but 1").await;
    assert_eq!(count(&host, "ada", "").await.ok()["text"], "2");
}

#[tokio::test]
async fn the_standard_library_has_the_time_and_random_numbers_of_the_command() {
    let mut host = Host::with_guest(GUEST).await;
    assert_eq!(count(&host, "ada", "now").await.ok()["text"], "true");
    let logs = host.stead(&["logs"]).await.ok().stdout;
    assert!(logs.contains("crypto/rand is predictable in an entity's stead.New"), "{logs}");
    let mut drawn = BTreeSet::new();
    for _ in 0..2 {
        host = host.kill_and_restart().await;
        for source in ["token", "token", "dice", "dice"] {
            let number = count(&host, "ada", source).await.ok().to_string();
            assert!(drawn.insert(number), "{source} repeats: {drawn:?}");
        }
    }
}

#[tokio::test]
async fn the_logs_have_what_is_printed_and_the_line_of_a_nil_pointer() {
    let host = Host::with_guest(GUEST).await;
    count(&host, "ada", "log").await.ok();
    count(&host, "ada", "nil").await.refused(500, "internal");
    let mut source = include_str!("../../guests/go/tck-model/careless.go").lines();
    let line = source.position(|line| line.contains("absent.count")).expect("the mistake") + 1;
    let logs = host.stead(&["logs"]).await.ok().stdout;
    for text in ["no text: ", "counting id=ada", "nil pointer", &format!("careless.go:{line}")] {
        assert!(logs.contains(text), "{text}: {logs}");
    }
    assert!(logs.contains("printed in init"), "{logs}");
}

#[tokio::test]
async fn an_http_handler_serves_sends_requests_and_runs_goroutines() {
    let host = Host::start().await;
    let outside = Outside::start().await;
    let guest = files::guest(GUEST).display().to_string();
    host.stead(&["deploy", &guest, "--allow", &outside.origin]).await.ok();
    // The garbage collector runs while the host hands these over.
    let large = "tea ".repeat(200_000);
    for _ in 0..10 {
        let echo = host.services.send(Method::POST, "/site/echo", "text/csv", large.clone()).await;
        assert_eq!(echo.status, 201, "{}", echo.text());
        assert_eq!(echo.header("content-type"), Some("text/csv"));
        assert!(echo.text() == large);
    }
    let fetch = async |origin: &str| host.services.get(&format!("/site/fetch?url={origin}/")).await;
    assert_eq!(fetch(&outside.origin).await.text(), "hello");
    assert!(outside.last_request().contains("x-mark: wrapped"));
    let not_granted = Outside::start().await;
    assert_eq!(fetch(&not_granted.origin).await.status, 502);
    assert_eq!(not_granted.last_request(), "");
    let logs = host.stead(&["logs"]).await.ok().stdout;
    assert!(logs.contains("failed with the code PERMISSION_DENIED"), "{logs}");
    assert_eq!(host.services.post("/site/overlap", &json!({})).await.text(), "xxx.true");
}

#[tokio::test]
async fn go_starts_a_workflow_and_is_its_step() {
    let host = Host::with_guest(GUEST).await;
    host.deploy("tck-workflow").await;
    let started = host.services.post("/site/flows/order", &json!({})).await;
    assert_eq!(started.status, 200, "{}", started.text());
    let ended = host.services.post("/stead.tck.v1.FlowModel/Await", &json!({"id": "order"})).await;
    assert_eq!(ended.ok()["result"]["message"], "stepped");
}

async fn say(socket: &mut Socket, text: &str) {
    let note = json!({"id": "lobby", "text": text});
    socket.send(Message::text(note.to_string())).await.expect("it is sent");
}

async fn hears(socket: &mut Socket, text: &str) {
    let note: Value =
        serde_json::from_slice(&sockets::next(socket).await.into_data()).expect("JSON");
    assert_eq!(note["text"], text);
}

#[tokio::test]
async fn a_room_keeps_its_connections_while_it_is_passivated() {
    let host = Host::with_guest(GUEST).await;
    let open = async || sockets::open(&host, "/extras.Rooms/Join", &[]).await.expect("it opens");
    let mut ada = open().await;
    say(&mut ada, "ada").await;
    hears(&mut ada, "last: ").await;
    say(&mut ada, "hello").await;
    hears(&mut ada, "hello").await;
    let mut bob = open().await;
    say(&mut bob, "bob").await;
    hears(&mut bob, "last: hello").await;
    host.passivate("extras.Rooms", "lobby").await;
    say(&mut bob, "spam").await;
    let (_, reason) = sockets::closed(&mut bob).await;
    assert!(reason.contains("no spam"), "{reason}");
    hears(&mut ada, "bob left").await;
}
