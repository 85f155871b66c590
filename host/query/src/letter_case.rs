//! `lower` and `upper` in both databases, by Unicode's mappings of one letter to one. PostgreSQL's own functions use these
//! only in some locales.

use std::ops::RangeInclusive;
use std::sync::LazyLock;

/// `translate` searches its list for each character, so text without these gets a short list: Latin, Greek and Cyrillic.
const RARE: [RangeInclusive<char>; 7] = [
    '\u{180}'..='\u{385}',
    '\u{3cf}'..='\u{3ff}',
    '\u{460}'..='\u{1fff}',
    '\u{2100}'..='\u{2dff}',
    '\u{a640}'..='\u{abff}',
    '\u{ff21}'..='\u{ff5a}',
    '\u{10000}'..=LAST_LETTER,
];
/// No later character has a case.
const LAST_LETTER: char = '\u{1efff}';

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LetterCase {
    Lower,
    Upper,
}

/// The letters that a function changes, as PostgreSQL needs them.
pub(crate) struct LetterChanges {
    /// The lists for `translate`, without ASCII.
    pub common: [String; 2],
    pub all: [String; 2],
    /// A regular expression that finds the letters which `common` lacks.
    pub rare: String,
    /// An object of JSON, with UTF-8 in hexadecimal digits.
    pub by_bytes: String,
}

impl LetterCase {
    pub(crate) fn name(self) -> &'static str {
        ["lower", "upper"][self as usize]
    }

    pub fn apply(self, text: &str) -> String {
        text.chars().map(|letter| self.of(letter)).collect()
    }

    /// Rust has only the full mappings, which may give several letters.
    fn of(self, letter: char) -> char {
        let changed = match (self, u32::from(letter)) {
            (Self::Lower, _) => letter.to_lowercase().next(),
            // Greek letters with an iota below them have capitals of their own.
            (_, code @ 0x1f80..=0x1faf) => char::from_u32(code | 8),
            (_, code @ (0x1fb3 | 0x1fc3 | 0x1ff3)) => char::from_u32(code + 9),
            _ => {
                let mut capitals = letter.to_uppercase();
                capitals.next().filter(|_| capitals.next().is_none())
            }
        };
        changed.unwrap_or(letter)
    }

    pub(crate) fn changes(self) -> &'static LetterChanges {
        static CHANGES: [LazyLock<LetterChanges>; 2] = [
            LazyLock::new(|| LetterChanges::of(LetterCase::Lower)),
            LazyLock::new(|| LetterChanges::of(LetterCase::Upper)),
        ];
        &CHANGES[self as usize]
    }
}

impl LetterChanges {
    fn of(case: LetterCase) -> Self {
        let letters: String = ('A'..=LAST_LETTER).filter(|it| case.of(*it) != *it).collect();
        let all = letters.replace(|it: char| it.is_ascii(), "");
        let common = all.replace(|it: char| RARE.iter().any(|range| range.contains(&it)), "");
        let hex =
            |it: char| it.to_string().bytes().fold(0, |all, byte| (all << 8) | u32::from(byte));
        let pair = |it: char| format!(r#""{:x}":"{:x}""#, hex(it), hex(case.of(it)));
        Self {
            common: [common.clone(), case.apply(&common)],
            all: [all.clone(), case.apply(&all)],
            rare: format!("[{}]", RARE.map(|it| format!("{}-{}", it.start(), it.end())).concat()),
            by_bytes: format!("{{{}}}", letters.chars().map(pair).collect::<Vec<_>>().join(",")),
        }
    }
}
