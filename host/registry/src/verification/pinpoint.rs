//! Finds the event at which new code fails.

use crate::history::{self, History, HistoryStep};
use crate::kind::{value, workflow};
use crate::limits::{LARGE_STATE_PART, REPLAY_BATCH_BYTES};
use crate::verification::folding::apply;
use crate::verification::workflows::replayed_after;
use crate::verify_report::UnreadableJournal;
use crate::{Kind, Service};
use stead_common::{Address, Message};
use stead_journal::{Journal, StoreError, StoredEvent};
use stead_wasm::{Failure, Instance, TimedEvent};

/// Folds a journal again, in an instance of its own. None if the code can read it: a workflow that was terminated needs
/// no events, for example.
pub async fn pinpoint(
    journal: &Journal,
    service: &Service,
    address: &Address,
) -> Result<Option<UnreadableJournal>, StoreError> {
    let unreadable = |event: &StoredEvent, failure: Failure| match failure {
        // The fault of this machine, not of the code.
        Failure::NoRoom { reason } => Err(StoreError::Read { reason: reason.into() }),
        failure => Ok(Some(UnreadableJournal {
            address: address.clone(),
            seq: event.seq,
            type_name: event.event.type_name.to_string(),
            reason: failure.to_string(),
        })),
    };
    let newest = journal.load(address, None).await?.seq;
    let page = journal.events(address, newest, 1, REPLAY_BATCH_BYTES).await?;
    let Some(last) = page.events.into_iter().next_back() else { return Ok(None) };
    let is_terminated = service.kind == Kind::Workflow && workflow::is_terminated(&last.event);
    let state = value::state(&last.event).filter(|_| service.kind == Kind::Value);
    if is_terminated || service.kind == Kind::Value && state.is_none() {
        return Ok(None);
    }
    let mut instance = match with_reserve(service, address) {
        Ok(instance) => instance,
        Err(failure) => return unreadable(&last, failure),
    };
    if service.kind == Kind::Workflow
        && let Some(status) = workflow::ended_status(journal, address, newest).await?
        && service.instantiate(address).is_ok_and(|mut ended| ended.restore(&status).is_ok())
    {
        return Ok(None);
    }
    if let Some(state) = state {
        let restored = instance.restore(state);
        return restored.map_or_else(|failure| unreadable(&last, failure), |()| Ok(None));
    }
    let after = replayed_after(journal, service.kind, address, newest).await?;
    let mut history = History::new(journal, address, after, newest);
    let (mut beginning, mut folded, mut state) = (history.clone(), 0, None);
    while let Some(step) = history.next().await? {
        if let HistoryStep::Events(events) = &step {
            match apply(service.kind, &mut instance, &timed(events)) {
                Ok(()) => {
                    folded += events.len();
                    continue;
                }
                Err(failure) if !history.start_again().await? => {
                    let found = first_fault(beginning, state, service, address, folded).await?;
                    let (event, failure) = found.unwrap_or((events[0].clone(), failure));
                    return unreadable(&event, failure);
                }
                Err(_) => {}
            }
        }
        instance = match with_reserve(service, address) {
            Ok(instance) => instance,
            Err(failure) => return unreadable(&last, failure),
        };
        (beginning, folded, state) = (history.clone(), 0, None);
        if let HistoryStep::StartAgain(Some(trimmed)) = step {
            if let Err(failure) = instance.restore(&trimmed.state) {
                let found = unreadable(
                    &StoredEvent { seq: trimmed.seq, at_ms: 0, event: trimmed.state },
                    failure,
                )?;
                let why =
                    "; this state is stored in place of trimmed events, so `restore` must read it";
                return Ok(found.map(|it| UnreadableJournal { reason: it.reason + why, ..it }));
            }
            state = Some(trimmed.state);
        }
    }
    if service.kind == Kind::Workflow
        && let Err(failure) = workflow::replayed_markers(&mut instance)
    {
        return unreadable(&last, failure);
    }
    if newest.0 < u64::from(service.snapshot_every) {
        return Ok(None);
    }
    let reloaded = reload(&mut instance, service, address);
    drop(instance);
    let (when, failure) = match reloaded {
        Err(failed) => failed,
        Ok(()) => match fault_after_snapshot(journal, service, address).await? {
            Some(failure) => ("up to it, an event fails after the stored snapshot", failure),
            None => return Ok(None),
        },
    };
    let found = unreadable(&last, failure)?;
    let reason = |it: &UnreadableJournal| format!("{when}: {}", it.reason);
    Ok(found.map(|it| UnreadableJournal { reason: reason(&it), ..it }))
}

