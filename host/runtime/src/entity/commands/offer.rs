//! Offers a command or a timer to its entity's actor, and waits for the end of its turn.

use tokio::sync::oneshot;

use crate::entity::actor::{Offer, Task};
use crate::entity::answer::{PendingAnswer, TurnResult};
use crate::entity::commands::{Admitted, Commands};
use crate::entity::store_errors::journal_is_late;
use crate::request::Request;
use stead_common::clock::Instant;
use stead_common::{Code, Status};

/// Whether a task has had its turn on the task of its call, or is in the mailbox.
enum Offered {
    Done(TurnResult),
    Waits(oneshot::Receiver<TurnResult>),
}

impl Commands {
    /// Returns once the turn has ended, and its write, if it has one, is in the journal's queue.
    pub(super) async fn take_turn(
        &self,
        task: Task<'_>,
        admitted: &Admitted<'_>,
        deadline: Instant,
    ) -> Result<PendingAnswer, Status> {
        let result = match self.offer(task, admitted)? {
            Offered::Done(result) => result,
            Offered::Waits(result) => self.wait_for(result, deadline).await?,
        };
        match result {
            TurnResult::Ready(pending) => Ok(pending),
            TurnResult::Held(pending) => Box::pin(self.wait_for_held(pending, deadline)).await,
        }
    }

    /// Runs the turn at once if the entity is at rest, and nothing has to be read for it.
    fn offer(&self, task: Task<'_>, admitted: &Admitted<'_>) -> Result<Offered, Status> {
        let &Admitted { address, fence, ref permit } = admitted;
        let runner = &self.runner;
        let generation = runner.registry.generation();
        // A turn that has to wait for the store or for a permit cannot run on the task of its call.
        let request = match task {
            Task::Command(request) => Some(request).filter(|request| !request.service.is_slow()),
            Task::Timer(_) => None,
        };
        loop {
            let offer = self.residents.actor_in(fence.shard, address).offer(task, permit, |live| {
                let is_new = |request: &Request| {
                    runner.has_no_receipt(request)
                        || request
                            .idempotency_key
                            .as_ref()
                            .is_some_and(|key| live.receipts.keys.lacks(key))
                };
                request.is_some_and(is_new)
                    && request
                        .is_some_and(|request| runner.follows_erasures(request, address, fence))
                    && live.generation == generation
                    && live.fence == fence
                    && live.try_claim()
            });
            match (offer, request) {
                (Offer::Run(guard), Some(request)) => {
                    let result = runner.run(guard, request, permit);
                    return Ok(result.map_or_else(Offered::Waits, Offered::Done));
                }
                (Offer::Run(_), None) => return Err(Status::internal("a turn without a command")),
                (Offer::Work(guard, result), _) => {
                    runner.spawn(guard);
                    return Ok(Offered::Waits(result));
                }
                (Offer::Queued(result), _) => return Ok(Offered::Waits(result)),
                (Offer::Refused(status), _) => return Err(status),
                (Offer::Gone, _) => {}
            }
        }
    }

    async fn wait_for<T>(
        &self,
        result: oneshot::Receiver<T>,
        deadline: Instant,
    ) -> Result<T, Status> {
        match tokio::time::timeout_at(deadline, result).await {
            Ok(Ok(result)) => Ok(result),
            Ok(Err(_)) if self.admission.is_draining() => {
                Err(Status::unavailable("the node is stopping; a retry is safe"))
            }
            Ok(Err(_)) => Err(node_failed()),
            Err(_) => Err(Status::deadline_exceeded(
                "the deadline passed before the command had its turn; it is skipped unless it is \
                 running already",
            )),
        }
    }

    /// The turn has run, so no error may say that the command is skipped.
    async fn wait_for_held(
        &self,
        pending: oneshot::Receiver<PendingAnswer>,
        deadline: Instant,
    ) -> Result<PendingAnswer, Status> {
        self.wait_for(pending, deadline).await.map_err(|status| match status.code {
            Code::DeadlineExceeded => journal_is_late(),
            _ => node_failed(),
        })
    }
}

fn node_failed() -> Status {
    Status::new(
        Code::Unknown,
        "the node failed while it ran the command, which may have taken effect; retry it \
         only with an idempotency key",
    )
}
