//! How the test waits. All durations are in the nodes' time, which the test clock skips while the node is idle.

use std::pin::pin;
use std::time::Duration;

use super::Nodes;

/// After this much real time without a response, the test looks whether the node is idle.
const LOOK_EVERY: Duration = Duration::from_millis(5);
const SKIP_MIN: Duration = Duration::from_millis(100);
/// A longer skip would end the leases of limits, and the timeouts of calls that have just begun.
const SKIP_MAX: Duration = Duration::from_secs(4);
/// A wait is skipped in parts, so that work can cause further work that is due within it.
const SKIPS_OF_WAIT: u32 = 3;

impl Nodes {
    pub fn elapsed(&self) -> Duration {
        self.clock.stopwatch.elapsed()
    }

    pub fn wait(&self, time: Duration) {
        let part = (time / SKIPS_OF_WAIT).clamp(SKIP_MIN, SKIP_MAX);
        self.run_for(time, part, std::future::pending::<()>());
    }

    /// Whether the condition has come true in this time.
    pub fn wait_until(&self, time: Duration, mut condition: impl FnMut() -> bool) -> bool {
        let end = self.elapsed() + time;
        while !condition() {
            if self.elapsed() > end {
                return false;
            }
            self.wait(SKIP_MIN);
        }
        true
    }

    pub fn finish<F: Future>(&self, work: F) -> F::Output {
        self.finish_within(Duration::MAX, work).expect("the time does not end")
    }

    pub fn finish_within<F: Future>(&self, time: Duration, work: F) -> Option<F::Output> {
        self.run_for(time, SKIP_MIN, work)
    }

    fn run_for<F: Future>(&self, time: Duration, skip: Duration, work: F) -> Option<F::Output> {
        self.runtime.block_on(async {
            let Some(clock) = &self.test_clock else {
                return tokio::time::timeout(time, work).await.ok();
            };
            let end = self.elapsed().saturating_add(time);
            let mut work = pin!(work);
            loop {
                // The witness runs on the thread that rings this timer, so it has had its turn by then.
                if let Ok(output) = tokio::time::timeout(LOOK_EVERY, work.as_mut()).await {
                    return Some(output);
                }
                let left = end.checked_sub(self.elapsed())?;
                if clock.is_node_idle() {
                    clock.skip(skip.min(left));
                }
            }
        })
    }
}
