//! Finds the values of Kafka Connect and Debezium that fit a field, but are not the value of their column.
//!
//! They get only a warning, because the function may know how to read them.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost::Message as _;
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor};
use serde_json::{Map, Value};

use crate::topic::decode;
use crate::topic::framing::{self, CONNECT_DECIMAL};
use stead_codec::json_write::type_of_url;
use stead_common::broker::TopicMessage;

const VARIABLE_DECIMAL: &str = "io.debezium.data.VariableScaleDecimal";
/// Debezium's default for a large column that an update has left unchanged, as text and as bytes.
const PLACEHOLDERS: [&str; 2] =
    ["__debezium_unavailable_value", "X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ=="];

const DECIMAL: &str = "gets a Decimal in base64, which is not decoded; set Debezium's decimal.handling.mode=string, or \
    make the field bytes and decode it yourself";
const LIKE_DECIMAL: &str = "gets a few bytes in base64, as Kafka Connect writes a Decimal; if it is one, set Debezium's \
    decimal.handling.mode=string, and otherwise make the field bytes";
const UNAVAILABLE: &str = "gets Debezium's placeholder for an unchanged column; keep the entity's value in that case, or \
    give PostgreSQL's table REPLICA IDENTITY FULL";

pub struct FalseValue {
    pub field: FieldDescriptor,
    /// Follows the field's name in a sentence.
    pub cause: &'static str,
}

/// Returns the first field for each cause. `payload` is the request that was made of the message.
pub fn find(input: &MessageDescriptor, message: &TopicMessage, payload: &[u8]) -> Vec<FalseValue> {
    let mut found = Vec::new();
    let mentions = |mark: &str| memchr::memmem::find(&message.data, mark.as_bytes()).is_some();
    let marks = [CONNECT_DECIMAL, VARIABLE_DECIMAL, PLACEHOLDERS[0], "=\""];
    if !marks.into_iter().any(mentions) {
        return found;
    }
    if let Some((kind, packed)) = unpack(input, payload) {
        return find(&kind, message, &packed);
    }
    let Some(text) = decode::json(message) else {
        // Protobuf has a type for bytes, so its Decimals are not in base64.
        if mentions(PLACEHOLDERS[0])
            && let Ok(row) = DynamicMessage::decode(input.clone(), payload)
            && let Some(field) = field_with_placeholder(&row)
        {
            found.push(FalseValue { field, cause: UNAVAILABLE });
        }
        return found;
    };
    // The parser limits the depth of the recursion below.
    let Ok(data) = serde_json::from_str::<Value>(&text) else { return found };
    if framing::connect_payload(&text).is_none() {
        in_row(input, &Value::Null, &data, &mut found);
        return found;
    }
    let mut schema = data["schema"].clone();
    index_columns(&mut schema);
    match field_named(input, "payload") {
        Some(field) => in_field(&field, &schema, &data["payload"], &mut found),
        None => in_row(input, &schema, &data["payload"], &mut found),
    }
    found
}

/// The content of a request that is an Any, if the module knows its type. Never another Any, so a recursion ends.
fn unpack(input: &MessageDescriptor, payload: &[u8]) -> Option<(MessageDescriptor, Vec<u8>)> {
    if input.full_name() != decode::ANY {
        return None;
    }
    let any = prost_types::Any::decode(payload).ok()?;
    let kind = type_of_url(input.parent_pool(), &any.type_url)?;
    (kind.full_name() != decode::ANY).then_some((kind, any.value))
}

/// Looks for the placeholder after its length. Unlike decoding, that works for unknown types and at any depth.
fn has_packed_placeholder(packed: &[u8]) -> bool {
    let placeholder = PLACEHOLDERS[0].as_bytes();
    let length = [placeholder.len() as u8];
    memchr::memmem::find_iter(packed, placeholder).any(|at| packed[..at].ends_with(&length))
}

/// The decoder limits the depth of this recursion.
fn field_with_placeholder(row: &DynamicMessage) -> Option<FieldDescriptor> {
    row.fields().find_map(|(field, value)| placeholder_in(&field, value))
}

