//! The words of a text, for searches. The host finds them, because the databases would not agree.
//!
//! Scripts without spaces have no words to find without a dictionary. So a text stores a phrase for each of their characters,
//! with those that follow it, and a search looks for the beginnings of phrases.

mod first;
mod fold;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use unicode_normalization::char::is_combining_mark;
use unicode_segmentation::UnicodeSegmentation;

use crate::limits::{VIEW_PHRASE_CHARACTERS_MAX, VIEW_WORD_BYTES_MAX};
use fold::{JOINT, folded, is_written_without_spaces, with_iotas_beside};

/// Follows each character of a phrase, so that one without a mark is no prefix of one with it.
const CHARACTER_END: char = ' ';

/// Stored. Rules that give a text other words need a new number, which has tables copied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum WordRules {
    First = 0,
    Unicode = 1,
}

#[derive(Default)]
pub(crate) struct StoredWords {
    pub words: BTreeSet<String>,
    /// Phrases, and words that are made of several. They do not count towards the limit.
    pub compounds: BTreeSet<String>,
}

impl WordRules {
    pub(crate) fn stored(self, text: &str) -> StoredWords {
        let mut stored = StoredWords::default();
        if self == Self::First {
            stored.words.extend(first::words_of(text));
            return stored;
        }
        for segment in segments(&folded(text, Some(JOINT))) {
            match segment {
                TextSegment::Word(word) if word.chars().all(is_in_word) => {
                    stored.words.insert(clipped(word).into());
                }
                TextSegment::Word(word) => {
                    stored.words.extend(parts(word).map(Into::into));
                    let numbers: Vec<_> =
                        linked_parts(word).filter(|it| it.contains('.')).collect();
                    if numbers.is_empty() {
                        stored.compounds.insert(clipped(&parts(word).collect::<String>()).into());
                    }
                    stored.compounds.extend(numbers);
                }
                TextSegment::Characters(all) => {
                    stored.compounds.extend((0..all.len()).map(|at| phrase(&all[at..])));
                }
            }
        }
        // A row that lacks these is still found by all its other words, so they need no new number of the rules.
        if let Some(spelt_out) = with_iotas_beside(text) {
            let other = self.stored(&spelt_out);
            stored.compounds.extend(other.words.difference(&stored.words).cloned());
            stored.compounds.extend(other.compounds);
        }
        stored
    }

    /// What a row must have stored to match a search, each with whether it is only the beginning, as in `ket*`.
    pub(crate) fn searched(self, search: &str) -> Vec<(String, bool)> {
        let mut found = Vec::new();
        for part in search.split_inclusive('*') {
            let mut words = match self {
                Self::First => first::words_of(part).into_iter().map(|it| (it, false)).collect(),
                Self::Unicode => wanted(part),
            };
            if part.strip_suffix('*').is_some_and(|it| !it.ends_with(char::is_whitespace))
                && let Some((last, is_prefix)) = words.last_mut()
            {
                last.truncate(last.trim_end_matches(CHARACTER_END).len());
                *is_prefix = true;
            }
            found.extend(words);
        }
        found.sort();
        found.dedup();
        found
    }
}

fn wanted(search: &str) -> Vec<(String, bool)> {
    let mut found = Vec::new();
    for segment in segments(&folded(search, None)) {
        match segment {
            TextSegment::Word(word) => found.extend(linked_parts(word).map(|it| (it, false))),
            TextSegment::Characters(all) => {
                // A longer search is made of phrases that overlap by half.
                let last = all.len().saturating_sub(VIEW_PHRASE_CHARACTERS_MAX);
                let starts = (0..last).step_by(VIEW_PHRASE_CHARACTERS_MAX / 2).chain([last]);
                found.extend(starts.map(|at| (phrase(&all[at..]), true)));
            }
        }
    }
    found
}

enum TextSegment<'t> {
    /// As Unicode's Annex 29 finds it, so it may have punctuation inside: `don't`, `3.14`.
    Word(&'t str),
    /// Adjacent ones in scripts without spaces, each with its marks.
    Characters(Vec<&'t str>),
}

fn segments(mut rest: &str) -> Vec<TextSegment<'_>> {
    let mut found = Vec::new();
    while !rest.is_empty() {
        let spaced;
        (spaced, rest) = rest.split_at(rest.find(is_written_without_spaces).unwrap_or(rest.len()));
        found.extend(spaced.unicode_words().map(TextSegment::Word));
        let mut characters = Vec::new();
        while let Some(after) = rest.strip_prefix(is_written_without_spaces) {
            let after = after.trim_start_matches(is_combining_mark);
            characters.push(&rest[..rest.len() - after.len()]);
            rest = after;
        }
        if !characters.is_empty() {
            found.push(TextSegment::Characters(characters));
        }
    }
    found
}

fn is_in_word(character: char) -> bool {
    character.is_alphanumeric() || is_combining_mark(character)
}

/// People search `l'été` by `été`, and an address by its domain.
fn parts(word: &str) -> impl Iterator<Item = &str> {
    word.split(|it| !is_in_word(it)).filter(|it| !it.is_empty()).map(clipped)
}

/// The parts of a word. One that continues a number has the part before it too, so that `1.5` does not find `5.1`.
fn linked_parts(word: &str) -> impl Iterator<Item = String> {
    word.split(JOINT).flat_map(|piece| {
        let before = [""].into_iter().chain(parts(piece));
        before.zip(parts(piece)).map(|(before, part)| {
            match before.ends_with(char::is_numeric) && part.starts_with(char::is_numeric) {
                true => format!("{before}.{part}"),
                false => part.into(),
            }
        })
    })
}

fn phrase(characters: &[&str]) -> String {
    let first = characters.iter().take(VIEW_PHRASE_CHARACTERS_MAX);
    first.flat_map(|it| clipped(it).chars().chain([CHARACTER_END])).collect()
}

fn clipped(word: &str) -> &str {
    &word[..word.ceil_char_boundary(VIEW_WORD_BYTES_MAX)]
}
