//! Live methods: a caller gets the answer now, and again whenever it has changed.
//!
//! Callers with the same request share one query. Its task asks for the next answer, at the node
//! that owns the entity or from the rows of the view, and hands it to all. An answer is known by its
//! meaning (`AnswerId`), so it does not matter which node gives it, and a caller who comes back is not
//! sent what it has. Slow callers skip to the newest answer.
//!
//! After a deploy has changed the fields of a response, the JSON of an open stream keeps the fields that it began with.
//!
//! Connections to entities share the encodings and the bounds of live methods. But they skip nothing, so each has an inbox,
//! which the node's listener for the entity fills. `entity/connections.rs` describes the whole way.

mod answer;
mod broadcast;
mod caller;
mod connection;
mod connection_caller;
mod inbox;
mod inboxes;
mod listener;
mod publisher;
mod query;
mod renewal;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;

use crate::limits;
use crate::live_query::answer::AnswerRoom;
use crate::live_query::connection::HeldConnections;
use crate::live_query::listener::ListenerContext;
use crate::live_query::publisher::Publisher;
use crate::live_query::query::LiveQuery;
use crate::request::{AnswerId, Consistency, LiveRead, Request};
use crate::router::Router;
use crate::view::Views;
use stead_common::telemetry::Metrics;
use stead_common::{CLAIM, FairBudget, Status, clock};
use stead_registry::{Access, Kind, Method, Registry, Service};

pub use answer::LiveAnswer;
pub use caller::LiveCaller;
pub use connection::{ConnectionReceiver, ConnectionSender};

/// The live queries of this node's callers. Cheap to clone.
#[derive(Clone)]
pub struct LiveQueries(Arc<Inner>);

struct Inner {
    registry: Registry,
    router: Router,
    views: Views,
    metrics: Metrics,
    /// A query is evaluated once in this time at most.
    every: Duration,
    publisher: Publisher,
    queries: Mutex<HashMap<QueryKey, Weak<LiveQuery>>>,
    /// Counts the large requests of each service, and its large answers until the last caller has sent them.
    answers: Arc<FairBudget>,
    callers: Arc<FairBudget>,
    connections: Arc<HeldConnections>,
    is_stopping: AtomicBool,
}

/// Callers with the same key get the same answers.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct QueryKey {
    service: Arc<str>,
    /// The live method.
    method: Arc<str>,
    /// The rule that the callers have passed.
    access: Arc<Access>,
    payload: Bytes,
    /// Of the caller's token. The handler gets no other metadata. None if the caller has claims, but the answer
    /// cannot depend on them.
    claims: Option<Vec<(String, String)>>,
    consistency: Consistency,
}

impl LiveQueries {
    pub fn new(
        registry: Registry,
        router: Router,
        views: Views,
        metrics: Metrics,
        every: Duration,
    ) -> Self {
        let answers = Arc::new(FairBudget::new(limits::LIVE_ANSWERS_BYTES_MAX));
        let callers = Arc::new(FairBudget::new(limits::LIVE_CALLERS_MAX));
        let context = ListenerContext::new(
            registry.clone(),
            router.clone(),
            metrics.clone(),
            answers.clone(),
        );
        Self(Arc::new(Inner {
            registry,
            router,
            views,
            metrics,
            every,
            publisher: Publisher::start(every.min(limits::LIVE_SEND_EVERY_MAX)),
            queries: Mutex::default(),
            connections: Arc::new(HeldConnections::new(context, callers.clone())),
            answers,
            callers,
            is_stopping: AtomicBool::new(false),
        }))
    }

    /// Begins to answer a call of a live method, once there is a first answer or a row is known to be missing.
    /// An answer that the caller has `seen` is not sent again. Callers with the same number of a `connection` are woken together.
    pub async fn call(
        &self,
        request: &Request,
        seen: Option<AnswerId>,
        connection: u64,
    ) -> Result<LiveCaller, Status> {
        // Each look at a stale state would replay the entity.
        let consistency = match request.consistency {
            Consistency::Stale => Consistency::Leased,
            other => other,
        };
        let mut claims = request.metadata.clone();
        claims.retain(|(name, _)| name.starts_with(CLAIM));
        let sees_claims = sees_claims(&request.service, &request.method);
        let service = request.service.name.to_arc();
        let room = AnswerRoom { budget: self.0.answers.clone(), service: service.clone() };
        let key = QueryKey {
            service,
            method: request.method.name.clone(),
            access: request.method.access.clone(),
            // A clone would keep the whole buffer of the connection.
            payload: room.cover(Bytes::copy_from_slice(&request.payload))?,
            claims: (sees_claims || claims.is_empty()).then_some(claims),
            consistency,
        };
        let has_writes = request.service.kind == Kind::View
            && Box::pin(self.0.views.wait_for_writes(request)).await?;
        let since = has_writes.then(clock::now);
        let mut caller = LiveCaller::new(&self.0, key, seen, connection)?;
        match tokio::time::timeout_at(request.deadline, caller.ready(since)).await {
            Ok(ready) => ready.map(|()| caller),
            Err(_) => Err(Status::deadline_exceeded("the deadline passed before the first answer")),
        }
    }

