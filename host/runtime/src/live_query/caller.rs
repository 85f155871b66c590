//! One caller of a live method.

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, ready};

use crate::live_query::answer::LiveAnswer;
use crate::live_query::broadcast::BroadcastListener;
use crate::live_query::query::LiveQuery;
use crate::live_query::{Inner, QueryKey, stopping};
use crate::request::AnswerId;
use stead_common::{FairReservation, Status};

/// The answers for one caller. When the last caller with the same request is dropped, the query ends.
pub struct LiveCaller {
    answers: BroadcastListener,
    /// An answer that came before the caller asked for it.
    first: Option<Arc<LiveAnswer>>,
    seen: Option<AnswerId>,
    _query: Arc<LiveQuery>,
    _counted: CountedCaller,
}

/// Counts a caller until it is dropped.
struct CountedCaller {
    inner: Arc<Inner>,
    _reservation: FairReservation,
}

impl CountedCaller {
    fn new(inner: &Arc<Inner>, service: &Arc<str>) -> Result<Self, Status> {
        let Some(_reservation) = inner.callers.reserve(service, 1) else {
            return Err(Status::resource_exhausted(format!(
                "this node has as many callers of the live methods of {service} as it may; try again later"
            )));
        };
        inner.metrics.live_callers.inc();
        Ok(Self { inner: inner.clone(), _reservation })
    }
}

impl Drop for CountedCaller {
    fn drop(&mut self) {
        self.inner.metrics.live_callers.dec();
    }
}

impl LiveCaller {
    pub(super) fn new(
        inner: &Arc<Inner>,
        key: QueryKey,
        seen: Option<AnswerId>,
        connection: u64,
    ) -> Result<Self, Status> {
        let counted = CountedCaller::new(inner, &key.service)?;
        let query = inner.query(key);
        // A query that begins after the others were ended must end, too.
        if inner.is_stopping.load(Ordering::SeqCst) {
            return Err(stopping());
        }
        let answers = query.listen(connection);
        Ok(Self { answers, first: None, seen, _query: query, _counted: counted })
    }

    /// Returns when there is an answer, even if the caller has seen it.
    pub(super) async fn ready(&mut self) -> Result<(), Status> {
        let first = poll_fn(|cx| self.answers.poll_next(cx)).await?;
        self.first = Some(first);
        Ok(())
    }

    /// The next answer that differs from the last. An error ends the stream.
    pub fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Result<Arc<LiveAnswer>, Status>> {
        loop {
            let answer = match self.first.take() {
                Some(first) => first,
                None => ready!(self.answers.poll_next(cx))?,
            };
            if self.seen.replace(answer.id) != Some(answer.id) {
                return Poll::Ready(Ok(answer));
            }
        }
    }
}
