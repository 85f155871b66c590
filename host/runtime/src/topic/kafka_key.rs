//! Reads a Kafka key as the values of a request's key fields.
//!
//! A key does not say which serializer has written it, and the host asks no schema registry. So a key counts only if all
//! forms that fit it give the same values.

use std::collections::BTreeSet;

use prost::encoding::decode_varint;
use prost_reflect::{FieldDescriptor, Kind};

use crate::topic::framing;
use stead_codec::json_members;
use stead_registry::wire::{self, WireValue};

/// Debezium adds one of these columns when it routes several tables to one topic.
const ROUTED_TABLE: [&str; 2] = ["__dbz__physicalTableIdentifier", "__dbz__sourceIdentifier"];
const UUID_BYTES: usize = 16;
/// An optional value is a union of null and its type, and begins with the index of its branch.
const AVRO_SECOND_BRANCH: u8 = 2;

/// Why a key names no entity. Each text follows the key in a sentence.
#[derive(Debug, PartialEq, thiserror::Error)]
pub enum KafkaKeyFault {
    #[error("has other columns; give the request's key fields their names, or a json_name")]
    OtherColumns,
    #[error("lacks the column {0}; add that column to the Kafka key")]
    MissingColumn(String),
    #[error("has null, or no single value, in the column {0}; send a text or a number there")]
    NullColumn(String),
    #[error("is null, empty or a list; send the entity's id as the key")]
    Null,
    #[error("is a single value; send a JSON object with a member for each key field")]
    NoColumns,
    #[error("is no plain value of the type {0}; send one, or make the key field a string")]
    OtherType(String),
    #[error("has a Decimal in base64; set decimal.format=NUMERIC in Connect's JSON converter")]
    EncodedDecimal,
    #[error("is binary, in no form that fits the key fields; send it as text or JSON")]
    NoValue,
    #[error("may mean {0:?}, or be a record of the schema registry; send it as text or JSON")]
    MayBeRecord(String),
    #[error("may mean {0:?} or {1:?}; send it as text or JSON")]
    TwoReadings(String, String),
}

/// A name, and a value unless that is null or has parts.
type KeyColumn = (String, Option<String>);

/// Returns one text for each field.
pub fn values(key: &[u8], fields: &[FieldDescriptor]) -> Result<Vec<String>, KafkaKeyFault> {
    let Some(text) = framing::as_text(key) else {
        // A binary record names no columns, so their order is unknown.
        let [field] = fields else { return Err(KafkaKeyFault::NoValue) };
        return Ok(vec![binary_value(key, field)?]);
    };
    // Protobuf puts a line feed and the length before a string, and a length from 32 to 126 is a visible character.
    if let Some(WireValue::Bytes(inner)) = only_field(key) {
        let inner = String::from_utf8_lossy(inner).into_owned();
        return Err(KafkaKeyFault::TwoReadings(text.to_owned(), inner));
    }
    if framing::has_encoded_decimal(text) {
        return Err(KafkaKeyFault::EncodedDecimal);
    }
    let payload = framing::connect_payload(text);
    if let Some(mut columns) = json_columns(text).or_else(|| printed_columns(text)) {
        if columns.len() > fields.len() {
            columns.retain(|(name, _)| !ROUTED_TABLE.contains(&name.as_str()));
        }
        return by_name(&columns, fields);
    }
    let value = match payload {
        Some(payload) => json_value(payload),
        // The JSON converter writes this for a key that is null.
        None if text == "null" => None,
        None => Some(serde_json::from_str(text).unwrap_or_else(|_| text.to_owned())),
    };
    let value = value.filter(|value| !value.is_empty()).ok_or(KafkaKeyFault::Null)?;
    let [field] = fields else { return Err(KafkaKeyFault::NoColumns) };
    single(&value, fields).ok_or_else(|| KafkaKeyFault::OtherType(format!("{:?}", field.kind())))
}

/// Whether some serializer writes the value as this binary key.
pub fn may_mean(key: &[u8], value: &str) -> bool {
    let mut readings = registry_record(key).map(values_in).unwrap_or_default();
    readings.extend(big_endian(key).map(|number| number.to_string()));
    readings.iter().any(|reading| reading == value)
}

/// Whether the id is made of all bytes of a key that begins like the registry's prefix.
pub fn includes_schema_id(key: &[u8], id: &str) -> bool {
    let is_long = || big_endian(key).is_some_and(|number| number.to_string() == id);
    registry_record(key).is_some() && (is_long() || hex::encode(key) == id)
}

