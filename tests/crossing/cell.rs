//! The three axes of the table. `ValueEnum` lists their variants, so that a new one cannot be left out.

use std::fmt;

use clap::ValueEnum;
use stead_common::account::OwedWork;

/// A kind of owed work, divided where the host takes different paths.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Work {
    EntityEffect,
    /// An effect of an action to which the source has forwarded.
    ActionEffect,
    /// The same, after that action has erased the source.
    EffectAfterErasure,
    Timer,
    Step,
    Compensation,
    /// An entity sends it as an effect.
    Signal,
    /// The parent is the source, and the child is the target.
    ChildResult,
    /// Its consumer calls the target with an idempotency key.
    Event,
    Message,
    BulkLine,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum State {
    /// It has had no attempt, because the store is paused.
    Due,
    WaitingForRate,
    InBackoff,
    /// It is in backoff, but its attempt has changed the target before it failed.
    HalfDone,
    /// It waits behind an earlier piece. A step is paused instead, and a result waits for its child.
    Blocked,
    /// It is a dead letter, or a failed line. For a step, the dead letter has the result.
    Dead,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Act {
    /// The new code adds a service, which the targets then call.
    Deploy,
    /// The same code gets nearly all entities, and the canary never takes its last step.
    Canary,
    /// The old code lacks the targets' methods. A later deploy brings them back.
    Rollback,
    /// The new code lacks the targets' services. A later deploy brings them back.
    Undeploy,
    /// The work is done after a backup, which is then restored.
    Restore,
    /// The same, but the target is erased before the restore.
    RestoreErased,
    /// The store is copied to PostgreSQL, and from there to a new directory.
    Copy,
    Pause,
    EraseSource,
    EraseTarget,
    DeleteSource,
    DeleteTarget,
    /// An operator gives up the piece, or the one that blocks it.
    Skip,
    Cancel,
    Terminate,
}

/// One piece of work in one state, which meets one act. It has entities of its own.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Cell {
    pub act: Act,
    pub work: Work,
    pub state: State,
}

impl Work {
    fn of(owed: OwedWork) -> &'static [Self] {
        match owed {
            OwedWork::Effect => &[Self::EntityEffect, Self::ActionEffect, Self::EffectAfterErasure],
            OwedWork::Timer => &[Self::Timer],
            OwedWork::Step => &[Self::Step],
            OwedWork::Compensation => &[Self::Compensation],
            OwedWork::Signal => &[Self::Signal],
            OwedWork::ChildResult => &[Self::ChildResult],
            OwedWork::Event => &[Self::Event],
            OwedWork::Message => &[Self::Message],
            OwedWork::BulkLine => &[Self::BulkLine],
            // A close has no target but its own entity. The tests of connections cover its ends.
            OwedWork::Close => &[],
        }
    }

    pub fn owed(self) -> OwedWork {
        let found = OwedWork::ALL.into_iter().find(|owed| Self::of(*owed).contains(&self));
        found.expect("each kind is owed")
    }
}

impl Act {
    pub fn erases_target(self) -> bool {
        matches!(self, Self::EraseTarget | Self::RestoreErased)
    }
}

impl Cell {
    pub fn all() -> Vec<Self> {
        let mut cells = Vec::new();
        for &act in Act::value_variants() {
            for &work in OwedWork::ALL.into_iter().flat_map(Work::of) {
                for &state in State::value_variants() {
                    cells.push(Self { act, work, state });
                }
            }
        }
        cells
    }

    /// The id of its `source`, `target`, `sequel` or `obstacle`.
    pub fn id(self, role: &str) -> String {
        format!("{self}.{role}")
    }

    /// As `JOURNAL/ID`.
    pub fn source(self) -> String {
        let journal = match self.work {
            Work::EntityEffect | Work::ActionEffect | Work::EffectAfterErasure | Work::Signal => {
                "source"
            }
            Work::Step | Work::Compensation | Work::ChildResult => "flow",
            Work::Event => "log",
            Work::Timer | Work::Message | Work::BulkLine => panic!("{self} has only a target"),
        };
        format!("{journal}/{}", self.id("source"))
    }

    /// As `JOURNAL/ID`.
    pub fn target(self) -> String {
        let journal = if self.work == Work::Signal {
            "listener"
        } else if self.work == Work::ChildResult {
            "child"
        } else {
            "sink"
        };
        format!("{journal}/{}", self.id("target"))
    }

    /// The role of the sink that counts the piece when it is done.
    pub fn witness(self) -> &'static str {
        let is_for_workflow = matches!(self.work, Work::Signal | Work::ChildResult)
            || self.work == Work::Step && self.state == State::Dead;
        if is_for_workflow || self.state == State::HalfDone { "sequel" } else { "target" }
    }
}

impl fmt::Display for Cell {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}-{:?}-{:?}", self.act, self.work, self.state)
    }
}
