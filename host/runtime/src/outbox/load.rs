//! From the store into memory: effects of shards that this node has gained, and those that had no
//! room.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use crate::driver::{NextStep, ShardWork, StopStage, WorkError, WorkKind, WorkStep};
use crate::limits;
use crate::outbox::effect::{EffectBatch, PendingEffect};
use crate::outbox::lanes::enqueue;
use crate::outbox::memory::{Outbox, State};
use crate::outbox::shard::ShardLoading;
use stead_common::{Epoch, Fence, JournalName, Shard, clock};
use stead_journal::{Commit, EffectId, OutboxRow, ShardEvent, StoreError};

pub(super) struct EffectLoading(pub(super) Arc<Outbox>);

impl ShardWork for EffectLoading {
    const KIND: WorkKind = WorkKind::Effects;
    const STOPS: StopStage = StopStage::WithCommands;
    const FAILURE: &'static str = "cannot read which effects wait; trying again";

    fn longest_backoff() -> Duration {
        limits::OUTBOX_RETRY_AFTER
    }

    async fn step(&mut self, step: &WorkStep) -> Result<NextStep, WorkError> {
        let outbox = &self.0;
        follow(outbox, &step.changes);
        end_waits(outbox, &step.changes);
        make_room(outbox);
        while let Some((fences, after)) = next_page(outbox) {
            load(outbox, &fences, after).await?;
        }
        let has_more = outbox.state.lock().shards.values().any(|shard| shard.has_more());
        Ok(if has_more { NextStep::After(limits::OUTBOX_LOOKS_EVERY) } else { NextStep::WhenWoken })
    }

    async fn woken(&mut self) {
        tokio::select! {
            () = self.0.signals.load.notified() => {}
            // Effects that were released may be released again at once.
            () = self.0.signals.released.notified() => {
                _ = tokio::time::timeout(limits::OUTBOX_LOOKS_EVERY, self.0.signals.load.notified()).await;
            }
        }
    }
}

fn follow(outbox: &Outbox, events: &[ShardEvent]) {
    let mut gained = Vec::new();
    let mut state = outbox.state.lock();
    for event in events {
        match *event {
            ShardEvent::Gained(fence) => {
                gained.push(fence);
                if let Some(shard) = state.shard(fence) {
                    shard.is_leaving = false;
                }
            }
            ShardEvent::Lost(fence) => {
                let shard = state.shards.get_mut(&fence.shard);
                if let Some(shard) = shard.filter(|shard| shard.epoch == fence.epoch) {
                    shard.is_leaving = true;
                    // Commands must not wait for what is not begun here.
                    let held = shard.loading.as_mut().map(ShardLoading::skip_held);
                    state.remove_all(held.unwrap_or_default());
                }
            }
        }
    }
    outbox.count_known(&state);
    if !gained.is_empty() {
        let runner = &outbox.commands.runner;
        let (crashes, journal) = (runner.crashes.clone(), runner.journal.clone());
        stead_common::spawn(
            async move { crashes.stuck.read_dead_letters(&journal, &gained).await },
        );
    }
}

/// The next owner of a shard queues its effects for their limits.
fn end_waits(outbox: &Outbox, events: &[ShardEvent]) {
    if events.iter().any(|event| matches!(event, ShardEvent::Lost(_))) {
        let state = outbox.state.lock();
        let lost = state.waiting.iter().filter(|(_, it)| !outbox.commands.serves(it.fence));
        let lost: Vec<_> = lost.map(|(id, _)| *id).collect();
        drop(state);
        outbox.release_waiting(&lost);
    }
}

/// Takes up released effects again. If there is no room to read on, leaves to the store what is held:
/// it must not take the room that is needed to read what comes before it.
fn make_room(outbox: &Outbox) {
    let mut state = outbox.state.lock();
    let is_full = !has_room_for_page(&state, outbox.effects_max);
    let full = state.types_without_room(page_size(outbox.effects_max), outbox.effects_max);
    let mut held = Vec::new();
    for shard in state.shards.values_mut().filter(|shard| !shard.is_leaving) {
        if let Some(loading) = &mut shard.loading
            && (is_full || !loading.is_worthwhile(|journal| !full.contains(journal)))
        {
            held.extend(loading.skip_held());
        }
        shard.reload_released();
    }
    state.remove_all(held);
    outbox.count_known(&state);
}

/// The shards to read a page of, all after the same effect; none if there is nothing to read, or no
/// room.
fn next_page(outbox: &Outbox) -> Option<(Vec<Fence>, Option<EffectId>)> {
    let state = outbox.state.lock();
    if !has_room_for_page(&state, outbox.effects_max) {
        return None;
    }
    let has_room = |journal: &JournalName| {
        state.has_room_for(journal, page_size(outbox.effects_max), outbox.effects_max)
    };
    let loading = || {
        let shards = state.shards.iter().filter(|(_, effects)| !effects.is_leaving);
        shards.filter_map(|(&shard, effects)| {
            let fence = Fence { shard, epoch: effects.epoch };
            let loading = effects.loading.as_ref()?;
            loading.is_worthwhile(has_room).then_some((fence, loading.after))
        })
    };
    let after = loading().map(|(_, after)| after).min()?;
    let fences = loading().filter(|(_, other)| *other == after).map(|(fence, _)| fence);
    Some((fences.collect(), after))
}

