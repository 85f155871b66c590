//! No message brings an erased entity back, or keeps its data in a dead letter.

use serde_json::json;
use stead_common::testing::PATIENCE;
use stead_tests::Host;
use stead_tests::eventually::becomes;

use super::rig::{Broker, NOTES, dead_letters, has_texts, is_acknowledged, note, options};

async fn has_dropped(host: &Host, reason: &str, count: u64) {
    let series = format!("stead_dropped_work_total{{work=\"message\",reason=\"{reason}\"}} ");
    becomes(&series, Some(count), async || {
        host.metrics().await.lines().find_map(|line| line.strip_prefix(&series)?.parse().ok())
    })
    .await;
}

#[tokio::test]
async fn neither_a_move_nor_a_restore_brings_an_erased_entity_back() {
    let Some(broker) = Broker::nats().await else { return };
    let host = broker.host().await;
    let folder = tempfile::tempdir().unwrap();
    let [data, backup, restored] =
        [host.data(), folder.path().join("backup"), folder.path().join("data")]
            .map(|path| path.display().to_string());
    broker.send("notes", &[], &[note("a", "reject")]).await;
    is_acknowledged(&broker, &host).await;
    host.stead(&["store", "backup", &backup, "--data", &data]).await.ok();
    broker.send("notes", &[], &[note("a", "private"), note("b", "private")]).await;
    is_acknowledged(&broker, &host).await;
    for id in ["a", "b"] {
        host.admin.post(&format!("/v1/entities/topics.v1.Logs/{id}:erase"), &json!({})).await.ok();
    }
    has_dropped(&host, "erasure", 1).await;

    host.stead(&["consumers", "move", NOTES, "--to", "beginning", "--yes"]).await.ok();
    broker.send("notes", &[], &[note("a", "new"), note("b", "new")]).await;
    let has_only_the_new = async |host: &Host| {
        has_texts(host, "a", &["new"]).await;
        has_texts(host, "b", &["new"]).await;
        assert!(dead_letters(host).await.is_empty());
    };
    has_only_the_new(&host).await;
    host.stead(&["store", "restore", &backup, "--data", &restored, "--erasures", &data]).await.ok();
    host.terminate(PATIENCE).await;

    let host = options(&broker.url()).data(restored.as_ref()).start().await;
    has_only_the_new(&host).await;
    has_dropped(&host, "erasure", 2).await;

    is_acknowledged(&broker, &host).await;
    broker.send("notes", &[], &[note("a", "wait"), note("a", "behind it")]).await;
    host.stead(&["consumers", "move", NOTES, "--to", "end", "--yes"]).await.ok();
    has_dropped(&host, "operator", 2).await;

    host.admin.post("/v1/entities/topics.v1.Logs/b:erase", &json!({})).await.ok();
    broker.send("notes", &[], &[note("b", "reject")]).await;
    let warning = "a failed message for an erased id is kept";
    becomes(warning, true, async || host.log().contains(warning)).await;
}
