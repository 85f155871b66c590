//! Ends calls that take too long, and lets the runtime's other tasks go on until then.
//!
//! wasmtime interrupts the guest at each tick of the epoch clock, every 2 ms, and calls
//! [`CallClock::tick`]:
//!
//! - The first tick of a call only starts the clock, so a short call never asks for the time.
//! - From the second tick on, the call is a *long call*. It would keep other tasks from its tokio
//!   worker, so it gives the worker away. An entity's call runs on the worker's own stack: it tells
//!   tokio that it blocks, and another thread takes over the worker. An action's call runs on a
//!   fiber, which can simply yield.
//! - Long calls take turns on the processors (`long_calls.rs`).
//! - An action that has waited for the host begins again as a short call.
//! - At the deadline, the call ends with an error. Only processor time counts: a guest is not to
//!   blame for a busy machine.
//! - An HTTP handler gets more time for a large body, which a framework parses in one go.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::Notify;
use wasmtime::UpdateDeadline;

use crate::failure::Interrupt;
use crate::limits;
use crate::long_calls::{LongCall, LongCalls};
use stead_common::clock;

/// Measures the call that runs in a store.
pub struct CallClock {
    pub deadline: Duration,
    /// The bytes of its request's body that an HTTP handler has received.
    pub body_bytes: usize,
    /// The running requests of the client's address at that handler.
    pub address_requests: usize,
    service: Arc<str>,
    ticks: u32,
    processor_time: Duration,
    shared: Arc<SharedClock>,
    long_calls: Arc<LongCalls>,
    /// Whether the calls of the store run on fibers.
    pub on_fiber: bool,
}

/// The part of a clock that is also used while the guest stands still.
#[derive(Default)]
struct SharedClock {
    /// What the thread's processor clock showed when the guest went on last, in nanoseconds. A fiber
    /// may go on on another thread.
    since: AtomicU64,
    long_call: Mutex<Option<LongCall>>,
    /// The fiber stands still in [`pause`].
    is_pausing: AtomicBool,
    /// The fiber has waited for the host since the last tick.
    has_waited: AtomicBool,
}

/// Notices when a call on a fiber waits for the host.
pub struct WaitWatcher(Arc<SharedClock>);

impl WaitWatcher {
    /// A long call that waits gives up its turn, because it may wait for long, or for another long call.
    pub async fn run<T>(self, call: impl Future<Output = T>) -> T {
        let mut call = pin!(call);
        poll_fn(|cx| {
            let polled = call.as_mut().poll(cx);
            if polled.is_pending() && !self.0.is_pausing.load(Ordering::Relaxed) {
                *self.0.long_call.lock() = None;
                self.0.has_waited.store(true, Ordering::Relaxed);
            }
            polled
        })
        .await
    }
}

impl CallClock {
    pub fn new(deadline: Duration, service: Arc<str>, long_calls: Arc<LongCalls>) -> Self {
        Self {
            deadline: deadline.min(limits::GUEST_DEADLINE_MAX),
            body_bytes: 0,
            address_requests: 1,
            service,
            ticks: 0,
            processor_time: Duration::ZERO,
            shared: Arc::default(),
            long_calls,
            on_fiber: false,
        }
    }

    pub fn begin(&mut self) {
        self.long_calls.epoch_clock.keep_ticking();
        self.ticks = 0;
        self.processor_time = Duration::ZERO;
    }

    pub fn end(&mut self) {
        if self.was_long() {
            *self.shared.long_call.lock() = None;
        }
    }

    /// The guest has its whole deadline again. A long call stays one, so it goes on yielding.
    pub fn extend(&mut self) {
        self.processor_time = Duration::ZERO;
    }

    pub fn watcher(&self) -> WaitWatcher {
        WaitWatcher(self.shared.clone())
    }

    /// Whether the guest has run across a tick since it last waited.
    pub fn has_ticked(&self) -> bool {
        self.ticks > 0
    }

    /// Whether the last call was a long one.
    pub fn was_long(&self) -> bool {
        self.ticks > 1
    }

