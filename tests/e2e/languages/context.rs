//! What an action in TypeScript or Python gets from the host through its context.

use std::time::{Duration, Instant};

use serde_json::{Value, json};
use stead_tests::eventually::eventually;
use stead_tests::{Host, files};
use tokio::net::TcpListener;

use crate::actions::outside::Outside;
use crate::languages::{COMPILER, ENDINGS};

const FETCH: &str = "/stead.tck.v1.ContextModel/Fetch";
const FULFIL: &str = "/stead.tck.v1.ContextModel/Fulfil";

#[tokio::test]
async fn an_action_in_every_language_reaches_the_imports_of_the_host() {
    let _turn = COMPILER.lock().await;
    let outside = Outside::start().await;
    let never_accepts = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let silent = format!("http://{}", never_accepts.local_addr().expect("an address"));
    for ending in ENDINGS {
        eprintln!("in {ending}");
        let host = Host::start().await;
        host.admin.post("/v1/secrets", &json!({"name": "KEY", "value": "sesame"})).await.ok();
        let guest = files::guest(&format!("tck-model-{ending}"));
        let guest = guest.to_str().expect("a path");
        let origins = ["--allow", &outside.origin, "--allow", &silent];
        host.stead(&[&["deploy", guest, "--secret", "KEY"], &origins[..]].concat()).await.ok();

        fetches(&host, &outside).await;
        learns_why_a_fetch_failed(&host, &silent).await;
        reads_secrets(&host, &outside).await;
        adds_headers_and_trailers(&host).await;
        knows_the_deadline(&host).await;
        sleeps_until_the_deadline_at_most(&host).await;
        assert_eq!(host.metric("stead_crashes_total").await, 0.0);
    }
}

async fn fetches(host: &Host, outside: &Outside) {
    let fetch = async |request: Value| host.services.post(FETCH, &request).await.ok();
    let url = format!("{}/x?y=z", outside.origin);
    for (request, method, body) in [
        (json!({"url": url}), "GET", ""),
        (json!({"url": url, "body": "süß ☕"}), "POST", "süß ☕"),
        (json!({"url": url, "method": "PUT", "body": "tea"}), "PUT", "tea"),
    ] {
        let answer = fetch(request).await;
        assert_eq!((&answer["status"], &answer["body"]), (&json!(200), &json!("hello")));
        let sent = outside.last_request();
        assert!(sent.starts_with(&format!("{method} /x?y=z HTTP/1.1\r\n")), "{sent}");
        assert!(sent.ends_with(&format!("\r\n\r\n{body}")), "{sent}");
    }
    let moved = fetch(json!({"url": format!("{}/away", outside.origin)})).await;
    assert_eq!((&moved["status"], &moved["headers"]["location"]), (&json!(302), &json!("/")));
}

async fn learns_why_a_fetch_failed(host: &Host, silent: &str) {
    let refused = host.services.post(FETCH, &json!({"url": "http://127.0.0.1:1"})).await;
    let sentence = refused.refused(403, "permission_denied");
    assert!(sentence.ends_with("--allow http://127.0.0.1:1"), "{sentence}");
    // Without the timeout, the caller's deadline ends the call, with a sentence that names no origin.
    let services = host.services.with_header("connect-timeout-ms", "20000");
    let late = services.post(FETCH, &json!({"url": silent, "timeoutMs": 50})).await;
    let sentence = late.refused(504, "deadline_exceeded");
    assert!(sentence.contains(silent), "{sentence}");
}

async fn reads_secrets(host: &Host, outside: &Outside) {
    let send = async |secret: &str| {
        host.services.post(FETCH, &json!({"url": outside.origin, "secret": secret})).await
    };
    send("KEY").await.ok();
    let sent = outside.last_request();
    assert!(sent.contains("\r\nauthorization: Bearer sesame\r\n"), "{sent}");
    let sentence = send("OTHER").await.refused(500, "internal");
    assert!(sentence.contains("--secret OTHER"), "{sentence}");
}

async fn adds_headers_and_trailers(host: &Host) {
    let wish = json!({"headers": {"x-kettle": "hot"}, "trailers": {"x-tea": "drawn"}});
    let answer = host.services.post(FULFIL, &wish).await;
    assert_eq!(answer.header("x-kettle"), Some("hot"), "{answer:?}");
    assert_eq!(answer.header("trailer-x-tea"), Some("drawn"), "{answer:?}");
    answer.ok();
    for place in ["headers", "trailers"] {
        let refused = host.services.post(FULFIL, &json!({place: {"grpc-status": "0"}})).await;
        let sentence = refused.refused(500, "internal");
        assert!(sentence.contains("grpc-status"), "{sentence}");
    }
}

async fn knows_the_deadline(host: &Host) {
    assert_eq!(host.services.post(FULFIL, &json!({})).await.ok()["timeoutMs"], Value::Null);
    let services = host.services.with_header("connect-timeout-ms", "25000");
    let answer = services.post(FULFIL, &json!({})).await.ok();
    let left_ms = answer["timeoutMs"].as_u64().expect("a timeout");
    assert!((1_000..=25_000).contains(&left_ms), "{left_ms}");
}

async fn sleeps_until_the_deadline_at_most(host: &Host) {
    let start = Instant::now();
    host.services.post(FULFIL, &json!({"sleepMs": 200})).await.ok();
    assert!(start.elapsed() >= Duration::from_millis(200), "{:?}", start.elapsed());
    let services = host.services.with_header("connect-timeout-ms", "100");
    // On a busy machine the deadline may pass before the action begins.
    eventually("the deadline wakes the action", async || {
        let late = services.post(FULFIL, &json!({"sleepMs": 3_600_000})).await;
        late.refused(504, "deadline_exceeded");
        let printed = host.stead(&["logs"]).await.ok().stdout;
        if printed.contains("woken with code 4") { Ok(()) } else { Err(printed) }
    })
    .await;
}
