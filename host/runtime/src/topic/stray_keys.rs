//! Compares each row with its Kafka key, because its tombstone will have only that key.
//!
//! A key is stray if its last row may have been for another entity than the key names, and its tombstone is held back.
//! Once a row has passed without a comparison, a tombstone has a warning unless a recent row has confirmed its key.

use std::collections::HashSet;

use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_64;

use crate::limits;
use crate::request::Request;
use crate::topic::entity_key::{self, MESSAGE_KEY};
use crate::topic::framing::KeyReading;
use crate::topic::handler::Subscribers;
use crate::topic::message::ReceivedMessage;
use crate::topic::record::{PositionRecord, StrayKeysRecord};
use crate::topic::{false_rows, tombstones};
use stead_common::{EntityId, Status};
use stead_journal::{Journal, StoreError};
use stead_registry::host_record::{HostRecord, RecordKey};

const STRAY_TOMBSTONE: &str = "the last row with this tombstone's Kafka key was unreadable, of a type that no method takes, \
    or for another entity than the key names; remove the row's entity yourself and drop this dead letter, or retry it to \
    remove the key's entity";
const UNCHECKED_TOMBSTONE: &str = "this tombstone goes to the entity that its Kafka key names, but its row may have been \
    skipped, or read without comparing the key with the data; if the row was for another entity, restore this one and \
    remove the row's";

pub struct StrayKeys {
    /// The turn of the reading. A later reading fences this one out.
    turn: u64,
    keys: Mutex<ComparedKeys>,
}

/// The hashes of Kafka keys, as of the last message that was read.
#[derive(Default)]
struct ComparedKeys {
    strays: StrayKeysRecord,
    /// These are no longer stray, but stay in the store, because an earlier tombstone may come again after a crash.
    released: Vec<u64>,
    confirmed: HashSet<u64>,
}

#[derive(Default)]
pub struct KeyVerdict {
    /// The reason for a dead letter.
    pub refusal: Option<Status>,
    /// A subject for the throttle, and the text.
    pub warning: Option<(&'static str, String)>,
    /// The keys have changed, and must be stored before the position passes the message.
    needs_store: bool,
    released: Option<u64>,
}

impl StrayKeys {
    pub fn new(record: &PositionRecord) -> Self {
        let strays = record.stray_keys.clone().unwrap_or_default();
        let keys = ComparedKeys { strays, ..ComparedKeys::default() };
        Self { turn: record.turn, keys: Mutex::new(keys) }
    }

    /// MUST be called for every message in the order of the topic, because a row and its tombstone may have different lanes.
    pub fn judge(
        &self,
        subscribers: &Subscribers,
        message: &ReceivedMessage,
        request: Option<&Request>,
    ) -> KeyVerdict {
        let Some(key) = message.content.header(MESSAGE_KEY) else { return KeyVerdict::default() };
        if !subscribers.feed_entities() {
            return KeyVerdict::default();
        }
        let hash = xxh3_64(key.as_bytes());
        let id =
            request.and_then(|request| request.method.key.as_ref()?.read(&request.payload).ok());
        let mut keys = self.keys.lock();
        if entity_key::is_tombstone(&message.content) {
            if id.is_some_and(|id| is_named_by_subject_alone(subscribers, message, &id)) {
                return KeyVerdict::default();
            }
            return keys.judge_tombstone(hash, message);
        }
        keys.confirmed.remove(&hash);
        let Some(of_key) = tombstones::entity_of_key(subscribers, message) else {
            // A later deploy may add a method that takes this key's tombstone.
            let is_plain = id.is_some_and(|id| id.as_str() == key);
            let needs_store = !is_plain && keys.note_unchecked();
            return KeyVerdict { needs_store, ..KeyVerdict::default() };
        };
        let Some((request, id)) = request.zip(id) else {
            let needs_store = keys.note_undelivered(hash, subscribers, message, &of_key);
            return KeyVerdict { needs_store, ..KeyVerdict::default() };
        };
        let mut verdict = KeyVerdict::default();
        if let Some(mismatch) = tombstones::mismatch(message, &id, &of_key) {
            verdict.needs_store = keys.hold(hash);
            if message.keys.reading == KeyReading::Unwrapped {
                verdict.refusal = Some(mismatch);
            } else {
                verdict.warning = Some(("stray key", mismatch.message));
            }
        } else if false_rows::find(&request.method, &message.content).is_none() {
            keys.confirm(hash);
            verdict.released = keys.release(hash);
            verdict.needs_store = verdict.released.is_some();
        }
        verdict
    }

