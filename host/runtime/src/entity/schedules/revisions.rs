//! Starts and ends the schedules of this node's shards, so that they are those of the live revision.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::entity::schedules::{ScheduleStep, Schedules, schedule_address};
use crate::entity::store_errors::unreadable;
use crate::registry::SCHEDULES_JOURNAL;
use crate::request::CallError;
use stead_common::{Status, limits};

pub(in crate::entity) async fn follow_revisions(schedules: Arc<Schedules>) {
    let runner = &schedules.commands.runner;
    let (mut shards, mut revisions) = (runner.owned_shards.follow(), runner.registry.watch());
    runner.journal.pause().ended().await;
    loop {
        tokio::select! {
            _ = shards.next() => {}
            Ok(()) = revisions.changed() => {}
        }
        let mut is_told = false;
        while let Err(status) = match_revision(&schedules).await {
            if !std::mem::replace(&mut is_told, true) {
                tracing::warn!(%status, "cannot start or end schedules; trying again");
            }
            tokio::time::sleep(limits::SCHEDULES_RETRY_AFTER).await;
        }
    }
}

/// A schedule that fails does not hold up the others.
pub(in crate::entity) async fn match_revision(schedules: &Arc<Schedules>) -> Result<(), Status> {
    let runner = &schedules.commands.runner;
    let shards: Vec<_> = runner.owned_shards.held().into_iter().map(|(shard, _)| shard).collect();
    let stored =
        runner.journal.timers_of_journal(&shards, SCHEDULES_JOURNAL, limits::SCHEDULES_READ_MAX);
    let stored = stored.await.map_err(unreadable)?;
    let live = runner.registry.live();
    let mut names: BTreeSet<_> = stored.iter().map(|timer| timer.address.id.as_str()).collect();
    names.extend(live.schedules().map(|(name, _)| name));
    let mut result = Ok(());
    for address in names.into_iter().map(schedule_address) {
        // The owner of another shard does the same.
        if schedules.serves(&address)
            && let Err(CallError::Status(status)) =
                schedules.take(&address, ScheduleStep::Match).await
        {
            result = Err(status);
        }
    }
    result
}
