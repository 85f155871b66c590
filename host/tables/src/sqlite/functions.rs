//! The functions with which SQLite computes what PostgreSQL does. sqlx has no way to add any, so they use SQLite's C API.
//!
//! SQLite calls each with a live context and with as many live values as the function was registered for.

use std::borrow::Cow;
use std::ffi::{CString, c_int};

use libsqlite3_sys::{
    SQLITE_DETERMINISTIC, SQLITE_FLOAT, SQLITE_INTEGER, SQLITE_OK, SQLITE_TEXT, SQLITE_TRANSIENT,
    SQLITE_UTF8, sqlite3_aggregate_context, sqlite3_context, sqlite3_create_function_v2,
    sqlite3_result_double, sqlite3_result_error, sqlite3_result_error_nomem, sqlite3_result_int64,
    sqlite3_result_null, sqlite3_result_text, sqlite3_user_data, sqlite3_value,
    sqlite3_value_bytes, sqlite3_value_double, sqlite3_value_int64, sqlite3_value_text,
    sqlite3_value_type,
};
use sqlx::sqlite::LockedSqliteHandle;

use crate::error::TableError;
use crate::sqlite::values::Stored;
use stead_query::{Arithmetic, LetterCase, SqlInterval, SqlType, SqlValue, TimeUnit};

pub(super) const OUT_OF_RANGE: &str = "out of range";

type RowCallback = unsafe extern "C" fn(*mut sqlite3_context, c_int, *mut *mut sqlite3_value);
type ValueConversion = fn(&Stored) -> Option<SqlValue>;
type EndCallback = unsafe extern "C" fn(*mut sqlite3_context);

/// The functions of one argument.
const CONVERSIONS: [(&str, ValueConversion); 4] = [
    // A double here stands for a sum below 64 bits.
    ("stead_decimal", |it| {
        (!matches!(it, Stored::Real(_))).then(|| it.number().converted(SqlType::Decimal))
    }),
    ("stead_float", |it| Some(it.number().converted(SqlType::Float))),
    ("stead_lower", |it| Some(cased(LetterCase::Lower, it))),
    ("stead_upper", |it| Some(cased(LetterCase::Upper, it))),
];

pub(super) fn add(handle: &mut LockedSqliteHandle) -> Result<(), TableError> {
    let mut add =
        |name: &str, arguments, data: usize, call: RowCallback, end: Option<EndCallback>| {
            let failed = || TableError::Unavailable(format!("SQLite refuses the function {name}"));
            let name = CString::new(name).map_err(|_| failed())?;
            let (scalar, step) =
                if end.is_none() { (Some(call), None) } else { (None, Some(call)) };
            // SAFETY: the connection is locked, SQLite copies the name, and nobody follows `data` as a pointer.
            let code = unsafe {
                sqlite3_create_function_v2(
                    handle.as_raw_handle().as_ptr(),
                    name.as_ptr(),
                    arguments,
                    SQLITE_UTF8 | SQLITE_DETERMINISTIC,
                    std::ptr::without_provenance_mut(data),
                    scalar,
                    step,
                    end,
                    None,
                )
            };
            if code == SQLITE_OK { Ok(()) } else { Err(failed()) }
        };
    for (place, operator) in Arithmetic::ALL.into_iter().enumerate() {
        add(operator.function(), 2, place, arithmetic, None)?;
    }
    for (place, (name, _)) in CONVERSIONS.into_iter().enumerate() {
        add(name, 1, place, convert, None)?;
    }
    add("stead_sum", 1, 0, add_to_sum, Some(end_sum::<false>))?;
    add("stead_decimal_sum", 1, 0, add_to_sum, Some(end_sum::<true>))?;
    add("stead_round", 2, 0, round, None)?;
    add("stead_shift", 3, 0, shift, None)?;
    add("date_trunc", 3, 0, date_trunc, None)
}

unsafe extern "C" fn arithmetic(
    context: *mut sqlite3_context,
    _: c_int,
    values: *mut *mut sqlite3_value,
) {
    // SAFETY: see the module.
    let (place, [left, right]) = unsafe { (sqlite3_user_data(context).addr(), arguments(values)) };
    let result =
        Arithmetic::ALL.get(place).and_then(|it| it.apply(&left.number(), &right.number()));
    // What follows would take a stored number below 64 bits for a double.
    let is_exact = |it: &SqlValue| it.as_int().is_none_or(|it| it >= i64::MIN.into());
    // SAFETY: see the module.
    unsafe { answer(context, result.filter(is_exact)) }
}

unsafe extern "C" fn convert(
    context: *mut sqlite3_context,
    _: c_int,
    values: *mut *mut sqlite3_value,
) {
    // SAFETY: see the module.
    let (place, [value]) = unsafe { (sqlite3_user_data(context).addr(), arguments(values)) };
    let result = CONVERSIONS.get(place).and_then(|(_, convert)| convert(&value));
    // SAFETY: see the module.
    unsafe { answer(context, result) }
}

fn cased(case: LetterCase, text: &Stored) -> SqlValue {
    if let Stored::Text(text) = text { SqlValue::Text(case.apply(text)) } else { SqlValue::Null }
}

