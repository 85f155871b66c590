//! The values of columns and parameters. Both databases compare them as [`SqlValue::compare`] does.

use std::cmp::Ordering;

use bytes::Bytes;
use prost_reflect::{DynamicMessage, Kind, ReflectMessage, Value};

use crate::decimal::SqlDecimal;
use crate::limits::VIEW_VALUE_BYTES_MAX;

pub(crate) const TIMESTAMP: &str = "google.protobuf.Timestamp";
pub(crate) const MICROS_PER_SECOND: i64 = 1_000_000;
/// In seconds since 1970: from the year 1 to about the year 200,000, which PostgreSQL holds too.
const TIMES: std::ops::RangeInclusive<i64> = -62_135_596_800..=6_250_000_000_000;
/// PostgreSQL's text cannot have the character 0. It is stored as this one twice, which keeps order and prefixes.
const ESCAPE: char = '\u{1}';

/// Stored by its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum SqlType {
    Bool = 0,
    /// Fits 64 bits with a sign.
    Int = 1,
    /// An integer that may not.
    Wide = 2,
    Float = 3,
    Text = 4,
    Bytes = 5,
    Time = 6,
    /// A field that has no typed column. It can be selected, but not compared.
    Json = 7,
    /// Only computed, never stored.
    Decimal = 8,
}

#[derive(Clone, Debug, PartialEq)]
pub enum SqlValue {
    Null,
    Bool(bool),
    Int(i128),
    Float(f64),
    Decimal(Box<SqlDecimal>),
    /// As it is stored: see [`SqlValue::text`].
    Text(String),
    Bytes(Bytes),
    /// Microseconds since 1970.
    Time(i64),
}

impl SqlType {
    pub(crate) fn of(kind: &Kind) -> Option<Self> {
        Some(match kind {
            Kind::Bool => Self::Bool,
            Kind::Uint64 | Kind::Fixed64 => Self::Wide,
            Kind::Float | Kind::Double => Self::Float,
            Kind::String => Self::Text,
            Kind::Bytes => Self::Bytes,
            Kind::Message(message) if message.full_name() == TIMESTAMP => Self::Time,
            Kind::Message(_) => return None,
            _ => Self::Int,
        })
    }

    pub fn is_integer(self) -> bool {
        matches!(self, Self::Int | Self::Wide)
    }

    pub(crate) fn is_number(self) -> bool {
        self.is_integer() || matches!(self, Self::Float | Self::Decimal)
    }

    /// Whether a value may be too long for an index. Its column is then two: the head, which is indexed, and the rest.
    pub fn is_long(self) -> bool {
        matches!(self, Self::Text | Self::Bytes)
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Bool => "bool",
            Self::Int | Self::Wide => "integer",
            Self::Float => "double",
            Self::Decimal => "decimal",
            Self::Text => "text",
            Self::Bytes => "bytes",
            Self::Time => "timestamp",
            Self::Json => "json",
        }
    }

    pub(crate) fn zero(self) -> SqlValue {
        match self {
            Self::Bool => SqlValue::Bool(false),
            Self::Int | Self::Wide => SqlValue::Int(0),
            Self::Float => SqlValue::Float(0.0),
            Self::Text => SqlValue::Text(String::new()),
            Self::Bytes => SqlValue::Bytes(Bytes::new()),
            Self::Time => SqlValue::Time(0),
            Self::Json | Self::Decimal => SqlValue::Null,
        }
    }
}

impl SqlValue {
    /// Escapes the characters 0 and 1.
    pub fn text(text: &str) -> Self {
        Self::Text(match text.contains(['\0', ESCAPE]) {
            true => text.replace(ESCAPE, "\u{1}\u{2}").replace('\0', "\u{1}\u{1}"),
            false => text.to_owned(),
        })
    }

    /// The text from which [`SqlValue::text`] made this.
    pub fn into_text(self) -> Option<String> {
        let Self::Text(stored) = self else { return None };
        if !stored.contains(ESCAPE) {
            return Some(stored);
        }
        let mut characters = stored.chars();
        let next = || match characters.next()? {
            ESCAPE if characters.next() == Some(ESCAPE) => Some('\0'),
            other => Some(other),
        };
        Some(std::iter::from_fn(next).collect())
    }

