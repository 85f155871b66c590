//! Boards of several tenants: their live lists, the changes of their view, and a slow consumer.

use std::path::PathBuf;

use futures_util::StreamExt;
use serde_json::{Value, json};
use stead_common::test_hooks::{self, Safeguard};
use stead_tests::endings::{holds_all_shards, number, on_both_stores};
use stead_tests::eventually::{becomes, eventually};
use stead_tests::releases::stores::{Store, StoreKind};
use stead_tests::rng::Rng;
use stead_tests::streamed::StreamedLines;
use stead_tests::{Host, files};

const PROTO: &str = r#"
syntax = "proto3";
import "google/api/annotations.proto";
import "stead/options.proto";
message Issue { string id = 1 [(stead.entity_key) = true]; string org = 2; string title = 3; }
message Card { string id = 1; string org = 2; string title = 3; /* column */ }
message Filter { string org = 1; /* column */ }
message Cards { repeated Card cards = 1; }
message Count { uint32 count = 1; }
service Issues {
  rpc Save(Issue) returns (Count);
  rpc Remove(Issue) returns (Count);
}
service Counters {
  rpc Add(Issue) returns (Count);
  rpc Read(Issue) returns (Count);
}
service Board {
  option (stead.table) = {row: "Card"};
  rpc Fresh(Filter) returns (Cards) {
    option (stead.query) = "SELECT * FROM board WHERE org = :org";
    option (stead.fresh) = true;
  }
  rpc Live(Filter) returns (stream Cards) {
    option (stead.query) = "SELECT * FROM board WHERE org = :org";
    option (google.api.http).get = "/boards/{org}";
  }
}
service Mail {
  rpc Send(Issue) returns (Count) { option (stead.consume) = {journal: "issue", group: "mail"}; }
}
"#;

const SOURCE: &str = r#"
import { action, value, view } from "@stead/sdk";
import { Board, Card, Count, Counters, Issue, Issues, Mail } from "./gen/app.js";
class Entity {
  save(ctx, issue) { ctx.update(issue); return {}; }
  remove(ctx) { ctx.delete(); return {}; }
}
class Counter {
  add(ctx) { ctx.update({ count: (ctx.state?.count ?? 0) + 1 }); return {}; }
  read(ctx) { return ctx.state ?? {}; }
}
class Mailer {
  async send(ctx) {
    await ctx.call(Counters.add({ id: "calls" }));
    await ctx.sleep(25000);
    await ctx.call(Counters.add({ id: "ends" }));
    return {};
  }
}
export default [
  value(Entity, { service: Issues, journal: "issue", state: Issue }),
  value(Counter, { service: Counters, journal: "counter", state: Count }),
  view({ service: Board, journal: "issue", events: [Issue], row: Card, update(id, row, { org, title }) {
    /* update */
    return { id, org, title };
  } }),
  /* functions */
];
"#;

/// The built module, in a folder that lasts as long as this.
struct Module(tempfile::TempDir);

impl Module {
    /// With these replacements in both files.
    async fn build(edits: &[(&str, &str)]) -> Self {
        let edited = |text: &str| {
            edits.iter().fold(text.to_owned(), |text, (old, new)| text.replace(old, new))
        };
        let module = Self(files::script_project(&edited(PROTO), &edited(SOURCE)));
        let mut build = tokio::process::Command::new(files::binary());
        let built = build
            .arg("build")
            .arg(module.0.path())
            .arg("--out")
            .arg(module.file())
            .output()
            .await
            .unwrap();
        assert!(built.status.success(), "{}", String::from_utf8_lossy(&built.stderr));
        module
    }

    fn file(&self) -> PathBuf {
        self.0.path().join("board.wasm")
    }

    async fn deploy(&self, host: &Host) {
        host.stead(&["deploy", self.file().to_str().unwrap(), "--verify", "none"]).await.ok();
    }
}

struct LiveBoard {
    org: &'static str,
    lines: StreamedLines,
    shown: Value,
}

impl LiveBoard {
    async fn open(host: &Host, org: &'static str) -> Self {
        fresh_when_served(host, org).await;
        Self {
            org,
            lines: host.services.lines(&format!("/boards/{org}"), &[]).await,
            shown: Value::Null,
        }
    }

    async fn shows(&mut self, wanted: &Value) {
        while self.shown != *wanted {
            self.shown = serde_json::from_str(&self.lines.next().await.expect("a result")).unwrap();
        }
    }
}

