//! Bounds and cleans texts that come from guests and clients.

use std::borrow::Cow;

/// The beginning of a text, at most `bytes_max` long. Cuts between characters.
pub fn clip(text: &str, bytes_max: usize) -> &str {
    &text[..text.floor_char_boundary(bytes_max)]
}

/// Whether a character can end a line, drive a terminal, or turn the direction of text.
pub fn is_control(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{2028}' | '\u{2029}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
        || matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}')
}

/// The same JSON, with those control characters escaped that JSON allows in its strings.
pub fn printable_json(json: &str) -> Cow<'_, str> {
    let is_hidden = |c: char| c >= '\u{7f}' && is_control(c);
    if !json.contains(is_hidden) {
        return json.into();
    }
    let mut shown = String::with_capacity(json.len() + 8);
    for c in json.chars() {
        match is_hidden(c) {
            true => shown.push_str(&format!("\\u{:04x}", u32::from(c))),
            false => shown.push(c),
        }
    }
    shown.into()
}

/// A text as one argument of a command that people copy into a shell. It has no control characters.
pub fn shell_word(text: &str) -> Cow<'_, str> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"%+,-./:@_".contains(&byte);
    if !text.is_empty() && text.bytes().all(is_plain) {
        return text.into();
    }
    if !text.contains(is_control) {
        return format!("'{}'", text.replace('\'', r"'\''")).into();
    }
    // Octal, because shells do not agree on where a hexadecimal escape ends.
    let escaped = text.bytes().map(|byte| match is_plain(byte) {
        true => char::from(byte).to_string(),
        false => format!("\\{byte:03o}"),
    });
    format!("$'{}'", escaped.collect::<String>()).into()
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

/// In the largest unit that says it exactly: `90 s`, `7 d`.
pub fn duration(duration: std::time::Duration) -> String {
    let ms = duration.as_millis();
    let units = [("d", 86_400_000), ("h", 3_600_000), ("min", 60_000), ("s", 1_000)];
    let (unit, size) =
        units.into_iter().find(|(_, size)| ms.is_multiple_of(*size)).unwrap_or(("ms", 1));
    format!("{} {unit}", ms / size)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_of_guests_cannot_drive_a_terminal() {
        assert_eq!(printable("\x1b[2Jgone\r\n\u{9b}31m\0\ttext ", 100), "[2Jgone\n31mtext");
        assert_eq!(printable("€€", 4), "€");
    }

    #[test]
    fn json_has_its_control_characters_as_escapes() {
        let json = "{\n\"a\":\"é\u{7f}\u{9b}\u{202e}\u{2069}\"}";
        assert_eq!(printable_json(json), "{\n\"a\":\"é\\u007f\\u009b\\u202e\\u2069\"}");
    }

    #[test]
    fn a_shell_takes_a_word_for_the_text() {
        assert_eq!(shell_word("http://h:1/carts/ada"), "http://h:1/carts/ada");
        for text in
            ["", "a b", "it's", "$(id);`id`", "~", "*", "a\\", "!x", "é", "a\n1'\u{202e}b\\"]
        {
            let word = shell_word(text);
            assert!(!word.contains(is_control), "{word}");
            let script = format!("printf '[%s]' {word}");
            let said = std::process::Command::new("bash").args(["-c", &script]).output().unwrap();
            assert_eq!(String::from_utf8(said.stdout).unwrap(), format!("[{text}]"), "{word}");
        }
    }
}
