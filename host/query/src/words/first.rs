//! The words that release 69c1b509 stores. Its tables are written and searched by these rules until they are copied.

use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::is_combining_mark;

use crate::limits::VIEW_WORD_BYTES_MAX;

/// Runs of letters and digits, in lower case and without accents. In scripts without spaces, each character is a word.
pub(super) fn words_of(text: &str) -> Vec<String> {
    let is_accent = |it: &char| ('\u{300}'..='\u{36f}').contains(it);
    let plain = text.nfkd().flat_map(char::to_lowercase).filter(|it| !is_accent(it)).nfc();
    let mut words = vec![String::new()];
    for character in plain {
        let is_part = character.is_alphanumeric() || is_combining_mark(character);
        let is_alone = is_part && is_written_without_spaces(character);
        if is_alone {
            words.extend([character.to_string(), String::new()]);
        } else if let Some(word) = words.last_mut().filter(|_| is_part) {
            match character {
                _ if word.len() >= VIEW_WORD_BYTES_MAX => {}
                'ß' => word.push_str("ss"),
                'ς' => word.push('σ'),
                other => word.push(other),
            }
        } else if words.last().is_some_and(|word| !word.is_empty()) {
            words.push(String::new());
        }
    }
    words.retain(|word| !word.is_empty());
    words
}

/// Thai and Lao, Myanmar, Khmer, kana, and Chinese characters.
fn is_written_without_spaces(character: char) -> bool {
    matches!(
        character,
        '\u{e00}'..='\u{eff}'
            | '\u{1000}'..='\u{109f}'
            | '\u{1780}'..='\u{17ff}'
            | '\u{3040}'..='\u{30ff}'
            | '\u{3400}'..='\u{9fff}'
            | '\u{20000}'..='\u{3ffff}'
    )
}
