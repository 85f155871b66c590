//! Commands that other nodes have forwarded to this one.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use stead_proto::peer::v1::Call;

use crate::limits;
use crate::request::{CallError, KnownWrites, Request, SentBy, WRITE_TOKEN};
use crate::router::server::Follow;
use crate::router::{Clustered, PeerAnswer, Router, messages};
use stead_cluster::routes::Route;
use stead_common::clock::{self, Instant};
use stead_common::trace::{SpanKind, Trace};
use stead_common::{Address, CallChain, Digest, Epoch, Repeater, Revision, Shard, Status};
use stead_registry::{Live, Registry};
use stead_wasm::AnswerMetadata;

impl Router {
    /// Runs a forwarded command, or names the owner of its shard. Never forwards it again.
    ///
    /// Rare steps are boxed, to keep the future of a plain call small.
    pub(super) async fn receive(
        &self,
        call: Box<Call>,
        payload: Bytes,
        follow: &Follow,
    ) -> PeerAnswer {
        let most = match call.live {
            Some(_) => limits::LIVE_READ_MAX * 2,
            None => limits::CALL_DEADLINE_MAX,
        };
        let left = Duration::from_millis(call.deadline_ms).min(most);
        let forwarded = Forwarded { call, payload, deadline: clock::now() + left };
        self.run_forwarded(forwarded, follow).await.unwrap_or_else(PeerAnswer::Refused)
    }

    async fn run_forwarded(
        &self,
        forwarded: Forwarded,
        follow: &Follow,
    ) -> Result<PeerAnswer, Status> {
        let Some(cluster) = &self.cluster else {
            return Err(Status::unavailable("this node is no member of a cluster"));
        };
        let epoch = Epoch(forwarded.call.epoch);
        if forwarded.is_ahead_of(&cluster.registry.live()) {
            Box::pin(forwarded.catch_up(&cluster.registry, follow)).await?;
        }
        let mut request = cluster.request(forwarded)?;
        let mut span = request.span(SpanKind::Server, "");
        request.trace = span.trace();
        let address = request.address()?;
        let shard = cluster.owned_shards.shard_of(&address);
        let answer = self.run_here(cluster, &request, &address, shard, epoch).await;
        span.answered(&answer);
        let mut metadata = request.answer_metadata.as_ref().map(|it| it.get()).unwrap_or_default();
        if let Some(tokens) = request.writes.as_ref().and_then(|writes| writes.for_response()) {
            metadata.headers.push((WRITE_TOKEN.to_owned(), tokens));
        }
        if metadata == AnswerMetadata::default() {
            return answer;
        }
        let answer = answer.unwrap_or_else(PeerAnswer::Refused);
        Ok(PeerAnswer::WithMetadata(Box::new(metadata), Box::new(answer)))
    }

    async fn run_here(
        &self,
        cluster: &Clustered,
        request: &Request,
        address: &Address,
        shard: Shard,
        epoch: Epoch,
    ) -> Result<PeerAnswer, Status> {
        let mut asked = false;
        let patience = (clock::now() + limits::FORWARDED_WAIT_MAX).min(request.deadline);
        loop {
            let seen = cluster.view_of(shard);
            match self.try_here(request, address, seen).await {
                Ok(reply) => return Ok(PeerAnswer::Reply(reply)),
                Err(CallError::Status(status)) => return Err(status),
                Err(CallError::NotHere) => {}
            }
            let Route { owner, epoch: known } = seen.route;
            let elsewhere = owner.is_some_and(|owner| owner != cluster.routes.me());
            // This node knows a newer owner than the sender, or has waited long enough.
            if (elsewhere && known > epoch) || clock::now() >= patience {
                return Ok(PeerAnswer::NotOwner(cluster.routes.route(shard)));
            }
            // The sender may know something newer, so the store is read before the command is
            // refused.
            let _waiting = cluster.enter(shard, request)?;
            if !std::mem::replace(&mut asked, true) {
                cluster.ask_store();
            }
            if Box::pin(cluster.changed(shard, seen, patience)).await.is_err() {
                return Ok(PeerAnswer::NotOwner(cluster.routes.route(shard)));
            }
        }
    }
}

/// A command that another node sent.
struct Forwarded {
    call: Box<Call>,
    payload: Bytes,
    deadline: Instant,
}

impl Forwarded {
    /// Whether the sender may have a newer module of the service. Calls of unchanged services need
    /// not wait until other modules are compiled.
    fn is_ahead_of(&self, live: &Live) -> bool {
        let is_same = |here: Digest| self.call.module.as_deref() == Some(&here.0[..]);
        live.revision < Revision(self.call.revision)
            && !live.module_of(&self.call.service).is_some_and(is_same)
    }

    /// Waits until the sender's module is live here, too.
    async fn catch_up(&self, registry: &Registry, follow: &Follow) -> Result<(), Status> {
        let caught_up = async {
            tokio::select! {
                // First, because it may fail with a reason.
                biased;
                followed = follow(Revision(self.call.revision)) => followed,
                () = self.until_level(registry) => Ok(()),
            }
        };
        tokio::time::timeout_at(self.deadline, caught_up).await.unwrap_or_else(|_| {
            Err(Status::deadline_exceeded(
                "the deadline passed while the node followed a deployment; the command was not run",
            ))
        })
    }

    /// Returns once this node has the sender's module, perhaps before the newest revision is live.
    async fn until_level(&self, registry: &Registry) {
        let mut revisions = registry.watch();
        while self.is_ahead_of(&registry.live()) && revisions.changed().await.is_ok() {}
    }
}

impl Clustered {
    /// A participant runs no older module than the home's node has for it.
    pub(super) async fn participant_request(
        &self,
        call: Box<Call>,
        payload: Bytes,
        deadline: Instant,
        follow: &Follow,
    ) -> Result<Request, Status> {
        let forwarded = Forwarded { call, payload, deadline };
        if forwarded.is_ahead_of(&self.registry.live()) {
            Box::pin(forwarded.catch_up(&self.registry, follow)).await?;
        }
        self.request(forwarded)
    }

    fn request(&self, forwarded: Forwarded) -> Result<Request, Status> {
        let Forwarded { call, payload, deadline } = forwarded;
        let live = self.registry.live();
        let Some((service, method)) = live.method(&call.service, &call.method) else {
            return Err(Status::unimplemented(format!(
                "{}/{} is not deployed",
                call.service, call.method
            )));
        };
        let metadata = messages::entries(call.metadata);
        Ok(Request {
            trace: Trace::named_in(&metadata),
            service: service.clone(),
            method: method.clone(),
            payload,
            metadata,
            idempotency_key: call.idempotency_key.map(Into::into),
            deadline,
            request_id: call.request_id.into(),
            consistency: messages::consistency_of(call.consistency),
            chain: CallChain::of(call.functions, call.function_names)
                .repeated_by(Repeater::decode(&call.repeater))
                .compensating(call.is_compensation)
                .with_origin(call.origin_ms),
            has_timeout: call.has_timeout,
            answer_metadata: call.takes_metadata.then(Arc::default),
            writes: call.write_tokens.map(|given| Arc::new(KnownWrites::new(given))),
            sent_by: match call.from_function {
                true => SentBy::Function,
                false => SentBy::Client,
            },
            live: call.live.map(messages::live_read_of),
            fresh: None,
        })
    }
}
