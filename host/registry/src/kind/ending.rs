//! How entities end: tombstones, the orders that guests give about it, and the tasks that follow.
//!
//! The write of a deletion has a tombstone, which is a restore to before the first event, and a task for the purge. An
//! expiry is a task too. Writes do not move that task, so a busy entity pays nothing for its TTL. The runtime's
//! `retention` carries out the tasks.

use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;

use crate::history;
use crate::kind::decision::Violation;
use crate::limits::RETENTION_MAX;
use crate::{Keep, Lifetime};
use stead_common::{Address, CallChain, Message, Seq};
use stead_journal::{
    EntityWrite, Journal, RetentionTask, StoreError, TaskKey, TaskKind, TaskUpdate,
};
use stead_wasm::{Due, TimerChange};

pub use history::{reason, tombstone};
pub use stead_proto::deleted::Reason;

/// The methods of a timer without a name, which is an order to the host.
const EXPIRE: &str = "stead.Expire";
const ERASE: &str = "stead.Erase";

/// A time that never comes.
pub const NEVER_MS: u64 = i64::MAX as u64;

/// What a command has ordered besides the deletion itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HostOrders {
    pub erases: bool,
    pub expiry: Option<Expiry>,
}

/// For how long an entity stays without a write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Expiry {
    #[default]
    OfType,
    After(Duration),
    Never,
}

impl Expiry {
    pub fn of(task: &RetentionTask) -> Self {
        Self::from_ms(TaskDetail::of(&task.detail).expire_after_ms)
    }

    pub(super) fn from_ms(after_ms: u64) -> Self {
        match after_ms {
            0 => Self::OfType,
            NEVER_MS => Self::Never,
            ms => Self::After(Duration::from_millis(ms)),
        }
    }

    /// `of_type` is none if entities of the type do not expire.
    pub fn longer(self, other: Self, of_type: Option<Duration>) -> Self {
        std::cmp::max_by_key(self, other, |it| match it {
            Self::OfType => of_type.map_or(Self::Never, Self::After),
            own => *own,
        })
    }

    fn detail(self) -> TaskDetail {
        let expire_after_ms = match self {
            Self::OfType => 0,
            Self::After(idle) => idle.as_millis() as u64,
            Self::Never => NEVER_MS,
        };
        TaskDetail { expire_after_ms, replaces: self == Self::OfType, ..TaskDetail::default() }
    }

    /// The task by which it takes effect.
    pub fn task(self, now_ms: u64) -> TaskUpdate {
        self.renewal(now_ms, Seq::ZERO)
    }

    /// The same, counted from now unless the entity has an event after `newest`.
    pub fn renewal(self, now_ms: u64, newest: Seq) -> TaskUpdate {
        let mut detail = self.detail();
        if let Self::After(_) = self {
            (detail.renewed_ms, detail.renewed_seq) = (now_ms, newest.0);
        }
        detail.task(TaskKey::EXPIRE, now_ms.saturating_add(detail.expire_after_ms))
    }

    /// Records that it counts from this event on.
    pub fn mark(self, seq: Seq) -> TaskUpdate {
        TaskUpdate::of_expiry(seq, self.detail().expire_after_ms)
    }
}

