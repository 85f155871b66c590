//! Folds journals with new code, on threads that run when nothing else wants the processors.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use parking_lot::Mutex;
use tokio::sync::mpsc;

use crate::limits::VERIFY_SHARE_MIN;
use crate::verification::instances::Instances;
use crate::verification::rest::{FoldPace, Rests};
use crate::verification::snapshots;
use crate::verify_report::UnreadableJournal;
use crate::{Kind, Service};
use stead_common::{Address, Message, Seq};
use stead_journal::Snapshot;
use stead_wasm::{Failure, Instance, TimedEvent};

/// A journal and the code that has to read it.
#[derive(Clone)]
pub struct Candidate {
    pub service: Arc<Service>,
    pub address: Address,
}

/// What a folding thread gets, in this order.
pub enum Step {
    Begin(Candidate),
    /// The state of a value entity or of trimmed events, or the status of a workflow that has ended.
    Restore(Message),
    Apply(Vec<TimedEvent>),
    /// The events that were applied do not count.
    StartAgain,
    /// All events were applied. Those after this stored snapshot follow once more.
    Resume(Snapshot),
    End,
}

/// What all folding threads of a verification have done.
#[derive(Default)]
pub struct FoldTally {
    pub journals: AtomicU64,
    pub events: AtomicU64,
    /// Journals that failed. Why they did is found out later.
    pub failed: Mutex<Vec<Candidate>>,
    /// Some entities to which a snapshot gives another state than their events, and workflows whose code asks for
    /// more than is stored.
    pub differing: Mutex<Vec<UnreadableJournal>>,
}

impl FoldTally {
    pub fn differs(&self, journal: UnreadableJournal) {
        let mut differing = self.differing.lock();
        if differing.len() < crate::limits::VERIFY_NAMED_MAX {
            differing.push(journal);
        }
    }
}

struct Fold {
    tally: Arc<FoldTally>,
    instances: Instances,
    current: Option<(Candidate, Instance, u64)>,
    /// If the current instance began with a stored snapshot: the state from all events, and that snapshot's number.
    folded: Option<(Message, Seq)>,
    /// Of the last event that was applied.
    last_type: String,
}

/// Runs until the sender is gone.
pub fn fold(mut steps: mpsc::Receiver<Step>, tally: Arc<FoldTally>, pace: FoldPace) {
    stead_common::os::system().lower_thread_priority(pace.nice());
    let mut rests = Rests::new(pace, VERIFY_SHARE_MIN);
    let mut fold = Fold {
        tally,
        instances: Instances::default(),
        current: None,
        folded: None,
        last_type: String::new(),
    };
    while let Some(step) = steps.blocking_recv() {
        fold.step(step);
        rests.take();
    }
}

/// Each command of a workflow has a deadline of its own, as when it ran.
pub fn apply(kind: Kind, instance: &mut Instance, events: &[TimedEvent]) -> Result<(), Failure> {
    match kind {
        Kind::Workflow => {
            crate::kind::workflow::commands(events).try_for_each(|it| instance.apply(it))
        }
        _ => instance.apply(events),
    }
}

impl Fold {
    fn step(&mut self, step: Step) {
        match step {
            Step::Begin(candidate) => {
                self.folded = None;
                match self.instances.start(&candidate.service, &candidate.address) {
                    Ok(instance) => self.current = Some((candidate, instance, 0)),
                    Err(_) => self.fail(candidate),
                }
            }
            Step::Restore(state) => self.run(1, |instance| instance.restore(&state)),
            Step::Apply(events) => {
                self.last_type =
                    events.last().map(|last| last.event.type_name.to_string()).unwrap_or_default();
                let Some(kind) = self.current.as_ref().map(|it| it.0.service.kind) else { return };
                self.run(events.len() as u64, |instance| apply(kind, instance, &events));
            }
            Step::StartAgain => {
                if let Some((candidate, instance, _)) = self.current.take() {
                    drop(instance);
                    self.step(Step::Begin(candidate));
                }
            }
            Step::Resume(snapshot) => self.resume(&snapshot),
            Step::End => self.end(),
        }
    }

