//! A standby that takes over without the newest deployments.

use std::net::{Ipv4Addr, SocketAddr};

use serde_json::Value;
use stead_tests::cart::GUEST;
use stead_tests::cluster::{Cluster, SHARDS, Setup};
use stead_tests::eventually::becomes;
use stead_tests::postgres::Server;
use stead_tests::{Host, files};

/// Deploys a version of the cart, and returns its digest.
async fn deploy(host: &Host, version: u8) -> String {
    let uploaded = host.upload_bytes(files::another_version(GUEST, version)).await.ok();
    let digest = uploaded["digest"].as_str().unwrap();
    host.deploy_digest(digest, false).await.ok();
    digest.to_owned()
}

async fn serves(host: &Host, revision: u64, digest: &str) {
    let live = async || {
        let live = host.stead(&["--format", "json", "services"]).await.json();
        (live["revision"].clone(), live["services"][0]["module_digest"].clone())
    };
    becomes("what is live", (Value::from(revision), Value::from(digest)), live).await;
}

/// The standby is a primary too, so it gets nothing more.
fn standby_of_now(cluster: &Cluster) -> Server {
    let standby = cluster.server().standby(false);
    standby.promote();
    standby
}

fn lead(cluster: &Cluster, node: usize, to: &Server) {
    cluster.node(node).store.lead_to(SocketAddr::from((Ipv4Addr::LOCALHOST, to.port())));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_nodes_report_a_lost_deployment_and_serve_what_the_store_has() {
    let cluster = Setup::nodes(3).server(Server::start(&["fsync=off"])).start(GUEST).await;
    let kept = deploy(cluster.host(0), 2).await;
    let standby = standby_of_now(&cluster);
    let lost = deploy(cluster.host(0), 3).await;
    for node in 0..3 {
        serves(cluster.host(node), 3, &lost).await;
    }
    cluster.server().stop_immediate();

    lead(&cluster, 0, &standby);
    serves(cluster.host(0), 2, &kept).await;
    let refused = cluster.host(0).deploy_digest(&lost, false).await;
    assert_eq!(refused.status, 404, "the store lacks the module: {}", refused.text());
    // The second node finds another revision of the same number, and the third a higher one.
    let other = deploy(cluster.host(0), 4).await;
    lead(&cluster, 1, &standby);
    serves(cluster.host(1), 3, &other).await;
    assert_eq!(deploy(cluster.host(1), 3).await, lost);
    lead(&cluster, 2, &standby);
    for host in (0..3).map(|node| cluster.host(node)) {
        serves(host, 4, &lost).await;
        host.logs("the store has lost the live revision").await;
        assert_eq!(host.metric("stead_revisions_lost_total").await, 1.0);
    }
    assert_eq!(standby.sql(cluster.database(), "SELECT max(revision) FROM deployment"), "4");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_starts_after_a_fail_over_is_not_paused_and_the_first_deployment_can_be_lost() {
    let mut cluster = Setup::nodes(2).server(Server::start(&["fsync=off"])).prepare();
    cluster.add().await;
    cluster.add().await;
    // A shard that moved after the copy would contradict it, and the nodes would have to restart.
    let is_settled = async || {
        let (owned, fair) = ([cluster.owned(0), cluster.owned(1)], i64::from(SHARDS) / 2);
        owned[0] + owned[1] == 2 * fair && owned.iter().all(|shards| *shards >= fair * 9 / 10)
    };
    becomes("whether the shards are settled", true, is_settled).await;
    let standby = standby_of_now(&cluster);
    let lost = deploy(cluster.host(0), 1).await;
    cluster.server().stop_immediate();

    // The first node answers at its peer port, and has not reached the new primary yet.
    cluster.kill(1);
    lead(&cluster, 1, &standby);
    cluster.restart(1).await;
    assert_eq!(cluster.host(1).metric("stead_paused").await, 0.0);

    lead(&cluster, 0, &standby);
    let status = async || cluster.host(0).services.get("/carts/ada").await.status.as_u16();
    becomes("the status of a call", 404, status).await;
    deploy(cluster.host(0), 1).await;
    for node in 0..2 {
        serves(cluster.host(node), 1, &lost).await;
        cluster.host(node).add("ada", "kettle", 1).await.ok();
    }
}
