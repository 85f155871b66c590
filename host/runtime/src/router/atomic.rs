//! The messages of atomic commands between nodes.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use prost::Message as _;
use stead_proto::peer::v1::atomic_reply::Outcome;
use stead_proto::peer::v1::atomic_request::{Command, Prepare, Step};
use stead_proto::peer::v1::handed_shard::Entity;
use stead_proto::peer::v1::peer_message::Kind;
use stead_proto::peer::v1::{AtomicReply, AtomicRequest};

use crate::atomic::protocol::{AtomicPeers, AttemptName, Preparation, PreparedWrites};
use crate::limits;
use crate::request::{CallError, Request};
use crate::router::server::Follow;
use crate::router::{CallFailed, Clustered, PeerAnswer, Router};
use stead_common::clock::{self, Instant};
use stead_common::{Address, Code, Epoch, Fence, NodeId, Shard, Status};
use stead_journal::{AtomicId, AtomicOutcome, EntityWrite};

impl AtomicPeers for Clustered {
    fn me(&self) -> NodeId {
        self.routes.me()
    }

    fn owner(&self, shard: Shard) -> Option<NodeId> {
        if self.owned_shards.served(shard).is_some() {
            return Some(self.me());
        }
        let owner = self.routes.route(shard).owner.filter(|owner| *owner != self.me());
        if owner.is_none() {
            self.ask_store();
        }
        owner
    }

    fn prepare(
        &self,
        owner: NodeId,
        name: AttemptName,
        Preparation { locks, calls, deadline, continues }: Preparation,
    ) -> BoxFuture<'_, Result<PreparedWrites, CallError>> {
        Box::pin(async move {
            let entity =
                |it: &Address| Entity { journal: it.journal.to_string(), id: it.id.to_string() };
            let command = |request: &Request| Command {
                call: Some(self.call_message(request, &request.trace, Epoch(0), clock::now())),
                payload: request.payload.clone(),
            };
            let step = Step::Prepare(Prepare {
                locks: locks.iter().map(entity).collect(),
                commands: calls.iter().map(command).collect(),
                deadline_ms: deadline.saturating_duration_since(clock::now()).as_millis() as u64,
                continues,
            });
            // A dead owner may be replaced before its connection breaks.
            let replaced = async {
                let mut routes = self.routes.watch();
                let stays = |it: &Address| {
                    self.routes.route(self.owned_shards.shard_of(it)).owner == Some(owner)
                };
                while locks.iter().all(stays) && routes.changed().await.is_ok() {}
            };
            let deadline = deadline + limits::ATOMIC_DEADLINE_MARGIN_MAX;
            let reply = tokio::select! {
                biased;
                reply = self.ask_atomic(owner, (name.id, name.fence), step, deadline) => reply,
                () = replaced => Err(CallError::NotHere),
            };
            if matches!(reply, Err(CallError::NotHere)) {
                self.ask_store();
            }
            let AtomicReply { writes, has_synchronous_effects, .. } = reply?;
            let writes = writes.into_iter().map(EntityWrite::decode).collect::<Option<_>>();
            Ok(PreparedWrites { writes: writes.ok_or_else(malformed)?, has_synchronous_effects })
        })
    }

    fn conclude(
        &self,
        owner: NodeId,
        id: AtomicId,
        commits: bool,
        deadline: Instant,
    ) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let step = if commits { Step::Commit(()) } else { Step::Abort(()) };
            self.ask_atomic(owner, (id, Fence::default()), step, deadline).await.is_ok()
        })
    }

    fn inquire(
        &self,
        AttemptName { id, node, fence }: AttemptName,
    ) -> BoxFuture<'_, Option<AtomicOutcome>> {
        Box::pin(async move {
            let deadline = clock::now() + limits::ATOMIC_INQUIRY_MAX;
            match self
                .ask_atomic(node, (id, fence), Step::Inquire(()), deadline)
                .await
                .ok()?
                .outcome()
            {
                Outcome::Unknown => None,
                Outcome::Open => Some(AtomicOutcome::Open),
                Outcome::Committed => Some(AtomicOutcome::Committed),
                Outcome::Aborted => Some(AtomicOutcome::Aborted),
            }
        })
    }
}

