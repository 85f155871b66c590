//! Dates and times as spreadsheets show them.

use jiff::civil::{Date, Time};

use crate::args::DateOrder;
use crate::bulk::numbers::is_digits;

const MONTHS: &str =
    "january february march april may june july august september october november december";

/// The date, and the time with its offset.
pub fn split(text: &str) -> (&str, &str) {
    let Some((before, _)) = text.split_once(':') else { return (text, "") };
    let date = before.trim_end_matches(|it: char| it.is_ascii_digit());
    (date.trim_end_matches([' ', 'T', 't', ',']), &text[date.len()..])
}

fn parts(date: &str) -> Vec<&str> {
    date.split(['-', '/', '.', ' ', ',']).filter(|it| !it.is_empty()).collect()
}

/// Whether it is a serial number, which counts from 1900 or 1904, or has a year of two digits.
pub fn lacks_its_year(date: &str) -> bool {
    match parts(date)[..] {
        [number] | [number, _] => is_digits(number),
        [first, _, last] => is_digits(last) && last.len() <= 2 && first.len() < 4,
        _ => false,
    }
}

/// `order` counts only where the text leaves it open.
pub fn date(text: &str, order: DateOrder) -> Option<Date> {
    let [first, second, last] = parts(text)[..] else { return None };
    let (year, month, day) = match order {
        _ if !is_digits(first) => (last, first, second),
        _ if first.len() == 4 => (first, second, last),
        DateOrder::Mdy if is_digits(second) => (last, first, second),
        _ => (last, second, first),
    };
    let is_meant = |name: &str| month.len() >= 3 && name.starts_with(&month.to_lowercase());
    let month =
        month.parse().ok().or_else(|| Some(MONTHS.split(' ').position(is_meant)? as i8 + 1))?;
    Date::new(year.parse().ok()?, month, day.parse().ok()?).ok().filter(|_| year.len() == 4)
}

/// The time of day, and what follows it. No time is midnight.
pub fn time(text: &str) -> Option<(Time, String)> {
    if text.is_empty() {
        return Some((Time::midnight(), String::new()));
    }
    let rest = text.trim_start_matches(|it: char| it.is_ascii_digit() || ":.,".contains(it));
    let (hour, minutes) = text[..text.len() - rest.len()].split_once(':')?;
    let (hour, rest) = (hour.parse::<u8>().ok()?, rest.trim().to_uppercase());
    let (hour, offset) = match rest.split_at_checked(2) {
        Some(("AM", offset)) if hour <= 12 => (hour % 12, offset),
        Some(("PM", offset)) if hour <= 12 => (hour % 12 + 12, offset),
        _ => (hour, &*rest),
    };
    Some((format!("{hour:02}:{minutes}").parse().ok()?, offset.trim().replace("UTC", "Z")))
}