fn has_room_for_page(state: &State, effects_max: usize) -> bool {
    state.has_room(effects_max) && state.known.len() + page_size(effects_max) <= effects_max
}

fn page_size(effects_max: usize) -> usize {
    limits::EFFECTS_LOADED_AT_ONCE_MAX.min(effects_max.div_ceil(2))
}

/// Reads a page.
async fn load(
    outbox: &Arc<Outbox>,
    fences: &[Fence],
    after: Option<EffectId>,
) -> Result<(), StoreError> {
    outbox.state.lock().forgotten = Some(Default::default());
    let shards: Vec<Shard> = fences.iter().map(|fence| fence.shard).collect();
    let journal = &outbox.commands.runner.journal;
    let rows = match journal.outbox(&shards, after, page_size(outbox.effects_max)).await {
        Ok(rows) => rows,
        Err(error) => {
            outbox.state.lock().forgotten = None;
            return Err(error);
        }
    };
    for commit in take_page(outbox, fences, rows) {
        // If it was not stored, there is nothing to read.
        let _ = commit.wait().await;
    }
    Ok(())
}

/// Takes a page into memory. Returns the writes that must have ended before the next one is read.
fn take_page(outbox: &Arc<Outbox>, fences: &[Fence], rows: Vec<OutboxRow>) -> Vec<Commit> {
    let mut state = outbox.state.lock();
    let forgotten = state.forgotten.take().unwrap_or_default();
    // A page that was read under an epoch says nothing about the next one.
    let present: HashMap<Shard, Epoch> = fences
        .iter()
        .filter(|fence| state.shards.get(&fence.shard).is_some_and(|s| s.epoch == fence.epoch))
        .map(|fence| (fence.shard, fence.epoch))
        .collect();
    let last = rows.last().map(|row| row.id);
    for row in rows {
        let Some(&epoch) = present.get(&row.shard) else { continue };
        let waits = state.waiting.get(&row.id).is_some_and(|it| it.fence.epoch == epoch);
        if waits || state.epoch_of(row.id) == Some(epoch) || forgotten.contains(&(row.id, epoch)) {
            continue;
        }
        let journal = &row.source.journal;
        let has_room = state.has_room_for(journal, 1, outbox.effects_max);
        let loading = state.shards.get_mut(&row.shard).and_then(|shard| shard.loading.as_mut());
        if let Some(loading) = loading
            && (!has_room || loading.has_skipped(journal))
        {
            loading.skip(row.id, journal, None);
            continue;
        }
        add(outbox, &mut state, row, epoch);
    }
    outbox.count_known(&state);
    let Some(last) = last else { return finish(outbox, &mut state, present.keys()) };
    let mut in_vain = Vec::new();
    for shard in present.keys() {
        if let Some(loading) = state.shards.get_mut(shard).and_then(|s| s.loading.as_mut()) {
            loading.after = Some(last);
            if loading.is_in_vain() {
                in_vain.push(*shard);
            }
        }
    }
    finish(outbox, &mut state, in_vain.iter())
}

fn add(outbox: &Arc<Outbox>, state: &mut State, row: OutboxRow, epoch: Epoch) {
    let fence = Fence { shard: row.shard, epoch };
    let wait = Duration::from_millis(row.due_ms.saturating_sub(clock::unix_ms()));
    outbox.commands.runner.crashes.stuck.read_effect(&row, fence);
    // Any other time beyond the longest backoff is from a clock that was ahead.
    let is_asked_for = row.error.kind == stead_journal::FailureKind::RetryAfter;
    let longest = if is_asked_for { limits::RETRY_AFTER_MAX } else { limits::EFFECT_BACKOFF_MAX };
    let mut effect = PendingEffect::read(row, fence);
    effect.is_new = state.untried_steps.remove(&(effect.id, epoch));
    outbox.join_line(&mut effect);
    state.remember(&effect);
    if wait.is_zero() {
        return enqueue(outbox, state, EffectBatch::of(effect));
    }
    let at = clock::now() + wait.min(longest);
    state.retries.insert((at, effect.id), effect);
    outbox.signals.retry.notify_one();
}

/// Everything of these shards was read, except for effects that had no room meanwhile. Returns the
/// writes with such effects.
fn finish<'a>(
    outbox: &Arc<Outbox>,
    state: &mut State,
    shards: impl Iterator<Item = &'a Shard>,
) -> Vec<Commit> {
    let mut commits = Vec::new();
    for shard in shards {
        let Some(effects) = state.shards.get_mut(shard) else { continue };
        let Some(mut loading) = effects.loading.take() else { continue };
        let ready = match loading.rewind() {
            Some(on_their_way) => {
                commits.extend(on_their_way);
                let ready = loading.take_ready();
                effects.loading = Some(loading);
                ready
            }
            None => loading.into_held(),
        };
        for batch in ready {
            enqueue(outbox, state, batch);
        }
    }
    commits
}
