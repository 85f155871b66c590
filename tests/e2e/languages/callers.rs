//! A caller gets nothing of another, and cannot pose as the host.

use serde_json::{Value, json};
use stead_tests::{Client, Host, files};

use crate::node::access::as_caller;
use crate::node::edges::host_checking_tokens;

const PROTO: &str = r#"
syntax = "proto3";
import "stead/options.proto";
message Take { string id = 1 [(stead.entity_key) = true]; }
message Voucher { string owner = 1; int32 number = 2; }
message Seen { repeated string names = 1; }
service Shop {
  option (stead.service_allow) = {callers: ANYONE};
  rpc Claim(Take) returns (Voucher);
  rpc Pass(Take) returns (Voucher);
  rpc PassWithKey(Take) returns (Voucher);
  rpc Order(Take) returns (Voucher);
  rpc Look(Take) returns (Voucher) { option idempotency_level = NO_SIDE_EFFECTS; }
}
service Desk {
  rpc WithCallersKey(Take) returns (Voucher);
  rpc WithOwnKey(Take) returns (Voucher);
  rpc Send(Take) returns (Voucher);
  rpc Hook(Voucher) returns (Seen);
  rpc Relay(Voucher) returns (Seen);
  rpc RelayTwice(Voucher) returns (Seen);
  rpc Closed(Voucher) returns (Seen) { option (stead.consume) = {journal: "none", group: "a"}; }
  rpc Open(Voucher) returns (Seen) {
    option (stead.consume) = {journal: "none", group: "b"};
    option (stead.allow) = {RULE};
  }
}
"#;

const SOURCE: &str = r#"
import { action, eventSourced } from "@stead/sdk";
import { Desk, Shop, Voucher } from "./gen/app.js";
class Vouchers {
  count = 0;
  claim(ctx) {
    const voucher = Voucher({ owner: ctx.caller ?? "nobody", number: this.count + 1 });
    ctx.emit(voucher);
    return voucher;
  }
  pass(ctx) { return ctx.forward(Shop.claim({ id: "behind" })); }
  passWithKey(ctx) { return ctx.forward(Shop.claim({ id: "keyed" }).withIdempotencyKey(ctx.commandId)); }
  order(ctx) {
    ctx.effectSync(Shop.claim({ id: "orders" }).withIdempotencyKey(ctx.commandId));
    return {};
  }
  look() { return {}; }
  apply() { this.count += 1; }
}
const seen = (ctx) => ({ names: ["ce-subject", "x-tag"].filter((name) => ctx.metadata.get(name)) });
class Front {
  withCallersKey(ctx, take) { return ctx.call(Shop.claim(take).withIdempotencyKey(`${ctx.commandId}/claim`)); }
  withOwnKey(ctx, take) { return ctx.call(Shop.claim(take).withIdempotencyKey("once")); }
  send(ctx, take) {
    if (take.id === "read") return ctx.forward(Shop.look(take));
    return ctx.forward(Shop.claim(take).withIdempotencyKey(take.id === "safe" ? ctx.commandId : null));
  }
  hook(ctx) { return seen(ctx); }
  relay(ctx, voucher) { return ctx.forward(Desk.closed(voucher)); }
  relayTwice(ctx, voucher) { return ctx.forward(Desk.relay(voucher)); }
  closed(ctx) { return seen(ctx); }
  open(ctx) { return seen(ctx); }
}
export default [
  eventSourced(Vouchers, { service: Shop, journal: "shop", events: [Voucher] }),
  action(Front, { service: Desk }),
];
"#;

/// A project whose method `Open` has this rule.
fn project(rule: &str) -> tempfile::TempDir {
    files::script_project(&PROTO.replace("RULE", rule), SOURCE)
}

async fn shop() -> (Host, tempfile::NamedTempFile) {
    let (host, keys) = host_checking_tokens().await;
    host.stead(&["deploy", project("").path().to_str().unwrap()]).await.ok();
    (host, keys)
}

async fn with_key(client: &Client, path: &str, id: &str, key: &str) -> stead_tests::Answer {
    client.with_header("idempotency-key", key).post(path, &json!({ "id": id })).await
}

fn voucher(owner: &str, number: u32) -> Value {
    json!({ "owner": owner, "number": number })
}

