//! A rule demands that a field of the request equals a claim.

use futures_util::SinkExt;
use http::Method;
use serde_json::{Value, json};
use stead_tests::{Host, files};
use tokio_tungstenite::tungstenite::Message;

use crate::node::access::{as_caller, bearer};
use crate::node::edges::host_checking_tokens;
use crate::node::sockets;

const PROTO: &str = r#"
syntax = "proto3";
import "google/api/annotations.proto";
import "stead/options.proto";
message Id { string user_id = 1 [(stead.entity_key) = true]; }
message Row { string user_id = 1; }
message Team { int64 id = 1; }
message Report { Team team = 1; }
service Wallets {
  option (stead.service_allow) = {claims: {name: "sub" OWN}};
  rpc Pay(Id) returns (Row) { option (google.api.http) = {post: "/wallets/{user_id}" body: "*"}; }
  rpc Get(Id) returns (Row) {
    option idempotency_level = NO_SIDE_EFFECTS;
    option (stead.cacheable) = true;
    option (google.api.http).get = "/wallets/{user_id}";
  }
  rpc Watch(Id) returns (stream Row) { option (google.api.http).get = "/wallets/{user_id}/live"; }
}
service Rows {
  option (stead.service_allow) = {claims: {name: "sub" equals_field: "user_id"}};
  rpc Get(Id) returns (Row);
}
service Desk {
  option (stead.service_allow) = {claims: {name: "org.teams" equals_field: "team.id"}};
  rpc Show(Report) returns (Row);
  rpc Stream(Report) returns (stream Row);
  rpc Hidden(Row) returns (Row) { option (stead.internal) = true; }
}
"#;

const SOURCE: &str = r#"
import { action, value, view } from "@stead/sdk";
import { Desk, Row, Rows, Wallets } from "./gen/app.js";
class Wallet {
  pay(ctx, { userId }) { ctx.update({ userId }); return { userId }; }
  get(ctx) { return ctx.state ?? {}; }
}
class Clerk {
  show(ctx) { return ctx.call(Wallets.get({ userId: "ada" })); }
  *stream() { yield {}; }
  hidden() { return {}; }
}
export default [
  value(Wallet, { service: Wallets, journal: "wallet", state: Row }),
  view({ service: Rows, journal: "wallet", events: [Row], row: Row, update: (userId) => ({ userId }) }),
  action(Clerk, { service: Desk }),
];
"#;

const OWN: &str = r#"equals_field: "user_id""#;

async fn deploy(host: &Host, own: &str) -> stead_tests::cli::Ended {
    let project = files::script_project(&PROTO.replace("OWN", own), SOURCE);
    host.stead(&["deploy", project.path().to_str().unwrap()]).await
}

async fn only_ada_reaches_her_wallet(host: &Host) {
    let (ada, bob) = (as_caller(host, "ada"), as_caller(host, "bob"));
    let of_ada = json!({"userId": "ada"});
    for path in ["/Wallets/Pay", "/wallets/ada", "/Wallets/Get", "/Rows/Get"] {
        let waiting = ada.with_header("stead-write-token", "all");
        assert_eq!(waiting.post(path, &of_ada).await.ok(), of_ada, "{path}");
        let refusal = bob.post(path, &of_ada).await.refused(403, "permission_denied");
        assert!(refusal.contains("whose claim sub equals the field user_id"), "{refusal}");
        host.services.post(path, &of_ada).await.refused(401, "unauthenticated");
    }
    assert!(bob.post("/wallets/ada", &json!({"userId": "bob"})).await.status.is_client_error());
    as_caller(host, "").post("/Wallets/Pay", &json!({})).await.refused(403, "permission_denied");
    // The host has the response at hand.
    assert_eq!(ada.get("/wallets/ada").await.ok(), of_ada);
    for path in ["/wallets/ada", "/wallets/ada/live"] {
        bob.get(path).await.refused(403, "permission_denied");
    }

    let twice = b"\n\x03bob\n\x03ada";
    let paid = ada.send(Method::POST, "/Wallets/Pay", "application/proto", &twice[..]).await;
    assert_eq!(&paid.body[..], b"\n\x03ada");
    let of_bob = bearer(json!({"sub": "bob"}));
    let headers = [("authorization", of_bob.as_str())];
    let ended = host.grpc("/Wallets/Pay", &stead_tests::grpc::frame(twice), &headers).await;
    assert_eq!(ended.status, "7", "{ended:?}");

    for (user, is_allowed) in [("bob", true), ("ada", false)] {
        let mut socket = sockets::open(host, "/Wallets/Watch", &headers).await.expect("opens");
        socket.send(Message::text(json!({"userId": user}).to_string())).await.expect("sent");
        let first = sockets::next(&mut socket).await;
        assert_eq!(first.is_text(), is_allowed, "{first:?}");
    }
}

async fn a_list_must_contain_the_nested_number(host: &Host) {
    let claims = json!({"sub": "eve", "org": {"teams": [0, 7, 8]}});
    let eve = host.services.with_header("authorization", &bearer(claims));
    let of_team = |id: u32| -> Value { json!({"team": {"id": id}}) };
    for path in ["/Desk/Show", "/Desk/Stream"] {
        eve.post(path, &of_team(8)).await.ok();
        for request in [of_team(9), of_team(0), json!({})] {
            eve.post(path, &request).await.refused(403, "permission_denied");
        }
        as_caller(host, "ada").post(path, &of_team(8)).await.refused(403, "permission_denied");
    }
}

#[tokio::test]
async fn a_caller_reaches_only_what_its_claim_names_until_a_deploy_is_allowed_to_change_that() {
    let (host, _keys) = host_checking_tokens().await;
    deploy(&host, OWN).await.ok();
    only_ada_reaches_her_wallet(&host).await;
    a_list_must_contain_the_nested_number(&host).await;
    for (own, sentence) in [
        (r#"equals_field: "user""#, r#"but Id has no field "user"; "#),
        (
            "",
            "Wallets.Pay no longer demands that the claim sub equals the field user_id (access-loosened)",
        ),
    ] {
        let ended = deploy(&host, own).await;
        assert!(ended.code != 0 && ended.stderr.contains(sentence), "{ended:?}");
    }
}
