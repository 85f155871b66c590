//! Entities that fill the memory of the interpreter in which they live together.

use serde_json::{Value, json};
use stead_common::limits::SHARED_INSTANCES_PER_PROCESSOR;
use stead_tests::eventually::becomes;
use stead_tests::model::{EVENT_SOURCED, Model, crash, emit};
use stead_tests::{Answer, Host, files};

const PROTO: &str = r#"
syntax = "proto3";
import "google/api/annotations.proto";
import "stead/options.proto";
import "stead/workflow/v1/workflow.proto";
message Need { string id = 1 [(stead.entity_key) = true]; int32 mib = 2; }
message Count { int32 count = 1; }
service Hoards {
  rpc Read(Need) returns (Count);
  rpc Keep(Need) returns (Count);
  rpc Borrow(Need) returns (Count);
  rpc ByTimer(Need) returns (Count);
}
service Senders {
  rpc ByEffect(Need) returns (Count);
  rpc Together(Need) returns (Count);
}
service Leaks { rpc Leak(Need) returns (Count); }
service Tallies {
  rpc Keep(Need) returns (Count);
  rpc Add(Need) returns (Count);
  rpc Get(Need) returns (Count) { option idempotency_level = NO_SIDE_EFFECTS; }
  rpc Watch(Need) returns (stream Count) { option (google.api.http).get = "/tallies/{id}"; }
}
service Errands {
  rpc Keep(Need) returns (stead.workflow.v1.Status) { option (stead.workflow_role) = START; }
  rpc Go(Need) returns (stead.workflow.v1.Status) { option (stead.workflow_role) = SIGNAL; }
  rpc Outcome(Need) returns (stead.workflow.v1.Status) {
    option (stead.workflow_role) = QUERY;
    option (stead.until_ended) = true;
  }
}
"#;

const SOURCE: &str = r#"
import { eventSourced, replicated, value, workflow } from "@stead/sdk";
import { counter } from "@stead/sdk/replicated";
import { Count, Errands, Hoards, Leaks, Need, Senders, Tallies } from "./gen/app.js";
const take = (mib) => new ArrayBuffer(mib << 20);
class Hoard {
  kept = [];
  read() { return { count: this.kept.length }; }
  keep(ctx, { mib }) { ctx.emit(Need({ mib })); return () => this.read(); }
  borrow(ctx, { mib }) {
    ctx.header("x-run", "once");
    try { take(mib); } catch { return { count: -1 }; }
    return this.keep(ctx, { mib: 0 });
  }
  byTimer(ctx, need) { ctx.timer("soon", { after: 1 }, Hoards.borrow(need)); return {}; }
  apply({ mib }) { this.kept.push(take(mib)); }
}
class Sender {
  byEffect(ctx, need) { ctx.effectSync(Hoards.borrow(need)); return {}; }
  together(ctx, need) {
    ctx.together(Hoards.keep({ id: need.id }));
    ctx.together(Hoards.borrow(need));
    return {};
  }
}
const leaked = [];
class Leak {
  calls = counter();
  leak(ctx, { mib }) {
    const count = Number(this.calls.add(1));
    leaked.push(take(mib));
    return { count };
  }
}
class Tally {
  keep(ctx, { mib }) { leaked.push(take(mib)); return this.add(ctx, { mib: 0 }); }
  add(ctx, { mib }) {
    const count = (ctx.state?.count ?? 0) + 1;
    ctx.update({ count });
    take(mib);
    return { count };
  }
  get(ctx, { mib }) {
    if (ctx.state.count > 1) take(mib);
    return ctx.state;
  }
}
class Errand {
  async run(ctx, { id, mib: kept }) {
    leaked.push(take(kept));
    const { mib } = await ctx.signal(Errands.go);
    if (id === "0") take(mib);
    const counted = await ctx.step("add", Tallies.add({ id }));
    try { take(mib); } catch { return { count: -1 }; }
    return counted;
  }
}
export default [
  eventSourced(Hoard, { service: Hoards, journal: "hoard", events: [Need], memoryMaxMib: 32 }),
  value(Sender, { service: Senders, journal: "sender", state: Count }),
  replicated(Leak, { service: Leaks, journal: "leak", memoryMaxMib: 32 }),
  value(Tally, { service: Tallies, journal: "tally", state: Count, memoryMaxMib: 32 }),
  workflow(Errand, { service: Errands, journal: "errand", result: Count, memoryMaxMib: 32 }),
];
"#;

/// So many entities give each instance `each` of them. If one instance is lost then, the next `each` entities come
/// together in its successor, which is the emptiest.
fn spread(each: usize) -> usize {
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    each * processors * SHARED_INSTANCES_PER_PROCESSOR
}

async fn call(host: &Host, method: &str, id: &str, mib: u32) -> Answer {
    host.services.post(&format!("/{method}"), &json!({"id": id, "mib": mib})).await
}

async fn count(host: &Host, method: &str, id: &str, mib: u32) -> i64 {
    call(host, method, id, mib).await.ok()["count"].as_i64().expect("a count")
}

async fn deployed() -> Host {
    let host = Host::start().await;
    let project = files::script_project(PROTO, SOURCE);
    host.stead(&["deploy", project.path().to_str().unwrap()]).await.ok();
    host
}

/// Fits into an instance, but not beside a neighbour from `crowded`.
const LARGE_MIB: u32 = 22;

/// Each of the first `spread(1)` entities is in another instance, beside a neighbour that keeps 10 MiB.
async fn crowded(service: &str) -> Host {
    let host = deployed().await;
    for id in 0..spread(2) {
        let mib = if id < spread(1) { 0 } else { 10 };
        call(&host, &format!("{service}/Keep"), &id.to_string(), mib).await.ok();
    }
    host
}