impl Clustered {
    async fn ask_atomic(
        &self,
        node: NodeId,
        (id, home): (AtomicId, Fence),
        step: Step,
        deadline: Instant,
    ) -> Result<AtomicReply, CallError> {
        let address = self.routes.address(node).ok_or(CallError::NotHere)?;
        let request = AtomicRequest {
            attempt: Bytes::copy_from_slice(&id.0),
            home_shard: home.shard.0,
            home_epoch: home.epoch.0,
            step: Some(step),
        };
        let payload = request.encode_to_vec().into();
        match self.peers.send(node, address, Kind::Atomic(()), payload, deadline).await {
            Ok(PeerAnswer::Reply(reply)) => match AtomicReply::decode(reply) {
                Ok(reply) if reply.has_moved => Err(CallError::NotHere),
                reply => Ok(reply.map_err(|_| malformed())?),
            },
            // The host says UNKNOWN if it has no room for a reply, but a step stores nothing.
            Ok(PeerAnswer::Refused(status))
                if status.code != Code::Unknown || status.is_rejection() =>
            {
                Err(status.into())
            }
            Err(failed @ CallFailed::Busy) => Err(failed.into_status(node).into()),
            Ok(_) | Err(_) => Err(CallError::NotHere),
        }
    }

    async fn preparation(&self, prepare: Prepare, follow: &Follow) -> Result<Preparation, Status> {
        let Prepare { locks, commands, deadline_ms, continues } = prepare;
        let deadline =
            clock::now() + Duration::from_millis(deadline_ms).min(limits::CALL_DEADLINE_MAX);
        let mut calls = Vec::with_capacity(commands.len());
        for Command { call, payload } in commands {
            let call = Box::new(call.ok_or_else(malformed)?);
            calls.push(self.participant_request(call, payload, deadline, follow).await?);
        }
        let locks = locks.iter().map(|it| Address::new(it.journal.as_str(), it.id.as_str()));
        Ok(Preparation { locks: locks.collect(), calls, deadline, continues })
    }
}

impl Router {
    pub(super) async fn receive_atomic(
        &self,
        sender: NodeId,
        payload: Bytes,
        follow: &Follow,
    ) -> Result<Bytes, Status> {
        let request = AtomicRequest::decode(payload).map_err(|_| malformed())?;
        let id = AtomicId(request.attempt[..].try_into().map_err(|_| malformed())?);
        let fence = Fence { shard: Shard(request.home_shard), epoch: Epoch(request.home_epoch) };
        let (node, mut reply) = (self.entities.atomic(), AtomicReply::default());
        match request.step.ok_or_else(malformed)? {
            Step::Prepare(prepare) => {
                let cluster = self.cluster.as_ref().ok_or_else(malformed)?;
                let preparation = cluster.preparation(prepare, follow).await?;
                match node.prepare(AttemptName { id, node: sender, fence }, preparation).await {
                    Ok(prepared) => {
                        reply.writes =
                            prepared.writes.iter().map(|it| it.encode().into()).collect();
                        reply.has_synchronous_effects = prepared.has_synchronous_effects;
                    }
                    Err(CallError::NotHere) => {
                        // The sender may know of a shard that this node has not found yet.
                        cluster.ask_store();
                        reply.has_moved = true;
                    }
                    Err(CallError::Status(status)) => return Err(status),
                }
            }
            Step::Commit(()) => node.conclude(id, true).await,
            Step::Abort(()) => node.conclude(id, false).await,
            Step::Inquire(()) => reply.set_outcome(match node.outcome(id, fence) {
                None => Outcome::Unknown,
                Some(AtomicOutcome::Open) => Outcome::Open,
                Some(AtomicOutcome::Committed) => Outcome::Committed,
                Some(AtomicOutcome::Aborted) => Outcome::Aborted,
            }),
        }
        Ok(reply.encode_to_vec().into())
    }
}

fn malformed() -> Status {
    Status::internal("a node's message about an atomic command is malformed")
}