/// Whether the text begins with the length of its rest, as a string does in Avro or protobuf.
pub fn has_length_prefix(text: &str) -> bool {
    let key = text.as_bytes();
    let is_avro = avro_long(key).is_some_and(|(length, rest)| length == rest.len() as i64);
    is_avro || matches!(only_field(key), Some(WireValue::Bytes(_)))
}

/// None unless the key is a JSON object whose members are exactly the fields.
pub fn exact_columns(key: &str, fields: &[FieldDescriptor]) -> Option<Vec<String>> {
    by_name(&json_columns(key)?, fields).ok()
}

/// The table that Debezium's topic routing has named in the key.
pub fn routed_table(key: &str) -> Option<String> {
    if !ROUTED_TABLE.into_iter().any(|name| key.contains(name)) {
        return None;
    }
    let columns = json_columns(key).or_else(|| printed_columns(key))?;
    columns.into_iter().find(|(name, _)| ROUTED_TABLE.contains(&name.as_str()))?.1
}

/// None unless there is one field, and the text can be its value.
pub fn single(text: &str, fields: &[FieldDescriptor]) -> Option<Vec<String>> {
    let [field] = fields else { return None };
    let fits = match field.kind() {
        Kind::String => !text.is_empty(),
        Kind::Bool => text.parse::<bool>().is_ok(),
        Kind::Enum(values) => values.get_value_by_name(text).is_some() || is_decimal(text),
        _ => is_decimal(text),
    };
    fits.then(|| vec![text.to_owned()])
}

/// `007` and `7` are two keys for Kafka, so only one of them is the number.
pub fn is_decimal(text: &str) -> bool {
    text.parse::<i128>().is_ok_and(|number| number.to_string() == text)
}

/// A column with another name may be the id of something else, such as the order of a customer.
fn by_name(
    columns: &[KeyColumn],
    fields: &[FieldDescriptor],
) -> Result<Vec<String>, KafkaKeyFault> {
    if columns.len() > fields.len() {
        return Err(KafkaKeyFault::OtherColumns);
    }
    let mut values = Vec::new();
    for field in fields {
        let exact = columns.iter().find(|(name, _)| name == field.name());
        let similar = || columns.iter().find(|(name, _)| json_members::resembles(field, name));
        let name = || field.name().to_owned();
        match exact.or_else(similar) {
            Some((_, Some(value))) => values.push(value.clone()),
            Some((_, None)) => return Err(KafkaKeyFault::NullColumn(name())),
            None if columns.len() < fields.len() => {
                return Err(KafkaKeyFault::MissingColumn(name()));
            }
            None => return Err(KafkaKeyFault::OtherColumns),
        }
    }
    Ok(values)
}

fn json_columns(key: &str) -> Option<Vec<KeyColumn>> {
    let members = json_members::of(framing::connect_payload(key).unwrap_or(key))?;
    Some(members.into_iter().map(|(name, value)| (name, json_value(value))).collect())
}

fn json_value(json: &str) -> Option<String> {
    match json.as_bytes().first()? {
        b'"' => serde_json::from_str(json).ok(),
        b'{' | b'[' | b'n' => None,
        _ => Some(json.to_owned()),
    }
}

/// The string converter prints `Struct{a=1,b=2}`, or `{a=1, b=2}` without a schema. It escapes nothing, so a value that
/// looks like a further column counts as one, and the key then fits no request.
fn printed_columns(key: &str) -> Option<Vec<KeyColumn>> {
    let (inner, separator) = match key.strip_prefix("Struct{") {
        Some("}") => return Some(Vec::new()),
        Some(inner) => (inner, ","),
        None => (key.strip_prefix('{')?, ", "),
    };
    let mut columns: Vec<KeyColumn> = Vec::new();
    for piece in inner.strip_suffix('}')?.split(separator) {
        match piece.split_once('=') {
            Some((name, value)) => columns.push((name.to_owned(), Some(value.to_owned()))),
            None => columns.last_mut()?.1.as_mut()?.extend([separator, piece]),
        }
    }
    // Java prints bytes without their content.
    let marks = ["Struct{", "[B@", "java.nio."];
    for (_, value) in &mut columns {
        value.take_if(|text| *text == "null" || marks.iter().any(|mark| text.starts_with(mark)));
    }
    Some(columns)
}

/// A schema's id that needs all four bytes is more likely a part of random ones.
fn looks_framed(key: &[u8]) -> bool {
    key.starts_with(&[0, 0]) && key.len() > 5
}

/// The bytes after the registry's prefix. Schemas are numbered from 1.
fn registry_record(key: &[u8]) -> Option<&[u8]> {
    if !looks_framed(key) || key.starts_with(&[0; 5]) {
        return None;
    }
    framing::after_schema_id(key)
}