async fn moves_and_crashes(host: &Host) -> (f64, f64) {
    (host.metric("stead_instance_moves_total").await, host.metric("stead_crashes_total").await)
}

#[tokio::test]
async fn a_value_entity_that_finds_its_instance_full_is_updated_once() {
    let host = crowded("Tallies").await;
    assert_eq!(count(&host, "Tallies/Add", "0", LARGE_MIB).await, 2);
    assert_eq!(moves_and_crashes(&host).await, (1.0, 0.0));
    for id in 1..spread(2) {
        assert_eq!(count(&host, "Tallies/Get", &id.to_string(), 0).await, 1);
    }
}

#[tokio::test]
async fn a_live_method_that_finds_its_instance_full_ends_no_stream() {
    let host = crowded("Tallies").await;
    let mut streams = Vec::new();
    for id in 0..spread(2) {
        let mib = if id == 0 { LARGE_MIB } else { 0 };
        streams.push(host.services.lines(&format!("/tallies/{id}?mib={mib}"), &[]).await);
    }
    for (id, stream) in streams.iter_mut().enumerate() {
        let mut next = async || -> Value {
            serde_json::from_str(&stream.next().await.expect("no end")).expect("JSON")
        };
        assert_eq!(next().await, json!({"count": 1}));
        count(&host, "Tallies/Add", &id.to_string(), 0).await;
        assert_eq!(next().await, json!({"count": 2}));
    }
    assert_eq!(moves_and_crashes(&host).await, (1.0, 0.0));
}

#[tokio::test]
async fn a_workflow_that_finds_its_instance_full_calls_its_step_once() {
    let host = crowded("Errands").await;
    let finish = async |id: usize, mib| {
        let id = id.to_string();
        call(&host, "Errands/Go", &id, mib).await.ok();
        let status = call(&host, "Errands/Outcome", &id, 0).await.ok();
        assert_eq!(status["result"]["count"], 1, "{status}");
        assert_eq!(count(&host, "Tallies/Get", &id, 0).await, 1);
    };
    // The first finds no room for its signal, and the second none for the result of its step.
    finish(0, LARGE_MIB).await;
    finish(1, LARGE_MIB).await;
    assert_eq!(moves_and_crashes(&host).await, (2.0, 0.0));
    for id in 2..spread(2) {
        finish(id, 0).await;
    }
    assert_eq!(host.metric("stead_crashes_total").await, 0.0);
}

#[tokio::test]
async fn in_typescript_only_an_entity_that_is_too_large_by_itself_runs_out_of_memory() {
    let host = deployed().await;
    for id in 0..spread(4) {
        count(&host, "Hoards/Read", &id.to_string(), 0).await;
    }
    let crashed = call(&host, "Hoards/Keep", "0", 40).await.refused(500, "internal");
    assert!(crashed.contains("the entity crashed"), "{crashed}");
    let report = host.entity("hoard", "0").await.to_string();
    assert!(report.contains("see the option memory_max_mib"), "{report}");

    let ways = [
        ("Hoards/Borrow", 2),
        ("Hoards/ByTimer", 2),
        ("Senders/ByEffect", 2),
        ("Senders/Together", 3),
    ];
    for (way, events) in ways {
        let ids = [1, 2, 3, 4].map(|number| format!("{way} {number}"));
        for id in &ids {
            assert_eq!(count(&host, "Hoards/Keep", id, 4).await, 1);
        }
        let moves = host.metric("stead_instance_moves_total").await;
        let answer = call(&host, way, &ids[0], 16).await;
        let runs = answer.headers.get_all("x-run").iter().count();
        answer.ok();
        assert_eq!(runs, usize::from(way == "Hoards/Borrow"));
        becomes(way, events, async || count(&host, "Hoards/Read", &ids[0], 0).await).await;
        assert_eq!(host.metric("stead_instance_moves_total").await, moves + 1.0, "{way}");
    }
    assert_eq!(count(&host, "Hoards/Read", "Hoards/Borrow 2", 0).await, 1);

    assert_eq!(count(&host, "Leaks/Leak", "one", 10).await, 1);
    assert_eq!(count(&host, "Leaks/Leak", "other", 22).await, 1);
    assert_eq!(host.metric("stead_crashes_total").await, 1.0);
    call(&host, "Leaks/Leak", "other", 40).await.refused(500, "internal");
}

#[tokio::test]
async fn in_python_entities_grow_beyond_the_memory_of_their_instance() {
    const TOGETHER: usize = 7;
    let model = Model { host: Host::with_guest("tck-model-py").await, kind: EVENT_SOURCED };
    for id in 0..spread(TOGETHER) {
        model.two(&id.to_string()).await;
    }
    let (path, request) =
        (format!("/{}/Call", model.kind.two), json!({"id": "0", "actions": [crash()]}));
    model.host.services.post(&path, &request).await.refused(500, "internal");
    for id in 0..TOGETHER {
        model.two(&format!("large {id}")).await;
    }
    // With this character, Python takes four bytes for each.
    let part = format!("😀{}", "x".repeat(800_000));
    for round in 1..=3 {
        for id in 0..TOGETHER {
            let text = model.tell_two(&format!("large {id}"), &[emit(&part)]).await;
            assert_eq!(text.len(), round * part.len());
        }
    }
    assert!(model.host.metric("stead_instance_moves_total").await > 0.0);
    assert_eq!(model.host.metric("stead_crashes_total").await, 1.0);
}
