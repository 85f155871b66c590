//! Deletes delivered effects from the store, many at a time.

use std::collections::HashMap;
use std::sync::Arc;

use crate::driver::{NextStep, ShardWork, StopStage, WorkError, WorkKind, WorkStep};
use crate::limits;
use crate::outbox::effect::EffectRef;
use crate::outbox::memory::Outbox;
use stead_common::Fence;
use stead_journal::{AppendError, ShardChange, ShardWrite};

pub(super) struct EffectDeletion(pub(super) Arc<Outbox>);

impl ShardWork for EffectDeletion {
    const KIND: WorkKind = WorkKind::Effects;
    const STOPS: StopStage = StopStage::Last;
    const FAILURE: &'static str = "delivered effects are still in the store";

    async fn step(&mut self, _: &WorkStep) -> Result<NextStep, WorkError> {
        let delivered = std::mem::take(&mut *self.0.delivered.lock());
        delete(&self.0, delivered).await?;
        Ok(NextStep::WhenWoken)
    }

    async fn woken(&mut self) {
        self.0.signals.delivered.notified().await;
    }
}

/// Puts back the effects that must be deleted later.
async fn delete(outbox: &Outbox, delivered: Vec<EffectRef>) -> Result<(), AppendError> {
    let mut by_fence: HashMap<Fence, Vec<EffectRef>> = HashMap::new();
    for effect in delivered {
        by_fence.entry(effect.fence).or_default().push(effect);
    }
    let mut writes = Vec::with_capacity(by_fence.len());
    for (fence, mut effects) in by_fence {
        while !effects.is_empty() {
            let rest = effects.split_off(effects.len().min(limits::EFFECTS_DONE_AT_ONCE_MAX));
            let change = ShardChange::EffectDone(effects.iter().map(|effect| effect.id).collect());
            let write = outbox.commands.runner.journal.shard_write(ShardWrite { fence, change });
            writes.push((write, effects));
            effects = rest;
        }
    }
    let mut result = Ok(());
    for (write, effects) in writes {
        match write.wait().await {
            Ok(()) | Err(AppendError::Stopped { .. }) => outbox.forget(effects),
            // The shard's owner delivers them again, and finds receipts.
            Err(AppendError::Fenced | AppendError::Unknown { .. }) => outbox.release(effects),
            Err(
                error @ (AppendError::Unavailable
                | AppendError::Conflict
                | AppendError::Full
                | AppendError::Busy),
            ) => {
                outbox.delivered.lock().extend(effects);
                result = Err(error);
            }
        }
    }
    result
}
