//! Gives a tombstone whose binary key is ambiguous the reading that the last row with the same key had in its data.
//!
//! Nothing is stored, and one key proves nothing about another. Without its row, such a tombstone becomes a dead letter.

use std::collections::HashMap;

use parking_lot::Mutex;

use crate::limits;
use crate::request::Request;
use crate::topic::entity_key::{self, MESSAGE_KEY};
use crate::topic::framing::KeyReading;
use crate::topic::handler::Subscribers;
use crate::topic::message::ReceivedMessage;
use crate::topic::{kafka_key, tombstones};
use stead_common::EntityId;

/// The entities of recent rows, by their keys. Both methods MUST be called in the order of the topic.
#[derive(Default)]
pub struct ShownKeys(Mutex<HashMap<String, EntityId>>);

impl ShownKeys {
    pub fn note_row(
        &self,
        subscribers: &Subscribers,
        message: &ReceivedMessage,
        request: Option<&Request>,
    ) {
        let Some(key) = binary_key(message) else { return };
        if subscribers.skip_tombstones() || entity_key::is_tombstone(&message.content) {
            return;
        }
        let mut shown = self.0.lock();
        shown.remove(key);
        let Some(request) = request else { return };
        let Some(reader) = &request.method.key else { return };
        let Ok(id) = reader.read(&request.payload) else { return };
        let is_reading = hex::decode(key).is_ok_and(|key| kafka_key::may_mean(&key, id.as_str()));
        if is_reading && tombstones::entity_of_key(subscribers, message).is_none() {
            if shown.len() >= limits::SUBSCRIPTION_STRAY_KEYS_MAX {
                shown.clear();
            }
            shown.insert(key.to_owned(), id);
        }
    }

    /// The id becomes the tombstone's subject, which a dead letter keeps too.
    pub fn name_tombstone(&self, message: &mut ReceivedMessage) {
        let Some(key) = binary_key(message) else { return };
        if !entity_key::is_tombstone(&message.content) || message.subject() != Some(key) {
            return;
        }
        let Some(id) = self.0.lock().get(key).cloned() else { return };
        message.content.headers.push(("ce-subject".into(), id.to_string()));
    }
}

fn binary_key(message: &ReceivedMessage) -> Option<&str> {
    if !message.keys.is_hexadecimal || message.keys.reading != KeyReading::Unwrapped {
        return None;
    }
    message.content.header(MESSAGE_KEY)
}
