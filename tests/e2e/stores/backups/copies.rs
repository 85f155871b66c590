//! Nodes on a copy of a cluster's database, and on one that was really restored.

use serde_json::{Value, json};
use stead_common::testing::PATIENCE;
use stead_tests::cart::GUEST;
use stead_tests::cli::{Ended, run, stead};
use stead_tests::cluster::KEY;
use stead_tests::host::Options;
use stead_tests::model::{EVENT_SOURCED, EVERY_KIND};
use stead_tests::postgres::Server;
use stead_tests::{Host, files};
use tokio::process::Command;

use crate::node::replicated::{VOTES, results, vote};
use crate::stores::backups::work;

const OTHER_KEY: &str = "the key of a copy, of no value";

/// Takes over within 3 s.
fn node(url: &str, key: &str) -> Options {
    let options = Options::default().env("STEAD_STORE", url).env("STEAD_CLUSTER_KEY", key);
    options.env("STEAD_PEER", "127.0.0.1:0").env("STEAD_SHARDS", "8").argument("--fast-failover")
}

fn name(url: &str) -> &str {
    url.rsplit('/').next().unwrap()
}

/// A running node, and the URL of its database.
async fn original(server: &Server) -> (Host, String) {
    let url = server.database();
    let host = node(&url, KEY).start().await;
    host.deploy(EVERY_KIND).await;
    work::leave_to(&host, "before").await;
    work::gets_done(&host, "before").await;
    (host, url)
}

/// Pipes a dump through `sed`.
async fn dump_into(from: &str, to: &str, edit: &str) {
    let script = r#"pg_dump "$1" | sed "$3" | psql -qX -v ON_ERROR_STOP=1 "$2""#;
    run(Command::new("bash").args(["-o", "pipefail", "-c", script, "bash", from, to, edit]))
        .await
        .ok();
}

async fn dumped(from: &str) -> String {
    let url = Server::shared().database();
    dump_into(from, &url, "").await;
    url
}

async fn on_store(command: &str, url: &str) -> Ended {
    let mut stead = Command::new(files::binary());
    run(stead.args(["--format", "json", "store", command]).env("STEAD_STORE", url)).await
}

async fn status(host: &Host) -> Value {
    host.stead(&["--format", "json", "cluster", "status"]).await.ok().json()
}

async fn has_not_heard(original: &Host, id: &str) {
    assert_eq!(original.events(EVENT_SOURCED.model, id).await, [] as [Value; 0]);
    assert_eq!(original.metric("stead_members_alive").await, 1.0);
    assert_eq!(original.metric("stead_paused").await, 0.0);
}

async fn is_paused_beside(original: &Host, copy: Options) -> Host {
    let copy = copy.start().await;
    work::leave_to(&copy, "drill").await;
    work::waits(&copy, "drill").await;
    has_not_heard(original, "drill").await;
    copy
}

#[tokio::test]
async fn a_node_with_the_originals_key_on_a_dump_is_paused_and_writes_only_there() {
    let (original, url) = original(Server::shared()).await;
    let url = dumped(&url).await;
    let copy = is_paused_beside(&original, node(&url, KEY)).await;
    let reason = status(&copy).await["paused"].clone();
    assert_eq!(reason, "the store is a copy, and the cluster that it came from is running");
    assert_eq!(on_store("resume", &url).await.ok().json()["was_paused"], true);
    work::gets_done(&copy, "drill").await;
    has_not_heard(&original, "drill").await;
}

#[tokio::test]
async fn a_copy_in_another_schema_is_paused_although_the_originals_address_has_changed() {
    let (original, url) = original(Server::shared()).await;
    Server::shared().sql(name(&url), "CREATE SCHEMA drill");
    let renamed = r"/^CREATE SCHEMA drill/d; s/public\./drill./g; s/stead_views/drill_views/g";
    dump_into(&url, &url, renamed).await;
    Server::shared().sql(name(&url), "UPDATE drill.node SET peer_addr = ''");
    is_paused_beside(&original, node(&format!("{url}?options=-csearch_path%3Ddrill"), KEY)).await;
}

