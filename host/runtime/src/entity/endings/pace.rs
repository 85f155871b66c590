//! Shares the node between commands and retention.
//!
//! Retention rests between its steps, unless it only keeps up with what commands cause. Ending an entity costs more than
//! creating one, so that is not enough: while retention is behind, such commands get their responses no faster than it works.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Semaphore;

use crate::limits::{
    ENDING_DELAY_MAX, ENDINGS_AHEAD_MAX, RETENTION_CREDIT_MAX, RETENTION_REST,
    RETENTION_REST_BEHIND, RETENTION_REST_MAX, TASKS_PER_ENDING,
};
use stead_common::clock::{self, Instant};
use stead_common::{Seq, shrunk};
use stead_journal::{EntityWrite, TaskKey, TaskKind, TaskUpdate};
use stead_registry::kind::ending::NEVER_MS;

#[derive(Default)]
pub(crate) struct RetentionPace {
    /// So many tasks may be done without a rest, because commands have lately caused as many.
    credit: AtomicUsize,
    /// None unless retention is behind.
    throttle: Mutex<Option<Throttle>>,
}

#[derive(Clone)]
struct Throttle {
    /// A permit for each ending that commands may cause. Steps add them.
    room: Arc<Semaphore>,
    /// Each step moves this on, so one that hangs holds no command up for long.
    until: Instant,
}

/// Whether a write deletes its entity, or begins one that will expire. A renewal only moves a task.
fn causes_ending(write: &EntityWrite) -> bool {
    let is_first = |task: &TaskUpdate| write.after == Seq::ZERO || task.detail.is_empty();
    let mut due = write.tasks.iter().filter(|it| it.due_ms.is_some_and(|ms| ms < NEVER_MS));
    due.any(|it| it.key.kind == TaskKind::Purge || it.key == TaskKey::EXPIRE && is_first(it))
}

impl RetentionPace {
    /// Notes the tasks of a command. Returns whether its response has to pass [`Self::delay`].
    pub(in crate::entity) fn note(&self, write: &EntityWrite) -> bool {
        // A task may lead to another one, as an expiry does to a purge.
        let more = |credit| Some(RETENTION_CREDIT_MAX.min(credit + 2 * write.tasks.len()));
        let _ = self.credit.fetch_update(Relaxed, Relaxed, more);
        causes_ending(write)
    }

    /// Returns when retention has room for another ending, and whether that took a wait. The command has taken effect,
    /// so it keeps half of the time until its deadline.
    pub(in crate::entity) async fn delay(&self, deadline: Instant) -> bool {
        let (throttle, now) = (self.throttle.lock().clone(), clock::now());
        let Some(Throttle { room, until }) = throttle.filter(|it| now < it.until) else {
            return false;
        };
        if room.try_acquire().map(|permit| permit.forget()).is_ok() {
            return false;
        }
        let until = until.min(now + deadline.saturating_duration_since(now) / 2);
        if let Ok(Ok(permit)) = tokio::time::timeout_at(until, room.acquire()).await {
            permit.forget();
        }
        true
    }

    /// Notes a step that has done so many tasks. Returns how long retention should rest for the sake of commands.
    pub(crate) fn stepped(&self, done: usize, took: Duration, is_behind: bool) -> Duration {
        let less = |credit: usize| Some(credit.saturating_sub(done));
        let credit = self.credit.fetch_update(Relaxed, Relaxed, less).unwrap_or(0);
        let of_backlog = done.saturating_sub(credit) as f64 / done.max(1) as f64;
        let times = match is_behind {
            true if self.make_room(done.div_ceil(TASKS_PER_ENDING)) => 0,
            true => RETENTION_REST_BEHIND,
            false => {
                self.release();
                RETENTION_REST
            }
        };
        (took * times).mul_f64(of_backlog).min(RETENTION_REST_MAX)
    }

    /// Returns whether commands were running out of room.
    fn make_room(&self, endings: usize) -> bool {
        let (mut throttle, most) = (self.throttle.lock(), shrunk!(ENDINGS_AHEAD_MAX, 1));
        let room = throttle.take().map_or_else(|| Arc::new(Semaphore::new(most)), |it| it.room);
        let left = room.available_permits();
        room.add_permits(endings.min(most.saturating_sub(left)));
        *throttle = Some(Throttle { room, until: clock::now() + ENDING_DELAY_MAX });
        2 * left < most
    }

