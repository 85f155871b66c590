//! `date_trunc` in both databases, by the host's rules of time zones. PostgreSQL may have older or newer rules.

use jiff::civil::{Date, Time};
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan};

use crate::value::MICROS_PER_SECOND;

/// Dates and weekdays repeat after 400 years.
pub(crate) const CYCLE_MICROS: i64 = 146_097 * 86_400 * MICROS_PER_SECOND;
/// From the year 2100 on, a zone keeps its offset.
const RULES_END: Timestamp = Timestamp::constant(4_102_444_800, 0);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeUnit {
    Second,
    Minute,
    Hour,
    Day,
    Week,
    Month,
    Quarter,
    Year,
}

impl TimeUnit {
    pub(crate) const ALL: [(Self, &str); 8] = [
        (Self::Second, "second"),
        (Self::Minute, "minute"),
        (Self::Hour, "hour"),
        (Self::Day, "day"),
        (Self::Week, "week"),
        (Self::Month, "month"),
        (Self::Quarter, "quarter"),
        (Self::Year, "year"),
    ];

    pub fn parse(name: &str) -> Option<Self> {
        Some(Self::ALL.iter().find(|(_, known)| name.eq_ignore_ascii_case(known))?.0)
    }

    pub(crate) fn name(self) -> &'static str {
        Self::ALL[self as usize].1
    }

    /// None for those whose length varies.
    pub(crate) fn micros(self) -> Option<i64> {
        [1, 60, 3_600, 86_400, 604_800].get(self as usize).map(|it| it * MICROS_PER_SECOND)
    }

    /// The beginning of the unit in which a time lies. Times are microseconds since 1970.
    pub fn truncate(self, micros: i64, zone: &str) -> Option<i64> {
        let zone = ZONES.get(zone).ok()?;
        // The library's times end with the year 9999.
        let moved = (micros / CYCLE_MICROS - 1).max(0) * CYCLE_MICROS;
        let time = Timestamp::from_second((micros - moved).div_euclid(MICROS_PER_SECOND)).ok()?;
        let last = zone.to_offset(RULES_END);
        let offset = if moved > 0 || time > RULES_END { last } else { zone.to_offset(time) };
        let date = offset.to_datetime(time).date();
        let first = match self {
            Self::Second | Self::Minute | Self::Hour => {
                let local = micros + i64::from(offset.seconds()) * MICROS_PER_SECOND;
                return Some(micros - local.rem_euclid(self.micros()?));
            }
            Self::Day => date,
            Self::Week => date.checked_sub(date.weekday().to_monday_zero_offset().days()).ok()?,
            Self::Month => date.first_of_month(),
            Self::Quarter => Date::new(date.year(), (date.month() - 1) / 3 * 3 + 1, 1).ok()?,
            Self::Year => date.first_of_year(),
        };
        let midnight = first.to_datetime(Time::midnight());
        let begins = match moved > 0 || midnight > last.to_datetime(RULES_END) {
            true => last.to_timestamp(midnight),
            false => zone.to_ambiguous_timestamp(midnight).compatible(),
        };
        Some(begins.ok()?.as_microsecond() + moved)
    }

    /// The SQL with which PostgreSQL gives the result of [`Self::truncate`]. `time` is an expression.
    pub(crate) fn sql(self, time: &str, zone: &str) -> Option<String> {
        let zone = ZONES.get(zone).ok()?;
        let mut offsets = vec![i64::from(zone.to_offset(Timestamp::MIN).seconds())];
        // When each further offset begins, in UTC and by the local clock, whose repeated times count as the earlier ones.
        let (mut starts, mut local_starts) = (Vec::new(), Vec::new());
        for change in zone.following(Timestamp::MIN).take_while(|it| it.timestamp() <= RULES_END) {
            let (start, offset) =
                (change.timestamp().as_second(), change.offset().seconds().into());
            starts.push(start);
            local_starts.push(start + offsets[offsets.len() - 1].max(offset));
            offsets.push(offset);
        }
        let array = |all: &[i64]| all.iter().map(i64::to_string).collect::<Vec<_>>().join(",");
        let offset_at = |time: &str, starts: &[i64]| match offsets[..] {
            [only] => format!("interval '{only} s'"),
            _ => format!(
                "interval '1 s' * ('{{{}}}'::int[])[1 + width_bucket(date_part('epoch', {time}), '{{{}}}'::float8[])]",
                array(&offsets),
                array(starts)
            ),
        };
        let offset = offset_at(time, &starts);
        let local = format!("date_trunc('{}', timezone('UTC', {time}) + {offset})", self.name());
        let offset = match self {
            Self::Second | Self::Minute | Self::Hour => offset,
            _ => offset_at(&local, &local_starts),
        };
        Some(format!("timezone('UTC', {local} - {offset})"))
    }
}

/// Not those of the machine, so that nodes agree.
static ZONES: std::sync::LazyLock<jiff::tz::TimeZoneDatabase> =
    std::sync::LazyLock::new(jiff::tz::TimeZoneDatabase::bundled);

/// These name both a place and a fixed offset, and PostgreSQL means the offset. The signs of `Etc` are reversed.
const ABBREVIATIONS: [(&str, &str); 7] = [
    ("EET", "Etc/GMT-2"),
    ("CET", "Etc/GMT-1"),
    ("MET", "Etc/GMT-1"),
    ("WET", "Etc/GMT"),
    ("EST", "Etc/GMT+5"),
    ("MST", "Etc/GMT+7"),
    ("HST", "Etc/GMT+10"),
];

pub(crate) fn is_abbreviation(name: &str) -> bool {
    ABBREVIATIONS.iter().any(|(short, _)| short.eq_ignore_ascii_case(name))
}

/// The name as the database of zones writes it.
pub(crate) fn zone_name(name: &str) -> Result<String, String> {
    let abbreviation = ABBREVIATIONS.iter().find(|(short, _)| short.eq_ignore_ascii_case(name));
    let zone = ZONES.get(abbreviation.map_or(name, |(_, fixed)| fixed)).ok();
    zone.as_ref().and_then(TimeZone::iana_name).map(str::to_owned).ok_or_else(|| {
        let shown: String = name.chars().take(64).collect();
        format!("{shown:?} is no time zone like Europe/Berlin or UTC")
    })
}