    /// The broker has removed rows before they were read.
    pub fn note_gap(&self) {
        let mut keys = self.keys.lock();
        keys.confirmed.clear();
        keys.note_unchecked();
    }

    /// MUST be called when the verdict's message is the first of its lane.
    pub async fn store(
        &self,
        journal: &Journal,
        group: &str,
        verdict: &mut KeyVerdict,
    ) -> Result<(), StoreError> {
        if !verdict.needs_store {
            return Ok(());
        }
        if let Some(hash) = verdict.released.take() {
            remove_one(&mut self.keys.lock().released, hash);
        }
        let note = |record: &mut PositionRecord| {
            if record.turn == self.turn {
                record.stray_keys = Some(self.keys.lock().to_record());
            }
        };
        HostRecord::change(journal, RecordKey::Position(group), note).await?;
        verdict.needs_store = false;
        Ok(())
    }
}

impl ComparedKeys {
    fn judge_tombstone(&self, hash: u64, tombstone: &ReceivedMessage) -> KeyVerdict {
        let mut verdict = KeyVerdict::default();
        // Earlier releases have compared no rows.
        let has_unchecked_rows =
            self.strays.has_unchecked_rows || tombstone.keys.reading != KeyReading::Unwrapped;
        if self.strays.hashes.contains(&hash) {
            verdict.refusal = Some(Status::failed_precondition(STRAY_TOMBSTONE));
        } else if has_unchecked_rows && !self.confirmed.contains(&hash) {
            verdict.warning = Some(("unchecked key", UNCHECKED_TOMBSTONE.to_owned()));
        }
        verdict
    }

    /// For a row that is unreadable, or that no method takes. Returns whether the record has changed.
    fn note_undelivered(
        &mut self,
        hash: u64,
        subscribers: &Subscribers,
        row: &ReceivedMessage,
        of_key: &EntityId,
    ) -> bool {
        let takes_rows = subscribers.take_rows();
        match subscribers.entity_of_undelivered(row) {
            Some(id) if tombstones::mismatch(row, &id, of_key).is_some() => self.hold(hash),
            // An order may have the same id as a customer.
            Some(_) if takes_rows && !subscribers.take_type_of(row) => self.note_unchecked(),
            Some(_) => {
                self.confirm(hash);
                false
            }
            None if takes_rows && row.keys.reading == KeyReading::Unwrapped => self.hold(hash),
            // An older subscription, or one for tombstones alone, may rely on these tombstones.
            None => self.note_unchecked(),
        }
    }

    /// Returns whether the record has changed.
    fn hold(&mut self, hash: u64) -> bool {
        if self.strays.hashes.contains(&hash) {
            return false;
        }
        if self.strays.hashes.len() >= limits::SUBSCRIPTION_STRAY_KEYS_MAX {
            return self.note_unchecked();
        }
        self.strays.hashes.push(hash);
        true
    }

    /// Returns whether the record has changed.
    fn note_unchecked(&mut self) -> bool {
        !std::mem::replace(&mut self.strays.has_unchecked_rows, true)
    }

    fn confirm(&mut self, hash: u64) {
        if self.confirmed.len() >= limits::SUBSCRIPTION_STRAY_KEYS_MAX {
            self.confirmed.clear();
        }
        self.confirmed.insert(hash);
    }

    /// None unless the key was stray.
    fn release(&mut self, hash: u64) -> Option<u64> {
        let released = remove_one(&mut self.strays.hashes, hash);
        self.released.extend(released);
        released
    }

    fn to_record(&self) -> StrayKeysRecord {
        let mut record = self.strays.clone();
        record.hashes.extend(&self.released);
        record.hashes.sort_unstable();
        record.hashes.dedup();
        record
    }
}

/// A subject that only repeats the key proves nothing, because a tombstone may have the headers of its row.
fn is_named_by_subject_alone(
    subscribers: &Subscribers,
    tombstone: &ReceivedMessage,
    id: &EntityId,
) -> bool {
    tombstone.content.header("ce-subject") == Some(id.as_str())
        && tombstones::entity_of_key(subscribers, tombstone)
            .is_none_or(|of_key| tombstones::mismatch(tombstone, id, &of_key).is_some())
}

fn remove_one(hashes: &mut Vec<u64>, hash: u64) -> Option<u64> {
    let place = hashes.iter().position(|known| *known == hash)?;
    Some(hashes.swap_remove(place))
}
