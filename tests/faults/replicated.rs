//! Replicated entities while nodes cannot reach each other.

use std::time::{Duration, Instant};

use http::Method;
use serde_json::{Value, json};
use stead_tests::Client;
use stead_tests::cluster::net::Drops;
use stead_tests::eventually::becomes;

use crate::support::{has_networks, three};

const PARTITION: Duration = Duration::from_secs(10);

async fn vote(services: &Client, voter: &str) {
    let path = format!("/polls/lunch/votes/{voter}");
    let body = json!({"choice": "soup"}).to_string();
    services.send(Method::PUT, &path, "application/json", body).await.ok();
}

async fn votes(services: &Client) -> Value {
    services.get("/polls/lunch").await.ok()["votes"]["soup"].clone()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn both_sides_of_a_partition_take_votes_and_agree_after_it() {
    if !has_networks() {
        return;
    }
    let cluster = three(|setup| setup.networked()).await;
    cluster.host(0).deploy("votes").await;
    for services in cluster.services() {
        let is_served =
            async || services.try_get("/polls/none").await.is_ok_and(|status| status == 200);
        becomes("the poll is served", true, is_served).await;
    }
    vote(&cluster.host(0).services, "first").await;
    for other in 1..cluster.len() {
        cluster.net().cut(0, cluster.net().address(other), Drops::Both);
    }
    let (start, mut count) = (Instant::now(), 1);
    while start.elapsed() < PARTITION {
        for services in cluster.services() {
            vote(&services, &format!("v{count}")).await;
            count += 1;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert_ne!(votes(&cluster.host(0).services).await, json!(count));
    cluster.net().heal(0);
    let healed = Instant::now();
    for services in cluster.services() {
        becomes("the votes at a node", json!(count), async || votes(&services).await).await;
    }
    println!("{count} votes are at all nodes {:?} after the partition", healed.elapsed());
}
