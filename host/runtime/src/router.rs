//! Sends each command to its entity: in this process if this node owns the entity's shard, else at
//! the node that owns it. While the shard has no owner, the command waits.
//!
//! A node may have outdated information about owners. That costs time, but never does harm: a node
//! that does not own the shard changes nothing and names the owner that it knows. The higher epoch
//! wins, and after two forwards the store is read. A node never forwards a command that was
//! forwarded to it, so there are no loops.
//!
//! Commands are independent of each other, even those of one connection: there is no order among
//! them.

mod answer;
mod arriving;
mod atomic;
mod callers;
mod connection;
mod contact;
mod erased;
mod feed_owners;
mod limited;
mod link;
mod listening;
mod messages;
mod messenger;
mod outgoing;
mod peers;
mod pending;
mod replicas;
mod requests;
mod serve;
mod server;
pub mod tls;
mod until_ended;
mod view_news;

#[cfg(test)]
pub(crate) mod tests;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use stead_proto::peer::v1::Call;

use crate::action::Output;
use crate::atomic::protocol::AtomicPeers;
use crate::entity::Entities;
use crate::entity::runner::erased::origin_to_check;
use crate::limits;
use crate::replicated::Replicated;
use crate::request::{CallError, Consistency, Request, SentBy, WRITE_TOKEN};
use crate::router::pending::{PendingCall, PendingCalls};
use stead_cluster::routes::{Route, RouteTable};
use stead_common::clock::{self, Instant};
use stead_common::telemetry::ResultLabels;
use stead_common::trace::{SpanKind, Trace};
use stead_common::{Address, Code, Digest, Epoch, NodeId, Revision, Shard, Status};
use stead_journal::OwnedShards;
use stead_registry::{Kind, Registry};

pub use answer::{CallFailed, PeerAnswer};
pub(crate) use callers::Callers;
pub use contact::{Contact, STATUS_METHOD};
pub use feed_owners::FeedOwners;
pub use messenger::PeerMessenger;
pub use peers::Peers;
pub use replicas::PeerReplicas;
pub use server::{AdminHandler, Follow, MemberCheck, PeerService, TakeHandler, serve};
pub use view_news::ViewNews;

/// Cheap to clone.
#[derive(Clone)]
pub struct Router {
    entities: Entities,
    replicated: Replicated,
    /// None on a node that is no member of a cluster.
    cluster: Option<Arc<Clustered>>,
}

struct Clustered {
    registry: Registry,
    owned_shards: OwnedShards,
    routes: RouteTable,
    peers: Peers,
    pending_calls: PendingCalls,
    /// When a call last asked for the store to be read, in nanoseconds of [`clock::boot_time`].
    store_asked_at: AtomicU64,
}

/// What this node knows about a shard. While that does not change, another attempt is useless.
#[derive(Clone, Copy, PartialEq, Eq)]
struct ShardView {
    route: Route,
    /// The epoch under which this node accepts commands for it.
    open: Option<Epoch>,
}

enum ForwardOutcome {
    Done(Result<Bytes, Status>),
    /// Another node is the owner: send the command there.
    Follow,
    Wait,
    /// Wait, too, but the command may have taken effect.
    Broken,
}

impl Router {
    /// For a node that owns all shards.
    pub(crate) fn local(entities: Entities, replicated: Replicated) -> Self {
        Self { entities, replicated, cluster: None }
    }

    pub(crate) fn clustered(
        entities: Entities,
        replicated: Replicated,
        routes: RouteTable,
        peers: Peers,
    ) -> Self {
        let runner = &entities.inner.commands.runner;
        let cluster = Clustered {
            registry: runner.registry.clone(),
            owned_shards: runner.owned_shards.clone(),
            pending_calls: PendingCalls::new(runner.owned_shards.shards(), peers.metrics().clone()),
            routes,
            peers,
            store_asked_at: AtomicU64::new(0),
        };
        Self { entities, replicated, cluster: Some(Arc::new(cluster)) }
    }

