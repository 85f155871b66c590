//! What servers get from actions, and what actions get from them.

use bytes::Bytes;
use serde_json::json;
use stead_common::testing::PATIENCE;
use stead_tests::certificates::Certificates;
use stead_tests::eventually::eventually;
use tokio::net::TcpListener;

use super::servers::{SelfSigned, Server, acceptor, gzip, response};
use super::{BASIC, FETCH, WASI, assert_no_secret, deploy, fetch, get, options, with_user};

/// `tea` in base64.
const TEA: &str = "dGVh";

#[tokio::test]
async fn a_request_that_could_have_a_body_says_that_it_has_none() {
    let (host, server) = (options().start().await, Server::empty(None).await);
    for guest in [FETCH, WASI] {
        deploy(&host, guest, &[&server.origin]).await;
        for (method, length) in
            [("POST", Some("0")), ("PUT", Some("0")), ("PATCH", Some("0")), ("GET", None)]
        {
            fetch(&host, json!({"method": method, "url": server.origin})).await.ok();
            let seen = server.last();
            let framing = (seen.header("content-length"), seen.header("transfer-encoding"));
            assert_eq!(framing, (length, None), "{method} of {guest}");
        }
        fetch(&host, json!({"method": "POST", "url": server.origin, "body": TEA})).await.ok();
        assert_eq!(server.last().body, "tea", "{guest}");
    }
}

#[tokio::test]
async fn an_upload_of_rust_arrives_whole_and_needs_a_grant() {
    let host = options().start().await;
    let server = Server::start(None, |_, _| response(201, &[], "tea")).await;
    let other = Server::empty(None).await;
    deploy(&host, WASI, &[&server.origin]).await;
    let upload = |to: &Server| json!({"method": "PUT", "url": format!("{}/uploaded", to.origin), "body": TEA});
    let answer = fetch(&host, upload(&server)).await.ok();
    assert_eq!((&answer["status"], &answer["body"]), (&json!(201), &json!(TEA)));
    let seen = server.last();
    assert_eq!(seen.header("transfer-encoding"), Some("chunked"));
    assert!(seen.body == "tea".repeat(3_000_000), "{} other bytes have arrived", seen.body.len());

    assert_ne!(fetch(&host, upload(&other)).await.status, 200);
    assert!(other.seen().is_empty());
}

#[tokio::test]
async fn fetch_mends_a_request_as_a_browser_does() {
    let (host, server) = (options().start().await, Server::empty(None).await);
    deploy(&host, FETCH, &[&server.origin]).await;
    let url = format!("{}/caf\u{e9} au%20lait?q=green th\u{e9}#top", server.origin);
    let headers = json!({"Content-Length": "0", "X-Key": " 7\n"});
    fetch(&host, json!({"method": "post", "url": url, "headers": headers})).await.ok();
    let seen = server.last();
    assert_eq!(seen.head.method, "POST");
    assert_eq!(seen.head.uri, "/caf%C3%A9%20au%20lait?q=green%20th%C3%A9");
    let mut names: Vec<_> = seen.head.headers.iter().map(|(name, _)| name.as_str()).collect();
    names.sort_unstable();
    assert_eq!(names, ["content-length", "host", "user-agent", "x-key"]);
    assert_eq!(seen.header("x-key"), Some("7"));
}

/// Answers with `tea` in gzip, whether it was asked for that or not.
async fn compressing() -> Server {
    let packed = Bytes::from(gzip(b"tea"));
    let bomb = Bytes::from(gzip(&[0; 1 << 20]).repeat(17));
    Server::start(None, move |seen, _| {
        let body = match seen.head.uri.path() {
            "/bomb" => bomb.clone(),
            "/cut" => packed.slice(..packed.len() - 3),
            _ => packed.clone(),
        };
        response(200, &[("content-encoding", "gzip")], body)
    })
    .await
}

#[tokio::test]
async fn fetch_decompresses_a_response_within_the_limit_of_a_body() {
    let (host, server) = (options().start().await, compressing().await);
    deploy(&host, FETCH, &[&server.origin]).await;
    let answer = get(&host, &server.origin).await.ok();
    assert_eq!((&answer["body"], &answer["headers"]["content-length"]), (&json!(TEA), &json!("3")));
    assert!(answer["headers"]["content-encoding"].is_null(), "{answer}");
    let head = fetch(&host, json!({"method": "HEAD", "url": server.origin})).await.ok();
    assert_eq!(head["headers"]["content-encoding"], "gzip");

    let bomb = get(&host, &format!("{}/bomb", server.origin)).await;
    assert!(bomb.refused(429, "resource_exhausted").contains("more than 16777216 bytes"));
    let cut = get(&host, &format!("{}/cut", server.origin)).await;
    assert!(cut.refused(503, "unavailable").contains("cannot be decompressed"));
}

