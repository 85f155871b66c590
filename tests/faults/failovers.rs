//! PostgreSQL with a standby that takes over, and with commits that stall.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use stead_common::testing::PATIENCE;
use stead_tests::Host;
use stead_tests::cart::GUEST;
use stead_tests::cluster::relay::Relay;
use stead_tests::cluster::{KEY, Setup};
use stead_tests::eventually::eventually;
use stead_tests::host::Options;
use stead_tests::load::{Outcome, try_once};
use stead_tests::postgres::{Pooler, Server, wait_for};

use crate::support::{seconds, until_added};

const DATABASE: &str = "postgres";
const KETTLE: &str = r#"{"productId":"kettle","name":"kettle","quantity":1}"#;

fn server() -> Server {
    Server::start(&["fsync=off", "log_connections=on"])
}

/// A node with the cart deployed, whose URL lists these ports.
async fn node(ports: &[u16]) -> Host {
    let hosts: Vec<String> = ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
    let url = format!("postgres://postgres@{}/{DATABASE}", hosts.join(","));
    let options = Options::default().env("STEAD_STORE", &url).env("STEAD_CLUSTER_KEY", KEY);
    let host = options.argument("--peer=127.0.0.1:0").argument("--shards=8").start().await;
    host.deploy(GUEST).await;
    until_added(&host.services, "first", "kettle").await;
    // Activations at the same time open several connections for reading.
    let reads = (0..30).map(async |cart| host.services.try_get(&format!("/carts/{cart}")).await);
    futures_util::future::join_all(reads).await;
    host
}

fn number(server: &Server, query: &str) -> u32 {
    server.sql(DATABASE, query).parse().expect("a number")
}

fn events(server: &Server, cart: &str) -> u32 {
    number(server, &format!("SELECT count(*) FROM journal WHERE id = '{cart}'"))
}

fn connections(server: &Server, name: &str) -> u32 {
    let query =
        format!("SELECT count(*) FROM pg_stat_activity WHERE application_name LIKE '{name}'");
    number(server, &query)
}

