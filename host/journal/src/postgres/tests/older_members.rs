//! A migration beside the members of earlier releases. Rows that are written here stand for them.

use sqlx::{Connection, Executor, PgConnection};
use stead_common::config::Secret;
use stead_test_postgres::Server;

use super::levels::registers;
use crate::postgres::{ClusterHome, Database, prepare, prepare_unused};
use crate::{NodeLevel, OpenError, migrations};

/// The last migration of fad7e1e, of ca77ce74 and of 372af5cd.
const FIRST_SCHEMA: i64 = 5;
const SECOND_SCHEMA: i64 = 7;
const SCHEMA_OF_0_2: i64 = 17;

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
    let (url, mut old) = store_with_a_member(SCHEMA_OF_0_2).await;
    assert!(registers(&mut old, "the older member", Some(NodeLevel(15))).await);
    let refusal = refusal_beside_members(&url, prepare_unused(&url, 1)).await;
    assert!(matches!(refusal, OpenError::StoreInUse { .. }), "{refusal}");
    assert_eq!(number(&mut old, "SELECT max(version) FROM _sqlx_migrations").await, SCHEMA_OF_0_2);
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
async fn the_format_is_switched_beside_a_member_of_0_2_whether_or_not_that_is_faster() {
    const ITS_SWITCH: &str = "ALTER TABLE shard RENAME next_off TO min_end; UPDATE store_format SET serves_older_nodes = FALSE";
    for is_faster in [false, true] {
        let (url, mut neighbour) = store_with_a_member(SCHEMA_OF_0_2).await;
        assert!(registers(&mut neighbour, "the older member", Some(NodeLevel(15))).await);
        let switches = async {
            if !is_faster {
                return;
            }
            let mut switch = neighbour.begin().await.unwrap();
            switch.execute(ITS_SWITCH).await.unwrap();
            let waiting = "SELECT count(*) FROM pg_locks WHERE relation = 'shard'::regclass AND NOT granted \
                AND database = (SELECT oid FROM pg_database WHERE datname = current_database())";
            while number(&mut switch, waiting).await == 0 {}
            switch.commit().await.unwrap();
        };
        let ((), prepared) = tokio::join!(switches, prepare(&url, 1));
        prepared.unwrap();
        let switched = "SELECT count(min_end) FROM shard, store_format WHERE owner IS NOT NULL AND NOT serves_older_nodes";
        assert_eq!(number(&mut neighbour, switched).await, 1);
    }
}
