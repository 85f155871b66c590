//! Finds each new answer for callers with the same request.

use std::sync::{Arc, Weak};

use tokio_util::task::AbortOnDropHandle;

use crate::limits;
use crate::live_query::answer::{AnswerRoom, LiveAnswer};
use crate::live_query::broadcast::Broadcast;
use crate::live_query::renewal::QueryRenewal;
use crate::live_query::{Inner, QueryKey};
use crate::request::AnswerId;
use stead_common::{Code, Status, backoff, clock};

pub struct LiveQuery {
    pub(super) answers: Arc<Broadcast>,
    pub(super) renewal: Arc<QueryRenewal>,
    key: QueryKey,
    inner: Weak<Inner>,
    this: Weak<Self>,
    _task: AbortOnDropHandle<()>,
}

impl LiveQuery {
    pub(super) fn start(inner: &Arc<Inner>, key: QueryKey) -> Arc<Self> {
        Arc::new_cyclic(|this: &Weak<Self>| {
            let answers = Arc::<Broadcast>::default();
            let renewal = Arc::<QueryRenewal>::default();
            let task =
                follow(inner.clone(), key.clone(), answers.clone(), renewal.clone(), this.clone());
            let _task = AbortOnDropHandle::new(stead_common::spawn(task));
            Self { answers, renewal, key, inner: Arc::downgrade(inner), this: this.clone(), _task }
        })
    }
}

impl Drop for LiveQuery {
    fn drop(&mut self) {
        if let Some(inner) = self.inner.upgrade() {
            inner.forget(&self.key, &self.this);
        }
    }
}

async fn follow(
    inner: Arc<Inner>,
    key: QueryKey,
    answers: Arc<Broadcast>,
    renewal: Arc<QueryRenewal>,
    query: Weak<LiveQuery>,
) {
    let room = AnswerRoom { budget: inner.answers.clone(), service: key.service.clone() };
    let mut seen = None;
    let (mut tries, mut failing_since) = (0, None);
    loop {
        // Only an answer shows that a fault has passed, so after one the owner must not wait for a change.
        let known = seen.filter(|_| failing_since.is_none());
        let began = clock::now();
        let ended = inner.next_answers(&key, known, |method, reply| {
            let Some(reply) = reply else {
                (tries, failing_since) = (0, None);
                answers.note_missing();
                if seen.is_some() {
                    return Err(row_is_gone());
                }
                renewal.note_answer(began);
                return Ok(());
            };
            let id = AnswerId::of(method, &reply);
            if seen != Some(id) {
                let answer = LiveAnswer::new(id, reply, &room)?;
                inner.metrics.live_answers.inc();
                inner.publisher.publish(&answers, answer);
            }
            (seen, tries, failing_since) = (Some(id), 0, None);
            renewal.note_answer(began);
            Ok(())
        });
        let ended = tokio::select! {
            ended = ended => ended,
            () = renewal.outdated(began) => {
                tokio::time::sleep_until(began + inner.every).await;
                continue;
            }
        };
        match ended {
            // The owner answers at once if the entity has changed again.
            Ok(()) => tokio::time::sleep(inner.every).await,
            Err(status) => {
                let since = *failing_since.get_or_insert_with(clock::now);
                if !may_pass(&status) || since.elapsed() >= limits::LIVE_RETRIED_FOR {
                    // Later callers get a new query.
                    inner.forget(&key, &query);
                    answers.send(Err(status));
                    renewal.note_end();
                    return;
                }
                tries += 1;
                let pause = backoff(tries, limits::LIVE_RETRY_MIN, limits::LIVE_RETRY_MAX);
                tokio::time::sleep(pause).await;
            }
        }
    }
}

pub(super) fn row_is_gone() -> Status {
    Status::not_found("the view has no such row any more")
}

/// Whether the same read may succeed in a moment.
fn may_pass(status: &Status) -> bool {
    !status.is_rejection()
        && matches!(
            status.code,
            Code::Unavailable
                | Code::ResourceExhausted
                | Code::Aborted
                | Code::DeadlineExceeded
                | Code::Unknown
        )
}