/// What the store keeps with a task. The field 9 belongs to [`LifeFact`](stead_journal::LifeFact).
#[derive(Clone, PartialEq, prost::Message)]
pub struct TaskDetail {
    /// Of an expiry that a command has ordered. 0: the type says it.
    #[prost(uint64, tag = "1")]
    pub expire_after_ms: u64,
    /// The receipt and the effects of the command that has ordered an erasure stay. Its purge names them too, for later erasures.
    #[prost(string, tag = "2")]
    pub kept_receipt: String,
    #[prost(bytes = "vec", repeated, tag = "3")]
    pub kept_effects: Vec<Vec<u8>>,
    /// Of a purge: it is done, and the tombstone is due once the keys that were made of its numbers have expired.
    #[prost(bool, tag = "4")]
    pub has_awaited_keys: bool,
    /// Of an erasure that is repeated in a restored store: a second entry would have a later time, and erase more.
    #[prost(bool, tag = "5")]
    pub is_logged: bool,
    /// Of an erasure that has not begun: the entity is erased if it is still a fork of the one with this id.
    #[prost(string, tag = "6")]
    pub erased_source: String,
    /// Keeps the detail from being empty, so that its task replaces one that has a detail.
    #[prost(bool, tag = "7")]
    pub replaces: bool,
    /// Of a trim of a value entity: the oldest state that stays.
    #[prost(uint64, tag = "8")]
    pub first_state: u64,
    /// When the keys of `has_awaited_keys` expire, by the clock of receipts.
    #[prost(uint64, tag = "10")]
    pub keys_until_ms: u64,
    /// Of a purge: the time of its tombstone, which may go before the receipts and effects of its life. 0 if unknown.
    #[prost(uint64, tag = "11")]
    pub deleted_ms: u64,
    /// Of an expiry: the entity is idle since this time, unless it has an event after this one. Earlier releases have 0.
    #[prost(uint64, tag = "12")]
    pub renewed_ms: u64,
    #[prost(uint64, tag = "13")]
    pub renewed_seq: u64,
    /// Of an erasure: the time by which the log names its life, noted before the events go.
    #[prost(uint64, tag = "14")]
    pub began_ms: u64,
    /// Of the purge of an erasure: the origin of the work that has ordered it. Older work stores nothing under the id.
    #[prost(uint64, tag = "15")]
    pub ordered_ms: u64,
    /// Of an erasure that a command has ordered: the command's request, and the functions that it came through. The
    /// effects of the actions among them stay. Its purge has them too, for the actions that still run on other nodes.
    #[prost(string, tag = "30")]
    pub request_id: String,
    #[prost(string, repeated, tag = "31")]
    pub through: Vec<String>,
}

impl TaskDetail {
    pub fn of(detail: &Bytes) -> Self {
        Self::decode(detail.clone()).unwrap_or_default()
    }

    pub fn task(&self, key: TaskKey, due_ms: u64) -> TaskUpdate {
        TaskUpdate { key, due_ms: Some(due_ms.min(NEVER_MS)), detail: self.encode_to_vec().into() }
    }
}

/// Takes the orders out of a command's timers. The last one about the expiry counts.
pub(super) fn take_orders(timers: &mut Vec<TimerChange>) -> Result<HostOrders, Violation> {
    let mut orders = HostOrders::default();
    for TimerChange { timer, .. } in timers.extract_if(.., |change| change.name.is_empty()) {
        let longest = RETENTION_MAX.as_millis() as u64;
        match timer.as_ref().map(|timer| (timer.method.as_str(), &timer.due)) {
            None => orders.expiry = Some(Expiry::Never),
            Some((EXPIRE, &Due::AfterMs(ms))) if (1..=longest).contains(&ms) => {
                orders.expiry = Some(Expiry::After(Duration::from_millis(ms)));
            }
            Some((EXPIRE, _)) => return Err(Violation::Expiry),
            Some((ERASE, _)) => orders.erases = true,
            Some(_) => return Err(Violation::NamelessTimer),
        }
    }
    Ok(orders)
}

/// The part of a journal that can be shown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct VisibleEvents {
    /// The tombstone of the last deletion that was not undone; 0 if none is known.
    pub tombstone: Seq,
    /// The oldest event that is kept, if there is one behind the tombstone.
    pub first: Seq,
    /// No event before the tombstone is left.
    pub is_purged: bool,
}

impl VisibleEvents {
    /// `tasks` are the entity's.
    pub async fn of(
        journal: &Journal,
        address: &Address,
        tasks: &[RetentionTask],
    ) -> Result<Self, StoreError> {
        let first = journal.beginning(address).await?.first;
        let purges = tasks.iter().filter(|task| task.key.kind == TaskKind::Purge);
        let mut tombstone = purges.map(|task| task.key.seq).max().unwrap_or_default();
        if first > tombstone.max(Seq(1)) {
            let oldest = journal.events(address, first, 1, 0).await?.events.pop();
            tombstone =
                oldest.filter(|it| reason(&it.event).is_some()).map_or(tombstone, |it| it.seq);
        }
        Ok(Self { tombstone, first: first.max(tombstone.plus(1)), is_purged: first >= tombstone })
    }
}

/// As metrics have it.
pub fn label(reason: Reason) -> &'static str {
    match reason {
        Reason::Deleted => "deleted",
        Reason::Expired => "expired",
        Reason::Erased => "erased",
    }
}

/// The event as consumers get it. None for the host's other events.
pub fn for_consumers(event: Message) -> Option<Message> {
    match reason(&event).map(|reason| stead_proto::Deleted { reason: reason.into() }) {
        Some(deleted) => Some(Message::new(history::DELETED, deleted.encode_to_vec())),
        None => (!history::is_of_host(&event)).then_some(event),
    }
}

