//! Reads the cells of a column by the type of its field.
//!
//! A cell with two readings takes the one that the other cells show. If they show none or both, nothing is guessed.

use std::borrow::Cow;

use jiff::Timestamp;
use prost_reflect::{EnumDescriptor, FieldDescriptor, Kind};

use crate::args::{DateOrder, DecimalMark, SpellingArgs};
use crate::bulk::column_names::loose;
use crate::bulk::{database, dates, formula_errors, numbers};
use stead_common::text::clip;

const TRUE: &str = "true t yes y 1 wahr vrai verdadero verdadeiro vero waar sant sann sand tosi prawda pravda igaz doğru истина";
const FALSE: &str = "false f no n 0 falsch faux falso onwaar falskt usann falsk epätosi fałsz nepravda hamis yanliş ложь";
/// The calendar repeats after so many years.
const CALENDAR_CYCLE_YEARS: i16 = 400;

/// Each has the rest of a sentence that begins with the cell.
#[derive(Debug, PartialEq, Eq)]
pub enum CellFault {
    /// Its line is rejected.
    Invalid(String),
    /// No line is sent.
    Ambiguous(String),
}

impl CellFault {
    /// Puts words before the sentence.
    pub fn after(self, words: &str) -> Self {
        match self {
            Self::Invalid(what) => Self::Invalid(format!("{words} {what}")),
            Self::Ambiguous(what) => Self::Ambiguous(format!("{words} {what}")),
        }
    }

    /// Begins the sentence with its cell.
    pub fn about(self, cell: &str) -> Self {
        self.after(&format!("{:?}", clip(cell, 60)))
    }
}

/// The maker of a cell, as far as it is known.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum CellOrigin {
    /// It may be a spreadsheet, so the cell is checked for the damage that those do.
    Unknown,
    /// The user has passed `--exact`.
    Program,
    /// `stead sql` has written the cell as CSV.
    Export,
    /// The cell is a JSON string.
    Json,
}

#[derive(Clone, Debug, PartialEq)]
pub enum CellType {
    Text,
    Integer,
    Float,
    Bool,
    Enum(EnumDescriptor),
    Time,
    Duration,
    Bytes,
    /// The cell has protobuf's JSON form.
    Other,
}

impl CellType {
    pub fn of(field: &FieldDescriptor) -> Self {
        match field.kind() {
            Kind::String => Self::Text,
            Kind::Float | Kind::Double => Self::Float,
            Kind::Bool => Self::Bool,
            Kind::Enum(values) => Self::Enum(values),
            Kind::Message(it) if it.full_name() == "google.protobuf.Timestamp" => Self::Time,
            Kind::Message(it) if it.parent_file().name() == "google/protobuf/wrappers.proto" => {
                it.get_field(1).map_or(Self::Other, |value| Self::of(&value))
            }
            Kind::Message(message) if message.full_name() == "google.protobuf.Duration" => {
                Self::Duration
            }
            Kind::Message(_) => Self::Other,
            Kind::Bytes => Self::Bytes,
            _ => Self::Integer,
        }
    }
}

pub struct ColumnReader {
    pub of: CellType,
    /// Whether a cell had only the first reading (decimal point, day first), and whether one had only the second.
    pub shown: [bool; 2],
    /// Whether 1.234 is a fraction if the field can have one, or a program has written it.
    pub prefers_point: bool,
    /// The number of cells for bytes that can be base64, but not hexadecimal.
    pub base64_cells: usize,
    /// The number of those that can be both, such as `deadbeef`.
    bare_hex_cells: usize,
    /// Whether a cell for bytes had no encoding, so that the others may be base64 only by chance.
    has_raw_bytes: bool,
    pub origin: CellOrigin,
    pub spelling: SpellingArgs,
}

impl ColumnReader {
    pub fn new(of: CellType, spelling: &SpellingArgs) -> Self {
        Self {
            of,
            shown: [false; 2],
            prefers_point: false,
            base64_cells: 0,
            bare_hex_cells: 0,
            has_raw_bytes: false,
            origin: CellOrigin::Unknown,
            spelling: spelling.clone(),
        }
    }