fn binary_value(key: &[u8], field: &FieldDescriptor) -> Result<String, KafkaKeyFault> {
    let record = registry_record(key);
    let mut readings = BTreeSet::new();
    if field.kind() == Kind::String {
        readings.extend(record.into_iter().flat_map(texts_in).flatten());
        if !readings.is_empty() {
            readings.extend(record.into_iter().flat_map(values_in));
        }
        let may_be_uuid = key.len() == UUID_BYTES && readings.is_empty();
        if !looks_framed(key) || key.len() == size_of::<i64>() || may_be_uuid {
            readings.insert(hex::encode(key));
        }
    } else {
        readings.extend(record.into_iter().flat_map(numbers_in).flatten());
        if let Some(number) = big_endian(key) {
            readings.insert(number.to_string());
            // A record has no prefix if its schema's id is in a header.
            readings.extend(protobuf_number(key));
        }
    }
    match (readings.pop_first(), readings.pop_first()) {
        (Some(one), Some(other)) => Err(KafkaKeyFault::TwoReadings(one, other)),
        (Some(one), None) if includes_schema_id(key, &one) && record.is_some_and(may_be_record) => {
            Err(KafkaKeyFault::MayBeRecord(one))
        }
        (only, _) => only.ok_or(KafkaKeyFault::NoValue),
    }
}

/// The readings of a record with one column of any type.
fn values_in(record: &[u8]) -> Vec<String> {
    let mut values: Vec<_> =
        texts_in(record).into_iter().chain(numbers_in(record)).flatten().collect();
    if let Some(optional) = record.strip_prefix(&[AVRO_SECOND_BRANCH]) {
        let [_, text, _] = texts_in(optional);
        let [_, number, _] = numbers_in(optional);
        values.extend(text.into_iter().chain(number));
    }
    values
}

/// Only for the few bytes of a `Long` or a UUID, because it tries every way to divide them.
fn may_be_record(record: &[u8]) -> bool {
    let is_protobuf = framing::after_message_indexes(record)
        .is_some_and(|message| wire::fields(message).all(|field| field.is_ok()));
    is_protobuf || !values_in(record).is_empty() || are_avro_columns(record)
}

/// Whether the bytes are strings, and numbers that are not negative.
fn are_avro_columns(record: &[u8]) -> bool {
    let Some((number, rest)) = avro_long(record) else { return record.is_empty() };
    let Ok(length) = usize::try_from(number) else { return false };
    are_avro_columns(rest) || length > 0 && rest.get(length..).is_some_and(are_avro_columns)
}

/// As JSON, Avro and protobuf.
fn texts_in(record: &[u8]) -> [Option<String>; 3] {
    let text = |bytes: &[u8]| framing::as_text(bytes).map(String::from);
    let avro = match avro_long(record) {
        Some((length, rest)) if length > 0 && length == rest.len() as i64 => text(rest),
        _ => None,
    };
    let protobuf = match framing::after_message_indexes(record).and_then(only_field) {
        Some(WireValue::Bytes(bytes)) => text(bytes),
        _ => None,
    };
    [serde_json::from_slice(record).ok(), avro, protobuf]
}

/// As JSON, Avro and protobuf.
fn numbers_in(record: &[u8]) -> [Option<String>; 3] {
    let json = std::str::from_utf8(record).ok().filter(|text| is_decimal(text));
    let avro = avro_long(record).filter(|(_, rest)| rest.is_empty());
    let protobuf = framing::after_message_indexes(record).and_then(protobuf_number);
    [json.map(String::from), avro.map(|(number, _)| number.to_string()), protobuf]
}

/// Kafka's serializers for `Integer` and `Long`.
fn big_endian(key: &[u8]) -> Option<i64> {
    match <[u8; 4]>::try_from(key) {
        Ok(bytes) => Some(i32::from_be_bytes(bytes).into()),
        Err(_) => key.try_into().ok().map(i64::from_be_bytes),
    }
}

/// A zigzag varint, and the bytes after it.
fn avro_long(mut record: &[u8]) -> Option<(i64, &[u8])> {
    let zigzag = decode_varint(&mut record).ok()?;
    Some(((zigzag >> 1) as i64 ^ -((zigzag & 1) as i64), record))
}

fn protobuf_number(message: &[u8]) -> Option<String> {
    let WireValue::Varint(number) = only_field(message)? else { return None };
    Some((number as i64).to_string())
}

fn only_field(message: &[u8]) -> Option<WireValue<'_>> {
    let field = wire::fields(message).next()?.ok()?;
    (field.number == 1 && field.raw.len() == message.len()).then_some(field.value)
}
