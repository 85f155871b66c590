//! Divides the processors among long calls: calls that outlive two ticks of the epoch clock.
//!
//! One processor is left to short calls. On the others, one long call runs at a time, and the rest
//! wait. The next is always a call of the service that has had the least processor time of late,
//! and within a service the call that has had the least itself. So endless loops of one service
//! hardly delay the calls of another. This is fair queueing, as in the schedulers of operating
//! systems, with a credit for services that were idle.
//!
//! The requests of one address at an HTTP handler together advance as fast as a single one.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::epoch_clock::EpochClock;
use crate::failure::Interrupt;
use crate::limits;
use crate::slow_services::SlowServices;

pub struct LongCalls {
    pub slow_services: SlowServices,
    pub epoch_clock: EpochClock,
    at_once: usize,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    running: usize,
    waiting: VecDeque<WaitingCall>,
    services: HashMap<Arc<str>, ServiceUse>,
    /// The processor time of the service that had its turn last.
    served: Duration,
}

/// The long calls of a service.
#[derive(Clone, Copy, Default)]
struct ServiceUse {
    processor_time: Duration,
    calls: usize,
    /// Those that keep a thread.
    threads: usize,
}

struct WaitingCall {
    service: Arc<str>,
    processor_time: Duration,
    turn: Arc<Notify>,
}

/// A call that is long, until it is dropped.
pub struct LongCall {
    long_calls: Arc<LongCalls>,
    service: Arc<str>,
    keeps_thread: bool,
    /// Within its service, the call's time counts so many times.
    pub weight: u32,
    processor_time: Duration,
    standing: Standing,
    turn: Arc<Notify>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Standing {
    New,
    Runs,
    /// It was put into the queue, and runs once it is no longer there.
    Queued,
}

impl LongCalls {
    pub fn new() -> Self {
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        Self::at_once(processors.saturating_sub(1).max(1))
    }

    fn at_once(at_once: usize) -> Self {
        Self {
            slow_services: SlowServices::new(at_once),
            epoch_clock: EpochClock::default(),
            at_once,
            state: Mutex::default(),
        }
    }

    /// `keeps_thread` is false for a call on a fiber, of which there may be any number.
    pub fn enter(
        self: &Arc<Self>,
        service: &Arc<str>,
        keeps_thread: bool,
    ) -> Result<LongCall, Interrupt> {
        let mut state = self.state.lock();
        let threads: usize = state.services.values().map(|service| service.threads).sum();
        let returning = state.served.saturating_sub(limits::LONG_CALL_CREDIT);
        let of_service = state.services.entry(service.clone()).or_default();
        let is_full = of_service.threads >= limits::LONG_CALLS_PER_SERVICE_MAX
            || threads >= limits::LONG_CALLS_MAX
                && of_service.threads >= limits::LONG_CALLS_GUARANTEED;
        if keeps_thread && is_full {
            return Err(Interrupt::TooManyLongCalls);
        }
        if of_service.calls == 0 {
            of_service.processor_time = of_service.processor_time.max(returning);
        }
        of_service.calls += 1;
        of_service.threads += usize::from(keeps_thread);
        Ok(LongCall {
            long_calls: self.clone(),
            service: service.clone(),
            keeps_thread,
            weight: 1,
            processor_time: Duration::ZERO,
            standing: Standing::New,
            turn: Arc::default(),
        })
    }
}

impl State {
    /// The waiting call whose turn is next.
    fn first(&self) -> Option<usize> {
        let had = |call: &WaitingCall| (self.had(&call.service), call.processor_time);
        (0..self.waiting.len()).min_by_key(|&at| had(&self.waiting[at]))
    }

    fn had(&self, service: &str) -> Duration {
        self.services.get(service).map_or(Duration::ZERO, |service| service.processor_time)
    }

    /// Gives a free processor to the next call.
    fn serve_next(&mut self) {
        if let Some(call) = self.first().and_then(|at| self.waiting.remove(at)) {
            self.served = self.served.max(self.had(&call.service));
            self.running += 1;
            call.turn.notify_one();
        }
    }
}

impl LongCall {
    /// Counts processor time that the call has had. True: the call goes on. False: it has to wait
    /// for its turn.
    pub fn goes_on(&mut self, had: Duration) -> bool {
        self.processor_time += had * self.weight;
        let mut state = self.long_calls.state.lock();
        if let Some(service) = state.services.get_mut(&self.service) {
            service.processor_time += had;
        }
        let runs = match self.standing {
            Standing::New => state.running < self.long_calls.at_once,
            Standing::Runs | Standing::Queued => !self.is_behind(&state),
        };
        if runs {
            // A service that ran alone owes nothing to one that comes later.
            state.served = state.served.max(state.had(&self.service));
            state.running += usize::from(self.standing == Standing::New);
            self.standing = Standing::Runs;
            return true;
        }
        let (service, processor_time) = (self.service.clone(), self.processor_time);
        let turn = self.turn.clone();
        state.waiting.push_back(WaitingCall { service, processor_time, turn });
        if self.standing != Standing::New {
            state.running -= 1;
            state.serve_next();
        }
        self.standing = Standing::Queued;
        false
    }

    /// Whether a waiting call should run in this one's place.
    fn is_behind(&self, state: &State) -> bool {
        let Some(first) = state.first().map(|at| &state.waiting[at]) else { return false };
        let (first_had, own) = match first.service == self.service {
            true => (first.processor_time, self.processor_time),
            false => (state.had(&first.service), state.had(&self.service)),
        };
        first_had + limits::LONG_CALL_LEAD <= own
    }

