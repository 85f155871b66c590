//! Values as SQLite stores them. It orders text after all numbers, so text stands for the numbers that it lacks: NaN, and
//! integers beyond 63 bits. A decimal is text with a point, and has a collation of its own.

use std::borrow::Cow;
use std::cmp::Ordering;

use sqlx::error::BoxDynError;
use sqlx::sqlite::{SqliteArguments, SqliteValueRef};
use sqlx::{Arguments, Decode, Sqlite, TypeInfo, ValueRef};

use crate::error::{TableError, damaged};
use stead_query::{SqlDecimal, SqlType, SqlValue};

const NAN: &str = "NaN";

/// A value in one of SQLite's storage classes.
pub(super) enum Stored<'v> {
    Null,
    Integer(i64),
    Real(f64),
    Text(Cow<'v, str>),
    Blob(&'v [u8]),
}

impl<'v> Stored<'v> {
    pub fn of(value: &'v SqlValue) -> Self {
        match value {
            SqlValue::Bool(value) => Self::Integer((*value).into()),
            SqlValue::Time(value) => Self::Integer(*value),
            SqlValue::Text(text) => Self::Text(Cow::Borrowed(text)),
            SqlValue::Bytes(bytes) => Self::Blob(bytes),
            SqlValue::Float(number) if number.is_nan() => Self::Text(NAN.into()),
            SqlValue::Float(number) => Self::Real(*number),
            SqlValue::Decimal(number) => Self::Text(number.to_string().into()),
            SqlValue::Int(number) => match i64::try_from(*number) {
                Ok(number) => Self::Integer(number),
                Err(_) if *number > 0 => Self::Text(format!("{number:039}").into()),
                // It has its place in an order, but cannot be read. No field could hold it.
                Err(_) => Self::Real(*number as f64),
            },
            SqlValue::Null => Self::Null,
        }
    }

    pub fn read(cell: SqliteValueRef<'v>) -> Result<Self, BoxDynError> {
        if cell.is_null() {
            return Ok(Self::Null);
        }
        Ok(match cell.type_info().into_owned().name() {
            "INTEGER" => Self::Integer(Decode::<Sqlite>::decode(cell)?),
            "REAL" => Self::Real(Decode::<Sqlite>::decode(cell)?),
            "TEXT" => Self::Text(Cow::Borrowed(Decode::<Sqlite>::decode(cell)?)),
            _ => Self::Blob(Decode::<Sqlite>::decode(cell)?),
        })
    }

    pub fn number(&self) -> SqlValue {
        match self {
            Self::Integer(number) => SqlValue::Int((*number).into()),
            Self::Real(number) => SqlValue::float(*number),
            Self::Text(text) if text == NAN => SqlValue::Float(f64::NAN),
            Self::Text(digits) if digits.contains('.') => {
                SqlDecimal::parse(digits).map_or(SqlValue::Null, SqlValue::decimal)
            }
            Self::Text(digits) => digits.parse().map_or(SqlValue::Null, SqlValue::Int),
            Self::Null | Self::Blob(_) => SqlValue::Null,
        }
    }

    pub fn typed(self, kind: SqlType) -> Result<SqlValue, TableError> {
        Ok(match (self, kind) {
            (Self::Null, _) => SqlValue::Null,
            (Self::Integer(value), SqlType::Bool) => SqlValue::Bool(value != 0),
            (Self::Integer(value), SqlType::Time) => SqlValue::Time(value),
            (Self::Integer(value), SqlType::Float) => SqlValue::Float(value as f64),
            (Self::Real(_), SqlType::Int | SqlType::Wide) => return Err(TableError::OutOfRange),
            (value, SqlType::Int | SqlType::Wide | SqlType::Float | SqlType::Decimal) => {
                value.number()
            }
            (Self::Text(text), SqlType::Text | SqlType::Json) => SqlValue::Text(text.into()),
            (Self::Blob(bytes), SqlType::Bytes) => SqlValue::Bytes(bytes.to_vec().into()),
            _ => return Err(damaged("a value")),
        })
    }
}

/// The collation of decimals, which reads no number.
pub(super) fn compare_decimals(one: &str, other: &str) -> Ordering {
    fn size(digits: &str) -> (Option<usize>, &str) {
        (digits.find('.'), digits.trim_end_matches('0'))
    }
    match (one.strip_prefix('-'), other.strip_prefix('-')) {
        (None, None) => size(one).cmp(&size(other)),
        (Some(one), Some(other)) => size(other).cmp(&size(one)),
        (Some(_), None) => Ordering::Less,
        (None, Some(_)) => Ordering::Greater,
    }
}

pub(super) fn arguments<'v>(
    values: impl IntoIterator<Item = &'v SqlValue>,
) -> Result<SqliteArguments, sqlx::Error> {
    let mut all = SqliteArguments::default();
    let add = |value| match Stored::of(value) {
        Stored::Null => all.add(None::<i64>),
        Stored::Integer(number) => all.add(number),
        Stored::Real(number) => all.add(number),
        Stored::Text(text) => all.add(&*text),
        Stored::Blob(bytes) => all.add(bytes),
    };
    values.into_iter().try_for_each(add).map_err(sqlx::Error::Encode)?;
    Ok(all)
}
