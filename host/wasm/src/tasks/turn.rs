//! A place in the queue of a semaphore.

use std::sync::Arc;

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Either, Ready, ready};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::coop::unconstrained;

type Permit = Option<OwnedSemaphorePermit>;

pub type TakenTurn = Either<Ready<Permit>, BoxFuture<'static, Permit>>;

/// Joins the queue now, not when the future is first polled: tasks begin to run in any order.
pub fn take_turn(semaphore: &Arc<Semaphore>) -> TakenTurn {
    if let Ok(permit) = semaphore.clone().try_acquire_owned() {
        return Either::Left(ready(Some(permit)));
    }
    let mut queued = unconstrained(semaphore.clone().acquire_owned()).map(Result::ok).boxed();
    match (&mut queued).now_or_never() {
        Some(permit) => Either::Left(ready(permit)),
        None => Either::Right(queued),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn turns_come_in_the_order_in_which_they_were_taken() {
        let semaphore = Arc::new(Semaphore::new(1));
        let [first, given_up, mut second, mut third] = [(); 4].map(|()| take_turn(&semaphore));
        drop(given_up);
        assert!((&mut third).now_or_never().is_none());
        assert!((&mut second).now_or_never().is_none());
        drop(first);
        assert!((&mut third).now_or_never().is_none());
        drop(second.now_or_never().expect("its turn"));
        assert!(third.now_or_never().is_some());
    }
}
