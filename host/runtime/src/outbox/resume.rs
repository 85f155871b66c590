//! Brings effects back from the store that have waited for a limit, or in a workflow's line.

use std::sync::Arc;

use tokio::sync::mpsc;

use crate::driver::{NextStep, ShardWork, StopStage, WorkError, WorkKind, WorkStep};
use crate::limiter::{EffectTurn, LimitPermit};
use crate::limits::{LIMIT_EFFECTS_BYTES_MAX, OUTBOX_RETRY_AFTER, STEPS_WITHDRAWN_AT_ONCE_MAX};
use crate::outbox::deliver::deliver;
use crate::outbox::effect::{PendingEffect, WaitingEffect};
use crate::outbox::lanes::{retry_now, start};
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
                EffectTurn::Dismissed(ids) => self.outbox.requeue(&ids),
                EffectTurn::Next(id) => {
                    stead_common::spawn(start_again(self.outbox.clone(), id));
                }
            }
        }
        Ok(NextStep::WhenWoken)
    }
}

async fn resume(outbox: Arc<Outbox>, id: EffectId, permit: Option<LimitPermit>) {
    let Some(bytes) = outbox.state.lock().waiting.get(&id).map(|waiting| waiting.bytes) else {
        return;
    };
    let _room = outbox.resumed_bytes.acquire_many(bytes.min(LIMIT_EFFECTS_BYTES_MAX) as u32).await;
    if let Some(mut effect) = read_back(&outbox, id).await {
        effect.permit = permit.map(Box::new);
        deliver(&outbox, effect).await;
    }
}

async fn start_again(outbox: Arc<Outbox>, id: EffectId) {
    let _read = outbox.rereads.acquire().await;
    if let Some(effect) = read_back(&outbox, id).await {
        start(&outbox, effect);
    }
}

async fn read_back(outbox: &Outbox, id: EffectId) -> Option<PendingEffect> {
    // The actions of a node that stops would refuse it, and that would be an attempt.
    if outbox.limiter.is_closed() {
        return None;
    }
    let shard = outbox.state.lock().waiting.get(&id)?.fence.shard;
    let Ok(mut rows) = outbox.commands.runner.journal.outbox(&[shard], before(id), 1).await else {
        tokio::time::sleep(OUTBOX_RETRY_AFTER).await;
        outbox.requeue(&[id]);
        return None;
    };
    let mut state = outbox.state.lock();
    let WaitingEffect { fence, tries, is_new, waiting_command, ticket, places, .. } =
        state.waiting.remove(&id)?;
    let read = PendingEffect::read(rows.pop_if(|row| row.id == id)?, fence);
    let has_waited = ticket.is_some();
    let effect = PendingEffect { tries, is_new, waiting_command, places, has_waited, ..read };
    state.remember(&effect);
    state.expected.insert(id);
    outbox.count_known(&state);
    Some(effect)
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
