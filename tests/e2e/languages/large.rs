//! Entities in TypeScript that outgrow their snapshots.

use serde_json::json;
use stead_tests::cli::Ended;
use stead_tests::{Host, files};

const PROTO: &str = r#"
syntax = "proto3";
import "stead/options.proto";
message Layer { string id = 1 [(stead.entity_key) = true]; int32 mib = 2; string caption = 3; }
message Layers { repeated bytes layers = 1; }
message Count { int32 count = 1; }
service Albums {
  rpc Add(Layer) returns (Count);
  rpc Read(Layer) returns (Count);
}
"#;

const SOURCE: &str = r#"
import { eventSourced } from "@stead/sdk";
import { Albums, Layer, Layers } from "./gen/app.js";
let wasted;
class Album {
  layers = [];
  add(ctx, layer) { ctx.emit(Layer(layer)); return () => this.read(); }
  read() { return { count: this.layers.length }; }
  apply({ mib }) { this.layers.push(new Uint8Array(mib << 20).fill(7)); }
  snapshot() { return { layers: this.layers }; }
  restore({ layers }) { RESTORE }
}
export default eventSourced(Album, {
  service: Albums, journal: "album", events: [Layer], snapshot: Layers, snapshotEvery: 4, memoryMaxMib: 32,
});
"#;

/// Two events with such a caption are too much for the checks of a state, which then begin with a snapshot.
const LONG_CAPTION: usize = 600_000;

async fn deploy(host: &Host, restore: &str) -> Ended {
    let project = files::script_project(PROTO, &SOURCE.replace("RESTORE", restore));
    host.stead(&["deploy", project.path().to_str().unwrap()]).await
}

async fn add(host: &Host, id: &str, mibs: &[u32], caption: usize) {
    for mib in mibs {
        let layer = json!({"id": id, "mib": mib, "caption": "x".repeat(caption)});
        host.services.post("/Albums/Add", &layer).await.ok();
    }
}

async fn read(host: &Host, id: &str) -> serde_json::Value {
    host.services.post("/Albums/Read", &json!({"id": id})).await.ok()["count"].clone()
}

#[tokio::test]
async fn an_entity_that_is_too_large_for_a_snapshot_fails_no_command_and_no_deploy() {
    let host = Host::start().await;
    deploy(&host, "this.layers = layers").await.ok();
    add(&host, "large", &[0, 0, 0, 0, 6, 6, 6], 0).await;
    add(&host, "large", &[0, 3, 3], LONG_CAPTION).await;

    // This one shows that the type has long replays.
    add(&host, "small", &[0; 3], LONG_CAPTION).await;
    host.passivate("album", "small").await;
    add(&host, "small", &[0], 0).await;
    host.passivate("album", "large").await;
    assert_eq!(read(&host, "large").await, 10);

    let logs = host.stead(&["logs"]).await.ok().stdout;
    assert!(logs.contains("the state is too large for a snapshot"), "{logs}");
    assert!(logs.contains("of its 32 MiB"), "{logs}");

    let refused = deploy(&host, "this.layers = Object.freeze(layers)").await.stderr;
    let fault = "event 10 (Layer): up to it, an event fails after the stored snapshot";
    assert!(refused.contains(fault), "{refused}");

    // With this module, only the events alone leave room for the state.
    deploy(&host, "this.layers = layers; wasted ??= new ArrayBuffer(16 << 20)").await.ok();
    assert_eq!(read(&host, "large").await, 10);
    assert_eq!(host.metric("stead_crashes_total").await, 0.0);
}
