//! Names the entity of a message whose data does not, by its subject or its Kafka key.

use bytes::Bytes;
use prost::Message as _;
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind};

use crate::limits::ENTITY_ID_BYTES_MAX;
use crate::topic::framing::{self, KeyForm, KeyReading};
use crate::topic::kafka_key::{self, KafkaKeyFault};
use stead_codec::{json_members, transcode};
use stead_common::broker::TopicMessage;
use stead_common::text;
use stead_registry::wire::{self, WireValue};
use stead_registry::{KeyError, Method, TOMBSTONE, key};

pub const MESSAGE_KEY: &str = "message-key";

/// Why a message names no entity.
#[derive(Debug, thiserror::Error)]
pub enum UnnamedEntity {
    #[error(transparent)]
    Request(#[from] KeyError),
    #[error(
        "{lack}, and neither a Kafka key nor a ce-subject gives it; an entity key must not be empty or left out"
    )]
    NoKey { lack: String },
    #[error("{lack}, and its key {key:?} {fault}")]
    Key { lack: String, key: String, fault: KafkaKeyFault },
    #[error(
        "it is a tombstone whose ce-subject and Kafka key name two entities; send only one of them"
    )]
    TwoNames,
    #[error("its key {0}")]
    Value(String),
}

/// What the message is about. That keeps the order for an action, and names an entity if the data does not.
pub fn subject(message: &TopicMessage) -> Option<&str> {
    message.header("ce-subject").or(message.header(MESSAGE_KEY)).filter(|text| !text.is_empty())
}

pub fn is_tombstone(message: &TopicMessage) -> bool {
    message.header("ce-type") == Some(TOMBSTONE)
}

/// Returns a request with a valid entity key, if the method needs one. `json` gives the data's text, if it is JSON.
pub fn complete(
    method: &Method,
    message: &TopicMessage,
    form: KeyForm,
    payload: Bytes,
    json: impl FnOnce() -> Option<String>,
) -> Result<Bytes, UnnamedEntity> {
    let Some(reader) = &method.key else { return Ok(payload) };
    // A number that is left out reads as 0.
    let id_with_zeros = match reader.read(&payload) {
        _ if is_tombstone(message) => None,
        Err(KeyError::Empty { .. }) => None,
        Err(error) => return Err(error.into()),
        Ok(id) if id.as_str().split('/').any(|part| part == "0") => Some(id),
        Ok(_) => return Ok(payload),
    };
    let input = method.descriptor.input();
    let paths = key::key_paths(&input);
    let json = json();
    let is_missing = |path: &[FieldDescriptor]| !is_given(path, &payload, json.as_deref());
    let missing: Vec<_> = paths.iter().filter(|path| is_missing(path)).collect();
    let fields = paths.iter().filter_map(|path| path.last().cloned()).collect();
    let names = OuterNames { message, form, fields };
    if let Some(id) = id_with_zeros {
        let is_confirmed = missing.is_empty()
            || subject(message) == Some(id.as_str()) && names.columns().is_none();
        if is_confirmed || names.means_zero(&missing, json.is_some()) {
            return Ok(payload);
        }
    }
    let mut added = DynamicMessage::new(input);
    for (path, value) in paths.iter().zip(names.values()?) {
        if missing.contains(&path) {
            transcode::set_from_text(&mut added, path, &value).map_err(UnnamedEntity::Value)?;
        }
    }
    // Protobuf merges joined messages, and the later value counts.
    let payload = Bytes::from([&payload[..], &added.encode_to_vec()[..]].concat());
    reader.read(&payload)?;
    Ok(payload)
}

/// The subject and the Kafka key of a message, as sources for the key fields of its request.
struct OuterNames<'a> {
    message: &'a TopicMessage,
    form: KeyForm,
    fields: Vec<FieldDescriptor>,
}

