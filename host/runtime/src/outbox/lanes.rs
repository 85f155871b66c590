//! The order in which effects begin.
//!
//! The effects of an entity begin in the order of its commands. A synchronous effect holds up those
//! after it. Effects for the same target are delivered one after the other, those for different
//! targets side by side. A failed effect waits for its next try separately, and delays no other.
//!
//! Effects for a method with a limit have no lane. They begin in the order of the limit's queue.
//!
//! The calls for a workflow keep their order in these two cases as well: see `workflow_lines`.
//!
//! The effects of a command that another function waits for, and that waits itself, are outside of
//! this order: otherwise two commands could wait for each other.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;

use crate::driver::{NextStep, ShardWork, StopStage, WorkError, WorkKind, WorkStep};
use crate::limits::LIMIT_SYNC_WAIT_MAX;
use crate::outbox::deliver::deliver;
use crate::outbox::effect::{EffectBatch, PendingEffect};
use crate::outbox::memory::{Outbox, State};
use stead_common::{Address, clock};
use stead_journal::{EffectId, StoredCall};
use stead_registry::{Kind, Method, SUBSCRIPTIONS_JOURNAL, Service};

/// Each effect may start a task, and a thousand of them at once would keep all other tasks waiting.
const STARTS_PER_YIELD: usize = 16;

/// Puts effects behind those of their source. They are known to the outbox already.
pub(super) fn enqueue(outbox: &Arc<Outbox>, state: &mut State, batch: EffectBatch) {
    if batch.is_nested() {
        tokio::spawn(start_batch(outbox.clone(), batch));
        return;
    }
    let address = batch.source.clone();
    let source = state.sources.entry(address.clone()).or_default();
    source.batches.push_back(batch);
    if !std::mem::replace(&mut source.is_starting, true) {
        tokio::spawn(start_batches(outbox.clone(), address));
    }
}

async fn start_batches(outbox: Arc<Outbox>, address: Address) {
    while let Some(batch) = next_batch(&outbox, &address) {
        start_batch(outbox.clone(), batch).await;
    }
}

fn next_batch(outbox: &Outbox, address: &Address) -> Option<EffectBatch> {
    let mut state = outbox.state.lock();
    let source = state.sources.get_mut(address)?;
    let batch = source.batches.pop_front();
    if batch.is_none() {
        source.is_starting = false;
        state.forget_if_idle(address);
    }
    batch
}

async fn start_batch(outbox: Arc<Outbox>, batch: EffectBatch) {
    if let Some(commit) = &batch.commit
        && commit.wait().await.is_err()
    {
        outbox.forget(batch.effects.iter().map(PendingEffect::to_ref));
        return;
    }
    let is_nested = batch.is_nested();
    for (number, mut effect) in (1..).zip(batch.effects) {
        if number % STARTS_PER_YIELD == 0 {
            tokio::task::yield_now().await;
        }
        let Some(command) = effect.waiting_command.take() else {
            start(&outbox, effect);
            continue;
        };
        let (tried, mut waited) = oneshot::channel();
        effect.waiting_command = Some(tried);
        if has_limit(&outbox, &effect.call) {
            let age =
                Duration::from_millis(clock::unix_ms().saturating_sub(effect.call.created_ms));
            let (id, patience) = (effect.id, LIMIT_SYNC_WAIT_MAX.saturating_sub(age));
            start(&outbox, effect);
            let is_late = tokio::time::timeout(patience, &mut waited).await.is_err();
            if is_late && !outbox.state.lock().waiting.contains_key(&id) {
                let _ = waited.await;
            }
        } else if is_nested {
            outbox.join_line(&mut effect);
            deliver(&outbox, effect).await;
        } else {
            start(&outbox, effect);
            // An error means that it stays in the outbox untried.
            let _ = waited.await;
        }
        // The command may have gone away.
        let _ = command.send(());
    }
}

fn has_limit(outbox: &Outbox, call: &StoredCall) -> bool {
    let live = outbox.commands.runner.registry.live();
    live.method(&call.service, &call.method).is_some_and(|(_, method)| method.limit.is_some())
}

