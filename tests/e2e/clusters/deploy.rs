//! A revision that is deployed at one node is live on all when the deploy returns.

use serde_json::Value;
use stead_tests::Host;
use stead_tests::cart::GUEST;
use stead_tests::cluster::{Cluster, Setup};
use stead_tests::files::another_version;

async fn digest(host: &Host) -> String {
    let services = host.admin.get("/v1/services").await.ok();
    services["services"][0]["moduleDigest"].as_str().unwrap_or_default().to_owned()
}

async fn live_on_all(cluster: &Cluster, wanted: &str) {
    for node in cluster.up() {
        assert_eq!(digest(cluster.host(node)).await, wanted, "node {node}");
    }
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a text")
}

#[tokio::test]
async fn a_deployment_is_live_on_every_node_and_can_be_rolled_back_on_any() {
    let mut cluster = Setup::nodes(2).start(GUEST).await;
    cluster.host(1).add("ada", "kettle", 1).await.ok();
    let first = digest(cluster.host(0)).await;
    live_on_all(&cluster, &first).await;

    // A module that was uploaded to one node can be deployed at another.
    let uploaded = cluster.host(1).upload_bytes(another_version(GUEST, 2)).await.ok();
    let second = text(&uploaded["digest"]).to_owned();
    assert_ne!(first, second);
    let deployed = cluster.host(0).deploy_digest(&second, false).await.ok();
    assert_eq!(deployed["revision"], "2", "{deployed}");
    live_on_all(&cluster, &second).await;

    let late = cluster.add().await;
    live_on_all(&cluster, &second).await;
    assert_eq!(cluster.host(late).cart("ada").await["kettle"], 1);

    let rolled_back = cluster.host(late).stead(&["rollback", "1", "--format", "json"]).await.ok();
    assert_eq!(rolled_back.json()["revision"], 3, "{}", rolled_back.stdout);
    live_on_all(&cluster, &first).await;
    let mut versions = Vec::new();
    for node in cluster.up() {
        versions.push(cluster.host(node).admin.get("/v1/revisions").await.ok());
        assert_eq!(cluster.host(node).cart("ada").await["kettle"], 1);
    }
    assert!(versions.iter().all(|version| *version == versions[0]), "{versions:?}");
}
