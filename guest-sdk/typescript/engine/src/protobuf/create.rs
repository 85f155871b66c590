//! Copies a message, and gives missing fields their defaults.

use super::schema::{Field, Kind, Label, Schema};
use crate::js::{Js, Value, atom};

pub fn message(schema: &Schema, init: &Value, depth: u32) -> Js<Value> {
    let depth = schema.deeper(depth)?;
    let mut made = Value::object()?;
    for (index, field) in schema.fields()?.iter().enumerate() {
        let copy = |value: Value| match field.kind {
            Kind::Message(inner) if value.is_message() => message(inner, &value, depth),
            _ => Ok(value),
        };
        let given = init.get(field.property)?;
        let value = match field.label {
            Label::Oneof if field.is_case_of(&given)? => {
                field.case(copy(given.get(atom!("value"))?)?)?
            }
            Label::Oneof if field.slot == index => Value::UNDEFINED,
            Label::Oneof => continue,
            _ if given.is_nullish() => default(field, depth)?,
            _ if field.is_list() => {
                let list = schema.list(field, given)?;
                field.collect(list.items()?.map(|item| copy(item?)).collect::<Js<_>>()?)?
            }
            _ => copy(given)?,
        };
        made = made.with(field.property, value)?;
    }
    Ok(made)
}

pub fn default(field: &Field, depth: u32) -> Js<Value> {
    match field.kind {
        _ if field.is_list() => field.collect(Vec::new()),
        _ if matches!(field.label, Label::Optional | Label::Oneof) => Ok(Value::UNDEFINED),
        Kind::Message(inner) => message(inner, &Value::object()?, depth),
        Kind::String => Value::text(""),
        Kind::Bytes => Value::bytes(&[]),
        Kind::Bool => Ok(Value::bool(false)),
        Kind::Int64 | Kind::Uint64 | Kind::Sint64 | Kind::Fixed64 | Kind::Sfixed64 => {
            Value::signed(0)
        }
        _ => Ok(Value::number(0)),
    }
}
