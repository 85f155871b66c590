//! Which listener has which of an entity's connections, what it has still to get, and which closes the entity is owed.
//! It knows only what is durable, and does no I/O.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::sync::Arc;

use stead_proto::peer::v1::listen::{Arrival, Position};
use stead_proto::peer::v1::notice::{Ended, Kind, Sent};
use stead_proto::peer::v1::{Heard, Notice};

use crate::entity::connections::dispatch::ConnectionDispatch;
use crate::limits;
use stead_common::clock::Instant;
use stead_common::random::SplitMix64;
use stead_common::{Epoch, FairReservation, Status, backoff};
use stead_wasm::connection_calls::{ConnectionCall, ConnectionId, ConnectionTable};

pub(super) struct Switchboard {
    epoch: Epoch,
    open: HashMap<ConnectionId, RoutedConnection>,
    queues: HashMap<u64, NoticeQueue>,
    owed: BTreeMap<ConnectionId, OwedClose>,
    queue_ids: SplitMix64,
    /// The shard was handed over, so no further turn runs in this epoch.
    pub(super) has_moved: bool,
    /// Closes have become due since the caller last reset this.
    pub(super) has_new_closes: bool,
}

struct RoutedConnection {
    listener: u64,
    method: Arc<str>,
    /// It was opened in an earlier epoch.
    is_inherited: bool,
}

/// The notices that one listener has not acknowledged.
struct NoticeQueue {
    id: u64,
    notices: VecDeque<(Kind, Option<Arc<FairReservation>>)>,
    bytes: usize,
    acknowledged: u64,
    /// It was made from the store, so it has every notice of this epoch.
    is_inherited: bool,
    knows_of_move: bool,
    /// The listener's requests that wait, and when the last one ended.
    waiting: usize,
    present_at: Instant,
}

#[derive(Clone)]
pub(super) struct OwedClose {
    pub(super) method: Arc<str>,
    failures: u32,
    retry_at: Option<Instant>,
}

/// The listener cannot get all its notices, so it must end its connections.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct NoticesLost;

impl From<NoticesLost> for Status {
    fn from(_: NoticesLost) -> Self {
        Self::unavailable(
            "the link to the entity's node was lost, so a message may be missing; connect again",
        )
    }
}

impl Switchboard {
    pub(super) fn new(epoch: Epoch, stored: &ConnectionTable, seed: u64, now: Instant) -> Self {
        let mut board = Self {
            epoch,
            open: HashMap::new(),
            queues: HashMap::new(),
            owed: BTreeMap::new(),
            queue_ids: SplitMix64::new(seed),
            has_moved: false,
            has_new_closes: false,
        };
        for (id, connection) in stored {
            let listener = connection.listener;
            let method = connection.method.clone();
            board
                .open
                .insert(id.clone(), RoutedConnection { listener, method, is_inherited: true });
            if connection.has_ended {
                board.end(id);
            } else {
                board.queue(listener, now).is_inherited = true;
            }
        }
        board
    }

    pub(super) fn is_empty(&self) -> bool {
        self.queues.is_empty() && self.owed.is_empty()
    }

    pub(super) fn has_listeners(&self) -> bool {
        !self.queues.is_empty()
    }

    pub(super) fn all_know_of_move(&self) -> bool {
        self.queues.values().all(|queue| queue.knows_of_move)
    }

    pub(super) fn dispatch(&mut self, dispatch: ConnectionDispatch, now: Instant) {
        let ConnectionDispatch { joined, closed, calls, ending, room } = dispatch;
        if let Some((id, connection)) = joined {
            let listener = connection.listener;
            self.queue(listener, now).push(Kind::Joined(id.to_string()), None);
            self.open.insert(
                id,
                RoutedConnection { listener, method: connection.method, is_inherited: false },
            );
        }
        if let Some(id) = closed {
            self.close_done(&id);
        }
        for call in calls {
            match call {
                ConnectionCall::Send { id, payload, .. } => {
                    let sent =
                        Sent { connection: Some(id.to_string()), payload, ..Sent::default() };
                    self.tell_one(&id, Kind::Sent(sent), room.as_ref());
                }
                ConnectionCall::Broadcast { method, payload, except } => {
                    self.tell_all(
                        &Kind::Sent(Sent { connection: None, method, except, payload }),
                        room.as_ref(),
                    );
                }
                ConnectionCall::Close { id, status } => {
                    self.tell_one(&id, ended(Some(id.to_string()), status), room.as_ref());
                    self.end(&id);
                }
            }
        }
        self.drop_listeners(|_, queue| queue.bytes > limits::LISTENER_BEHIND_BYTES_MAX);
        if let Some(status) = ending {
            self.tell_all(&ended(None, status), None);
            self.open = HashMap::new();
            self.owed.clear();
        }
    }