fn placeholder_in(
    field: &FieldDescriptor,
    value: &prost_reflect::Value,
) -> Option<FieldDescriptor> {
    use prost_reflect::Value as Decoded;
    match value {
        Decoded::String(text) if text == PLACEHOLDERS[0] => Some(field.clone()),
        Decoded::Bytes(bytes) if bytes == PLACEHOLDERS[0].as_bytes() => Some(field.clone()),
        Decoded::Bytes(packed) if field.parent_message().full_name() == decode::ANY => {
            has_packed_placeholder(packed).then(|| field.clone())
        }
        Decoded::List(items) => items.iter().find_map(|item| placeholder_in(field, item)),
        Decoded::Map(members) => members.values().find_map(|member| placeholder_in(field, member)),
        Decoded::Message(row) => {
            let inner = field_with_placeholder(row)?;
            let is_wrapped = inner.parent_message().package_name() == "google.protobuf";
            Some(if is_wrapped { field.clone() } else { inner })
        }
        _ => None,
    }
}

fn field_named(message: &MessageDescriptor, name: &str) -> Option<FieldDescriptor> {
    message.get_field_by_json_name(name).or_else(|| message.get_field_by_name(name))
}

fn in_row(message: &MessageDescriptor, schema: &Value, row: &Value, found: &mut Vec<FalseValue>) {
    // The JSON of a well-known type, such as a Struct, does not have the names of its fields.
    if message.package_name() == "google.protobuf"
        && let Some(field) = message.fields().last()
    {
        return in_field(&field, schema, row, found);
    }
    for (name, value) in row.as_object().into_iter().flatten() {
        if let Some(field) = field_named(message, name) {
            in_field(&field, schema_of_member(schema, name), value, found);
        }
    }
}

/// Turns each struct's list of columns into an object, so that a row's members need no search.
fn index_columns(schema: &mut Value) {
    let Some(parts) = schema.as_object_mut() else { return };
    parts.values_mut().for_each(index_columns);
    let Some(Value::Array(columns)) = parts.remove("fields") else { return };
    let mut by_name = Map::new();
    for mut column in columns {
        index_columns(&mut column);
        let name = column["field"].as_str().unwrap_or_default().to_owned();
        by_name.insert(name, column);
    }
    parts.insert("fields".to_owned(), Value::Object(by_name));
}

/// Null if the message has no schema.
fn schema_of_member<'a>(schema: &'a Value, name: &str) -> &'a Value {
    if schema["name"] == VARIABLE_DECIMAL {
        return schema;
    }
    schema["fields"].get(name).unwrap_or(&schema["values"])
}

fn in_field(field: &FieldDescriptor, schema: &Value, value: &Value, found: &mut Vec<FalseValue>) {
    match (value, field.kind()) {
        (Value::Array(items), _) => {
            for item in items {
                in_field(field, &schema["items"], item, found);
            }
        }
        (Value::Object(members), Kind::Message(inner)) => {
            let of_members = if field.is_map() {
                inner.map_entry_value_field()
            } else if inner.package_name() == "google.protobuf" {
                // A Struct takes members of any name.
                field.clone()
            } else {
                return in_row(&inner, schema, value, found);
            };
            for (name, member) in members {
                in_field(&of_members, schema_of_member(schema, name), member, found);
            }
        }
        (Value::String(text), kind) => {
            if let Some(cause) = cause(&kind, schema, text)
                && found.iter().all(|earlier| earlier.cause != cause)
            {
                found.push(FalseValue { field: field.clone(), cause });
            }
        }
        _ => {}
    }
}

fn cause(kind: &Kind, schema: &Value, text: &str) -> Option<&'static str> {
    if PLACEHOLDERS.contains(&text) {
        return Some(UNAVAILABLE);
    }
    let wrapper = kind.as_message().map(MessageDescriptor::full_name);
    if *kind == Kind::Bytes || wrapper == Some("google.protobuf.BytesValue") {
        return None;
    }
    if schema["name"] == CONNECT_DECIMAL || schema["name"] == VARIABLE_DECIMAL {
        return Some(DECIMAL);
    }
    // Without padding, base64 looks like any word. Ids and hashes have 16 bytes or more.
    let is_short_base64 = text.ends_with('=')
        && STANDARD.decode(text).is_ok_and(|bytes| bytes.len() < size_of::<u128>());
    (schema.is_null() && is_short_base64).then_some(LIKE_DECIMAL)
}