async fn save(host: &Host, id: &str, org: &str, title: &str) {
    host.services.post("/Issues/Save", &json!({"id": id, "org": org, "title": title})).await.ok();
}

async fn save_many(host: &Host, count: usize) {
    let one = async |number| save(host, &format!("i{number:03}"), "many", "plain").await;
    futures_util::stream::iter(0..count).for_each_concurrent(8, one).await;
}

async fn fresh(host: &Host, org: &str) -> Value {
    host.services.post("/Board/Fresh", &json!({"org": org})).await.ok()
}

async fn fresh_when_served(host: &Host, org: &str) -> Value {
    eventually("the board is served", async || {
        let answer = host.services.try_post("/Board/Fresh", &json!({"org": org})).await;
        answer.map_err(|failure| format!("{failure:?}"))
    })
    .await
}

async fn served_group(host: &Host) -> Value {
    let list = host.admin.get("/v1/consumers").await.ok();
    list["consumers"]
        .as_array()
        .unwrap()
        .iter()
        .find(|group| group["serving"] == true)
        .cloned()
        .unwrap_or_default()
}

#[tokio::test]
async fn live_lists_miss_no_change_through_lost_notices_and_a_rebuild() {
    const ORGS: [&str; 3] = ["a", "b", "c"];
    let first = Module::build(&[]).await;
    let rebuilt = Module::build(&[("/* update */", "title = title.toUpperCase();")]).await;
    on_both_stores(async |kind| {
        let hooks = tempfile::tempdir().unwrap();
        let mut stores = vec![Store::empty(kind)];
        if kind == StoreKind::Postgres {
            stores.push(stores[0].with_another_directory());
        }
        let mut hosts = Vec::new();
        for store in &stores {
            hosts.push(
                store
                    .options()
                    .env(test_hooks::VARIABLE, hooks.path().to_str().unwrap())
                    .start()
                    .await,
            );
        }
        first.deploy(&hosts[0]).await;
        let mut boards = Vec::new();
        for host in &hosts {
            for org in ORGS {
                boards.push(LiveBoard::open(host, org).await);
            }
        }
        let mut rng = Rng::from_env();
        let lost_notices = test_hooks::file(hooks.path(), &Safeguard::ViewNotices);
        for round in 0..24 {
            let host = &hosts[rng.below(hosts.len() as u64) as usize];
            if round % 12 == 5 {
                std::fs::write(&lost_notices, "").unwrap();
                save(host, "unheard", "a", &format!("t{round}")).await;
            }
            if round == 12 {
                rebuilt.deploy(host).await;
            }
            for _ in 0..=rng.below(3) {
                let id = format!("i{}", rng.below(6));
                match rng.below(6) {
                    0 => _ = host.services.post("/Issues/Remove", &json!({"id": id})).await.ok(),
                    1 => _ = host.services.post("/Counters/Add", &json!({"id": id})).await.ok(),
                    _ => save(host, &id, ORGS[rng.below(3) as usize], &format!("t{round}")).await,
                }
            }
            if round == 12 {
                for host in &hosts {
                    let is_rebuilt = async || served_group(host).await["group"] == "view:Board#2";
                    becomes("the new rows are served", true, is_rebuilt).await;
                }
            }
            for board in &mut boards {
                board.shows(&fresh_when_served(host, board.org).await).await;
            }
            _ = std::fs::remove_file(&lost_notices);
        }
        // Events of another journal leave the view behind at no node.
        for id in 0..8 {
            hosts[0].services.post("/Counters/Add", &json!({"id": id.to_string()})).await.ok();
        }
        for host in &hosts {
            becomes("behind", 0, async || number(&served_group(host).await["behind"])).await;
        }
    })
    .await;
}