    /// Returns the position at which the listener begins.
    pub(super) fn arrive(
        &mut self,
        listener: u64,
        arrival: &Arrival,
        now: Instant,
    ) -> Result<Position, NoticesLost> {
        let skips_epoch =
            !arrival.held.is_empty() && arrival.epoch.checked_add(1) != Some(self.epoch.0);
        let is_expected = self.queues.get(&listener).is_some_and(|queue| queue.is_inherited);
        if skips_epoch || arrival.has_joined && !is_expected {
            return Err(NoticesLost);
        }
        // The earlier owner may have heard that these have left, and not got to their closes.
        let held: HashSet<&str> = arrival.held.iter().map(String::as_str).collect();
        self.end_all(|id, open| {
            open.listener == listener && open.is_inherited && !held.contains(id)
        });
        Ok(Position { epoch: self.epoch.0, queue: self.queue(listener, now).id, count: 0 })
    }

    /// Takes note of connections that their node has given up.
    pub(super) fn leave(&mut self, listener: u64, left: &[String]) {
        for id in left {
            self.end(id);
            if let Some(queue) = self.queues.get_mut(&listener) {
                queue.push(Kind::Left(id.clone()), None);
            }
        }
    }

    /// Forgets the notices before `position`, and returns the next ones.
    pub(super) fn read(&mut self, listener: u64, position: Position) -> Result<Heard, NoticesLost> {
        let queue = self.queues.get_mut(&listener).filter(|queue| queue.id == position.queue);
        let queue = queue.ok_or(NoticesLost)?;
        queue.acknowledge(position.count)?;
        let notices = queue.batch();
        let has_moved = self.has_moved && notices.len() == queue.notices.len();
        queue.knows_of_move = has_moved;
        let count = position.count + notices.len() as u64;
        Ok(Heard { notices, position: Some(Position { count, ..position }), has_moved })
    }

    /// A listener is present while one of its requests waits.
    pub(super) fn begin_wait(&mut self, listener: u64) {
        if let Some(queue) = self.queues.get_mut(&listener) {
            queue.waiting += 1;
        }
    }

    pub(super) fn end_wait(&mut self, listener: u64, now: Instant) {
        if let Some(queue) = self.queues.get_mut(&listener) {
            queue.waiting = queue.waiting.saturating_sub(1);
            queue.present_at = now;
        }
    }

    pub(super) fn drop_listener(&mut self, listener: u64) {
        self.drop_listeners(|other, _| other == listener);
    }

    pub(super) fn drop_all_listeners(&mut self) {
        self.drop_listeners(|_, _| true);
    }

    pub(super) fn drop_absent_listeners(&mut self, now: Instant) {
        self.drop_listeners(|_, queue| {
            queue.waiting == 0 && now >= queue.present_at + limits::LISTENER_ABSENT_MAX
        });
    }

    pub(super) fn due_closes(&self, now: Instant) -> Vec<(ConnectionId, OwedClose)> {
        let due = self.owed.iter().filter(|(_, close)| close.retry_at.is_none_or(|at| at <= now));
        due.take(limits::CLOSES_AT_ONCE_MAX)
            .map(|(id, close)| (id.clone(), close.clone()))
            .collect()
    }

    pub(super) fn failing_closes(&self) -> usize {
        self.owed
            .values()
            .filter(|close| close.failures >= limits::CLOSE_FAILURES_TOLD_FROM)
            .count()
    }

    pub(super) fn close_done(&mut self, id: &str) {
        self.owed.remove(id);
    }

