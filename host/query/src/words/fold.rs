//! Removes from a text what a search ignores: case, accents, variant forms and invisible characters.

use icu_properties::props::{
    DefaultIgnorableCodePoint, ExtendedPictographic, GeneralCategory, GeneralCategoryGroup,
    LineBreak, Radical, Script,
};
use icu_properties::{CodePointMapData, CodePointSetData};
use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::is_combining_mark;

/// Divides a word into parts, without ending it.
pub(super) const JOINT: char = '_';
const ZERO_WIDTH_SPACE: char = '\u{200b}';
const ZERO_WIDTH_NON_JOINER: char = '\u{200c}';
const IOTA_BELOW: char = '\u{345}';
const TATWEEL: char = '\u{640}';

/// `joint` goes where people may or may not see the end of a word, as in `CO₂` and `note¹`.
pub(super) fn folded(text: &str, joint: Option<char>) -> String {
    if text.is_ascii() {
        return text.to_ascii_lowercase();
    }
    let mut base = ' ';
    let counts = |character: &char| {
        if is_combining_mark(*character) {
            return is_spelling(*character, base);
        }
        if *character != TATWEEL {
            base = *character;
        }
        *character != TATWEEL
    };
    let separated = separated(text, joint);
    let lower = separated.nfkd().filter(counts).flat_map(char::to_lowercase);
    // The way over capitals unites ß with ss, ς with σ, and ı with i.
    lower.flat_map(char::to_uppercase).flat_map(char::to_lowercase).map(usual_form).nfc().collect()
}

/// Greek writes an iota below a vowel, but beside it in capitals: ᾠδή, ὨΙΔΉ. None if the text has no iota below.
pub(super) fn with_iotas_beside(text: &str) -> Option<String> {
    if text.is_ascii() || !text.nfd().any(|character| character == IOTA_BELOW) {
        return None;
    }
    Some(text.nfd().collect::<String>().replace(IOTA_BELOW, "ι"))
}

/// Sets symbols apart before they are decomposed into letters and digits, as ™ and ½ are.
fn separated(text: &str, joint: Option<char>) -> String {
    let (mut all, mut base) = (String::with_capacity(text.len()), ' ');
    for character in text.chars() {
        let category = CodePointMapData::<GeneralCategory>::new().get(character);
        match character {
            _ if character.is_ascii() => all.push(character),
            ZERO_WIDTH_SPACE if !is_written_without_spaces(base) => all.push(' '),
            ZERO_WIDTH_NON_JOINER if script_of(base) == Script::Arabic => all.extend(joint),
            _ if CodePointSetData::new::<DefaultIgnorableCodePoint>().contains(character) => {}
            '¹' | '²' | '³' | '⁰' | '⁴'..='⁹' | '₀'..='₉' if !base.is_ascii_digit() => {
                all.extend(joint.into_iter().chain([character]).chain(joint));
            }
            _ if is_symbol(character, category) => all.extend([' ', character, ' ']),
            _ => all.push(character),
        }
        if !is_combining_mark(character) && category != GeneralCategory::Format {
            base = character;
        }
    }
    all
}

/// Circled letters and Chinese radicals are symbols to Unicode, but stand for the letters of words.
fn is_symbol(character: char, category: GeneralCategory) -> bool {
    matches!(category, GeneralCategory::OtherNumber | GeneralCategory::EnclosingMark)
        || CodePointSetData::new::<ExtendedPictographic>().contains(character)
        || GeneralCategoryGroup::Symbol.contains(category)
            && !character.is_alphabetic()
            && !CodePointSetData::new::<Radical>().contains(character)
}

/// Whether a mark makes another word, as the vowels of Thai and Devanagari and the voicing of kana do.
fn is_spelling(mark: char, base: char) -> bool {
    const WITH_OPTIONAL_MARKS: [Script; 7] = [
        Script::Common,
        Script::Latin,
        Script::Greek,
        Script::Cyrillic,
        Script::Arabic,
        Script::Hebrew,
        Script::Syriac,
    ];
    base.is_alphabetic()
        && !('\u{300}'..='\u{36f}').contains(&mark)
        && !WITH_OPTIONAL_MARKS.contains(&script_of(base))
}

/// Keyboards differ in these, and Unicode does not decompose them.
fn usual_form(character: char) -> char {
    match character {
        // Apostrophes that count as letters.
        '\u{2bb}' | '\u{2bc}' => '\'',
        // Alef with wasla, the Persian kaf, and the forms of yeh without dots.
        '\u{671}' => '\u{627}',
        '\u{6a9}' => '\u{643}',
        '\u{649}' | '\u{6cc}' => '\u{64a}',
        other => other,
    }
}

/// The letters of Chinese, Japanese, Thai, Lao, Khmer, Myanmar and the like.
pub(super) fn is_written_without_spaces(character: char) -> bool {
    !character.is_ascii()
        && character.is_alphabetic()
        && !is_combining_mark(character)
        && ([Script::Han, Script::Hiragana, Script::Katakana].contains(&script_of(character))
            || [
                LineBreak::ComplexContext,
                LineBreak::Ideographic,
                LineBreak::ConditionalJapaneseStarter,
            ]
            .contains(&CodePointMapData::<LineBreak>::new().get(character)))
}

fn script_of(character: char) -> Script {
    CodePointMapData::<Script>::new().get(character)
}
