//! Owns all shards of a cluster during a copy, in the name of a node that serves nothing.

use sqlx::{Connection, PgConnection};
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use crate::error::OpenError;
use crate::level::NodeLevel;
use crate::limits::{FAST_LEASE, FAST_LEASE_RENEW_EVERY, LEASE};
use crate::postgres::database::Database;
use stead_common::config::Secret;
use stead_common::{Epoch, Shard, clock};

/// All shards of a cluster without nodes. The claim renews the lease of the node in whose name it
/// owns them, so that a node that starts meanwhile waits. If the lease expires, that node takes the
/// shards. It then fences out a copy to them; a copy from them learns of it from
/// [`release`](Claim::release).
pub struct Claim {
    database: Database,
    node: [u8; 16],
    shards: Vec<(Shard, Epoch)>,
    _renewal: AbortOnDropHandle<()>,
}

impl Claim {
    pub async fn take(url: &Secret) -> Result<Self, OpenError> {
        let database = Database::parse(url)?;
        let mut node = [0; 16];
        getrandom::fill(&mut node).map_err(|error| database.refused(error.to_string()))?;
        let failed = |error| database.failed(error);
        let mut connection = database.connect().await.map_err(failed)?;
        let Some(shards) = take(&mut connection, &node).await.map_err(failed)? else {
            return Err(OpenError::StoreInUse { store: database.name });
        };
        let renewal = stead_common::spawn(renew(database.clone(), connection, node));
        Ok(Self { database, node, shards, _renewal: AbortOnDropHandle::new(renewal) })
    }

    /// Declares the nodes dead that do not renew their leases, as another node would. A backup has those that were
    /// running when it was made.
    pub async fn fence_silent_nodes(url: &Secret) -> Result<(), OpenError> {
        let database = Database::parse(url)?;
        let failed = |error| database.failed(error);
        let mut connection = database.connect().await.map_err(failed)?;
        let read = sqlx::query_as(
            "SELECT node_id, incarnation::bigint, hb FROM node WHERE state IN ('active', 'draining')",
        );
        let nodes: Vec<(Vec<u8>, i64, i64)> =
            read.fetch_all(&mut connection).await.map_err(failed)?;
        if !nodes.is_empty() {
            sleep(LEASE).await;
        }
        for (node, incarnation, renewals) in nodes {
            let fence = sqlx::query(
                "UPDATE node SET state = 'fenced', incarnation = incarnation + 1 \
                 WHERE node_id = $1 AND incarnation = $2 AND hb = $3 AND state IN ('active', 'draining')",
            );
            fence
                .bind(node)
                .bind(incarnation)
                .bind(renewals)
                .execute(&mut connection)
                .await
                .map_err(failed)?;
        }
        let free = sqlx::query(
            "UPDATE shard SET owner = NULL, owner_inc = NULL, epoch = epoch + 1 FROM node \
             WHERE owner = node_id AND owner_inc <= incarnation AND state IN ('fenced', 'gone')",
        );
        free.execute(&mut connection).await.map(drop).map_err(failed)
    }

    pub fn shards(&self) -> &[(Shard, Epoch)] {
        &self.shards
    }

    /// Frees all shards. False if the claim had lost some, so that other nodes may have written to
    /// them.
    pub async fn release(&self) -> Result<bool, OpenError> {
        let failed = |error| self.database.failed(error);
        let mut connection = self.database.connect().await.map_err(failed)?;
        let mut transaction = connection.begin().await.map_err(failed)?;
        // Locks nodes before shards, in the order in which nodes do it when they fence one another.
        sqlx::query("DELETE FROM node WHERE node_id = $1")
            .bind(&self.node[..])
            .execute(&mut *transaction)
            .await
            .map_err(failed)?;
        let freed = sqlx::query(
            "UPDATE shard SET owner = NULL, owner_inc = NULL, epoch = epoch + 1 WHERE owner = $1",
        )
        .bind(&self.node[..])
        .execute(&mut *transaction)
        .await
        .map_err(failed)?;
        transaction.commit().await.map_err(failed)?;
        // A shard that was lost never comes back, so each shard that was freed had stayed.
        Ok(freed.rows_affected() == self.shards.len() as u64)
    }
}

/// Registers a node without capacity, so that no other node hands shards to it, and takes all
/// shards. None if the cluster has a node: then nothing was changed.
async fn take(
    connection: &mut PgConnection,
    node: &[u8],
) -> Result<Option<Vec<(Shard, Epoch)>>, sqlx::Error> {
    let mut transaction = connection.begin().await?;
    sqlx::query(
        "INSERT INTO node (node_id, incarnation, hb, state, process, place, peer_addr, zone, \
            capacity, version, revision, broken, started_at_ms, schema_version) \
         VALUES ($1, 1, 0, 'active', $1, $1, '', '', 0, $2, 0, 'works on the store', $3, $4)",
    )
    .bind(node)
    .bind(env!("CARGO_PKG_VERSION"))
    .bind(clock::unix_ms() as i64)
    .bind(i64::from(NodeLevel::OURS))
    .execute(&mut *transaction)
    .await?;
    let rows: Vec<(i32, i64)> = sqlx::query_as(
        "UPDATE shard SET owner = $1, owner_inc = 1, epoch = epoch + 1 \
         WHERE owner IS NULL AND halted IS NULL RETURNING shard_id, epoch",
    )
    .bind(node)
    .fetch_all(&mut *transaction)
    .await?;
    // Checked last: a node that registers later finds no free shard.
    let is_in_use: bool = sqlx::query_scalar(
        "SELECT EXISTS (SELECT 1 FROM node WHERE node_id <> $1 AND state IN ('active', 'draining')) \
         OR EXISTS (SELECT 1 FROM shard WHERE owner <> $1)",
    )
    .bind(node)
    .fetch_one(&mut *transaction)
    .await?;
    if is_in_use {
        transaction.rollback().await?;
        return Ok(None);
    }
    transaction.commit().await?;
    let row = |(shard, epoch): (i32, i64)| (Shard(shard as u32), Epoch(epoch as u64));
    Ok(Some(rows.into_iter().map(row).collect()))
}

/// Renews as often as a node with `--fast-failover`, because such a node may start. A failed
/// renewal is repeated.
async fn renew(database: Database, connection: PgConnection, node: [u8; 16]) {
    let mut connection = Some(connection);
    loop {
        sleep(FAST_LEASE_RENEW_EVERY).await;
        connection = renew_once(&database, connection, &node).await;
    }
}

/// Returns the connection if it still works.
async fn renew_once(
    database: &Database,
    connection: Option<PgConnection>,
    node: &[u8],
) -> Option<PgConnection> {
    let mut connection = match connection {
        Some(connection) => connection,
        None => database.connect().await.ok()?,
    };
    let renewal = sqlx::query(
        "UPDATE node SET hb = hb + 1 WHERE node_id = $1 AND state IN ('active', 'draining')",
    )
    .bind(node)
    .execute(&mut connection);
    timeout(FAST_LEASE, renewal).await.ok()?.ok()?;
    Some(connection)
}
