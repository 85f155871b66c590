//! Bounds and cleans texts that come from guests and clients.

/// The beginning of a text, at most `bytes_max` long. Cuts between characters.
pub fn clip(text: &str, bytes_max: usize) -> &str {
    &text[..text.floor_char_boundary(bytes_max)]
}

/// Whether a character can end a line, drive a terminal, or turn the direction of text.
pub fn is_control(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{2028}' | '\u{2029}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// The beginning of a text, fit for logs and terminals: without control characters except line
/// ends.
pub fn printable(text: &str, bytes_max: usize) -> String {
    clip(text.trim(), bytes_max).chars().filter(|c| *c == '\n' || !is_control(*c)).collect()
}

/// Whether a name has 1 to `bytes_max` of the characters `A-Za-z0-9._-`.
pub fn is_plain_name(name: &str, bytes_max: usize) -> bool {
    let may_be = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    (1..=bytes_max).contains(&name.len()) && name.bytes().all(may_be)
}

/// Whether a name consists of identifiers of protobuf, with dots between them.
pub fn is_protobuf_name(name: &str) -> bool {
    name.split('.').all(|part| {
        part.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
            && part.bytes().next().is_some_and(|first| !first.is_ascii_digit())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_of_guests_cannot_drive_a_terminal() {
        assert_eq!(printable("\x1b[2Jgone\r\n\u{9b}31m\0\ttext ", 100), "[2Jgone\n31mtext");
        assert_eq!(printable("€€", 4), "€");
    }
}
