//! Finds the messages that may reach the wrong entity, but that a subscription may rely on. They get a warning.

use std::collections::HashSet;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use parking_lot::Mutex;

use crate::limits;
use crate::request::Request;
use crate::topic::entity_key::{self, MESSAGE_KEY};
use crate::topic::framing::{self, KeyForm, KeyReading};
use crate::topic::message::ReceivedMessage;
use crate::topic::{decode, kafka_key};
use stead_common::{Address, EntityId, Seq};
use stead_journal::{Journal, StoreError};
use stead_registry::Kind;

const ZERO: &str = "the message lacks a number of its entity key, which counts as 0 in a subscription from an earlier \
    release; put the key into the data, or send the id as the ce-subject if 0 is meant";
const REPLICATED: &str = "this tombstone takes its whole Kafka key as the id, as in an earlier release; if its row had \
    the id in its data, remove that entity yourself";
const TWO_ENTITIES: &str = "another entity is stored for this message's Kafka key, because an earlier release took the \
    whole key as the id; the message does not reach that entity, so move or remove its data yourself";
const ROUTED: &str = "the Kafka key names a table, but the entity key does not, so rows of two tables with one id reach \
    one entity; make Debezium's key.field.name a key field, or set key.enforce.uniqueness=false if the ids are unique";
const SCHEMA_ID: &str = "the entity's id is made of the whole Kafka key, which begins like the schema registry's prefix; if \
    the key is Avro or protobuf, that is the wrong id, so send the keys as text or JSON";
const DECIMAL: &str = "the Kafka key has a Decimal in base64, which is not decoded; decimal.format=NUMERIC in Connect's JSON \
    converter sends the number, which names another entity than its base64";
const MIXED_KEYS: &str = "some Kafka keys are binary, and others of the same length are read as text; if all are binary, \
    the latter reach other entities than they should, so send the keys as text or JSON";
const PREFIXED_KEY: &str = "the Kafka key is read as text, but begins with its length, as in Avro or protobuf; if it is \
    binary, that prefix is now a part of the entity's id, so send the keys as text or JSON";

#[derive(Default)]
pub struct KeyDoubts {
    /// Each costs a read of the store, so a reading compares only its first rows with older ids.
    compared_rows: AtomicUsize,
    seen: Mutex<SeenKeys>,
}

/// The Kafka keys of this reading so far.
#[derive(Default)]
struct SeenKeys {
    binary_lengths: HashSet<usize>,
    text_lengths: HashSet<usize>,
}

impl SeenKeys {
    fn doubt_of_form(&mut self, key: &str, form: KeyForm, id: &EntityId) -> Option<&'static str> {
        if form.is_hexadecimal {
            let length = key.len() / 2;
            let is_first = self.binary_lengths.insert(length);
            if is_first && self.text_lengths.contains(&length) {
                return Some(MIXED_KEYS);
            }
            let bytes = hex::decode(key).ok()?;
            return kafka_key::includes_schema_id(&bytes, id.as_str()).then_some(SCHEMA_ID);
        }
        if framing::has_encoded_decimal(key) {
            return Some(DECIMAL);
        }
        if key != id.as_str() {
            return None;
        }
        self.text_lengths.insert(key.len());
        if self.binary_lengths.contains(&key.len()) {
            return Some(MIXED_KEYS);
        }
        kafka_key::has_length_prefix(key).then_some(PREFIXED_KEY)
    }
}

impl KeyDoubts {
    /// Compares the message's key with those before it. Call it in the order of the topic, before a tombstone changes its reading.
    pub fn note(&self, message: &ReceivedMessage, request: &Request) -> Option<&'static str> {
        let key = message.content.header(MESSAGE_KEY)?;
        let id = request.method.key.as_ref()?.read(&request.payload).ok()?;
        self.seen.lock().doubt_of_form(key, message.keys, &id)
    }

    pub async fn find(
        &self,
        journal: &Journal,
        message: &ReceivedMessage,
        request: &Request,
    ) -> Result<Option<&'static str>, StoreError> {
        let Some(reader) = &request.method.key else { return Ok(None) };
        let Ok(id) = reader.read(&request.payload) else { return Ok(None) };
        let is_older = message.keys.reading != KeyReading::Unwrapped;
        let is_tombstone = entity_key::is_tombstone(&message.content);
        let unwrapped = || id_with(KeyReading::Unwrapped, message, request);
        let has_zero = id.as_str().split('/').any(|part| part == "0");
        if is_older && has_zero && !is_tombstone && unwrapped().as_ref() != Some(&id) {
            return Ok(Some(ZERO));
        }
        let Some(key) = message.content.header(MESSAGE_KEY) else { return Ok(None) };
        if key == id.as_str() {
            if !is_older || !is_tombstone {
                return Ok(None);
            }
            return match unwrapped() {
                Some(other) if other == id => Ok(None),
                _ if request.service.kind == Kind::Replicated => Ok(Some(REPLICATED)),
                Some(other) => {
                    Ok(is_stored(journal, request, &other).await?.then_some(TWO_ENTITIES))
                }
                None => Ok(None),
            };
        }
        if !is_older
            && (is_tombstone || self.may_compare_row())
            && let Some(older) = id_with(KeyReading::Verbatim, message, request)
            && older.as_str() == key
            && is_stored(journal, request, &older).await?
        {
            return Ok(Some(TWO_ENTITIES));
        }
        let lacks_table =
            kafka_key::routed_table(key).is_some_and(|table| !id.as_str().contains(&table));
        Ok(lacks_table.then_some(ROUTED))
    }

    fn may_compare_row(&self) -> bool {
        self.compared_rows.fetch_add(1, Relaxed) < limits::SUBSCRIPTION_COMPARED_ROWS_MAX
    }
}

fn id_with(reading: KeyReading, message: &ReceivedMessage, request: &Request) -> Option<EntityId> {
    let form = KeyForm { reading, ..message.keys };
    let payload = decode::request(&request.method, &message.content, form).ok()?;
    request.method.key.as_ref()?.read(&payload).ok()
}

async fn is_stored(
    journal: &Journal,
    request: &Request,
    id: &EntityId,
) -> Result<bool, StoreError> {
    let address = Address { journal: request.service.journal.clone(), id: id.clone() };
    Ok(journal.load(&address, Some(Seq::ZERO)).await?.seq != Seq::ZERO)
}
