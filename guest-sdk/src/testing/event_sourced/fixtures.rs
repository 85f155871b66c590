//! Journals of a host under test, as `stead fixtures` writes them: a file for each entity.

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::{fs, io};

use base64::prelude::{BASE64_STANDARD, Engine};
use prost::Message;
use serde_json::Value;

use super::{Scenario, TimedEvent, apply, encoded_snapshot};
use crate::entity::EventSourced;
use crate::message::EncodedMessage;
use crate::testing::text_file;

impl<E: EventSourced<Snapshot: Debug>> Scenario<E> {
    /// The entities whose journals are in a folder, by their ids. `stead fixtures SERVICE --out DIR`
    /// writes it.
    ///
    /// ```ignore
    /// #[test]
    /// fn stored_carts_can_be_read() {
    ///     Scenario::<Cart>::fixtures("tests/fixtures");
    /// }
    /// ```
    ///
    /// For each entity, these have to give the same state: all events; a snapshot in the middle and the
    /// events after it; the host's own snapshot, if there is one that [`restore`](EventSourced::restore)
    /// can read, and the events after it; and the code that was live when the files were written.
    ///
    /// # Panics
    ///
    /// If a journal cannot be read, or gives different states. The message names the file, and the
    /// event with its number and type.
    #[track_caller]
    pub fn fixtures(folder: impl AsRef<Path>) -> BTreeMap<String, Self> {
        entities(folder.as_ref(), true)
    }

    /// The same for code that makes another state of the events than the code that was live.
    ///
    /// # Panics
    ///
    /// As [`fixtures`](Self::fixtures), but not if the live code had another state.
    #[track_caller]
    pub fn fixtures_with_other_states(folder: impl AsRef<Path>) -> BTreeMap<String, Self> {
        entities(folder.as_ref(), false)
    }
}