    pub fn is_number(&self) -> bool {
        matches!(self.of, CellType::Integer | CellType::Float)
    }

    pub fn survey(&mut self, cell: &str) {
        let cell = cell.trim();
        let fits = match self.of {
            CellType::Bytes => return self.survey_bytes(cell),
            CellType::Time => self.dates(dates::split(cell).0).map(|it| it.is_some()),
            _ if self.is_number() && !numbers::is_digits(cell) => {
                self.numbers(cell).map(|it| it.is_some())
            }
            _ => return,
        };
        match fits {
            [true, false] => self.shown[0] = true,
            [false, true] => self.shown[1] = true,
            // Where dates have points, the day is first.
            [true, true] if self.of == CellType::Time && dates::split(cell).0.contains('.') => {
                self.shown[0] = true
            }
            _ => {}
        }
    }

    fn survey_bytes(&mut self, cell: &str) {
        let digits = cell.strip_prefix(r"\x").or_else(|| cell.strip_prefix("0x"));
        if cell.is_empty() || digits.and_then(database::base64_of_hex).is_some() {
            return;
        }
        let signs = cell.trim_end_matches('=').replace('\n', "");
        let is_sign = |sign: char| sign.is_ascii_alphanumeric() || "+/-_".contains(sign);
        if is_bare_hex(cell) {
            self.bare_hex_cells += 1;
        } else if signs.len() % 4 != 1 && signs.chars().all(is_sign) {
            self.base64_cells += 1;
        } else {
            self.has_raw_bytes = true;
        }
    }

