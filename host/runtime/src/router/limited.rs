//! Commands for a method with a declared limit. They count at the node where they enter, so once however they are routed.

use bytes::Bytes;
use futures_util::future::BoxFuture;

use crate::entity::commands::repetition::CommandRepetition;
use crate::request::{ReplyFuture, Request, SentBy};
use crate::router::Router;
use stead_common::Status;

impl Router {
    pub(super) fn limited(&self, request: Request) -> BoxFuture<'_, Result<Bytes, Status>> {
        Box::pin(async move {
            request.address()?;
            if request.sent_by == SentBy::Permitted {
                return Box::pin(self.send(request)).await;
            }
            let runner = &self.entities.inner.commands.runner;
            let live = runner.registry.live();
            let repetition = CommandRepetition::of(&runner.journal, &live, &request).await?;
            drop(live);
            let limiter = self.entities.limiter();
            let permit = match repetition {
                CommandRepetition::New => limiter.admit(&request).await?,
                // A retry must get its first response, even if that call has used up the limit.
                CommandRepetition::Answered => None,
                // Otherwise one key would run the forward's target without bound.
                CommandRepetition::ForwardsAgain => {
                    limiter.admit(&request).await.map_err(after_first_run)?
                }
            };
            let must_last = outlasts_caller(&request);
            let router = self.clone();
            let sent: ReplyFuture = Box::pin(async move {
                let result = router.send(request).await;
                if let (Some(permit), Err(status)) = (&permit, &result) {
                    permit.failed(status);
                }
                result
            });
            if !must_last {
                return sent.await;
            }
            tokio::spawn(sent)
                .await
                .unwrap_or_else(|_| Err(Status::internal("the call ended without an answer")))
        })
    }
}

/// The target of a forward runs on when the caller leaves, so the command must keep its place in the concurrency. Work that
/// the host repeats ends where it waits.
fn outlasts_caller(request: &Request) -> bool {
    let has_concurrency =
        request.method.limit.as_ref().is_some_and(|limit| limit.declared.concurrency.is_some());
    has_concurrency && (request.sent_by == SentBy::Client || request.chain.repeater().is_none())
}

fn after_first_run(refusal: Status) -> Status {
    let message = format!(
        "the command with this idempotency key has run, but a retry forwards again, and {}",
        refusal.message
    );
    Status { message, follows_change: true, ..refusal }
}