    /// There is one zero and one NaN.
    pub fn float(number: f64) -> Self {
        Self::Float(if number.is_nan() { f64::NAN } else { number + 0.0 })
    }

    pub fn decimal(number: SqlDecimal) -> Self {
        Self::Decimal(Box::new(number))
    }

    /// A number as a decimal or a double. Other values stay as they are.
    pub fn converted(self, kind: SqlType) -> Self {
        match (self, kind) {
            (Self::Int(number), SqlType::Float) => Self::Float(number as f64),
            (Self::Int(number), SqlType::Decimal) => Self::decimal(number.into()),
            (Self::Decimal(number), SqlType::Float) => Self::float(number.to_float()),
            (other, _) => other,
        }
    }

    pub(crate) fn time(seconds: i64, nanos: i32) -> Result<Self, String> {
        match TIMES.contains(&seconds) {
            true => {
                Ok(Self::Time(seconds * MICROS_PER_SECOND + i64::from(nanos).div_euclid(1_000)))
            }
            false => {
                Err(format!("{seconds} seconds since 1970 are not between the years 1 and 200000"))
            }
        }
    }

    /// Null if the value is no scalar or timestamp.
    pub(crate) fn of(value: &Value) -> Result<Self, String> {
        Ok(match value {
            Value::Bool(value) => Self::Bool(*value),
            Value::I32(value) | Value::EnumNumber(value) => Self::Int((*value).into()),
            Value::I64(value) => Self::Int((*value).into()),
            Value::U32(value) => Self::Int((*value).into()),
            Value::U64(value) => Self::Int((*value).into()),
            // The number that people see and write: 0.1, not 0.10000000149.
            Value::F32(value) => {
                let shown = value.to_string().parse().ok();
                Self::float(shown.filter(|it| *it as f32 == *value).unwrap_or((*value).into()))
            }
            Value::F64(value) => Self::float(*value),
            Value::String(value) => Self::text(value),
            Value::Bytes(value) => Self::Bytes(value.clone()),
            Value::Message(time) if time.descriptor().full_name() == TIMESTAMP => {
                let seconds = time.get_field_by_number(1).and_then(|it| it.as_i64());
                let nanos = time.get_field_by_number(2).and_then(|it| it.as_i32());
                Self::time(seconds.unwrap_or(0), nanos.unwrap_or(0))?
            }
            Value::Message(_) | Value::List(_) | Value::Map(_) => Self::Null,
        })
    }

    /// None if a field of this kind cannot hold the value.
    pub(crate) fn into_field(self, kind: &Kind) -> Option<Value> {
        Some(match (self, kind) {
            (Self::Bool(value), Kind::Bool) => Value::Bool(value),
            (Self::Int(value), Kind::Int32 | Kind::Sint32 | Kind::Sfixed32) => {
                Value::I32(value.try_into().ok()?)
            }
            (Self::Int(value), Kind::Int64 | Kind::Sint64 | Kind::Sfixed64) => {
                Value::I64(value.try_into().ok()?)
            }
            (Self::Int(value), Kind::Uint32 | Kind::Fixed32) => Value::U32(value.try_into().ok()?),
            (Self::Int(value), Kind::Uint64 | Kind::Fixed64) => Value::U64(value.try_into().ok()?),
            (Self::Int(value), Kind::Enum(_)) => Value::EnumNumber(value.try_into().ok()?),
            (Self::Int(value), _) => return Self::Float(value as f64).into_field(kind),
            (Self::Float(value), Kind::Double) => Value::F64(value),
            (Self::Float(value), Kind::Float) => Value::F32(value as f32),
            (Self::Decimal(value), Kind::Double | Kind::Float) => {
                return Self::float(value.to_float()).into_field(kind);
            }
            // Only a rounded number is selected for an integer.
            (Self::Decimal(value), _) => return Self::Int(value.to_int()?).into_field(kind),
            (Self::Float(value), _) if value.is_finite() && SqlType::of(kind)?.is_integer() => {
                return Self::Int(value as i128).into_field(kind);
            }
            (text @ Self::Text(_), Kind::String) => Value::String(text.into_text()?),
            (Self::Bytes(value), Kind::Bytes) => Value::Bytes(value),
            (Self::Time(micros), Kind::Message(kind)) => {
                let mut time = DynamicMessage::new(kind.clone());
                let nanos = micros.rem_euclid(MICROS_PER_SECOND) as i32 * 1_000;
                let seconds = Value::I64(micros.div_euclid(MICROS_PER_SECOND));
                time.try_set_field_by_number(1, seconds).ok()?;
                time.try_set_field_by_number(2, Value::I32(nanos)).ok()?;
                Value::Message(time)
            }
            _ => return None,
        })
    }

