//! Workflows whose code crashes when it is to continue.
//!
//! A crash stores no event. But the row of the result or timer that caused it notes it, so the next owner of
//! the shard learns of it.

use indexmap::IndexMap;
use parking_lot::Mutex;

use crate::limits;
use crate::request::SentBy;
use stead_common::{Address, Fence};
use stead_journal::{EffectId, Journal, OutboxRow};

/// The oldest first. Each has the step whose result it crashes on, if it is a result.
#[derive(Default)]
pub(crate) struct StuckWorkflows(Mutex<IndexMap<Address, (Fence, Option<EffectId>)>>);

impl StuckWorkflows {
    pub(crate) fn contains(&self, address: &Address, fence: Fence) -> bool {
        self.0.lock().get(address).is_some_and(|(known, _)| *known == fence)
    }

    pub(crate) fn crashed(&self, address: &Address, fence: Fence, sent_by: &SentBy) {
        self.add(address, fence, sent_by.result_of());
    }

    /// The workflow has stored something. A result that it crashed on is still missing, unless this was it.
    pub(crate) fn continued(&self, address: &Address, sent_by: &SentBy) {
        let mut stuck = self.0.lock();
        let is_over = |result: Option<EffectId>| result.is_none() || result == sent_by.result_of();
        if stuck.get(address).is_some_and(|(_, result)| is_over(*result)) {
            stuck.shift_remove(address);
        }
    }

    pub(crate) fn read_effect(&self, row: &OutboxRow, fence: Fence) {
        if row.error.is_crash() {
            self.add(&row.source, fence, Some(row.id));
        }
    }

    /// Reads the dead letters of shards that this node has gained. No index finds them by entity.
    pub(crate) async fn read_dead_letters(&self, journal: &Journal, gained: &[Fence]) {
        let (mut after, mut count) = (None, 0);
        while count < limits::STUCK_WORKFLOWS_MAX
            && let Ok(rows) = journal.dead_letters(after, limits::EFFECTS_LOADED_AT_ONCE_MAX).await
            && let Some(last) = rows.last()
        {
            (after, count) = (Some(last.id), count + rows.len());
            for row in &rows {
                if let Some(fence) = gained.iter().find(|fence| fence.shard == row.shard) {
                    self.read_effect(row, *fence);
                }
            }
        }
    }

    pub(crate) async fn read_timers(&self, journal: &Journal, address: &Address, fence: Fence) {
        // Otherwise the timer's next attempt tells.
        let timers = journal.timers_of(address, limits::TIMERS_PER_COMMAND_MAX).await;
        if timers.is_ok_and(|rows| rows.iter().any(|row| row.error.is_crash())) {
            self.add(address, fence, None);
        }
    }

    fn add(&self, address: &Address, fence: Fence, result: Option<EffectId>) {
        let mut stuck = self.0.lock();
        let before = stuck.get(address).filter(|(known, _)| *known == fence);
        let result = result.or(before.and_then(|(_, result)| *result));
        stuck.insert(address.clone(), (fence, result));
        if stuck.len() > limits::STUCK_WORKFLOWS_MAX {
            stuck.drain(..limits::STUCK_WORKFLOWS_MAX / 10);
        }
    }
}
