//! Entities in TypeScript that have filled their memory.

use serde_json::json;
use stead_tests::{Answer, Host, files};

const PROTO: &str = r#"
syntax = "proto3";
import "stead/options.proto";
message Said { string id = 1 [(stead.entity_key) = true]; string text = 2; }
message Cleared {}
message Count { int32 count = 1; }
service Rooms {
  rpc Say(Said) returns (Count);
  rpc Read(Said) returns (Count);
  rpc Clear(Said) returns (Count);
  rpc Close(Said) returns (Count);
}
"#;

const SOURCE: &str = r#"
import { eventSourced } from "@stead/sdk";
import { Cleared, Rooms, Said } from "./gen/app.js";
const borrow = (mib) => new ArrayBuffer(mib << 20);
class Room {
  texts = [];
  say(ctx, said) { ctx.emit(Said(said)); return {}; }
  read() { borrow(4); return { count: this.texts.length }; }
  clear(ctx) { borrow(1); ctx.emit(Cleared({})); return {}; }
  close(ctx) { borrow(4); ctx.delete(); return {}; }
  apply(event) { if (event.$type === Said.$type) this.texts.push(event.text); else this.texts.length -= 10; }
}
export default eventSourced(Room, { service: Rooms, journal: "room", events: [Said, Cleared], memoryMaxMib: 16 });
"#;

async fn call(host: &Host, method: &str) -> Answer {
    let request = json!({"id": "a", "text": "x".repeat(100_000)});
    host.services.post(&format!("/Rooms/{method}"), &request).await
}

/// Returns how many messages the room has taken.
async fn fill(host: &Host) -> usize {
    for taken in 0..200 {
        let answer = call(host, "Say").await;
        if answer.status != 200 {
            let sentence = answer.refused(429, "resource_exhausted");
            assert!(sentence.contains("memory_max_mib"), "{sentence}");
            return taken;
        }
    }
    panic!("the room has taken more than its memory");
}

async fn deploy(host: &Host, source: &str) {
    let project = files::script_project(PROTO, source);
    host.stead(&["deploy", project.path().to_str().unwrap()]).await.ok();
}

#[tokio::test]
async fn a_full_entity_is_still_loaded_read_emptied_and_deleted() {
    let host = Host::start().await;
    deploy(&host, SOURCE).await;
    let taken = fill(&host).await;
    deploy(&host, &SOURCE.replace("-= 10", "-= 20")).await;
    assert_eq!(call(&host, "Read").await.ok()["count"], taken);
    assert!(fill(&host).await < 5, "the memory of the read was filled");

    call(&host, "Clear").await.ok();
    assert!(fill(&host).await >= 10);
    call(&host, "Close").await.ok();
    assert_eq!(call(&host, "Read").await.ok()["count"], 0);
}
