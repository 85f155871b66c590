//! Values as PostgreSQL and MySQL export them.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::bulk::numbers::is_digits;

/// Null in the text format of both databases.
pub const NULL_ESCAPE: &str = r"\N";

/// Resolves the escapes of the text format. None if the text has one that neither database writes.
pub fn unescaped(text: &str) -> Option<String> {
    let mut plain = String::with_capacity(text.len());
    let mut signs = text.chars();
    while let Some(sign) = signs.next() {
        if sign != '\\' {
            plain.push(sign);
            continue;
        }
        plain.push(match signs.next()? {
            '0' => '\0',
            'b' => '\u{8}',
            'f' => '\u{c}',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'v' => '\u{b}',
            itself @ ('\\' | '"' | ',' | ';' | '|' | '\t' | '\r' | '\n') => itself,
            _ => return None,
        });
    }
    Some(plain)
}

/// Whether a backslash escapes the character after the text.
pub fn ends_in_escape(text: &str) -> bool {
    (text.len() - text.trim_end_matches('\\').len()) % 2 == 1
}

/// The items of an array such as `{a,"b c"}`. None if it is malformed, or holds a null or another array.
pub fn array(text: &str) -> Option<Vec<String>> {
    let mut rest = text.strip_prefix('{')?.strip_suffix('}')?.trim_ascii();
    let mut items = Vec::new();
    while !rest.is_empty() {
        if !items.is_empty() {
            rest = rest.strip_prefix(',')?.trim_ascii_start();
        }
        let (item, after) = match rest.strip_prefix('"') {
            Some(quoted) => quoted_item(quoted)?,
            None => bare_item(rest)?,
        };
        items.push(item);
        rest = after.trim_ascii_start();
    }
    Some(items)
}

fn quoted_item(text: &str) -> Option<(String, &str)> {
    let mut item = String::new();
    let mut signs = text.chars();
    loop {
        match signs.next()? {
            '"' => return Some((item, signs.as_str())),
            '\\' => item.push(signs.next()?),
            sign => item.push(sign),
        }
    }
}

fn bare_item(text: &str) -> Option<(String, &str)> {
    let (item, rest) = text.split_at(text.find(',').unwrap_or(text.len()));
    let item = item.trim_ascii_end();
    if item.is_empty() || item.eq_ignore_ascii_case("null") || item.contains(['{', '}', '"', '\\'])
    {
        return None;
    }
    Some((item.into(), rest))
}

pub fn base64_of_hex(digits: &str) -> Option<String> {
    let digit = |sign: &u8| char::from(*sign).to_digit(16);
    let byte = |pair: &[u8]| Some((digit(pair.first()?)? * 16 + digit(pair.get(1)?)?) as u8);
    let bytes: Option<Vec<u8>> = digits.as_bytes().chunks(2).map(byte).collect();
    Some(STANDARD.encode(bytes?))
}

/// Protobuf's form of an interval such as `1 day 02:03:04.5`. Months have no fixed length, so they give None.
pub fn duration(text: &str) -> Option<String> {
    let (days, clock) = match text.split(' ').collect::<Vec<_>>()[..] {
        [clock] => ("0", clock),
        [days, "day" | "days"] => (days, "0:0:0"),
        [days, "day" | "days", clock] => (days, clock),
        _ => return None,
    };
    let sign = if clock.starts_with('-') { "-" } else { "" };
    let parts: Vec<_> = clock.strip_prefix(['-', '+']).unwrap_or(clock).split(':').collect();
    let [hours, minutes, seconds] = parts[..] else { return None };
    if !is_digits(hours) || !is_digits(minutes) {
        return None;
    }
    let clock: jiff::SignedDuration =
        format!("{sign}PT{hours}H{minutes}M{seconds}S").parse().ok()?;
    let days = jiff::SignedDuration::from_hours(24).checked_mul(days.parse().ok()?)?;
    let sum = days.checked_add(clock)?;
    let sign = if sum.is_negative() { "-" } else { "" };
    let length = sum.unsigned_abs();
    Some(format!("{sign}{}.{:09}s", length.as_secs(), length.subsec_nanos()))
}
