//! The order of the calls for one workflow, which also holds through limits and backoffs.
//!
//! Each sender has a line for each workflow, and a call leaves when it is the oldest in its line. A START never waits
//! there, because the signals before it cannot arrive without it. But it must not overtake a CANCEL, which would then end
//! the new run. So a sender's STARTs and CANCELs share a second line. The STARTs of all senders stand in a third line,
//! which a call joins if it has found its workflow missing. A call only waits for lower ids, so there is no cycle.
//!
//! Nothing here is stored: the next owner of a shard forms the lines again as it reads the effects.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use tokio::sync::mpsc;

use crate::limiter::EffectTurn;
use stead_common::Address;
use stead_journal::EffectId;
use stead_registry::descriptor::{self, WorkflowRole};
use stead_registry::{Kind, Live};

/// The lines of a node.
pub(super) struct WorkflowLines {
    /// True if the effect wants to be woken when it is the first of its line.
    entries: Mutex<BTreeMap<LineEntry, bool>>,
    next_serial: AtomicU64,
    hasher: RandomState,
    turns: mpsc::UnboundedSender<EffectTurn>,
}

/// A call of a workflow's method.
pub(super) struct WorkflowCall {
    pub(super) workflow: Address,
    pub(super) role: WorkflowRole,
}

/// The places of one effect in the lines, until this is dropped.
pub(super) struct LinePlaces {
    lines: Arc<WorkflowLines>,
    is_start: bool,
    of_sender: LineEntry,
    of_runs: LineEntry,
    of_starts: LineEntry,
    awaits_start: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct LineEntry {
    /// A hash, which keeps a long backlog small.
    line: u64,
    effect: EffectId,
    /// An effect may be in memory under two epochs.
    serial: u64,
}

impl WorkflowCall {
    pub(super) fn of(live: &Live, service: &str, method: &str, payload: &[u8]) -> Option<Self> {
        let (service, method) = live.method(service, method)?;
        if service.kind != Kind::Workflow {
            return None;
        }
        let id = method.key.as_ref()?.read(payload).ok()?;
        let workflow = Address { journal: service.journal.clone(), id };
        Some(Self { workflow, role: descriptor::workflow_role(&method.descriptor) })
    }
}

impl WorkflowLines {
    pub(super) fn new(turns: mpsc::UnboundedSender<EffectTurn>) -> Self {
        Self {
            entries: Mutex::default(),
            next_serial: AtomicU64::new(0),
            hasher: RandomState::new(),
            turns,
        }
    }

    /// Actions have no identity, so they share the sender `None`.
    pub(super) fn join(
        self: &Arc<Self>,
        sender: Option<&Address>,
        call: &WorkflowCall,
        effect: EffectId,
    ) -> LinePlaces {
        let serial = self.next_serial.fetch_add(1, Ordering::Relaxed);
        let of_sender = LineEntry { line: self.line_of_sender(sender, call), effect, serial };
        let of_runs = LineEntry { line: self.line_of_runs(sender, call), effect, serial };
        let of_starts = LineEntry { line: self.line_of_starts(call), effect, serial };
        let is_start = call.role == WorkflowRole::Start;
        let mut entries = self.entries.lock();
        entries.insert(of_sender, false);
        if is_start || call.role == WorkflowRole::Cancel {
            entries.insert(of_runs, false);
        }
        if is_start {
            entries.insert(of_starts, false);
        }
        LinePlaces {
            lines: self.clone(),
            is_start,
            of_sender,
            of_runs,
            of_starts,
            awaits_start: false,
        }
    }

    /// Whether a new effect of an action could overtake a stored one.
    pub(super) fn has_earlier(&self, call: &WorkflowCall) -> bool {
        let entries = self.entries.lock();
        let has_calls = |line: u64| first(&entries, line).is_some();
        if call.role == WorkflowRole::Start {
            has_calls(self.line_of_runs(None, call))
        } else {
            has_calls(self.line_of_sender(None, call)) || has_calls(self.line_of_starts(call))
        }
    }

