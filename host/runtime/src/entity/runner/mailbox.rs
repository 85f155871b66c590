//! Works through an entity's mailbox. This task waits for what a turn cannot wait for: the entity's load, a receipt, the
//! row of a timer, a worker, and the write that the last turn has held.

use std::sync::Arc;

use crate::entity::activation::ActivationFailure;
use crate::entity::actor::{QueuedTask, TurnGuard};
use crate::entity::answer::{AfterCommit, PendingAnswer, TurnResult};
use crate::entity::change::TurnRole;
use crate::entity::receipts::{self, KeptAnswer, ReceiptLookup};
use crate::entity::runner::{Runner, no_instance};
use crate::limits;
use crate::request::{CallError, Request};
use crate::timers::due_timer;
use stead_common::Status;
use stead_common::trace::SpanKind;
use stead_journal::{Commit, DueTimer};
use stead_wasm::Answer;

impl Runner {
    pub(super) async fn work(self: Arc<Self>, mut guard: TurnGuard) {
        let mut turns = 0;
        loop {
            if guard.held.is_some() {
                guard = match Box::pin(self.settle_held(guard)).await {
                    Some(guard) => guard,
                    None => return,
                };
            }
            if let Some(holder) = guard.take_holder() {
                // If the holder has gone away, the right comes back at once.
                let _ = holder.send(self.lend(guard));
                return;
            }
            let Some(mut envelope) = guard.next() else { return };
            drop(std::mem::take(&mut envelope.wait));
            if envelope.result.is_closed() {
                continue;
            }
            let result = loop {
                self.drop_outdated(&mut guard);
                if guard.live.is_none() {
                    let trace = envelope.task.trace();
                    match Box::pin(self.activator.activate(&mut guard, &trace)).await {
                        Ok(live) => guard.live = Some(live),
                        Err(ActivationFailure { error, failures, retry_at }) => {
                            // A caller that went away wants no answer, here and below.
                            let _ = envelope.result.send(error.clone().into());
                            return guard.give_up(failures, retry_at, &error);
                        }
                    }
                }
                if let QueuedTask::Lock(taker) = envelope.task {
                    let _ = taker.send(self.lend_loaded(guard));
                    return;
                }
                if let Some(result) = self.queued_turn(&mut guard, &envelope.task).await {
                    break result;
                }
            };
            guard.release();
            let _ = envelope.result.send(result);
            guard = match guard.rest_without_room() {
                Some(guard) => guard,
                None => return,
            };
            turns += 1;
            if turns % limits::TURNS_PER_RUN_MAX == 0 {
                tokio::task::yield_now().await;
            }
        }
    }

    /// None if the instance was lost, because another entity in it failed or its memory is full.
    pub(super) async fn queued_turn(
        &self,
        guard: &mut TurnGuard,
        task: &QueuedTask,
    ) -> Option<TurnResult> {
        match task {
            QueuedTask::Command(request) => match self.look_up(guard, request).await {
                ReceiptLookup::Answered(kept, commit) => {
                    if let Ok(kept) = &kept {
                        receipts::shared_keys::report(
                            &self.registry,
                            &self.crashes.warnings,
                            request,
                            &guard.actor.address,
                            kept.origin,
                        );
                    }
                    Some(from_receipt(kept, commit).into())
                }
                ReceiptLookup::New(further_key) => {
                    let role = match self.later_erasure(guard, request).await {
                        Ok(Some(erased_ms)) => TurnRole::BeforeErasure { erased_ms },
                        Ok(None) => TurnRole::Own,
                        Err(status) => return Some(status.into()),
                    };
                    self.turn_on_worker(guard, request, further_key, role).await
                }
            },
            QueuedTask::Timer(due) => Box::pin(self.timer_turn(guard, due)).await,
            QueuedTask::Lock(_) => Some(Status::internal("a lock has no turn").into()),
        }
    }

