//! How each cell ends. No match here has a wildcard, so a new kind, state or act does not compile without its row.

use std::ops::RangeInclusive;

use stead_common::account::DropReason::{self, Cancellation, Deletion, Erasure, Operator};
use stead_common::account::OwedWork;

use crate::cell::State::{self, Blocked, Dead, Due, HalfDone, InBackoff, WaitingForRate};
use crate::cell::Work::{
    self, ActionEffect, BulkLine, ChildResult, Compensation, EffectAfterErasure, EntityEffect,
    Event, Message, Signal, Step, Timer,
};
use crate::cell::{Act, Cell};
use End::{CannotOccur, DeadLetter, Done, DoneAndErased, Dropped, Refused};

/// What has become of a piece when nothing holds it back any more.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum End {
    /// It has taken effect exactly once.
    Done,
    /// It had taken effect before its target was erased. It does not do so again, and is not counted as dropped.
    DoneAndErased,
    /// It never takes effect, and the metric counts it.
    Dropped(DropReason),
    /// It waits for an operator, whose retry leads to this end.
    DeadLetter(&'static End),
    /// The act fails with these words, and the piece ends as without the act.
    Refused(&'static str),
    CannotOccur(&'static str),
}

const NO_SOURCE: End = CannotOccur("it has no other entity than its target");
const SOURCE_IS_GONE: End = CannotOccur("its source is erased already");
const NOT_STARTED: End = CannotOccur("its workflow does not exist yet");
const STILL_RUNS: End = Refused("has not ended");

pub fn end(Cell { act, work, state }: Cell) -> End {
    let usual = without_act(work, state);
    if matches!(usual, CannotOccur(..)) {
        return usual;
    }
    match act {
        Act::Deploy | Act::Canary | Act::Undeploy | Act::Restore | Act::Pause => usual,
        Act::Rollback => after_rollback(work, usual),
        Act::Copy => after_copy(work, state, usual),
        Act::EraseSource => after_erasure_of_source(work),
        Act::EraseTarget if work == Signal && state == Blocked => NOT_STARTED,
        Act::EraseTarget | Act::RestoreErased => after_erasure_of_target(work, state, usual),
        Act::DeleteSource => after_deletion_of_source(work, usual),
        Act::DeleteTarget => after_deletion_of_target(work, state, usual),
        Act::Skip => after_skip(work, state),
        Act::Cancel => after_cancellation(work, state),
        Act::Terminate => after_termination(work, state),
    }
}

pub fn without_act(work: Work, state: State) -> End {
    match work {
        EntityEffect | ActionEffect | EffectAfterErasure => match state {
            Due | WaitingForRate | InBackoff | HalfDone => Done,
            Blocked => CannotOccur("an effect overtakes one that waits"),
            Dead => DeadLetter(&Done),
        },
        Timer => match state {
            Due | WaitingForRate | InBackoff => Done,
            HalfDone => CannotOccur("a timer's forward is stored as an effect"),
            Blocked => CannotOccur("timers do not wait for each other"),
            Dead => CannotOccur("it is retried without end"),
        },
        Step | Message => match state {
            Due | WaitingForRate | InBackoff | HalfDone | Blocked => Done,
            Dead => DeadLetter(&Done),
        },
        Compensation | Event => match state {
            Due | WaitingForRate | InBackoff | HalfDone | Blocked => Done,
            Dead => CannotOccur("it is retried without end"),
        },
        Signal => match state {
            Due | WaitingForRate | InBackoff | Blocked => Done,
            HalfDone => CannotOccur("a workflow takes it in one write"),
            Dead => DeadLetter(&Done),
        },
        ChildResult => match state {
            Due | InBackoff | Blocked => Done,
            WaitingForRate => CannotOccur("a method with until_ended cannot have a limit"),
            HalfDone => CannotOccur("a workflow takes it in one write"),
            Dead => DeadLetter(&Done),
        },
        BulkLine => match state {
            Due => CannotOccur("the host has a line only from its first attempt on"),
            // The operator runs the command again.
            WaitingForRate | InBackoff | HalfDone | Blocked | Dead => Done,
        },
    }
}

fn after_rollback(work: Work, usual: End) -> End {
    match work {
        // The subscription still has other methods, so it reads on.
        Message => DeadLetter(&Done),
        EntityEffect | ActionEffect | EffectAfterErasure | Timer | Step | Compensation | Signal
        | ChildResult | Event | BulkLine => usual,
    }
}

fn after_copy(work: Work, state: State, usual: End) -> End {
    match work {
        Event => match state {
            Due => Refused("until it has consumed everything"),
            WaitingForRate | InBackoff | HalfDone | Blocked | Dead => usual,
        },
        EntityEffect | ActionEffect | EffectAfterErasure | Timer | Step | Compensation | Signal
        | ChildResult | Message | BulkLine => usual,
    }
}

fn after_erasure_of_source(work: Work) -> End {
    match work {
        EntityEffect | ActionEffect | Step | Compensation | Signal | ChildResult | Event => {
            Dropped(Erasure)
        }
        EffectAfterErasure => SOURCE_IS_GONE,
        Timer | Message | BulkLine => NO_SOURCE,
    }
}

fn after_erasure_of_target(work: Work, state: State, usual: End) -> End {
    match work {
        // The erasure deletes these from the store.
        ActionEffect | EffectAfterErasure | Timer => Dropped(Erasure),
        // These are their source's data, and end when they reach the target.
        EntityEffect | Signal => match state {
            Due | WaitingForRate | InBackoff | Blocked => Dropped(Erasure),
            HalfDone => DoneAndErased,
            Dead => DeadLetter(&Dropped(Erasure)),
        },
        Step => match state {
            Due | WaitingForRate | InBackoff | Blocked => Dropped(Erasure),
            HalfDone => DoneAndErased,
            Dead => usual,
        },
        ChildResult => match state {
            Due | WaitingForRate | Blocked => Dropped(Erasure),
            // The result is stored with the parent's step.
            InBackoff | HalfDone | Dead => usual,
        },
        Compensation | Event | Message | BulkLine => match state {
            Due | WaitingForRate | InBackoff | Blocked | Dead => Dropped(Erasure),
            HalfDone => DoneAndErased,
        },
    }
}

fn after_deletion_of_source(work: Work, usual: End) -> End {
    match work {
        EntityEffect | ActionEffect | Signal | Event => usual,
        Step | Compensation | ChildResult => STILL_RUNS,
        EffectAfterErasure => SOURCE_IS_GONE,
        Timer | Message | BulkLine => NO_SOURCE,
    }
}

fn after_deletion_of_target(work: Work, state: State, usual: End) -> End {
    match work {
        // The id names a new entity.
        EntityEffect | ActionEffect | EffectAfterErasure | Step | Compensation | Event
        | Message | BulkLine => usual,
        Timer => Dropped(Deletion),
        Signal => match state {
            Due | WaitingForRate | InBackoff | HalfDone | Dead => STILL_RUNS,
            Blocked => NOT_STARTED,
        },
        ChildResult => match state {
            Due => Dropped(Deletion),
            Blocked => STILL_RUNS,
            WaitingForRate | InBackoff | HalfDone | Dead => usual,
        },
    }
}

fn after_skip(work: Work, state: State) -> End {
    match work {
        Step | ChildResult if state == Dead => Refused("would wait for ever"),
        EntityEffect | ActionEffect | EffectAfterErasure | Timer | Step | Signal | ChildResult => {
            match state {
                Due | WaitingForRate | InBackoff | HalfDone | Blocked => {
                    CannotOccur("only a dead letter can be dropped")
                }
                Dead => Dropped(Operator),
            }
        }
        Compensation => match state {
            Due => Refused("a compensation that has failed"),
            WaitingForRate | InBackoff | HalfDone | Dead => Dropped(Operator),
            Blocked => Done,
        },
        Event => match state {
            Due | WaitingForRate | InBackoff | HalfDone | Dead => Dropped(Operator),
            Blocked => Done,
        },
        // The subscription moves to the end of its topic.
        Message => Dropped(Operator),
        BulkLine => match state {
            Due | WaitingForRate => CannotOccur("only a line that fails can be skipped"),
            InBackoff | HalfDone | Dead => Dropped(Operator),
            Blocked => Done,
        },
    }
}

fn after_cancellation(work: Work, state: State) -> End {
    match work {
        Step => match state {
            Due | WaitingForRate | InBackoff | HalfDone | Dead => Dropped(Cancellation),
            Blocked => Refused("point of no return"),
        },
        ChildResult => Dropped(Cancellation),
        Compensation => Done,
        Signal => match state {
            Due | WaitingForRate | InBackoff | HalfDone => Dropped(Cancellation),
            Blocked => NOT_STARTED,
            Dead => DeadLetter(&Dropped(Cancellation)),
        },
        EntityEffect | ActionEffect | EffectAfterErasure | Timer | Event | Message | BulkLine => {
            CannotOccur("it belongs to no workflow")
        }
    }
}

fn after_termination(work: Work, state: State) -> End {
    match work {
        Step | Compensation | ChildResult => Dropped(Operator),
        EntityEffect | ActionEffect | EffectAfterErasure | Timer | Signal | Event | Message
        | BulkLine => after_cancellation(work, state),
    }
}

/// The metric's label for a dropped piece.
pub fn counted_as(Cell { act, work, .. }: Cell) -> OwedWork {
    let is_child_abandoned =
        work == ChildResult && !act.erases_target() && act != Act::DeleteTarget;
    if is_child_abandoned { OwedWork::Step } else { work.owed() }
}

/// How often the metric counts a dropped piece. docs/build/failures.md names the exceptions.
pub fn times_counted(Cell { act, work, state }: Cell) -> RangeInclusive<u64> {
    let is_deleted_with_target = matches!(work, ActionEffect | EffectAfterErasure | Timer)
        || work == Message && state == Dead;
    let may_be_on_its_way = matches!(state, InBackoff | HalfDone);
    if is_deleted_with_target && act == Act::RestoreErased {
        0..=1
    } else if is_deleted_with_target && act == Act::EraseTarget && may_be_on_its_way {
        1..=2
    } else {
        1..=1
    }
}

/// The further work that keeps a piece in its state. An act may drop that too.
pub fn obstacles(Cell { work, state, .. }: Cell) -> &'static [OwedWork] {
    match work {
        Compensation if state == Blocked => &[OwedWork::Compensation, OwedWork::Compensation],
        Compensation => &[OwedWork::Compensation],
        Signal if state == Blocked => &[OwedWork::Effect],
        Event if state == Blocked => &[OwedWork::Event],
        Message if state == Blocked => &[OwedWork::Message],
        BulkLine if state == Blocked => &[OwedWork::BulkLine],
        EntityEffect | ActionEffect | EffectAfterErasure | Timer | Step | Signal | ChildResult
        | Event | Message | BulkLine => &[],
    }
}
