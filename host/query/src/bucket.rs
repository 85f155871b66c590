//! `date_trunc`, as PostgreSQL computes it. SQLite calls this.

use jiff::civil::{Date, Time};
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan};

use crate::value::MICROS_PER_SECOND;

/// Dates and weekdays repeat after 400 years.
const CYCLE_MICROS: i64 = 146_097 * 86_400 * MICROS_PER_SECOND;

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
        let offset = zone.to_offset(time);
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
        let midnight = zone.to_ambiguous_timestamp(first.to_datetime(Time::midnight()));
        Some(midnight.later().ok()?.as_microsecond() + moved)
    }
}

/// Not those of the machine, so that nodes agree.
static ZONES: std::sync::LazyLock<jiff::tz::TimeZoneDatabase> =
    std::sync::LazyLock::new(jiff::tz::TimeZoneDatabase::bundled);

/// Former names that browsers still report, and that some installations of PostgreSQL lack.
const RENAMED: [(&str, &str); 19] = [
    ("Africa/Asmera", "Africa/Asmara"),
    ("America/Buenos_Aires", "America/Argentina/Buenos_Aires"),
    ("America/Catamarca", "America/Argentina/Catamarca"),
    ("America/Coral_Harbour", "America/Atikokan"),
    ("America/Cordoba", "America/Argentina/Cordoba"),
    ("America/Godthab", "America/Nuuk"),
    ("America/Indianapolis", "America/Indiana/Indianapolis"),
    ("America/Jujuy", "America/Argentina/Jujuy"),
    ("America/Louisville", "America/Kentucky/Louisville"),
    ("America/Mendoza", "America/Argentina/Mendoza"),
    ("Asia/Calcutta", "Asia/Kolkata"),
    ("Asia/Katmandu", "Asia/Kathmandu"),
    ("Asia/Rangoon", "Asia/Yangon"),
    ("Asia/Saigon", "Asia/Ho_Chi_Minh"),
    ("Atlantic/Faeroe", "Atlantic/Faroe"),
    ("Europe/Kiev", "Europe/Kyiv"),
    ("Pacific/Enderbury", "Pacific/Kanton"),
    ("Pacific/Ponape", "Pacific/Pohnpei"),
    ("Pacific/Truk", "Pacific/Chuuk"),
];

/// The name as both databases know it. PostgreSQL would take a name like CET for a fixed offset.
pub(crate) fn zone_name(name: &str) -> Result<String, String> {
    let zone = ZONES.get(name).ok();
    let known = zone.as_ref().and_then(TimeZone::iana_name);
    let known = known.filter(|name| name.contains('/') || *name == "UTC");
    let renamed = RENAMED.iter().find(|(former, _)| Some(*former) == known).map(|(_, now)| *now);
    renamed.or(known).map(str::to_owned).ok_or_else(|| {
        let shown: String = name.chars().take(64).collect();
        format!("{shown:?} is no time zone like Europe/Berlin or UTC")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_former_name_of_a_zone_becomes_the_present_one_with_the_same_rules() {
        assert_eq!(zone_name("asia/calcutta").unwrap(), "Asia/Kolkata");
        for (former, now) in RENAMED {
            let changes = |name| {
                let zone = ZONES.get(name).unwrap();
                let changes = zone.following(jiff::Timestamp::UNIX_EPOCH).take(200);
                let changes: Vec<_> = changes.map(|it| (it.timestamp(), it.offset())).collect();
                (zone.to_offset(jiff::Timestamp::UNIX_EPOCH), changes)
            };
            assert_eq!(changes(former), changes(now), "{former}");
        }
    }
}
