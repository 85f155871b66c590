//! A store that stops, starts again, and fails over to a standby.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};

use http::Method;
use stead_common::testing::PATIENCE;
use stead_tests::cart::GUEST;
use stead_tests::cluster::{Cluster, Setup};
use stead_tests::eventually::eventually;
use stead_tests::load::{Load, Outcome, try_once};
use stead_tests::postgres::{Server, wait_for};
use stead_tests::rng::Rng;

use crate::support::{ENTITIES, away, entity, fill, tell};

/// A server that syncs its commits, so that a lost write is a fault of Stead.
pub fn durable() -> Server {
    Server::start(&["max_connections=200"])
}

async fn outage(length: Duration) {
    let mut rng = Rng::from_env();
    let cluster = Setup::nodes(3).server(durable()).start(GUEST).await;
    fill(&cluster.host(0).services, "before").await;
    let load = Load::start(cluster.services(), &mut rng);
    load.progress(200, PATIENCE).await;
    let lives = cluster.lives();
    cluster.server().stop_immediate();
    tokio::time::sleep(length).await;
    cluster.server().restart();
    let away = away(&cluster.services(), "before", Instant::now()).await;
    tell("the store was stopped", &away);
    load.progress(500, PATIENCE).await;
    assert_eq!(cluster.lives(), lives, "an outage ended in theft");
    load.stop().await.check(cluster.host(0)).await;
    cluster.check_rows();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long"]
async fn a_store_that_was_away_for_thirty_seconds_is_used_again() {
    outage(Duration::from_secs(30)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long"]
async fn a_store_that_is_killed_loses_nothing() {
    let mut rng = Rng::from_env();
    let cluster = Setup::nodes(3).server(durable()).start(GUEST).await;
    let load = Load::start(cluster.services(), &mut rng);
    for _ in 0..3 {
        load.progress(300, PATIENCE).await;
        tokio::time::sleep(Duration::from_millis(rng.below(1_000))).await;
        cluster.server().restart();
    }
    load.progress(500, PATIENCE).await;
    cluster.all_owned(PATIENCE).await;
    load.stop().await.check(cluster.host(0)).await;
    cluster.check_rows();
}

/// Stops the primary, and connects every node to the standby.
pub fn fail_over(cluster: &Cluster, standby: &Server) {
    cluster.server().stop_immediate();
    standby.promote();
    for node in 0..cluster.len() {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, standby.port()));
        cluster.node(node).store.lead_to(address);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long"]
async fn a_synchronous_standby_takes_over_and_nothing_is_lost() {
    let mut rng = Rng::from_env();
    let mut cluster = Setup::nodes(3).server(durable()).start(GUEST).await;
    let standby = cluster.server().standby(true);
    let load = Load::start(cluster.services(), &mut rng);
    load.progress(1_000, PATIENCE).await;
    cluster.host(0).logs("recorded the database's timeline").await;
    fail_over(&cluster, &standby);
    cluster.is_served_by(standby);
    cluster.host(0).logs("the database has failed over").await;
    load.progress(500, PATIENCE).await;
    cluster.all_owned(PATIENCE).await;
    load.stop().await.check(cluster.host(0)).await;
    cluster.check_rows();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_standby_that_lacks_acknowledged_writes_halts_their_shards() {
    let mut cluster = Setup::nodes(3).server(durable()).start(GUEST).await;
    let standby = cluster.server().standby(false);
    fill(&cluster.host(0).services, "before").await;
    let kept_position = end_of_feed(&cluster).await;
    stop_replicating(&cluster, &standby);
    fill(&cluster.host(0).services, "lost").await;
    let lost_position = end_of_feed(&cluster).await;
    let person = entity(ENTITIES - 1);
    cluster.host(0).stead(&["entity", "erase", "shopping-cart", &person, "--yes"]).await.ok();
    let offsets =
        "SELECT string_agg(shard_id || ' ' || end_off, ',' ORDER BY shard_id) FROM shard_feed";
    let offsets = |server: &Server| -> Vec<String> {
        server.sql(cluster.database(), offsets).split(',').map(str::to_owned).collect()
    };
    let (before, after) = (offsets(cluster.server()), offsets(&standby));
    let lost = before.iter().zip(&after).filter(|(before, after)| before != after).count();
    assert!(lost > 0 && before.len() == after.len());
    fail_over(&cluster, &standby);
    cluster.is_served_by(standby);
    // The nodes find the loss although nobody writes.
    let halted = "SELECT count(*) FROM shard WHERE halted IS NOT NULL";
    let start = Instant::now();
    eventually("the shards that lack events are halted", async || {
        let count = cluster.number(halted);
        if count < lost as i64 { Err(format!("{count} of {lost} are")) } else { Ok(()) }
    })
    .await;
    println!("{lost} shards that lack events were halted after {:?}", start.elapsed());
    assert_eq!(cluster.number(halted), lost as i64, "shards that lack nothing are halted");
    // An entity that still answers has the acknowledged change.
    let read = async |number| {
        let path = format!("/carts/{}", entity(number));
        if let Outcome::Done(answer) =
            try_once(&cluster.host(1).services, "GET", &path, None, "").await
        {
            let items = stead_tests::cart::items(&answer.json());
            assert_eq!(items.get("lost"), Some(&1), "{path} forgot what was acknowledged");
        }
    };
    futures_util::future::join_all((0..ENTITIES / 50).map(read)).await;

    eventually("the status tells of the lost erasure", async || {
        let status = cluster.host(0).stead(&["status"]).await.stdout;
        if status.contains("1 erased entity is back") { Ok(()) } else { Err(status) }
    })
    .await;
    cluster.sql("UPDATE shard SET halted = NULL");
    cluster.all_owned(PATIENCE).await;
    // As if new events had taken the lost offsets and were purged, so that no event reveals the loss.
    cluster.sql("UPDATE shard_feed SET min_end = end_off + 1000");
    for (position, status) in [(kept_position, 200), (lost_position, 400)] {
        let feed = cluster.host(1).admin.lines(&format!("/v1/feed?from={position}"), &[]).await;
        assert_eq!(feed.status, status);
    }
}

fn stop_replicating(cluster: &Cluster, standby: &Server) {
    standby.catch_up_with(cluster.server());
    standby.sql("postgres", "ALTER SYSTEM SET primary_conninfo = ''");
    standby.sql("postgres", "SELECT pg_reload_conf()");
    let followers = || cluster.number("SELECT count(*) FROM pg_stat_replication");
    wait_for("the standby to fall behind", || followers() == 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long"]
async fn a_fail_over_is_logged_although_no_node_remembers_the_lost_writes() {
    const WARNING: &str = "the database has failed over";
    let mut cluster = Setup::nodes(1).server(durable()).start(GUEST).await;
    let standby = cluster.server().standby(false);
    cluster.host(0).logs("recorded the database's timeline").await;
    stop_replicating(&cluster, &standby);
    fill(&cluster.host(0).services, "lost").await;
    assert!(!cluster.host(0).log().contains(WARNING));
    cluster.kill(0);
    fail_over(&cluster, &standby);
    cluster.is_served_by(standby);
    cluster.restart(0).await;
    cluster.host(0).logs(WARNING).await;
    eventually("the status tells of it", async || {
        let status = cluster.host(0).stead(&["status"]).await.stdout;
        if status.contains(WARNING) { Ok(()) } else { Err(status) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long"]
async fn a_stream_whose_reader_stalls_through_a_fail_over_does_not_go_on_in_another_history() {
    const STREAM: &str = "/v1/stream/notes";
    let mut cluster = Setup::nodes(1).server(durable()).start(GUEST).await;
    cluster.host(0).deploy("durable-streams").await;
    let standby = cluster.server().standby(true);
    let client = cluster.host(0).services.clone();
    let write = async |method, text: String| {
        let answer = client.send(method, STREAM, "text/plain", text).await;
        if answer.status.is_success() { Ok(()) } else { Err(answer.text()) }
    };
    write(Method::PUT, "first".into()).await.unwrap();
    // This is more than the buffers of a connection hold.
    for _ in 0..200 {
        write(Method::POST, "x".repeat(200_000)).await.unwrap();
    }
    let mut events = client.lines(&format!("{STREAM}?offset=-1&live=sse"), &[]).await;
    assert_eq!(events.next().await.as_deref(), Some("event: data"));
    eventually("the node waits for the reader", async || {
        let reads = "SELECT count(*) FROM pg_stat_activity WHERE query ILIKE '%FROM journal%seq >=%' \
                     AND pid <> pg_backend_pid() AND state_change > now() - interval '1 second'";
        if cluster.number(reads) == 0 { Ok(()) } else { Err("it reads".to_owned()) }
    })
    .await;
    fail_over(&cluster, &standby);
    cluster.is_served_by(standby);
    // As if the events were lost, and others had taken their numbers.
    cluster.sql("UPDATE journal SET at_ms = at_ms + 1");
    eventually("the standby serves", async || write(Method::POST, "last".into()).await).await;
    while let Some(line) = events.next().await {
        assert!(!line.contains("upToDate"), "the reader has got events of both histories");
    }
}

/// The position of a reader that has had every event.
async fn end_of_feed(cluster: &Cluster) -> String {
    let mut unread = cluster.number("SELECT count(*) FROM journal");
    let mut feed = cluster.host(0).admin.lines("/v1/feed?from=beginning", &[]).await;
    loop {
        let line = feed.next().await.expect("an event");
        let Some(data) = line.strip_prefix("data: ") else { continue };
        unread -= 1;
        if unread == 0 {
            let event: serde_json::Value = serde_json::from_str(data).expect("JSON");
            return event["position"].as_str().expect("a position").to_owned();
        }
    }
}
