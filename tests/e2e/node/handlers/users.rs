//! Calls on behalf of a user, whom the handler takes from the cookies.

use serde_json::json;
use stead_tests::{Answer, Host, files};

use super::{has, sites_at};
use crate::node::access::bearer;
use crate::node::edges::host_checking_tokens;

/// The response has the first field of the reply.
async fn call(host: &Host, headers: &[(&str, &str)], method: &str, key: &str) -> Answer {
    sites_at(host, "/web")[0].send(&format!("POST /call?{method}"), headers, key).await
}

#[tokio::test]
async fn rules_and_queries_apply_to_the_user_of_a_handler() {
    let host = Host::with_guest("interop").await;
    host.deploy("queries").await;
    let manual = files::guest("manual").display().to_string();
    host.stead(&["deploy", &manual, "--allow", "grant-missing"]).await.ok();
    for (cookie, method, status) in [
        ("", "tickets.Wallets/Grant", 401),
        ("roles=staff", "tickets.Wallets/Grant", 401),
        ("sub=ada; sub=bob", "tickets.Wallets/Close", 500),
        ("sub=ada", "tickets.Wallets/Grant", 403),
        ("sub=ada; roles=guest; roles=staff", "tickets.Wallets/Grant", 200),
        ("sub=bob", "tickets.Wallets/Close", 403),
        ("sub=ada", "tickets.Wallets/Close", 200),
        ("sub=", "tickets.Wallets/Close", 500),
        ("sub=ada", "tickets.Wallets/Earn", 200),
        ("sub=ada", "tickets.Bookings/Get", 404),
        ("sub=ada", "tickets.Bookings/Place", 200),
    ] {
        let [site, _] = sites_at(&host, "/web");
        let response =
            site.send(&format!("POST /tell?{method}"), &[("cookie", cookie)], "ada").await;
        assert_eq!(response.status, status, "{cookie}: {response:?}");
    }

    // Only the second handler declares the claim `user`.
    for (prefix, user, status) in
        [("/web", "eve", 401), ("/web/brief", "", 401), ("/web/brief", "eve", 403)]
    {
        let [site, _] = sites_at(&host, prefix);
        let cookie = format!("user={user}");
        let response =
            site.send("POST /tell?tickets.Wallets/Grant", &[("cookie", &cookie)], "ada").await;
        assert_eq!(response.status, status, "{response:?}");
        assert_eq!(response.text().contains("userClaim"), status == 401);
    }

    host.services.post("/queries.Lot/Offer", &json!({"id": "vase"})).await.ok();
    for (bidder, cents) in [("ada", 1), ("bob", 2)] {
        let bid = json!({"id": "vase", "bidder": bidder, "cents": cents});
        host.services.post("/queries.Lot/Raise", &bid).await.ok();
    }
    let headers = [("cookie", "sub=bob"), ("pass-stead-write-token", "all")];
    let bids = call(&host, &headers, "queries.Listing/Mine", "").await.text();
    assert!(bids.contains("bob") && !bids.contains("ada"), "{bids:?}");
}

#[tokio::test]
async fn no_client_poses_as_a_user_or_as_the_host() {
    let (host, _keys) = host_checking_tokens().await;
    host.deploy("interop").await;
    let token = bearer(json!({"sub": "eve"}));
    for site in sites_at(&host, "/web") {
        for (authorization, caller) in
            [(&*token, "eve"), (&token[..token.len() - 2], "none"), ("Token a", "none")]
        {
            let headers = [("authorization", authorization), ("stead-claim-sub", "forged")];
            let seen = site.send("GET /", &headers, "").await.text();
            assert!(
                seen.ends_with(&format!("caller: {caller}")) && !seen.contains("forged"),
                "{seen}"
            );
        }
    }
    let look = "interop.v1.Keeper/Look";
    let forged =
        ["stead-claim-roles", "pass-stead-claim-sub", "pass-stead-timer", "pass-stead-setting-a"];
    let own = [("cookie", "sub=ada"), ("authorization", &token)];
    let seen = call(&host, &[&forged.map(|name| (name, "forged"))[..], &own].concat(), look, "a")
        .await
        .text();
    has(&seen, "stead-claim-sub\x12\x03ada");
    assert!(!seen.contains("forged") && !seen.contains("eve"), "{seen:?}");

    // One user's key does not bring another's response.
    for user in ["ada", "bob"] {
        let headers = [("cookie", &*format!("sub={user}")), ("pass-stead-idempotency-key", "k")];
        has(&call(&host, &headers, look, "a").await.text(), user);
    }
    for path in ["/stead.Host/CallAs", "/interop_guest.Site/Handle"] {
        let ended = host.grpc(path, &[0; 5], &[("authorization", &token)]).await;
        assert_eq!(ended.status, "12", "{path}: {ended:?}");
    }
}

#[tokio::test]
async fn a_handler_survives_what_its_visitors_send_and_tells_them_nothing_of_secrets() {
    let host = Host::with_guest("interop").await;
    let look = "interop.v1.Keeper/Look";
    for name in ["first", "second"] {
        let headers = [("pass-stead-idempotency-key", ""), ("pass-attempt", name)];
        has(&call(&host, &headers, look, "a").await.text(), name);
    }
    let refused = call(&host, &[], look, &"a".repeat(5 << 20)).await;
    assert_eq!(refused.status, 400);
    has(&refused.text(), "the limit is 4194304");

    let fetching = files::guest("everything").display().to_string();
    host.stead(&["deploy", &fetching, "--allow", "grant-missing"]).await.ok();
    let origin = format!("http://{}", host.admin.address());
    for (path, lacking) in [("/web/secret", "COOKIE_KEY"), ("/outlast", &origin)] {
        let failed = host.services.get(&format!("{path}?{lacking}")).await;
        assert!(failed.status == 500 && !failed.text().contains(lacking), "{failed:?}");
        has(&host.stead(&["logs"]).await.ok().stdout, lacking);
    }
}
