//! Passes an entity's messages on in the order of its turns, each when its turn is durable.

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use parking_lot::Mutex;
use stead_proto::peer::v1::Heard;
use stead_proto::peer::v1::listen::Position;
use tokio::sync::Notify;

use crate::entity::connections::dispatch::ConnectionDispatch;
use crate::entity::connections::switchboard::{NoticesLost, Switchboard};
use stead_common::account::{DropReason, DroppedWork, OwedWork, note_dropped};
use stead_common::clock::{self, Instant};
use stead_common::telemetry::{Metrics, ResultLabels};
use stead_common::{Address, Fence, wait_until};
use stead_journal::{AppendError, Commit, OwnedShards};

/// Of one entity in one epoch.
pub(crate) struct Hub {
    pub(super) address: Address,
    pub(super) fence: Fence,
    /// A task gives the entity its closes.
    pub(super) is_closing: AtomicBool,
    node: Arc<HubContext>,
    state: Mutex<State>,
    changed: Notify,
}

/// The state that all hubs of a node share.
pub(super) struct HubContext {
    pub(super) owned_shards: OwnedShards,
    pub(super) metrics: Metrics,
    /// The entities whose hubs have new closes for the upkeep.
    pub(super) closing: Mutex<HashSet<Address>>,
    pub(super) upkeep_wanted: Notify,
}

/// The evidence that a turn is durable, so that its messages may leave.
pub(crate) enum TurnProof {
    /// Its own write, whose commit checks the epoch.
    Stored(Commit),
    /// The node's lease, after the newest write that the turn could have seen.
    FromMemory(Option<Commit>),
}

struct State {
    board: Switchboard,
    waiting: VecDeque<(TurnProof, Box<ConnectionDispatch>)>,
    /// A task waits for the commits of those.
    is_followed: bool,
}

/// Keeps a listener present until its request ends, however that ends.
struct WaitingListener<'a> {
    hub: &'a Hub,
    listener: u64,
}

impl Hub {
    pub(super) fn new(
        address: Address,
        fence: Fence,
        board: Switchboard,
        node: Arc<HubContext>,
    ) -> Self {
        let state = Mutex::new(State { board, waiting: VecDeque::new(), is_followed: false });
        Self {
            address,
            fence,
            is_closing: AtomicBool::new(false),
            node,
            state,
            changed: Notify::new(),
        }
    }

    /// Must be called while no other turn of the entity can run.
    pub(crate) fn dispatch(self: &Arc<Self>, dispatch: Box<ConnectionDispatch>, proof: TurnProof) {
        let mut state = self.state.lock();
        state.waiting.push_back((proof, dispatch));
        self.settle(&mut state);
        if !state.waiting.is_empty() && !state.is_followed {
            state.is_followed = true;
            stead_common::spawn(self.clone().follow_commits());
        }
    }

    /// Works on the switchboard, after all turns that are durable by now.
    pub(super) fn with_board<R>(&self, work: impl FnOnce(&mut Switchboard) -> R) -> R {
        let mut state = self.state.lock();
        self.settle(&mut state);
        let result = work(&mut state.board);
        self.report_closes(&mut state.board);
        result
    }

    /// Returns the notices behind `position` as soon as there are any, and at the latest at `until`.
    pub(super) async fn read(
        &self,
        listener: u64,
        position: Position,
        until: Instant,
    ) -> Result<Heard, NoticesLost> {
        self.with_board(|board| board.begin_wait(listener));
        let _waiting = WaitingListener { hub: self, listener };
        loop {
            let changed = self.changed.notified();
            let heard = self.with_board(|board| board.read(listener, position))?;
            if heard.has_moved {
                self.changed.notify_waiters();
            }
            if heard.has_moved || !heard.notices.is_empty() || clock::now() >= until {
                return Ok(heard);
            }
            let _ = tokio::time::timeout_at(until, changed).await;
        }
    }

    /// Ends all connections, because they may miss a message.
    pub(super) fn disconnect(&self) {
        self.with_board(Switchboard::drop_all_listeners);
        self.changed.notify_waiters();
    }

    /// Sends the listeners to the shard's next owner. No further turn may run.
    pub(super) fn hand_over(&self) {
        let mut state = self.state.lock();
        self.settle(&mut state);
        if !state.waiting.is_empty() {
            state.board.drop_all_listeners();
        }
        state.board.has_moved = true;
        self.changed.notify_waiters();
    }

    pub(super) fn has_moved(&self) -> bool {
        self.state.lock().board.has_moved
    }

    pub(super) async fn listeners_moved(&self) {
        wait_until(&self.changed, || self.state.lock().board.all_know_of_move()).await;
    }

    pub(super) fn is_owned(&self) -> bool {
        self.node.owned_shards.epoch(self.fence.shard) == Some(self.fence.epoch)
    }

    /// Whether no other node can be running the entity.
    pub(super) fn is_leased(&self) -> bool {
        self.is_owned() && self.node.owned_shards.lease_holds()
    }

    pub(super) fn note_undeployed_close(&self) {
        let metrics = &self.node.metrics;
        count_closes(metrics, "dropped", 1);
        let owner = &self.address.to_string();
        let reason = DropReason::Operator;
        note_dropped(metrics, DroppedWork { work: OwedWork::Close, reason, count: 1, owner });
    }

    async fn follow_commits(self: Arc<Self>) {
        while let Some(commit) = self.next_commit() {
            // `settle` looks at the outcome.
            let _ = commit.wait().await;
        }
    }

    fn next_commit(&self) -> Option<Commit> {
        let mut state = self.state.lock();
        self.settle(&mut state);
        let next = state.waiting.front().and_then(|(proof, _)| proof.commit()).cloned();
        state.is_followed = next.is_some();
        next
    }

    fn settle(&self, state: &mut State) {
        while let Some(outcome) = state.waiting.front().and_then(|(proof, _)| proof.outcome())
            && let Some((proof, dispatch)) = state.waiting.pop_front()
        {
            match outcome {
                Ok(()) if matches!(proof, TurnProof::Stored(_)) || self.is_leased() => {
                    state.board.dispatch(*dispatch, clock::now());
                }
                // The command may count, but its messages may not leave.
                Ok(()) | Err(AppendError::Unknown { .. }) => state.board.drop_all_listeners(),
                // The command has failed.
                Err(_) => {}
            }
            self.report_closes(&mut state.board);
            self.changed.notify_waiters();
        }
    }

    fn report_closes(&self, board: &mut Switchboard) {
        if std::mem::take(&mut board.has_new_closes) {
            self.node.closing.lock().insert(self.address.clone());
            self.node.upkeep_wanted.notify_one();
        }
    }
}

impl TurnProof {
    fn commit(&self) -> Option<&Commit> {
        match self {
            Self::Stored(commit) => Some(commit),
            Self::FromMemory(seen) => seen.as_ref(),
        }
    }

    fn outcome(&self) -> Option<Result<(), AppendError>> {
        self.commit().map_or(Some(Ok(())), Commit::outcome)
    }
}

impl Drop for WaitingListener<'_> {
    fn drop(&mut self) {
        self.hub.state.lock().board.end_wait(self.listener, clock::now());
    }
}

pub(crate) fn count_closes(metrics: &Metrics, result: &'static str, count: usize) {
    if count > 0 {
        metrics.connection_closes.get_or_create(&ResultLabels { result }).inc_by(count as u64);
    }
}
