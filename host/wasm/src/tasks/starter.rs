//! Begins an action's call on the action's own task, if the guest waits for nothing else.
//!
//! A read of a loaded entity on this node then ends at once. No other request runs in between, so a few instances
//! serve all requests, and their memory stays in the processor's caches. That saves more than the task itself costs.
//!
//! The call cannot run inside the host function, because the action's fiber has no room for the stack of a second guest.
//! So it is held until the fiber next stands still, which is at the latest when the guest becomes a long call.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::oneshot;

/// Passes a call from an action's fiber to the code that polls the fiber. Cheap to clone.
#[derive(Clone, Default)]
pub struct CallStarter(Arc<Mutex<Option<UnbegunCall>>>);

struct UnbegunCall {
    work: BoxFuture<'static, ()>,
    /// The fiber stands still only to let this call begin, and no waker will resume it.
    is_awaited: bool,
}

impl CallStarter {
    /// MUST follow each poll that leaves the action pending. If it returns true, the action MUST be polled again.
    pub fn begin(&self) -> bool {
        let Some(mut call) = self.take() else { return false };
        let has_ended = call.is_awaited && (&mut call.work).now_or_never().is_some();
        if !has_ended {
            tokio::spawn(call.work);
        }
        call.is_awaited
    }

    /// Dropping the receiver cancels the call. The receiver fails only if the call has panicked.
    pub(crate) fn hold<T: Send + 'static>(
        &self,
        call: BoxFuture<'static, T>,
    ) -> oneshot::Receiver<T> {
        self.release();
        let (mut sender, receiver) = oneshot::channel();
        let work = Box::pin(async move {
            let result = tokio::select! {
                biased;
                () = sender.closed() => return,
                result = call => result,
            };
            _ = sender.send(result);
        });
        *self.0.lock() = Some(UnbegunCall { work, is_awaited: false });
        receiver
    }

    /// Gives the held call a task of its own.
    pub(crate) fn release(&self) {
        if let Some(call) = self.take() {
            tokio::spawn(call.work);
        }
    }

    /// Drops the held call, for which the guest has never waited.
    pub(crate) fn clear(&self) {
        drop(self.take());
    }

    /// Leaves the fiber until the held call has ended, or has had to wait.
    pub(crate) async fn step_aside(&self) {
        poll_fn(|_| match &mut *self.0.lock() {
            Some(call) => {
                call.is_awaited = true;
                Poll::Pending
            }
            None => Poll::Ready(()),
        })
        .await;
    }

    fn take(&self) -> Option<UnbegunCall> {
        self.0.lock().take()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Without a runtime, a new task would panic.
    #[test]
    fn an_awaited_call_that_need_not_wait_ends_without_a_task() {
        let starter = CallStarter::default();
        let mut result = starter.hold(async { 7 }.boxed());
        assert!(starter.step_aside().now_or_never().is_none());
        assert!(starter.begin());
        assert_eq!(result.try_recv(), Ok(7));
        assert!(!starter.begin());
    }

    #[tokio::test]
    async fn a_call_runs_beside_a_guest_that_waits_for_something_else() {
        let starter = CallStarter::default();
        let first = starter.hold(async { 1 }.boxed());
        let mut second = starter.hold(async { 2 }.boxed());
        assert!(!starter.begin());
        assert!(second.try_recv().is_err());
        assert_eq!(first.await, Ok(1));
        assert_eq!(second.await, Ok(2));
    }

    #[tokio::test]
    async fn a_call_that_has_to_wait_goes_on_until_it_is_cancelled() {
        let starter = CallStarter::default();
        let (mut target, reply) = oneshot::channel::<()>();
        let result = starter.hold(reply.boxed());
        assert!(starter.step_aside().now_or_never().is_none());
        assert!(starter.begin());
        assert!(!target.is_closed());
        drop(result);
        target.closed().await;
    }
}
