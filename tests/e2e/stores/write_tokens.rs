//! A query with the write token of a command has that command.

use std::time::Instant;

use futures_util::SinkExt;
use serde_json::{Value, json};
use stead_common::limits::LIVE_VIEW_LOOK_EVERY;
use stead_common::testing::PATIENCE;
use stead_journal::sqlite::pause_file;
use stead_tests::cluster::Setup;
use stead_tests::eventually::eventually;
use stead_tests::{Answer, Client, Host, cart, files};
use tokio_tungstenite::tungstenite::Message;

use crate::node::sockets;

const HEADER: &str = "stead-write-token";

const PROTO: &str = r#"
syntax = "proto3";
import "google/api/annotations.proto";
import "stead/options.proto";
message Note { string id = 1 [(stead.entity_key) = true]; string text = 2; }
message Id { string id = 1 [(stead.entity_key) = true]; }
message Row { string text = 1; }
message Query {}
message Page { repeated Row rows = 1; }
message Many { repeated string ids = 1; string text = 2; }
service Notes {
  rpc Write(Note) returns (Row);
  rpc Read(Id) returns (Row);
  rpc Remove(Id) returns (Row);
}
service Front {
  rpc Pass(Note) returns (Row);
  rpc Look(Id) returns (Row);
}
service Rows {
  rpc Get(Id) returns (Row);
  rpc Fresh(Id) returns (Row) { option (stead.fresh) = true; }
  rpc WatchFresh(Id) returns (stream Row) { option (stead.fresh) = true; option (google.api.http).get = "/fresh/{id}"; }
  rpc Watch(Id) returns (stream Row) { option (google.api.http).get = "/rows/{id}"; }
  rpc WatchAll(Query) returns (stream Page) { option (google.api.http).get = "/rows"; }
}
service Desk {
  rpc WriteAndGet(Many) returns (Row);
  rpc AskFresh(Id) returns (Row);
  rpc AskForAll(Id) returns (Row);
  rpc Stream(Note) returns (stream Row);
}
"#;

/// The view is slow, so a query that does not wait gets the old row.
const SOURCE: &str = r#"
import { action, eventSourced, value, view } from "@stead/sdk";
import { Desk, Front, Notes, Row, Rows } from "./gen/app.js";
class Note {
  write(ctx, { text }) { ctx.update({ text }); return {}; }
  read(ctx) { return ctx.state ?? {}; }
  remove(ctx) { ctx.delete(); return {}; }
}
class Forwarder {
  pass(ctx, note) { ctx.emit(Row({})); return ctx.forward(Notes.write(note)); }
  look(ctx, id) { return ctx.forward(Rows.get(id)); }
  apply() {}
}
class Clerk {
  async writeAndGet(ctx, { ids, text }) {
    for (const id of ids) await ctx.call(Notes.write({ id, text }));
    return ctx.call(Rows.get({ id: ids[0] }));
  }
  askFresh(ctx, id) { return ctx.call(Rows.fresh(id)); }
  askForAll(ctx, id) { return ctx.call(Rows.get(id).withMetadata("stead-write-token", "all")); }
  async *stream(ctx, note) { yield {}; await ctx.call(Notes.write(note)); }
}
export default [
  value(Note, { service: Notes, journal: "note", state: Row }),
  eventSourced(Forwarder, { service: Front, journal: "front", events: [Row] }),
  action(Clerk, { service: Desk }),
  view({ service: Rows, journal: "note", events: [Row], row: Row, update(id, row, { text }) {
    if (text === "fails") throw new Error("as told");
    for (let step = 0; step < 200000; step++);
    return { text };
  } }),
];
"#;

async fn deploy(host: &Host) {
    let project = files::script_project(PROTO, SOURCE);
    host.stead(&["deploy", project.path().to_str().unwrap()]).await.ok();
}

#[track_caller]
fn tokens(answer: Answer) -> String {
    let tokens = answer.header(HEADER).map(str::to_owned);
    answer.ok();
    tokens.expect("a write token")
}

async fn write(client: &Client, id: &str, text: &str) -> String {
    tokens(client.post("/Notes/Write", &json!({"id": id, "text": text})).await)
}

