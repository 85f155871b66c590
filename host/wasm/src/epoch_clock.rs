//! The thread that interrupts long calls. It rests while no guest runs, because its ticks would be most of what an idle
//! node costs.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread::{self, Thread};
use std::time::Duration;

use crate::limits;

#[derive(Default)]
pub struct EpochClock {
    /// A guest has run since the thread last looked.
    is_needed: Arc<AtomicBool>,
    thread: OnceLock<Thread>,
}

impl EpochClock {
    /// Each rest ends with a tick, so no deadline depends on a wake-up. The thread ends when `tick` returns false.
    pub fn start(
        &self,
        rest: Duration,
        mut tick: impl FnMut() -> bool + Send + 'static,
    ) -> std::io::Result<()> {
        let is_needed = self.is_needed.clone();
        let started = thread::Builder::new().name("stead-epoch".into()).spawn(move || {
            loop {
                let mut ticks = limits::EPOCH_TICKS_AFTER_CALL;
                if !is_needed.swap(false, Ordering::Relaxed) {
                    thread::park_timeout(rest);
                    ticks = 1;
                }
                for _ in 0..ticks {
                    thread::sleep(limits::EPOCH_TICK);
                    if !tick() {
                        return;
                    }
                }
            }
        })?;
        self.thread.get_or_init(|| started.thread().clone());
        Ok(())
    }

    /// Comes whenever a guest begins or goes on.
    #[inline]
    pub fn keep_ticking(&self) {
        if !self.is_needed.load(Ordering::Relaxed) {
            self.is_needed.store(true, Ordering::Relaxed);
            self.thread.get().inspect(|thread| thread.unpark());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;
    use stead_common::testing::PATIENCE;

    #[test]
    fn it_ticks_after_each_call_and_then_rests() {
        let (clock, (tick, ticks)) = (EpochClock::default(), mpsc::channel());
        clock.start(Duration::from_hours(1), move || tick.send(()).is_ok()).expect("a thread");
        let (calls, each) = (3, limits::EPOCH_TICKS_AFTER_CALL);
        for _ in 0..calls {
            clock.keep_ticking();
            ticks.recv_timeout(PATIENCE).expect("a tick");
        }
        let later = (0..).take_while(|_| ticks.recv_timeout(limits::EPOCH_TICK * 25).is_ok());
        let most = calls * (each + 1);
        assert!(later.take(most).count() < most, "it does not rest");
    }
}
