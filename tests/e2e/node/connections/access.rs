//! Who may connect: callers with tokens, and users whom a handler hands over.

use serde_json::json;
use stead_common::clock;
use stead_tests::Host;
use stead_tests::host::Options;
use tokio_tungstenite::tungstenite::Error;

use super::member::{GUEST, Member};
use crate::node::access::bearer;
use crate::node::edges::host_checking_tokens;
use crate::node::sockets;

const ADA: (&str, &str) = ("cookie", "sub=ada");
const JOIN: &str = "/door/join/a/ada";
const WATCH: &str = "/door/watch/a/ada";

async fn handshake_status(host: &Host, path: &str, headers: &[(&'static str, &str)]) -> u16 {
    match sockets::open(host, path, headers).await {
        Ok(_) => 101,
        Err(Error::Http(response)) => response.status().as_u16(),
        Err(error) => panic!("{error}"),
    }
}

#[tokio::test]
async fn a_connection_has_the_claims_of_its_token_or_login_until_they_expire() {
    let (host, _keys) = host_checking_tokens().await;
    host.deploy(GUEST).await;
    let path = "/rooms.v1.GuardedRooms/Join";
    let mut stranger = Member::at(&host, path, &[]).await;
    stranger.send(json!({"room": "a"})).await;
    stranger.ends(4016, "token").await;

    let end = clock::machine_ms() / 1000 + 5;
    let token = bearer(json!({"sub": "bob", "exp": end}));
    let mut impostor = Member::at(&host, path, &[("authorization", &token)]).await;
    impostor.send(json!({"room": "a", "name": "ada"})).await;
    impostor.ends(4007, "sub").await;
    let mut bob = Member::at(&host, path, &[("authorization", &token)]).await;
    bob.send(json!({"room": "a", "name": "bob"})).await;
    assert_eq!(bob.ask("caller").await, "bob");
    // The handler's user counts, and not the token of the request.
    let cookie = format!("sub=ada; exp={end}");
    let login = [("cookie", cookie.as_str()), ("authorization", token.as_str())];
    let mut ada = Member::at(&host, JOIN, &login).await;
    assert_eq!(ada.ask("caller").await, "ada");
    let mut watcher = Member::at(&host, "/door/watch/b/ada", &login).await;
    assert_eq!(watcher.json().await, json!({"lines": []}));

    bob.ends(4016, "expired").await;
    ada.ends(4016, "expired").await;
    watcher.ends(4004, "deadline").await;
    for path in [JOIN, WATCH] {
        assert_eq!(host.services.lines(path, &[("cookie", "sub=ada; exp=1")]).await.status, 401);
        for (exp, words) in
            [("3600", "in seconds"), ("1700000000000", "in milliseconds"), ("soon", "no number")]
        {
            let client = host.services.with_header("cookie", &format!("sub=ada; exp={exp}"));
            let sentence = client.get(path).await.refused(401, "unauthenticated");
            assert!(sentence.contains(exp) && sentence.contains(words), "{sentence}");
        }
    }
}

#[tokio::test]
async fn a_handler_hands_its_user_to_an_internal_connection_or_live_method() {
    let host = Host::with_guest(GUEST).await;
    let mut lines = host.services.lines(WATCH, &[ADA]).await;
    assert_eq!(lines.headers["set-cookie"], "seen=1");
    assert_eq!(lines.headers["cache-control"], "no-store");
    assert!(!lines.headers.contains_key("stead-hand-over"));
    assert_eq!(lines.next().await.expect("a line"), r#"{"lines":[]}"#);
    let mut ada = Member::at(&host, JOIN, &[ADA, ("stead-claim-sub", "bob")]).await;
    assert_eq!(ada.ask("caller").await, "ada");
    assert_eq!(lines.next().await.expect("a line"), r#"{"lines":["opened ada"]}"#);

    for (path, cookie, status) in [
        (JOIN, "", 401),
        (JOIN, "sub=bob", 403),
        (WATCH, "sub=bob", 403),
        ("/door/unary/a/ada", "sub=ada", 500),
        ("/rooms.v1.InnerRooms/Join", "sub=ada", 404),
    ] {
        assert_eq!(
            handshake_status(&host, path, &[("cookie", cookie)]).await,
            status,
            "{path} {cookie}"
        );
    }

    // A refusal cancels a hand-over on purpose, but another success is a mistake.
    for (status, warnings) in [(403_u16, 0), (204, 1)] {
        let text = status.to_string();
        let headers = [ADA, ("x-status", text.as_str())];
        assert_eq!(handshake_status(&host, "/door/join/b/ada", &headers).await, status);
        let logs = host.stead(&["logs"]).await.ok().stdout;
        let warning = format!("InnerRooms/Join, because the response has the status {status}");
        assert_eq!(logs.matches(&warning).count(), warnings, "{logs}");
    }
    assert!(host.events("inner-room", "b").await.is_empty());
}

#[tokio::test]
async fn the_rule_and_the_rate_hold_for_each_message() {
    let host = Host::with_guest(GUEST).await;
    let mut listener = Member::at(&host, JOIN, &[ADA]).await.accepted().await;
    let mut ada = Member::at(&host, JOIN, &[ADA]).await;
    assert_eq!(ada.ask("fields").await, "a ada");
    ada.send(json!({"order": "shout", "name": "bob"})).await;
    ada.ends(4007, "sub").await;

    let path = "/rooms.v1.GuardedRooms/Paced";
    let mut paced = Member::at(&host, path, &[]).await;
    for _ in 0..6 {
        paced.send(json!({"room": "a", "order": "echo", "text": "again"})).await;
    }
    for _ in 0..5 {
        paced.hears("again").await;
    }
    paced.ends(4008, "limit").await;
    assert_eq!(handshake_status(&host, path, &[]).await, 429);
    assert_eq!(listener.ask("caller").await, "ada");
}

#[tokio::test]
async fn a_page_of_another_origin_cannot_use_the_cookie() {
    for (allowed, of_friend) in [("*", 403), ("https://friend.example", 101)] {
        let host =
            Options::default().argument(&format!("--cors-allowed-origins={allowed}")).start().await;
        host.deploy(GUEST).await;
        for (origin, status) in [
            (host.services.base(), 101),
            ("https://friend.example", of_friend),
            ("https://other.example", 403),
            ("http://127.0.0.1:1", 403),
            ("null", 403),
        ] {
            for path in [JOIN, WATCH] {
                let found = handshake_status(&host, path, &[ADA, ("origin", origin)]).await;
                assert_eq!(found, status, "{path} from {origin}");
            }
        }
        let browser = ("user-agent", "Mozilla/5.0");
        let link = [
            ADA,
            ("sec-fetch-site", "cross-site"),
            ("sec-fetch-mode", "navigate"),
            ("sec-fetch-dest", "document"),
        ];
        let image = [ADA, browser, ("referer", "https://other.example/")];
        for headers in [&link[..], &image[..], &[ADA, browser][..]] {
            assert_eq!(host.services.lines("/door/join/b/ada", headers).await.status, 403);
        }
        assert!(host.events("inner-room", "b").await.is_empty());
        for own in [("referer", host.services.base()), ("sec-fetch-site", "same-origin")] {
            assert_eq!(host.services.lines(JOIN, &[ADA, browser, own]).await.status, 200);
        }
    }
}
