//! Language tags, and the boundaries of graphemes, words and sentences.

use icu_locale::{Locale, LocaleCanonicalizer, LocaleExpander};
use icu_segmenter::options::{SentenceBreakOptions, WordBreakOptions};
use icu_segmenter::{GraphemeClusterSegmenter, SentenceSegmenter, WordSegmenter};

stead_library::export!(handle);

fn handle(operation: &str, arguments: &[&[u8]]) -> Result<Vec<u8>, String> {
    let Some((tag, more)) = arguments.split_first() else {
        return Err(format!("{operation} needs a locale"));
    };
    let mut locale = Locale::try_from_utf8(tag)
        .map_err(|_| format!("\"{}\" is no valid locale", String::from_utf8_lossy(tag)))?;
    match (operation, more) {
        ("canonicalize", []) => LocaleCanonicalizer::new_extended().canonicalize(&mut locale),
        ("maximize", []) => LocaleExpander::new_extended().maximize(&mut locale.id),
        ("minimize", []) => LocaleExpander::new_extended().minimize(&mut locale.id),
        (_, [text]) => return segments(operation, &locale, &String::from_utf8_lossy(text)),
        _ => return Err(format!("there is no operation {operation}")),
    };
    Ok(locale.to_string().into_bytes())
}

/// For each segment four bytes: twice its end in UTF-16, plus one if it is like a word.
fn segments(granularity: &str, locale: &Locale, text: &str) -> Result<Vec<u8>, String> {
    let text: Vec<u16> = text.encode_utf16().collect();
    let no_rules = |_| format!("there are no rules for the {granularity}s of {locale}");
    let ends: Vec<(usize, bool)> = match granularity {
        "grapheme" => {
            GraphemeClusterSegmenter::new().segment_utf16(&text).map(|end| (end, false)).collect()
        }
        "word" => {
            let mut options = WordBreakOptions::default();
            options.content_locale = Some(&locale.id);
            let segmenter =
                WordSegmenter::try_new_for_non_complex_scripts(options).map_err(no_rules)?;
            let ends = segmenter.as_borrowed().segment_utf16(&text).iter_with_word_type();
            ends.map(|(end, kind)| (end, kind.is_word_like())).collect()
        }
        _ => {
            let mut options = SentenceBreakOptions::default();
            options.content_locale = Some(&locale.id);
            let segmenter = SentenceSegmenter::try_new(options).map_err(no_rules)?;
            segmenter.as_borrowed().segment_utf16(&text).map(|end| (end, false)).collect()
        }
    };
    let ends = ends.into_iter().filter(|(end, _)| *end > 0);
    Ok(ends
        .flat_map(|(end, is_word)| ((end as u32) << 1 | u32::from(is_word)).to_le_bytes())
        .collect())
}