    /// None on a node that is no member of a cluster.
    pub(crate) fn atomic_peers(&self) -> Option<Arc<dyn AtomicPeers>> {
        Some(self.cluster.clone()?)
    }

    /// The entities of this node.
    pub fn entities(&self) -> &Entities {
        &self.entities
    }

    pub(crate) fn replicated(&self) -> &Replicated {
        &self.replicated
    }

    /// Runs a command at the node of its entity, as [`Entities::call`] does. While the entity's
    /// shard has no owner, the command waits until its deadline. RESOURCE_EXHAUSTED if too many
    /// wait.
    ///
    /// If the connection to the node breaks while the command is running, it may have taken effect.
    /// With an idempotency key it is sent again; without one the answer is UNKNOWN.
    pub fn call(&self, request: Request) -> impl Future<Output = Result<Bytes, Status>> {
        self.dispatch(request, true)
    }

    /// The same without waiting for a limit or the end of a workflow.
    fn send(&self, request: Request) -> impl Future<Output = Result<Bytes, Status>> {
        self.dispatch(request, false)
    }

    async fn dispatch(&self, mut request: Request, may_wait: bool) -> Result<Bytes, Status> {
        let method = &request.method;
        if (method.until_ended() || method.limit.is_some()) && may_wait && request.live.is_none() {
            // No method has both.
            let call = if method.until_ended() { Self::until_ended } else { Self::limited };
            return call(self, request).await;
        }
        if request.service.kind == Kind::Replicated {
            return match origin_to_check(&request) {
                Some(origin_ms) => Box::pin(self.call_unless_erased(request, origin_ms)).await,
                None => Box::pin(self.replicated.call(request)).await,
            };
        }
        let Some(cluster) = &self.cluster else {
            return self.entities.call(request).await.map_err(CallError::into_status);
        };
        // Without a valid entity key the command fails on every node in the same way.
        let Ok(address) = request.address() else {
            return self.entities.call(request).await.map_err(CallError::into_status);
        };
        let mut may_have_run = false;
        let result = self.route(cluster, &mut request, &address, &mut may_have_run).await;
        match result {
            Err(status) if may_have_run => Err(after_a_break(status)),
            result => result,
        }
    }

    /// Runs a streamed command of a replicated entity, as [`Replicated::stream`] does.
    pub async fn stream(&self, request: Request, output: Output) -> Result<(), Status> {
        self.replicated.stream(request, output).await
    }

    /// Sets `may_have_run` once a connection has broken while the command was running.
    async fn route(
        &self,
        cluster: &Clustered,
        request: &mut Request,
        address: &Address,
        may_have_run: &mut bool,
    ) -> Result<Bytes, Status> {
        let shard = cluster.owned_shards.shard_of(address);
        let (mut forwards, mut owner_due) = (0, None);
        loop {
            let seen = cluster.view_of(shard);
            match self.try_here(request, address, seen).await {
                Err(CallError::NotHere) => {}
                Err(CallError::Status(status)) => return Err(status),
                Ok(reply) => return Ok(reply),
            }
            if request.consistency == Consistency::Stale {
                return Box::pin(self.entities.stale(request)).await;
            }
            if let Some(owner) = seen.route.owner
                && owner != cluster.routes.me()
                && forwards < limits::FORWARDS_MAX
            {
                // From now on a receipt may exist.
                request.fresh = None;
                match Box::pin(cluster.forward(owner, shard, seen.route, request)).await {
                    ForwardOutcome::Done(result) => return result,
                    ForwardOutcome::Follow => {
                        forwards += 1;
                        continue;
                    }
                    ForwardOutcome::Wait => {}
                    ForwardOutcome::Broken => *may_have_run = true,
                }
            }
            let _waiting = cluster.enter(shard, request)?;
            cluster.ask_store();
            let span = request.span(SpanKind::Internal, "wait for an owner ");
            // The deadline of a live read is minutes away, because it waits for a change.
            let due = *owner_due.get_or_insert_with(|| match request.live {
                Some(_) => request.deadline.min(clock::now() + limits::LIVE_OWNER_WAIT_MAX),
                None => request.deadline,
            });
            Box::pin(cluster.changed(shard, seen, due)).await?;
            drop(span);
            forwards = 0;
        }
    }

