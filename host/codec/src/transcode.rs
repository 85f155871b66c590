//! Converts between protobuf's JSON mapping and its binary encoding.
//!
//! Names are in camelCase, but the names of the .proto are accepted too. 64-bit integers are strings. Fields
//! without presence are always written. Unknown fields are refused.

use std::borrow::Cow;

use bytes::Bytes;
use prost::Message;
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, Value};
use serde::de::{DeserializeSeed, IgnoredAny};

use crate::json_read::{self, MessageSeed};
use crate::json_write::{self, EnumFormat, SpecialForm};
use crate::limits;
use crate::{bad_request, json_fault};
use stead_common::text_file::{self, TextEncoding};
use stead_common::{Code, Status};

/// Reads a JSON object; an empty text is the empty message.
pub fn from_json(message: &MessageDescriptor, json: &[u8]) -> Result<DynamicMessage, Status> {
    let text = &*text_of(json)?;
    if text.trim_ascii_start().is_empty() {
        return Ok(DynamicMessage::new(message.clone()));
    }
    let mut reader = serde_json::Deserializer::from_str(text);
    MessageSeed(message)
        .deserialize(&mut reader)
        .and_then(|message| reader.end().map(|()| message))
        .map_err(|error| bad_request(json_fault::explain(message, text, &error)))
}

/// A body may be a file as somebody saved it. Plain UTF-8 is not copied.
#[inline]
pub(crate) fn text_of(json: &[u8]) -> Result<Cow<'_, str>, Status> {
    // Checking the whole text once is faster than checking each string in it.
    if TextEncoding::of(json) == TextEncoding::Utf8
        && let Ok(text) = std::str::from_utf8(json)
    {
        return Ok(text.into());
    }
    text_file::decode(json).map(Cow::Owned).map_err(|error| {
        Status::invalid_argument(format!("the request's JSON cannot be read: {error}"))
    })
}

/// The same in protobuf's binary encoding.
pub fn to_proto(message: &MessageDescriptor, json: &[u8]) -> Result<Bytes, Status> {
    // `encode_to_vec` would walk through the message once more, for its length.
    let mut encoded = Vec::with_capacity(json.len().min(4_096));
    from_json(message, json)?.encode_raw(&mut encoded);
    Ok(encoded.into())
}

/// Reads a request of the host's own services.
pub fn from_proto<M: Message + Default>(bytes: Bytes, bytes_max: usize) -> Result<M, Status> {
    if bytes.len() > bytes_max {
        let sentence = format!("the request has {} bytes; the limit is {bytes_max}", bytes.len());
        return Err(Status::new(Code::OutOfRange, sentence));
    }
    M::decode(bytes)
        .map_err(|error| Status::invalid_argument(format!("the request is malformed: {error}")))
}

/// Reads the JSON of one field, as `body: "field"` asks for.
pub fn field_from_json(
    message: &MessageDescriptor,
    field: &FieldDescriptor,
    json: &[u8],
) -> Result<DynamicMessage, Status> {
    let text = text_of(json)?;
    if text.trim_ascii_start().is_empty() {
        return Ok(DynamicMessage::new(message.clone()));
    }
    // Otherwise the text could close the field and add others.
    serde_json::from_str::<IgnoredAny>(&text).map_err(|error| {
        Status::invalid_argument(format!("the request is not valid JSON: {error}"))
    })?;
    from_json(message, ["{\"", field.json_name(), "\":", &text, "}"].concat().as_bytes())
}

pub fn decode(message: &MessageDescriptor, bytes: Bytes) -> Result<DynamicMessage, Status> {
    DynamicMessage::decode(message.clone(), bytes)
        .map_err(|_| Status::internal(format!("the reply is not a valid {}", message.full_name())))
}

pub fn to_json(message: &MessageDescriptor, bytes: Bytes) -> Result<Vec<u8>, Status> {
    to_json_with(message, bytes, EnumFormat::Names)
}

pub fn to_json_with(
    message: &MessageDescriptor,
    bytes: Bytes,
    enums: EnumFormat,
) -> Result<Vec<u8>, Status> {
    let mut out = Vec::with_capacity(bytes.len() * 2 + 64);
    json_write::message(&mut out, &decode(message, bytes)?, enums.into()).map_err(unwritable)?;
    Ok(out)
}

/// The JSON of one field, as `response_body: "field"` asks for.
pub fn field_to_json(
    message: &MessageDescriptor,
    field: &FieldDescriptor,
    bytes: Bytes,
    enums: EnumFormat,
) -> Result<Vec<u8>, Status> {
    let message = decode(message, bytes)?;
    let is_message = matches!(field.kind(), Kind::Message(_));
    if field.supports_presence() && !is_message && !message.has_field(field) {
        return Ok(b"null".to_vec());
    }
    let mut out = Vec::new();
    json_write::value(&mut out, &message.get_field(field), &field.kind(), enums.into())
        .map_err(unwritable)?;
    Ok(out)
}

