//! Verifications in which every node takes part, while the cluster changes.

use serde_json::Value;
use stead_common::testing::PATIENCE;
use stead_tests::cluster::{Cluster, Setup};
use stead_tests::files;

use crate::clusters::until;
use crate::node::verification::{fill, running};

const JOURNALS: usize = 150;
const EVENTS: u64 = JOURNALS as u64 * 1_000;

async fn filled() -> (Cluster, tempfile::NamedTempFile) {
    let cluster = Setup::nodes(3).start("shopping-cart").await;
    cluster.host(0).deploy("tck-model").await;
    fill(cluster.host(0), JOURNALS, 2).await;
    let file = tempfile::Builder::new().suffix(".wasm").tempfile().expect("a file");
    std::fs::write(file.path(), files::another_version("tck-model", 1)).expect("a module");
    (cluster, file)
}

fn is_whole(report: &Value) {
    assert_eq!(report["complete"], true, "{report}");
    assert_eq!(report["journals"], JOURNALS, "{report}");
    assert_eq!(report["events"], EVENTS, "{report}");
    assert_eq!(report["unreadable_count"], 0, "{report}");
}

/// Verifies everything at the first node, and changes the cluster meanwhile.
async fn verified(cluster: &mut Cluster, file: &str, change: impl AsyncFnOnce(&mut Cluster)) {
    let admin = cluster.host(0).admin.base().to_owned();
    let arguments = ["verify", file, "--verify", "all", "--format", "json", "--admin-url", &admin];
    let verifying = tokio::spawn({
        let arguments = arguments.map(str::to_owned);
        async move {
            let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
            stead_tests::cli::stead(&arguments).await
        }
    });
    let look = async || running(cluster.host(1)).await;
    let has_begun = |found: &Vec<Value>| found.iter().any(|it| it["events"] != "0");
    until("the verification runs", PATIENCE, look, has_begun).await;
    change(cluster).await;
    let verified = verifying.await.expect("it ends");
    is_whole(&verified.ok().json());
}

#[tokio::test]
async fn a_node_that_is_killed_during_a_verification_leaves_no_journal_out() {
    let (mut cluster, file) = filled().await;
    let file = file.path().display().to_string();
    verified(&mut cluster, &file, async |cluster| cluster.kill(2)).await;
}

#[tokio::test]
async fn shards_that_move_during_a_verification_leave_no_journal_out() {
    let (mut cluster, file) = filled().await;
    let file = file.path().display().to_string();
    let drain = async |cluster: &mut Cluster| {
        let node = cluster.node_id(1);
        cluster.host(0).stead(&["cluster", "drain", &node]).await.ok();
    };
    verified(&mut cluster, &file, drain).await;
    assert_eq!(cluster.owned(1), 0);
}
