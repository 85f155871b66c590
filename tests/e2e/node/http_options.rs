//! What typed methods declare about HTTP: statuses, headers, queries, masks, and rates for each client.

use http::Method;
use serde_json::{Value, json};
use stead_tests::host::Options;
use stead_tests::rates::{GUEST, Provider};
use stead_tests::{Answer, Client, Host, files, grpc};
use tempfile::NamedTempFile;
use tokio_tungstenite::tungstenite::Error as SocketError;

use crate::node::access::bearer;
use crate::node::edges::SECRET;
use crate::node::sockets;

const JSON: &str = "application/json";
const LOG_IN: &str = "/rates.v1.Pages/LogIn";

/// The test is the host's proxy, so it can name any client.
async fn start() -> (Host, Provider, NamedTempFile) {
    let keys = NamedTempFile::new().expect("a file");
    std::fs::write(&keys, SECRET).expect("it can be written");
    let options = Options::default().argument(&format!("--jwt-keys={}", keys.path().display()));
    let host = options.argument("--trusted-proxies=127.0.0.1").start().await;
    let provider = Provider::start().await;
    provider.deploy(&host, &files::guest(GUEST)).await.ok();
    (host, provider, keys)
}

fn with_token(client: &Client, claims: Value) -> Client {
    client.with_header("authorization", &bearer(claims))
}

fn head<'a>(response: &'a Answer, name: &str) -> (u16, Option<&'a str>) {
    (response.status.as_u16(), response.header(name))
}

#[tokio::test]
async fn a_route_has_its_status_and_location_also_for_a_retry_after_a_kill() {
    let (mut host, _, _keys) = start().await;
    let article = json!({"slug": "a b/ä"});
    for is_retry in [false, true] {
        if is_retry {
            host = host.kill_and_restart().await;
        }
        let created =
            host.services.with_header("idempotency-key", "1").post("/articles", &article).await;
        assert_eq!(head(&created, "location"), (201, Some("/articles/a%20b%2F%C3%A4")));
        assert_eq!(created.json()["slug"], article["slug"]);
    }
    let client = &host.services;
    assert_eq!(head(&client.post("/articles", &article).await, "location"), (409, None));
    let by_name = client.post("/rates.v1.Articles/Create", &json!({"slug": "b"})).await;
    assert_eq!(head(&by_name, "location"), (200, None));
    let removed = client.send(Method::DELETE, "/articles/b", JSON, "").await;
    assert_eq!(head(&removed, "content-type"), (204, None));
    let moved = client.get("/go?url=/a?b=1%0D%0Ac&utm_source=mail").await;
    assert_eq!((head(&moved, "location"), moved.body.len()), ((303, Some("/a?b=1%0D%0Ac")), 0));
    assert!(client.get("/go").await.refused(500, "unknown").contains("needs a location"));

    let large = json!({"slug": "c", "bodyText": "x".repeat(2 << 20)});
    let said = client.post("/articles", &large).await.refused(500, "internal");
    assert!(said.contains("the limit is 1048576") && !said.contains("crashed"), "{said}");

    let paths = &client.get("/openapi.json").await.ok()["paths"];
    assert!(paths["/articles"]["post"]["responses"]["201"]["headers"]["Location"].is_object());
    assert_eq!(
        paths["/articles/{slug}"]["delete"]["responses"]["204"],
        json!({"description": "The reply."})
    );
    assert!(paths["/rates.v1.Articles/Remove"]["post"]["responses"]["200"]["content"].is_object());
}