    /// wasmtime calls this at each tick, on the guest's stack. The guest goes on when it returns.
    pub fn tick(&mut self) -> Result<UpdateDeadline, Interrupt> {
        if self.shared.has_waited.swap(false, Ordering::Relaxed) {
            self.begin();
        }
        self.long_calls.epoch_clock.keep_ticking();
        self.ticks = self.ticks.saturating_add(1);
        let now = nanos();
        let before = self.shared.since.swap(now, Ordering::Relaxed);
        if self.ticks == 1 {
            return Ok(UpdateDeadline::Continue(1));
        }
        let had = Duration::from_nanos(now.saturating_sub(before));
        self.processor_time += had;
        if self.processor_time >= self.deadline + self.time_for_body() {
            return Err(Interrupt::Deadline);
        }
        // A thread outside of the runtime keeps no other task waiting.
        if !self.on_fiber && !on_worker() {
            return Ok(UpdateDeadline::Continue(1));
        }
        let mut long_call = self.shared.long_call.lock();
        let call = match &mut *long_call {
            Some(call) => call,
            None => {
                self.long_calls.slow_services.became_long(&self.service, self.processor_time);
                let call = self.long_calls.enter(&self.service, !self.on_fiber)?;
                long_call.insert(call)
            }
        };
        call.weight = self.address_requests.max(1) as u32;
        let turn = (!call.goes_on(had)).then(|| call.turn());
        drop(long_call);
        match self.on_fiber {
            true => Ok(UpdateDeadline::YieldCustom(1, Box::pin(pause(turn, self.shared.clone())))),
            false => self.pause_on_worker(turn),
        }
    }

    fn time_for_body(&self) -> Duration {
        let mebibytes = self.body_bytes as f64 / limits::MIB as f64;
        limits::HANDLER_TIME_PER_BODY_MIB.mul_f64(mebibytes).min(limits::HANDLER_TIME_FOR_BODY_MAX)
    }

    fn pause_on_worker(&self, turn: Option<Arc<Notify>>) -> Result<UpdateDeadline, Interrupt> {
        // Another thread needs time to wake up and take over the worker, and nothing tells whether
        // one did. So the first ticks sleep in any case, longer each time.
        let offer = match self.ticks <= 1 + limits::WORKER_OFFERS {
            true => limits::WORKER_OFFER_STEP * self.ticks,
            false => Duration::ZERO,
        };
        if turn.is_none() && offer.is_zero() {
            return Ok(UpdateDeadline::Continue(1));
        }
        // This thread takes the worker back if it wakes up before another has taken it over.
        tokio::task::block_in_place(|| {
            std::thread::sleep(offer);
            let Some(turn) = turn else { return Ok(()) };
            let waited =
                async { tokio::time::timeout(limits::LONG_CALL_WAIT_MAX, turn.notified()).await };
            Handle::current().block_on(waited).map_err(|_| Interrupt::TooManyLongCalls)
        })?;
        Ok(UpdateDeadline::Continue(1))
    }
}

/// Whether this thread can wait while others run the tasks of its runtime.
fn on_worker() -> bool {
    Handle::try_current()
        .is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread)
}

/// Lets other tasks of the worker run, then waits for the call's turn.
async fn pause(turn: Option<Arc<Notify>>, clock: Arc<SharedClock>) {
    clock.is_pausing.store(true, Ordering::Relaxed);
    match turn {
        Some(turn) => turn.notified().await,
        None => tokio::task::yield_now().await,
    }
    clock.is_pausing.store(false, Ordering::Relaxed);
    clock.since.store(nanos(), Ordering::Relaxed);
}

