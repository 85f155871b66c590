//! Detects lost events of shards without writes. If the database was restored from an older copy,
//! or a standby took over without the newest events, its offsets are lower than those that this
//! process has seen stored.

use std::sync::Weak;

use sqlx::Row;
use tokio::time::timeout;

use crate::limits::{STORE_COMMIT_MAX, STORE_LOSSES_LOOKED_FOR_EVERY};
use crate::postgres::fault;
use crate::postgres::inner::Inner;
use crate::postgres::query::end_from;
use stead_common::Shard;

/// The shards whose next offset is lower than the known one. A join might compare every shard with every other.
const BEHIND: &str = concat!(
    "SELECT k.shard_id FROM unnest($1::int[], $2::bigint[]) AS k (shard_id, known) WHERE k.known > (SELECT ",
    end_from!("k.known"),
    " FROM shard_feed f WHERE f.shard_id = k.shard_id)"
);

/// Checks from time to time until the store is closed.
pub async fn watch(store: Weak<Inner>) {
    loop {
        tokio::time::sleep(STORE_LOSSES_LOOKED_FOR_EVERY).await;
        let Some(store) = store.upgrade() else { return };
        if store.refuse_if_closed().is_err() {
            return;
        }
        match timeout(STORE_COMMIT_MAX, store.look_for_losses()).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => {
                tracing::debug!(error = fault::reason(&error), "cannot look for lost events")
            }
            Err(_) => tracing::debug!("looking for lost events takes too long"),
        }
    }
}

impl Inner {
    pub(super) async fn look_for_losses(&self) -> Result<(), sqlx::Error> {
        let (shards, offsets): (Vec<i32>, Vec<i64>) = (0..self.owned_shards.shards())
            .map(|number| (number as i32, self.owned_shards.stored_end(Shard(number))))
            .filter(|(_, end)| *end > 0)
            .unzip();
        if shards.is_empty() {
            return Ok(());
        }
        let behind = sqlx::query(BEHIND).bind(shards).bind(offsets);
        for row in self.listers.fetch(behind, STORE_COMMIT_MAX).await? {
            let shard = Shard(row.try_get::<i32, _>(0)? as u32);
            let (mut lane, _passing) = self.exclusive_lane(shard).await;
            let mut connection = lane.take().await?;
            self.halt_if_behind(&mut connection, &[shard]).await?;
            lane.put_back(connection);
        }
        Ok(())
    }
}