    /// Waits until the instance, which other entities may share, and a worker are free.
    async fn turn_on_worker(
        &self,
        guard: &mut TurnGuard,
        request: &Request,
        further_key: Option<String>,
        role: TurnRole,
    ) -> Option<TurnResult> {
        if let Some(live) = &mut guard.live
            && !live.claim().await
        {
            return None;
        }
        let permit = request.service.worker_permit().await;
        permit.run(|| self.turn(guard, request, further_key, role))
    }

    async fn timer_turn(&self, guard: &mut TurnGuard, due: &DueTimer) -> Option<TurnResult> {
        let Some(live) = &guard.live else { return Some(no_instance().into()) };
        let service = live.service.clone();
        // The write that sets the timer may be on its way. If it fails, the instance's state is
        // wrong.
        if let Some(write) = live.last_write.clone()
            && write.wait().await.is_err()
        {
            let reason = "a write before it was not stored; the timer fires later";
            return Some(Status::unavailable(reason).into());
        }
        let request = due_timer::request(&service, due, &self.journal, &self.ids, &self.metrics);
        let mut request = match request.await {
            Ok(Some(request)) => request,
            Ok(None) => return Some(PendingAnswer::at_once(Ok(Answer::None)).into()),
            Err(status) => return Some(status.into()),
        };
        let mut span = request.span(SpanKind::Consumer, "timer ");
        span.text("stead.timer.name", &due.name);
        request.trace = span.trace();
        self.turn_on_worker(guard, &request, None, TurnRole::Own).await
    }

    /// Drops an instance that must not run another turn: it was asked to go, a write of it was not
    /// stored, its module is no longer live, or its shard was away meanwhile.
    pub(super) fn drop_outdated(&self, guard: &mut TurnGuard) {
        let retire = guard.take_retire();
        let Some(live) = guard.live.as_mut() else { return };
        let modules = self.registry.live();
        let is_live = live.generation == modules.generation
            || modules
                .of_entity(&guard.actor.address)
                .is_some_and(|service| service.module.digest == live.service.module.digest);
        let is_held = self.owned_shards.epoch(live.fence.shard) == Some(live.fence.epoch);
        if retire || !is_live || !is_held || live.is_spoilt() || live.instance.is_lost() {
            guard.live = None;
        } else {
            live.generation = modules.generation;
            live.canary.clone_from(&modules.canary);
        }
    }

    /// Whether no receipt can exist for a command.
    pub(crate) fn has_no_receipt(&self, request: &Request) -> bool {
        let Some(fence) = request.fresh else { return request.idempotency_key.is_none() };
        // If the shard whose outbox the effect came from has another owner, that one may have sent
        // it too.
        self.owned_shards.epoch(fence.shard) == Some(fence.epoch) && self.owned_shards.lease_holds()
    }

    /// Whether a command ran before. Looked up within the command's turn, so that no other one can
    /// run in between.
    async fn look_up(&self, guard: &mut TurnGuard, request: &Request) -> ReceiptLookup {
        let address = &guard.actor.address;
        let known = guard.live.as_mut().map(|live| &mut live.receipts);
        let stored = (!self.has_no_receipt(request)).then_some((&self.journal, address));
        receipts::look_up(request, known, stored).await.unwrap_or_else(|error| {
            tracing::error!(%address, %error, "cannot read a receipt");
            let status = Status::unavailable("the journal cannot be read; a retry is safe");
            ReceiptLookup::Answered(Err(status.into()), None)
        })
    }
}

/// `commit` stores the receipt, if that is still on its way.
fn from_receipt(kept: Result<KeptAnswer, CallError>, commit: Option<Commit>) -> PendingAnswer {
    let is_atomic = kept.as_ref().is_ok_and(|kept| kept.is_atomic);
    PendingAnswer {
        answer: kept.map(|kept| kept.answer),
        commit,
        after_commit: AfterCommit::RepeatTokens { is_atomic },
    }
}