    /// No command waits any longer.
    pub(crate) fn release(&self) {
        if let Some(throttle) = self.throttle.lock().take() {
            throttle.room.close();
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use futures_util::future::join_all;

    use super::*;
    use stead_common::{Address, Fence};
    use stead_registry::kind::ending::{self, Expiry};

    const STEP: Duration = Duration::from_millis(100);

    fn far() -> Instant {
        clock::now() + 10 * ENDING_DELAY_MAX
    }

    /// How many commands pass without a wait, up to twice the most that a throttle lets through.
    fn passing(pace: &RetentionPace) -> usize {
        let passes = |_: &usize| pace.delay(far()).now_or_never() == Some(false);
        (0..2 * ENDINGS_AHEAD_MAX).take_while(passes).count()
    }

    fn write(after: u64, task: TaskUpdate) -> EntityWrite {
        let plain = EntityWrite::new(Address::new("j", "a"), Fence::default(), Seq(after), 1);
        EntityWrite { tasks: vec![task], ..plain }
    }

    #[test]
    fn only_deletions_and_new_entities_that_expire_cause_endings() {
        let own = || Expiry::After(STEP).task(1);
        for (after, task, expected) in [
            (0, own(), true),
            (7, ending::task(TaskKey::EXPIRE, Some(5)), true),
            (7, ending::task(ending::purge(Seq(8)), Some(5)), true),
            (7, own(), false),
            (0, Expiry::Never.task(1), false),
            (7, ending::task(TaskKey::EXPIRE, None), false),
            (0, ending::task(TaskKey::TRIM, Some(5)), false),
        ] {
            let write = write(after, task);
            assert_eq!(causes_ending(&write), expected, "{write:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn while_retention_is_behind_commands_cause_no_more_than_it_does() {
        let pace = RetentionPace::default();
        assert_eq!(passing(&pace), 2 * ENDINGS_AHEAD_MAX);
        for _ in 0..3 {
            pace.stepped(ENDINGS_AHEAD_MAX * TASKS_PER_ENDING, STEP, true);
        }
        assert_eq!(passing(&pace), ENDINGS_AHEAD_MAX);
        pace.stepped(10 * TASKS_PER_ENDING, STEP, true);
        assert_eq!(passing(&pace), 10);

        let mut waiting = Box::pin(join_all((0..5).map(|_| pace.delay(far()))));
        assert_eq!((&mut waiting).now_or_never(), None);
        pace.stepped(1, STEP, false);
        assert_eq!(waiting.now_or_never(), Some(vec![true; 5]));
        assert_eq!(passing(&pace), 2 * ENDINGS_AHEAD_MAX);
    }

    #[tokio::test(start_paused = true)]
    async fn a_delay_ends_before_the_deadline_and_when_retention_hangs() {
        let (pace, began) = (RetentionPace::default(), clock::now());
        pace.stepped(1, STEP, true);
        passing(&pace);
        assert!(pace.delay(began + STEP).await);
        assert_eq!(began.elapsed(), STEP / 2);
        assert!(pace.delay(far()).await);
        assert_eq!(began.elapsed(), ENDING_DELAY_MAX);
        assert_eq!(passing(&pace), 2 * ENDINGS_AHEAD_MAX);
    }

    #[tokio::test(start_paused = true)]
    async fn retention_rests_less_the_more_it_is_needed() {
        let pace = RetentionPace::default();
        assert_eq!(pace.stepped(2, STEP, false), STEP * RETENTION_REST);
        pace.note(&write(0, ending::task(TaskKey::TRIM, Some(5))));
        assert_eq!(pace.stepped(2, STEP, false), Duration::ZERO);
        assert_eq!(pace.stepped(2, STEP, true), STEP * RETENTION_REST_BEHIND);
        passing(&pace);
        assert_eq!(pace.stepped(2, STEP, true), Duration::ZERO);
    }
}
