use super::*;

fn finds(text: &str, search: &str) -> bool {
    let StoredWords { words, compounds } = WordRules::Unicode.stored(text);
    let wanted = WordRules::Unicode.searched(search);
    let has = |(word, is_prefix): &(String, bool)| {
        words.union(&compounds).any(|it| it == word || *is_prefix && it.starts_with(word))
    };
    !wanted.is_empty() && wanted.iter().all(has)
}

/// Each text with the searches that find it, and those that do not.
fn check(cases: &[(&str, &str, &str)]) {
    for (text, hits, misses) in cases {
        for search in hits.split_whitespace().chain([*text]) {
            assert!(finds(text, search), "{search} does not find {text}");
        }
        for search in misses.split_whitespace() {
            assert!(!finds(text, search), "{search} finds {text}");
        }
    }
}

#[test]
fn case_accents_and_optional_marks_are_ignored() {
    check(&[
        ("Crème BRÛLÉE, Straße-12!", "creme brulee STRASSE STRAẞE 12 cre*", "cre *"),
        ("e\u{301}tui ﬁn ΟΔΟΣ Ёлка ＡＢＣ", "étui fin οδός елка abc", ""),
        ("τῇ ᾠδῇ", "ωδη ὨΙΔΗ͂Ι ωιδηι τηι", "ωδι"),
        ("İzmir ISPARTA", "izmir ısparta", ""),
        ("كِتَاب أسود جمـــيل", "كتاب کتاب اسود جميل", "كتب"),
        ("סֵפֶר צה״ל", "ספר צהל", ""),
        ("tea\u{ad}pot \u{200f}one\u{200b}two", "teapot one two", "tea onetwo"),
        ("می\u{200c}روم", "میروم روم", ""),
    ]);
}

#[test]
fn marks_that_make_another_word_count() {
    check(&[
        ("काम हिन्दी", "काम हि*", "कम हनद"),
        ("ข้าว แม่ น้ำ", "ข้าว แม* น้ำ", "ขาว ข่าว แม นำ"),
        ("パン ｶﾞｽ", "ハ\u{309a}ン ガス", "ハン バン カス"),
        ("한국 사람", "한국 한*", "하*"),
    ]);
}

#[test]
fn symbols_and_punctuation_hide_no_word_and_make_none() {
    check(&[
        ("Boilo™ №5 1½ 10²", "boilo 5 1 10", "boilotm 11 102"),
        ("❤\u{fe0f}Summer ℹ\u{fe0f}info 1\u{fe0f}\u{20e3}step👍🏽ok", "summer info step ok", "❤"),
        ("H₂O note¹ m2", "h2o note m²", ""),
        ("l’été don't U.S.A. ada@mail.example.com a_b", "ete dont don’t usa example.com b", ""),
        ("1.55 litres", "1,55 1.5* 55", "55.1 155"),
    ]);
}

#[test]
fn characters_of_scripts_without_spaces_must_be_adjacent() {
    check(&[
        ("อาหาร\u{200b}แมว", "แมว อาหารแมว", ""),
        ("มะนาวแป้น", "มะนาว", "แมว"),
        ("スイカとコーヒー", "スイカ コーヒー カと", "イス ヒーコー"),
        ("海上风电 上，海", "海 电 风电 风电,海上", "上海"),
        ("東京と京都の人々", "京都 人々", "東京都"),
        ("old茶壶3 ⽇本", "old 茶壶 3 日本", ""),
        ("一二三四五六七八九十百千万亿", "二三四五六七八九十百千万", "一二三四五六七八九十千"),
    ]);
}

#[test]
fn every_word_fits_into_an_index() {
    let marked = format!("ก{}", "\u{e48}".repeat(500)).repeat(20);
    let text = format!("{marked} {} {1}.{1}", "é'".repeat(5_000), "1".repeat(5_000));
    let StoredWords { words, compounds } = WordRules::Unicode.stored(&text);
    assert!(words.union(&compounds).all(|it| it.len() < crate::limits::VIEW_VALUE_BYTES_MAX));
}

#[test]
fn the_first_rules_stay_as_they_were_released() {
    let words = first::words_of("Crème Straße-12 Boilo™ ΟΔΟΣ old茶壶 हिन्दी");
    assert_eq!(words, ["creme", "strasse", "12", "boilotm", "οδοσ", "old", "茶", "壶", "हिन्दी"]);
}

#[test]
fn a_star_makes_the_word_before_it_a_prefix() {
    for rules in [WordRules::First, WordRules::Unicode] {
        let found = rules.searched("old ket* * x");
        assert_eq!(found, [("ket".into(), true), ("old".into(), false), ("x".into(), false)]);
    }
}
