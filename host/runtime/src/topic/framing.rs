//! Removes what Kafka's tools put around keys and data: the schema registry's prefix, and the envelope of Kafka Connect.

use prost::encoding::decode_varint;
use serde_json::Value;

use crate::limits::MESSAGE_HEADER_BYTES_MAX;
use stead_codec::json_members;

pub const CONNECT_DECIMAL: &str = "org.apache.kafka.connect.data.Decimal";

/// How a Kafka key becomes an entity's id.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum KeyReading {
    /// The key gives the values that its serializer has written, or else names no entity.
    Unwrapped,
    /// Debezium's objects give their columns, and any other key is the id, in hexadecimal if it is binary. Entities that
    /// 372af5cd has fed have such ids.
    Decoded,
    /// Any key in UTF-8 is the id as it stands. Entities that earlier releases have fed have such ids.
    Verbatim,
}

/// How to read the text of one message's key.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct KeyForm {
    pub reading: KeyReading,
    /// The key is binary. Its text alone could also be a decimal number.
    pub is_hexadecimal: bool,
}

/// The prefix is a zero and the four bytes of a schema's id. No protobuf message begins with a zero.
pub fn after_schema_id(data: &[u8]) -> Option<&[u8]> {
    data.strip_prefix(&[0])?.get(4..)
}

pub fn json_after_schema_id(data: &[u8]) -> Option<&str> {
    let text = std::str::from_utf8(after_schema_id(data)?).ok()?.trim_ascii();
    (text.starts_with('{') && text.ends_with('}')).then_some(text)
}

/// Protobuf has a counted list after the id, which finds its type in the schema. The numbers are zigzag varints.
pub fn after_message_indexes(mut data: &[u8]) -> Option<&[u8]> {
    let mut number = || decode_varint(&mut data).ok().filter(|it| it % 2 == 0).map(|it| it / 2);
    for _ in 0..number()? {
        number()?;
    }
    Some(data)
}

/// The JSON converter of Kafka Connect writes `{"schema": .., "payload": ..}` by default.
pub fn connect_payload(text: &str) -> Option<&str> {
    memchr::memmem::find(text.as_bytes(), b"\"payload\"")?;
    let members = json_members::of(text).filter(|it| it.len() == 2)?;
    let member = |wanted: &str| members.iter().find(|(name, _)| name == wanted).map(|it| it.1);
    member("schema").and(member("payload"))
}

/// Whether Connect's envelope has a `Decimal` in the converter's default format, which is base64.
pub fn has_encoded_decimal(text: &str) -> bool {
    if !text.contains(CONNECT_DECIMAL) {
        return false;
    }
    let Ok(envelope) = serde_json::from_str::<Value>(text) else { return false };
    let is_encoded =
        |schema: &Value, value: &Value| schema["name"] == CONNECT_DECIMAL && value.is_string();
    let schema = &envelope["schema"];
    let payload = &envelope["payload"];
    let mut columns = schema["fields"].as_array().into_iter().flatten();
    is_encoded(schema, payload)
        || columns.any(|column| {
            is_encoded(column, &payload[column["field"].as_str().unwrap_or_default()])
        })
}

/// A key is text if it is UTF-8 without control characters other than white space.
pub fn as_text(key: &[u8]) -> Option<&str> {
    let is_control = |sign: char| sign.is_ascii_control() && !sign.is_ascii_whitespace();
    // The last bytes of a 64-bit number may look like braces.
    let framed = if key.len() > size_of::<u64>() { json_after_schema_id(key) } else { None };
    framed.or(std::str::from_utf8(key).ok()).filter(|text| !text.contains(is_control))
}

/// The key as a function sees it. A binary one is written in hexadecimal.
pub fn key_text(key: &[u8], reading: KeyReading) -> (String, KeyForm) {
    let text = match as_text(key) {
        _ if reading == KeyReading::Verbatim => std::str::from_utf8(key).ok(),
        // Without its schema, the base64 would pass for the id.
        Some(text) if reading == KeyReading::Unwrapped && has_encoded_decimal(text) => Some(text),
        Some(text) if text.len() > MESSAGE_HEADER_BYTES_MAX => connect_payload(text).or(Some(text)),
        text => text,
    };
    let form = KeyForm { reading, is_hexadecimal: text.is_none() };
    (text.map_or_else(|| hex::encode(key), String::from), form)
}