#[tokio::test]
async fn a_program_that_decompresses_by_itself_gets_the_body_as_it_was_sent() {
    let (host, server) = (options().start().await, compressing().await);
    let assert_gzip = |answer: serde_json::Value| {
        assert!(answer["body"].as_str().expect("base64").starts_with("H4sI"), "{answer}");
        assert_eq!(answer["headers"]["content-encoding"], "gzip");
    };
    deploy(&host, FETCH, &[&server.origin]).await;
    let asking = json!({"url": server.origin, "headers": {"Accept-Encoding": "gzip"}});
    assert_gzip(fetch(&host, asking).await.ok());

    // As a module whose SDK does not know the header.
    let older = stead_tests::files::renamed(FETCH, "stead-decompress", "x-something-else");
    let file = older.path().to_string_lossy();
    host.stead(&["deploy", &file, "--allow", &server.origin]).await.ok();
    assert_gzip(get(&host, &server.origin).await.ok());
}

#[tokio::test]
async fn a_password_in_a_url_goes_into_authorization_and_nowhere_else() {
    let (server, collector) = (Server::empty(None).await, Server::empty(None).await);
    let host = options()
        .env("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", &collector.origin)
        .env("OTEL_BSP_SCHEDULE_DELAY", "1")
        .start()
        .await;
    for guest in [FETCH, WASI] {
        deploy(&host, guest, &[&server.origin]).await;
        let url = format!("{}/of-{guest}?key=sword", with_user(&server.origin));
        get(&host, &url).await.ok();
        let (seen, address) = (server.last(), server.address.to_string());
        assert_eq!(
            (seen.header("authorization"), seen.header("host")),
            (Some(BASIC), Some(&*address))
        );
        fetch(&host, json!({"url": url, "headers": {"authorization": "mine"}})).await.ok();
        assert_eq!(server.last().header("authorization"), Some("mine"));
        assert_no_secret(&get(&host, &with_user(&collector.origin)).await.text());
        let spans = eventually("the span arrives", async || {
            let bodies: Vec<_> = collector.seen().into_iter().map(|seen| seen.body).collect();
            let spans = String::from_utf8_lossy(&bodies.concat()).into_owned();
            if spans.contains(&format!("/of-{guest}")) { Ok(spans) } else { Err(spans) }
        });
        assert_no_secret(&spans.await);
    }
    host.logs("not granted").await;
    assert_no_secret(&host.log());
}

/// The guest of `wasi:http` allows 10 s, and so keeps this test shorter than the host's own 30 s.
#[tokio::test]
async fn a_silent_handshake_ends_with_the_time_to_connect() {
    let host = options().start().await;
    let silent = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let origin = format!("https://{}", silent.local_addr().expect("an address"));
    deploy(&host, WASI, &[&origin]).await;
    let answer = tokio::time::timeout(PATIENCE, get(&host, &origin)).await;
    let sentence = answer.expect("an answer").refused(503, "unavailable");
    assert!(sentence.contains("ConnectionTimeout"), "{sentence}");
}

#[tokio::test]
async fn private_authorities_are_trusted_once_a_file_names_them() {
    let (authority, own, stranger) = (Certificates::new(), SelfSigned::new(), SelfSigned::new());
    let tls = acceptor(&authority.file("node.pem"), &authority.file("node.key"));
    let (signed, self_signed) = (Server::empty(Some(tls)).await, Server::empty(own.tls()).await);
    let unknown = Server::empty(stranger.tls()).await;
    let misnamed = self_signed.origin.replace("127.0.0.1", "localhost");
    let shared = authority.file("ca.pem").display().to_string();
    let host = options().argument(&own.flag()).env("SSL_CERT_FILE", &shared).start().await;
    for guest in [WASI, FETCH] {
        deploy(&host, guest, &[&signed.origin, &self_signed.origin, &unknown.origin, &misnamed])
            .await;
        get(&host, &signed.origin).await.ok();
        get(&host, &self_signed.origin).await.ok();
        get(&host, &unknown.origin).await.refused(503, "unavailable");
        get(&host, &misnamed).await.refused(503, "unavailable");
    }
    let sentence = get(&host, &unknown.origin).await.refused(503, "unavailable");
    assert!(sentence.contains("--outgoing-ca"), "{sentence}");
    assert_eq!((self_signed.seen().len(), unknown.seen().len()), (2, 0));
}

#[tokio::test]
async fn a_file_without_an_authority_ends_the_start_unless_other_programs_share_it() {
    let certificates = Certificates::new();
    for name in ["node.key", "missing.pem"] {
        let file = certificates.file(name).display().to_string();
        let started = options().argument(&format!("--outgoing-ca={file}")).try_start().await;
        let refused = started.err().expect("refused");
        assert!(refused.log.contains(&format!("--outgoing-ca {file}: ")), "{refused}");
        options().env("SSL_CERT_FILE", &file).start().await.logs("SSL_CERT_FILE").await;
    }
}
