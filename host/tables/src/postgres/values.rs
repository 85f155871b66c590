//! Values as PostgreSQL sends and takes them.

use sqlx::encode::IsNull;
use sqlx::error::BoxDynError;
use sqlx::postgres::types::Oid;
use sqlx::postgres::{PgArgumentBuffer, PgArguments, PgHasArrayType, PgRow, PgTypeInfo};
use sqlx::{Arguments, Encode, Postgres, Row, Type, ValueRef};

use stead_query::{SqlDecimal, SqlDialect, SqlType, SqlValue};

/// PostgreSQL counts microseconds from the year 2000.
const EPOCH: i64 = 946_684_800_000_000;
const TIMESTAMPTZ: Oid = Oid(1184);
const TIMESTAMPTZ_ARRAY: Oid = Oid(1185);
const NUMERIC: Oid = Oid(1700);
const NEGATIVE: u16 = 0x4000;

/// Microseconds since 1970.
struct PgTime(i64);

impl Type<Postgres> for PgTime {
    fn type_info() -> PgTypeInfo {
        PgTypeInfo::with_oid(TIMESTAMPTZ)
    }
}

impl PgHasArrayType for PgTime {
    fn array_type_info() -> PgTypeInfo {
        PgTypeInfo::with_oid(TIMESTAMPTZ_ARRAY)
    }
}

impl Encode<'_, Postgres> for PgTime {
    fn encode_by_ref(&self, buffer: &mut PgArgumentBuffer) -> Result<IsNull, BoxDynError> {
        Encode::<Postgres>::encode(self.0 - EPOCH, buffer)
    }
}

/// A decimal or an integer beyond 63 bits goes as text, which the statement casts.
pub(super) fn arguments(
    dialect: SqlDialect,
    values: Vec<SqlValue>,
) -> Result<PgArguments, BoxDynError> {
    let mut arguments = PgArguments::default();
    for value in values {
        match value {
            SqlValue::Null => arguments.add(None::<String>),
            SqlValue::Bool(value) => arguments.add(value),
            SqlValue::Int(value) => match i64::try_from(value) {
                Ok(value) => arguments.add(value),
                Err(_) => arguments.add(value.to_string()),
            },
            SqlValue::Decimal(value) => arguments.add(value.to_string()),
            SqlValue::Float(value) => arguments.add(value),
            SqlValue::Text(text) if dialect == SqlDialect::Postgres => arguments.add(text),
            SqlValue::Text(text) => arguments.add(text.into_bytes()),
            SqlValue::Bytes(bytes) => arguments.add(&bytes[..]),
            SqlValue::Time(time) => arguments.add(PgTime(time)),
        }?;
    }
    Ok(arguments)
}

/// Adds an array for each column of the rows.
pub(super) fn add_arrays(
    arguments: &mut PgArguments,
    dialect: SqlDialect,
    kinds: &[SqlType],
    rows: Vec<Vec<SqlValue>>,
) -> Result<(), BoxDynError> {
    for (at, kind) in kinds.iter().enumerate() {
        macro_rules! array {
            ($($pattern:pat => $value:expr),+) => {{
                let cells = rows.iter().map(|row| match row.get(at) {
                    $(Some($pattern) => Some($value),)+
                    _ => None,
                });
                arguments.add(cells.collect::<Vec<_>>())
            }};
        }
        match kind {
            SqlType::Bool => array!(SqlValue::Bool(it) => *it),
            SqlType::Int => array!(SqlValue::Int(it) => *it as i64),
            SqlType::Wide => array!(SqlValue::Int(it) => it.to_string()),
            SqlType::Float => array!(SqlValue::Float(it) => *it),
            SqlType::Time => array!(SqlValue::Time(it) => PgTime(*it)),
            SqlType::Text | SqlType::Json if dialect == SqlDialect::Postgres => {
                array!(SqlValue::Text(it) => it.as_str())
            }
            _ => array!(SqlValue::Text(it) => it.as_bytes(), SqlValue::Bytes(it) => &it[..]),
        }?;
    }
    Ok(())
}

/// None if a number is out of range.
pub(super) fn row(row: &PgRow, kinds: &[SqlType]) -> Result<Option<Vec<SqlValue>>, sqlx::Error> {
    let mut values = Vec::with_capacity(kinds.len());
    for (at, kind) in kinds.iter().enumerate() {
        let raw = row.try_get_raw(at)?;
        values.push(match kind {
            _ if raw.is_null() => SqlValue::Null,
            SqlType::Int | SqlType::Wide if raw.type_info().oid() == Some(NUMERIC) => {
                let Some(number) = numeric(raw.as_bytes().map_err(sqlx::Error::Decode)?) else {
                    return Ok(None);
                };
                SqlValue::Int(number)
            }
            SqlType::Int | SqlType::Wide => SqlValue::Int(row.try_get::<i64, _>(at)?.into()),
            SqlType::Decimal => match decimal(raw.as_bytes().map_err(sqlx::Error::Decode)?) {
                Some(number) => SqlValue::decimal(number),
                None => return Ok(None),
            },
            SqlType::Bool => SqlValue::Bool(row.try_get(at)?),
            SqlType::Float => SqlValue::float(row.try_get(at)?),
            SqlType::Time => {
                SqlValue::Time(row.try_get_unchecked::<i64, _>(at)?.saturating_add(EPOCH))
            }
            SqlType::Text | SqlType::Json => SqlValue::Text(row.try_get_unchecked(at)?),
            SqlType::Bytes => SqlValue::Bytes(row.try_get::<Vec<u8>, _>(at)?.into()),
        });
    }
    Ok(Some(values))
}

/// An integer: the count of its digits, the power of the first, its sign and scale, and digits to the base 10,000.
fn numeric(bytes: &[u8]) -> Option<i128> {
    let words: Vec<u16> =
        bytes.as_chunks().0.iter().map(|word| u16::from_be_bytes(*word)).collect();
    let ([_, weight, sign, _], digits) = words.split_first_chunk()?;
    let mut places = (0..=usize::from(*weight)).map(|at| digits.get(at).copied().unwrap_or(0));
    let size = places
        .try_fold(0i128, |number, digit| number.checked_mul(10_000)?.checked_add(digit.into()))?;
    Some(if *sign == NEGATIVE { -size } else { size }).filter(|it| *it >= i64::MIN.into())
}

/// From the form that [`numeric`] reads.
fn decimal(bytes: &[u8]) -> Option<SqlDecimal> {
    let words: Vec<i16> =
        bytes.as_chunks().0.iter().map(|word| i16::from_be_bytes(*word)).collect();
    let (&[count, weight, sign, scale], digits) = words.split_first_chunk()?;
    let digits: Vec<String> = digits.iter().map(|digit| format!("{digit:04}")).collect();
    let sign = if sign as u16 == NEGATIVE { "-" } else { "" };
    let exponent = 4 * (i32::from(weight) + 1 - i32::from(count));
    SqlDecimal::parse(&format!("{sign}0{}e{exponent}", digits.concat()))?.rounded(scale)
}
