//! Rows that are written here stand for nodes, which need not know of levels.

use sqlx::{Connection, PgConnection};

use super::open;
use crate::{NodeLevel, OLDEST_NEIGHBOUR, ShardStore};

const OURS: Option<NodeLevel> = Some(NodeLevel::OURS);
const NEXT: NodeLevel = NodeLevel(NodeLevel::OURS.0 + 1);

pub(super) async fn registers(
    connection: &mut PgConnection,
    name: &str,
    level: Option<NodeLevel>,
) -> bool {
    let register = sqlx::query(
        "INSERT INTO node (node_id, incarnation, hb, state, process, place, peer_addr, zone, capacity, version, \
            revision, broken, started_at_ms, schema_version) \
         VALUES ($1, 1, 1, 'active', $1, $1, $2, '', 1, '', 0, '', 0, $3) \
         ON CONFLICT (node_id) DO UPDATE SET state = 'active', schema_version = $3",
    );
    let register = register.bind(name.as_bytes()).bind(name).bind(level.map(i64::from));
    let Err(error) = register.execute(connection).await else { return true };
    assert!(error.to_string().contains("node_is_too_old"), "{error}");
    false
}

#[tokio::test]
async fn a_store_admits_the_oldest_neighbour_and_no_older_node() {
    let opened = open(1).await;
    let connection = &mut opened.store.connection().await.unwrap();
    let oldest = OLDEST_NEIGHBOUR.level;
    for level in [None, Some(NodeLevel(oldest.0 - 1))] {
        assert!(!registers(connection, "old", level).await, "a migration must shut out {level:?}");
    }
    assert!(registers(connection, "neighbour", Some(oldest)).await);
}

#[tokio::test]
async fn only_the_members_below_a_level_hold_it_up() {
    let opened = open(1).await;
    let connection = &mut opened.store.connection().await.unwrap();
    for (name, level) in [("present", OURS), ("later", Some(NEXT))] {
        assert!(registers(connection, name, level).await);
    }
    assert!(opened.store.require_level(NodeLevel::OURS).await.unwrap().is_empty());
    assert_eq!(opened.store.require_level(NEXT).await.unwrap(), ["present"]);
}

#[tokio::test]
async fn a_node_may_come_back_until_a_feature_above_its_level_is_in_use() {
    let opened = open(1).await;
    let connection = &mut opened.store.connection().await.unwrap();
    assert!(registers(connection, "a", OURS).await && registers(connection, "b", OURS).await);
    opened.sql("UPDATE node SET state = 'fenced' WHERE peer_addr = 'a'").await;
    opened.sql("UPDATE node SET state = 'draining' WHERE peer_addr = 'b'").await;
    assert_eq!(opened.store.require_level(NEXT).await.unwrap(), ["b"]);
    assert!(registers(connection, "a", OURS).await);

    opened.sql("UPDATE node SET state = 'fenced'").await;
    for level in [NEXT, NodeLevel::OURS] {
        assert!(opened.store.require_level(level).await.unwrap().is_empty());
    }
    for (name, level) in [("a", OURS), ("new", OURS), ("new", None)] {
        assert!(!registers(connection, name, level).await, "{name} with {level:?}");
    }
    assert!(registers(connection, "a", Some(NEXT)).await);
}

#[tokio::test]
async fn a_feature_does_not_come_into_use_while_an_outdated_node_registers() {
    let opened = open(1).await;
    let mut connection = opened.store.connection().await.unwrap();
    let mut registration = connection.begin().await.unwrap();
    assert!(registers(&mut registration, "a", OURS).await);
    let commit = async {
        let waiting = "SELECT count(*) FROM pg_stat_activity \
            WHERE datname = current_database() AND wait_event_type = 'Lock'";
        while opened.number(waiting).await == 0 {}
        registration.commit().await.unwrap();
        std::future::pending::<()>().await;
    };
    tokio::select! {
        behind = opened.store.require_level(NEXT) => assert!(!behind.is_ok_and(|it| it.is_empty())),
        () = commit => {}
    }
    let admitted = opened.number("SELECT min(level) FROM admitted_level").await;
    assert_eq!(admitted, i64::from(OLDEST_NEIGHBOUR.level));
}
