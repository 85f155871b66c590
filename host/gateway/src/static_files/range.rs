//! The header `range`.

use std::ops::Range;

/// The bytes of a file that the header asks for; an empty range if the file has none of them.
///
/// None if the whole file is to be sent. A server may ignore the header, and this one does so for several ranges,
/// because overlapping ones would multiply the response.
pub fn within(header: &str, length: usize) -> Option<Range<usize>> {
    let (unit, range) = header.split_once('=')?;
    if !unit.eq_ignore_ascii_case("bytes") || length == 0 {
        return None;
    }
    match range.trim().split_once('-')? {
        ("", count) => Some(length.saturating_sub(position(count)?)..length),
        (first, "") => Some(position(first)?..length),
        (first, last) => {
            let (first, last) = (position(first)?, position(last)?);
            (first <= last).then(|| first..length.min(last.saturating_add(1)))
        }
    }
}

fn position(digits: &str) -> Option<usize> {
    let is_number = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    is_number.then(|| digits.parse().unwrap_or(usize::MAX))
}