    /// The value as it would stand in a URL.
    pub fn read<'a>(&self, cell: &'a str) -> Result<Cow<'a, str>, CellFault> {
        let text = cell.trim();
        if self.origin == CellOrigin::Unknown {
            self.check_for_damage(text)?;
        }
        let is_among = |words: &str| {
            let text = text.to_lowercase();
            words.split(' ').any(|word| word == text)
        };
        Ok(match &self.of {
            CellType::Text => cell.into(),
            _ if self.is_number() && numbers::is_digits(text) && !text.starts_with('0') => {
                text.into()
            }
            CellType::Integer => {
                let integer = numbers::integer(&self.number(text)?);
                integer.ok_or_else(|| invalid("an integer"))?.to_string().into()
            }
            CellType::Float if matches!(text, "NaN" | "Infinity" | "-Infinity") => text.into(),
            CellType::Float => self.number(text)?.into(),
            CellType::Bool if is_among(TRUE) => "true".into(),
            CellType::Bool if is_among(FALSE) => "false".into(),
            // Protobuf would keep it, but in a sheet it is a mistake.
            CellType::Enum(values)
                if self.origin != CellOrigin::Export
                    && text.parse().is_ok_and(|number| values.get_value(number).is_none()) =>
            {
                return Err(invalid(&format!("a value of {}", values.full_name())));
            }
            CellType::Enum(values) => enum_name(values, text).map_or(text.into(), Cow::Owned),
            CellType::Time => self.time(text)?.into(),
            CellType::Duration => database::duration(text).map_or(text.into(), Cow::Owned),
            CellType::Bytes => self.bytes(text)?.into(),
            CellType::Bool | CellType::Other => text.into(),
        })
    }

    fn check_for_damage(&self, text: &str) -> Result<(), CellFault> {
        if formula_errors::is_error(text) {
            let cure =
                if self.of == CellType::Text { "; pass --exact if it is a text" } else { "" };
            return Err(CellFault::Invalid(format!("is the error of a formula{cure}")));
        }
        let has_digits = matches!(self.of, CellType::Text | CellType::Integer);
        if has_digits && !self.spelling.allow_exponents && numbers::is_shortened(text) {
            return Err(CellFault::Ambiguous(
                "looks like a long number that a spreadsheet has rounded; save the column with all digits, or pass --allow-exponents".into(),
            ));
        }
        Ok(())
    }

    /// PostgreSQL writes `\x00ff`, and MySQL's client `0x00FF`. Both break base64 into lines.
    fn bytes(&self, text: &str) -> Result<String, CellFault> {
        if let Some(digits) = text.strip_prefix(r"\x") {
            return database::base64_of_hex(digits).ok_or_else(|| invalid("hexadecimal"));
        }
        // A few words such as `none` do not make a column base64.
        let may_be_hex = self.bare_hex_cells >= self.base64_cells && is_bare_hex(text);
        match (text.strip_prefix("0x").and_then(database::base64_of_hex), self.origin) {
            (Some(bytes), CellOrigin::Program) => Ok(bytes),
            (Some(_), CellOrigin::Unknown) => Err(CellFault::Invalid(
                "can be base64 or hexadecimal; pass --exact if it is hexadecimal".into(),
            )),
            (None, CellOrigin::Program) if self.has_raw_bytes && !text.is_empty() => Err(CellFault::Invalid(
                "may be raw bytes, because not all of its column is base64; export the column as base64, or as hexadecimal after \\x".into(),
            )),
            (None, CellOrigin::Program | CellOrigin::Unknown) if may_be_hex => Err(CellFault::Invalid(
                "can be base64 or hexadecimal; write \\x before hexadecimal, or send base64 in JSON lines".into(),
            )),
            _ => Ok(text.replace('\n', "")),
        }
    }

    fn numbers(&self, text: &str) -> [Option<String>; 2] {
        [DecimalMark::Point, DecimalMark::Comma]
            .map(|it| numbers::plain(text, self.spelling.decimal.unwrap_or(it)))
    }

    fn dates(&self, text: &str) -> [Option<jiff::civil::Date>; 2] {
        [DateOrder::Dmy, DateOrder::Mdy]
            .map(|it| dates::date(text, self.spelling.dates.unwrap_or(it)))
    }

    fn number(&self, text: &str) -> Result<String, CellFault> {
        let may_have_fraction = self.of == CellType::Float || self.origin != CellOrigin::Unknown;
        match self.numbers(text) {
            [Some(number), _] if self.prefers_point && may_have_fraction && text.contains('.') => {
                Ok(number)
            }
            readings => self.choose(readings, "a number", "--decimal point or --decimal comma"),
        }
    }

    fn time(&self, text: &str) -> Result<String, CellFault> {
        let (date, time) = dates::split(text);
        if dates::lacks_its_year(date) {
            let what = "is not a date with a day, a month and a year of four digits; save the column like 2024-01-31";
            return Err(CellFault::Ambiguous(what.into()));
        }
        let date = self.choose(self.dates(date), "a date", "--dates dmy or --dates mdy")?;
        if date.year() < jiff::civil::Date::MAX.year() {
            return Ok(self.instant(date, time)?.to_string());
        }
        // Databases write 9999-12-31 for "never", and jiff's instants end a day before that.
        let earlier = date.saturating_sub(jiff::Span::new().years(CALENDAR_CYCLE_YEARS));
        let utc = jiff::tz::Offset::UTC.to_datetime(self.instant(earlier, time)?);
        let utc = utc.with().year(utc.year() + CALENDAR_CYCLE_YEARS).build();
        Ok(format!("{}Z", utc.map_err(|_| invalid("before the year 10000"))?))
    }

    fn instant(&self, date: jiff::civil::Date, time: &str) -> Result<Timestamp, CellFault> {
        let wrong = || invalid("a time such as 2024-01-31 14:30:00+01:00");
        let (time, offset) = dates::time(time).ok_or_else(wrong)?;
        if !offset.is_empty() {
            return format!("{date}T{time}{offset}").parse().map_err(|_| wrong());
        }
        let Some(zone) = &self.spelling.time_zone else {
            let what =
                "has no time zone; name one, as in --time-zone UTC or --time-zone Europe/Berlin";
            return Err(CellFault::Ambiguous(what.into()));
        };
        zone.to_ambiguous_timestamp(date.to_datetime(time)).unambiguous().map_err(|_| {
            CellFault::Invalid(
                "is skipped or repeated when the clocks change; add its offset".into(),
            )
        })
    }

    fn choose<T: PartialEq + std::fmt::Display>(
        &self,
        readings: [Option<T>; 2],
        what: &str,
        flags: &str,
    ) -> Result<T, CellFault> {
        match readings {
            [Some(first), Some(second)] if first != second => match self.shown {
                [true, false] => Ok(first),
                [false, true] => Ok(second),
                _ => Err(CellFault::Ambiguous(format!("can be {first} or {second}; pass {flags}"))),
            },
            [first, second] => first.or(second).ok_or_else(|| invalid(what)),
        }
    }
}