    /// Opens a connection to an entity with the request as its first message, whose access the caller has checked. Later
    /// messages are checked here, with `checks_tokens`. Returns once the opening is durable. The future may be dropped.
    pub fn connect(
        &self,
        request: Request,
        checks_tokens: bool,
    ) -> BoxFuture<'static, Result<(ConnectionSender, ConnectionReceiver), Status>> {
        Box::pin(self.0.connections.clone().open(request, checks_tokens))
    }

    /// Ends all streams, with an error after which clients try again, at another node or later.
    pub fn stop(&self) {
        self.0.is_stopping.store(true, Ordering::SeqCst);
        self.0.connections.stop();
        let queries: Vec<_> = self.0.queries.lock().values().filter_map(Weak::upgrade).collect();
        for query in queries {
            query.answers.send(Err(stopping()));
        }
    }
}

impl Inner {
    /// The query for this key, which begins with its first caller.
    fn query(self: &Arc<Self>, key: QueryKey) -> Arc<LiveQuery> {
        let mut queries = self.queries.lock();
        if let Some(query) = queries.get(&key).and_then(Weak::upgrade) {
            return query;
        }
        let query = LiveQuery::start(self, key.clone());
        queries.insert(key, Arc::downgrade(&query));
        query
    }

    /// Lets the next caller with this key begin a new query, unless one has begun.
    fn forget(&self, key: &QueryKey, query: &Weak<LiveQuery>) {
        let mut queries = self.queries.lock();
        if queries.get(key).is_some_and(|known| known.ptr_eq(query)) {
            queries.remove(key);
        }
    }

    /// Publishes answers, which may repeat the one that was `seen`. Returns when it has to be called again, as
    /// after a deployment. None stands for a row of a view that does not exist.
    async fn next_answers(
        &self,
        key: &QueryKey,
        seen: Option<AnswerId>,
        publish: impl FnMut(&Method, Option<Bytes>) -> Result<(), Status>,
    ) -> Result<(), Status> {
        let mut revisions = self.registry.watch();
        revisions.mark_unchanged();
        tokio::select! {
            ended = self.answers_after(key, seen, publish) => ended,
            _ = revisions.changed() => Ok(()),
        }
    }

    async fn answers_after(
        &self,
        key: &QueryKey,
        seen: Option<AnswerId>,
        mut publish: impl FnMut(&Method, Option<Bytes>) -> Result<(), Status>,
    ) -> Result<(), Status> {
        let live = self.registry.live();
        let Some((service, method)) = live.method(&key.service, &key.method) else {
            return Err(undeployed(key));
        };
        if method.access != key.access {
            return Err(Status::unauthenticated(
                "a deployment has changed who may call this method; call again",
            ));
        }
        if key.claims.is_none() && sees_claims(service, method) {
            return Err(Status::unauthenticated(
                "since a deployment the answer depends on the caller's token; call again",
            ));
        }
        if service.view().is_some() {
            let request = Box::new(Request {
                metadata: key.claims.clone().unwrap_or_default(),
                ..Request::new(service.clone(), method.clone(), key.payload.clone())
            });
            let publish = |reply| publish(method, reply);
            return Box::pin(self.views.follow(&request, self.every, publish)).await;
        }
        let Some(answering) = answering(service, method).cloned() else {
            return Err(undeployed(key));
        };
        let request = Request {
            metadata: key.claims.clone().unwrap_or_default(),
            consistency: key.consistency,
            deadline: clock::now() + limits::LIVE_READ_MAX + limits::CALL_DEADLINE_DEFAULT,
            live: Some(LiveRead { seen }),
            ..Request::new(service.clone(), answering.clone(), key.payload.clone())
        };
        // The wait may be long, and the old revision may be large.
        drop(live);
        let mut publish = |reply| publish(&answering, Some(reply));
        match request.service.kind {
            Kind::Replicated => {
                Box::pin(self.router.replicated().follow(&request, self.every, publish)).await
            }
            _ => publish(Box::pin(self.router.call(request)).await?),
        }
    }
}

/// The method of an entity that answers a live one. None for a view.
fn answering<'a>(service: &'a Service, live: &'a Arc<Method>) -> Option<&'a Arc<Method>> {
    let unary = live.answered_by().and_then(|name| service.methods.get(name));
    unary.or(live.is_durable_stream().then_some(live))
}

/// Whether the answers of a live method can depend on the caller's claims.
fn sees_claims(service: &Service, live: &Arc<Method>) -> bool {
    match service.kind {
        Kind::View => Views::uses_claims(service, live),
        _ => answering(service, live).is_some_and(|answering| !answering.is_cacheable),
    }
}

fn undeployed(key: &QueryKey) -> Status {
    let QueryKey { service, method, .. } = key;
    Status::unimplemented(format!("{service}/{method} is not deployed any more"))
}

fn stopping() -> Status {
    Status::unavailable("the node is stopping; call again")
}
