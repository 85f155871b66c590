//! Whatever fails, every message takes effect once and in order, and every event arrives.

use std::ops::Range;

use krafka::error::ErrorCode;
use krafka::testing::{ApiKey, Control};
use serde_json::{Value, json};
use stead_common::testing::PATIENCE;
use stead_tests::Host;
use stead_tests::cluster::Setup;
use stead_tests::eventually::becomes;
use stead_tests::host::Stopped;
use stead_tests::nats::STREAM;

use super::rig::{
    Broker, NOTES, add, dead_letters, deploy_logs, group, has_texts, is_acknowledged, note,
    on_both, waits_because,
};

const LOGS: usize = 8;

/// Each log gets each of the numbers.
async fn send(broker: &Broker, numbers: Range<usize>) {
    let notes = numbers.flat_map(|number| {
        (0..LOGS).map(move |log| note(&format!("log-{log}"), &number.to_string()))
    });
    broker.send("notes", &[], &notes.collect::<Vec<_>>()).await;
}

async fn has_begun(host: &Host, number: usize) {
    becomes("the reading has begun", true, async || {
        let log = host.services.post("/topics.v1.Logs/Get", &json!({"id": "log-0"})).await.json();
        log["texts"].as_array().is_some_and(|texts| texts.len() > number)
    })
    .await;
}

async fn has_all(broker: &Broker, host: &Host, count: usize) {
    let numbers: Vec<String> = (0..count).map(|number| number.to_string()).collect();
    is_acknowledged(broker, host).await;
    for log in 0..LOGS {
        has_texts(host, &format!("log-{log}"), &numbers).await;
    }
    let events = broker.read("events", LOGS * count).await;
    for log in 0..LOGS {
        let own =
            events.iter().filter(|it| broker.attribute(it, "subject") == format!("log-{log}"));
        let texts: Vec<Value> = own
            .map(|it| serde_json::from_slice::<Value>(&it.data).expect("JSON")["text"].clone())
            .collect();
        assert_eq!(texts, numbers);
    }
    assert!(dead_letters(host).await.is_empty());
}

#[tokio::test]
async fn a_node_is_killed_and_stopped_under_load() {
    on_both(async |broker| {
        let mut host = broker.host().await;
        send(&broker, 0..80).await;
        has_begun(&host, 0).await;
        host = host.kill_and_restart().await;
        send(&broker, 80..160).await;
        has_begun(&host, 80).await;
        host = host.terminate(PATIENCE).await.start().await;
        has_all(&broker, &host, 160).await;
    })
    .await;
}

/// The first two messages would take effect if they ran again after the third.
async fn killed_before_acknowledging(broker: &Broker, host: Host) -> Stopped {
    broker.send("notes", &[], &[note("a", "maybe"), note("a", "reject"), note("a", "open")]).await;
    has_texts(&host, "a", &["open"]).await;
    host.kill()
}

