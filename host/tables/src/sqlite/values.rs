//! Values as SQLite stores them. It orders text after all numbers, so text stands for the numbers that it lacks: NaN, and
//! integers beyond 63 bits.

use rusqlite::types::{ToSqlOutput, Value, ValueRef};

use crate::error::{TableError, damaged};
use stead_query::{SqlType, SqlValue};

const NAN: &[u8] = b"NaN";

pub(super) fn stored(value: &SqlValue) -> ToSqlOutput<'_> {
    ToSqlOutput::Borrowed(match value {
        SqlValue::Null => ValueRef::Null,
        SqlValue::Bool(value) => ValueRef::Integer((*value).into()),
        SqlValue::Time(value) => ValueRef::Integer(*value),
        SqlValue::Text(text) => ValueRef::Text(text.as_bytes()),
        SqlValue::Bytes(bytes) => ValueRef::Blob(bytes),
        number => return ToSqlOutput::Owned(stored_number(number)),
    })
}

pub(super) fn stored_number(number: &SqlValue) -> Value {
    match *number {
        SqlValue::Float(number) if number.is_nan() => Value::Text("NaN".into()),
        SqlValue::Float(number) => Value::Real(number),
        SqlValue::Int(number) => match i64::try_from(number) {
            Ok(number) => Value::Integer(number),
            Err(_) if number > 0 => Value::Text(format!("{number:039}")),
            // It has its place in an order, but cannot be read. No field could hold it.
            Err(_) => Value::Real(number as f64),
        },
        _ => Value::Null,
    }
}

/// An argument of a function.
pub(super) fn number(value: ValueRef) -> SqlValue {
    match value {
        ValueRef::Integer(number) => SqlValue::Int(number.into()),
        ValueRef::Real(number) => SqlValue::float(number),
        ValueRef::Text(NAN) => SqlValue::Float(f64::NAN),
        ValueRef::Text(digits) => str::from_utf8(digits)
            .ok()
            .and_then(|it| it.parse().ok())
            .map_or(SqlValue::Null, SqlValue::Int),
        _ => SqlValue::Null,
    }
}

pub(super) fn typed(value: ValueRef, kind: SqlType) -> Result<SqlValue, TableError> {
    Ok(match (value, kind) {
        (ValueRef::Null, _) => SqlValue::Null,
        (ValueRef::Integer(value), SqlType::Bool) => SqlValue::Bool(value != 0),
        (ValueRef::Integer(value), SqlType::Time) => SqlValue::Time(value),
        (ValueRef::Integer(value), SqlType::Float) => SqlValue::Float(value as f64),
        (ValueRef::Real(_), SqlType::Int | SqlType::Wide) => return Err(TableError::OutOfRange),
        (_, SqlType::Int | SqlType::Wide | SqlType::Float) => number(value),
        (ValueRef::Text(text), SqlType::Text | SqlType::Json) => {
            SqlValue::Text(str::from_utf8(text).map_err(|_| damaged("a text"))?.into())
        }
        (ValueRef::Blob(bytes), SqlType::Bytes) => SqlValue::Bytes(bytes.to_vec().into()),
        _ => return Err(damaged("a value")),
    })
}
