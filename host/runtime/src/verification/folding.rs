//! Folds journals with new code, on threads that run when nothing else wants the processors.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use parking_lot::Mutex;
use tokio::sync::mpsc;

use crate::registry::Service;
use crate::verification::instances::Instances;
use crate::verification::rest::{FoldPace, Rests};
use stead_common::limits::VERIFY_SHARE_MIN;
use stead_common::{Address, Message};
use stead_wasm::{Failure, Instance};

/// A journal and the code that has to read it.
#[derive(Clone)]
pub struct Candidate {
    pub service: Arc<Service>,
    pub address: Address,
}

/// What a folding thread gets, in this order.
pub enum Step {
    Begin(Candidate),
    /// The state of a value entity.
    Restore(Message),
    Apply(Vec<Message>),
    /// The events that were applied do not count.
    StartAgain,
    End,
}

/// What all folding threads of a verification have done.
#[derive(Default)]
pub struct FoldTally {
    pub journals: AtomicU64,
    pub events: AtomicU64,
    /// Journals that failed. Why they did is found out later.
    pub failed: Mutex<Vec<Candidate>>,
}

struct Fold {
    tally: Arc<FoldTally>,
    instances: Instances,
    current: Option<(Candidate, Instance, u64)>,
}

/// Runs until the sender is gone.
pub fn fold(mut steps: mpsc::Receiver<Step>, tally: Arc<FoldTally>, pace: FoldPace) {
    // Without it, the other threads would only be slower.
    let _ = rustix::process::nice(pace.nice());
    let mut rests = Rests::new(pace, VERIFY_SHARE_MIN);
    let mut fold = Fold { tally, instances: Instances::default(), current: None };
    while let Some(step) = steps.blocking_recv() {
        fold.step(step);
        rests.take();
    }
}

impl Fold {
    fn step(&mut self, step: Step) {
        match step {
            Step::Begin(candidate) => {
                match self.instances.start(&candidate.service, &candidate.address) {
                    Ok(instance) => self.current = Some((candidate, instance, 0)),
                    Err(_) => self.fail(candidate),
                }
            }
            Step::Restore(state) => self.run(1, |instance| instance.restore(&state)),
            Step::Apply(events) => {
                self.run(events.len() as u64, |instance| instance.apply(&events));
            }
            Step::StartAgain => {
                if let Some((candidate, instance, _)) = self.current.take() {
                    drop(instance);
                    self.step(Step::Begin(candidate));
                }
            }
            Step::End => self.end(),
        }
    }

    fn run(&mut self, events: u64, step: impl FnOnce(&mut Instance) -> Result<(), Failure>) {
        let Some((candidate, mut instance, before)) = self.current.take() else { return };
        match step(&mut instance) {
            Ok(()) => {
                self.tally.events.fetch_add(events, Relaxed);
                self.current = Some((candidate, instance, before + events));
            }
            Err(_) => self.fail(candidate),
        }
    }

    /// The new code must be able to read its own snapshots too, if there would be any.
    fn end(&mut self) {
        let Some((candidate, mut instance, events)) = self.current.take() else { return };
        let has_snapshots = events >= u64::from(candidate.service.snapshot_every);
        if has_snapshots && self.reload(&candidate, &mut instance).is_err() {
            self.fail(candidate);
            return;
        }
        self.tally.journals.fetch_add(1, Relaxed);
    }

    fn reload(&mut self, candidate: &Candidate, instance: &mut Instance) -> Result<(), Failure> {
        let state = instance.snapshot()?;
        instance.release();
        match state {
            Some(state) => {
                self.instances.start(&candidate.service, &candidate.address)?.restore(&state)
            }
            None => Ok(()),
        }
    }

    fn fail(&self, candidate: Candidate) {
        self.tally.journals.fetch_add(1, Relaxed);
        self.tally.failed.lock().push(candidate);
    }
}
