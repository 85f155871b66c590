//! Compares strings. The operation is the collator, such as `de-u-co-phonebk-kf-false-kn-true base shifted`.

use std::cell::RefCell;
use std::collections::BTreeMap;

use icu_collator::CollatorBorrowed;
use icu_collator::options::{AlternateHandling, CaseLevel, CollatorOptions, Strength};
use icu_locale_core::Locale;

stead_library::export!(handle);

thread_local! {
    static COLLATORS: RefCell<BTreeMap<String, CollatorBorrowed<'static>>> = const { RefCell::new(BTreeMap::new()) };
}

/// One byte: 0 if the left string comes first, 1 if they are equal, 2 otherwise.
fn handle(settings: &str, arguments: &[&[u8]]) -> Result<Vec<u8>, String> {
    let [left, right] = arguments else { return Err("a collator compares two strings".into()) };
    COLLATORS.with_borrow_mut(|collators| {
        if !collators.contains_key(settings) {
            let made =
                collator(settings).ok_or_else(|| format!("there is no collator {settings}"))?;
            collators.insert(settings.into(), made);
        }
        Ok(vec![(collators[settings].compare_utf8(left, right) as i8 + 1) as u8])
    })
}

fn collator(settings: &str) -> Option<CollatorBorrowed<'static>> {
    let mut words = settings.split(' ');
    let locale = Locale::try_from_str(words.next()?).ok()?;
    let (strength, case_level) = match words.next()? {
        "base" => (Strength::Primary, CaseLevel::Off),
        "accent" => (Strength::Secondary, CaseLevel::Off),
        "case" => (Strength::Primary, CaseLevel::On),
        _ => (Strength::Tertiary, CaseLevel::Off),
    };
    let mut options = CollatorOptions::default();
    options.strength = Some(strength);
    options.case_level = Some(case_level);
    options.alternate_handling = Some(match words.next()? {
        "shifted" => AlternateHandling::Shifted,
        _ => AlternateHandling::NonIgnorable,
    });
    CollatorBorrowed::try_new(locale.into(), options).ok()
}