unsafe extern "C" fn round(
    context: *mut sqlite3_context,
    _: c_int,
    values: *mut *mut sqlite3_value,
) {
    // SAFETY: see the module.
    let result = match unsafe { arguments(values) }.map(|it| it.number()) {
        [SqlValue::Null, _] => Some(SqlValue::Null),
        [SqlValue::Float(number), _] => Some(SqlValue::float(number.round_ties_even())),
        [SqlValue::Decimal(number), SqlValue::Int(digits)] => {
            number.rounded(digits as i16).map(SqlValue::decimal)
        }
        _ => None,
    };
    // SAFETY: see the module.
    unsafe { answer(context, result) }
}

unsafe extern "C" fn shift(
    context: *mut sqlite3_context,
    _: c_int,
    values: *mut *mut sqlite3_value,
) {
    // SAFETY: see the module.
    let result = match unsafe { arguments(values) } {
        [Stored::Null, _, _] => Some(SqlValue::Null),
        [Stored::Integer(time), Stored::Integer(months), Stored::Integer(micros)] => {
            SqlInterval { months: months as i32, micros }.after(time).map(SqlValue::Time)
        }
        _ => None,
    };
    // SAFETY: see the module.
    unsafe { answer(context, result) }
}

unsafe extern "C" fn date_trunc(
    context: *mut sqlite3_context,
    _: c_int,
    values: *mut *mut sqlite3_value,
) {
    // SAFETY: see the module.
    let result = match unsafe { arguments(values) } {
        [_, Stored::Null, _] => Some(SqlValue::Null),
        [Stored::Text(unit), Stored::Integer(time), Stored::Text(zone)] => {
            TimeUnit::parse(&unit).and_then(|it| it.truncate(time, &zone)).map(SqlValue::Time)
        }
        _ => None,
    };
    // SAFETY: see the module.
    unsafe { answer(context, result) }
}

/// In the memory that SQLite gives each group. That begins as zeros, and is aligned only for a pointer.
type Sum = Option<Box<SqlValue>>;

unsafe extern "C" fn add_to_sum(
    context: *mut sqlite3_context,
    _: c_int,
    values: *mut *mut sqlite3_value,
) {
    // SAFETY: see the module and `Sum`, for which zeros are `None`.
    unsafe {
        let place = sqlite3_aggregate_context(context, size_of::<Sum>() as c_int);
        let (Some(sum), [next]) = (place.cast::<Sum>().as_mut(), arguments(values)) else {
            return sqlite3_result_error_nomem(context);
        };
        match (next.number(), sum.as_deref_mut()) {
            (SqlValue::Null, _) => {}
            (first, None) => *sum = Some(Box::new(first)),
            (next, Some(sum)) => match Arithmetic::Add.apply(sum, &next) {
                Some(more) => *sum = more,
                None => answer(context, None),
            },
        }
    }
}

/// SQLite calls this also for a statement that has failed or was interrupted.
unsafe extern "C" fn end_sum<const IS_DECIMAL: bool>(context: *mut sqlite3_context) {
    // SAFETY: as in `add_to_sum`. The place is null if no row has asked for it.
    unsafe {
        let place = sqlite3_aggregate_context(context, 0).cast::<Sum>();
        let sum = place.as_mut().and_then(Option::take).map_or(SqlValue::Null, |sum| *sum);
        answer(context, Some(if IS_DECIMAL { sum.converted(SqlType::Decimal) } else { sum }));
    }
}

/// # Safety
///
/// `values` are the `N` arguments of a call, and the result is dropped within it.
unsafe fn arguments<'v, const N: usize>(values: *mut *mut sqlite3_value) -> [Stored<'v>; N] {
    // SAFETY: each is read as its own type, so none is converted. The length is asked after the text, as SQLite demands.
    std::array::from_fn(|at| unsafe {
        let value = *values.add(at);
        match sqlite3_value_type(value) {
            SQLITE_INTEGER => Stored::Integer(sqlite3_value_int64(value)),
            SQLITE_FLOAT => Stored::Real(sqlite3_value_double(value)),
            SQLITE_TEXT => match (sqlite3_value_text(value), sqlite3_value_bytes(value) as usize) {
                (text, _) if text.is_null() => Stored::Null,
                (text, bytes) => str::from_utf8(std::slice::from_raw_parts(text, bytes))
                    .map_or(Stored::Null, |text| Stored::Text(Cow::Borrowed(text))),
            },
            _ => Stored::Null,
        }
    })
}

/// Without a number, the statement fails as out of range.
///
/// # Safety
///
/// `context` is that of a call.
unsafe fn answer(context: *mut sqlite3_context, number: Option<SqlValue>) {
    let length = |text: &str| text.len() as c_int;
    // SAFETY: SQLite copies the texts.
    unsafe {
        match number.as_ref().map(Stored::of) {
            Some(Stored::Integer(number)) => sqlite3_result_int64(context, number),
            Some(Stored::Real(number)) => sqlite3_result_double(context, number),
            Some(Stored::Text(text)) => sqlite3_result_text(
                context,
                text.as_ptr().cast(),
                length(&text),
                SQLITE_TRANSIENT(),
            ),
            Some(Stored::Null | Stored::Blob(_)) => sqlite3_result_null(context),
            None => {
                sqlite3_result_error(context, OUT_OF_RANGE.as_ptr().cast(), length(OUT_OF_RANGE))
            }
        }
    }
}
