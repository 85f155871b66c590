//! Follows the erasures of other nodes: drops what this node has in memory of their entities, and copies their entries.

use std::sync::Arc;

use crate::driver::{NextStep, ShardWork, StopStage, WorkError, WorkKind, WorkStep};
use crate::limits::RETENTION_LOOKS_EVERY;
use crate::retention::log::{self, ErasureIndex};
use crate::retention::log_file::reread_from_ms;
use crate::retention::outcome::RetentionNode;
use stead_journal::Erasure;

pub(super) struct ErasureFollower(pub Arc<RetentionNode>);

impl ShardWork for ErasureFollower {
    const KIND: WorkKind = WorkKind::Retention;
    const STOPS: StopStage = StopStage::BeforeHandOver;
    const FAILURE: &'static str = "cannot follow the erasure log yet";
    const RUNS_IN_PAUSE: bool = true;

    async fn step(&mut self, _: &WorkStep) -> Result<NextStep, WorkError> {
        let RetentionNode { journal, entities, log_file, .. } = &*self.0;
        if journal.owned_shards().is_alone() {
            return Ok(NextStep::WhenWoken);
        }
        let next_from_ms = reread_from_ms();
        let at_ms = log_file.incomplete_from_ms().await.min(next_from_ms);
        let after = Erasure { at_ms, hash: [0; 32], salt: [0; 16], life: None };
        let entries = log::all(journal, Some(after)).await?;
        if !entries.is_empty() {
            let index = ErasureIndex::of(&entries);
            for address in &entities.remembered_entities() {
                if let Some(at_ms) = index.erased_ms(address) {
                    entities.forget_erased(address, at_ms);
                }
            }
            log_file.add(journal, entries).await?;
        }
        log_file.mark_complete_before(next_from_ms).await;
        Ok(NextStep::After(RETENTION_LOOKS_EVERY))
    }
}
