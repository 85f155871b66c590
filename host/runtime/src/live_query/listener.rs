//! Gets an entity's messages for all of this node's connections to it, and puts them into their inboxes. So a broadcast
//! crosses to a node once, and is encoded there once for each format.

use std::collections::HashMap;
use std::sync::Arc;
use std::task::Waker;

use bytes::Bytes;
use parking_lot::Mutex;
use stead_proto::peer::v1::listen::{Arrival, Position, Step};
use stead_proto::peer::v1::notice::{Ended, Kind, Sent};
use stead_proto::peer::v1::{Heard, Listen, Notice};
use tokio::sync::{Notify, SetOnce, oneshot};
use tokio_util::sync::CancellationToken;

use crate::entity::connections::switchboard::{NoticesLost, is_full_batch};
use crate::limits;
use crate::live_query::answer::{AnswerRoom, LiveAnswer};
use crate::live_query::connection_caller::ConnectionCaller;
use crate::live_query::inbox::ConnectionInbox;
use crate::live_query::inboxes::NodeInboxes;
use crate::request::AnswerId;
use crate::router::Router;
use stead_common::telemetry::{Metrics, PeerLabels, ResultLabels};
use stead_common::{Address, Code, FairBudget, NodeId, Status, budget, clock, wait_until};
use stead_registry::Registry;
use stead_wasm::connection_calls::ConnectionId;

/// What all listeners of a node share.
pub(super) struct ListenerContext {
    pub(super) registry: Registry,
    pub(super) router: Router,
    pub(super) metrics: Metrics,
    pub(super) stop: CancellationToken,
    pub(super) inboxes: NodeInboxes,
    /// Counts messages until the last connection has sent them.
    messages: Arc<FairBudget>,
}

pub(super) struct EntityListener {
    pub(super) id: u64,
    pub(super) address: Address,
    pub(super) context: Arc<ListenerContext>,
    /// Set once the owner has a queue for the listener. Only then may a connection be opened.
    pub(super) arrived: SetOnce<Result<(), Status>>,
    room: AnswerRoom,
    state: Mutex<State>,
    someone_left: Notify,
    caught_up: Notify,
}

#[derive(Default)]
struct State {
    connections: HashMap<ConnectionId, HeldConnection>,
    /// The connections of which the owner has still to learn that they are given up.
    left: Vec<String>,
    /// It works on a full batch, so the owner probably has more.
    is_behind: bool,
    has_ended: bool,
}

struct HeldConnection {
    caller: Arc<ConnectionCaller>,
    inbox: Arc<ConnectionInbox>,
    /// Waits until the connection joins. Until then it gets no broadcast.
    opener: Option<oneshot::Sender<Result<(), Status>>>,
    /// Of one of its messages. It ends the connection behind what the entity has sent before.
    failure: Option<Box<Status>>,
}

impl ListenerContext {
    pub(super) fn new(
        registry: Registry,
        router: Router,
        metrics: Metrics,
        messages: Arc<FairBudget>,
    ) -> Self {
        Self {
            registry,
            router,
            metrics,
            stop: CancellationToken::new(),
            inboxes: NodeInboxes::default(),
            messages,
        }
    }

    pub(super) fn count_messages(&self, direction: &'static str, count: u64) {
        self.metrics.connection_messages.get_or_create(&PeerLabels { direction }).inc_by(count);
    }
}

impl EntityListener {
    pub(super) fn new(id: u64, first: &ConnectionCaller, context: Arc<ListenerContext>) -> Self {
        Self {
            id,
            address: first.address.clone(),
            room: AnswerRoom { budget: context.messages.clone(), service: first.service.clone() },
            context,
            arrived: SetOnce::new(),
            state: Mutex::default(),
            someone_left: Notify::new(),
            caught_up: Notify::new(),
        }
    }

    /// The receiver learns when the connection has joined. None if the listener has ended.
    pub(super) fn add(
        &self,
        caller: &Arc<ConnectionCaller>,
        inbox: &Arc<ConnectionInbox>,
    ) -> Option<oneshot::Receiver<Result<(), Status>>> {
        let mut state = self.state.lock();
        if state.has_ended {
            return None;
        }
        let (opener, joined) = oneshot::channel();
        let held = HeldConnection {
            caller: caller.clone(),
            inbox: inbox.clone(),
            opener: Some(opener),
            failure: None,
        };
        state.connections.insert(caller.id.clone(), held);
        Some(joined)
    }

    pub(super) fn is_open(&self, id: &str) -> bool {
        self.state.lock().connections.get(id).is_some_and(|held| held.failure.is_none())
    }

    /// Keeps a client from sending faster than this node passes the entity's messages on. It waits for no reader.
    pub(super) async fn keep_pace(&self) {
        wait_until(&self.caught_up, || !self.state.lock().is_behind).await;
    }

    /// The client has gone away.
    pub(super) fn leave(&self, id: &str) {
        self.give_up(&mut self.state.lock(), id, Status::new(Code::Ok, ""), "left");
    }

