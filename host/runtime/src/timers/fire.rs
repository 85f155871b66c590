//! One timer that is due.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;

use crate::entity::commands::Commands;
use crate::entity::endings::expiry;
use crate::entity::store_errors::unreadable;
use crate::limiter::LimitPermit;
use crate::limits;
use crate::request::{CallError, Request, SentBy};
use crate::schedules::{ScheduleStep, Schedules, is_schedule};
use crate::timers::due_timer;
use crate::timers::queue::{TimerClaim, TimerEntry, TimerQueue};
use stead_common::failure_rule::retry_pause;
use stead_common::telemetry::ResultLabels;
use stead_common::{Fence, Status, clock};
use stead_journal::{AttemptError, DueTimer, ShardChange, ShardWrite};
use stead_registry::kind::timer::has_run;
use stead_registry::{Kind, Service};

pub(super) async fn fire(
    commands: &Commands,
    schedules: &Arc<Schedules>,
    queue: &TimerQueue,
    entry: TimerEntry,
) {
    let TimerEntry { failures, timer, .. } = entry;
    let Some(epoch) = commands.runner.owned_shards.epoch(timer.shard) else { return };
    let fence = Fence { shard: timer.shard, epoch };
    let (journal, registry) = (&commands.runner.journal, &commands.runner.registry);
    if expiry::precedes(journal, registry, &timer).await.unwrap_or(false) {
        return again(queue, timer, failures + 1);
    }
    let service = registry.live().by_journal(&timer.address.journal).cloned();
    let limited = service.filter(|service| has_limited_timers(service));
    // Until this entry's run or failure is stored, another entry of the timer would use up a permit in vain.
    let claim = limited.as_ref().map(|_| TimerClaim::take(queue, &timer));
    if matches!(claim, Some(None)) {
        return again(queue, timer, failures + 1);
    }
    let deadline = clock::now() + limits::TIMER_DEADLINE;
    let fired = async {
        match is_schedule(&timer.address) {
            true => schedules.take(&timer.address, ScheduleStep::Due(timer.clone())).await,
            false => {
                let permit = match &limited {
                    Some(service) => Box::pin(permit(commands, service, &timer)).await?,
                    None => None,
                };
                let fired = commands.fire(&timer, deadline).await;
                if let (Some(permit), Err(CallError::Status(status))) = (permit, &fired) {
                    permit.failed(status);
                }
                fired
            }
        }
    };
    // The timer is stored, so its panic would stop one owner of the shard after the other.
    let fired = AssertUnwindSafe(fired).catch_unwind().await;
    match fired
        .unwrap_or_else(|_| Err(Status::internal("the host failed; its log says why").into()))
    {
        Ok(()) => {}
        // The shard's next owner finds the timer in the store.
        Err(CallError::NotHere) if !commands.serves(fence) => {}
        Err(CallError::NotHere) => again(queue, timer, failures + 1),
        Err(CallError::Status(status)) => {
            failed(commands, queue, fence, timer, failures, &status).await;
        }
    }
}

/// The timers of a workflow name its START method, but they start nothing.
fn has_limited_timers(service: &Service) -> bool {
    service.kind != Kind::Workflow && service.methods.values().any(|method| method.limit.is_some())
}

/// Counts the timer against the limit of its method. At the limit it fails, because only then does its entity's expiry
/// wait for it.
async fn permit(
    commands: &Commands,
    service: &Arc<Service>,
    due: &DueTimer,
) -> Result<Option<LimitPermit>, Status> {
    // The write that sets the timer may be on its way.
    if let Some(write) = commands.residents.find(&due.address).and_then(|it| it.pending_write()) {
        write.ended().await;
    }
    let row = commands.runner.journal.timer(&due.address, &due.name).await.map_err(unreadable)?;
    let Some(row) = row.filter(|row| due_timer::is_same(row, due) || has_run(&row.timer, due))
    else {
        return Ok(None);
    };
    let method = service.methods.get(row.timer.method.as_str()).filter(|it| it.limit.is_some());
    let Some(method) = method else { return Ok(None) };
    let request = Request::new(service.clone(), method.clone(), row.timer.payload.clone());
    commands.limiter.admit(&Request { sent_by: SentBy::Timer(Arc::new(row)), ..request }).await
}

/// Fires the timer later, without telling the store.
fn again(queue: &TimerQueue, timer: DueTimer, failures: u32) {
    queue.push(TimerEntry::after(pause(failures, None), failures, timer));
}

/// Stores that the timer failed, and is due later.
async fn failed(
    commands: &Commands,
    queue: &TimerQueue,
    fence: Fence,
    timer: DueTimer,
    failures: u32,
    status: &Status,
) {
    let runner = &commands.runner;
    runner.metrics.timers.get_or_create(&ResultLabels { result: "failed" }).inc();
    let row = match runner.journal.timer(&timer.address, &timer.name).await {
        Ok(Some(row)) if due_timer::is_same(&row, &timer) => row,
        Ok(_) => return,
        Err(_) => return again(queue, timer, failures + 1),
    };
    let tries = row.tries + 1;
    tracing::warn!(
        address = %timer.address, timer = timer.name, method = row.timer.method, tries, %status,
        "a timer failed; it fires again later"
    );
    let wait = pause(tries, status.retry_after());
    let due_ms = clock::unix_ms() + wait.as_millis() as u64;
    let DueTimer { address, name, token, .. } = timer.clone();
    let error = AttemptError::of(status);
    let change = ShardChange::TimerLater { address, name, token, due_ms, tries, error };
    match runner.journal.shard_write(ShardWrite { fence, change }).wait().await {
        Ok(()) if clock::stands_still() => {
            queue.push(TimerEntry::new(DueTimer { due_ms, ..timer }))
        }
        Ok(()) => queue.push(TimerEntry::after(wait, tries, DueTimer { due_ms, ..timer })),
        Err(_) if commands.serves(fence) => again(queue, timer, failures + 1),
        Err(_) => {}
    }
}

fn pause(failures: u32, asked: Option<Duration>) -> Duration {
    retry_pause(failures.max(1), limits::TIMER_BACKOFF_MIN, limits::TIMER_BACKOFF_MAX, asked)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failing_timers_wait_twice_as_long_each_time_up_to_the_limit() {
        for (failures, ms) in
            [(1, 200), (3, 800), (u32::MAX, limits::TIMER_BACKOFF_MAX.as_millis())]
        {
            assert!((ms / 2..=ms).contains(&pause(failures, None).as_millis()));
        }
    }
}