    /// Has a waiting effect started again.
    pub(super) fn wake(&self, effect: EffectId) {
        // The receiver is gone if the node stops.
        _ = self.turns.send(EffectTurn::Next(effect));
    }

    fn line_of_sender(&self, sender: Option<&Address>, call: &WorkflowCall) -> u64 {
        self.hasher.hash_one((&call.workflow, sender))
    }

    fn line_of_runs(&self, sender: Option<&Address>, call: &WorkflowCall) -> u64 {
        self.hasher.hash_one((&call.workflow, sender, "runs"))
    }

    fn line_of_starts(&self, call: &WorkflowCall) -> u64 {
        self.hasher.hash_one(&call.workflow)
    }

    fn leave(&self, left: LineEntry) {
        let mut entries = self.entries.lock();
        entries.remove(&left);
        let Some(next) = first(&entries, left.line) else { return };
        for (entry, wants_waking) in
            entries.range_mut(next..=LineEntry { serial: u64::MAX, ..next })
        {
            if std::mem::take(wants_waking) {
                self.wake(entry.effect);
            }
        }
    }
}

impl LinePlaces {
    pub(super) fn is_behind(&self) -> bool {
        self.held_entry(&self.lines.entries.lock()).is_some()
    }

    /// Wakes the effect at once if nothing is ahead of it.
    pub(super) fn wake_when_first(&self) {
        let mut entries = self.lines.entries.lock();
        match self.held_entry(&entries) {
            Some(entry) => _ = entries.insert(entry, true),
            None => self.lines.wake(self.of_sender.effect),
        }
    }

    /// Notes that an attempt begins. Returns whether another sender's START is still ahead of it.
    pub(super) fn begin_attempt(&mut self) -> bool {
        if std::mem::take(&mut self.awaits_start) {
            self.lines.leave(self.of_starts);
        }
        !self.is_start && is_behind(&self.lines.entries.lock(), self.of_starts)
    }

    pub(super) fn await_start(&mut self) {
        self.awaits_start = true;
        self.lines.entries.lock().insert(self.of_starts, false);
    }

    fn held_entry(&self, entries: &BTreeMap<LineEntry, bool>) -> Option<LineEntry> {
        let own = if self.is_start { self.of_runs } else { self.of_sender };
        if is_behind(entries, own) {
            Some(own)
        } else if self.awaits_start && is_behind(entries, self.of_starts) {
            Some(self.of_starts)
        } else {
            None
        }
    }
}

impl Drop for LinePlaces {
    fn drop(&mut self) {
        self.lines.leave(self.of_starts);
        self.lines.leave(self.of_runs);
        self.lines.leave(self.of_sender);
    }
}

fn first(entries: &BTreeMap<LineEntry, bool>, line: u64) -> Option<LineEntry> {
    let (entry, _) = entries.range(LineEntry { line, ..LineEntry::default() }..).next()?;
    (entry.line == line).then_some(*entry)
}

fn is_behind(entries: &BTreeMap<LineEntry, bool>, entry: LineEntry) -> bool {
    first(entries, entry.line).is_some_and(|first| first.effect < entry.effect)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_start_overtakes_an_earlier_signal_but_waits_for_an_earlier_cancellation() {
        let (turns, mut woken) = mpsc::unbounded_channel();
        let lines = Arc::new(WorkflowLines::new(turns));
        let call = |role| WorkflowCall { workflow: Address::new("order", "1"), role };
        let join = |role, number| lines.join(None, &call(role), EffectId::new(number, 0));
        let cancel = join(WorkflowRole::Cancel, 1);
        let _signal = join(WorkflowRole::Signal, 2);
        assert!(lines.has_earlier(&call(WorkflowRole::Start)));
        let start = join(WorkflowRole::Start, 3);
        assert!(start.is_behind());
        start.wake_when_first();
        drop(cancel);
        assert!(!start.is_behind());
        assert!(matches!(woken.try_recv(), Ok(EffectTurn::Next(id)) if id == EffectId::new(3, 0)));
    }
}