    pub(super) fn close_failed(&mut self, id: &str, now: Instant) {
        if let Some(close) = self.owed.get_mut(id) {
            close.failures = close.failures.saturating_add(1);
            close.retry_at = Some(
                now + backoff(close.failures, limits::TIMER_BACKOFF_MIN, limits::TIMER_BACKOFF_MAX),
            );
        }
    }

    /// After a deployment, the cause of their failures may be gone.
    pub(super) fn hasten_closes(&mut self) {
        for close in self.owed.values_mut() {
            close.retry_at = None;
        }
    }

    fn queue(&mut self, listener: u64, now: Instant) -> &mut NoticeQueue {
        self.queues.entry(listener).or_insert_with(|| NoticeQueue {
            id: self.queue_ids.next_u64(),
            notices: VecDeque::new(),
            bytes: 0,
            acknowledged: 0,
            is_inherited: false,
            knows_of_move: false,
            waiting: 0,
            present_at: now,
        })
    }

    fn tell_one(&mut self, id: &str, notice: Kind, room: Option<&Arc<FairReservation>>) {
        if let Some(open) = self.open.get(id)
            && let Some(queue) = self.queues.get_mut(&open.listener)
        {
            queue.push(notice, room);
        }
    }

    fn tell_all(&mut self, notice: &Kind, room: Option<&Arc<FairReservation>>) {
        for queue in self.queues.values_mut() {
            queue.push(notice.clone(), room);
        }
    }

    fn drop_listeners(&mut self, is_dropped: impl Fn(u64, &NoticeQueue) -> bool) {
        let dropped = self.queues.extract_if(|listener, queue| is_dropped(*listener, queue));
        let dropped: Vec<u64> = dropped.map(|(listener, _)| listener).collect();
        if !dropped.is_empty() {
            self.end_all(|_, open| dropped.contains(&open.listener));
        }
    }

    fn end_all(&mut self, has_ended: impl Fn(&str, &RoutedConnection) -> bool) {
        let ended = self.open.iter().filter(|(id, open)| has_ended(id, open));
        let ids: Vec<ConnectionId> = ended.map(|(id, _)| id.clone()).collect();
        for id in ids {
            self.end(&id);
        }
    }

    fn end(&mut self, id: &str) {
        if let Some((id, open)) = self.open.remove_entry(id) {
            self.owed.insert(id, OwedClose { method: open.method, failures: 0, retry_at: None });
            self.has_new_closes = true;
        }
    }
}

impl NoticeQueue {
    fn push(&mut self, notice: Kind, room: Option<&Arc<FairReservation>>) {
        self.bytes += memory_bytes(&notice);
        self.notices.push_back((notice, room.cloned()));
    }

    fn acknowledge(&mut self, count: u64) -> Result<(), NoticesLost> {
        let further = count.checked_sub(self.acknowledged).ok_or(NoticesLost)?;
        if further > self.notices.len() as u64 {
            return Err(NoticesLost);
        }
        for (notice, _) in self.notices.drain(..further as usize) {
            self.bytes -= memory_bytes(&notice);
        }
        self.acknowledged = count;
        if self.notices.is_empty() {
            self.notices = VecDeque::new();
        }
        Ok(())
    }

    fn batch(&self) -> Vec<Notice> {
        let mut batch = Vec::new();
        let mut bytes = 0;
        for (notice, _) in &self.notices {
            batch.push(Notice { kind: Some(notice.clone()) });
            bytes += memory_bytes(notice);
            if bytes >= limits::LISTENER_BATCH_BYTES {
                break;
            }
        }
        batch
    }
}

pub(crate) fn is_full_batch(notices: &[Notice]) -> bool {
    let kinds = notices.iter().filter_map(|notice| notice.kind.as_ref());
    kinds.map(memory_bytes).sum::<usize>() >= limits::LISTENER_BATCH_BYTES
}

fn ended(connection: Option<String>, status: Status) -> Kind {
    Kind::Ended(Ended { connection, code: status.code.number(), reason: status.message })
}

fn memory_bytes(notice: &Kind) -> usize {
    limits::CONNECTION_ENTRY_BYTES + notice.encoded_len()
}
