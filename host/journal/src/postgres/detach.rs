//! Makes the copy of a cluster's database a cluster of its own.

use futures_util::future::LocalBoxFuture;
use sqlx::{Connection, PgConnection};

use crate::error::OpenError;
use crate::limits::{LEASE, SHARDS_DEFAULT};
use crate::postgres::home::{ClusterHome, RecordedNode, answer};
use crate::postgres::open::prepare;
use stead_common::config::Secret;

/// The reason of the pause.
pub const DETACHED: &str = "the store is a detached copy";

/// What changes in the cluster's row.
pub struct Detachment {
    /// The id that is replaced; none: any. Several nodes may try at once, and one is first.
    pub from: Option<[u8; 16]>,
    pub cluster_id: [u8; 16],
    /// Without one, the next node that starts sets the cluster key.
    pub key_check: Option<[u8; 32]>,
}

impl Detachment {
    /// With a random id.
    pub fn new() -> std::io::Result<Self> {
        let mut cluster_id = [0; 16];
        getrandom::fill(&mut cluster_id)
            .map_err(|error| std::io::Error::other(error.to_string()))?;
        Ok(Self { from: None, cluster_id, key_check: None })
    }

    /// Gives the cluster its new id, forgets its nodes, frees its shards and pauses it. Returns how many
    /// secrets it has. Waits for a lease if the store lists members.
    ///
    /// # Errors
    ///
    /// [`OpenError::NodesAlive`] if a node renews its lease in this database. Nothing is changed then.
    pub fn apply<'a>(&'a self, url: &'a Secret) -> LocalBoxFuture<'a, Result<u64, OpenError>> {
        Box::pin(async move {
            let mut home = ClusterHome::connect(url).await?;
            let alive = OpenError::NodesAlive { store: home.database.name.clone() };
            home.columns().await?;
            let nodes = home.nodes().await?;
            if nodes.iter().any(|node| node.is_member) && home.is_renewed(&nodes, LEASE).await? {
                return Err(alive);
            }
            // Only now: the nodes of an older version could not start again after a migration.
            prepare(url, SHARDS_DEFAULT).await?;
            let present = home.present().await?;
            let change = self.change(&mut home.connection, &nodes, present);
            let secrets = answer(&home.database, change).await?;
            home.close().await;
            secrets.ok_or(alive)
        })
    }

    /// None if a node or another detachment came in between.
    async fn change(
        &self,
        connection: &mut PgConnection,
        before: &[RecordedNode],
        present: Vec<String>,
    ) -> Result<Option<u64>, sqlx::Error> {
        let mut transaction = connection.begin().await?;
        // Registrations wait from here on, so none is missed below.
        sqlx::query("LOCK TABLE node IN EXCLUSIVE MODE").execute(&mut *transaction).await?;
        let members: Vec<([u8; 16], i64)> =
            sqlx::query_as("SELECT node_id, hb FROM node WHERE state IN ('active', 'draining')")
                .fetch_all(&mut *transaction)
                .await?;
        let is_silent = |(id, hb): &([u8; 16], i64)| {
            before.iter().any(|node| node.id.0 == *id && node.renewals == *hb as u64)
        };
        let changed = sqlx::query(
            "UPDATE cluster SET cluster_id = $1, key_check = $2, home = $3, paused = $4 \
             WHERE cluster_id = coalesce($5, cluster_id)",
        )
        .bind(self.cluster_id)
        .bind(self.key_check)
        .bind(present)
        .bind(DETACHED)
        .bind(self.from)
        .execute(&mut *transaction)
        .await?;
        if changed.rows_affected() == 0 || !members.iter().all(is_silent) {
            transaction.rollback().await?;
            return Ok(None);
        }
        sqlx::query("DELETE FROM node").execute(&mut *transaction).await?;
        sqlx::query("UPDATE shard SET owner = NULL, owner_inc = NULL, epoch = epoch + 1")
            .execute(&mut *transaction)
            .await?;
        let secrets: i64 =
            sqlx::query_scalar("SELECT count(*) FROM secret").fetch_one(&mut *transaction).await?;
        transaction.commit().await?;
        Ok(Some(secrets as u64))
    }
}