#[tokio::test]
async fn a_copy_from_a_template_is_paused_when_the_original_runs_again() {
    let (original, url) = original(Server::shared()).await;
    let stopped = original.terminate(PATIENCE).await;
    let create = format!("CREATE DATABASE {0}_copy TEMPLATE {0}", name(&url));
    Server::shared().sql("postgres", &create);
    is_paused_beside(&stopped.start().await, node(&format!("{url}_copy"), KEY)).await;
}

#[tokio::test]
async fn a_promoted_base_backup_is_paused_and_another_key_is_told_to_detach_it() {
    let server = Server::start(&["fsync=off"]);
    let (original, url) = original(&server).await;
    let copy = server.standby(false);
    copy.promote();
    let refused = node(&copy.url(name(&url)), OTHER_KEY).try_start().await.err().unwrap();
    assert!(refused.log.contains("run `stead store detach`"), "{refused}");
    // Only `--join` leads to the original, and the node even has its identity.
    let address = server.sql(name(&url), "SELECT peer_addr FROM node");
    copy.sql(name(&url), "UPDATE node SET peer_addr = ''");
    let data = tempfile::tempdir().unwrap();
    std::fs::copy(original.data().join("node-id"), data.path().join("node-id")).unwrap();
    let options = node(&copy.url(name(&url)), KEY).env("STEAD_JOIN", &address).data(data.path());
    is_paused_beside(&original, options).await;
}

#[tokio::test]
async fn a_copy_that_cannot_know_that_it_is_one_still_reaches_nothing() {
    let server = Server::start(&["fsync=off"]);
    let url = server.database();
    let original = node(&url, KEY).start().await;
    original.deploy(GUEST).await;
    original.deploy(VOTES).await;
    original.add("ada", "kettle", 1).await.ok();
    let base_backup = server.standby(false);
    base_backup.promote();
    let address = server.sql(name(&url), "SELECT peer_addr FROM node");
    let options = node(&base_backup.url(name(&url)), KEY).env("STEAD_JOIN", &address);

    original.signal(libc::SIGSTOP);
    let copy = options.clone().start().await;
    original.signal(libc::SIGCONT);
    let (added, voted) =
        tokio::join!(copy.add("ada", "tea", 1), vote(&copy.services, "p", "v", "soup"));
    added.ok();
    voted.ok();
    let second = options.start().await;
    second.add("ada", "tea", 1).await.ok();
    assert_eq!(copy.cart("ada").await["tea"], 2);
    assert_eq!(status(&copy).await["paused"], Value::Null);

    assert_eq!(original.cart("ada").await, [("kettle".to_owned(), 1)].into());
    assert_eq!(results(&original.services, "p").await["soup"], Value::Null);
    assert_eq!(original.metric("stead_replicated_changes_received_total").await, 0.0);
    assert_eq!(original.metric("stead_members_alive").await, 1.0);
}

#[tokio::test]
async fn a_real_restore_runs_by_itself_unless_the_former_nodes_may_be_running() {
    let (original, url) = original(Server::shared()).await;
    let (restored, in_doubt) = (dumped(&url).await, dumped(&url).await);
    let address = Server::shared().sql(name(&url), "SELECT peer_addr FROM node");
    original.kill();
    let host = node(&restored, KEY).start().await;
    work::leave_to(&host, "after").await;
    work::gets_done(&host, "after").await;
    host.logs("the store was restored or copied").await;
    // It is the cluster's home now, so a wrong key detaches nothing.
    host.terminate(PATIENCE).await;
    assert!(node(&restored, OTHER_KEY).try_start().await.is_err());

    // An address that does not answer, as behind a firewall.
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let update = format!(
        "UPDATE node SET peer_addr = '{}' WHERE peer_addr = '{address}'",
        silent.local_addr().unwrap()
    );
    Server::shared().sql(name(&in_doubt), &update);
    let declared = dumped(&in_doubt).await;
    assert_eq!(on_store("resume", &declared).await.ok().json()["was_paused"], false);
    let (in_doubt, declared) =
        tokio::join!(node(&in_doubt, KEY).start(), node(&declared, KEY).start());
    assert_eq!(in_doubt.metric("stead_paused").await, 1.0);
    assert_eq!(declared.metric("stead_paused").await, 0.0);
}