async fn get(client: &Client, id: &str, tokens: &str) -> Answer {
    client.with_header(HEADER, tokens).post("/Rows/Get", &json!({"id": id})).await
}

fn row(text: &str) -> Value {
    json!({"text": text})
}

/// Writes an entity in every way at one node, and reads its row at another.
async fn reads_every_write(writer: &Client, reader: &Client, id: &str) {
    assert_eq!(get(reader, id, &write(writer, id, "plain").await).await.ok(), row("plain"));

    let keyed = writer.with_header("idempotency-key", writer.address());
    write(&keyed, id, "keyed").await;
    assert_eq!(get(reader, id, &write(&keyed, id, "keyed").await).await.ok(), row("keyed"));

    let passed = tokens(writer.post("/Front/Pass", &json!({"id": id, "text": "passed"})).await);
    assert!(!passed.contains(','), "no view reads the first entity: {passed}");
    let looked = reader.with_header(HEADER, &passed).post("/Front/Look", &json!({"id": id})).await;
    assert_eq!(looked.ok(), row("passed"));

    let own = writer.post("/Desk/WriteAndGet", &json!({"ids": [id], "text": "own"})).await;
    assert_eq!(own.json(), row("own"));
    assert_eq!(get(reader, id, &tokens(own)).await.ok(), row("own"));

    // The second caller shares the query of the first.
    let path = format!("/rows/{id}");
    let mut callers = Vec::new();
    for text in ["first", "second"] {
        let mut lines = reader.lines(&path, &[(HEADER, &write(writer, id, text).await)]).await;
        assert_eq!(lines.next().await, Some(row(text).to_string()));
        callers.push(lines);
    }

    for text in ["third", "fourth"] {
        write(writer, id, text).await;
        let mut lines = reader.lines(&format!("/fresh/{id}"), &[]).await;
        assert_eq!(lines.next().await, Some(row(text).to_string()));
        callers.push(lines);
    }
    // Side by side, so that calls arrive while others wait.
    let without_tokens = (0..4).map(async |number| {
        let id = format!("{id}{number}");
        for method in ["/Rows/Fresh", "/Desk/AskFresh", "/Desk/AskForAll"] {
            write(writer, &id, method).await;
            assert_eq!(reader.post(method, &json!({"id": id})).await.ok(), row(method));
        }
    });
    futures_util::future::join_all(without_tokens).await;

    assert_eq!(writer.post("/Notes/Read", &json!({"id": id})).await.header(HEADER), None);
    let removed = tokens(writer.post("/Notes/Remove", &json!({"id": id})).await);
    get(reader, id, &removed).await.refused(404, "not_found");
}

