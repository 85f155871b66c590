//! Remembers the Kafka keys whose last row may have been for another entity than the key names, and holds back their tombstones.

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
use stead_common::Status;
use stead_journal::{Journal, StoreError};
use stead_registry::host_record::{HostRecord, RecordKey};

const STRAY_TOMBSTONE: &str = "the last row with this tombstone's Kafka key was unreadable, or for another entity than the \
    key names; remove the row's entity yourself and drop this dead letter, or retry it to remove the key's entity";
const UNCHECKED_TOMBSTONE: &str = "this tombstone may remove another entity than its row's, because too many rows have \
    been unreadable or had the Kafka key of another entity; publish with the entity's id as the key";

pub struct StrayKeys(Mutex<StrayKeysRecord>);

#[derive(Default)]
pub struct KeyVerdict {
    /// The reason for a dead letter.
    pub refusal: Option<Status>,
    pub warning: Option<String>,
    /// The warning of `KeyDoubts`, which also depends on the order of the topic.
    pub doubt: Option<&'static str>,
    /// The keys have changed, and must be stored before the position passes the message.
    pub needs_store: bool,
}

impl StrayKeys {
    pub fn new(record: &PositionRecord) -> Self {
        Self(Mutex::new(record.stray_keys.clone().unwrap_or_default()))
    }

    /// MUST be called in the order of the topic, because such a row and its tombstone have different lanes.
    pub fn judge(
        &self,
        subscribers: &Subscribers,
        message: &ReceivedMessage,
        request: &Request,
    ) -> KeyVerdict {
        let mut verdict = KeyVerdict::default();
        let Some(key) = message.content.header(MESSAGE_KEY) else { return verdict };
        if subscribers.skip_tombstones() || request.method.key.is_none() {
            return verdict;
        }
        let hash = xxh3_64(key.as_bytes());
        let mut strays = self.0.lock();
        let place = strays.hashes.iter().position(|known| *known == hash);
        if entity_key::is_tombstone(&message.content) {
            if place.is_some() && message.subject() == Some(key) {
                verdict.refusal = Some(Status::failed_precondition(STRAY_TOMBSTONE));
            } else if strays.has_more {
                verdict.warning = Some(UNCHECKED_TOMBSTONE.to_owned());
            }
            return verdict;
        }
        let Ok(address) = request.address() else { return verdict };
        let Some(mismatch) = tombstones::mismatch(subscribers, message, &address.id) else {
            if let Some(place) = place
                && false_rows::find(&request.method, &message.content).is_none()
            {
                strays.hashes.swap_remove(place);
                verdict.needs_store = true;
            }
            return verdict;
        };
        verdict.needs_store = remember(&mut strays, hash);
        if message.keys.reading == KeyReading::Unwrapped {
            verdict.refusal = Some(mismatch);
        } else {
            verdict.warning = Some(mismatch.message);
        }
        verdict
    }

    /// Like `judge`, for a message that gives no request.
    pub fn judge_unreadable(&self, subscribers: &Subscribers, row: &ReceivedMessage) -> KeyVerdict {
        let mut verdict = KeyVerdict::default();
        let Some(key) = row.content.header(MESSAGE_KEY) else { return verdict };
        if entity_key::is_tombstone(&row.content)
            || tombstones::entity_of_key(subscribers, row).is_none()
        {
            return verdict;
        }
        let is_stray = match subscribers.entity_of_unreadable(row) {
            Some(own) => tombstones::mismatch(subscribers, row, &own).is_some(),
            // An older subscription gets the warning of `KeyDoubts`.
            None => row.keys.reading == KeyReading::Unwrapped,
        };
        if is_stray {
            verdict.needs_store = remember(&mut self.0.lock(), xxh3_64(key.as_bytes()));
        }
        verdict
    }

    pub async fn store(&self, journal: &Journal, group: &str) -> Result<(), StoreError> {
        let note = |record: &mut PositionRecord| record.stray_keys = Some(self.0.lock().clone());
        HostRecord::change(journal, RecordKey::Position(group), note).await
    }
}

/// Returns whether the record has changed.
fn remember(strays: &mut StrayKeysRecord, hash: u64) -> bool {
    if strays.hashes.contains(&hash) {
        return false;
    }
    if strays.hashes.len() >= limits::SUBSCRIPTION_STRAY_KEYS_MAX {
        return !std::mem::replace(&mut strays.has_more, true);
    }
    strays.hashes.push(hash);
    true
}
