//! What a turn leads to, and when its write goes to the journal.

use crate::entity::connections::dispatch::ConnectionDispatch;
use crate::request::{Request, SentBy};
use crate::timers::calendars::KnownCalendars;
use stead_common::Status;
use stead_journal::{Commit, EffectId, EntityWrite, TimerUpdate};
use stead_wasm::{Answer, AnswerMetadata, Failure, Together};

/// What a turn leads to.
pub(crate) enum TurnOutcome {
    /// Nothing is to be stored.
    Answered(Result<Answer, Status>),
    /// Nothing is to be stored, but connections get messages.
    Sent(Answer, Box<ConnectionDispatch>),
    Changed(Box<EntityChange>),
    /// The instance is spent; nothing is to be stored.
    Crashed(Failure),
    /// The result of a workflow's step under an old epoch. The step runs once more, and that result
    /// counts.
    Outdated,
}

/// The write of a turn, and the answer that leaves once the write is durable.
pub(crate) struct EntityChange {
    pub(crate) write: EntityWrite,
    pub(crate) answer: Answer,
    /// The answer waits until these effects of the write have been tried once.
    pub(crate) synchronous: Vec<EffectId>,
    /// The instance crashed when it gave its snapshot, or that was not its twin's. That costs the
    /// command nothing.
    pub(crate) snapshot_crash: Option<Failure>,
    /// The write erases the entity, which something may forbid.
    pub(crate) erases: bool,
    pub(crate) atomic: Option<Box<AtomicTurn>>,
    pub(crate) dispatch: Option<Box<ConnectionDispatch>>,
}

/// What a command that uses `together` needs after its turn.
pub(crate) struct AtomicTurn {
    pub(crate) together: Together,
    pub(crate) request: Request,
    /// The caller gets them only if this turn is stored.
    pub(crate) headers: Option<Box<AnswerMetadata>>,
    /// What the command of a timer stores if a participant rejects it.
    pub(crate) fired: Vec<TimerUpdate>,
    /// The newest write that the turn could have seen.
    pub(crate) seen_write: Option<Commit>,
}

/// For whom a turn runs, which decides who commits its write.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum TurnRole {
    /// A command or a timer of the entity itself.
    Own,
    /// A call that another entity's atomic command has named. All such calls of an entity have the time of their
    /// joined write, because `apply` must see the time that is stored.
    Participant { now_ms: u64 },
    /// A command of work that is older than the entity's erasure. Nobody commits its write, unless that erases again.
    BeforeErasure { erased_ms: u64 },
}

impl TurnRole {
    pub(super) fn now_ms(self) -> u64 {
        match self {
            Self::Participant { now_ms } => now_ms,
            Self::Own | Self::BeforeErasure { .. } => stead_common::clock::unix_ms(),
        }
    }
}

/// When the write of a turn goes to the journal. [`WriteTime::of`] decides it once, and later stages only follow.
pub(crate) enum WriteTime {
    /// Within the turn, so the next turn may begin at once.
    Now,
    /// A turn cannot wait. So the write stays in the entity's guard, and no other turn runs meanwhile.
    Held(HeldFor),
}

/// What a held write waits for.
#[derive(Clone, Copy)]
pub(crate) enum HeldFor {
    /// The other turns of an atomic command. One write commits all of them.
    Atomic,
    /// The check that nothing forbids the erasure, such as a fork, and the number of the timers that it drops.
    Erasure { is_of_timer: bool },
    /// The number of the timers that it drops.
    Deletion { is_of_timer: bool },
    /// The stored rows of its timers with a calendar, which may have a run that is due.
    Calendars,
}

impl TurnOutcome {
    /// Whether the instance may run the entity's next turn.
    pub(super) fn keeps_instance(&self, request: &Request) -> bool {
        match self {
            Self::Answered(_) | Self::Sent(..) | Self::Outdated => true,
            Self::Crashed(_) => false,
            // The change of a method that may only read is refused, but the instance has applied it.
            Self::Changed(change) => !change.ends_instance() && !request.may_only_read(),
        }
    }
}

impl EntityChange {
    /// A write that no guest has asked for.
    pub(crate) fn of_host(write: EntityWrite) -> Self {
        Self {
            write,
            answer: Answer::None,
            synchronous: Vec::new(),
            snapshot_crash: None,
            erases: false,
            atomic: None,
            dispatch: None,
        }
    }

    /// A deletion ends the instance, and so does a crash over a snapshot.
    fn ends_instance(&self) -> bool {
        self.write.ends_timers || self.snapshot_crash.is_some()
    }
}

impl WriteTime {
    /// The first reason to hold the write counts. An atomic command sees to calendars itself, and refuses an erasure.
    pub(super) fn of(
        change: &EntityChange,
        role: TurnRole,
        sent_by: &SentBy,
        calendars: &mut KnownCalendars,
    ) -> Self {
        if change.atomic.is_some() || matches!(role, TurnRole::Participant { .. }) {
            return Self::Held(HeldFor::Atomic);
        }
        if change.write.is_deletion() {
            let is_of_timer = matches!(sent_by, SentBy::Timer(_));
            if change.erases {
                return Self::Held(HeldFor::Erasure { is_of_timer });
            }
            return Self::Held(HeldFor::Deletion { is_of_timer });
        }
        if !change.ends_instance() && calendars.must_read(&change.write, sent_by) {
            return Self::Held(HeldFor::Calendars);
        }
        Self::Now
    }
}
