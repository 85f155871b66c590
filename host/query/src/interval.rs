//! `INTERVAL`, as PostgreSQL adds it in a session whose zone is UTC.

use jiff::tz::Offset;
use jiff::{Span, Timestamp};

use crate::bucket::{CYCLE_MICROS, TimeUnit};
use crate::value::MICROS_PER_SECOND;

const CYCLE_MONTHS: i64 = 400 * 12;
/// PostgreSQL's times begin in 4714 BC. A computed time may be earlier than any stored one.
pub(crate) const EARLIEST_MICROS: i64 = -210_866_803_200 * MICROS_PER_SECOND;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SqlInterval {
    pub months: i32,
    pub micros: i64,
}

impl SqlInterval {
    /// Reads pairs like `7` and `days`, and multiplies each count by `sign`.
    pub(crate) fn parse(words: &[&str], sign: i64) -> Option<Self> {
        let (pairs @ [_, ..], []) = words.as_chunks::<2>() else { return None };
        let (mut months, mut micros) = (0i64, 0i64);
        for [count, unit] in pairs {
            let (sum, each) = match TimeUnit::parse(unit.strip_suffix('s').unwrap_or(unit))? {
                TimeUnit::Month => (&mut months, 1),
                TimeUnit::Year => (&mut months, 12),
                unit => (&mut micros, unit.micros()?),
            };
            *sum = sum.checked_add(count.parse::<i64>().ok()?.checked_mul(sign * each)?)?;
        }
        Some(Self { months: months.try_into().ok()?, micros })
    }

    /// The months go first, and end on the last day of a month that is too short. None if the result is out of range.
    pub fn after(self, mut time: i64) -> Option<i64> {
        if self.months != 0 {
            // The library's times end with the year 9999.
            let months = i64::from(self.months);
            let cycles = time.div_euclid(CYCLE_MICROS) + months.div_euclid(CYCLE_MONTHS);
            let near = Timestamp::from_microsecond(time.rem_euclid(CYCLE_MICROS)).ok()?;
            let span = Span::new().try_months(months.rem_euclid(CYCLE_MONTHS)).ok()?;
            let moved = Offset::UTC.to_datetime(near).checked_add(span).ok()?;
            let moved = Offset::UTC.to_timestamp(moved).ok()?.as_microsecond();
            time = moved.checked_add(cycles.checked_mul(CYCLE_MICROS)?)?;
        }
        time.checked_add(self.micros).filter(|it| *it >= EARLIEST_MICROS)
    }

    /// The SQL with which PostgreSQL gives the result of [`Self::after`], whatever the zone of its session.
    pub(crate) fn sql(self, time: &str) -> String {
        let seconds = self.micros / MICROS_PER_SECOND;
        let (months, days, seconds) = (self.months, seconds / 86_400, seconds % 86_400);
        format!(
            "timezone('UTC', timezone('UTC', {time}) + interval '{months:+} months {days:+} days {seconds:+} seconds')"
        )
    }
}
