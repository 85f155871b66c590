//! A migration beside the members of earlier releases. Rows that are written here stand for them.

use sqlx::{Executor, PgConnection};
use stead_common::config::Secret;
use stead_test_postgres::Server;

use super::levels::registers;
use crate::postgres::{ClusterHome, Database, prepare, prepare_unused};
use crate::{NodeLevel, OpenError, migrations};

/// The last migration of fad7e1e, of ca77ce74, of 372af5cd and of fc39f4f4.
const FIRST_SCHEMA: i64 = 5;
const SECOND_SCHEMA: i64 = 7;
const SCHEMA_OF_0_2: i64 = 17;
const SCHEMA_OF_0_3: i64 = 22;

const A_MEMBER_WITH_A_SHARD: &str = "\
INSERT INTO cluster (one, cluster_id, shards, created_at_ms) VALUES (TRUE, '0123456789abcdef', 1, 0); \
INSERT INTO node (node_id, incarnation, hb, state, process, place, peer_addr, zone, capacity, version, \
    revision, broken, started_at_ms) \
VALUES ('the older member', 1, 1, 'active', '', '', 'old:7000', '', 1, '0.1.0', 0, '', 0); \
INSERT INTO shard (shard_id, owner, owner_inc, epoch, next_off) VALUES (0, 'the older member', 1, 1, 1)";

async fn store_with_a_member(schema: i64) -> (Secret, PgConnection) {
    let url = Secret::new(Server::shared().database());
    let mut connection = Database::parse(&url).unwrap().connect().await.unwrap();
    migrations::postgres().run_direct(Some(schema), &mut connection, false).await.unwrap();
    connection.execute(A_MEMBER_WITH_A_SHARD).await.unwrap();
    (url, connection)
}

async fn store_of_0_3_with_a_member(level: NodeLevel) -> (Secret, PgConnection) {
    let (url, mut connection) = store_with_a_member(SCHEMA_OF_0_2).await;
    assert!(registers(&mut connection, "the older member", Some(level)).await);
    migrations::postgres().run_direct(Some(SCHEMA_OF_0_3), &mut connection, false).await.unwrap();
    (url, connection)
}

async fn number(connection: &mut PgConnection, query: &'static str) -> i64 {
    sqlx::query_scalar(query).fetch_one(connection).await.unwrap()
}

/// The error of a step beside which all members renew their leases.
async fn refusal_beside_members<T: std::fmt::Debug>(
    url: &Secret,
    step: impl Future<Output = Result<T, OpenError>>,
) -> OpenError {
    let mut renewals = Database::parse(url).unwrap().connect().await.unwrap();
    let renews = async {
        loop {
            renewals.execute("UPDATE node SET hb = hb + 1; SELECT pg_sleep(0.05)").await.unwrap();
        }
    };
    tokio::select! {
        done = step => done.unwrap_err(),
        () = renews => unreachable!(),
    }
}

#[tokio::test]
async fn a_command_that_needs_an_unused_store_does_not_migrate_that_of_a_running_neighbour() {
    let (url, mut old) = store_of_0_3_with_a_member(NodeLevel(19)).await;
    let refusal = refusal_beside_members(&url, prepare_unused(&url, 1)).await;
    assert!(matches!(refusal, OpenError::StoreInUse { .. }), "{refusal}");
    assert_eq!(number(&mut old, "SELECT max(version) FROM _sqlx_migrations").await, SCHEMA_OF_0_3);
}

#[tokio::test]
async fn a_running_member_that_is_too_old_keeps_its_store_as_it_is() {
    for (schema, way) in [
        (FIRST_SCHEMA, "this version: stop all its nodes"),
        (SECOND_SCHEMA, "to 69c1b509 first"),
        (SCHEMA_OF_0_2, "to 0.2.0 first"),
    ] {
        let (url, mut old) = store_with_a_member(schema).await;
        let refusal = refusal_beside_members(&url, prepare(&url, 1)).await;
        assert!(matches!(refusal, OpenError::OlderNodes { .. }), "{refusal}");
        for words in ["old:7000 runs Stead 0.1.0", way] {
            assert!(refusal.to_string().contains(words), "{refusal}");
        }
        assert_eq!(number(&mut old, "SELECT max(version) FROM _sqlx_migrations").await, schema);
        let owned =
            "SELECT count(next_off) FROM shard JOIN node ON owner = node_id WHERE state = 'active'";
        assert_eq!(number(&mut old, owned).await, 1);
    }
}

#[tokio::test]
async fn a_silent_one_is_shut_out_but_may_still_run_on_the_original_of_a_copy() {
    let (url, mut old) = store_with_a_member(FIRST_SCHEMA).await;
    prepare(&url, 1).await.unwrap();
    assert_eq!(number(&mut old, "SELECT epoch FROM shard WHERE owner IS NULL").await, 2);
    assert!(!registers(&mut old, "the older member", Some(NodeLevel(10))).await);
    let nodes = ClusterHome::connect(&url).await.unwrap().nodes().await.unwrap();
    assert!(nodes[0].is_member);
}

#[tokio::test]
async fn the_last_member_of_0_2_must_be_updated_to_0_3_first() {
    let (url, mut old) = store_of_0_3_with_a_member(NodeLevel(15)).await;
    old.execute("UPDATE node SET version = '0.2.0'").await.unwrap();
    let refusal = refusal_beside_members(&url, prepare(&url, 1)).await;
    assert!(refusal.to_string().contains("to 0.3.0 first"), "{refusal}");
    assert_eq!(number(&mut old, "SELECT max(version) FROM _sqlx_migrations").await, SCHEMA_OF_0_3);
}