fn invalid(expected: &str) -> CellFault {
    CellFault::Invalid(format!("is not {expected}"))
}

/// `In stock` may stand for `STATE_IN_STOCK`.
fn enum_name(values: &EnumDescriptor, text: &str) -> Option<String> {
    let meant = [loose(text), loose(values.name()) + &loose(text)];
    let mut found = values.values().filter(|it| meant.contains(&loose(it.name())));
    // The sign of `A-` is no decoration.
    let is_word = text.starts_with(char::is_alphabetic) && text.ends_with(char::is_alphanumeric);
    found.next().filter(|_| is_word && found.next().is_none()).map(|it| it.name().into())
}

pub fn is_bare_hex(text: &str) -> bool {
    !text.is_empty() && database::base64_of_hex(text).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads the first of the cells of a column.
    fn first(of: CellType, column: &str, spelling: &SpellingArgs) -> String {
        let mut reader = ColumnReader::new(of, spelling);
        column.split('|').for_each(|cell| reader.survey(cell));
        match reader.read(column.split('|').next().unwrap()) {
            Ok(text) => text.into(),
            Err(CellFault::Invalid(_)) => "invalid".into(),
            Err(CellFault::Ambiguous(_)) => "ambiguous".into(),
        }
    }

    #[test]
    fn a_number_is_read_as_its_column_shows_or_not_at_all() {
        use CellType::{Float, Integer, Text};
        for (of, column, expected) in [
            (Float, "1.234,5", "1234.5"),
            (Float, "−1\u{a0}234,5", "-1234.5"),
            (Float, "(1,234.50)", "-1234.50"),
            (Float, "0,125", "0.125"),
            (Float, "1,234", "ambiguous"),
            (Float, "1,234|2,5", "1.234"),
            (Float, "1,234|2.5", "1234"),
            (Float, "1,234|2.5|2,5", "ambiguous"),
            (Float, "1.2E+11", "1.2e11"),
            (Float, "1,2,3", "invalid"),
            (Float, "-", "invalid"),
            (Integer, "9007199254740993.0", "9007199254740993"),
            (Integer, "1.200E+03", "1200"),
            (Integer, "12,5", "invalid"),
            (Integer, "1e999", "invalid"),
            (Integer, "1.2E+11", "ambiguous"),
            (Text, "1,23457E+11", "ambiguous"),
            (Text, "#N/A", "invalid"),
            (Text, "007", "007"),
        ] {
            assert_eq!(first(of, column, &SpellingArgs::default()), expected, "{column}");
        }
    }

    #[test]
    fn a_time_needs_its_order_its_century_and_its_zone() {
        let time_zone = jiff::tz::TimeZone::get("Europe/Berlin").ok();
        let berlin = SpellingArgs { time_zone, ..SpellingArgs::default() };
        for (column, expected) in [
            ("2024-02-01 10:00:00.5+0530", "2024-02-01T04:30:00.5Z"),
            ("01.02.2024 9:30", "2024-02-01T08:30:00Z"),
            ("1/2/2024 12:30 AM|1/13/2024", "2024-01-01T23:30:00Z"),
            ("1/2/2024 1:00 pm UTC|13/1/2024", "2024-02-01T13:00:00Z"),
            ("July 4, 2024", "2024-07-03T22:00:00Z"),
            ("1/2/2024", "ambiguous"),
            ("31-Jan-24", "ambiguous"),
            ("45323", "ambiguous"),
            ("2024-10-27 02:30", "invalid"),
            ("2024-02-30", "invalid"),
        ] {
            assert_eq!(first(CellType::Time, column, &berlin), expected, "{column}");
        }
        assert_eq!(first(CellType::Time, "2024-02-01", &SpellingArgs::default()), "ambiguous");
    }
}