#[tokio::test]
async fn only_requests_that_need_a_new_column_wait_for_it() {
    let host = Host::start().await;
    let older =
        [("/* update */", "if (id === 'new') throw new Error('only the new code knows this');")];
    Module::build(&older).await.deploy(&host).await;
    for id in ["blocked", "hidden"] {
        save(&host, id, "a", id).await;
    }
    let mut board = LiveBoard::open(&host, "a").await;
    let edits = [
        ("/* column */", "string note = 9;"),
        ("org = :org", "org = :org AND title <> 'hidden' AND (:note = '' OR note = :note)"),
        ("/* update */", "if (id === 'blocked') throw new Error('holds the rebuild');"),
    ];
    Module::build(&edits).await.deploy(&host).await;
    let is_rebuilding =
        async || host.stead(&["consumers", "list"]).await.ok().stdout.contains("building");
    becomes("a rebuild", true, is_rebuilding).await;
    save(&host, "new", "a", "new").await;
    let cards = fresh(&host, "a").await;
    let ids: Vec<_> = cards["cards"].as_array().unwrap().iter().map(|card| &card["id"]).collect();
    assert_eq!(ids, ["blocked", "new"]);
    LiveBoard::open(&host, "a").await.shows(&cards).await;
    // A stream has the fields that its message had when it was opened.
    let mut without_note = cards.clone();
    for card in without_note["cards"].as_array_mut().unwrap() {
        card.as_object_mut().unwrap().remove("note");
    }
    board.shows(&without_note).await;
    let refusal = host.services.post("/Board/Fresh", &json!({"org": "a", "note": "x"})).await;
    assert!(refusal.refused(503, "unavailable").contains("are being built"));
}

#[tokio::test]
async fn the_audit_keeps_its_place_and_the_first_difference_begins_a_rebuild() {
    const ISSUES: usize = 150;
    let first = Module::build(&[]).await;
    // The work makes the rests of the audit long.
    let slow = "if (title === 'gift') title = 'GIFT'; for (let step = 0; step < 200000; step++);";
    let differs_in_new_events = Module::build(&[("/* update */", slow)]).await;
    let late = "if (title === 'gift' || id === 'i020') title = 'GIFT';";
    let differs_beyond_the_sample = Module::build(&[("/* update */", late)]).await;
    on_both_stores(async |kind| {
        let store = Store::empty(kind);
        let host =
            store.options().env("STEAD_TEST_SMALL_LIMITS", "AUDIT_BATCH_ENTITIES").start().await;
        holds_all_shards(&host).await;
        first.deploy(&host).await;
        save_many(&host, ISSUES).await;
        fresh_when_served(&host, "many").await;

        differs_in_new_events.deploy(&host).await;
        let checked_after = async |host: &Host, least: u64| {
            eventually("the audit goes on", async || {
                let audit = served_group(host).await["audit"].clone();
                let is_counted = audit.is_object() && number(&audit["entities"]) == ISSUES as u64;
                let checked = if is_counted { number(&audit["checked"]) } else { 0 };
                (checked > least).then_some(checked).ok_or(audit.to_string())
            })
            .await
        };
        let before = checked_after(&host, 0).await;
        assert!(host.stead(&["consumers", "list"]).await.ok().stdout.contains("served, audited"));
        let host = host.terminate(stead_common::testing::PATIENCE).await.start().await;
        fresh_when_served(&host, "many").await;
        let has_gone_on = async || {
            let checked = number(&served_group(&host).await["audit"]["checked"]);
            assert!(checked >= before, "the audit has begun again");
            checked > before
        };
        becomes("the audit goes on", true, has_gone_on).await;

        // The audit has passed this id.
        save(&host, "a", "a", "gift").await;
        assert_eq!(fresh(&host, "a").await["cards"][0]["id"], "a");
        assert_eq!(served_group(&host).await["laggards"], json!([]));
        becomes("the new row", json!("GIFT"), async || {
            fresh(&host, "a").await["cards"][0]["title"].clone()
        })
        .await;

        differs_beyond_the_sample.deploy(&host).await;
        becomes("the old row", json!("GIFT"), async || {
            fresh(&host, "many").await["cards"][20]["title"].clone()
        })
        .await;
    })
    .await;
}

#[tokio::test]
async fn a_slow_consumer_gets_the_events_of_many_shards_at_once() {
    const ISSUES: usize = 24;
    let store = Store::empty(StoreKind::Postgres);
    let host = store.options().env("STEAD_SHARDS", "64").start().await;
    Module::build(&[]).await.deploy(&host).await;
    save_many(&host, ISSUES).await;
    Module::build(&[("/* functions */", "action(Mailer, { service: Mail }),")])
        .await
        .deploy(&host)
        .await;
    let count = async |id: &str| {
        number(&host.services.post("/Counters/Read", &json!({"id": id})).await.ok()["count"])
    };
    becomes("calls", ISSUES as u64, async || count("calls").await).await;
    assert_eq!(count("ends").await, 0, "a call has waited for the end of another");
}