    pub(super) fn fail(&self, id: &str, failure: Status) {
        let mut state = self.state.lock();
        if let Some(held) = state.connections.get_mut(id) {
            held.failure = Some(Box::new(failure));
            self.tell_owner(&mut state, id);
        }
    }

    /// Returns when the listener has no connection left.
    pub(super) async fn run(&self) {
        let failure = tokio::select! {
            biased;
            () = self.context.stop.cancelled() => Some(Status::unavailable("the node is stopping; connect again")),
            () = self.follow_deployments() => None,
            followed = self.follow() => followed.err(),
        };
        self.end_all(failure.unwrap_or_else(|| NoticesLost.into()));
        self.set_behind(false);
        // If this fails, the owner notices the listener's absence.
        let farewell = self.request(Step::Farewell(()));
        let _ = Box::pin(self.context.router.listen_at_owner(&self.address, &farewell)).await;
    }

    async fn follow(&self) -> Result<(), Status> {
        let mut arrival = Arrival::default();
        loop {
            let request = self.request(Step::Arrival(arrival));
            let (node, mut heard) =
                Box::pin(self.context.router.listen_at_owner(&self.address, &request)).await?;
            drop(request);
            let _ = self.arrived.set(Ok(()));
            arrival = loop {
                let position = heard.position.ok_or(NoticesLost)?;
                self.set_behind(is_full_batch(&heard.notices));
                let woken = self.deliver(heard.notices).await;
                if self.end_if_unused() {
                    return Ok(());
                }
                if heard.has_moved {
                    break self.arrival_after(position.epoch);
                }
                rest_after(woken).await;
                self.set_behind(false);
                heard = self.next_notices(node, position).await?;
            };
        }
    }

    fn set_behind(&self, is_behind: bool) {
        let was_behind = std::mem::replace(&mut self.state.lock().is_behind, is_behind);
        if was_behind && !is_behind {
            self.caught_up.notify_waiters();
        }
    }

    async fn next_notices(
        &self,
        node: Option<NodeId>,
        position: Position,
    ) -> Result<Heard, Status> {
        loop {
            let request = self.request(Step::Position(position));
            let someone_left =
                wait_until(&self.someone_left, || !self.state.lock().left.is_empty());
            tokio::select! {
                biased;
                heard = self.context.router.listen_at(node, &self.address, &request) => return heard,
                () = someone_left, if request.left.is_empty() => {}
            }
        }
    }

    async fn follow_deployments(&self) {
        let mut revisions = self.context.registry.watch();
        loop {
            revisions.mark_unchanged();
            self.check_callers();
            if revisions.changed().await.is_err() {
                return;
            }
        }
    }

    fn check_callers(&self) {
        let live = self.context.registry.live();
        let mut state = self.state.lock();
        let mut refused = Vec::new();
        for (id, held) in &state.connections {
            if let Err(status) = held.caller.target(&live) {
                refused.push((id.clone(), status));
            }
        }
        for (id, status) in refused {
            self.give_up(&mut state, &id, status, "failed");
        }
    }

    fn request(&self, step: Step) -> Listen {
        let mut state = self.state.lock();
        let count = state.left.len().min(limits::CONNECTIONS_PER_ENTITY_MAX);
        let later = state.left.split_off(count);
        Listen {
            journal: self.address.journal.as_str().into(),
            id: self.address.id.as_str().into(),
            listener: self.id,
            left: std::mem::replace(&mut state.left, later),
            step: Some(step),
        }
    }

    fn arrival_after(&self, epoch: u64) -> Arrival {
        let state = self.state.lock();
        Arrival {
            epoch,
            held: state.connections.keys().map(|id| id.to_string()).collect(),
            has_joined: state.connections.values().any(HeldConnection::has_joined),
        }
    }

    /// Returns the number of connections that it has woken.
    async fn deliver(&self, notices: Vec<Notice>) -> usize {
        self.context.inboxes.make_room(&self.room, clock::now());
        let mut readers = WaitingReaders::default();
        for notice in notices {
            self.take_notice(notice, &mut readers.0);
            tokio::task::consume_budget().await;
        }
        readers.0.len()
    }

    fn take_notice(&self, notice: Notice, readers: &mut Vec<Waker>) {
        let state = &mut *self.state.lock();
        match notice.kind {
            Some(Kind::Joined(id)) => match state.connections.get_mut(id.as_str()) {
                Some(held) => {
                    if let Some(opener) = held.opener.take() {
                        let _ = opener.send(Ok(()));
                    }
                }
                // Its client has left while the opening was on its way.
                None => self.tell_owner(state, &id),
            },
            Some(Kind::Sent(sent)) => self.pass_on(state, &sent, readers),
            Some(Kind::Ended(ended)) => self.close(state, ended),
            Some(Kind::Left(id)) => {
                if let Some(mut held) = state.connections.remove(id.as_str()) {
                    let failure =
                        held.failure.take().map_or_else(|| NoticesLost.into(), |failure| *failure);
                    self.end(held, failure, "failed");
                }
            }
            None => {}
        }
    }

