//! What only NATS has: clusters, domains, kinds of streams, and limits.

use std::ops::Range;
use std::process::Command;

use serde_json::{Value, json};
use stead_common::testing::PATIENCE;
use stead_tests::Host;
use stead_tests::eventually::{becomes, eventually};
use stead_tests::nats::{NatsServer, STREAM};
use stead_tests::postgres::free_port;

use super::rig::{self, NOTES, add, group, has_texts, note, options, waits_because};

const EVENTS: &str = "log/publish:events";

fn url(server: &NatsServer) -> String {
    format!("nats://{}", server.address)
}

fn send(server: &NatsServer, subject: &str, id: &str, texts: &[impl AsRef<str>]) {
    let notes: Vec<_> = texts.iter().map(|text| note(id, text.as_ref())).collect();
    server.client().publish(subject, &[], notes.iter().map(String::as_bytes));
}

/// The stream stores the note once, however often a cluster without a leader makes it try.
async fn send_to_cluster(server: &NatsServer, id: &str, text: &str) {
    server.insist("t.notes", &[("Nats-Msg-Id", &format!("{id}.{text}"))], &note(id, text)).await;
}

fn numbers(range: Range<usize>) -> Vec<String> {
    range.map(|number| number.to_string()).collect()
}

/// The other topics are at `t.NAME`.
async fn grant_notes(host: &Host, place: &str) {
    let grant = |topic| match topic {
        "notes" => format!("notes={place}"),
        _ => format!("{topic}=t.{topic}"),
    };
    rig::deploy(host, rig::GUEST, &rig::TOPICS.map(grant)).await;
}

async fn has_caught_up(host: &Host, name: &str) {
    becomes(name, json!(["0", ""]), async || {
        let found = group(host, name).await;
        json!([found["behind"], found["waitingReason"]])
    })
    .await;
}

/// Waits until the stream has so many messages and consumers.
async fn keeps(server: &NatsServer, stream: &str, counts: [u64; 2]) {
    becomes(stream, json!(counts), async || {
        let info = server.client().api(&format!("STREAM.INFO.{stream}"), &Value::Null);
        json!([info["state"]["messages"], info["state"]["consumer_count"]])
    })
    .await;
}

#[tokio::test]
async fn a_replicated_backlog_is_read_and_so_is_what_a_killed_node_has_left() {
    let Some(servers) = NatsServer::cluster(&["t.>"]).await else { return };
    // They are more than one request fetches. Most store no event, which keeps the test cheap.
    let mut texts = numbers(0..600);
    for text in &texts {
        let note = note("a", if text.ends_with('9') { text } else { "maybe" });
        servers[0].insist("t.notes", &[("Nats-Msg-Id", text)], &note).await;
    }
    texts.retain(|text| text.ends_with('9'));
    let host = rig::start(options(&url(&servers[0]))).await;
    has_texts(&host, "a", &texts).await;

    for text in ["wait", "1", "2"] {
        send_to_cluster(&servers[0], "b", text).await;
    }
    waits_because(&host, NOTES, "not open yet").await;
    let host = host.kill_and_restart().await;
    send_to_cluster(&servers[0], "b", "3").await;
    add(&host, "b", "open").await;
    has_texts(&host, "b", &["open", "wait", "1", "2", "3"]).await;
    has_caught_up(&host, NOTES).await;
}

#[tokio::test]
#[ignore = "long"]
async fn a_cluster_has_its_servers_frozen_and_its_leaders_killed_under_load() {
    const ROUND: usize = 200;
    let Some(mut servers) = NatsServer::cluster(&["t.>"]).await else { return };
    // The host learns of the others from this one.
    let host = rig::start(options(&url(&servers[0]))).await;
    // With an empty stream, the subscription has caught up even before it has a consumer.
    let consumer = eventually("the consumer exists", async || {
        let found = servers[0].client().consumer("t.notes");
        found["name"].as_str().map(str::to_owned).ok_or(found.to_string())
    })
    .await;
    let consumer = format!("CONSUMER.INFO.{STREAM}.{consumer}");
    let stream = format!("STREAM.INFO.{STREAM}");
    let faults =
        [(None, true), (Some(&consumer), false), (Some(&stream), false), (Some(&consumer), true)];
    for (round, (led, freezes)) in faults.into_iter().enumerate() {
        let mut victim = 0;
        if let Some(led) = led {
            let info = servers[0].insist(&format!("$JS.API.{led}"), &[], "").await;
            victim =
                servers.iter().position(|it| info["cluster"]["leader"] == it.name()).unwrap_or(0);
        }
        for (at, text) in numbers(round * ROUND..(round + 1) * ROUND).iter().enumerate() {
            match at == ROUND / 2 {
                true if freezes => servers[victim].signal(libc::SIGSTOP),
                true => servers[victim].kill().await,
                false => {}
            }
            send_to_cluster(&servers[(victim + 1) % 3], "a", text).await;
        }
        has_texts(&host, "a", &numbers(0..(round + 1) * ROUND)).await;
        has_caught_up(&host, EVENTS).await;
        match freezes {
            true => servers[victim].signal(libc::SIGCONT),
            false => servers[victim].start_with("").await,
        }
        for led in [&stream, &consumer] {
            becomes("both replicas are current", json!([true, true]), async || {
                let info = servers[victim].insist(&format!("$JS.API.{led}"), &[], "").await;
                json!([0, 1].map(|at| &info["cluster"]["replicas"][at]["current"]))
            })
            .await;
        }
    }
    has_caught_up(&host, NOTES).await;
    let events = servers[0].client().read("t.events");
    let texts =
        events.iter().map(|it| serde_json::from_slice::<Value>(&it.data).unwrap()["text"].clone());
    assert_eq!(texts.collect::<Vec<_>>(), numbers(0..faults.len() * ROUND));
    assert!(!host.log().contains("before they were read"), "{}", host.log());
}