    fn run(&mut self, events: u64, step: impl FnOnce(&mut Instance) -> Result<(), Failure>) {
        let Some((candidate, mut instance, before)) = self.current.take() else { return };
        match step(&mut instance) {
            Ok(()) if self.folded.is_some() => self.current = Some((candidate, instance, before)),
            Err(failure) if self.folded.is_some() && !failure.may_pass() => {
                self.differs(&candidate, format!("fails on a later event ({failure}), unlike"));
            }
            Err(_) if self.folded.is_some() => {}
            Ok(()) => {
                self.tally.events.fetch_add(events, Relaxed);
                self.current = Some((candidate, instance, before + events));
            }
            Err(_) => self.fail(candidate),
        }
    }

    /// Ends the fold of all events, and begins another with the snapshot. The host ignores one that the code cannot read.
    fn resume(&mut self, snapshot: &Snapshot) {
        let Some((candidate, state)) = self.end_fold(true) else { return };
        let started = self.instances.start(&candidate.service, &candidate.address);
        if let Ok(mut instance) = started
            && instance.restore(&snapshot.state).is_ok()
        {
            self.folded = Some((state, snapshot.seq));
            self.current = Some((candidate, instance, 0));
        }
    }

    fn end(&mut self) {
        let Some((folded, _)) = self.folded.clone() else {
            self.end_fold(false);
            return;
        };
        let Some((candidate, mut instance, _)) = self.current.take() else { return };
        let Ok(Some(restored)) = instance.snapshot() else { return };
        drop(instance);
        let reloaded = |state: &Message| self.reloaded(&candidate, state).ok().flatten();
        if let Some(how) = snapshots::difference(&candidate.service, &folded, &restored, reloaded) {
            self.differs(&candidate, format!("differs {how} from"));
        }
    }

    /// The new code must be able to read its own snapshots too, if there would be any. Returns its snapshot then.
    fn end_fold(&mut self, has_snapshot: bool) -> Option<(Candidate, Message)> {
        let (candidate, mut instance, events) = self.current.take()?;
        if candidate.service.kind == Kind::Workflow
            && let Err(failure) = crate::kind::workflow::replayed_markers(&mut instance)
        {
            let Failure::Refused { reason, .. } = failure else {
                self.fail(candidate);
                return None;
            };
            self.tally.journals.fetch_add(1, Relaxed);
            let (address, type_name) = (candidate.address, self.last_type.clone());
            self.tally.differs(UnreadableJournal { address, seq: Seq(events), type_name, reason });
            return None;
        }
        let is_due = events >= u64::from(candidate.service.snapshot_every);
        let state = if is_due || has_snapshot { instance.snapshot() } else { Ok(None) };
        drop(instance);
        let state = state.and_then(|state| match state {
            Some(state) => Ok(Some((self.reloaded(&candidate, &state)?, state))),
            None => Ok(None),
        });
        let Ok(state) = state else {
            self.fail(candidate);
            return None;
        };
        self.tally.journals.fetch_add(1, Relaxed);
        let (again, state) = state.filter(|_| candidate.service.kind == Kind::EventSourced)?;
        let reloaded = |state: &Message| self.reloaded(&candidate, state).ok().flatten();
        if let Some(how) = again
            .and_then(|again| snapshots::difference(&candidate.service, &state, &again, reloaded))
        {
            self.tally.differs(UnreadableJournal {
                address: candidate.address,
                seq: Seq(events),
                type_name: state.type_name.to_string(),
                reason: format!(
                    "the state from the code's own snapshot differs {how} from the state from all events; have \
                     `restore` keep all that `snapshot` returns"
                ),
            });
            return None;
        }
        Some((candidate, state))
    }

    /// The snapshot of a new instance that was restored from this one.
    fn reloaded(
        &mut self,
        candidate: &Candidate,
        state: &Message,
    ) -> Result<Option<Message>, Failure> {
        let mut instance = self.instances.start(&candidate.service, &candidate.address)?;
        instance.restore(state)?;
        Ok(instance.snapshot().ok().flatten())
    }

    fn differs(&self, candidate: &Candidate, how: String) {
        let Some((state, seq)) = &self.folded else { return };
        self.tally.differs(UnreadableJournal {
            address: candidate.address.clone(),
            seq: *seq,
            type_name: state.type_name.to_string(),
            reason: format!(
                "the state from its stored snapshot {how} the state from all events; give the snapshot another \
                 type, so that old ones are ignored"
            ),
        });
    }

    fn fail(&self, candidate: Candidate) {
        self.tally.journals.fetch_add(1, Relaxed);
        self.tally.failed.lock().push(candidate);
    }
}