    fn pass_on(&self, state: &mut State, sent: &Sent, readers: &mut Vec<Waker>) {
        let (message, unread_bytes_max) = self.shared_message(&sent.payload);
        let mut behind = Vec::new();
        let mut count = 0;
        let mut push = |held: &HeldConnection| {
            let pushed = match &message {
                Ok(message) => {
                    held.inbox.push(message, unread_bytes_max, &self.room).map_err(Status::from)
                }
                Err(no_room) => Err(no_room.clone()),
            };
            match pushed {
                Ok(reader) => {
                    readers.extend(reader);
                    count += 1;
                }
                Err(status) => behind.push((held.caller.id.clone(), status)),
            }
        };
        match &sent.connection {
            Some(id) => state.connections.get(id.as_str()).into_iter().for_each(&mut push),
            None => state.connections.values().filter(|held| held.gets(sent)).for_each(&mut push),
        }
        self.context.count_messages("out", count);
        for (id, status) in behind {
            self.give_up(state, &id, status, "slow");
        }
    }

    /// Also returns how far a connection may be behind. Without room, small messages still reach those that keep up.
    fn shared_message(&self, payload: &[u8]) -> (Result<Arc<LiveAnswer>, Status>, usize) {
        // A slice would keep the whole response of the owner.
        let mut reply = Bytes::copy_from_slice(payload);
        let mut unread_bytes_max = limits::CONNECTION_UNREAD_BYTES_MAX;
        // An answer counts only what is large, but small messages pile up too, each with its JSON.
        let small_bytes =
            reply.len().min(limits::SMALL_ANSWER_BYTES) + limits::CONNECTION_ENTRY_BYTES;
        match self
            .room
            .budget
            .reserve(&self.room.service, small_bytes * limits::REMEMBERED_JSON_FACTOR)
        {
            Some(reservation) => reply = budget::keeping(reply, reservation),
            None => unread_bytes_max = limits::CONNECTION_UNREAD_CROWDED_BYTES_MAX,
        }
        (LiveAnswer::new(AnswerId(0), reply, &self.room).map(Arc::new), unread_bytes_max)
    }

    fn close(&self, state: &mut State, ended: Ended) {
        let status = Status::new(Code::from_u32(ended.code).unwrap_or(Code::Unknown), ended.reason);
        let closed: Vec<HeldConnection> = match ended.connection {
            Some(id) => state.connections.remove(id.as_str()).into_iter().collect(),
            None => state
                .connections
                .extract_if(|_, held| held.has_joined())
                .map(|(_, held)| held)
                .collect(),
        };
        for held in closed {
            self.end(held, status.clone(), "closed");
        }
    }

    fn give_up(&self, state: &mut State, id: &str, status: Status, result: &'static str) {
        if let Some(held) = state.connections.remove(id) {
            self.end(held, status, result);
            self.tell_owner(state, id);
        }
    }

    fn tell_owner(&self, state: &mut State, id: &str) {
        state.left.push(id.to_owned());
        self.someone_left.notify_waiters();
    }

    fn end_if_unused(&self) -> bool {
        let mut state = self.state.lock();
        state.has_ended = state.connections.is_empty();
        state.has_ended
    }

    fn end_all(&self, status: Status) {
        let mut state = self.state.lock();
        state.has_ended = true;
        for (_, mut held) in state.connections.drain() {
            let status = held.failure.take().map_or_else(|| status.clone(), |failure| *failure);
            self.end(held, status, "lost");
        }
        let _ = self.arrived.set(Err(status));
    }

    /// `result` is the label for the metric.
    fn end(&self, held: HeldConnection, status: Status, result: &'static str) {
        if let Some(opener) = held.opener {
            let _ = opener.send(Err(status));
            return;
        }
        let result = if held.inbox.was_evicted() { "slow" } else { result };
        self.context.metrics.connection_ends.get_or_create(&ResultLabels { result }).inc();
        held.inbox.end(status);
    }
}

impl HeldConnection {
    fn has_joined(&self) -> bool {
        self.opener.is_none()
    }

    fn gets(&self, broadcast: &Sent) -> bool {
        let ConnectionCaller { id, method, .. } = &*self.caller;
        self.has_joined()
            && **method == *broadcast.method
            && broadcast.except.binary_search_by(|other| other.as_str().cmp(id)).is_err()
    }
}

/// Readers with new messages. They are woken when this is dropped, so each finds a whole batch.
#[derive(Default)]
struct WaitingReaders(Vec<Waker>);

impl Drop for WaitingReaders {
    fn drop(&mut self) {
        self.0.drain(..).for_each(Waker::wake);
    }
}

/// Lets the readers run.
async fn rest_after(woken: usize) {
    if woken < limits::LISTENER_RESTS_FROM {
        return tokio::task::yield_now().await;
    }
    let rest = limits::LISTENER_REST_PER_CONNECTION * woken as u32;
    tokio::time::sleep(rest.min(limits::LIVE_SEND_EVERY_MAX)).await;
}