impl OuterNames<'_> {
    fn key(&self) -> Option<&str> {
        self.message.header(MESSAGE_KEY).filter(|key| !key.is_empty())
    }

    fn columns(&self) -> Option<Vec<String>> {
        kafka_key::exact_columns(self.key()?, &self.fields)
    }

    fn is_one_string(&self) -> bool {
        matches!(&self.fields[..], [field] if field.kind() == Kind::String)
    }

    /// Whether the numbers that the data leaves out count as 0.
    fn means_zero(&self, missing: &[&Vec<FieldDescriptor>], is_json: bool) -> bool {
        let has_a_part = missing.len() < self.fields.len();
        let cannot_write_zero = !is_json
            && missing
                .iter()
                .filter_map(|path| path.last())
                .all(|field| !field.supports_presence());
        let is_framed = framing::after_schema_id(&self.message.data).is_some();
        let has_object = self.key().is_some_and(|key| key.starts_with('{'));
        match self.form.reading {
            KeyReading::Unwrapped => has_a_part && cannot_write_zero && self.of_key().is_err(),
            // Earlier releases gave these messages to the entity 0, which their publishers may mean.
            _ if self.columns().is_some() => false,
            KeyReading::Decoded => has_a_part || cannot_write_zero && !is_framed && !has_object,
            KeyReading::Verbatim => has_a_part || !is_framed,
        }
    }

    fn values(&self) -> Result<Vec<String>, UnnamedEntity> {
        let subject = self.message.header("ce-subject").filter(|text| Some(*text) != self.key());
        let Some(of_subject) = subject.and_then(|text| kafka_key::single(text, &self.fields))
        else {
            return self.of_key();
        };
        let must_agree = is_tombstone(self.message) && self.form.reading == KeyReading::Unwrapped;
        if must_agree && self.of_key().is_ok_and(|of_key| of_key != of_subject) {
            return Err(UnnamedEntity::TwoNames);
        }
        if self.is_one_string() {
            return Ok(of_subject);
        }
        Ok(self.columns().unwrap_or(of_subject))
    }

    fn of_key(&self) -> Result<Vec<String>, UnnamedEntity> {
        let key = self.key().ok_or_else(|| UnnamedEntity::NoKey { lack: self.lack() })?;
        self.read(key).map_err(|fault| UnnamedEntity::Key {
            lack: self.lack(),
            key: text::clip(key, ENTITY_ID_BYTES_MAX / 8).to_owned(),
            fault,
        })
    }

    fn read(&self, key: &str) -> Result<Vec<String>, KafkaKeyFault> {
        let whole = || vec![key.to_owned()];
        match self.form.reading {
            KeyReading::Verbatim if self.is_one_string() => return Ok(whole()),
            KeyReading::Decoded if self.is_one_string() => {
                return Ok(self.columns().unwrap_or_else(whole));
            }
            KeyReading::Verbatim | KeyReading::Decoded | KeyReading::Unwrapped => {}
        }
        if !self.form.is_hexadecimal {
            return kafka_key::values(key.as_bytes(), &self.fields);
        }
        let bytes = hex::decode(key).map_err(|_| KafkaKeyFault::NoValue)?;
        let values = kafka_key::values(&bytes, &self.fields)?;
        // Earlier releases took these digits for a decimal number, and have fed that entity.
        if self.form.reading != KeyReading::Unwrapped && kafka_key::is_decimal(key) {
            return Err(KafkaKeyFault::TwoReadings(key.to_owned(), values.concat()));
        }
        Ok(values)
    }

    fn lack(&self) -> String {
        let names: Vec<_> = self.fields.iter().map(FieldDescriptor::name).collect();
        let lack = if is_tombstone(self.message) {
            "it is a tombstone, which needs"
        } else {
            "its data lacks"
        };
        format!("{lack} the entity key [{}]", names.join(", "))
    }
}

/// A 0 in JSON does not reach the request's encoding.
fn is_given(path: &[FieldDescriptor], payload: &[u8], json: Option<&str>) -> bool {
    let is_text = path.last().is_some_and(|field| field.kind() == Kind::String);
    is_encoded(path, payload) || !is_text && json.is_some_and(|text| has_field(text, path))
}

fn is_encoded(path: &[FieldDescriptor], message: &[u8]) -> bool {
    let Some((field, inner)) = path.split_first() else { return false };
    if !inner.is_empty() {
        return wire::parts(message, field.number()).any(|part| is_encoded(inner, part));
    }
    let last =
        wire::fields(message).flatten().filter(|found| found.number == field.number()).last();
    last.is_some_and(|found| !matches!(found.value, WireValue::Bytes([])))
}

fn has_field(text: &str, path: &[FieldDescriptor]) -> bool {
    let has = |text: &str| {
        let found = path.iter().try_fold(text, |text, field| {
            json_members::of(text)?
                .into_iter()
                .find(|(name, _)| json_members::resembles(field, name))
                .map(|(_, value)| value)
        });
        found.is_some_and(|value| value != "null")
    };
    has(text) || framing::connect_payload(text).is_some_and(has)
}
