//! Deploys, grants and faults of a component that knows only `wasi:http`.

use serde_json::json;
use stead_tests::cli::Ended;
use stead_tests::{Host, files};

use super::{WASI_GUEST, has};
use crate::node::outgoing::servers::Server;

async fn deploy(host: &Host, file: &str, flags: &[&str]) -> Ended {
    let file = host.dir().join(file);
    std::fs::copy(files::guest(WASI_GUEST), &file).expect("copied");
    host.stead(&[&["deploy", file.to_str().expect("a path")], flags].concat()).await
}

async fn statuses(host: &Host) -> [u16; 2] {
    [host.services.get("/a").await.status.into(), host.services.get("/b").await.status.into()]
}

#[tokio::test]
async fn a_prefix_belongs_to_one_module_and_to_the_revision() {
    let host = Host::with_guest(stead_tests::cart::GUEST).await;
    deploy(&host, "1-app.wasm", &["--prefix", "/a"]).await.ok();
    for (file, prefix, words) in [
        ("other.wasm", "/a/", "1-app"),
        ("other.wasm", "/carts", "/carts"),
        ("other.wasm", "/b/*", "no plain path"),
        ("1-app.wasm", "/b", "no longer serves /a"),
        ("1-app.wasm", "/", "must repeat --prefix"),
    ] {
        let ended = deploy(&host, file, &["--prefix", prefix]).await;
        assert!(ended.code != 0 && ended.stderr.contains(words), "{ended:?}");
    }
    assert_eq!(statuses(&host).await, [200, 404]);
    let rate = r#"--handler=limit={"rate": ["1/min"]}"#;
    deploy(&host, "1-app.wasm", &["--prefix", "/b", "--allow", "route-removed", rate]).await.ok();
    assert_eq!(statuses(&host).await, [404, 200]);
    assert_eq!(
        statuses(&host).await,
        [404, 429],
        "a request waits for no more than its timeout allows"
    );
    let forgetful = deploy(&host, "1-app.wasm", &["--prefix", "/b"]).await;
    assert_eq!(forgetful.code, 3, "{forgetful:?}");
    has(&forgetful.stderr, "--allow option-dropped");
    has(&host.stead(&["rollback"]).await.ok().stderr, "loses --handler 'limit=");
    let nested = deploy(&host, "other.wasm", &["--prefix", "/a/inner"]).await.ok();
    has(&nested.stderr, "requests under /a/inner no longer reach 1-app");
    assert_eq!(statuses(&host.kill_and_restart().await).await, [200, 404]);
}

#[tokio::test]
async fn it_has_the_grants_and_limits_of_an_action() {
    let (host, granted, other) =
        (Host::start().await, Server::empty(None).await, Server::empty(None).await);
    for name in ["KEY", "OTHER"] {
        host.admin.post("/v1/secrets", &json!({"name": name, "value": "secret"})).await.ok();
    }
    let flags = [
        "--secret=KEY",
        "--setting=MODE=plain",
        "--handler=deadline-ms=500",
        "--handler=memory-max-mib=4",
    ];
    deploy(&host, "app.wasm", &[&flags[..], &["--allow", &granted.origin]].concat()).await.ok();
    for (name, value) in [("KEY", "secret"), ("MODE", "plain"), ("OTHER", ""), ("PATH", "")] {
        assert_eq!(host.services.get(&format!("/variable?{name}")).await.text(), value);
    }

    let parent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
    let traced = host.services.with_header("traceparent", parent);
    assert_eq!(traced.get(&format!("/fetch?{}", granted.origin)).await.text(), "200");
    assert_eq!(granted.last().header("traceparent"), Some(parent));
    has(&traced.get(&format!("/fetch?{}", other.origin)).await.text(), "HttpRequestDenied");
    assert!(other.seen().is_empty());

    for (path, reason) in [
        ("/error", "LoopDetected"),
        ("/forget", "has set no response"),
        ("/spin", "500ms"),
        ("/large?5000000", "memory"),
    ] {
        assert!(!host.services.get(path).await.status.is_success(), "{path}");
        has(&host.stead(&["logs"]).await.ok().stdout, reason);
    }
    assert_eq!(host.services.get("/").await.status, 200);
    assert_eq!(host.services.get("/crash-late").await.text(), "whole");
    // The body earns the time that the deadline lacks.
    let body = "x".repeat(1_000_000);
    let parsed = host.services.send(http::Method::POST, "/parse", "text/plain", body).await;
    assert_eq!(parsed.text(), "1000000");

    for (version, words) in [("0.2.0", "`handle`"), ("0.3.0", "wasi:http/incoming-handler@0.2.x")] {
        let hollow = format!(
            r#"(component (instance $i) (export "wasi:http/incoming-handler@{version}" (instance $i)))"#
        );
        let refused = host.upload_bytes(wat::parse_str(hollow).expect("parses")).await;
        has(&refused.refused(400, "invalid_argument"), words);
    }
}
