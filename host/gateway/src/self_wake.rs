//! Polls a future again at once if it wakes itself.
//!
//! hyper wakes the task of an HTTP/1 connection whenever that same task reads a request's body. Tokio takes this for a
//! yield: it queues the task, and wakes another worker thread to steal it.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::AtomicU8;
use std::sync::atomic::Ordering::{AcqRel, Release};
use std::task::{Context, Poll, Wake, Waker};

/// Belongs to the task that has made it.
pub struct SelfWakes {
    state: Arc<PollState>,
    waker: Waker,
}

struct PollState {
    flags: AtomicU8,
    task: Waker,
}

const POLLING: u8 = 1;
const WOKEN: u8 = 2;

impl SelfWakes {
    pub async fn new() -> Self {
        let task = std::future::poll_fn(|cx| Poll::Ready(cx.waker().clone())).await;
        let state = Arc::new(PollState { flags: AtomicU8::new(0), task });
        Self { waker: state.clone().into(), state }
    }

    /// Polls at most twice, so a future that keeps waking itself still lets other tasks run.
    pub fn poll<F: Future>(&self, mut future: Pin<&mut F>) -> Poll<F::Output> {
        let mut cx = Context::from_waker(&self.waker);
        self.state.flags.store(POLLING, Release);
        let polled = future.as_mut().poll(&mut cx);
        let was_woken = self.state.flags.swap(0, AcqRel) & WOKEN != 0;
        if was_woken && polled.is_pending() { future.poll(&mut cx) } else { polled }
    }
}

impl Wake for PollState {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if self.flags.fetch_or(WOKEN, AcqRel) & POLLING == 0 {
            self.task.wake_by_ref();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::pin::pin;
    use std::sync::atomic::AtomicUsize;
    use std::sync::atomic::Ordering::Relaxed;

    use super::*;

    #[derive(Default)]
    struct WakeCount(AtomicUsize);

    impl Wake for WakeCount {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Relaxed);
        }
    }

    fn of_counted_task() -> (SelfWakes, Arc<WakeCount>) {
        let count = Arc::new(WakeCount::default());
        let task = Waker::from(count.clone());
        match pin!(SelfWakes::new()).poll(&mut Context::from_waker(&task)) {
            Poll::Ready(wakes) => (wakes, count),
            Poll::Pending => panic!("there is nothing to wait for"),
        }
    }

    /// How often a future that wakes itself in its first polls is polled, and how often its task is woken.
    fn polls_and_wakes(waking_polls: usize) -> (usize, usize) {
        let (wakes, count) = of_counted_task();
        let mut polls = 0;
        let _ = wakes.poll(pin!(poll_fn(|cx| {
            polls += 1;
            if polls <= waking_polls {
                cx.waker().wake_by_ref();
            }
            Poll::<()>::Pending
        })));
        (polls, count.0.load(Relaxed))
    }

    #[test]
    fn only_the_first_wake_of_a_future_by_itself_is_kept_from_the_task() {
        assert_eq!(polls_and_wakes(0), (1, 0));
        assert_eq!(polls_and_wakes(1), (2, 0));
        assert_eq!(polls_and_wakes(usize::MAX), (2, 1));
    }

    #[test]
    fn a_wake_after_the_poll_reaches_the_task() {
        let (wakes, count) = of_counted_task();
        let (sender, mut receiver) = tokio::sync::oneshot::channel();
        assert!(wakes.poll(Pin::new(&mut receiver)).is_pending());
        sender.send(7).unwrap();
        assert_eq!(count.0.load(Relaxed), 1);
        assert_eq!(wakes.poll(Pin::new(&mut receiver)), Poll::Ready(Ok(7)));
    }
}
