//! A client's connection to an entity, at the node that holds it. It has no task of its own.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::entity::actor::mailbox_is_full;
use crate::entity::connections::switchboard::NoticesLost;
use crate::limits;
use crate::live_query::answer::LiveAnswer;
use crate::live_query::connection_caller::ConnectionCaller;
use crate::live_query::inbox::ConnectionInbox;
use crate::live_query::listener::{EntityListener, ListenerContext};
use crate::request::{ConnectionTurn, Request};
use crate::router::Router;
use stead_common::telemetry::Gauged;
use stead_common::{Address, FairBudget, FairReservation, Status, backoff, clock};
use stead_wasm::connection_calls::connection_id;

/// The way from the client to the entity. The connection stays open without it.
#[derive(Clone)]
pub struct ConnectionSender {
    caller: Arc<ConnectionCaller>,
    listener: Arc<EntityListener>,
}

/// The way from the entity to the client. Dropping it closes the connection.
pub struct ConnectionReceiver {
    sender: ConnectionSender,
    inbox: Arc<ConnectionInbox>,
    _counted: Gauged,
    _reservation: FairReservation,
}

/// The connections of a node, by entity.
pub(super) struct HeldConnections {
    context: Arc<ListenerContext>,
    callers: Arc<FairBudget>,
    listeners: Mutex<HashMap<Address, Arc<EntityListener>>>,
    /// Orders the ids of one millisecond.
    opened: AtomicU16,
}

impl HeldConnections {
    pub(super) fn new(context: ListenerContext, callers: Arc<FairBudget>) -> Self {
        Self {
            context: Arc::new(context),
            callers,
            listeners: Mutex::default(),
            opened: AtomicU16::new(0),
        }
    }

    pub(super) async fn open(
        self: Arc<Self>,
        mut request: Request,
        checks_tokens: bool,
    ) -> Result<(ConnectionSender, ConnectionReceiver), Status> {
        let number = self.opened.fetch_add(1, Ordering::Relaxed);
        let id = connection_id(clock::unix_ms(), number, unrelated_random());
        let caller = Arc::new(ConnectionCaller::new(id, &request, checks_tokens)?);
        let Some(_reservation) = self.callers.reserve(&caller.service, 1) else {
            return Err(Status::resource_exhausted(format!(
                "this node has as many connections and live calls of {} as it may; try again later",
                caller.service
            )));
        };
        let inbox = self.context.inboxes.add(caller.id.clone(), caller.service.clone());
        let (listener, joined) = self.add(&caller, &inbox);
        let sender = ConnectionSender { caller: caller.clone(), listener: listener.clone() };
        let _counted = Gauged::new(&self.context.metrics.entity_connections);
        let receiver = ConnectionReceiver { sender: sender.clone(), inbox, _counted, _reservation };
        // The listener checks its connections after each deployment, but this one may have come just after that.
        caller.target(&self.context.registry.live())?;

        let deadline = request.deadline.min(clock::now() + limits::CALL_DEADLINE_DEFAULT);
        ConnectionTurn::Opened { listener: listener.id }.name_in(&mut request.metadata, &caller.id);
        // A receipt would answer a second opening without a turn.
        let request =
            Request { deadline, idempotency_key: None, consistency: caller.consistency, ..request };
        let opening = async {
            listener.arrived.wait().await.clone()?;
            run_turn(&self.context.router, request).await?;
            joined.await.unwrap_or_else(|_| Err(NoticesLost.into()))
        };
        let Ok(opened) = tokio::time::timeout_at(deadline, opening).await else {
            return Err(Status::deadline_exceeded(
                "the deadline passed before the entity had accepted the connection",
            ));
        };
        opened.map(|()| (sender, receiver))
    }

    pub(super) fn stop(&self) {
        self.context.stop.cancel();
    }

    /// Adds a connection to its entity's listener, which begins with the first one.
    fn add(
        self: &Arc<Self>,
        caller: &Arc<ConnectionCaller>,
        inbox: &Arc<ConnectionInbox>,
    ) -> (Arc<EntityListener>, oneshot::Receiver<Result<(), Status>>) {
        let mut listeners = self.listeners.lock();
        loop {
            if let Some(listener) = listeners.get(&caller.address)
                && let Some(joined) = listener.add(caller, inbox)
            {
                return (listener.clone(), joined);
            }
            let listener =
                Arc::new(EntityListener::new(unrelated_random(), caller, self.context.clone()));
            listeners.insert(caller.address.clone(), listener.clone());
            stead_common::spawn_supervised("connections", self.clone().listen(listener));
        }
    }

    async fn listen(self: Arc<Self>, listener: Arc<EntityListener>) {
        // Waits until `add` has given the listener its first connection.
        drop(self.listeners.lock());
        listener.run().await;
        let mut listeners = self.listeners.lock();
        if listeners.get(&listener.address).is_some_and(|known| known.id == listener.id) {
            listeners.remove(&listener.address);
        }
    }
}

impl ConnectionSender {
    /// Ends the connection with this status, behind the messages of its earlier turns.
    pub fn fail(&self, status: Status) {
        self.listener.fail(&self.caller.id, status);
    }

    /// Runs the turn of a message, which must end before the next one is sent. False if the connection is ending: the
    /// receiver then gives the reason, behind the earlier messages.
    pub fn send(&self, message: Bytes) -> BoxFuture<'static, bool> {
        let Self { caller, listener } = self.clone();
        Box::pin(async move {
            listener.keep_pace().await;
            if !listener.is_open(&caller.id) {
                return false;
            }
            let context = &listener.context;
            context.count_messages("in", 1);
            let request = caller.request(&context.registry.live(), &message);
            let result = match request {
                Ok(request) => run_turn(&context.router, request).await,
                Err(status) => Err(status),
            };
            let Err(status) = result else { return true };
            listener.fail(&caller.id, status);
            false
        })
    }
}

impl ConnectionReceiver {
    pub fn id(&self) -> &str {
        &self.sender.caller.id
    }

    /// None after a normal end. Other connections share the message, whose id means nothing.
    pub fn poll_next(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Option<Arc<LiveAnswer>>, Status>> {
        self.inbox.poll_next(cx)
    }
}

impl Drop for ConnectionReceiver {
    fn drop(&mut self) {
        self.sender.listener.leave(self.id());
        self.sender.listener.context.inboxes.remove(self.id());
    }
}

/// An entity may have more connections than places in its mailbox, so a turn waits for one.
async fn run_turn(router: &Router, request: Request) -> Result<(), Status> {
    let mut refusals = 0;
    loop {
        let Err(status) = router.call(request.clone()).await else { return Ok(()) };
        refusals += 1;
        let again_at =
            clock::now() + backoff(refusals, limits::LIVE_RETRY_MIN, limits::LIVE_RETRY_MAX);
        if status != mailbox_is_full() || again_at >= request.deadline {
            return Err(status);
        }
        tokio::time::sleep_until(again_at).await;
    }
}

/// Clients may see an id, so it must not come from the sequence that seeds commands.
fn unrelated_random() -> u64 {
    RandomState::new().hash_one(clock::unix_ms())
}
