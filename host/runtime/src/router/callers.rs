//! Calls of functions to other functions.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use tokio_util::task::AbortOnDropHandle;

use crate::action::{Actions, Input, Messages, WeakActions, stream};
use crate::entity::WeakEntities;
use crate::replicated::Replicated;
use crate::request::{Caller, ReplyFuture, Request};
use crate::router::{Clustered, Router};
use crate::view::Views;
use stead_common::Status;
use stead_common::clock;
use stead_common::trace::SpanKind;
use stead_registry::Kind;

/// Reaches functions of every kind: entities through the router, actions in this process, views
/// in the store.
pub(crate) struct Callers {
    // Entities and actions hold this caller, so it must not keep them alive.
    entities: WeakEntities,
    replicated: Replicated,
    cluster: Option<Arc<Clustered>>,
    actions: WeakActions,
    views: Views,
}

impl Callers {
    pub(crate) fn new(router: &Router, actions: WeakActions, views: Views) -> Self {
        let (entities, cluster) = (router.entities.downgrade(), router.cluster.clone());
        let replicated = router.replicated.clone();
        Self { entities, replicated, cluster, actions, views }
    }

    fn router(&self) -> Option<Router> {
        let entities = self.entities.upgrade()?;
        let replicated = self.replicated.clone();
        Some(Router { entities, replicated, cluster: self.cluster.clone() })
    }
}

impl Caller for Callers {
    fn call(&self, mut request: Request) -> ReplyFuture {
        let (router, actions, views) = (self.router(), self.actions.clone(), self.views.clone());
        let deadline = request.deadline;
        Box::pin(async move {
            request.check_chain()?;
            let mut span = request.span(SpanKind::Client, "");
            request.trace = span.trace();
            // On a task of its own: guests decide how long a chain of calls is, and futures within
            // each other could overflow the stack. The task ends if the caller gives up.
            let reply = tokio::spawn(reach(request, router, actions, views));
            let reply = tokio::time::timeout_at(deadline, AbortOnDropHandle::new(reply)).await;
            let reply = match reply {
                Ok(Ok(reply)) => reply,
                Ok(Err(error)) => {
                    tracing::error!(%error, "a call of a function ended without an answer");
                    Err(Status::internal("the call ended without an answer"))
                }
                Err(_) => Err(late()),
            };
            span.answered(&reply);
            reply
        })
    }

    /// The stack stays shallow, because an entity's own calls get tasks.
    fn call_in_place(&self, mut request: Request) -> ReplyFuture {
        let is_entity = !matches!(request.service.kind, Kind::Action | Kind::View);
        // No timer of this task rings during a turn.
        let outlasts_turn = request.deadline > clock::now() + request.service.limits.deadline;
        let router = match self.router() {
            Some(router) if is_entity && outlasts_turn && !request.method.streams() => router,
            _ => return self.call(request),
        };
        Box::pin(async move {
            request.check_chain()?;
            let mut span = request.span(SpanKind::Client, "");
            request.trace = span.trace();
            let deadline = request.deadline;
            let reply = clock::until(deadline, pin!(router.call(request))).await;
            let reply = reply.unwrap_or_else(|| Err(late()));
            span.answered(&reply);
            reply
        })
    }
}

fn late() -> Status {
    Status::deadline_exceeded("the call took longer than its deadline allows")
}

async fn reach(
    request: Request,
    router: Option<Router>,
    actions: WeakActions,
    views: Views,
) -> Result<Bytes, Status> {
    let stopping = || Status::unavailable("the node is stopping; a retry is safe");
    let path = &request.method.path;
    if request.method.streams() {
        let has_source = request.method.consume().is_some() || request.method.subscribe().is_some();
        if has_source && request.chain.hops() == 0 {
            return Box::pin(feed_stream(actions.upgrade().ok_or_else(stopping)?, request)).await;
        }
        return Err(Status::unimplemented(format!(
            "{path} streams; functions can call only unary methods"
        )));
    }
    match request.service.kind {
        Kind::EventSourced | Kind::Value | Kind::Workflow | Kind::Replicated => {
            router.ok_or_else(stopping)?.call(request).await
        }
        Kind::Action => {
            let actions = actions.upgrade().ok_or_else(stopping)?;
            actions.call(request, None).await
        }
        Kind::View => views.call(&request).await,
    }
}

/// Gives an event or a broker's message to a method that streams, as Cloudstate does: it is the only request, and is
/// handled when the responses end. Nobody reads those.
async fn feed_stream(actions: Actions, mut request: Request) -> Result<Bytes, Status> {
    let mut input: Option<Input> = None;
    if request.method.descriptor.is_client_streaming() {
        input = Some(Box::new(OnlyRequest(Some(std::mem::take(&mut request.payload)))));
    }
    if !request.method.descriptor.is_server_streaming() {
        return actions.call(request, input).await;
    }
    let (output, mut answers) = stream::channel();
    let discard = async {
        while poll_fn(|cx| answers.poll_next(cx)).await.is_some() {}
        std::future::pending().await
    };
    tokio::select! {
        ended = actions.stream(request, input, output) => ended.map(|()| Bytes::new()),
        never = discard => never,
    }
}

struct OnlyRequest(Option<Bytes>);

impl Messages for OnlyRequest {
    fn next(&mut self) -> BoxFuture<'_, Option<Result<Bytes, Status>>> {
        Box::pin(async move { self.0.take().map(Ok) })
    }
}