fn nanos() -> u64 {
    u64::try_from(clock::thread_cpu_time().as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use tokio::sync::Semaphore;

    use super::*;
    use crate::fixtures::{Guest, command, engine, instance_limits};
    use crate::{Component, Failure, InstanceLimits};

    const FOREVER: &str = "(loop $forever (br $forever)) unreachable";
    const DEADLINE: Duration = Duration::from_millis(200);
    /// The processor time for the instance, and until the thread of the epoch clock gets to tick.
    const LATE: Duration = Duration::from_secs(2);

    fn looper() -> Guest {
        Guest::new().with("handle", FOREVER)
    }

    fn run(component: &Component, deadline: Duration) -> Result<(), Failure> {
        let limits = InstanceLimits { deadline, ..instance_limits() };
        component.instantiate("t", "i", limits)?.handle(&command(b"")).map(drop)
    }

    fn assert_ends_in_time(component: &Component) {
        let start = clock::thread_cpu_time();
        let failure = run(component, DEADLINE).expect_err("fails");
        let took = clock::thread_cpu_time() - start;
        assert_eq!(failure, Failure::Deadline { deadline: DEADLINE });
        assert!(took >= DEADLINE && took < DEADLINE + LATE, "{took:?}");
    }

    #[test]
    fn endless_commands_end_at_the_deadline() {
        assert_ends_in_time(&looper().load(&engine()));
    }

    #[test]
    fn endless_constructors_end_at_the_deadline() {
        assert_ends_in_time(&Guest::new().with("constructor", FOREVER).load(&engine()));
    }

    #[test]
    fn endless_start_functions_end_at_the_deadline() {
        let start = format!("(func $start {FOREVER}) (start $start)");
        assert_ends_in_time(&Guest::new().with_items(&start).load(&engine()));
    }

    #[test]
    fn endless_growth_ends_at_the_deadline() {
        let grow = "(loop $forever (drop (memory.grow (i32.const 0))) (br $forever)) unreachable";
        assert_ends_in_time(&Guest::new().with("handle", grow).load(&engine()));
    }

    #[test]
    fn an_endless_describe_ends_after_a_second() {
        let component = Guest::new().with("describe", FOREVER).load(&engine());
        let failure = component.describe().expect_err("fails");
        assert_eq!(failure, Failure::Deadline { deadline: limits::GUEST_DEADLINE_DEFAULT });
    }

    #[test]
    fn a_call_after_a_long_idle_time_has_its_whole_deadline() {
        let counting = "(local.set $i (i32.const 30000000))
            (loop $next (br_if $next (local.tee $i (i32.sub (local.get $i) (i32.const 1)))))
            (i32.const 16)";
        let component = Guest::new().with("handle", counting).load(&engine());
        let limits = InstanceLimits { deadline: Duration::from_secs(20), ..instance_limits() };
        let mut instance = component.instantiate("t", "i", limits).expect("starts");
        // Ticks that pass between calls are not the call's.
        std::thread::sleep(limits::EPOCH_TICK * 3);
        instance.handle(&command(b"")).expect("has time").expect("accepts");
    }

    /// If loops kept their workers, another task would run only when all but one of them have ended.
    fn assert_others_go_on_beside(loops: u32) {
        let deadline = Duration::from_secs(4) / loops;
        let component = looper().load(&engine());
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(2)
            .enable_all()
            .build()
            .expect("a runtime");
        runtime.block_on(async {
            let begun = Arc::new(Semaphore::new(0));
            let calls: Vec<_> = (0..loops)
                .map(|_| {
                    let (component, begun) = (component.clone(), begun.clone());
                    tokio::spawn(async move {
                        begun.add_permits(1);
                        run(&component, deadline)
                    })
                })
                .collect();
            let other = tokio::spawn(async move {
                begun.acquire_many(loops).await.expect("open").forget();
                for _ in 0..10 {
                    tokio::time::sleep(Duration::from_millis(1)).await;
                }
                (calls.iter().filter(|call| call.is_finished()).count(), calls)
            });
            let (ended, calls) = other.await.expect("no panic");
            assert!(ended <= calls.len() / 2, "it waited for {ended} of {loops} loops");
            for call in calls {
                let failure = call.await.expect("no panic").expect_err("fails");
                assert_eq!(failure, Failure::Deadline { deadline });
            }
        });
    }

    #[test]
    fn endless_loops_on_every_worker_do_not_stall_other_tasks() {
        assert_others_go_on_beside(4);
    }

    #[test]
    fn many_more_endless_loops_than_workers_do_not_stall_other_tasks() {
        assert_others_go_on_beside(48);
    }

    #[tokio::test]
    async fn a_runtime_of_one_thread_only_waits() {
        let engine = engine();
        let module = looper().component();
        let digest = stead_common::Digest::of(&module);
        let component = engine.load(digest, module.into()).await.expect("loads");
        assert_ends_in_time(&component);
    }
}
