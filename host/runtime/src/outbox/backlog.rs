//! The stored effects, for the metrics and for the clock of a test host.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;

use crate::driver::{
    DueWork, NextStep, ShardWork, StopStage, WorkBacklog, WorkError, WorkKind, WorkStep,
};
use crate::limits;
use crate::limits::{DEAD_LETTERS_COUNTED_MAX, WORK_MEASURED_EVERY};
use crate::outbox::awaited_steps::is_at_rest;
use crate::outbox::effect::WaitingEffect;
use crate::outbox::lanes::retry_now;
use crate::outbox::memory::Outbox;
use crate::outbox::shard::before;
use stead_common::{Shard, clock};

pub(super) struct EffectBacklog(pub(super) Arc<Outbox>);

impl WorkBacklog for EffectBacklog {
    /// An effect is due from its command on, however often it fails, unless it waits on purpose.
    fn overdue<'a>(&'a self, shards: &'a [Shard]) -> BoxFuture<'a, Result<Duration, WorkError>> {
        Box::pin(async move {
            // If memory has all effects, the store need not pass over its dead letters.
            let after = {
                let state = self.0.state.lock();
                let is_loaded = |shard| state.shards.get(shard).is_some_and(|it| !it.has_more());
                let first = state.known.keys().filter(|id| !state.expected.contains(id)).min();
                // The store does not tell which effects wait.
                match (state.has_waits() || shards.iter().all(is_loaded), first) {
                    (true, None) => return Ok(Duration::ZERO),
                    (true, Some(first)) => before(*first),
                    (false, _) => None,
                }
            };
            let oldest = self.0.commands.runner.journal.outbox(shards, after, 1).await?.pop();
            let age_ms =
                oldest.map_or(0, |row| clock::unix_ms().saturating_sub(row.call.created_ms));
            Ok(Duration::from_millis(age_ms))
        })
    }

    fn next_work<'a>(
        &'a self,
        shards: &'a [Shard],
    ) -> BoxFuture<'a, Result<Option<DueWork>, WorkError>> {
        Box::pin(async move {
            let journal = &self.0.commands.runner.journal;
            // The limiter is asked before and after the store, because effects move between the two.
            let (mut work, mut after) = (Vec::from_iter(self.0.limiter.next_work()), None);
            loop {
                let page = journal.outbox(shards, after, limits::TEST_ROWS_READ_MAX).await?;
                after = page.last().map(|row| row.id);
                if after.is_none() {
                    return Ok(work.into_iter().chain(self.0.limiter.next_work()).min());
                }
                let mut rows = Vec::new();
                for row in page {
                    let waits = self
                        .0
                        .state
                        .lock()
                        .waiting
                        .get(&row.id)
                        .is_some_and(WaitingEffect::is_held);
                    if !waits && !is_at_rest(&self.0, &row).await? {
                        rows.push(row);
                    }
                }
                let Some(first) = rows.iter().min_by_key(|row| row.due_ms) else { continue };
                let (source, call) = (&first.source, &first.call);
                let what = format!("the call of {}/{} by {source}", call.service, call.method);
                work.push(DueWork { due_ms: first.due_ms, what });
                for row in rows.iter().filter(|row| (1..=clock::unix_ms()).contains(&row.due_ms)) {
                    retry_now(&self.0, row.id, row.tries);
                }
            }
        })
    }
}

/// The owner of the first shard counts for the whole cluster.
pub(super) struct DeadLetterCount(pub(super) Arc<EffectBacklog>);

impl ShardWork for DeadLetterCount {
    const KIND: WorkKind = WorkKind::Effects;
    const STOPS: StopStage = StopStage::AfterHandOver;
    const FAILURE: &'static str = "cannot count the dead letters; trying again";
    const RUNS_IN_PAUSE: bool = true;

    fn longest_backoff() -> Duration {
        WORK_MEASURED_EVERY
    }

    async fn step(&mut self, _: &WorkStep) -> Result<NextStep, WorkError> {
        let EffectBacklog(outbox) = &*self.0;
        let runner = &outbox.commands.runner;
        let count = if runner.owned_shards.is_leader() {
            runner.journal.count_dead_letters(DEAD_LETTERS_COUNTED_MAX).await?
        } else {
            0
        };
        runner.metrics.dead_letters.set(count as i64);
        Ok(NextStep::After(WORK_MEASURED_EVERY))
    }
}
