//! Consumer groups that choose the same idempotency key.

use serde_json::json;
use stead_tests::eventually::becomes;
use stead_tests::{Host, files};

const PROTO: &str = r#"
syntax = "proto3";
import "stead/options.proto";
message Id { string id = 1 [(stead.entity_key) = true]; }
message Count { int32 count = 1; }
service Visits { rpc Add(Id) returns (Count); rpc Get(Id) returns (Count); }
service Bonuses { rpc Add(Id) returns (Count); rpc Get(Id) returns (Count); }
service Rewards {
  rpc ByCall(Count) returns (Count) { option (stead.consume) = {journal: "visit", group: "calls"}; }
  rpc ByEffect(Count) returns (Count) { option (stead.consume) = {journal: "visit", group: "effects"}; }
}
"#;

const SOURCE: &str = r#"
import { action, value } from "@stead/sdk";
import { Bonuses, Count, Rewards, Visits } from "./gen/app.js";
class Counter {
  add(ctx) { ctx.update({ count: (ctx.state?.count ?? 0) + 1 }); return {}; }
  get(ctx) { return ctx.state ?? {}; }
}
const bonuses = (ctx) => [
  Bonuses.add({ id: "shared" }).withIdempotencyKey(ctx.metadata.get("ce-id")),
  Bonuses.add({ id: "apart" }).withIdempotencyKey(ctx.commandId),
];
class Rewarder {
  async byCall(ctx) { for (const bonus of bonuses(ctx)) await ctx.call(bonus); return {}; }
  byEffect(ctx) { for (const bonus of bonuses(ctx)) ctx.effect(bonus); return {}; }
}
export default [
  value(Counter, { service: Visits, journal: "visit", state: Count }),
  value(Counter, { service: Bonuses, journal: "bonus", state: Count }),
  action(Rewarder, { service: Rewards }),
];
"#;

#[tokio::test]
async fn a_key_that_another_group_has_used_still_matches_and_is_reported() {
    let host = Host::start().await;
    let project = files::script_project(PROTO, SOURCE);
    host.stead(&["deploy", project.path().to_str().unwrap()]).await.ok();
    host.services.post("/Visits/Add", &json!({"id": "ada"})).await.ok();
    let count = async |id: &str| {
        host.services.post("/Bonuses/Get", &json!({"id": id})).await.ok()["count"].as_i64()
    };
    let is_reported = async || {
        let logs = host.stead(&["logs"]).await.ok().stdout;
        ["another group", "visit/calls", "visit/effects"].iter().all(|part| logs.contains(part))
    };
    becomes("the key is reported", true, is_reported).await;
    becomes("both command ids count", Some(2), async || count("apart").await).await;
    assert_eq!(count("shared").await, Some(1));
}