async fn repeats_change_nothing(broker: &Broker, stopped: Stopped) {
    broker.send("notes", &[], &[note("a", "later")]).await;
    let host = stopped.start().await;
    is_acknowledged(broker, &host).await;
    has_texts(&host, "a", &["open", "later"]).await;
    assert_eq!(dead_letters(&host).await.len(), 1);
    let metrics = host.metrics().await;
    assert!(metrics.contains(&format!(r#"{{group="{NOTES}",result="delivered"}} 3"#)), "{metrics}");
}

#[tokio::test]
async fn a_node_is_killed_between_commit_and_acknowledgement_with_nats() {
    let Some(mut broker) = Broker::nats().await else { return };
    let user = "{ user: u, password: p, permissions: { publish: { deny: '$JS.ACK.>' } } }";
    broker.restart_nats(&format!("authorization {{ users: [{user}] }}\nno_auth_user: u")).await;
    let stopped = killed_before_acknowledging(&broker, broker.host().await).await;
    broker.restart_nats("").await;
    repeats_change_nothing(&broker, stopped).await;
}

#[tokio::test]
async fn a_node_is_killed_between_commit_and_acknowledgement_with_kafka() {
    let broker = Broker::scripted_kafka().await;
    let host = broker.host().await;
    host.logs(&format!("a subscription begins to read group=\"{NOTES}\"")).await;
    broker
        .fake()
        .on(ApiKey::OffsetCommit, |_| Control::Error(ErrorCode::CoordinatorLoadInProgress));
    let stopped = killed_before_acknowledging(&broker, host).await;
    broker.fake().clear_hooks();
    repeats_change_nothing(&broker, stopped).await;
}

#[tokio::test]
async fn a_broker_restarts_under_load_and_delays_no_command() {
    let restarts = async |broker: Option<Broker>| {
        let Some(mut broker) = broker else { return };
        let host = broker.host().await;
        send(&broker, 0..100).await;
        has_begun(&host, 0).await;
        match &mut broker {
            Broker::Nats(server) => server.kill().await,
            other => other.fake().crash(0),
        }
        add(&host, "meanwhile", "one").await;
        waits_because(&host, "log/publish:events", "connect").await;
        assert_eq!(group(&host, "log/publish:events").await["laggards"], json!([]));
        assert_ne!(group(&host, NOTES).await["waitingReason"], "");
        match &mut broker {
            Broker::Nats(server) => server.start_with("").await,
            other => other.fake().restart(0),
        }
        send(&broker, 100..120).await;
        broker.read("events", LOGS * 120 + 1).await;
        has_all(&broker, &host, 120).await;
    };
    tokio::join!(restarts(Broker::nats().await), restarts(Some(Broker::scripted_kafka().await)));
}

#[tokio::test]
async fn shards_move_and_a_node_of_a_cluster_is_killed_under_load() {
    on_both(async |broker| {
        let mut cluster = Setup::nodes(0)
            .argument(&format!("--brokers={}", broker.url()))
            .argument("--fast-failover")
            .prepare();
        cluster.add().await;
        cluster.all_owned(PATIENCE).await;
        deploy_logs(cluster.host(0)).await;
        send(&broker, 0..30).await;
        cluster.add().await;
        send(&broker, 30..60).await;
        has_begun(cluster.host(0), 30).await;
        cluster.host(1).stead(&["cluster", "drain", &cluster.node_id(0)]).await.ok();
        cluster.host(1).logs(&format!("a subscription begins to read group=\"{NOTES}\"")).await;
        cluster.host(1).stead(&["cluster", "drain", &cluster.node_id(0), "--cancel"]).await.ok();
        send(&broker, 60..90).await;
        cluster.kill(1);
        has_all(&broker, cluster.host(0), 90).await;
    })
    .await;
}

#[tokio::test]
async fn a_topic_that_is_created_anew_is_read_from_its_beginning() {
    let anew = async |broker: Option<Broker>| {
        let Some(broker) = broker else { return };
        let create = || match &broker {
            Broker::Nats(server) => {
                server.client().api(&format!("STREAM.DELETE.{STREAM}"), &Value::Null);
                server.client().create_stream(&json!({"subjects": ["t.>"]}));
            }
            other => assert!(
                other.fake().delete_topic("t.notes") && other.fake().create_topic("t.notes", 3)
            ),
        };
        let notes = |texts: &[&str]| texts.iter().map(|text| note("a", text)).collect::<Vec<_>>();
        let host = broker.host().await;
        broker.send("notes", &[], &notes(&["1"])).await;
        has_texts(&host, "a", &["1"]).await;
        is_acknowledged(&broker, &host).await;
        create();
        broker.send("notes", &[], &notes(&["2", "3"])).await;
        has_texts(&host, "a", &["1", "2", "3"]).await;
        let stopped = host.terminate(PATIENCE).await;
        create();
        broker.send("notes", &[], &notes(&["4", "5", "6"])).await;
        has_texts(&stopped.start().await, "a", &["1", "2", "3", "4", "5", "6"]).await;
    };
    tokio::join!(anew(Broker::nats().await), anew(Some(Broker::scripted_kafka().await)));
}

#[tokio::test]
async fn a_message_that_is_too_large_stops_nothing_in_either_direction() {
    let Some(broker) = Broker::nats().await else { return };
    let host = broker.host().await;
    broker.send("notes", &[], &[note("a", &"x".repeat(5_000_000)), note("a", "after")]).await;
    has_texts(&host, "a", &["after"]).await;
    is_acknowledged(&broker, &host).await;
    assert!(
        dead_letters(&host).await[0]["error"]
            .as_str()
            .is_some_and(|it| it.contains("the limit is 4194304"))
    );

    let config = json!({"name": STREAM, "subjects": ["t.>"], "max_msg_size": 10_000});
    broker.nats_server().client().api(&format!("STREAM.UPDATE.{STREAM}"), &config);
    for (id, text) in
        [("a", "x".repeat(20_000)), ("a", "behind it".into()), ("b", "beside it".into())]
    {
        add(&host, id, &text).await;
    }
    assert_eq!(broker.read("events", 2).await[1].data, br#"{"text":"beside it"}"#);
    let laggard = async || {
        group(&host, "log/publish:events").await["laggards"][0]["error"]
            .to_string()
            .contains("too large")
    };
    becomes("its entity lags behind", true, laggard).await;
    host.stead(&["consumers", "skip", "log/publish:events", "a", "2", "--yes"]).await.ok();
    assert_eq!(broker.read("events", 3).await[2].data, br#"{"text":"behind it"}"#);
}
