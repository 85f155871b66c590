//! What a handler sees of a request, and what it can respond.

use serde_json::json;
use stead_tests::host::Options;

use super::{ends_with, has, raw, sites, sites_at, start};

const FORWARDED: [(&str, &str); 2] =
    [("x-forwarded-for", "192.0.2.7, 192.0.2.1"), ("x-forwarded-proto", "https")];

#[tokio::test]
async fn a_handler_sees_the_whole_head_and_chooses_its_own() {
    let host = start(Options::default()).await;
    let plain = [
        ("authorization", "Token a"),
        ("accept", "a/b"),
        ("range", "bytes=1-"),
        ("x-a", "1"),
        ("x-a", "2"),
    ];
    let odd =
        [("cookie", "a=1"), ("cookie", "b=2"), ("x-name", "é"), ("stead-client-address", "forged")];
    for site in sites(&host) {
        let target = "/a%2Fb/?utm_source=mail&q=%20";
        let seen = site
            .send(&format!("PATCH {target}"), &[&plain[..], &odd, &FORWARDED].concat(), "")
            .await
            .text();
        has(&seen, &format!("PATCH {}{}{target}\n", host.services.base(), site.prefix));
        plain.iter().for_each(|(name, value)| has(&seen, &format!("{name}: {value}\n")));
        for line in
            ["cookie: a=1; b=2\n", "x-name: \\xc3\\xa9\n", "stead-client-address: 127.0.0.1\n"]
        {
            has(&seen, line);
        }
        assert!(!seen.contains("forged"), "{seen}");
        assert_eq!(
            seen.contains("caller: "),
            site.prefix == "/web",
            "another handler has responded"
        );
        has(&site.send("PROPFIND /", &[], "").await.text(), "PROPFIND");

        for (status, body) in
            [(201, "told"), (204, ""), (303, "told"), (304, ""), (422, "told"), (599, "told")]
        {
            let response = site.get(&format!("/status?{status}")).await;
            assert_eq!((response.status.as_u16(), &*response.text()), (status, body));
            assert_eq!(Vec::from_iter(response.headers.get_all("set-cookie")), ["a=1", "b=2"]);
        }
        let head = site.send("HEAD /large?50000", &[], "").await;
        assert!(head.status == 200 && head.body.is_empty(), "{head:?}");
        assert!(matches!(head.header("content-length"), None | Some("50000")), "{head:?}");
    }
    assert_eq!(host.metric("stead_crashes_total").await, 0.0);
    assert_eq!(host.metric("stead_http_responses_total").await, 36.0);
}

#[tokio::test]
async fn bad_heads_are_refused_in_both_directions() {
    let host = start(Options::default()).await;
    for site in sites(&host) {
        for path in ["/status?101", "/crash"] {
            site.get(path).await.refused(500, "internal");
        }
        for path in ["/../a", "/%2e%2E/a", "/a%5c..%5cb"] {
            has(&site.get(path).await.refused(400, "invalid_argument"), "`..`");
        }
    }
    for site in sites_at(&host, "/web") {
        for value in ["/\r\nx-forged: 1", "/\nx-forged: 1", "/\r\n", "/\0"] {
            let response = site.send("POST /header?location", &[], value).await;
            assert_eq!((response.header("location"), response.header("x-forged")), (None, None));
            response.refused(500, "internal");
        }
        for (name, value) in
            [("content-length", "1"), ("transfer-encoding", "gzip"), ("stead-write-token", "a")]
        {
            let response = site.send(&format!("POST /header?{name}"), &[], value).await;
            assert!(
                response.text() == "told" && response.header(name) != Some(value),
                "{response:?}"
            );
        }
        let response = site.send("POST /header?connection", &[], "close, Content-Type").await;
        assert_eq!(response.header("content-type"), None);
        has(&site.get("/hasty/outlast?late").await.refused(504, "deadline_exceeded"), "timeout");

        let form = [
            ("origin", "https://other.example"),
            ("sec-fetch-site", "cross-site"),
            ("content-type", "text/plain"),
        ];
        site.send("POST /count", &form, "a").await.refused(403, "permission_denied");
        assert_eq!(site.send("POST /small/count", &form, "a").await.text(), "1");
        assert_eq!(site.send("GET /", &form, "").await.status, 200);
    }
    let logs = host.stead(&["logs"]).await.ok().stdout;
    for reason in ["header location has a line end", "must be 200 to 599", "as told"] {
        has(&logs, reason);
    }
    for line in ["a: b\rc: d", "a: b\r\n c: d", "a : b", "host: other"] {
        ends_with(raw(&host, "GET /web", &format!("{line}\r\n\r\n")).await, 400, "").await;
    }
}

#[tokio::test]
async fn a_trusted_proxy_names_the_client_whose_rate_is_limited() {
    let host = start(Options::default().argument("--trusted-proxies=127.0.0.0/8")).await;
    for site in sites(&host) {
        let seen = site.send("GET /", &FORWARDED, "").await.text();
        has(&seen, "GET https://");
        has(&seen, "stead-client-address: 192.0.2.1\n");
    }
    let from = async |addresses| {
        host.services.with_header("x-forwarded-for", addresses).get("/web/rare").await
    };
    assert_eq!(from("192.0.2.1").await.status, 200);
    let refused = from("192.0.2.2, 192.0.2.1").await;
    assert!(refused.status == 429 && refused.header("retry-after").is_some(), "{refused:?}");
    assert_eq!(from("192.0.2.2").await.status, 200);
}