#[track_caller]
fn entities<E: EventSourced<Snapshot: Debug>>(
    folder: &Path,
    same_states: bool,
) -> BTreeMap<String, Scenario<E>> {
    let quoted = folder.display().to_string().replace('\'', r"'\''");
    let hint = format!("`stead fixtures SERVICE --out '{quoted}'` writes them");
    let files = match files(folder) {
        Ok(files) if files.is_empty() => panic!("{} has no fixtures; {hint}", folder.display()),
        Ok(files) => files,
        Err(error) => {
            panic!("the fixtures in {} cannot be read: {error}; {hint}", folder.display())
        }
    };
    let (mut entities, mut faults) = (BTreeMap::new(), Vec::new());
    for file in files {
        match Fixture::read(&file).and_then(|fixture| entity(fixture, same_states)) {
            Ok(entity) => drop(entities.insert(entity.invocation.entity_id.to_string(), entity)),
            Err(fault) => faults.push(format!("{}: {fault}", file.display())),
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
    entities
}

/// In the order of their names.
fn files(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder)? {
        files.push(entry?.path());
    }
    files.retain(|file| file.extension().is_some_and(|extension| extension == "json"));
    files.sort();
    Ok(files)
}

struct Fixture {
    id: String,
    events: Vec<Numbered>,
    /// The newest of the host.
    snapshot: Option<Numbered>,
    /// The state that the live code made of the events.
    state: Option<EncodedMessage>,
}

/// An event, or a snapshot after this event.
struct Numbered {
    seq: u64,
    at_ms: u64,
    message: EncodedMessage,
}

impl Fixture {
    fn read(file: &Path) -> Result<Self, String> {
        let text = text_file::read(file, usize::MAX).map_err(|error| error.to_string())?;
        let json: Value = serde_json::from_str(&text).map_err(|error| error.to_string())?;
        let id = json["id"].as_str().ok_or("it has no `id`, so it is not a fixture")?;
        let events =
            json["events"].as_array().ok_or("it has no `events`, so it is not a fixture")?;
        let present = |name: &str| json.get(name).filter(|value| !value.is_null());
        Ok(Self {
            id: id.to_owned(),
            events: events.iter().map(numbered).collect::<Result<_, _>>()?,
            snapshot: present("snapshot").map(numbered).transpose()?,
            state: present("state").map(message).transpose()?,
        })
    }
}

fn numbered(json: &Value) -> Result<Numbered, String> {
    let seq =
        json["seq"].as_u64().ok_or_else(|| format!("`seq` is {}, not a number", json["seq"]))?;
    let message = message(json).map_err(|fault| format!("event {seq}: {fault}"))?;
    let time: prost_types::Timestamp = match json["time"].as_str() {
        Some(text) => text.parse().map_err(|error| format!("event {seq}: its `time`: {error}"))?,
        None => prost_types::Timestamp::default(),
    };
    let at_ms = (time.seconds.max(0) as u64).saturating_mul(1_000) + time.nanos as u64 / 1_000_000;
    Ok(Numbered { seq, at_ms, message })
}

fn message(json: &Value) -> Result<EncodedMessage, String> {
    let type_name = json["type"].as_str().ok_or("it has no `type`")?.to_owned();
    let data = json["data"].as_str().ok_or("it has no `data`")?;
    let data = BASE64_STANDARD.decode(data).map_err(|error| format!("its `data`: {error}"))?;
    Ok(EncodedMessage { type_name, data })
}

fn entity<E: EventSourced<Snapshot: Debug>>(
    fixture: Fixture,
    same_state: bool,
) -> Result<Scenario<E>, String> {
    let Fixture { id, events, snapshot, state } = fixture;
    let (before, after) = events.split_at(events.len() / 2);
    let half = fold(E::default(), before)?;
    let own = encoded_snapshot(&half);
    let whole = fold(half, after)?;

    if let Some(own) = own {
        let restored = restored::<E>(&own)
            .map_err(|reason| format!("the entity cannot restore its own snapshot: {reason}"))?;
        if encoded_snapshot(&fold(restored, after)?) != encoded_snapshot(&whole) {
            return Err(format!(
                "a snapshot after {} of {} events, and the others after it, give another state than all events",
                before.len(),
                events.len()
            ));
        }
    }
    // The host applies all events if the snapshot cannot be read.
    if let Some(Numbered { seq, message, .. }) = snapshot
        && let Ok(restored) = restored::<E>(&message)
    {
        let after = &events[events.partition_point(|event| event.seq <= seq)..];
        if encoded_snapshot(&fold(restored, after)?) != encoded_snapshot(&whole) {
            return Err(format!(
                "the host's snapshot after event {seq}, and the events after it, give another state than all events: \
                 have `restore` refuse it, or read it as it was meant"
            ));
        }
    }
    if same_state && let (Some(old), Some(new)) = (state, whole.snapshot()) {
        let intended = "if that is intended, use `fixtures_with_other_states`";
        let old = old
            .decode::<E::Snapshot>()
            .map_err(|reason| format!("the state of the live code: {reason}; {intended}"))?;
        if old.encode_to_vec() != new.encode_to_vec() {
            return Err(format!(
                "the state is {new:?}, and was {old:?} with the live code; {intended}"
            ));
        }
    }

    let mut scenario = Scenario::new(&id);
    scenario.journal = events
        .into_iter()
        .map(|event| TimedEvent { at_ms: event.at_ms, message: event.message })
        .collect();
    scenario.state = whole;
    scenario.schedule.given();
    Ok(scenario)
}

fn restored<E: EventSourced>(snapshot: &EncodedMessage) -> Result<E, String> {
    let mut state = E::default();
    let snapshot = snapshot.decode()?;
    caught(|| state.restore(snapshot))?;
    Ok(state)
}

/// Applies events, and names the one that cannot be read.
fn fold<E: EventSourced>(mut state: E, events: &[Numbered]) -> Result<E, String> {
    for Numbered { seq, at_ms, message } in events {
        caught(|| apply(&mut state, *at_ms, message))
            .map_err(|reason| format!("event {seq} ({}): {reason}", message.type_name))?;
    }
    Ok(state)
}

/// A panic is a reason too.
fn caught(run: impl FnOnce() -> Result<(), String>) -> Result<(), String> {
    catch_unwind(AssertUnwindSafe(run))
        .unwrap_or_else(|panic| Err(format!("it panicked: {}", text(&*panic))))
}

fn text(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("without a text")
}

#[cfg(test)]
mod tests;
