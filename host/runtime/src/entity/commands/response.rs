//! From the end of a turn to the response: waits for the commit, and takes the steps that the runner has named.

use std::sync::Arc;

use bytes::Bytes;

use crate::entity::admission::AdmissionPermit;
use crate::entity::answer::{AfterCommit, PendingAnswer, WriteSteps};
use crate::entity::commands::{Admitted, Commands, lease_ended};
use crate::entity::endings;
use crate::entity::store_errors::{append_error, journal_is_late};
use crate::request::{CallError, Consistency, Request, WriteToken};
use stead_common::clock::Instant;
use stead_common::trace::{Span, SpanKind};
use stead_common::{Address, Code, Fence, Status};
use stead_journal::Commit;
use stead_wasm::Answer;

impl Commands {
    pub(super) async fn respond(
        &self,
        mut pending: PendingAnswer,
        request: &Request,
        mut admitted: Admitted<'_>,
    ) -> Result<Bytes, CallError> {
        let address = admitted.address;
        if let Some(commit) = pending.commit.take() {
            let mut span =
                self.commit_span(&commit, pending.after_commit.is_from_memory(), request);
            if let Err(error) = durable(&commit, request.deadline).await {
                span.fail("not_stored", "");
                return Err(error);
            }
        }
        match pending.after_commit {
            AfterCommit::Nothing => {}
            AfterCommit::ConfirmOwner(fence) => self.confirm(fence, request.consistency).await?,
            AfterCommit::ConfirmSender(fence) => {
                self.confirm(fence, request.consistency).await.map_err(|_| may_have_sent())?;
            }
            AfterCommit::RepeatTokens { is_atomic } => {
                // A receipt does not name the participants.
                if is_atomic && let Some(writes) = &request.writes {
                    writes.add(WriteToken::of_all());
                }
                if pending.answer.is_ok() {
                    self.add_write_token(request, &admitted);
                }
            }
            AfterCommit::FinishWrite(ref steps) => {
                self.finish_write(steps, request, &mut admitted).await;
            }
            AfterCommit::FinishErasure(ref steps) => {
                Box::pin(self.erased(address, request.deadline)).await?;
                self.finish_write(steps, request, &mut admitted).await;
            }
        }
        let effects = pending.after_commit.take_synchronous_effects();
        match pending.answer? {
            Answer::Reply(reply) if effects.is_empty() => Ok(reply),
            Answer::None if effects.is_empty() => Ok(Bytes::new()),
            answer => {
                // The command waits for other functions, and no shard may wait for another one.
                let _permit = self.permit_outside_shard(request);
                drop(admitted);
                let after_commit = &pending.after_commit;
                Box::pin(self.finish_elsewhere(answer, effects, after_commit, request, address))
                    .await
            }
        }
    }

    /// Nobody gets the answer to a timer's command. It only matters that its write is complete.
    pub(super) async fn finish_timer(
        &self,
        pending: PendingAnswer,
        address: &Address,
        deadline: Instant,
    ) -> Result<(), CallError> {
        if let Some(commit) = &pending.commit {
            durable(commit, deadline).await?;
        }
        if let AfterCommit::FinishErasure(_) = pending.after_commit {
            Box::pin(self.erased(address, deadline)).await?;
        }
        pending.answer.map(drop)
    }

    /// Empty for a response from memory that need not wait. A command's own commit has one, however soon it has ended.
    pub(crate) fn commit_span(
        &self,
        commit: &Commit,
        is_from_memory: bool,
        request: &Request,
    ) -> Span {
        if !request.trace.is_recorded() || is_from_memory && commit.outcome().is_some() {
            return Span::default();
        }
        let mut span = request.trace.span(SpanKind::Client, format_args!("commit"));
        let store = if self.runner.owned_shards.is_alone() { "sqlite" } else { "postgresql" };
        span.text("db.system.name", store);
        span.text("db.operation.name", "commit");
        span
    }

    /// Whether an answer from memory may leave: no other node can have written what it did not see.
    async fn confirm(&self, fence: Fence, consistency: Consistency) -> Result<(), CallError> {
        let owned_shards = &self.runner.owned_shards;
        if owned_shards.is_alone() || consistency == Consistency::Stale {
            return Ok(());
        }
        // The node may have registered again meanwhile: then the lease says nothing about this
        // epoch.
        if owned_shards.epoch(fence.shard) != Some(fence.epoch) {
            return Err(CallError::NotHere);
        }
        if consistency.is_leased() {
            return if owned_shards.lease_holds() { Ok(()) } else { Err(lease_ended().into()) };
        }
        match self.runner.journal.fenced(&[fence]).await {
            Ok(fenced) if fenced.is_empty() => Ok(()),
            Ok(_) => {
                owned_shards.lose(fence.shard, fence.epoch);
                Err(CallError::NotHere)
            }
            Err(error) => {
                tracing::warn!(%error, "cannot confirm an epoch");
                let reason = "the store cannot be asked who owns the entity; a retry is safe";
                Err(Status::unavailable(reason).into())
            }
        }
    }

    async fn finish_write(
        &self,
        steps: &WriteSteps,
        request: &Request,
        admitted: &mut Admitted<'_>,
    ) {
        if steps.keeps_pace {
            // A hand-over must not wait for the delay.
            admitted.permit = Arc::new(self.permit_outside_shard(request));
            if Box::pin(self.runner.endings.pace.delay(request.deadline)).await {
                self.runner.metrics.retention_delays.inc();
            }
        }
        self.add_write_token(request, admitted);
    }

    /// Lets the caller's later queries wait until the views have the write.
    fn add_write_token(&self, request: &Request, admitted: &Admitted<'_>) {
        if let Some(writes) = &request.writes
            && self.runner.registry.live().has_view_of(&admitted.address.journal)
        {
            writes.add(WriteToken::of(admitted.address, admitted.fence.shard));
        }
    }

    /// Returns when the erasure that a durable write has begun is complete.
    async fn erased(&self, address: &Address, deadline: Instant) -> Result<(), Status> {
        self.runner.endings.erasure_begun(address);
        let erased = endings::erased(&self.runner.journal, address);
        match tokio::time::timeout_at(deadline, erased).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(_)) | Err(_) => Err(Status::deadline_exceeded(
                "the command took effect, but the erasure is not complete yet; it goes on by itself",
            )),
        }
    }

    /// Counts the command for the node's bounds and its stop, but not for a hand-over of its shard.
    fn permit_outside_shard(&self, request: &Request) -> AdmissionPermit {
        self.admission.count(Some(&request.service), request.payload.len())
    }
}

fn may_have_sent() -> Status {
    Status::new(
        Code::Unknown,
        "the node may have lost the entity while it ran the command, whose messages may have reached connections",
    )
}

/// Returns when a write is durable.
async fn durable(commit: &Commit, deadline: Instant) -> Result<(), CallError> {
    let outcome = match commit.outcome() {
        Some(outcome) => outcome,
        None => {
            tokio::time::timeout_at(deadline, commit.wait()).await.map_err(|_| journal_is_late())?
        }
    };
    outcome.map_err(|error| append_error(&error))
}
