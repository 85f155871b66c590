//! The thread that handles commands with new code.

use std::collections::HashMap;
use std::sync::Arc;
use std::thread;

use tokio::runtime::Handle;
use tokio::sync::mpsc;

use super::sample::ShadowSample;
use super::turn::{Handled, ShadowedTurn};
use crate::history::{self, History, HistoryStep};
use crate::kind::value;
use crate::limits::{
    REPLAY_BATCH_BYTES, SHADOW_ENTITIES_MAX, SHADOW_EVENTS_WAIT_MAX, SHADOW_GATHERS_FOR,
    SHADOW_MEMORY_BYTES_MAX, SHADOW_SHARE_MAX, VERIFY_REST_MIN,
};
use crate::verification::instances::Instances;
use crate::verification::rest::{FoldPace, Rests};
use crate::{DeployError, Kind};
use stead_common::{Address, Seq, clock};
use stead_journal::Journal;
use stead_wasm::{Failure, Instance};

struct Worker {
    journal: Journal,
    runtime: Handle,
    instances: Instances,
    entities: HashMap<Address, ShadowEntity>,
    memory_bytes: usize,
}

/// An entity of the new code.
struct ShadowEntity {
    instance: Instance,
    /// The last event that it has applied.
    seq: Seq,
    memory_bytes: usize,
}

/// Ends with the sender of the turns, or when `done` returns false. `done` gets what the new code made of a command; none
/// if the entity could not be loaded as the live code had found it.
pub fn start(
    journal: Journal,
    mut turns: mpsc::Receiver<ShadowedTurn>,
    sample: Arc<ShadowSample>,
    pace: FoldPace,
    done: impl Fn(&ShadowedTurn, Option<Handled>) -> bool + Send + 'static,
) -> Result<(), DeployError> {
    let runtime = Handle::current();
    let run = move || {
        let processors = thread::available_parallelism().map_or(1, usize::from);
        let mut rests = Rests::new(pace, SHADOW_SHARE_MAX * processors as f64);
        let (instances, entities) = (Instances::default(), HashMap::new());
        let mut worker = Worker { journal, runtime, instances, entities, memory_bytes: 0 };
        let mut rested = clock::now();
        while let Some(turn) = turns.blocking_recv() {
            // The node may have become busy since the command was taken.
            let handled = sample.has(&turn.address.id).then(|| worker.handle(&turn));
            if !done(&turn, handled.flatten()) {
                return;
            }
            if rested.elapsed() >= VERIFY_REST_MIN {
                loop {
                    if sample.is_busy() {
                        rests.assume_busy();
                    }
                    rests.take();
                    if !rests.owes_more() || turns.is_closed() {
                        break;
                    }
                }
                rested = clock::now();
            }
            if turns.is_empty() {
                thread::sleep(SHADOW_GATHERS_FOR);
            }
        }
    };
    let started = thread::Builder::new().name("shadow".into()).spawn(run);
    started.map(drop).map_err(|error| {
        DeployError::Journal(format!("no thread can be started to compare: {error}"))
    })
}

impl Worker {
    /// None if the entity cannot be loaded as the live code found it.
    fn handle(&mut self, turn: &ShadowedTurn) -> Option<Handled> {
        let known = self.remove(&turn.address);
        let mut instance = match known.filter(|it| it.seq == turn.seq && !it.instance.is_lost()) {
            Some(known) => known.instance,
            None => self.load(turn)?,
        };
        // Nobody else uses the instance, so this succeeds.
        if !instance.try_claim() {
            return None;
        }
        let result = instance.handle(&turn.command);
        instance.take_output();
        instance.take_answer_metadata();
        instance.release();
        if let Err(Failure::NoRoom { .. } | Failure::Lost | Failure::Crowded) = result {
            return None;
        }
        let new = Handled::of(&result);
        self.keep(turn, instance, &new);
        Some(new)
    }

    /// For the next command, if the new code has the same history then.
    fn keep(&mut self, turn: &ShadowedTurn, instance: Instance, new: &Handled) {
        let (Some(stored), Some(events)) = (turn.handled.events(), new.events()) else { return };
        let is_same_history = match (&turn.handled, new) {
            (Handled::Accepted(old), Handled::Accepted(new)) => {
                old.events == new.events && old.state_change == new.state_change
            }
            _ => stored == 0 && events == 0,
        };
        if !is_same_history {
            return;
        }
        let seq = turn.seq.plus(stored);
        let memory_bytes = instance.memory_bytes() + instance.host_bytes();
        self.memory_bytes += memory_bytes;
        // Drops random ones, so that those of earlier samples go in time.
        while (self.entities.len() >= SHADOW_ENTITIES_MAX
            || self.memory_bytes > SHADOW_MEMORY_BYTES_MAX)
            && let Some(any) = self
                .entities
                .keys()
                .nth(turn.command.seed as usize % self.entities.len().max(1))
                .cloned()
        {
            self.remove(&any);
        }
        self.entities.insert(turn.address.clone(), ShadowEntity { instance, seq, memory_bytes });
    }

    fn remove(&mut self, address: &Address) -> Option<ShadowEntity> {
        self.entities.remove(address).inspect(|it| self.memory_bytes -= it.memory_bytes)
    }

    fn load(&mut self, turn: &ShadowedTurn) -> Option<Instance> {
        self.wait_for_events(turn)?;
        let mut instance = self.instances.start(&turn.new, &turn.address).ok()?;
        match turn.new.kind {
            Kind::Value => self.load_value(turn, &mut instance).map(|()| instance),
            _ => self.replay(turn, instance),
        }
    }

    fn load_value(&self, turn: &ShadowedTurn, instance: &mut Instance) -> Option<()> {
        if turn.seq == Seq::ZERO {
            return Some(());
        }
        let reading = self.journal.events(&turn.address, turn.seq, 1, REPLAY_BATCH_BYTES);
        let events = self.runtime.block_on(reading).ok()?.events;
        // The state may have been replaced and dropped meanwhile.
        let state = events.first().filter(|stored| stored.seq == turn.seq)?;
        value::state(&state.event).map_or(Some(()), |state| instance.restore(state).ok())
    }

    fn replay(&mut self, turn: &ShadowedTurn, mut instance: Instance) -> Option<Instance> {
        let journal = self.journal.clone();
        let mut history = History::new(&journal, &turn.address, Seq::ZERO, turn.seq);
        while let Some(step) = self.runtime.block_on(history.next()).ok()? {
            match step {
                HistoryStep::Events(events) => {
                    let events: Vec<_> = events.into_iter().map(history::timed).collect();
                    instance.apply(&events).ok()?;
                }
                HistoryStep::StartAgain(trimmed) => {
                    drop(instance);
                    instance = self.instances.start(&turn.new, &turn.address).ok()?;
                    trimmed.map_or(Ok(()), |it| instance.restore(&it.state)).ok()?;
                }
            }
        }
        Some(instance)
    }

    /// The last events may be on their way to the journal.
    fn wait_for_events(&self, turn: &ShadowedTurn) -> Option<()> {
        let deadline = clock::now() + SHADOW_EVENTS_WAIT_MAX;
        loop {
            let stored = self.runtime.block_on(self.journal.load(&turn.address, None)).ok()?;
            if stored.seq >= turn.seq {
                return Some(());
            }
            if clock::now() >= deadline {
                return None;
            }
            thread::sleep(SHADOW_EVENTS_WAIT_MAX / 50);
        }
    }
}
