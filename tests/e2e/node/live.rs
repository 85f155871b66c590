//! Live methods: the answer now, and again whenever it has changed.

use std::time::Duration;

use http::Method;
use serde_json::{Value, json};
use stead_common::testing::PATIENCE;
use stead_tests::Host;
use stead_tests::cart::{GUEST, items};
use stead_tests::eventually::becomes;
use stead_tests::files::another_version;
use stead_tests::streamed::StreamedLines;

use crate::node::durable_streams::EVE;
use crate::node::edges::{TOKEN as ADA, host_checking_tokens};

const QUIET: Duration = Duration::from_millis(500);

/// The next cart of a stream of JSON lines.
async fn next(lines: &mut StreamedLines) -> Vec<(String, i64)> {
    let line = lines.next().await.expect("no end");
    let cart: Value = serde_json::from_str(&line).expect("JSON");
    items(&cart).into_iter().collect()
}

/// Reads until the cart is as expected: changes that follow each other quickly may come as one.
async fn until(lines: &mut StreamedLines, expected: &[(&str, i64)]) {
    let expected: Vec<_> =
        expected.iter().map(|(name, count)| ((*name).to_owned(), *count)).collect();
    while next(lines).await != expected {}
}

#[tokio::test]
async fn a_caller_hears_the_answer_now_and_after_each_change() {
    let host = Host::with_guest(GUEST).await;
    host.add("ada", "tea", 1).await.ok();
    let mut ada = host.services.lines("/carts/ada/live", &[]).await;
    assert_eq!(ada.status, 200);
    assert_eq!(next(&mut ada).await, [("tea".to_owned(), 1)]);
    host.add("bob", "tea", 1).await.ok();
    host.cart("ada").await;
    assert!(ada.is_silent(QUIET).await, "nothing changed in Ada's cart");
    host.add("ada", "rice", 2).await.ok();
    assert_eq!(next(&mut ada).await.len(), 2);
    // The entity may leave the memory meanwhile.
    host.passivate("shopping-cart", "ada").await;
    host.add("ada", "tea", 1).await.ok();
    until(&mut ada, &[("rice", 2), ("tea", 2)]).await;
}

#[tokio::test]
async fn a_caller_of_a_value_entity_hears_its_updates_and_its_deletion() {
    let host = Host::with_guest("value-cart").await;
    let mut ada = host.services.lines("/value-carts/ada/live", &[]).await;
    assert_eq!(next(&mut ada).await, []);
    let tea = json!({"productId": "tea", "quantity": 1});
    for quantity in 1..=2 {
        host.services.post("/value-carts/ada/items", &tea).await.ok();
        assert_eq!(next(&mut ada).await, [("tea".to_owned(), quantity)]);
    }
    host.services.send(Method::DELETE, "/value-carts/ada", "application/json", "{}").await.ok();
    assert_eq!(next(&mut ada).await, []);
}

#[tokio::test]
async fn a_browser_that_connects_again_is_not_sent_what_it_has() {
    let host = Host::with_guest(GUEST).await;
    host.add("ada", "tea", 1).await.ok();
    let accept = ("accept", "text/event-stream");
    let mut events = host.services.lines("/carts/ada/live", &[accept]).await;
    let id = events.next().await.expect("an id");
    let id = id.strip_prefix("id: ").expect("an id").to_owned();
    assert!(events.next().await.expect("data").starts_with("data: {"));
    drop(events);
    let host = host.kill_and_restart().await;
    let mut again = host.services.lines("/carts/ada/live", &[accept, ("last-event-id", &id)]).await;
    assert!(again.is_silent(QUIET).await, "it was sent what it has");
    host.add("ada", "tea", 1).await.ok();
    assert_ne!(again.next().await.expect("a new id"), format!("id: {id}"));
}

#[tokio::test]
async fn a_stream_survives_a_deployment() {
    let host = Host::with_guest(GUEST).await;
    let mut ada = host.services.lines("/carts/ada/live", &[]).await;
    assert_eq!(next(&mut ada).await, []);
    let newer = host.upload_bytes(another_version(GUEST, 2)).await.ok();
    host.deploy_digest(newer["digest"].as_str().expect("a digest"), false).await.ok();
    host.add("ada", "tea", 1).await.ok();
    until(&mut ada, &[("tea", 1)]).await;
}

#[tokio::test]
async fn the_node_that_stops_tells_its_callers_to_come_again() {
    let mut host = Host::with_guest(GUEST).await;
    let mut ada = host.services.lines("/carts/ada/live", &[]).await;
    assert_eq!(next(&mut ada).await, []);
    host.signal(libc::SIGTERM);
    let last: Value = serde_json::from_str(&ada.next().await.expect("an error")).expect("JSON");
    assert_eq!(last["@error"]["code"], "unavailable", "{last}");
    assert_eq!(ada.next().await, None);
    assert!(host.ended(PATIENCE).await.success());
}

#[tokio::test]
async fn a_page_of_a_view_is_sent_again_when_a_row_has_changed() {
    let host = Host::with_guest(GUEST).await;
    host.deploy("hot-items").await;
    let mut list = host.services.lines("/live/hot-items?orderBy=quantity%20desc", &[]).await;
    let hottest = |line: String| {
        let page: Value = serde_json::from_str(&line).expect("JSON");
        page["items"][0]["productId"].as_str().map(str::to_owned)
    };
    assert_eq!(hottest(list.next().await.expect("a page")), None);
    host.add("ada", "tea", 1).await.ok();
    while hottest(list.next().await.expect("a page")).as_deref() != Some("tea") {}
    host.add("ada", "rice", 5).await.ok();
    while hottest(list.next().await.expect("a page")).as_deref() != Some("rice") {}
    assert!(list.is_silent(QUIET).await, "no row has changed");
}

