//! The work that a workflow drops, for the [account](stead_common::account).

use stead_common::account::{DropReason, DroppedWork, OwedWork, note_dropped};
use stead_common::telemetry::Metrics;
use stead_proto::workflow::v1::{Dropped, DroppedKind};

/// Work that is dropped once a write is stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UndoneWork {
    counts: Vec<(OwedWork, DropReason, u64)>,
    /// Only the code knows which signals it has read, and an erasure does not run it.
    pub(super) may_erase_signals: bool,
}

impl UndoneWork {
    pub(super) fn add(&mut self, work: OwedWork, reason: DropReason, count: usize) {
        if count > 0 {
            self.counts.push((work, reason, count as u64));
        }
    }

    /// Takes the list at the end of a run. A skipped compensation was counted at its skip, and a wait is no work.
    pub(super) fn add_listed(&mut self, listed: &[Dropped], reason: DropReason) {
        for (kind, work) in [
            (DroppedKind::UnreadSignal, OwedWork::Signal),
            (DroppedKind::AbandonedStep, OwedWork::Step),
        ] {
            let of_kind = listed.iter().filter(|dropped| dropped.kind() == kind);
            self.add(work, reason, of_kind.map(|dropped| dropped.count as usize).sum());
        }
    }

    /// Call it once the write is stored. `owner` is for the log.
    pub fn note(self, metrics: &Metrics, owner: &str) {
        if self.may_erase_signals {
            tracing::warn!(owner, "an erased workflow may have had unread signals");
        }
        for (work, reason, count) in self.counts {
            note_dropped(metrics, DroppedWork { work, reason, count, owner });
        }
    }
}