async fn every_protocol_carries_tokens(host: &Host) {
    let services = &host.services;
    let note = stead_tests::grpc::frame(b"\n\x01p\x12\x03web");
    let send =
        |path, content_type| services.send(http::Method::POST, path, content_type, note.clone());
    let web = send("/Notes/Write", "application/grpc-web").await;
    let written = web.header(HEADER).expect("a write token");
    assert_eq!(get(services, "p", written).await.ok(), row("web"));
    let streamed = send("/Desk/Stream", "application/grpc-web").await.text();
    assert!(streamed.contains(&format!("{HEADER}:")), "{streamed}");

    let offer = format!("stead.json, stead.write-token.{}", write(services, "p", "socket").await);
    let offer = [("sec-websocket-protocol", offer.as_str())];
    let mut socket = sockets::open(host, "/Rows/Watch", &offer).await.expect("opens");
    socket.send(Message::text(r#"{"id":"p"}"#)).await.expect("sent");
    assert_eq!(sockets::next(&mut socket).await, Message::text(row("socket").to_string()));
}

async fn tokens_are_bounded_and_harmless(services: &Client) {
    let ids: Vec<_> = (0..20).map(|number| format!("m{number}")).collect();
    let many = tokens(services.post("/Desk/WriteAndGet", &json!({"ids": ids, "text": "m"})).await);
    assert!(many.starts_with("all.") && many.split(',').count() == 16, "{many}");
    assert_eq!(get(services, "m19", &many).await.ok(), row("m"));

    let real = write(services, "a", "real").await;
    let forged = format!("{}{}.{}", &real[..8], "f".repeat(16), "0".repeat(16));
    assert_eq!(get(services, "a", &forged).await.ok(), row("real"));
    let refusal = get(services, "a", &format!("{real},x")).await.refused(400, "invalid_argument");
    assert!(refusal.contains("item 2 of header stead-write-token"), "{refusal}");
    let refusal = get(services, "a", &"all,".repeat(65)).await.refused(400, "invalid_argument");
    assert!(refusal.contains("more than 64"), "{refusal}");
    write(&services.with_header(HEADER, "x"), "b", "a command reads no tokens").await;

    let lagging = write(services, "a", "fails").await;
    let refusal = get(services, "a", &lagging).await.refused(503, "unavailable");
    assert!(refusal.contains("an entity that you wrote lags behind"), "{refusal}");
    let other = format!("all,{}", write(services, "b", "other").await);
    assert_eq!(get(services, "b", &other).await.ok(), row("other"));
}

async fn a_view_that_stands_still_fails_queries_in_time(host: Host) {
    pause_file::write(&host.data(), "for a test").expect("written");
    let host = host.kill_and_restart().await;
    let written = write(&host.services, "b", "later").await;
    let hasty = host.services.with_header("connect-timeout-ms", "2000");
    let refusal = get(&hasty, "b", &written).await.refused(503, "unavailable");
    assert!(refusal.contains("has not caught up within"), "{refusal}");
    let refusal = hasty.post("/Rows/Fresh", &json!({"id": "b"})).await.refused(503, "unavailable");
    assert!(refusal.contains("is (stead.fresh)"), "{refusal}");
    let of_another_journal = format!("00000000{}", &written[8..]);
    assert_eq!(get(&host.services, "b", &of_another_journal).await.ok(), row("other"));
    pause_file::remove(&host.data()).expect("removed");
    assert_eq!(get(&host.services, "b", &written).await.ok(), row("later"));
}

#[tokio::test]
async fn a_query_has_the_writes_of_its_tokens_or_fails_clearly() {
    let host = Host::start().await;
    deploy(&host).await;
    reads_every_write(&host.services, &host.services, "ada").await;
    every_protocol_carries_tokens(&host).await;
    tokens_are_bounded_and_harmless(&host.services).await;
    a_view_that_stands_still_fails_queries_in_time(host).await;
}

#[tokio::test]
async fn every_node_of_a_cluster_sees_the_writes_of_the_others() {
    let cluster = Setup::nodes(2).start(cart::GUEST).await;
    deploy(cluster.host(0)).await;
    let nodes = cluster.services();
    for node in &nodes {
        let look = async || get(node, "none", "all").await.text();
        let is_served = |text: &String| text.contains("has no row");
        crate::clusters::until("it is served", PATIENCE, look, is_served).await;
    }
    // One node owns the entity, so it is written and read both there and elsewhere.
    reads_every_write(&nodes[0], &nodes[1], "ada").await;
    reads_every_write(&nodes[1], &nodes[0], "ada").await;
    changes_wake_the_live_queries_of_all_nodes(&nodes).await;
}

async fn changes_wake_the_live_queries_of_all_nodes(nodes: &[Client]) {
    let written = write(&nodes[0], "live", "0").await;
    let mut callers = Vec::new();
    for node in nodes {
        for path in ["/rows/live", "/rows"] {
            let mut lines = node.lines(path, &[(HEADER, &written)]).await;
            lines.next().await.expect("the first result");
            callers.push(lines);
        }
    }
    // A query that only polled would need two periods for three changes. One that is woken needs less, sooner or later.
    let mut changes = 1_u32..;
    eventually("three changes arrive between two polls", async || {
        let began = Instant::now();
        for change in changes.by_ref().take(3) {
            write(&nodes[0], "live", &change.to_string()).await;
            for lines in &mut callers {
                let line = lines.next().await.expect("a result");
                assert!(line.contains(&row(&change.to_string()).to_string()), "{line}");
            }
        }
        let took = began.elapsed();
        (took < LIVE_VIEW_LOOK_EVERY).then_some(()).ok_or(format!("they took {took:?}"))
    })
    .await;
}
