//! The account of work that Stead owes.
//!
//! Stead owes work for whatever it has acknowledged. Each piece ends as done, as rejected by the user's code, as a dead
//! letter, or as dropped. Code that lets go of a piece calls [`note_dropped`], so it must name a [`DropReason`]. If none
//! fits, the work must wait or become a dead letter instead.

use crate::telemetry::{DroppedLabels, Metrics};

/// A kind of work that Stead owes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum OwedWork {
    Effect,
    Timer,
    Step,
    Compensation,
    Signal,
    ChildResult,
    /// An event that a consumer, a view or a topic has not had yet.
    Event,
    /// A broker's message.
    Message,
    BulkLine,
    /// The command that tells an entity that one of its connections has ended.
    Close,
}

/// Why work may be dropped. Each reason is something that a person or the user's code has asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum DropReason {
    /// An operator's explicit act, such as a skip, or the deletion of a dead letter.
    Operator,
    /// The workflow that the work was for has been cancelled, or its code has ended without it.
    Cancellation,
    /// The entity was deleted, or has expired.
    Deletion,
    Erasure,
}

/// Pieces of one kind of work that will never be done.
#[derive(Clone, Copy, Debug)]
pub struct DroppedWork<'a> {
    pub work: OwedWork,
    pub reason: DropReason,
    pub count: u64,
    /// For the log: whose work it was, such as an entity's address or a group. The log outlives an erasure, so this
    /// never has a payload, or the id of an erased entity.
    pub owner: &'a str,
}

impl OwedWork {
    pub const ALL: [Self; 10] = [
        Self::Effect,
        Self::Timer,
        Self::Step,
        Self::Compensation,
        Self::Signal,
        Self::ChildResult,
        Self::Event,
        Self::Message,
        Self::BulkLine,
        Self::Close,
    ];

    /// As in the metric and the log.
    pub fn name(self) -> &'static str {
        match self {
            Self::Effect => "effect",
            Self::Timer => "timer",
            Self::Step => "step",
            Self::Compensation => "compensation",
            Self::Signal => "signal",
            Self::ChildResult => "child_result",
            Self::Event => "event",
            Self::Message => "message",
            Self::BulkLine => "bulk_line",
            Self::Close => "close",
        }
    }
}

impl DropReason {
    pub const ALL: [Self; 4] = [Self::Operator, Self::Cancellation, Self::Deletion, Self::Erasure];

    /// As in the metric and the log.
    pub fn name(self) -> &'static str {
        match self {
            Self::Operator => "operator",
            Self::Cancellation => "cancellation",
            Self::Deletion => "deletion",
            Self::Erasure => "erasure",
        }
    }
}

/// Counts and logs dropped work, which `stead status` then shows. Call it once the drop is stored.
pub fn note_dropped(metrics: &Metrics, dropped: DroppedWork<'_>) {
    let DroppedWork { work, reason, count, owner } = dropped;
    if count == 0 {
        return;
    }
    metrics.dropped_work.get_or_create(&labels(work, reason)).inc_by(count);
    tracing::info!(work = work.name(), reason = reason.name(), count, owner, "work was dropped");
}

/// How many pieces this node has dropped since it started.
pub fn dropped_count(metrics: &Metrics, work: OwedWork, reason: DropReason) -> u64 {
    metrics.dropped_work.get(&labels(work, reason)).map_or(0, |counter| counter.get())
}

fn labels(work: OwedWork, reason: DropReason) -> DroppedLabels {
    DroppedLabels { work: work.name(), reason: reason.name() }
}