/// Checks that what the node writes to `primary` is also what it reads, on each connection.
async fn reads_its_writes(host: &Host, primary: &Server) {
    let carts: Vec<String> = (0..12).map(|cart| format!("later-{cart}")).collect();
    for _ in 0..3 {
        let adds = carts.iter().map(|cart| until_added(&host.services, cart, "kettle"));
        futures_util::future::join_all(adds).await;
    }
    assert_eq!(number(primary, "SELECT count(*) FROM journal WHERE id LIKE 'later-%'"), 12);
    host.stead(&["entity", "passivate", "ShoppingCart", &carts[0]]).await.ok();
    assert_eq!(host.cart(&carts[0]).await.get("kettle"), Some(&1));
    host.deploy("value-cart").await;
    assert_eq!(number(primary, "SELECT max(revision) FROM deployment"), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_switch_over_nothing_is_read_from_the_old_primary() {
    let old = server();
    let address = |server: &Server| SocketAddr::from((Ipv4Addr::LOCALHOST, server.port()));
    let name = Relay::start((Ipv4Addr::LOCALHOST, 0).into(), address(&old)).await;
    let host = node(&[name.address().port()]).await;
    let new = old.standby(false);
    old.switch_over_to(&new);
    old.fall_behind();
    // The name still leads to the old primary, which is a standby now.
    let revisions = host.stead(&["revisions"]).await;
    assert!(revisions.stderr.contains("takes no writes"), "{revisions:?}");
    name.lead_to(address(&new));
    reads_its_writes(&host, &new).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn open_connections_through_a_pooler_leave_a_primary_that_was_made_read_only() {
    let old = server();
    let new = old.standby(false);
    let poolers = [&new, &old].map(|server| Pooler::start(server, server.port(), &[]));
    let host = node(&poolers.each_ref().map(Pooler::port)).await;
    old.set("default_transaction_read_only", "on");
    new.catch_up_with(&old);
    new.promote();
    reads_its_writes(&host, &new).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_connections_follow_the_first_to_a_promoted_standby() {
    let old = server();
    let new = old.standby(false);
    let host = node(&[old.port(), new.port()]).await;
    new.catch_up_with(&old);
    new.promote();
    // The old primary still takes writes, but no new connection of the node.
    let refuse = "ALTER DATABASE postgres ALLOW_CONNECTIONS false";
    old.sql("template1", refuse);
    let end = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity \
        WHERE application_name = 'stead lease'";
    old.sql("template1", end);
    wait_for("the node to move", || connections(&new, "stead watch") > 0);
    reads_its_writes(&host, &new).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_call_is_sent_into_a_connection_to_a_primary_that_has_fallen_silent() {
    let old = server();
    let new = old.standby(false);
    let network = (Ipv4Addr::LOCALHOST, old.port()).into();
    let network = Relay::start((Ipv4Addr::LOCALHOST, 0).into(), network).await;
    let host = node(&[network.address().port(), new.port()]).await;
    new.catch_up_with(&old);
    network.block();
    seconds(1).await;
    new.promote();
    wait_for("the node to move", || connections(&new, "stead lease") > 0);
    reads_its_writes(&host, &new).await;
    assert_eq!(host.metric("stead_commits_reconciled_total").await, 0.0);
    assert!(!host.log().contains("the database did not answer in time"), "{}", host.log());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn settings_that_are_reloaded_do_not_lose_acknowledged_commands() {
    // The server writes what is committed asynchronously only this often.
    let server = Server::start(&["wal_writer_delay=10s"]);
    let host = node(&[server.port()]).await;
    server.set("synchronous_commit", "off");
    for product in ["a", "b", "c", "d", "e"] {
        until_added(&host.services, "ada", product).await;
    }
    server.restart();
    assert_eq!(events(&server, "ada"), 5);
    wait_for("the node to come back", || connections(&server, "stead watch") > 0);
    server.set("fsync", "off");
    host.logs("the database now runs with fsync=off").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_commit_whose_wait_for_the_standby_is_cancelled_is_not_acknowledged() {
    // The warning of the server must not depend on this.
    let primary = Server::start(&["fsync=off", "client_min_messages=error"]);
    let host = node(&[primary.port()]).await;
    let standby = primary.standby(true);
    until_added(&host.services, "ada", "cup").await;
    standby.stop_immediate();
    let is_over = AtomicBool::new(false);
    let cancel = "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'";
    let add = || try_once(&host.services, "POST", "/cart/ada/items/add", Some("kettle"), KETTLE);
    let attempts = async {
        // A client repeats its command, first while the lease lasts and then after it.
        for _ in 0..14 {
            let outcome = tokio::time::timeout(Duration::from_millis(500), add()).await;
            if matches!(outcome, Ok(Outcome::Done(_))) {
                return Err("a command was acknowledged");
            }
        }
        Ok(())
    };
    let outcome = std::thread::scope(|threads| {
        threads.spawn(|| {
            while !is_over.load(Ordering::Relaxed) {
                primary.sql(DATABASE, cancel);
            }
        });
        let runtime = tokio::runtime::Handle::current();
        let outcome = tokio::task::block_in_place(|| runtime.block_on(attempts));
        is_over.store(true, Ordering::Relaxed);
        outcome
    });
    assert_eq!(outcome, Ok(()));
    host.logs("the wait for the synchronous standby was cancelled").await;
    standby.restart();
    until_added(&host.services, "ada", "kettle").await;
    primary.stop_immediate();
    standby.promote();
    assert_eq!(events(&standby, "ada"), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stalled_commit_keeps_its_place_among_the_connections_of_a_node() {
    let server = server();
    let host = node(&[server.port()]).await;
    let attempts = || server.log().matches("application_name=stead lease").count();
    let before = attempts();
    server.set("synchronous_standby_names", "away");
    wait_for("attempts to renew the lease", || attempts() >= before + 6);
    let waiting = "SELECT count(*) FROM pg_stat_activity \
        WHERE application_name = 'stead lease' AND wait_event IN ('SyncRep', 'transactionid', 'tuple')";
    assert_eq!(number(&server, waiting), 1);
    assert!(connections(&server, "stead%") <= 24);
    server.set("synchronous_standby_names", "");
    until_added(&host.services, "ada", "kettle").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_hands_its_shards_over_after_a_restart_of_the_database() {
    let mut cluster = Setup::nodes(2).server(server()).start(GUEST).await;
    let is_balanced = async || match cluster.owned(1) {
        0 => Err("it has none".to_owned()),
        _ => Ok(()),
    };
    eventually("the second node gets shards", is_balanced).await;
    cluster.server().restart();
    let log = cluster.host(0).dir().join("stead.log");
    cluster.terminate(0, PATIENCE).await;
    let log = std::fs::read_to_string(log).expect("the log");
    assert!(log.contains("every shard has another owner"), "{log}");
    cluster.all_owned(PATIENCE).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_commit_that_was_sent_to_a_silent_primary_ends_when_the_node_finds_the_new_one() {
    let old = server();
    let new = old.standby(true);
    let network = (Ipv4Addr::LOCALHOST, old.port()).into();
    let network = Relay::start((Ipv4Addr::LOCALHOST, 0).into(), network).await;
    let host = node(&[network.address().port(), new.port()]).await;
    // A lane that has just committed does not check its connection.
    for _ in 0..3 {
        host.add("eve", "kettle", 1).await.ok();
    }
    network.block();
    let promoted = tokio::task::spawn_blocking(move || {
        new.promote();
        new
    });
    host.add("eve", "kettle", 1).await;
    reads_its_writes(&host, &promoted.await.unwrap()).await;
    let log = host.log();
    let mut lost = log.lines().filter(|line| line.contains("lost the answer to a commit"));
    assert!(!lost.any(|line| line.contains("did not answer")), "it waited for its timeout: {log}");
}
