//! Values to begin with, for people who try a method.

use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};
use serde_json::{Map, Value, json};

use crate::limits::{
    OPENAPI_EXAMPLE_DEPTH_MAX, OPENAPI_EXAMPLE_FIELDS_MAX, OPENAPI_FIELDS_VISITED_MAX,
};
use stead_codec::json_write::SpecialForm;
use stead_registry::descriptor::is_entity_key;

/// A message with a value in each field, and in the first one of a `oneof`.
pub fn of_message(message: &MessageDescriptor) -> Value {
    let mut left = OPENAPI_FIELDS_VISITED_MAX;
    at_depth(message, 0, &mut left).unwrap_or_else(|| json!({}))
}

/// None if no short value says anything.
pub fn of_field(field: &FieldDescriptor) -> Option<Value> {
    let mut left = OPENAPI_FIELDS_VISITED_MAX;
    within(field, 0, &mut left)
}

/// `left` counts the fields that may still be looked at.
fn at_depth(message: &MessageDescriptor, depth: usize, left: &mut usize) -> Option<Value> {
    Some(match SpecialForm::of(message) {
        Some(SpecialForm::Timestamp) => json!("2026-01-31T12:00:00Z"),
        Some(SpecialForm::Duration) => json!("1.5s"),
        Some(SpecialForm::Wrapper) => within(&message.get_field(1)?, depth, left)?,
        Some(SpecialForm::Struct) => json!({}),
        Some(SpecialForm::List) => json!([]),
        Some(SpecialForm::Any | SpecialForm::FieldMask | SpecialForm::Value) => return None,
        None if depth == OPENAPI_EXAMPLE_DEPTH_MAX => return None,
        None => {
            let is_first = |field: &FieldDescriptor| {
                let first = field.containing_oneof().and_then(|oneof| oneof.fields().next());
                first.is_none_or(|first| first == *field)
            };
            let fields = message.fields().take(*left);
            *left -= fields.len();
            let fields = fields.filter(is_first).take(OPENAPI_EXAMPLE_FIELDS_MAX);
            let members = fields.filter_map(|field| {
                Some((field.json_name().to_owned(), within(&field, depth, left)?))
            });
            Value::Object(members.collect::<Map<_, _>>())
        }
    })
}

fn within(field: &FieldDescriptor, depth: usize, left: &mut usize) -> Option<Value> {
    if let Kind::Message(entry) = field.kind()
        && field.is_map()
    {
        let value = single(&entry.map_entry_value_field(), depth, left)?;
        return Some(match entry.map_entry_key_field().kind() {
            Kind::String => json!({ "key": value }),
            Kind::Bool => json!({ "true": value }),
            _ => json!({ "1": value }),
        });
    }
    let value = single(field, depth, left)?;
    Some(if field.is_list() { json!([value]) } else { value })
}

fn single(field: &FieldDescriptor, depth: usize, left: &mut usize) -> Option<Value> {
    Some(match field.kind() {
        Kind::String if is_entity_key(field) => json!("ada"),
        Kind::String => json!(field.json_name()),
        Kind::Bool => json!(true),
        Kind::Bytes => json!("c3RlYWQ="),
        Kind::Float | Kind::Double => json!(1.5),
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 | Kind::Uint64 | Kind::Fixed64 => json!("1"),
        Kind::Enum(kind) if kind.full_name() == "google.protobuf.NullValue" => Value::Null,
        Kind::Enum(kind) => json!(kind.values().last()?.name()),
        Kind::Message(message) => return at_depth(&message, depth + 1, left),
        _ => json!(1),
    })
}
