//! Literal times, and intervals.

use jiff::civil::{Time, date};
use jiff::fmt::temporal::Pieces;
use sqlparser::ast::{self, DataType, DateTimeField, Expr, Spanned, TimezoneInfo};

use crate::interval::SqlInterval;
use crate::parse::scope::{QueryScope, fault_at};
use crate::tree::{Arithmetic, Constant, SqlEdition, Term, TermForm};
use crate::value::{SqlType, SqlValue};

impl QueryScope<'_> {
    /// `written` is the type before the text, as in `DATE '2030-05-17'`.
    pub fn time(&self, text: &str, written: Option<&DataType>) -> Result<Term, String> {
        let time = match self.edition {
            SqlEdition::First => {
                let time = text.parse().or_else(|_| format!("{text}T00:00:00Z").parse());
                time.ok().map(|it: jiff::Timestamp| (it.as_second(), it.subsec_nanosecond()))
            }
            SqlEdition::Second => seconds_and_nanos(text, written),
        };
        let (seconds, nanos) = time.ok_or_else(|| {
            format!(
                "{text:?} is no time like '2030-05-17T09:00:00Z', and no date like '2030-05-17'"
            )
        })?;
        Ok(Term::literal(SqlValue::time(seconds, nanos)?, SqlType::Time))
    }

    /// `now() - INTERVAL '7 days'`
    pub fn shifted(
        &mut self,
        expr: &Expr,
        operator: Arithmetic,
        interval: &ast::Interval,
    ) -> Result<Term, String> {
        let (time, fault) = (self.term(expr)?, |fault: &str| fault_at(expr.span(), fault));
        let sign = match (operator, time.kind) {
            (Arithmetic::Add, SqlType::Time) => 1,
            (Arithmetic::Subtract, SqlType::Time) => -1,
            _ => return Err(fault("an interval is added to or subtracted from a timestamp")),
        };
        let written = interval.to_string().replace('\'', " ").to_ascii_lowercase();
        let words: Vec<&str> = written.split_whitespace().skip(1).collect();
        // After a unit outside the quotes, PostgreSQL would drop the smaller units.
        let by = SqlInterval::parse(&words, sign)
            .filter(|_| words.len() == 2 || interval.leading_field.is_none());
        let by = by.ok_or_else(|| {
            fault("an interval is like INTERVAL '7 days', in whole seconds, minutes, hours, days, weeks, months or years")
        })?;
        if interval.leading_field.as_ref().is_some_and(|unit| !may_follow_quotes(unit)) {
            self.doubt(expr.span(), "write this unit inside the quotes, as in INTERVAL '7 days'");
        }
        let has_months = written.contains("month") || written.contains("year");
        if has_months || words.len() > 2 || time.as_constant().is_none() {
            self.second_edition()?;
        }
        let is_nullable = time.is_nullable;
        let form = match time.form {
            TermForm::Constant(time) => TermForm::Constant(Constant::Shifted(Box::new(time), by)),
            _ => TermForm::Shifted(Box::new(time), by),
        };
        Ok(Term::new(form, SqlType::Time, is_nullable))
    }
}

/// PostgreSQL reads `INTERVAL '7' days` as seven seconds with the name `days`.
fn may_follow_quotes(unit: &DateTimeField) -> bool {
    use DateTimeField::{Day, Hour, Minute, Month, Second, Year};
    matches!(unit, Year | Month | Day | Hour | Minute | Second)
}

/// As in PostgreSQL, a type drops the parts of the text that it lacks, and a fraction is rounded.
fn seconds_and_nanos(text: &str, written: Option<&DataType>) -> Option<(i64, i32)> {
    let pieces = Pieces::parse(text).ok()?;
    let (time, offset) = match (pieces.time(), written) {
        (None, _) | (_, Some(DataType::Date)) => (Time::midnight(), 0),
        (
            Some(time),
            Some(DataType::Timestamp(_, TimezoneInfo::None | TimezoneInfo::WithoutTimeZone)),
        ) => (time, 0),
        (Some(time), _) => (time, pieces.to_numeric_offset()?.seconds()),
    };
    // The library reads a leap second as the one before it.
    let is_leap = time.second() == 59 && text.contains(":60");
    let seconds = pieces.date().duration_since(date(1970, 1, 1)).as_secs()
        + time.duration_since(Time::midnight()).as_secs();
    let micros = (f64::from(time.subsec_nanosecond()) / 1e9 * 1e6).round_ties_even() as i32;
    let step = match written {
        Some(DataType::Timestamp(Some(digits @ 0..6), _)) => 10i32.pow(6 - *digits as u32),
        _ => 1,
    };
    // PostgreSQL rounds these halves away from the year 2000.
    let half = (step - i32::from(pieces.date().year() < 2000)) / 2;
    Some((seconds + i64::from(is_leap) - i64::from(offset), (micros + half) / step * step * 1_000))
}