    /// Notified when the call's turn has come.
    pub fn turn(&self) -> Arc<Notify> {
        self.turn.clone()
    }
}

impl Drop for LongCall {
    fn drop(&mut self) {
        let mut state = self.long_calls.state.lock();
        let queued = state.waiting.iter().position(|call| Arc::ptr_eq(&call.turn, &self.turn));
        match (queued, self.standing) {
            (Some(at), _) => drop(state.waiting.remove(at)),
            (None, Standing::New) => {}
            (None, Standing::Runs | Standing::Queued) => {
                state.running -= 1;
                state.serve_next();
            }
        }
        if let Some(service) = state.services.get_mut(&self.service) {
            service.calls -= 1;
            service.threads -= usize::from(self.keeps_thread);
        }
        // A service that is forgotten comes back with the whole credit, as it would anyway.
        if state.services.len() > limits::THROTTLED_SUBJECTS_MAX {
            state.services.retain(|_, service| service.calls > 0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TICK: Duration = Duration::from_millis(2);

    fn long_calls() -> Arc<LongCalls> {
        Arc::new(LongCalls::at_once(1))
    }

    fn enter(long_calls: &Arc<LongCalls>, service: &str) -> LongCall {
        long_calls.enter(&service.into(), true).expect("there is room")
    }

    /// Lets the calls run in turn, and counts the ticks of each until the last one has had enough.
    fn ticks(calls: &mut [LongCall], last_needs: usize) -> Vec<usize> {
        let mut ticks = vec![0; calls.len()];
        while ticks[calls.len() - 1] < last_needs {
            for (call, ticks) in calls.iter_mut().zip(&mut ticks) {
                let waits = {
                    let state = call.long_calls.state.lock();
                    state.waiting.iter().any(|other| Arc::ptr_eq(&other.turn, &call.turn))
                };
                if !waits
                    && call.goes_on(if call.standing == Standing::New {
                        Duration::ZERO
                    } else {
                        TICK
                    })
                {
                    *ticks += 1;
                }
            }
        }
        ticks
    }

    #[test]
    fn a_call_runs_at_once_beside_many_loops_of_another_service() {
        let long_calls = long_calls();
        let mut calls: Vec<_> = (0..20).map(|_| enter(&long_calls, "loops")).collect();
        ticks(&mut calls, 100);
        calls.push(enter(&long_calls, "honest"));
        let ticks = ticks(&mut calls, 30);
        assert!(ticks[..20].iter().sum::<usize>() <= 6, "{ticks:?}");
    }

    #[test]
    fn a_service_that_ran_alone_does_not_wait_until_a_new_one_has_had_as_much() {
        let long_calls = long_calls();
        ticks(&mut [enter(&long_calls, "honest")], 10_000);
        let ticks = ticks(&mut [enter(&long_calls, "loop"), enter(&long_calls, "honest")], 5);
        assert!(TICK * ticks[0] as u32 <= 2 * limits::LONG_CALL_CREDIT, "{ticks:?}");
    }

    #[test]
    fn busy_services_get_equal_shares_however_many_calls_they_have() {
        let long_calls = long_calls();
        let mut calls: Vec<_> = (0..9).map(|_| enter(&long_calls, "many")).collect();
        calls.push(enter(&long_calls, "one"));
        let ticks = ticks(&mut calls, 1_000);
        let many: usize = ticks[..9].iter().sum();
        assert!((900..1_100).contains(&many), "{ticks:?}");
        assert!(ticks[..9].iter().all(|ticks| (90..130).contains(ticks)), "{ticks:?}");
    }

    #[test]
    fn many_requests_of_one_address_get_as_much_as_one_of_another() {
        let long_calls = long_calls();
        let mut calls: Vec<_> = (0..21).map(|_| enter(&long_calls, "site")).collect();
        for call in &mut calls[..20] {
            call.weight = 20;
        }
        ticks(&mut calls, 500);
        let many: Duration = calls[..20].iter().map(|call| call.processor_time / 20).sum();
        let all = long_calls.state.lock().had("site");
        assert_eq!(all, many + calls[20].processor_time);
        assert!(many < all * 3 / 5, "{many:?} of {all:?}");
    }

    #[test]
    fn a_waiting_call_that_goes_away_takes_no_turn() {
        let long_calls = long_calls();
        let (mut runs, mut gone, mut next) =
            (enter(&long_calls, "a"), enter(&long_calls, "b"), enter(&long_calls, "c"));
        assert!(runs.goes_on(Duration::ZERO));
        assert!(!gone.goes_on(Duration::ZERO) && !next.goes_on(Duration::ZERO));
        drop(gone);
        drop(runs);
        assert!(next.goes_on(TICK));
        drop(next);
        assert_eq!(long_calls.state.lock().running, 0);
    }

    #[test]
    fn a_service_that_has_all_the_threads_it_may_leaves_some_to_others() {
        let long_calls = long_calls();
        let all: Vec<_> =
            (0..limits::LONG_CALLS_PER_SERVICE_MAX).map(|_| enter(&long_calls, "a")).collect();
        assert!(matches!(long_calls.enter(&"a".into(), true), Err(Interrupt::TooManyLongCalls)));
        assert!(long_calls.enter(&"a".into(), false).is_ok(), "a fiber keeps no thread");
        enter(&long_calls, "b");
        drop(all);
        enter(&long_calls, "a");
    }
}