pub fn task(key: TaskKey, due_ms: Option<u64>) -> TaskUpdate {
    TaskUpdate { key, due_ms, detail: Bytes::new() }
}

pub const fn purge(tombstone: Seq) -> TaskKey {
    TaskKey { kind: TaskKind::Purge, seq: tombstone }
}

pub fn later(at_ms: u64, by: Duration) -> u64 {
    at_ms.saturating_add(by.as_millis() as u64)
}

/// Adds what a deletion brings to a write. If it has events, the last one is the tombstone.
pub fn complete_deletion(write: &mut EntityWrite, purge_after: Duration) {
    write.ends_timers = true;
    write.snapshot = None;
    write.tasks.push(task(TaskKey::EXPIRE, None));
    if !write.events.is_empty() {
        let detail = TaskDetail { deleted_ms: write.at_ms, ..TaskDetail::default() };
        write.tasks.push(detail.task(purge(write.head()), later(write.at_ms, purge_after)));
    }
}

/// Makes an erasure of a write. Its effects and its receipt stay.
pub fn complete_erasure(write: &mut EntityWrite) {
    (write.events, write.timers, write.tasks) =
        (vec![tombstone(Reason::Erased)], Vec::new(), Vec::new());
    complete_deletion(write, Duration::ZERO);
    write.effects.iter_mut().for_each(|it| it.call.outlives_erasure = true);
    let detail = TaskDetail {
        kept_receipt: write.receipt.as_ref().map(|it| it.key.clone()).unwrap_or_default(),
        kept_effects: write.effects.iter().map(|it| it.id.0.to_vec()).collect(),
        ..TaskDetail::default()
    };
    let at_ms = write.at_ms;
    date_erasure(write, at_ms);
    write.tasks.push(TaskUpdate { detail: detail.encode_to_vec().into(), ..erasure(write.head()) });
}

/// Sets the purge of a write that erases, with the time at which the erasure was ordered.
pub fn date_erasure(write: &mut EntityWrite, ordered_ms: u64) {
    let key = purge(write.head());
    let earlier = write.tasks.iter().find(|task| task.key == key);
    let detail = TaskDetail {
        kept_effects: write.effects.iter().map(|effect| effect.id.0.to_vec()).collect(),
        deleted_ms: write.at_ms,
        ordered_ms: ordered_ms.min(write.at_ms),
        ..earlier.map(|task| TaskDetail::of(&task.detail)).unwrap_or_default()
    };
    write.tasks.retain(|task| task.key != key);
    write.tasks.push(detail.task(key, write.at_ms));
}

/// Notes in a write that erases where its command came from.
pub fn name_eraser(write: &mut EntityWrite, request_id: &str, chain: &CallChain) {
    let kinds = [TaskKind::Erase, TaskKind::Purge];
    for task in write.tasks.iter_mut().filter(|task| kinds.contains(&task.key.kind)) {
        let mut detail = TaskDetail::of(&task.detail);
        detail.request_id = request_id.to_owned();
        detail.through = chain.names().iter().map(|name| name.to_string()).collect();
        task.detail = detail.encode_to_vec().into();
    }
}

/// It is due before all other tasks.
pub fn erasure(tombstone: Seq) -> TaskUpdate {
    task(TaskKey { kind: TaskKind::Erase, seq: tombstone }, Some(0))
}

/// Lets the states of a value entity before this one go.
pub fn trim_states(key: TaskKey, first: Seq, due_ms: u64) -> TaskUpdate {
    TaskDetail { first_state: first.0, ..TaskDetail::default() }.task(key, due_ms)
}

/// The tasks with which an entity begins. They are set again when they are due, so its later writes cost nothing.
pub fn first_tasks(lifetime: &Lifetime, now_ms: u64) -> impl Iterator<Item = TaskUpdate> {
    let expiry =
        lifetime.expire_after.map(|after| task(TaskKey::EXPIRE, Some(later(now_ms, after))));
    let trim = match lifetime.keep {
        Some(Keep::For(age)) => Some(task(TaskKey::TRIM, Some(later(now_ms, age)))),
        Some(Keep::Newest(_)) | None => None,
    };
    expiry.into_iter().chain(trim)
}

/// The trim that is due after a write, if its events complete an interval.
pub fn trim_by_number(lifetime: &Lifetime, write: &EntityWrite) -> Option<TaskUpdate> {
    let every = lifetime.keep?.interval()?;
    (write.head().0 / every > write.after.0 / every).then(|| task(TaskKey::TRIM, Some(write.at_ms)))
}
