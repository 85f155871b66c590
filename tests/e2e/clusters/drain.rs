//! Draining: a node gives its shards away and continues to run.

use stead_common::testing::PATIENCE;
use stead_tests::Host;
use stead_tests::cart::GUEST;
use stead_tests::cluster::{SHARDS, Setup};
use stead_tests::live_carts::LiveCarts;

use crate::clusters::until;

async fn ready(host: &Host) -> (u16, String) {
    let answer = host.admin.get("/ready").await;
    (answer.status.as_u16(), answer.text())
}

#[tokio::test]
async fn a_drained_node_holds_nothing_and_still_routes_calls_and_live_streams() {
    let cluster = Setup::nodes(2).start(GUEST).await;
    let (first, second) = (cluster.host(0), cluster.host(1));
    first.add("ada", "kettle", 1).await.ok();
    let id = cluster.node_id(0);
    assert_eq!(ready(first).await.0, 200);
    let users: Vec<_> = (0..20).map(|user| format!("user-{user}")).collect();
    let add_to_each = async || {
        for user in &users {
            first.add(user, "tea", 1).await.ok();
        }
    };
    let activations = first.metric("stead_activations_total").await;
    add_to_each().await;
    assert!(first.metric("stead_activations_total").await > activations, "it owns no cart");
    let callers = [first, second].map(|host| LiveCarts::connect(host, &users));
    for callers in &callers {
        callers.all_see(1).await;
    }

    // Any node accepts the command, and the first characters of an id suffice.
    let drained = second.stead(&["cluster", "drain", &id[..8], "--format", "json"]).await.ok();
    let told = drained.json();
    assert_eq!((&told["draining"], &told["shards"]), (&true.into(), &0.into()), "{told}");
    assert_eq!((cluster.owned(0), cluster.owned(1)), (0, SHARDS.into()));
    let look = async || ready(first).await;
    let (_, text) = until("not ready", PATIENCE, look, |(status, _)| *status == 503).await;
    assert!(text.contains("draining: the node owns 0 shards"), "{text}");
    assert_eq!(ready(second).await.0, 200);
    add_to_each().await;
    for callers in &callers {
        callers.all_see(2).await;
        assert_eq!(callers.messages(), 40, "a caller got an answer twice");
    }
    assert_eq!(first.cart("ada").await["kettle"], 1);
    assert_eq!(cluster.owned(0), 0);

    // No node is left that could take the shards of the other.
    let other = cluster.node_id(1);
    let in_vain = second.stead(&["cluster", "drain", &other, "--no-wait"]).await.ok();
    assert!(in_vain.stderr.contains("no other node takes shards"), "{}", in_vain.stderr);
    assert_eq!(ready(second).await.0, 200);
    first.stead(&["cluster", "drain", &other, "--cancel"]).await.ok();

    let cancelled = first.stead(&["cluster", "drain", &id, "--cancel"]).await.ok();
    assert!(cancelled.stderr.contains("takes shards again"), "{}", cancelled.stderr);
    until("ready", PATIENCE, look, |(status, _)| *status == 200).await;
    assert_eq!(first.cart("user-7").await["tea"], 2);
}

#[tokio::test]
async fn a_node_must_be_named_well() {
    let mut cluster = Setup::nodes(0).prepare();
    let dir = tempfile::tempdir().expect("a directory");
    for node in 0..2 {
        let data = dir.path().join(node.to_string());
        std::fs::create_dir(&data).expect("a data directory");
        let id = format!("abababab-0000-4000-8000-00000000000{node}\n");
        std::fs::write(data.join("node-id"), id).expect("an identity");
        cluster.try_add(|options| options.data(&data)).await.expect("the node starts");
    }
    let host = cluster.host(0);
    // The first name is asked for before the first node has seen the second by itself.
    for (name, code, sentence) in [
        ("abab", 3, "several nodes have an id that starts with \"abab\""),
        ("cdcd", 3, "the cluster has no node \"cdcd\""),
        ("10.1.2.3:7834", 3, "the cluster has no node \"10.1.2.3:7834\""),
        ("", 3, "node must not be empty"),
    ] {
        let refused = host.stead(&["cluster", "drain", name]).await;
        assert_eq!(refused.code, code, "{name}: {}", refused.stderr);
        assert!(refused.stderr.contains(sentence), "{name}: {}", refused.stderr);
    }
    let full = "abababab-0000-4000-8000-000000000001";
    host.stead(&["cluster", "drain", full, "--cancel"]).await.ok();
}

#[tokio::test]
async fn a_node_that_is_ready_knows_the_others_and_retries_a_drain() {
    let mut cluster = Setup::nodes(0).prepare();
    cluster.add().await;
    let other = cluster.node_id(0);
    // The first attempt to store a drain fails. A sequence is never rolled back.
    cluster.sql(
        "CREATE SEQUENCE drains;
         CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$
         BEGIN IF nextval('drains') = 1 THEN RAISE 'not now'; END IF; RETURN NEW; END $$;
         CREATE TRIGGER refuse BEFORE UPDATE OF state ON node FOR EACH ROW
         WHEN (NEW.state = 'draining') EXECUTE FUNCTION refuse()",
    );
    cluster.add().await;
    let host = cluster.host(1);
    let status = host.admin.get("/v1/cluster").await.ok();
    assert_eq!(status["members"].as_array().map(Vec::len), Some(2), "{status}");
    host.stead(&["cluster", "drain", &other, "--no-wait"]).await.ok();
    assert_eq!(cluster.number("SELECT last_value FROM drains"), 2);
}
