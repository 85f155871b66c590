//! Brings effects back from the store that have waited for a limit.

use std::sync::Arc;

use tokio::sync::mpsc;

use crate::driver::{NextStep, ShardWork, StopStage, WorkError, WorkKind, WorkStep};
use crate::limiter::{EffectTurn, LimitPermit};
use crate::limits::{LIMIT_EFFECTS_BYTES_MAX, STEPS_WITHDRAWN_AT_ONCE_MAX};
use crate::outbox::deliver::deliver;
use crate::outbox::effect::{PendingEffect, WaitingEffect};
use crate::outbox::lanes::retry_now;
use crate::outbox::memory::Outbox;
use crate::outbox::shard::before;
use stead_common::Address;
use stead_journal::{Commit, EffectId};
use stead_registry::kind::workflow;

pub(super) struct EffectTurns {
    pub(super) outbox: Arc<Outbox>,
    pub(super) turns: mpsc::UnboundedReceiver<EffectTurn>,
}

impl ShardWork for EffectTurns {
    const KIND: WorkKind = WorkKind::Effects;
    const STOPS: StopStage = StopStage::WithCommands;

    async fn step(&mut self, _: &WorkStep) -> Result<NextStep, WorkError> {
        while let Some(turn) = self.turns.recv().await {
            match turn {
                EffectTurn::Granted(id, permit) => {
                    stead_common::spawn(resume(self.outbox.clone(), id, Some(permit)));
                }
                EffectTurn::Dismissed(ids) => self.outbox.release_waiting(&ids),
            }
        }
        Ok(NextStep::WhenWoken)
    }
}

async fn resume(outbox: Arc<Outbox>, id: EffectId, permit: Option<LimitPermit>) {
    let found = outbox.state.lock().waiting.get(&id).map(|it| (it.fence, it.bytes));
    // The actions of a node that stops would refuse it, and that would be an attempt.
    let Some((fence, bytes)) = found.filter(|_| !outbox.limiter.is_closed()) else { return };
    let _room = outbox.resumed_bytes.acquire_many(bytes.min(LIMIT_EFFECTS_BYTES_MAX) as u32).await;
    // The loader reads it again, and reports a store that keeps failing.
    let Ok(mut rows) = outbox.commands.runner.journal.outbox(&[fence.shard], before(id), 1).await
    else {
        return outbox.release_waiting(&[id]);
    };
    let effect = {
        let mut state = outbox.state.lock();
        let (Some(waiting), Some(row)) =
            (state.waiting.remove(&id), rows.pop_if(|row| row.id == id))
        else {
            return;
        };
        let WaitingEffect { fence, tries, is_new, waiting_command, .. } = waiting;
        let (permit, read) = (permit.map(Box::new), PendingEffect::read(row, fence));
        let effect =
            PendingEffect { tries, is_new, waiting_command, permit, has_waited: true, ..read };
        state.remember(&effect);
        state.expected.insert(id);
        outbox.count_known(&state);
        effect
    };
    deliver(&outbox, effect).await;
}

/// Ends the wait of the steps that a workflow no longer wants. If this fails, each ends when its turn comes.
pub(super) async fn withdraw(outbox: Arc<Outbox>, source: Address, commit: Commit) {
    if commit.wait().await.is_err() || !outbox.state.lock().has_waits() {
        return;
    }
    let journal = &outbox.commands.runner.journal;
    for row in journal.outbox_of(&source, STEPS_WITHDRAWN_AT_ONCE_MAX).await.unwrap_or_default() {
        if row.call.result_to.is_none()
            || !workflow::is_withdrawn(journal, &source, &row.call).await.unwrap_or_default()
        {
            continue;
        }
        let is_postponed = outbox.state.lock().expected.contains(&row.id);
        match is_postponed {
            true => retry_now(&outbox, row.id, row.tries),
            false => resume(outbox.clone(), row.id, None).await,
        }
    }
}