/// Puts an effect behind those of its source for the same target.
pub(super) fn start(outbox: &Arc<Outbox>, mut effect: PendingEffect) {
    if outbox.is_stopped() {
        return;
    }
    outbox.join_line(&mut effect);
    let live = outbox.commands.runner.registry.live();
    let method = live.method(&effect.call.service, &effect.call.method);
    // The payload of a broker's message is no request yet.
    if let Some(limit) = method.and_then(|(_, method)| method.limit.as_deref())
        && effect.result.is_none()
        && effect.source.journal.as_str() != SUBSCRIPTIONS_JOURNAL
    {
        if effect.is_behind() {
            return outbox.wait_in_line(effect);
        }
        return outbox.wait_for_limit(effect, limit);
    }
    let Some(target) = target(method, &effect.call) else {
        let outbox = outbox.clone();
        tokio::spawn(async move { deliver(&outbox, effect).await });
        return;
    };
    let address = effect.source.clone();
    let mut state = outbox.state.lock();
    let source = state.sources.entry(address.clone()).or_default();
    if let Some(lane) = source.lanes.get_mut(&target) {
        lane.push_back(effect);
        return;
    }
    source.lanes.insert(target.clone(), [effect].into());
    drop(state);
    tokio::spawn(run_lane(outbox.clone(), address, target));
}

/// Effects for the same target must not overtake each other: an entity, or otherwise a service.
/// None for a workflow's step to an action: the workflow's code decides which steps run at once.
fn target(method: Option<(&Arc<Service>, &Arc<Method>)>, call: &StoredCall) -> Option<String> {
    if call.result_to.is_some() && method.is_some_and(|(service, _)| service.kind == Kind::Action) {
        return None;
    }
    let key = method.and_then(|(_, method)| method.key.as_ref()?.read(&call.payload).ok());
    Some(match key {
        Some(id) => format!("{}\0{}", call.service, id.as_str()),
        None => call.service.clone(),
    })
}

async fn run_lane(outbox: Arc<Outbox>, address: Address, target: String) {
    while let Some(effect) = next_in_lane(&outbox, &address, &target) {
        deliver(&outbox, effect).await;
    }
}

fn next_in_lane(outbox: &Outbox, address: &Address, target: &str) -> Option<PendingEffect> {
    let mut state = outbox.state.lock();
    let source = state.sources.get_mut(address)?;
    let effect = source.lanes.get_mut(target).and_then(|lane| lane.pop_front());
    if effect.is_none() {
        source.lanes.remove(target);
        state.forget_if_idle(address);
    }
    effect
}

/// Starts effects again whose time has come.
pub(super) struct EffectRetries(pub(super) Arc<Outbox>);

impl ShardWork for EffectRetries {
    const KIND: WorkKind = WorkKind::Effects;
    const STOPS: StopStage = StopStage::WithCommands;

    async fn step(&mut self, _: &WorkStep) -> Result<NextStep, WorkError> {
        // Who moves that clock calls `retry_now`.
        if clock::stands_still() {
            return Ok(NextStep::WhenWoken);
        }
        while let Some(effect) = next_retry(&self.0) {
            start(&self.0, effect);
        }
        let next = self.0.state.lock().retries.first_key_value().map(|(key, _)| key.0);
        Ok(next.map_or(NextStep::WhenWoken, |at| NextStep::After(at - clock::now())))
    }

    async fn woken(&mut self) {
        self.0.signals.retry.notified().await;
    }
}

/// Starts an effect again, if it waits after so many failed tries.
pub(crate) fn retry_now(outbox: &Arc<Outbox>, id: EffectId, tries: u32) {
    let is_it = |_: &_, effect: &mut PendingEffect| effect.id == id && effect.tries == tries;
    let found = outbox.state.lock().retries.extract_if(.., is_it).next();
    if let Some((_, effect)) = found {
        start(outbox, effect);
    }
}

fn next_retry(outbox: &Outbox) -> Option<PendingEffect> {
    let mut state = outbox.state.lock();
    let first = state.retries.first_entry()?;
    (first.key().0 <= clock::now()).then(|| first.remove())
}