/// Folds so many events as before, and then each of the others by itself.
async fn first_fault(
    mut history: History<'_>,
    state: Option<Message>,
    service: &Service,
    address: &Address,
    mut before: usize,
) -> Result<Option<(StoredEvent, Failure)>, StoreError> {
    let Ok(mut instance) = with_reserve(service, address) else { return Ok(None) };
    if state.is_some_and(|state| instance.restore(&state).is_err()) {
        return Ok(None);
    }
    while let Some(HistoryStep::Events(events)) = history.next().await? {
        let (known, new) = events.split_at(before.min(events.len()));
        before -= known.len();
        if apply(service.kind, &mut instance, &timed(known)).is_err() {
            return Ok(None);
        }
        for stored in new {
            if let Err(failure) = instance.apply(&[history::timed(stored.clone())]) {
                return Ok(Some((stored.clone(), failure)));
            }
        }
    }
    Ok(None)
}

/// Loads the entity as a node does, which ignores a snapshot that it cannot restore or that leaves too little memory.
async fn fault_after_snapshot(
    journal: &Journal,
    service: &Service,
    address: &Address,
) -> Result<Option<Failure>, StoreError> {
    let stored = journal.load(address, None).await?;
    let Some(snapshot) = stored.snapshot else { return Ok(None) };
    let Ok(mut instance) = with_reserve(service, address) else { return Ok(None) };
    if instance.restore(&snapshot.state).is_err() {
        return Ok(None);
    }
    let mut history = History::new(journal, address, snapshot.seq, stored.seq);
    while let Some(HistoryStep::Events(events)) = history.next().await? {
        match apply(service.kind, &mut instance, &timed(&events)) {
            Ok(()) => {}
            Err(Failure::Memory { .. }) => break,
            Err(_) if history.start_again().await? => break,
            Err(failure) => return Ok(Some(failure)),
        }
    }
    Ok(None)
}

/// A node loads an entity with a reserve if its limits are not enough.
fn with_reserve(service: &Service, address: &Address) -> Result<Instance, Failure> {
    let Service { module, name, limits, .. } = service;
    let id = address.id.as_str();
    module.component.instantiate_with_reserve(name.as_str(), id, *limits, limits.for_verification())
}

fn timed(events: &[StoredEvent]) -> Vec<TimedEvent> {
    events.iter().cloned().map(history::timed).collect()
}

/// The code must be able to read its own snapshots, unless the state is too large: a node then replays the events.
/// The error says what fails.
fn reload(
    instance: &mut Instance,
    service: &Service,
    address: &Address,
) -> Result<(), (&'static str, Failure)> {
    let state = match instance.snapshot() {
        Ok(Some(state)) => state,
        Ok(None) | Err(Failure::LargeState { .. }) => return Ok(()),
        Err(failure) => return Err(("after it, `snapshot` fails", failure)),
    };
    let is_large = state.size() > service.limits.memory_bytes_max / LARGE_STATE_PART;
    match service.instantiate(address).and_then(|mut fresh| fresh.restore(&state)) {
        Err(failure) if is_large && failure.is_at_limit() => Ok(()),
        restored => restored.map_err(|failure| ("after it, `restore` fails", failure)),
    }
}
