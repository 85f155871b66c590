//! The loops over the bytes of texts and forms, which would take an interpreter seconds for a large body.

use crate::convert::FromJs;
use crate::heap;
use crate::js::{Js, Value};

unsafe extern "C" {
    fn memmem(bytes: *const u8, count: usize, wanted: *const u8, wanted_count: usize) -> *const u8;
}

/// Null if the bytes are not UTF-8.
pub fn text_of([bytes]: &[Value; 1]) -> Js<Value> {
    // SAFETY: making a string runs no JavaScript.
    str::from_utf8(unsafe { bytes.as_bytes() }?).map_or(Ok(Value::NULL), Value::text)
}

pub fn lenient_text([bytes]: &[Value; 1]) -> Js<Value> {
    // SAFETY: as in `text_of`.
    lenient(unsafe { bytes.as_bytes() }?)
}

fn lenient(bytes: &[u8]) -> Js<Value> {
    // The strict check is several times as fast.
    match str::from_utf8(bytes) {
        Ok(text) => Value::text(text),
        Err(_) => Value::text(&String::from_utf8_lossy(bytes)),
    }
}

/// As `indexOf` of a string, in linear time.
pub fn index_of([bytes, wanted, from]: &[Value; 3]) -> Js<Value> {
    let from = u32::from_js(from)? as usize;
    // SAFETY: no JavaScript runs, and `memmem` returns null or a place in `rest`.
    unsafe {
        let bytes = bytes.as_bytes()?;
        let wanted = wanted.as_bytes()?;
        let rest = &bytes[from.min(bytes.len())..];
        let found = memmem(rest.as_ptr(), rest.len(), wanted.as_ptr(), wanted.len());
        let index = if found.is_null() { -1 } else { found.offset_from(bytes.as_ptr()) };
        Ok(Value::number(index as i32))
    }
}

/// The names and values of a text in the format application/x-www-form-urlencoded.
pub fn parse_form([text]: &[Value; 1]) -> Js<Value> {
    text.with_text(|text| {
        let pairs = Value::array(Vec::new())?;
        let mut buffer = Vec::new();
        let mut has_collected = false;
        let entries = text.split('&').filter(|entry| !entry.is_empty());
        for (index, entry) in (0..).zip(entries) {
            let (name, value) = entry.split_once('=').unwrap_or((entry, ""));
            let pair = vec![decoded(name, &mut buffer)?, decoded(value, &mut buffer)?];
            heap::collect_at_most_once(&mut has_collected);
            pairs.define_at(index, Value::array(pair)?)?;
        }
        Ok(pairs)
    })?
}

fn decoded(part: &str, buffer: &mut Vec<u8>) -> Js<Value> {
    buffer.clear();
    buffer.reserve(part.len());
    let mut rest = part.as_bytes();
    while let [first, after @ ..] = rest {
        rest = after;
        if *first == b'%'
            && let [high, low, after @ ..] = rest
            && let Some(high) = char::from(*high).to_digit(16)
            && let Some(low) = char::from(*low).to_digit(16)
        {
            buffer.push((high * 16 + low) as u8);
            rest = after;
        } else {
            buffer.push(if *first == b'+' { b' ' } else { *first });
        }
    }
    lenient(buffer)
}
