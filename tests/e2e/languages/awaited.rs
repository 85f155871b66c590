//! An action's call may run on the action's own task. Neither of them may delay the other for that.

use serde_json::json;
use stead_tests::eventually::becomes;
use stead_tests::{Host, files};

const PROTO: &str = r#"
syntax = "proto3";
import "stead/options.proto";
message Order { string id = 1 [(stead.entity_key) = true]; string text = 2; }
message Note { string text = 1; }
service Notes { rpc Run(Order) returns (Note); }
service OtherNotes { rpc Run(Order) returns (Note); }
service Desk { rpc Run(Note) returns (Note); }
"#;

/// A service that has just been slow gets its commands by the mailbox, so each endless turn has its own service.
const SOURCE: &str = r#"
import { action, value } from "@stead/sdk";
import { Desk, Note, Notes, OtherNotes } from "./gen/app.js";
class Keeper {
  run(ctx, { text }) {
    while (text === "endless");
    if (text) ctx.update({ text: (ctx.state?.text ?? "") + text });
    return ctx.state ?? {};
  }
}
const ways = {
  async ordered(ctx) {
    const calls = ["a", "b", "c"].map((text) => ctx.call(Notes.run({ id: "ordered", text })));
    await Promise.all(calls);
    return ctx.call(Notes.run({ id: "ordered" }));
  },
  computing(ctx) {
    ctx.call(Notes.run({ id: "computing", text: "arrived" }));
    for (;;);
  },
  async race(ctx) {
    await ctx.call(Notes.run({ id: "race", text: "loaded" }));
    const endless = ctx.call(Notes.run({ id: "race", text: "endless" }));
    return Promise.race([endless, new Promise((resolve) => setTimeout(resolve, 20, { text: "timer" }))]);
  },
  async timeout(ctx) {
    await ctx.call(OtherNotes.run({ id: "timeout", text: "loaded" }));
    const endless = ctx.call(OtherNotes.run({ id: "timeout", text: "endless" }).withTimeout(20));
    return endless.catch((error) => ({ text: error.message }));
  },
};
class Clerk {
  run(ctx, { text }) { return ways[text](ctx); }
}
export default [
  value(Keeper, { service: Notes, journal: "notes", state: Note, deadlineMs: 20000 }),
  value(class extends Keeper {}, { service: OtherNotes, journal: "others", state: Note, deadlineMs: 20000 }),
  action(Clerk, { service: Desk, deadlineMs: 300 }),
];
"#;

#[tokio::test]
async fn an_action_and_its_only_call_do_not_delay_each_other() {
    let host = Host::start().await;
    let project = files::script_project(PROTO, SOURCE);
    host.stead(&["deploy", project.path().to_str().unwrap()]).await.ok();
    let run = async |way: &str| host.services.post("/Desk/Run", &json!({"text": way})).await;

    assert_eq!(run("ordered").await.ok()["text"], "abc");

    _ = run("computing").await;
    let read = async || host.services.post("/Notes/Run", &json!({"id": "computing"})).await.ok();
    becomes("the note", json!({"text": "arrived"}), read).await;

    assert_eq!(run("race").await.ok()["text"], "timer");
    let failure = run("timeout").await.ok()["text"].to_string();
    let is_timeout = failure.contains("its deadline allows") || failure.contains("deadline passed");
    assert!(is_timeout, "{failure}");
}