#[tokio::test]
async fn the_limits_of_a_server_and_the_permissions_of_the_manual_suffice() {
    let settings = "jetstream { store_dir: store, limits { max_ack_pending: 8, max_request_batch: 3 } }
        authorization { users: [{ user: test, password: p }, { user: stead, password: p, permissions: {
            publish: ['t.events', '$JS.API.>', '$JS.ACK.>'], subscribe: '_INBOX.>' } }] }
        no_auth_user: test";
    let Some(server) = NatsServer::without_stream(settings).await else { return };
    server
        .client()
        .create_stream(&json!({"subjects": ["t.>"], "max_bytes": 50_000, "discard": "new"}));
    send(&server, "t.notes", "a", &numbers(0..20));
    let host = rig::start(options(&format!("nats://stead:p@{}", server.address))).await;
    has_texts(&host, "a", &numbers(0..20)).await;
    has_caught_up(&host, NOTES).await;

    // This event can never fit into the stream, and holds up only its entity.
    add(&host, "large", &"x".repeat(50_000)).await;
    becomes("its entity lags behind", true, async || {
        group(&host, EVENTS).await["laggards"][0]["error"].to_string().contains("too large")
    })
    .await;
    add(&host, "a", "!denied").await;
    becomes("the other events", 21, async || server.client().read("t.events").len()).await;
    waits_because(&host, "log/shout", "permissions violation").await;
}

/// Each has a domain of its name.
async fn hub_and_leaf() -> Option<(NatsServer, NatsServer)> {
    let port = free_port();
    let hub = format!(
        "jetstream {{ store_dir: store, domain: hub }}\nleafnodes {{ listen: 127.0.0.1:{port} }}"
    );
    let leaf = format!(
        "jetstream {{ store_dir: store, domain: leaf }}\nleafnodes {{ remotes: [{{ url: 'nats://127.0.0.1:{port}' }}] }}"
    );
    let hub = NatsServer::without_stream(&hub).await?;
    let leaf = NatsServer::without_stream(&leaf).await?;
    leaf.insist("$JS.hub.API.INFO", &[], "").await;
    Some((hub, leaf))
}

#[tokio::test]
async fn a_domain_is_reached_through_a_leaf_node_also_with_a_backlog_of_large_messages() {
    let Some((hub, leaf)) = hub_and_leaf().await else { return };
    hub.client().create_stream(&json!({"subjects": ["t.>"]}));
    send(&hub, "t.notes", "a", &["far"]);
    let host = rig::start(options(&format!("{}?domain=hub", url(&leaf)))).await;
    has_texts(&host, "a", &["far"]).await;
    has_caught_up(&host, NOTES).await;
    becomes("the event", 1, async || hub.client().read("t.events").len()).await;

    // In Base64 it would exceed the servers' max_payload.
    let (stopped, large) =
        (host.terminate(PATIENCE).await, note("a", "large") + &" ".repeat(900_000));
    hub.client().publish("t.notes", &[], [large.as_bytes()]);
    let host = stopped.start().await;
    has_texts(&host, "a", &["far", "large"]).await;
    keeps(&hub, STREAM, [4, 3]).await;
}

#[tokio::test]
async fn streams_with_sources_and_transforms_are_found_or_named() {
    let Some((hub, server)) = hub_and_leaf().await else { return };
    let host = options(&format!("{0},named={0}?stream=second", url(&server))).start().await;
    hub.client().create_stream(&json!({"subjects": ["o.*"]}));
    send(&hub, "o.a", "a", &["in one"]);
    send(&hub, "o.b", "b", &["in both"]);
    let mut origin = json!({"name": STREAM, "external": {"api": "$JS.hub.API"}});
    server.client().create_stream(&json!({"name": "first", "sources": [origin]}));
    origin["filter_subject"] = "o.b".into();
    server.client().create_stream(&json!({"name": "second", "mirror": origin}));
    keeps(&server, "first", [2, 0]).await;
    keeps(&server, "second", [1, 0]).await;
    grant_notes(&host, "o.a").await;
    has_texts(&host, "a", &["in one"]).await;
    grant_notes(&host, "o.b").await;
    waits_because(&host, NOTES, "several streams").await;
    grant_notes(&host, "named/o.b").await;
    has_texts(&host, "b", &["in both"]).await;

    let config = json!({"name": "third", "subjects": ["x.*"], "subject_transform": {"src": "x.*", "dest": "y.{{wildcard(1)}}"}});
    // Version 2.9 has no transforms, and drops the field.
    if server.client().api("STREAM.CREATE.third", &config)["config"]["subject_transform"]
        .is_object()
    {
        send(&server, "x.c", "c", &["transformed"]);
        grant_notes(&host, "x.c").await;
        waits_because(&host, NOTES, "stores x.* as y.").await;
        grant_notes(&host, "y.c").await;
        has_texts(&host, "c", &["transformed"]).await;
    }
}

