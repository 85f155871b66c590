//! Large messages take turns to be converted, so that half of the processors serve small requests meanwhile.

use tokio::sync::{Semaphore, SemaphorePermit};

use stead_common::Status;
use stead_common::budget::{Budget, too_many_answers};

pub struct Conversions {
    permits: Semaphore,
    /// A function may give replies faster than they are converted.
    waiting_replies: Budget,
}

impl Conversions {
    pub fn new(processors: usize, waiting_bytes_max: usize) -> Self {
        let permits = Semaphore::new(processors.div_ceil(2));
        Self { permits, waiting_replies: Budget::new(waiting_bytes_max) }
    }

    /// The budget of bodies counts a request while it waits.
    pub async fn for_request(&self) -> Option<SemaphorePermit<'_>> {
        self.permits.acquire().await.ok()
    }

    /// Fails if too many bytes of replies wait.
    pub async fn for_reply(&self, bytes: usize) -> Result<Option<SemaphorePermit<'_>>, Status> {
        let mut waiting = self.waiting_replies.reserve();
        waiting.add(bytes).map_err(|_| too_many_answers())?;
        Ok(self.permits.acquire().await.ok())
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn the_replies_that_wait_are_bounded() {
        let conversions = Conversions::new(2, 100);
        let converting = conversions.for_reply(60).await.unwrap();
        let mut waiting = Box::pin(conversions.for_reply(60));
        assert!(waiting.as_mut().now_or_never().is_none());
        assert_eq!(conversions.for_reply(60).await.unwrap_err().http_status(), 503);
        drop(converting);
        drop(waiting.await.unwrap());
        assert!(conversions.for_reply(100).await.is_ok());
    }
}