#[tokio::test]
async fn methods_keep_their_routes_and_errors_beside_a_handler_of_all_paths() {
    let host = start(Options::default()).await;
    host.deploy(stead_tests::cart::GUEST).await;
    host.add("ada", "tea", 1).await.ok();
    assert_eq!(host.services.get("/carts/ada").await.ok()["items"][0]["quantity"], 1);
    host.services.get("/carts/ada?a=1").await.refused(400, "invalid_argument");
    assert!(host.services.get("/openapi.json").await.ok()["paths"].is_object());
    assert_eq!(host.grpc("/no.Such/Method", &[0; 5], &[]).await.status, "12");
    let wish = json!({"headers": [{"name": "Cache-Control", "value": "private"}]});
    let response = host.services.post("/interop.v1.Mirror/Look", &wish).await;
    assert_eq!(response.header("cache-control"), Some("private"));
}

#[tokio::test]
async fn a_handler_sees_only_listed_hosts() {
    let options = Options::default().argument("--trusted-proxies=127.0.0.1");
    let host = options
        .argument("--allowed-hosts=a.example,b.example,b.example:8443,c.example:81")
        .start()
        .await;
    host.deploy("interop").await;
    for (called, forwarded, wanted) in [
        ("localhost", "b.example:8443", "b.example:8443"),
        ("b.example:6666", "b.example:6666", "b.example"),
        ("localhost", "a.example:8443", "a.example"),
        ("localhost", "c.example", "c.example:81"),
        ("b.example", "203.0.113.9", "b.example"),
        ("203.0.113.9", "203.0.113.9", "a.example"),
        ("intranet", "[b.example]", "a.example"),
    ] {
        let client =
            host.services.with_header("host", called).with_header("x-forwarded-host", forwarded);
        let client = client.with_header("x-forwarded-port", "6666");
        let seen = client.with_header("forwarded", "host=203.0.113.9").get("/web").await.text();
        has(&seen, &format!("GET http://{wanted}/web"));
        assert!(!seen.contains("203.0.113.9") && !seen.contains("6666"), "{seen}");
    }
    let direct = host.services.address().replace("127.0.0.1", "a.example");
    let seen = host.services.with_header("host", &direct).get("/web").await.text();
    has(&seen, &format!("GET http://{direct}/web"));
}

#[tokio::test]
async fn a_preflight_that_does_work_is_counted() {
    let host = Options::default().argument("--trusted-proxies=127.0.0.1").start().await;
    host.deploy("interop").await;
    let [site, _] = sites_at(&host, "/web/rare");
    for (work, address) in [("call", "192.0.2.1"), ("effect", "192.0.2.2"), ("late", "192.0.2.3")] {
        let preflight = [
            ("origin", "https://app.example"),
            ("access-control-request-method", "PUT"),
            ("x-forwarded-for", address),
        ];
        for status in [200, 429] {
            let response = site.send(&format!("OPTIONS /careless?{work}"), &preflight, "").await;
            assert_eq!(response.status, status, "{work}");
        }
    }
    // This route only computes. Its result stays with the host, and a verdict in its status counts.
    let preflight = [("origin", "https://app.example"), ("access-control-request-method", "PUT")];
    for (told, status) in [(200, 200), (200, 200), (401, 401), (200, 429)] {
        let response = site.send(&format!("OPTIONS /computing?{told}"), &preflight, "").await;
        assert_eq!((response.status.as_u16(), response.header("x-result")), (status, None));
        assert_ne!(response.text(), "42");
    }
    assert_eq!(site.get("/computing?200").await.text(), "42");
}

#[tokio::test]
async fn the_guards_follow_the_cors_of_a_handler_and_preflights_use_up_no_rate() {
    let host = stead_tests::Host::with_guest("interop").await;
    let [site, over_http2] = sites_at(&host, "/web");
    let page = ("origin", "https://app.example");
    let script = ("sec-fetch-mode", "cors");
    for (headers, status, words) in [
        ([page, script], 200, ""),
        ([page, ("cookie", "a=1")], 403, "credentials"),
        ([page, ("sec-fetch-mode", "navigate")], 403, "another origin"),
        ([("origin", "https://other.example"), ("x-token", "1")], 403, "another origin"),
        ([("origin", "null"), ("cookie", "a=1")], 403, "referrer-policy"),
    ] {
        let response = over_http2.send("POST /shared", &headers, "a").await;
        assert_eq!(response.status, status, "{headers:?}");
        has(&response.text(), words);
    }
    let echoed = site.send("POST /shared-with-all", &[page, script, ("cookie", "a=1")], "a").await;
    echoed.refused(403, "permission_denied");

    let preflight = [page, ("access-control-request-method", "PUT")];
    for status in [200, 429] {
        assert_eq!(site.send("OPTIONS /rare/shared", &preflight, "").await.status, 200);
        let response = site.send("PUT /rare/shared", &[page], "").await;
        assert_eq!(response.status, status);
        assert_eq!(response.header("access-control-allow-origin"), Some(page.1));
    }
    assert_eq!(site.send("OPTIONS /rare/shared", &preflight, "a body").await.status, 429);
    // This route ignores the method.
    for status in [200, 429] {
        assert_eq!(site.send("OPTIONS /rare/count", &preflight, "").await.status, status);
    }
}
