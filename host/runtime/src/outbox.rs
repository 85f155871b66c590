//! The outbox: effects on their way to other functions.
//!
//! The truth is in the store, where an effect lies from the transaction of its command until it is
//! delivered. In memory are the effects that are delivered next, up to a bound: those of this
//! process's own commands come directly, older ones are read when this node gains their shard, and
//! those that had no room are read when there is some.
//!
//! An effect has an id of its own and not an event's number, because a command without events may have effects too. The
//! target's receipt makes the effect apply once. That receipt names the effect, and is kept for as long as the effect
//! is stored.

mod awaited_steps;
mod backlog;
mod clearance;
mod deliver;
mod delivered;
mod effect;
mod erased_cause;
mod lanes;
mod load;
mod memory;
mod resume;
mod shard;
mod waiting;
mod workflow_lines;

use std::sync::Arc;

use tokio::sync::{mpsc, oneshot};

use crate::driver::{DrivenWork, WorkDriver, WorkKind};
use crate::entity::follow_up::FollowUp;
use crate::limiter::EffectTurn;
use crate::limits::WAITING_EFFECTS_MAX;
use crate::outbox::effect::{EffectBatch, PendingEffect};
use crate::outbox::shard::ShardLoading;
use stead_common::Fence;
use stead_journal::{Commit, NewEffect, OutboxRow};

pub(crate) use deliver::of_action::Adoption;
pub(crate) use lanes::retry_now;
pub(crate) use memory::Outbox;

/// Starts the loops of the outbox. They end with their handles. `turns` tells which effects the limiter lets begin.
pub(crate) fn start(
    driver: &WorkDriver,
    outbox: &Arc<Outbox>,
    turns: mpsc::UnboundedReceiver<EffectTurn>,
) -> Vec<DrivenWork> {
    let backlog = Arc::new(backlog::EffectBacklog(outbox.clone()));
    driver.watch(WorkKind::Effects, &backlog);
    vec![
        driver.drive(load::EffectLoading(outbox.clone())),
        driver.drive(lanes::EffectRetries(outbox.clone())),
        driver.drive(resume::EffectTurns { outbox: outbox.clone(), turns }),
        driver.drive(delivered::EffectDeletion(outbox.clone())),
        driver.drive(backlog::DeadLetterCount(backlog)),
    ]
}

/// Takes the effects of a command whose write is on its way. Returns a receiver for each
/// synchronous one.
pub(crate) fn take(
    outbox: &Arc<Outbox>,
    write: FollowUp,
    commit: &Commit,
) -> Vec<oneshot::Receiver<()>> {
    let FollowUp { source, fence, effects, synchronous, stops_steps, .. } = write;
    if stops_steps {
        outbox.note_withdrawal(fence.shard);
        stead_common::spawn(resume::withdraw(outbox.clone(), source.clone(), commit.clone()));
    }
    let mut receivers = Vec::with_capacity(synchronous.len());
    // In the order of the effects.
    let mut synchronous = synchronous.into_iter().peekable();
    let effects: Vec<_> = effects
        .into_iter()
        .map(|NewEffect { id, call }| {
            let waiting_command = synchronous.next_if_eq(&id).map(|_| {
                let (sender, receiver) = oneshot::channel();
                receivers.push(receiver);
                sender
            });
            PendingEffect { waiting_command, ..PendingEffect::new(source.clone(), fence, id, call) }
        })
        .collect();
    let Some(first) = effects.first().map(|effect| effect.id) else { return receivers };
    if outbox.is_stopped() {
        return receivers;
    }
    let mut state = outbox.state.lock();
    let journal = &source.journal;
    let has_room = state.has_room_for(journal, effects.len(), outbox.effects_max);
    let Some(shard) = state.shard(fence) else { return receivers };
    let skips = shard.loading.as_ref().is_some_and(|loading| loading.has_skipped(journal));
    // The limit on commands in hand bounds the effects that commands wait for.
    if shard.is_leaving || outbox.is_paused() || (!has_room || skips) && receivers.is_empty() {
        let loading = shard.loading.get_or_insert_with(|| ShardLoading::from(first));
        loading.skip(first, journal, Some(commit.clone()));
        if outbox.is_paused() && state.untried_steps.len() < WAITING_EFFECTS_MAX {
            let steps = effects.iter().filter(|effect| effect.call.result_to.is_some());
            state.untried_steps.extend(steps.map(|step| (step.id, fence.epoch)));
        }
        drop(state);
        outbox.signals.load.notify_one();
        return receivers;
    }
    for effect in &effects {
        state.remember(effect);
    }
    outbox.count_known(&state);
    let journal = source.journal.clone();
    let batch = EffectBatch { source, commit: Some(commit.clone()), effects };
    match state.shards.get_mut(&fence.shard).and_then(|shard| shard.loading.as_mut()) {
        // Older effects come first.
        Some(loading) if loading.has_unread(&journal) => {
            loading.hold(batch);
            drop(state);
            outbox.signals.load.notify_one();
        }
        Some(_) | None => lanes::enqueue(outbox, &mut state, batch),
    }
    receivers
}

/// Delivers a dead letter after all. The store knows already.
pub(crate) fn revive(outbox: &Arc<Outbox>, row: OutboxRow, fence: Fence) {
    // All effects are read when the pause ends.
    if outbox.is_paused() {
        return;
    }
    let mut effect = PendingEffect::read(row, fence);
    effect.was_dead_letter = true;
    // An operator begins a new chain, or one that was too long could never continue.
    effect.call.hops = effect.call.hops.min(1);
    let mut state = outbox.state.lock();
    let is_new = state.remember(&effect);
    outbox.count_known(&state);
    if is_new && !outbox.is_stopped() {
        lanes::enqueue(outbox, &mut state, EffectBatch::of(effect));
    }
}
