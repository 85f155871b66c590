//! A subscription passes between the newest release and this version.

use serde_json::json;
use stead_common::testing::PATIENCE;
use stead_tests::cluster::Setup;
use stead_tests::eventually::becomes;
use stead_tests::files;
use stead_tests::host::Options;
use stead_tests::kafka::KafkaClient;
use stead_tests::nats::NatsServer;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of a release"]
async fn each_version_goes_on_where_the_other_has_stopped() {
    let Some(nats) = NatsServer::start(&["readings", "alerts"]).await else { return };
    let release = files::release();
    let module = files::for_release(&files::guest("readings"));
    let mut cluster =
        Setup::nodes(0).argument(&format!("--brokers=nats://{}", nats.address)).prepare();
    cluster.try_add(|it| it.binary(&release)).await.expect("the release starts");
    cluster
        .host(0)
        .stead(&["deploy", module.path().to_str().unwrap(), "--topic=readings,alerts"])
        .await
        .ok();
    for round in 0..4 {
        let node = round % 2;
        if round == 1 {
            cluster.add().await;
        } else if round > 1 {
            cluster
                .host(1)
                .stead(&["cluster", "drain", &cluster.node_id(node), "--cancel"])
                .await
                .ok();
        }
        if round > 0 {
            cluster.host(1).stead(&["cluster", "drain", &cluster.node_id(1 - node)]).await.ok();
            becomes("the other node's shards", 0, async || cluster.owned(1 - node)).await;
        }
        let calls = format!("Sensors\",result=\"delivered\"}} {}\n", round / 2 + 1);
        nats.client().publish("readings", &[], [&br#"{"sensor": "oven"}"#[..]]);
        // Receipts would hide a repeat from the sensor, but not from the node's count of its calls.
        let (host, wanted) = (cluster.host(node), json!([(round + 1).to_string(), true, 0]));
        becomes("only the new message is read", wanted, async || {
            let sensor = host.services.get("/sensors/oven").await.json();
            let is_once = host.metrics().await.contains(&calls);
            json!([
                sensor["readings"],
                is_once,
                nats.client().consumer("readings")["num_ack_pending"]
            ])
        })
        .await;
    }
}

#[tokio::test]
#[ignore = "needs the binary of a release"]
async fn a_reading_of_kafka_goes_on_where_the_release_has_stopped() {
    const KEYS: [&str; 2] = ["oven", "fridge"];
    let (kafka, data) = (KafkaClient::shared().await, tempfile::tempdir().unwrap());
    kafka.provide("readings", "alerts", "com.example.readings.Sensors").await;
    let options = || Options::default().env("STEAD_BROKERS", &kafka.url()).data(data.path());
    let mut host = options().binary(&files::release()).start().await;
    let topics = ["readings", "alerts"].map(|it| format!("{it}={}", kafka.topic(it))).join(",");
    let module = files::for_release(&files::guest("readings"));
    host.stead(&["deploy", module.path().to_str().unwrap(), "--topic", &topics]).await.ok();
    for count in 1..=2 {
        if count > 1 {
            host.terminate(PATIENCE).await;
            host = options().start().await;
        }
        let records = KEYS.map(|key| json!({"key": key, "value": r#"{"celsius": 20}"#}));
        kafka.call("send", json!({"topic": "readings", "records": records})).await;
        for key in KEYS {
            let (get, id) = ("/com.example.readings.Sensors/Get", json!({"sensor": key}));
            let readings = async || host.services.post(get, &id).await.json()["readings"].clone();
            becomes(key, json!(count.to_string()), readings).await;
        }
    }
}