#[tokio::test]
async fn an_idempotency_key_belongs_to_its_caller() {
    let (mut host, _keys) = shop().await;
    for _restart in 0..2 {
        let callers = [
            ("ada", as_caller(&host, "ada")),
            ("bob", as_caller(&host, "bob")),
            ("nobody", host.services.clone()),
        ];
        for path in ["/Shop/Claim", "/Shop/Pass"] {
            for (number, (name, client)) in (1..).zip(&callers) {
                // The second may find the receipt of the first on its way to the disk.
                let send = || with_key(client, path, path, "1");
                let (first, second) = tokio::join!(send(), send());
                assert_eq!([first.ok(), second.ok()], [0; 2].map(|_| voucher(name, number)));
            }
        }
        host = host.kill_and_restart().await;
    }

    let (ada, bob) = (as_caller(&host, "ada"), as_caller(&host, "bob"));
    // An action's own key counts once for all callers, and no client can use it up.
    with_key(&host.services, "/Shop/Claim", "own", "once").await.ok();
    for (client, key) in [(&ada, "a"), (&bob, "b")] {
        let answer = with_key(client, "/Desk/WithOwnKey", "own", key).await;
        assert_eq!(answer.ok(), voucher("nobody", 2));
    }
    // A key that it makes of the caller's does not hand one caller's reply to another.
    for _retry in 0..2 {
        let answer = with_key(&ada, "/Desk/WithCallersKey", "made", "1").await;
        assert_eq!(answer.ok(), voucher("nobody", 1));
    }
    let answer = with_key(&bob, "/Desk/WithCallersKey", "made", "1").await;
    assert!(answer.text().contains("used by another caller"), "{}", answer.text());

    // The same holds for the forwards of entities, and none of their effects is dropped.
    with_key(&ada, "/Shop/PassWithKey", "front", "1").await.ok();
    let answer = with_key(&bob, "/Shop/PassWithKey", "front", "1").await;
    assert!(answer.text().contains("used by another caller"), "{}", answer.text());
    for client in [&ada, &bob, &bob] {
        with_key(client, "/Shop/Order", "front", "2").await.ok();
    }
    assert_eq!(host.events("shop", "orders").await.len(), 2);

    a_forward_that_drops_its_key_is_logged_once(&host, &ada).await;
}

async fn a_forward_that_drops_its_key_is_logged_once(host: &Host, client: &Client) {
    client.post("/Desk/Send", &json!({"id": "keyless"})).await.ok();
    for (id, events, warnings) in [("read", 0, 0), ("safe", 1, 0), ("twice", 2, 1)] {
        for _retry in 0..2 {
            with_key(client, "/Desk/Send", id, "3").await.ok();
        }
        assert_eq!(host.events("shop", id).await.len(), events);
        let logs = host.stead(&["logs"]).await.ok().stdout;
        assert_eq!(logs.matches("lacks the caller's idempotency key").count(), warnings, "{logs}");
    }
}

#[tokio::test]
async fn no_client_tells_a_consumer_of_an_event() {
    let (host, _keys) = shop().await;
    let ada = as_caller(&host, "ada").with_header("ce-subject", "bob").with_header("x-tag", "t");
    let refusal = ada.post("/Desk/Closed", &json!({})).await.refused(403, "permission_denied");
    assert!(refusal.contains("consumes events"), "{refusal}");
    for path in ["/Desk/Open", "/Desk/Relay", "/Desk/RelayTwice"] {
        assert_eq!(ada.post(path, &json!({})).await.ok()["names"], json!(["x-tag"]), "{path}");
    }
    let hook = ada.post("/Desk/Hook", &json!({})).await.ok();
    assert_eq!(hook["names"], json!(["ce-subject", "x-tag"]));
    let described = ada.get("/openapi.json").await.text();
    assert!(described.contains("/Desk/Open") && !described.contains("/Desk/Closed"));
}

#[tokio::test]
async fn a_rule_that_contradicts_itself_is_not_deployed() {
    let host = Host::start().await;
    let project = project(r#"callers: ANYONE, claims: {name: "roles", values: "admin"}"#);
    let ended = host.stead(&["deploy", project.path().to_str().unwrap()]).await;
    let sentence = "Desk.Open: its (stead.allow) is for ANYONE and demands claims";
    assert!(ended.code == 3 && ended.stderr.contains(sentence), "{ended:?}");
    assert_eq!(host.admin.get("/v1/services").await.ok()["services"], json!([]));
}