    /// Whether a column of this type can hold the value.
    pub(crate) fn fits(&self, kind: SqlType) -> bool {
        match (self, kind) {
            (Self::Int(value), SqlType::Int) => i64::try_from(*value).is_ok(),
            (Self::Int(value), SqlType::Wide) => *value >= i64::MIN.into(),
            (Self::Text(text), SqlType::Text | SqlType::Json) => !text.contains('\0'),
            (Self::Time(micros), SqlType::Time) => {
                TIMES.contains(&micros.div_euclid(MICROS_PER_SECOND))
            }
            (Self::Null, _)
            | (Self::Bool(_), SqlType::Bool)
            | (Self::Float(_), SqlType::Float)
            | (Self::Decimal(_), SqlType::Decimal)
            | (Self::Bytes(_), SqlType::Bytes) => true,
            _ => false,
        }
    }

    /// None if one is null. NaN is the greatest number, and equal to itself.
    pub fn compare(&self, other: &Self) -> Option<Ordering> {
        Some(match (self, other) {
            (Self::Bool(one), Self::Bool(other)) => one.cmp(other),
            (Self::Int(one), Self::Int(other)) => one.cmp(other),
            (Self::Float(one), Self::Float(other)) => one.total_cmp(other),
            (Self::Decimal(one), Self::Decimal(other)) => one.compare(other),
            (Self::Text(one), Self::Text(other)) => one.cmp(other),
            (Self::Bytes(one), Self::Bytes(other)) => one.cmp(other),
            (Self::Time(one), Self::Time(other)) => one.cmp(other),
            _ => return None,
        })
    }

    pub fn size(&self) -> usize {
        match self {
            Self::Text(text) => text.len(),
            Self::Bytes(bytes) => bytes.len(),
            _ => 8,
        }
    }

    /// A short value compares with the head of another as with all of it.
    pub(crate) fn is_short(&self) -> bool {
        self.size() < VIEW_VALUE_BYTES_MAX
    }

    /// The head and the rest.
    pub(crate) fn split(self) -> [Self; 2] {
        match self {
            Self::Text(mut head) => {
                let rest = head.split_off(head.ceil_char_boundary(VIEW_VALUE_BYTES_MAX));
                [Self::Text(head), Self::Text(rest)]
            }
            Self::Bytes(mut head) => {
                let rest = head.split_off(head.len().min(VIEW_VALUE_BYTES_MAX));
                [Self::Bytes(head), Self::Bytes(rest)]
            }
            _ => [Self::Null, Self::Null],
        }
    }

    pub fn as_int(&self) -> Option<i128> {
        if let Self::Int(value) = self { Some(*value) } else { None }
    }

    pub fn into_bytes(self) -> Option<Bytes> {
        if let Self::Bytes(value) = self { Some(value) } else { None }
    }
}

/// The least text that is greater than all with this prefix.
pub(crate) fn after_prefix(prefix: &str) -> Option<String> {
    let mut text = prefix.trim_end_matches(char::MAX).to_owned();
    let next = (text.pop()?..=char::MAX).nth(1)?;
    text.push(next);
    Some(text)
}