/// The command may be stored, so this is no INTERNAL, which promises that nothing was.
fn unwritable(error: impl std::fmt::Display) -> Status {
    let reason = format!("the command was run, but its reply has no JSON form: {error}");
    Status::new(Code::Unknown, reason)
}

/// The fields along a dotted path. The last one must have a text form.
pub fn resolve(message: &MessageDescriptor, path: &str) -> Result<Vec<FieldDescriptor>, String> {
    let mut message = message.clone();
    let mut fields: Vec<FieldDescriptor> = Vec::new();
    let mut names = path.split('.').peekable();
    while let Some(name) = names.next() {
        if fields.len() == limits::FIELD_PATH_DEPTH_MAX {
            return Err(format!("{path} is nested too deeply"));
        }
        let field = message
            .get_field_by_name(name)
            .or_else(|| message.get_field_by_json_name(name))
            .ok_or_else(|| format!("{} has no field {name}", message.full_name()))?;
        let inner = match field.kind() {
            Kind::Message(inner) if !field.is_list() && !field.is_map() => Some(inner),
            _ => None,
        };
        match (names.peek(), inner) {
            (Some(_), Some(inner)) => message = inner,
            (Some(_), None) => return Err(format!("{name} in {path} is not a message")),
            (None, Some(inner)) if !is_text_type(&inner) => {
                return Err(format!("{path} is a message; name one of its fields"));
            }
            (None, _) if field.is_map() => return Err(format!("{path} is a map")),
            (None, _) => {}
        }
        fields.push(field);
    }
    Ok(fields)
}

/// Messages whose JSON form is a string or another scalar.
pub fn is_text_type(message: &MessageDescriptor) -> bool {
    use SpecialForm::{Duration, FieldMask, Timestamp, Wrapper};
    matches!(SpecialForm::of(message), Some(Timestamp | Duration | FieldMask | Wrapper))
}

/// Sets the field at the end of a path from text in a URL. Appends to a repeated field.
pub fn set_from_text(
    message: &mut DynamicMessage,
    path: &[FieldDescriptor],
    text: &str,
) -> Result<(), String> {
    let Some((field, parents)) = path.split_last() else { return Ok(()) };
    let mut message = message;
    for parent in parents {
        json_read::check_oneof(message, parent)?;
        message = match message.get_field_mut(parent) {
            Value::Message(inner) => inner,
            _ => return Err(format!("{} is not a message", parent.name())),
        };
    }
    json_read::check_oneof(message, field)?;
    let value = from_text(&field.kind(), text)?;
    match field.is_list() {
        true => match message.get_field_mut(field) {
            Value::List(items) => items.push(value),
            _ => return Err(format!("{} is not a list", field.name())),
        },
        false => message.set_field(field, value),
    }
    Ok(())
}

/// As `json_read` reads a string, but booleans and numbers of enums are text too.
fn from_text(kind: &Kind, text: &str) -> Result<Value, String> {
    let read = match kind {
        Kind::Bool => text.parse().ok().map(Value::Bool),
        Kind::Enum(_) => {
            json_read::from_text(kind, text).or_else(|| text.parse().ok().map(Value::EnumNumber))
        }
        Kind::Message(message) if SpecialForm::of(message) == Some(SpecialForm::Wrapper) => {
            let mut wrapper = DynamicMessage::new(message.clone());
            if let Some(field) = message.get_field(1) {
                wrapper.set_field(&field, from_text(&field.kind(), text)?);
            }
            Some(Value::Message(wrapper))
        }
        // In a URL, clients also write a mask with the names of the .proto, which its JSON form forbids.
        Kind::Message(message)
            if SpecialForm::of(message) == Some(SpecialForm::FieldMask)
                && (text == "*" || text.contains('_') && !text.contains(char::is_uppercase)) =>
        {
            let mut mask = DynamicMessage::new(message.clone());
            let paths = text.split(',').map(|path| Value::String(path.into())).collect();
            mask.try_set_field_by_name("paths", Value::List(paths))
                .ok()
                .map(|()| Value::Message(mask))
        }
        Kind::Message(message) => {
            let json = serde_json::Value::String(text.into());
            MessageSeed(message).deserialize(json).ok().map(Value::Message)
        }
        kind => json_read::from_text(kind, text),
    };
    read.ok_or_else(|| match kind {
        Kind::Message(message) => format!("must be a {}, not {text:?}", message.full_name()),
        Kind::Enum(kind) => format!("must be a value of {}, not {text:?}", kind.full_name()),
        kind => format!("must be {}, not {text:?}", json_read::expected(kind)),
    })
}