#[tokio::test]
async fn a_raw_response_is_checked_compressed_and_not_sent_twice() {
    let (host, _, _keys) = start().await;
    let client = &host.services;
    let echo = async |status: u16, key: &str, value: &str| {
        let headers = json!([{"key": key, "value": value}]);
        client
            .post(
                "/echo?utm_source=mail",
                &json!({"status": status, "headers": headers, "body": "e30="}),
            )
            .await
    };
    assert_eq!(head(&echo(422, "Content-Type", JSON).await, "content-type"), (422, Some(JSON)));
    assert_eq!(
        head(&echo(401, "www-authenticate", "Basic").await, "www-authenticate"),
        (401, Some("Basic"))
    );
    assert_eq!(head(&echo(503, "stead-error", "not-run").await, "stead-error"), (503, None));
    assert_eq!(echo(0, "content-length", "1").await.ok(), json!({}));
    assert!(echo(101, "a", "b").await.refused(500, "unknown").contains("status 101"));
    assert!(echo(200, "a", "b\r\nc: d").await.refused(500, "unknown").contains("line end"));

    let page = client.get("/page?utm_source=100%&author.age=1&bodyText=a").await;
    assert_eq!(page.text(), "<p>a</p>".repeat(1_000));
    client.get("/page?author=a").await.refused(400, "invalid_argument");
    client.get("/articles/a?utm_source=mail").await.refused(400, "invalid_argument");
    let packed = client.with_header("accept-encoding", "gzip").get("/page").await;
    assert_eq!(head(&packed, "content-encoding"), (200, Some("gzip")));
    assert!(packed.body.len() < 1_000);
    for (path, tag) in
        [("/page?bodyText=a", page.header("etag").expect("a tag")), ("/page?slug=v1", "\"v1\"")]
    {
        let browser = client.with_header("if-none-match", tag);
        assert_eq!(head(&browser.get(path).await, "etag"), (304, Some(tag)));
        // A response with a strong tag is never compressed.
        let vary = tag.starts_with("W/").then_some("accept-encoding");
        assert_eq!(head(&browser.get(&format!("{path}2")).await, "vary"), (200, vary));
    }
}

