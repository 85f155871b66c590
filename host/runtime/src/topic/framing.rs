//! Removes what Kafka's tools put around keys and data: the schema registry's prefix, and the envelope of Kafka Connect.

use prost::encoding::decode_varint;

use crate::limits::MESSAGE_HEADER_BYTES_MAX;
use stead_codec::json_members;

/// How a Kafka key becomes an entity's id.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum KeyReading {
    /// Debezium's objects give their columns, and binary keys are written in hexadecimal.
    Decoded,
    /// Any key in UTF-8 is the id as it stands. Entities that earlier releases have fed have such ids.
    Verbatim,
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

/// A key is text if it is UTF-8 without control characters other than white space. Any other is written in hexadecimal.
pub fn key_text(key: &[u8], keys: KeyReading) -> String {
    if keys == KeyReading::Verbatim {
        return std::str::from_utf8(key).map_or_else(|_| hex::encode(key), String::from);
    }
    let is_text =
        |text: &&str| !text.contains(|it: char| it.is_ascii_control() && !it.is_ascii_whitespace());
    // The last bytes of a 64-bit number may look like braces.
    let framed = json_after_schema_id(key).filter(|_| key.len() > size_of::<u64>());
    match framed.or(std::str::from_utf8(key).ok()).filter(is_text) {
        Some(text) if text.len() > MESSAGE_HEADER_BYTES_MAX => {
            connect_payload(text).unwrap_or(text).into()
        }
        Some(text) => text.into(),
        None => hex::encode(key),
    }
}
