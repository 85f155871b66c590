//! Splits the source of a .proto, for what has to be done before protox reads it.

use std::ops::Range;

/// The places of all words, strings and signs. Comments and spaces are between them.
pub(crate) fn tokens(source: &[u8]) -> Vec<Range<usize>> {
    let is_word = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_';
    let (mut found, mut at) = (Vec::new(), 0);
    while let Some(rest @ [first, ..]) = source.get(at..) {
        let until = |end: &[u8]| {
            let place = rest[2..].windows(end.len()).position(|part| part == end);
            place.map_or(rest.len(), |place| place + 2 + end.len())
        };
        let (length, is_token) = match rest {
            [b'/', b'/', ..] => (until(if source.contains(&b'\n') { b"\n" } else { b"\r" }), false),
            [b'/', b'*', ..] => (until(b"*/"), false),
            [b'"' | b'\'', ..] => {
                let mut length = 1;
                while let Some(byte) = rest.get(length).filter(|byte| *byte != first) {
                    length += if *byte == b'\\' { 2 } else { 1 };
                }
                (rest.len().min(length + 1), true)
            }
            _ if is_word(first) => (rest.iter().take_while(|byte| is_word(byte)).count(), true),
            _ => (1, !first.is_ascii_whitespace()),
        };
        if is_token {
            found.push(at..at + length);
        }
        at += length;
    }
    found
}

/// Reads what is not UTF-8 in a comment as Latin-1. In a string it would change a value, so there it stays an error.
pub(crate) fn with_utf8_comments(source: &[u8]) -> Vec<u8> {
    let (mut result, mut at) = (Vec::with_capacity(source.len()), 0);
    let end = source.len()..source.len();
    for token in tokens(source).into_iter().chain([end]) {
        for chunk in source[at..token.start].utf8_chunks() {
            result.extend_from_slice(chunk.valid().as_bytes());
            result.extend(
                chunk.invalid().iter().copied().map(char::from).collect::<String>().bytes(),
            );
        }
        at = token.end;
        result.extend_from_slice(&source[token]);
    }
    result
}
