//! Reads that answer a live method: they wait until the entity answers something new.
//!
//! The owner remembers the id of its last response until the entity changes, so the next read waits
//! without an evaluation.
//!
//! Such a read takes the way of every command, so moves of shards, deployments and access need no rules of their own.

use bytes::Bytes;

use crate::entity::entities::Entities;
use crate::entity::store_errors::unreadable;
use crate::limits;
use crate::request::{AnswerId, CallError, Request};
use stead_common::{Address, FailureOrigin, Seq, Status, clock};
use stead_registry::kind::ending::Reason;
use stead_registry::kind::workflow;

impl Entities {
    /// Runs a method that only reads, now and after each change of the entity, until its answer differs
    /// from the one that the caller has seen. After [`limits::LIVE_READ_MAX`] it returns that one again.
    ///
    /// [`CallError::NotHere`] as soon as the node no longer serves the entity's shard.
    pub(super) async fn live_read(
        &self,
        request: &Request,
        address: &Address,
    ) -> Result<Bytes, CallError> {
        if request.method.until_ended() {
            self.workflow_ended(request, address).await?;
        }
        let runner = &self.inner.commands.runner;
        let owned_shards = &runner.owned_shards;
        let changes = runner.journal.change_watchers().watch(address.clone());
        let shard = owned_shards.shard_of(address);
        let seen = request.live.and_then(|live| live.seen);
        let until = clock::now() + limits::LIVE_READ_MAX;
        loop {
            let (began, count) = (clock::now(), changes.count());
            let Some(epoch) = owned_shards.served(shard) else { return Err(CallError::NotHere) };
            let is_known = began < until && seen.is_some() && seen == self.last_answer(request);
            if !is_known {
                let (id, reply) = Box::pin(self.read_live(request, address)).await?;
                if began >= until || seen != Some(id) {
                    return Ok(reply);
                }
            }
            tokio::select! {
                () = changes.after(count) => {}
                () = owned_shards.left(shard, epoch) => return Err(CallError::NotHere),
                () = tokio::time::sleep_until(until) => {}
            }
            if !is_known {
                tokio::time::sleep_until(began + self.inner.live_every).await;
            }
        }
    }

    /// Waits without the workflow's code, so that it can be passivated meanwhile.
    async fn workflow_ended(&self, request: &Request, address: &Address) -> Result<(), CallError> {
        let (journal, id) = (self.journal(), &address.id);
        let stops = journal.change_watchers().watch_stops(address);
        let shard = journal.owned_shards().shard_of(address);
        loop {
            let count = stops.count();
            let epoch = journal.owned_shards().served(shard).ok_or(CallError::NotHere)?;
            let state = async {
                let _permit = self.inner.live_reads.acquire(&address.journal).await;
                let newest = journal.load(address, Some(Seq::ZERO)).await?.seq;
                workflow::present_run(journal, address, newest).await.map(|run| (newest, run))
            };
            let (newest, run) = Box::pin(state).await.map_err(unreadable)?;
            if run.has_ended {
                return Ok(());
            }
            if newest == run.life_began {
                let reason = Box::pin(workflow::why_gone(journal, address)).await;
                let fate = match reason.map_err(unreadable)? {
                    None => "has not been started",
                    Some(Reason::Deleted) => "was deleted, so its result is gone",
                    Some(Reason::Erased) => "was erased, so its result is gone",
                    Some(Reason::Expired) => {
                        "has ended and expired; a longer `retention` would have kept its result"
                    }
                };
                let status = Status::not_found(format!("the workflow {id} {fate}"));
                return Err(status.with_origin(FailureOrigin::Rejection).into());
            }
            tokio::select! {
                () = stops.after(count) => {}
                () = journal.owned_shards().left(shard, epoch) => return Err(CallError::NotHere),
                () = tokio::time::sleep_until(request.deadline) => {
                    return Err(Status::deadline_exceeded("the workflow has not ended yet").into());
                }
            }
        }
    }

    /// The id of the last answer to this read, if the entity has not changed since.
    fn last_answer(&self, request: &Request) -> Option<AnswerId> {
        let revision = self.inner.commands.runner.registry.generation();
        let asked = with_claims(request);
        let id = self.inner.live_answer_ids.find(&request.method, &asked, revision)?;
        Some(AnswerId(u64::from_le_bytes(*id.reply.first_chunk()?)))
    }

    async fn read_live(
        &self,
        request: &Request,
        address: &Address,
    ) -> Result<(AnswerId, Bytes), CallError> {
        // After a restart, or for a new revision, all callers come at once.
        let _permit = self.inner.live_reads.acquire(&address.journal).await;
        let (commands, ids) = (&self.inner.commands, &self.inner.live_answer_ids);
        let state = ids.look(address, commands.runner.registry.generation());
        let deadline = clock::now() + limits::CALL_DEADLINE_DEFAULT;
        let request = Request { deadline, ..request.clone() };
        let reply = commands.deliver(&request, address).await?;
        let id = AnswerId::of(&request.method, &reply);
        if let Some(state) = state {
            let id = Bytes::copy_from_slice(&id.0.to_le_bytes());
            ids.remember(&request.method, &with_claims(&request), state, &id);
        }
        Ok((id, reply))
    }
}

/// Answers are remembered by method and payload, but those of live methods depend on the caller's claims too.
fn with_claims(request: &Request) -> Vec<u8> {
    let mut asked = Vec::with_capacity(size_of::<usize>() + request.payload.len());
    asked.extend(request.metadata.len().to_le_bytes());
    for text in request.metadata.iter().flat_map(|(name, value)| [name, value]) {
        asked.extend(text.len().to_le_bytes());
        asked.extend(text.as_bytes());
    }
    asked.extend(&request.payload[..]);
    asked
}
