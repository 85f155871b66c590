//! WordPiece, the tokenizer of uncased BERT models.
//!
//! The crate rten-text has one too, but treats Chinese, control characters and unknown words differently from the
//! tokenizer that the model was trained with.

use std::collections::HashMap;
use std::sync::LazyLock;

use unicode_categories::UnicodeCategories;
use unicode_normalization::UnicodeNormalization;

/// A longer word counts as unknown.
const WORD_CHARACTERS_MAX: usize = 100;

/// The id of a piece is the number of its line. A piece that continues a word begins with `##`.
static VOCABULARY: LazyLock<HashMap<&str, i32>> =
    LazyLock::new(|| include_str!("../model/vocabulary.txt").lines().zip(0..).collect());

/// Splits a text into pieces of words, and returns their ids.
pub fn pieces(text: &str) -> Vec<i32> {
    let mut ids = Vec::new();
    for word in normalized(text).split_whitespace() {
        match pieces_of_word(word) {
            Some(pieces) => ids.extend(pieces),
            None => ids.push(unknown()),
        }
    }
    ids
}

pub fn unknown() -> i32 {
    VOCABULARY["[UNK]"]
}

/// Adds the tokens that the model expects around a text.
pub fn enclosed(pieces: &[i32]) -> Vec<i32> {
    [&[VOCABULARY["[CLS]"]], pieces, &[VOCABULARY["[SEP]"]]].concat()
}

/// The text in lower case, without accents and invisible characters, and with spaces between all words.
fn normalized(text: &str) -> String {
    let mut normal = String::new();
    for character in text.nfd().flat_map(char::to_lowercase) {
        let is_invisible = character.is_other() && !matches!(character, '\t' | '\n' | '\r');
        if is_invisible
            || character.is_mark_nonspacing()
            || character == char::REPLACEMENT_CHARACTER
        {
            continue;
        }
        if character.is_ascii_punctuation() || character.is_punctuation() || is_han(character) {
            normal.extend([' ', character, ' ']);
        } else {
            normal.push(character);
        }
    }
    normal
}

fn is_han(character: char) -> bool {
    matches!(u32::from(character), 0x3400..=0x4DBF | 0x4E00..=0x9FFF | 0xF900..=0xFAFF | 0x2_0000..=0x2_FA1F)
}

/// Takes the longest known piece again and again. Fails if a part of the word is in no piece.
fn pieces_of_word(word: &str) -> Option<Vec<i32>> {
    if word.chars().count() > WORD_CHARACTERS_MAX {
        return None;
    }
    let mut ids = Vec::new();
    let mut rest = word;
    while !rest.is_empty() {
        let prefix = if ids.is_empty() { "" } else { "##" };
        let mut piece = format!("{prefix}{rest}");
        while !VOCABULARY.contains_key(piece.as_str()) {
            piece.pop();
            if piece == prefix {
                return None;
            }
        }
        ids.push(VOCABULARY[piece.as_str()]);
        rest = &rest[piece.len() - prefix.len()..];
    }
    Some(ids)
}
