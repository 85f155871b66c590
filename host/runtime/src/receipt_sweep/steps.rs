//! Between two attempts of a step no effect is stored, perhaps for weeks. So a run holds its receipts until it has ended.

use std::collections::HashMap;

use crate::limits::REPEATERS_READ_MAX;
use stead_common::{JournalName, Repeater};
use stead_journal::{Journal, StoreError};
use stead_registry::kind::workflow;

#[derive(Default)]
pub struct OpenRuns {
    /// When the present run of each workflow began.
    began_ms: HashMap<u64, u64>,
    /// Runs that began at this time or later may be missing.
    unread_ms: u64,
}

impl OpenRuns {
    /// They may be many. So only a sweep of all receipts reads them, and the others hold those of all steps.
    pub async fn read(
        journal: &Journal,
        workflows: &[JournalName],
        after_ms: u64,
        until_ms: u64,
    ) -> Result<Self, StoreError> {
        if after_ms > 0 {
            return Ok(Self::default());
        }
        for name in workflows {
            // A copy of the store begins with an empty list.
            if !workflow::is_listed(journal, name).await? {
                return Ok(Self::default());
            }
        }
        let runs = journal.open_runs(until_ms, REPEATERS_READ_MAX).await?;
        Ok(Self {
            began_ms: runs.iter().map(|(of, at_ms)| (Repeater::entity(of), *at_ms)).collect(),
            unread_ms: runs.get(REPEATERS_READ_MAX - 1).map_or(u64::MAX, |(_, at_ms)| *at_ms),
        })
    }

    /// A receipt that had expired before the run began is that of an earlier run.
    pub fn hold(&self, repeater: Repeater, expires_at_ms: u64) -> bool {
        let Repeater::Step { workflow, .. } = repeater else { return false };
        expires_at_ms >= self.began_ms.get(&workflow).copied().unwrap_or(self.unread_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use stead_common::telemetry::Metrics;
    use stead_common::{Address, Shard};
    use stead_journal::OwnedShards;
    use stead_journal::memory::MemoryStore;

    #[tokio::test]
    async fn the_receipts_of_steps_stay_until_all_workflows_are_listed() {
        let journal =
            Journal::start(MemoryStore::default(), OwnedShards::alone(), Metrics::default());
        let paused = Address::new("payout", "a");
        let step = Repeater::step(&paused, "credit", 0);
        let names = [paused.journal];
        assert!(OpenRuns::read(&journal, &names, 0, 9).await.unwrap().hold(step, 5));

        let shards: Vec<_> = (0..journal.owned_shards().shards()).map(Shard).collect();
        journal.set_listed_shards(&names[0], &shards).await.unwrap();
        assert!(!OpenRuns::read(&journal, &names, 0, 9).await.unwrap().hold(step, 5));
    }
}
