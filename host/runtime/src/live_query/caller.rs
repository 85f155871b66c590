//! One caller of a live method.

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, ready};

use crate::live_query::answer::LiveAnswer;
use crate::live_query::broadcast::BroadcastListener;
use crate::live_query::query::{LiveQuery, row_is_gone};
use crate::live_query::{Inner, QueryKey, stopping};
use crate::request::AnswerId;
use stead_common::clock::Instant;
use stead_common::telemetry::Gauged;
use stead_common::{FairReservation, Status};

/// The answers for one caller. When the last caller with the same request is dropped, the query ends.
pub struct LiveCaller {
    answers: BroadcastListener,
    /// An answer that came before the caller asked for it.
    first: Option<Arc<LiveAnswer>>,
    seen: Option<AnswerId>,
    query: Arc<LiveQuery>,
    _counted: Gauged,
    _reservation: FairReservation,
}

impl LiveCaller {
    pub(super) fn new(
        inner: &Arc<Inner>,
        key: QueryKey,
        seen: Option<AnswerId>,
        connection: u64,
    ) -> Result<Self, Status> {
        let service = &key.service;
        let Some(_reservation) = inner.callers.reserve(service, 1) else {
            return Err(Status::resource_exhausted(format!(
                "this node has as many callers of the live methods of {service} as it may; try again later"
            )));
        };
        let _counted = Gauged::new(&inner.metrics.live_callers);
        let query = inner.query(key);
        // A query that begins after the others were ended must end, too.
        if inner.is_stopping.load(Ordering::SeqCst) {
            return Err(stopping());
        }
        let answers = query.answers.listen(connection);
        Ok(Self { answers, first: None, seen, query, _counted, _reservation })
    }

    /// Returns when there is an answer, even if the caller has seen it, or when the row is known to be missing.
    /// With `since`, the answer is from that time or later.
    pub(super) async fn ready(&mut self, since: Option<Instant>) -> Result<(), Status> {
        if let Some(since) = since {
            Box::pin(self.query.renewal.answer_since(since)).await;
        }
        let first = poll_fn(|cx| match self.answers.poll_next(cx) {
            Poll::Pending if self.answers.is_missing() => Poll::Ready(Ok(None)),
            answer => answer.map_ok(Some),
        });
        self.first = first.await?;
        // A caller who comes back must learn that the row which it has was deleted.
        if self.first.is_none() && self.seen.is_some() { Err(row_is_gone()) } else { Ok(()) }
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
