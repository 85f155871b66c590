//! Tells the copies that editors, merges and people leave beside a file. They may have a server's code or old secrets.

use super::listeners;
use super::script_tokens::tokens;
use super::server_signs::{ending, is_script, is_server_code};

const CERTAIN_ENDINGS: &[&str] = &["bak", "orig", "rej", "swp", "swo"];
const POSSIBLE_ENDINGS: &[&str] =
    &["backup", "bk", "bkp", "copy", "mine", "new", "old", "save", "temp", "tmp"];
const POSSIBLE_MARKS: &[&str] = &[
    "_BACKUP_",
    "_BASE_",
    "_LOCAL_",
    "_REMOTE_",
    "___jb_",
    "~HEAD",
    " copy.",
    " - Copy",
    "conflicted copy",
    ".sync-conflict-",
    ".bak.",
    ".old.",
    ".orig.",
];

pub fn is_certain(path: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or(path);
    name.ends_with('~')
        || (name.starts_with('#') && name.ends_with('#'))
        || CERTAIN_ENDINGS.contains(&ending(name).as_str())
}

/// `text` is empty for a compressed file, such as a picture.
pub fn is_possible(path: &str, text: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or(path);
    is_certain(name)
        || POSSIBLE_ENDINGS.contains(&ending(name).as_str())
        || (!text.is_empty() && POSSIBLE_MARKS.iter().any(|&mark| name.contains(mark)))
        || is_renamed_server(name, text)
}

/// Anything may follow the true ending, as in `worker.js.r12` or `worker.js-monday`.
fn is_renamed_server(name: &str, text: &str) -> bool {
    let last = ending(name);
    if is_script(&last) || matches!(last.as_str(), "html" | "htm" | "md" | "map") {
        return false;
    }
    let Some((_, endings)) = name.split_once('.') else { return false };
    endings.split(|sign: char| !sign.is_ascii_alphabetic()).any(|inner| {
        is_server_code(inner, text)
            || (is_script(inner) && listeners::side(&tokens(text)).is_some())
    })
}
