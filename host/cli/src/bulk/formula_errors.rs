//! The texts that a spreadsheet saves in place of a value that it could not compute.

/// These have the shape of any tag, so only their words tell.
const PLAIN_NAMES: &str =
    "NV YOK SAKNAS HIÁNYZIK PUUTTUU NEDOSTUPNÝ NEDOSTUPNÉ NENÍ_K_DISPOZICI GETTING_DATA FMT";
/// LibreOffice's `Err:502` has the shape of an id such as `Room:502`.
const CODE_WORDS: &str = "Err Erro Error Fehler Fout Fel Feil Fejl Virhe Chyba Błąd Hiba Hata Ошибка エラー 错误 錯誤 오류";

pub fn is_error(text: &str) -> bool {
    if let Some(name) = text.strip_prefix('#') {
        return is_error_name(name);
    }
    let Some((word, code)) = text.split_once([':', '：']) else { return false };
    matches!(code.trim().parse(), Ok(500..600_u16)) && is_among(CODE_WORDS, word.trim())
}

/// In every language, the name has capitals and a sign, as in `#¡REF!`, `#NOM ?` and `#Н/Д`.
fn is_error_name(name: &str) -> bool {
    let is_overflow = name.len() > 1 && name.bytes().all(|sign| sign == b'#');
    let begins_with_letter = name.trim_start_matches(['¡', '¿']).starts_with(char::is_alphabetic);
    let has_capitals = begins_with_letter && !name.contains(char::is_lowercase);
    let has_sign = name.ends_with(['!', '?', '！', '？']) || name.chars().nth(1) == Some('/');
    is_overflow || has_capitals && has_sign || is_among(PLAIN_NAMES, name)
}

fn is_among(words: &str, word: &str) -> bool {
    words.split(' ').any(|known| known == word)
}