#[tokio::test]
async fn a_thousand_callers_with_the_same_request_share_its_evaluations() {
    let host = Host::with_guest(GUEST).await;
    let mut streams = Vec::new();
    for _ in 0..1_000 {
        streams.push(host.services.lines("/carts/ada/live", &[]).await);
    }
    for stream in &mut streams {
        assert_eq!(next(stream).await, []);
    }
    host.add("ada", "tea", 1).await.ok();
    for stream in &mut streams {
        assert_eq!(next(stream).await, [("tea".to_owned(), 1)]);
    }
    // One command, and one evaluation for each answer.
    assert_eq!(host.metric("stead_commands_total").await, 3.0);
    assert_eq!(host.metric("stead_live_callers").await, 1_000.0);
}

#[tokio::test]
async fn callers_with_different_tokens_share_only_answers_that_cannot_depend_on_them() {
    let (host, _keys) = host_checking_tokens().await;
    let mut streams = Vec::new();
    for (guest, path, evaluations) in
        [("chat", "/chat/tea/live", 1.0), (GUEST, "/carts/ada/live", 2.0)]
    {
        host.deploy(guest).await;
        let before = host.metric("stead_commands_total").await;
        for token in [ADA, EVE] {
            let bearer = format!("Bearer {token}");
            let mut stream = host.services.lines(path, &[("authorization", &bearer)]).await;
            stream.next().await.expect("an answer");
            streams.push(stream);
        }
        assert_eq!(host.metric("stead_commands_total").await - before, evaluations, "{path}");
        streams.clear();
        becomes("callers", 0.0, async || host.metric("stead_live_callers").await).await;
    }
}

#[tokio::test]
async fn an_answer_that_holds_is_neither_computed_nor_sent_again_and_never_outdated() {
    let host = Host::with_guest("chat").await;
    let path = "/chat/tea/messages";
    for round in 1..=50 {
        let text = round.to_string();
        host.services.post(path, &json!({"author": "Ada", "text": text})).await.ok();
        let answer = host.services.get(path).await;
        let tag = answer.header("etag").expect("a tag").to_owned();
        let messages = answer.ok()["messages"].as_array().cloned().unwrap_or_default();
        assert_eq!(messages.last().expect("a message")["text"], text);
        let again = host.services.with_header("if-none-match", &tag).get(path).await;
        assert_eq!((again.status.as_u16(), again.body.len()), (304, 0));
        assert_eq!(again.header("etag"), Some(&*tag));
    }

    // A call of the guest would load the room again.
    let was_hot = async || host.passivate("chat.Room", "tea").await["wasHot"] == true;
    let before = host.services.get(path).await.ok();
    assert!(was_hot().await);
    assert_eq!(host.services.get(path).await.ok(), before);
    assert!(!was_hot().await, "the guest was asked for an answer that holds");
    host.services.post(path, &json!({"author": "Ada", "text": "more"})).await.ok();
    assert!(was_hot().await);
    assert_ne!(host.services.get(path).await.ok(), before);
    assert!(was_hot().await);
}

#[tokio::test]
async fn an_answer_of_the_code_before_a_deployment_is_not_remembered() {
    let host = Host::with_guest("chat").await;
    let path = "/chat/tea/messages";
    host.services.post(path, &json!({"author": "Ada", "text": "Tea?"})).await.ok();
    let before = host.services.get(path).await;
    let knowing = host.services.with_header("if-none-match", before.header("etag").expect("a tag"));
    let newer = host.upload_bytes(another_version("chat", 2)).await.ok();
    host.deploy_digest(newer["digest"].as_str().expect("a digest"), false).await.ok();
    host.passivate("chat.Room", "tea").await;
    assert_eq!(knowing.get(path).await.ok(), before.ok());
    assert_eq!(
        host.passivate("chat.Room", "tea").await["wasHot"],
        true,
        "the new code was not asked"
    );
}

#[tokio::test]
async fn a_remembered_answer_needs_a_token_and_counts_as_a_command() {
    let (host, _keys) = host_checking_tokens().await;
    host.deploy("chat").await;
    let ada = host.services.with_header("authorization", &format!("Bearer {ADA}"));
    let path = "/chat/tea/messages";
    ada.post(path, &json!({"author": "Ada", "text": "Tea?"})).await.ok();
    // From the guest, from the remembered reply, and from its remembered JSON.
    for _ in 0..3 {
        assert_eq!(ada.get(path).await.ok()["messages"][0]["text"], "Tea?");
    }
    assert_eq!(host.metric("stead_commands_total").await, 4.0);
    host.services.get(path).await.refused(401, "unauthenticated");
}

#[tokio::test]
async fn each_answer_of_a_replicated_entity_costs_one_evaluation() {
    let host = Host::with_guest("votes").await;
    let mut results = host.services.lines("/polls/lunch/live", &[]).await;
    assert!(results.next().await.expect("results").contains(r#""closed":false"#));
    host.services.post("/polls/lunch:close", &json!({})).await.ok();
    assert!(results.next().await.expect("results").contains(r#""closed":true"#));
    assert_eq!(host.metric("stead_commands_total").await, 3.0);
}
