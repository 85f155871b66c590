//! The functions with which SQLite computes what PostgreSQL does.

use rusqlite::functions::{Aggregate, Context, FunctionFlags};
use rusqlite::types::Value;
use rusqlite::{Connection, Error};

use crate::sqlite::values::{number, stored_number};
use stead_query::{Arithmetic, SqlValue, TimeUnit};

pub(super) const OUT_OF_RANGE: &str = "out of range";

struct ExactSum;

fn out_of_range() -> Error {
    Error::UserFunctionError(OUT_OF_RANGE.into())
}

impl Aggregate<SqlValue, Value> for ExactSum {
    fn init(&self, _: &mut Context) -> rusqlite::Result<SqlValue> {
        Ok(SqlValue::Null)
    }

    fn step(&self, context: &mut Context, sum: &mut SqlValue) -> rusqlite::Result<()> {
        match (number(context.get_raw(0)), &*sum) {
            (SqlValue::Null, _) => {}
            (first, SqlValue::Null) => *sum = first,
            (next, _) => *sum = Arithmetic::Add.apply(sum, &next).ok_or_else(out_of_range)?,
        }
        Ok(())
    }

    fn finalize(&self, _: &mut Context, sum: Option<SqlValue>) -> rusqlite::Result<Value> {
        Ok(sum.as_ref().map_or(Value::Null, stored_number))
    }
}

pub(super) fn add(connection: &Connection) -> rusqlite::Result<()> {
    let flags = FunctionFlags::SQLITE_UTF8 | FunctionFlags::SQLITE_DETERMINISTIC;
    connection.create_aggregate_function("stead_sum", 1, flags, ExactSum)?;
    for operator in Arithmetic::ALL {
        connection.create_scalar_function(operator.function(), 2, flags, move |context| {
            let result = operator.apply(&number(context.get_raw(0)), &number(context.get_raw(1)));
            // What follows would take a stored number below 64 bits for a double.
            let is_exact = |it: &SqlValue| it.as_int().is_none_or(|it| it >= i64::MIN.into());
            result.filter(is_exact).as_ref().map(stored_number).ok_or_else(out_of_range)
        })?;
    }
    connection.create_scalar_function("date_trunc", 3, flags, |context| {
        let Some(time) = context.get::<Option<i64>>(1)? else { return Ok(None) };
        let (unit, zone) = (context.get_raw(0).as_str()?, context.get_raw(2).as_str()?);
        TimeUnit::parse(unit)
            .and_then(|unit| unit.truncate(time, zone))
            .map(Some)
            .ok_or_else(out_of_range)
    })
}