#[tokio::test]
async fn a_patch_names_the_fields_of_its_body_unless_it_has_a_mask() {
    let (host, _, _keys) = start().await;
    let patch = async |query: &str, body: &'static str| {
        host.services.send(Method::PATCH, &format!("/articles/a{query}"), JSON, body).await
    };
    for (query, body, paths) in [
        ("", r#"{"tags": [], "bodyText": null}"#, json!(["body_text", "tags"])),
        ("", r#"{"author": {"bio": null, "name": ""}}"#, json!(["author.bio", "author.name"])),
        ("", r#"{"labels": {"key": "b"}, "extra": {"fields": 1}}"#, json!(["extra", "labels"])),
        ("", r#"{"author": null}"#, json!(["author"])),
        ("", "\u{feff}{\"author\": {}}", json!(["author"])),
        ("", "{}", json!([])),
        ("?updateMask=bodyText", r#"{"tags": []}"#, json!(["body_text"])),
        ("?update_mask=body_text,author.bio", "{}", json!(["body_text", "author.bio"])),
        ("?updateMask=*", "{}", json!(["*"])),
        ("?updateMask=", r#"{"tags": []}"#, json!(["tags"])),
    ] {
        assert_eq!(patch(query, body).await.ok()["items"], paths, "{query} {body}");
    }
    let merge = "application/merge-patch+json";
    let merged = host.services.send(Method::PATCH, "/articles/a", merge, r#"{"tags": []}"#).await;
    assert_eq!(merged.ok()["items"], json!(["tags"]));
    for wrong in ["null", r#"{"title": null}"#] {
        patch("", wrong).await.refused(400, "invalid_argument");
    }
}

#[tokio::test]
async fn a_method_gets_the_headers_that_it_asks_for_and_a_public_one_any_credentials() {
    let (host, _, _keys) = start().await;
    let browser =
        host.services.with_header("cookie", "a=ä; b=2").with_header("accept-language", "de");
    let browser = browser.with_header("stead-client-address", "192.0.2.1");
    let token = bearer(json!({"sub": "ada", "roles": ["staff"]}));
    let ada = browser.with_header("authorization", &token);
    let greeting = ada.get("/greeting?utm_source=mail").await;
    assert_eq!(head(&greeting, "vary"), (200, Some("accept-language, cookie")));
    assert_eq!(greeting.ok()["items"], json!(["a=ä; b=2", "de", "ada"]));
    assert_eq!(ada.get("/staff").await.ok()["items"], json!([token, ada.address(), "ada"]));

    let expired = bearer(json!({"sub": "ada", "roles": ["staff"], "exp": 1_000}));
    for (credentials, with_key) in [(&*expired, 401), ("Token own-secret", 201)] {
        let client =
            browser.with_header("authorization", credentials).with_header("idempotency-key", "1");
        assert_eq!(
            client.post(LOG_IN, &json!({})).await.ok()["items"],
            json!([credentials, "127.0.0.1"])
        );
        for path in ["/greeting", "/staff"] {
            assert_eq!(head(&client.get(path).await, "stead-error"), (401, Some("not-run")));
        }
        assert_eq!(
            client.post("/articles", &json!({"slug": "stored-slug"})).await.status,
            with_key
        );
    }
    let is_stored = |text| {
        let mut grep = std::process::Command::new("grep");
        grep.args(["-rqF", text]).arg(host.dir()).status().expect("grep runs").success()
    };
    assert!(
        is_stored("stored-slug") && !is_stored("own-secret") && !host.log().contains("own-secret")
    );
}

#[tokio::test]
async fn each_caller_and_network_has_its_rate_in_every_protocol() {
    let (host, _, _keys) = start().await;
    let from = |address: &str| host.services.with_header("x-forwarded-for", address);
    for machine in 1..=5 {
        from(&format!("2001:db8::{machine}")).post(LOG_IN, &json!({})).await.ok();
    }
    let refused = from("2001:db8::6").post(LOG_IN, &json!({})).await;
    let seconds: u32 = refused.header("retry-after").expect("a header").parse().expect("a number");
    assert!((1..=3_600).contains(&seconds), "{seconds}");
    assert!(refused.refused(429, "resource_exhausted").contains("5/h for each address"));
    let ended = host.grpc(LOG_IN, &grpc::frame(b""), &[("x-forwarded-for", "2001:db8::7")]).await;
    assert_eq!(ended.status, "8", "{ended:?}");
    from("2001:db8:0:1::1").post(LOG_IN, &json!({})).await.ok();

    // The host has the response at hand, and counts it all the same.
    host.services.post("/rates.v1.Articles/Create", &json!({"slug": "a"})).await.ok();
    let [ada, bob] =
        ["ada", "bob"].map(|name| with_token(&from("192.0.2.1"), json!({"sub": name})));
    for client in [&ada, &bob, &from("192.0.2.1"), &from("192.0.2.2")] {
        for status in [200, 200, 429] {
            assert_eq!(client.get("/articles/a").await.status, status);
        }
    }
    assert_eq!(
        ada.with_header("x-forwarded-for", "192.0.2.3").get("/articles/a").await.status,
        429
    );

    let mut socket = sockets::open(&host, "/articles/a/live", &[]).await.expect("opens");
    assert!(sockets::next(&mut socket).await.is_text());
    let second = sockets::open(&host, "/rates.v1.Articles/Watch", &[]).await.err();
    assert!(matches!(&second, Some(SocketError::Http(it)) if it.status() == 429), "{second:?}");
    host.services.get("/articles/a/live").await.refused(429, "resource_exhausted");
    assert_eq!(host.metric("stead_limit_deferred_total").await, 9.0);
}

#[tokio::test]
async fn a_deploy_that_opens_a_method_or_drops_a_route_is_refused_and_a_rollback_names_both() {
    let (host, provider, _keys) = start().await;
    let changed = files::renamed(GUEST, "staff", "guest");
    let told = |role| {
        [
            format!(
                "Pages.Manage no longer demands that the claim roles is {role} (access-loosened)"
            ),
            format!("the route GET /{role} of rates.v1.Pages.Manage is gone (route-removed)"),
        ]
    };
    let refused = provider.deploy(&host, changed.path()).await;
    assert!(
        refused.code == 3 && told("staff").iter().all(|it| refused.stderr.contains(it)),
        "{refused:?}"
    );

    for status in [200, 200, 429] {
        assert_eq!(host.services.get("/articles/a").await.status, status);
    }
    let allow = "--allow=access-loosened,route-removed,grant-missing,grant-dropped";
    host.stead(&["deploy", changed.path().to_str().expect("a path"), allow]).await.ok();
    with_token(&host.services, json!({"roles": "guest"})).get("/guest").await.ok();
    assert_eq!(host.services.get("/articles/a").await.status, 429, "a deploy resets no count");
    let back = host.stead(&["rollback"]).await.ok();
    assert!(told("guest").iter().all(|it| back.stderr.contains(it)), "{back:?}");
}
