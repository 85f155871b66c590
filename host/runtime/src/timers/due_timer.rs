//! The command of a timer that is due, made within its turn, and what becomes of the timer afterwards.

use std::sync::Arc;

use crate::entity::ids::Ids;
use crate::limits;
use crate::request::{Request, SentBy};
use stead_common::telemetry::{Metrics, ResultLabels};
use stead_common::{Address, CallChain, Status, clock, trace};
use stead_journal::{DueTimer, Journal, StoredTimer, TimerRow, TimerUpdate};
use stead_registry::Service;
use stead_registry::calendar::PLANNED;
use stead_registry::kind::timer;

/// The metadata in which the handler finds the timer's name.
const TIMER: &str = "stead-timer";

/// None if the timer was set again or cancelled.
pub(crate) async fn request(
    service: &Arc<Service>,
    due: &DueTimer,
    journal: &Journal,
    ids: &Ids,
    metrics: &Metrics,
) -> Result<Option<Request>, Status> {
    let row = match journal.timer(&due.address, &due.name).await {
        Ok(Some(row)) if is_same(&row, due) || timer::has_run(&row.timer, due) => row,
        Ok(_) => return Ok(None),
        Err(error) => {
            tracing::error!(address = %due.address, %error, "cannot read a timer");
            return Err(Status::unavailable("the journal cannot be read; the timer fires later"));
        }
    };
    let Some(method) = service.methods.get(row.timer.method.as_str()) else {
        let path = format!("{}/{}", service.name, row.timer.method);
        return Err(Status::unimplemented(format!("{path} is not deployed")));
    };
    let mut metadata = vec![(TIMER.to_owned(), row.name.clone())];
    // A newer node may have set it in a zone that this one does not know.
    if let Some(calendar) = timer::calendar(&row.timer).map_err(Status::unimplemented)? {
        let planned_ms = timer::planned_ms(&row.timer, &calendar, clock::unix_ms());
        metadata.push((PLANNED.to_owned(), planned_ms.to_string()));
    }
    let late_ms = clock::unix_ms().saturating_sub(due.due_ms);
    metrics.timer_late_seconds.observe(late_ms as f64 / 1_000.0);
    metrics.timers.get_or_create(&ResultLabels { result: "fired" }).inc();
    let payload = row.timer.payload.clone();
    let set_by = row.timer.trace.and_then(|bytes| trace::context_from(&bytes));
    // A timer may be set for a time that has passed long ago.
    let set_ms = due.token.origin().map_or(0, |origin| origin.set_ms);
    Ok(Some(Request {
        chain: CallChain::default().with_origin(first_due_ms(&row.timer, due.due_ms).max(set_ms)),
        metadata,
        deadline: clock::now() + limits::TIMER_DEADLINE,
        request_id: format!("timer-{}", ids.command_id()).into(),
        trace: trace::tracer()
            .map(|tracer| tracer.begin(set_by.into_iter().collect()))
            .unwrap_or_default(),
        sent_by: SentBy::Timer(Arc::new(row)),
        ..Request::new(service.clone(), method.clone(), payload)
    }))
}

/// A retry is no new work. But the run of a repeating timer also stands for the later times that it has missed.
fn first_due_ms(stored: &StoredTimer, due_ms: u64) -> u64 {
    let repeats = stored.every_ms.is_some() || stored.calendar.is_some();
    if repeats { due_ms } else { timer::scheduled_ms(stored).min(due_ms) }
}

/// Whether the row is still the timer that was due, and not a later one of the same name.
pub(crate) fn is_same(row: &TimerRow, due: &DueTimer) -> bool {
    row.timer.token == due.token && row.timer.due_ms == due.due_ms
}

/// Cancels the timer whose command this is, or sets it for its next time. None for any other command.
pub(crate) fn after_firing(request: &Request, now_ms: u64, ids: &Ids) -> Option<TimerUpdate> {
    let SentBy::Timer(row) = &request.sent_by else { return None };
    let mut again = match row.timer.every_ms {
        Some(every_ms) => Some(timer::repeated(&row.timer, every_ms, now_ms)),
        None => planned_ms(request)
            .and_then(|planned_ms| timer::next_of_calendar(&row.timer, planned_ms, now_ms)),
    };
    if let Some(again) = &mut again {
        // Entries in memory of the timer that fired must not match this one.
        again.token.mark(ids.random());
    }
    Some(TimerUpdate { name: row.name.clone(), set: again })
}

/// What the handler was told. The next time follows this one, so none is lost while the command waits.
fn planned_ms(request: &Request) -> Option<u64> {
    let (_, planned_ms) = request.metadata.iter().find(|(name, _)| name == PLANNED)?;
    planned_ms.parse().ok()
}

/// Returns whether the rejection is for good, so that the timer has fired.
pub(crate) fn report_rejection(
    request: &Request,
    address: &Address,
    timer: &str,
    status: &Status,
) -> bool {
    let has_fired = !status.may_pass();
    let fate = if has_fired { "was rejected" } else { "failed, and fires again" };
    let line = format!("the timer {timer:?} {fate}: {status}\n");
    request.add_output(address.id.as_str(), Some(line));
    if has_fired {
        tracing::warn!(
            %address, timer, method = &*request.method.name, %status,
            request_id = &*request.request_id, "the command of a timer was rejected"
        );
    }
    has_fired
}

#[cfg(test)]
mod tests {
    use super::*;
    use stead_journal::TimerOrigin;

    #[test]
    fn a_failed_timer_keeps_its_age_unless_it_repeats() {
        let token = TimerOrigin::until(2_000, 1_000).token(0);
        let put_off = StoredTimer { due_ms: 9_000, token, ..StoredTimer::default() };
        assert_eq!(first_due_ms(&put_off, 9_000), 2_000);
        assert_eq!(first_due_ms(&StoredTimer { every_ms: Some(1_000), ..put_off }, 9_000), 9_000);
    }
}
