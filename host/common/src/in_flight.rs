//! Counts work that is in progress, such as the calls of a node, so that a drain can wait for its
//! end.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::Notify;

/// Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct InFlight(Arc<Counter>);

#[derive(Debug, Default)]
struct Counter {
    count: AtomicUsize,
    empty: Notify,
}

/// Counts until it is dropped.
#[derive(Debug)]
pub struct InFlightPermit(Arc<Counter>);

impl InFlight {
    pub fn enter(&self) -> InFlightPermit {
        self.0.count.fetch_add(1, Ordering::SeqCst);
        InFlightPermit(self.0.clone())
    }

    pub fn count(&self) -> usize {
        self.0.count.load(Ordering::SeqCst)
    }

    /// Returns when no work is in progress. The caller has to make sure that no new work enters.
    pub async fn emptied(&self) {
        wait_until(&self.0.empty, || self.count() == 0).await;
    }
}

impl Drop for InFlightPermit {
    fn drop(&mut self) {
        if self.0.count.fetch_sub(1, Ordering::SeqCst) == 1 {
            self.0.empty.notify_waiters();
        }
    }
}

/// Returns once `is_done` holds. Whoever may have made it hold must call `notify_waiters`.
pub async fn wait_until(changed: &Notify, is_done: impl Fn() -> bool) {
    loop {
        // Waits from before the check on, so that a change right after the check is not missed.
        let mut change = pin!(changed.notified());
        change.as_mut().enable();
        if is_done() {
            return;
        }
        change.await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_drain_waits_for_the_last_permit() {
        let in_flight = InFlight::default();
        let (first, second) = (in_flight.enter(), in_flight.enter());
        let drained = tokio::spawn({
            let in_flight = in_flight.clone();
            async move { in_flight.emptied().await }
        });
        drop(first);
        tokio::task::yield_now().await;
        assert!(!drained.is_finished());
        drop(second);
        drained.await.unwrap();
        in_flight.emptied().await;
    }
}