#[tokio::test]
async fn a_detached_copy_is_another_cluster_without_the_originals_secrets() {
    let server = Server::shared();
    let (original, url) = original(server).await;
    original.admin.post("/v1/secrets", &json!({"name": "TOKEN", "value": "s3cret"})).await.ok();
    let (row, copy) = ("SELECT cluster_id, key_check, paused FROM cluster", dumped(&url).await);
    let before = server.sql(name(&url), row);
    let empty = server.database();
    for (url, words) in [(&url, "nodes are running"), (&empty, "has no cluster")] {
        let refused = on_store("detach", url).await;
        assert!(refused.code == 3 && format!("{refused:?}").contains(words), "{refused:?}");
    }
    assert_eq!(server.sql(name(&url), row), before);
    assert_eq!(server.sql(name(&empty), "SELECT to_regclass('cluster')"), "");

    let told = on_store("detach", &copy).await.ok().json();
    assert_eq!(told["secrets"], 1);
    let left = "SELECT (SELECT count(*) FROM node) + (SELECT count(owner) FROM shard)";
    assert_eq!(server.sql(name(&copy), left), "0");
    let host = is_paused_beside(&original, node(&copy, OTHER_KEY)).await;
    assert_eq!(status(&host).await["cluster_id"], told["cluster_id"]);
    assert_ne!(status(&original).await["cluster_id"], told["cluster_id"]);
    host.logs("functions cannot read a secret").await;

    let second = node(&copy, OTHER_KEY).env("STEAD_CLUSTER_KEY_PREVIOUS", KEY).start().await;
    assert!(!second.log().contains("cannot read a secret"), "{}", second.log());
    assert_eq!(second.metric("stead_paused").await, 1.0);
    on_store("resume", &copy).await.ok();
    work::gets_done(&host, "drill").await;
}

#[tokio::test]
async fn nodes_with_a_new_key_detach_a_dump_themselves() {
    let (original, url) = original(Server::shared()).await;
    let copy = node(&dumped(&url).await, OTHER_KEY);
    let (one, two) = tokio::join!(is_paused_beside(&original, copy.clone()), copy.start());
    let id = status(&one).await["cluster_id"].clone();
    assert_eq!(status(&two).await["cluster_id"], id);
    assert_ne!(status(&original).await["cluster_id"], id);
}

#[tokio::test]
async fn a_password_can_come_from_the_environment() {
    let server = Server::start(&["fsync=off"]);
    server.sql("postgres", "CREATE ROLE stead LOGIN PASSWORD 's3cret'");
    server.sql("postgres", "CREATE DATABASE stead OWNER stead");
    let rules = server.sql("postgres", "SHOW hba_file");
    std::fs::write(rules, "host all stead all scram-sha-256\nhost all postgres all trust\n")
        .unwrap();
    server.restart();
    let url = format!("postgres://stead@127.0.0.1:{}/stead", server.port());
    assert_eq!(stead(&["store", "detach", "--store", &url]).await.code, 4);
    let with_password = url.replace("stead@", "stead:s3cret@");
    let dir = tempfile::tempdir().unwrap();
    let to = format!("sqlite:{}", dir.path().display());
    let mut copy = Command::new(files::binary());
    copy.args(["store", "copy", "--to", &to, "--shards=4"]).env("STEAD_STORE", &with_password);
    run(&mut copy).await.ok();
    let mut detach = Command::new(files::binary());
    run(detach.args(["store", "detach", "--store", &url]).env("PGPASSWORD", "s3cret")).await.ok();
}