/// Also checks `from: NOW`, and that a move or a wider grant loses no message and leaves no consumer behind.
async fn is_emptied(retention: &str) {
    let Some(server) = NatsServer::start(&["t.events", "t.calls"]).await else { return };
    server.client().create_stream(
        &json!({"name": "in", "subjects": ["in.*", "t.news"], "retention": retention}),
    );
    let news = |text| {
        server.client().publish(
            "t.news",
            &[("ce-type", "com.example.note")],
            [note("n", text).as_bytes()],
        );
    };
    news("old");
    let host = options(&url(&server)).start().await;
    grant_notes(&host, "in.eu").await;
    keeps(&server, "in", [0, 2]).await;
    news("new");
    has_texts(&host, "n", &["new"]).await;

    send(&server, "in.eu", "a", &["1", "wait", "2"]);
    waits_because(&host, NOTES, "not open yet").await;
    let has_begun = async |times: usize| {
        let line = format!("a subscription begins to read group=\"{NOTES}\"");
        becomes(&line, true, async || host.log().matches(&line).count() >= times).await;
    };
    grant_notes(&host, "in.*").await;
    has_begun(2).await;
    host.stead(&["consumers", "move", NOTES, "--to", "beginning", "--yes"]).await.ok();
    has_begun(3).await;
    send(&server, "in.us", "a", &["3"]);
    add(&host, "a", "open").await;
    has_texts(&host, "a", &["1", "open", "wait", "2", "3"]).await;
    keeps(&server, "in", [0, 2]).await;
    assert!(!host.log().contains("before they were read"), "{}", host.log());
}

#[tokio::test]
async fn a_work_queue_is_emptied() {
    is_emptied("workqueue").await;
}

#[tokio::test]
async fn a_stream_with_interest_retention_is_emptied() {
    is_emptied("interest").await;
}

#[tokio::test]
async fn messages_that_were_removed_unread_are_counted() {
    let Some(server) = NatsServer::start(&["t.>"]).await else { return };
    server.client().create_stream(&json!({"name": "in", "subjects": ["in"], "max_msgs": 3}));
    // A marker has no id, so a call for it would leave a dead letter.
    server.client().publish("in", &[("KV-Operation", "DEL")], [&b""[..]]);
    send(&server, "in", "a", &["1"]);
    let host = options(&url(&server)).start().await;
    grant_notes(&host, "in").await;
    has_texts(&host, "a", &["1"]).await;
    has_caught_up(&host, NOTES).await;
    let stopped = host.terminate(PATIENCE).await;
    send(&server, "in", "a", &numbers(2..7));
    server.client().api("STREAM.MSG.DELETE.in", &json!({"seq": 6}));
    let host = stopped.start().await;
    has_texts(&host, "a", &["1", "4", "6"]).await;
    host.logs("removed 2 messages of in before they were read, from sequence number 3 on").await;
    host.logs("removed 1 messages of in before they were read, from sequence number 6 on").await;
    assert!(rig::dead_letters(&host).await.is_empty());
}

#[tokio::test]
async fn a_backup_gets_what_was_acknowledged_behind_an_unfinished_message() {
    let Some(server) = NatsServer::start(&["t.>"]).await else { return };
    send(&server, "t.notes", "stuck", &["wait"]);
    send(&server, "t.notes", "late", &["wait", "behind"]);
    send(&server, "t.notes", "a", &["1"]);
    let host = rig::start(options(&url(&server))).await;
    has_texts(&host, "a", &["1"]).await;
    let (stopped, backup) = (host.terminate(PATIENCE).await, tempfile::tempdir().unwrap());
    let copy =
        Command::new("cp").arg("-Rp").arg(stopped.data()).arg(backup.path().join("data")).status();
    assert!(copy.unwrap().success());
    let host = stopped.start().await;
    add(&host, "late", "open").await;
    send(&server, "t.notes", "a", &["2", "3"]);
    becomes("only one is left", json!([0, 1]), async || {
        let consumer = server.client().consumer("t.notes");
        json!([consumer["num_pending"], consumer["num_ack_pending"]])
    })
    .await;
    drop(host.kill());
    send(&server, "t.notes", "a", &["4"]);
    let host = options(&url(&server)).data(&backup.path().join("data")).start().await;
    add(&host, "late", "open").await;
    has_texts(&host, "a", &["1", "2", "3", "4"]).await;
    has_texts(&host, "late", &["open", "wait", "behind"]).await;
}
