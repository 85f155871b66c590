//! The protocol abuse rows of the acceptance list: invalid messages of clients and guests. Missing
//! handlers are tested in `bad_modules`, trapping ones in `bad_guests`.

use http::{Method, StatusCode};
use serde_json::{Value, json};
use stead_tests::Host;
use stead_tests::cart::{GUEST, SERVICE};
use stead_tests::eventually::becomes;
use stead_tests::grpc::frame;

use crate::node::bad_guests::{self, ask, count};

const MIB: usize = 1024 * 1024;
// gRPC status codes.
const INVALID_ARGUMENT: &str = "3";
const RESOURCE_EXHAUSTED: &str = "8";
const UNIMPLEMENTED: &str = "12";

const NO_KEY: &str = "field user_id is the entity's key and must not be empty";

fn add_item() -> String {
    format!("/{SERVICE}/AddItem")
}

fn item(user: &str) -> Value {
    json!({"userId": user, "productId": "kettle", "name": "Kettle", "quantity": 1})
}

#[tokio::test]
async fn wrong_entity_id() {
    let host = Host::with_guest(GUEST).await;
    let mut without = item("");
    without.as_object_mut().expect("an item").remove("userId");
    let large = "a".repeat(MIB);
    let too_large = "the entity's key has 1048576 bytes; the limit is 1024";
    for (item, expected) in [(item(""), NO_KEY), (without, NO_KEY), (item(&large), too_large)] {
        let message = host.services.post(&add_item(), &item).await.refused(400, "invalid_argument");
        assert!(message.len() < 4096, "the key comes back in the message");
        assert_eq!(message, expected);
    }
    let entities = host.admin.get("/v1/entities").await.ok();
    assert!(entities["entities"].as_array().is_none_or(Vec::is_empty), "{entities}");
}

#[tokio::test]
async fn wrong_entity_id_of_a_forward_or_an_effect() {
    let host = bad_guests::host().await;
    ask(&host, "victim", "ok", 0).await.ok();
    // Both name no entity.
    let message = ask(&host, "victim", "forward", 0).await.refused(400, "invalid_argument");
    assert_eq!(message, "field id is the entity's key and must not be empty");
    ask(&host, "victim", "effect", 0).await.ok();
    let kept = async || {
        let metrics = host.metrics().await;
        let of_kept = |line: &str| {
            line.strip_prefix("stead_effects_total{result=\"dead_letter\"} ").map(str::to_owned)
        };
        metrics.lines().find_map(of_kept).unwrap_or_default()
    };
    becomes("dead letters", "1".to_owned(), kept).await;
    assert_eq!(count(&host, "victim").await, "1");
}

#[tokio::test]
async fn wrong_entity_id_in_a_timer() {
    let host = bad_guests::host().await;
    ask(&host, "another", "ok", 0).await.ok();
    // The command of the timer names another entity, but runs on the one that set the timer.
    ask(&host, "victim", "timer", 1).await.ok();
    becomes("the count of the victim", "1".to_owned(), async || count(&host, "victim").await).await;
    assert_eq!(count(&host, "another").await, "1");
    assert_eq!(host.events(bad_guests::SERVICE, "another").await.len(), 1);
}

#[tokio::test]
async fn unknown_service() {
    let host = Host::with_guest(GUEST).await;
    let path = "/com.example.NoSuchService/AddItem";
    let message = host.services.post(path, &item("ada")).await.refused(404, "not_found");
    assert!(message.contains("NoSuchService"), "{message}");
    let ended = host.grpc(path, &frame(b""), &[]).await;
    assert_eq!(ended.status, UNIMPLEMENTED, "{ended:?}");
    assert!(ended.message.contains("NoSuchService"), "{ended:?}");
}

#[tokio::test]
async fn unknown_method() {
    let host = Host::with_guest(GUEST).await;
    let path = format!("/{SERVICE}/Fly");
    let message = host.services.post(&path, &item("ada")).await.refused(404, "not_found");
    assert!(message.contains("Fly"), "{message}");
    let ended = host.grpc(&path, &frame(b""), &[]).await;
    assert_eq!(ended.status, UNIMPLEMENTED, "{ended:?}");
    assert!(ended.message.contains("Fly"), "{ended:?}");
}

#[tokio::test]
async fn missing_payload() {
    let host = Host::with_guest(GUEST).await;
    for content_type in ["application/json", "application/proto"] {
        let sent = host.services.send(Method::POST, &add_item(), content_type, "").await;
        assert_eq!(sent.refused(400, "invalid_argument"), NO_KEY, "{content_type}");
    }
    // An empty message names no entity; no message at all is not what the method takes.
    let no_message = "the request has no message; this method takes exactly one";
    let cases = [(frame(b""), INVALID_ARGUMENT, NO_KEY), (Vec::new(), UNIMPLEMENTED, no_message)];
    for (body, status, message) in cases {
        let ended = host.grpc(&add_item(), &body, &[]).await;
        assert_eq!(ended.status, status, "{body:?}: {ended:?}");
        assert_eq!(ended.message, message, "{body:?}");
    }
    host.add("ada", "kettle", 1).await.ok();
}

#[tokio::test]
async fn oversized_message() {
    let host = Host::with_guest(GUEST).await;
    let body = vec![b' '; 4 * MIB + 1];
    for content_type in ["application/json", "application/proto"] {
        let sent = host.services.send(Method::POST, &add_item(), content_type, body.clone()).await;
        let message = sent.refused(StatusCode::PAYLOAD_TOO_LARGE.as_u16(), "resource_exhausted");
        assert_eq!(message, "the request has more than 4194304 bytes");
    }
    // One body only announces the size, the other has it.
    for (body, message) in [
        (&frame(&body)[..8], "the message has 4194305 bytes; the limit is 4194304"),
        (&frame(&body), "the request has more than 4194304 bytes"),
    ] {
        let ended = host.grpc(&add_item(), body, &[]).await;
        assert_eq!(ended.status, RESOURCE_EXHAUSTED, "{ended:?}");
        assert_eq!(ended.message, message);
    }
    host.add("ada", "kettle", 1).await.ok();
    assert_eq!(host.cart("ada").await["kettle"], 1, "the host goes on");
}