    async fn try_here(
        &self,
        request: &Request,
        address: &Address,
        seen: ShardView,
    ) -> Result<Bytes, CallError> {
        match seen.open {
            Some(_) => self.entities.deliver(request, address).await,
            None => Err(CallError::NotHere),
        }
    }
}

impl Clustered {
    fn view_of(&self, shard: Shard) -> ShardView {
        let open = self.owned_shards.served(shard);
        ShardView { route: self.routes.route(shard), open }
    }

    fn enter(&self, shard: Shard, request: &Request) -> Result<PendingCall, Status> {
        self.pending_calls.enter(shard, request.payload.len())
    }

    /// Asks for the store to be read, unless another call has just done so.
    fn ask_store(&self) {
        let now = clock::boot_time().nanos();
        let every = limits::STORE_ASKED_EVERY.as_nanos() as u64;
        let if_due = |asked_at: u64| (now >= asked_at.saturating_add(every)).then_some(now);
        if self.store_asked_at.fetch_update(Ordering::Relaxed, Ordering::Relaxed, if_due).is_ok() {
            self.routes.ask_store();
        }
    }

    /// Returns when the view of a shard has changed, or when it is time to try again anyway.
    async fn changed(
        &self,
        shard: Shard,
        seen: ShardView,
        deadline: Instant,
    ) -> Result<(), Status> {
        let mut watch = self.routes.watch();
        let until = (clock::now() + limits::WAITING_LOOKS_EVERY).min(deadline);
        let changed =
            async { while self.view_of(shard) == seen && watch.changed().await.is_ok() {} };
        match tokio::time::timeout_at(until, changed).await {
            Err(_) if clock::now() >= deadline => Err(Status::deadline_exceeded(
                "the deadline passed while the entity's shard had no owner that could be reached; the \
                 command was not run",
            )),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// The revision that is live here, and the module in it that serves the command.
    fn serving(&self, request: &Request) -> (Revision, Option<Digest>) {
        let live = self.registry.live();
        (live.revision, live.module_of(request.service.name.as_str()))
    }

    /// The command as another node gets it, where it goes on within the span of `trace`.
    fn call_message(&self, request: &Request, trace: &Trace, epoch: Epoch, now: Instant) -> Call {
        let left = request.deadline.saturating_duration_since(now);
        let (revision, module) = self.serving(request);
        Call {
            service: request.service.name.as_str().into(),
            method: request.method.name.to_string(),
            epoch: epoch.0,
            deadline_ms: left.as_millis() as u64,
            request_id: request.request_id.as_ref().into(),
            idempotency_key: request.idempotency_key.as_deref().map(String::from),
            repeater: request.chain.repeater().map(|it| it.encode().into()).unwrap_or_default(),
            metadata: match trace.is_recorded() {
                true => messages::metadata(&request.metadata_for_node(trace)),
                false => messages::metadata(&request.metadata),
            },
            consistency: messages::consistency(request.consistency),
            revision: revision.0,
            module: module.map(|digest| Bytes::copy_from_slice(&digest.0)),
            from_function: request.sent_by != SentBy::Client,
            origin_ms: request.chain.origin_ms().unwrap_or_default(),
            is_compensation: request.chain.is_compensation(),
            functions: request.chain.hops(),
            function_names: request.chain.names().iter().map(|name| (**name).into()).collect(),
            has_timeout: request.has_timeout,
            takes_metadata: request.answer_metadata.is_some(),
            live: request.live.map(messages::live_read),
            write_tokens: request.writes.as_ref().map(|writes| writes.for_node()),
        }
    }

    async fn forward(
        &self,
        owner: NodeId,
        shard: Shard,
        route: Route,
        request: &Request,
    ) -> ForwardOutcome {
        let Some(address) = self.routes.address(owner) else { return ForwardOutcome::Wait };
        let started = clock::now();
        let mut span = request.span(SpanKind::Client, "");
        if span.is_recorded() {
            span.text("server.address", &address.ip().to_string());
            span.number("server.port", address.port().into());
        }
        let call = self.call_message(request, &span.trace(), route.epoch, started);
        let payload = request.payload.clone();
        let answer = self.peers.call(owner, address, call, payload, request.deadline).await;
        let answer = answer.map(|answer| match answer {
            PeerAnswer::WithMetadata(mut metadata, answer) => {
                let tokens = metadata.headers.pop_if(|(name, _)| name == WRITE_TOKEN);
                if let (Some(writes), Some((_, tokens))) = (&request.writes, tokens) {
                    writes.add_list(&tokens);
                }
                request.add_answer_metadata(Some(metadata));
                *answer
            }
            answer => answer,
        });
        let metrics = self.peers.metrics();
        metrics.forward_seconds.observe((clock::now() - started).as_secs_f64());
        let result = match &answer {
            Ok(PeerAnswer::Reply(_)) => "reply",
            Ok(PeerAnswer::Refused(_) | PeerAnswer::WithMetadata(..)) => "refused",
            Ok(PeerAnswer::NotOwner(_)) => "not_mine",
            Err(failed) => failed.name(),
        };
        metrics.forwards.get_or_create(&ResultLabels { result }).inc();
        match &answer {
            Ok(PeerAnswer::Reply(_)) => span.answered(&Ok(())),
            Ok(PeerAnswer::Refused(status)) => span.answered::<()>(&Err(status.clone())),
            Ok(_) | Err(_) => span.fail(result, ""),
        }
        match answer {
            Ok(PeerAnswer::Reply(reply)) => ForwardOutcome::Done(Ok(reply)),
            Ok(PeerAnswer::Refused(status)) => ForwardOutcome::Done(Err(status)),
            Ok(PeerAnswer::WithMetadata(..)) => ForwardOutcome::Done(Err(Status::internal(
                "a node gave an answer that nodes of this version do not know",
            ))),
            Ok(PeerAnswer::NotOwner(told)) => {
                self.routes.learn(shard, told);
                match self.routes.route(shard) == route {
                    true => ForwardOutcome::Wait,
                    false => ForwardOutcome::Follow,
                }
            }
            Err(CallFailed::NotSent(_)) => ForwardOutcome::Wait,
            Err(CallFailed::Broken(reason)) => {
                tracing::debug!(owner = ?owner, reason, request_id = &*request.request_id, "a forwarded call broke off");
                match request.idempotency_key {
                    Some(_) => ForwardOutcome::Broken,
                    None => ForwardOutcome::Done(Err(outcome_unknown())),
                }
            }
            Err(CallFailed::Late) => ForwardOutcome::Done(Err(Status::deadline_exceeded(
                "the deadline passed before the entity's node had answered; the command may take effect, \
                 so retry it with an idempotency key",
            ))),
            Err(failed @ CallFailed::Busy) => ForwardOutcome::Done(Err(failed.into_status(owner))),
        }
    }
}

/// Corrects an error that says only of the last attempt that the command was not run: an earlier
/// one may have run it. Errors of the entity itself are right, because its turn has looked for the
/// command's receipt.
fn after_a_break(status: Status) -> Status {
    match status.code {
        Code::DeadlineExceeded => Status::deadline_exceeded(
            "the deadline passed after the connection to the entity's node broke while it ran the \
             command, which may take effect; retry it with the same idempotency key",
        ),
        Code::Unavailable | Code::ResourceExhausted | Code::Aborted => outcome_unknown(),
        _ => status,
    }
}

fn outcome_unknown() -> Status {
    Status::new(
        Code::Unknown,
        "the connection to the entity's node broke while it ran the command, which may have taken \
         effect; retry it only with an idempotency key",
    )
}
