//! The members that are too old to run beside this binary. A migration shuts them out for good, so it must not begin
//! while one of them runs.
//!
//! The statements here work with the schema of every release.

use sqlx::PgConnection;

use crate::level::{NodeLevel, OLDEST_NEIGHBOUR};
use crate::limits::{FAST_LEASE_RENEW_EVERY, OLDER_MEMBER_SILENT_FOR};
use stead_common::clock;

/// The column `broken` of a member that was declared dead here. It may still run on the original of a copied store.
pub const TOO_OLD: &str =
    "it was silent when a version that it cannot run beside migrated the store";

/// The last migrations of two releases that both call themselves 0.1.0.
const SCHEMA_OF_FAD7E1E: i64 = 5;
const SCHEMA_OF_CA77CE74: i64 = 7;

/// The first schemas have no column for the level.
const OLDER_MEMBERS: &str = "\
SELECT node_id, incarnation, hb, peer_addr, version FROM node \
WHERE state IN ('active', 'draining') AND coalesce((to_jsonb(node) ->> 'schema_version')::bigint, 0) < $1";

/// Does nothing if the member has renewed its lease meanwhile.
const FENCE: &str = "\
WITH dead AS ( \
    UPDATE node SET state = 'fenced', incarnation = incarnation + 1, broken = $4 \
    WHERE node_id = $1 AND incarnation = $2 AND hb = $3 AND state IN ('active', 'draining') RETURNING node_id), \
held AS (SELECT shard_id FROM shard, dead WHERE owner = dead.node_id ORDER BY shard_id FOR UPDATE OF shard) \
UPDATE shard SET owner = NULL, owner_inc = NULL, epoch = epoch + 1 FROM held WHERE shard.shard_id = held.shard_id";

/// A member's row at one moment. It changes with each renewal of its lease.
#[derive(PartialEq, Eq)]
pub struct OlderMember {
    node_id: Vec<u8>,
    incarnation: i64,
    renewals: i64,
    pub address: String,
    pub version: String,
}

/// The members below a level, after watching them for a lease.
enum WatchedMembers {
    Running(OlderMember),
    Silent(Vec<OlderMember>),
}

async fn watch(
    connection: &mut PgConnection,
    level: NodeLevel,
) -> Result<WatchedMembers, sqlx::Error> {
    let silent = read(connection, level).await?;
    let began = clock::now();
    while !silent.is_empty() && began.elapsed() < OLDER_MEMBER_SILENT_FOR {
        tokio::time::sleep(FAST_LEASE_RENEW_EVERY).await;
        let present = read(connection, level).await?;
        if let Some(running) = present.into_iter().find(|member| !silent.contains(member)) {
            return Ok(WatchedMembers::Running(running));
        }
    }
    Ok(WatchedMembers::Silent(silent))
}

/// Whether a member of any earlier release renews its lease.
pub async fn any_runs(connection: &mut PgConnection) -> Result<bool, sqlx::Error> {
    Ok(matches!(watch(connection, NodeLevel::OURS).await?, WatchedMembers::Running(_)))
}

/// Returns a member that is too old and runs. If all are silent, declares them dead: they were killed, or the store is
/// a backup.
pub async fn fence_unless_running(
    connection: &mut PgConnection,
) -> Result<Option<OlderMember>, sqlx::Error> {
    let silent = match watch(connection, OLDEST_NEIGHBOUR.level).await? {
        WatchedMembers::Running(member) => return Ok(Some(member)),
        WatchedMembers::Silent(members) => members,
    };
    for member in silent {
        let fence = sqlx::query(FENCE)
            .bind(member.node_id)
            .bind(member.incarnation)
            .bind(member.renewals)
            .bind(TOO_OLD);
        fence.execute(&mut *connection).await?;
    }
    Ok(read(connection, OLDEST_NEIGHBOUR.level).await?.pop())
}

async fn read(
    connection: &mut PgConnection,
    level: NodeLevel,
) -> Result<Vec<OlderMember>, sqlx::Error> {
    let query = sqlx::query_as(OLDER_MEMBERS).bind(i64::from(level));
    let member = |(node_id, incarnation, renewals, address, version)| OlderMember {
        node_id,
        incarnation,
        renewals,
        address,
        version,
    };
    Ok(query.fetch_all(connection).await?.into_iter().map(member).collect())
}

/// How a cluster with this schema, and with a member of the version `oldest`, gets to this version.
pub fn way_to_update(schema: i64, oldest: &str) -> String {
    if schema <= SCHEMA_OF_FAD7E1E {
        return "stop all its nodes, because its release fad7e1e works beside no later one".into();
    }
    let next = if schema <= SCHEMA_OF_CA77CE74 {
        "69c1b509"
    } else if oldest == "0.1.0" {
        "0.2.0"
    } else {
        OLDEST_NEIGHBOUR.version
    };
    format!("update the cluster to {next} first, one release at a time, or stop all its nodes")
}
