//! The write of one turn of an entity.

use std::fmt;

use crate::store::outbox::{EffectId, NewEffect};
use crate::store::receipts::Receipt;
use crate::store::retention::TaskUpdate;
use crate::store::timers::{CONNECTION_ROW, TimerUpdate};
use crate::store::workflows::WorkflowRow;
use stead_common::{Address, Fence, Message, Seq};

/// Everything that one turn of an entity stores.
#[derive(Clone, Debug)]
pub struct EntityWrite {
    pub address: Address,
    /// The store of a cluster checks it in the transaction that stores the write.
    pub fence: Fence,
    /// The entity's newest sequence number before the write. Its events are numbered from `after +
    /// 1`.
    pub after: Seq,
    pub events: Vec<Message>,
    /// The state after these events.
    pub snapshot: Option<Message>,
    pub receipt: Option<Receipt>,
    /// When the command came, milliseconds since 1970. Stored with every event.
    pub at_ms: u64,
    /// Calls to deliver later, in this order.
    pub effects: Vec<NewEffect>,
    /// The effect whose result the command delivered. It leaves the outbox.
    pub result_of: Option<EffectId>,
    /// The last update of a name counts.
    pub timers: Vec<TimerUpdate>,
    /// Cancels all timers from before this write.
    pub ends_timers: bool,
    /// How many of those were still owed, for the account of dropped work. It is not stored.
    pub dropped_timers: u32,
    /// The same for the closes of connections, whose rows end with the timers.
    pub dropped_closes: u32,
    /// The last update of a key counts.
    pub tasks: Vec<TaskUpdate>,
    /// The store may drop events before this number, now or later, but never the newest one.
    pub forget_before: Option<Seq>,
    /// Replaces the entity's row in the list of workflows. A write that ends the timers without one is a deletion, and
    /// removes the row.
    pub workflow: Option<Box<WorkflowRow>>,
    pub atomic: Option<Box<AtomicRole>>,
}

/// Names one attempt of an atomic command. It begins with a time, so that new rows are neighbours in an index.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AtomicId(pub [u8; 16]);

impl AtomicId {
    pub fn new(nanos: u64, random: u64) -> Self {
        Self(EffectId::new(nanos, random).0)
    }
}

impl fmt::Display for AtomicId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

/// The role of a write in its atomic command.
#[derive(Clone, Debug)]
pub enum AtomicRole {
    /// It commits the command. Each participant has one write, even if it has not changed, and its earlier ones are durable.
    Home { id: AtomicId, participants: Vec<EntityWrite> },
    /// It applies a pending write.
    Participant(AtomicId),
}

impl EntityWrite {
    /// A write that stores nothing yet.
    pub fn new(address: Address, fence: Fence, after: Seq, at_ms: u64) -> Self {
        Self {
            address,
            fence,
            after,
            events: Vec::new(),
            snapshot: None,
            receipt: None,
            at_ms,
            effects: Vec::new(),
            result_of: None,
            timers: Vec::new(),
            ends_timers: false,
            dropped_timers: 0,
            dropped_closes: 0,
            tasks: Vec::new(),
            forget_before: None,
            workflow: None,
            atomic: None,
        }
    }

    /// The writes that this one commits as their home.
    pub fn participants(&self) -> &[Self] {
        match self.atomic.as_deref() {
            Some(AtomicRole::Home { participants, .. }) => participants,
            Some(AtomicRole::Participant(_)) | None => &[],
        }
    }

    /// Whether it stores more than a snapshot.
    pub fn changes_entity(&self) -> bool {
        self.rows() > usize::from(self.snapshot.is_some())
    }

    /// Whether a read may respond differently afterwards: the state or the connections change.
    pub fn changes_reads(&self) -> bool {
        !self.events.is_empty()
            || self.ends_timers
            || self.timers.iter().any(|update| update.name.starts_with(CONNECTION_ROW))
    }

    /// Adds the write of a participant's next call.
    pub fn absorb(&mut self, later: Self) {
        if later.snapshot.is_some() || !later.events.is_empty() {
            self.snapshot = later.snapshot;
        }
        if later.ends_timers {
            self.ends_timers = true;
            self.timers.clear();
        }
        self.events.extend(later.events);
        self.effects.extend(later.effects);
        self.timers.extend(later.timers);
        self.tasks.extend(later.tasks);
        self.forget_before = self.forget_before.max(later.forget_before);
    }

    fn sum_of_participants(&self, size: fn(&Self) -> usize) -> usize {
        if self.atomic.is_some() { self.participants().iter().map(size).sum() } else { 0 }
    }

    /// The number of the entity's newest event after the write.
    pub fn head(&self) -> Seq {
        self.after.plus(self.events.len())
    }

    /// Events before this number may be dropped. None if no event may.
    pub fn forgotten_before(&self) -> Option<Seq> {
        self.forget_before.map(|before| before.min(self.head())).filter(|before| before.0 > 1)
    }

    /// Whether all events before these may be dropped. A copy of the entity may then begin with
    /// this write.
    pub fn is_beginning(&self) -> bool {
        self.after > Seq::ZERO && self.forget_before == Some(self.after.plus(1))
    }

    pub fn is_deletion(&self) -> bool {
        self.ends_timers && self.workflow.is_none()
    }

    /// The rows that count against the limit of a commit.
    pub fn rows(&self) -> usize {
        self.events.len()
            + usize::from(self.snapshot.is_some())
            + usize::from(self.receipt.is_some())
            + self.effects.len()
            + usize::from(self.result_of.is_some())
            + self.timers.len()
            + usize::from(self.ends_timers)
            + self.tasks.len()
            + usize::from(self.workflow.is_some())
            + usize::from(self.forget_before.is_some())
            + self.sum_of_participants(|it| it.rows().max(1))
    }

    /// The bytes that count against the limit of a commit.
    pub fn bytes(&self) -> usize {
        let events: usize = self.events.iter().map(Message::size).sum();
        let snapshot = self.snapshot.as_ref().map_or(0, Message::size);
        let receipt = self.receipt.as_ref().map_or(0, |r| r.key.len() + r.reply.len());
        let effects: usize = self.effects.iter().map(|effect| effect.call.size()).sum();
        let timers: usize = self.timers.iter().map(TimerUpdate::size).sum();
        events + snapshot + receipt + effects + timers + self.sum_of_participants(Self::bytes)
    }
}
