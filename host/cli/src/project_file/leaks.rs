//! Recognises the usual secrets, so that one does not stay in a file that is committed. It cannot know all of them.

/// How the keys of well-known providers begin.
const KEY_BEGINNINGS: [&str; 14] = [
    "sk_live_",
    "sk_test_",
    "rk_live_",
    "rk_test_",
    "whsec_",
    "sk-",
    "ghp_",
    "github_pat_",
    "glpat-",
    "xoxb-",
    "xoxp-",
    "AKIA",
    "SG.",
    "hf_",
];
/// How the names of secrets end, in words.
const NAME_ENDINGS: [&str; 7] =
    ["SECRET", "PASSWORD", "SECRET_KEY", "PRIVATE_KEY", "API_KEY", "ACCESS_TOKEN", "AUTH_TOKEN"];

pub fn advice(name: &str) -> String {
    format!(
        "the value of a secret does not belong in this file: name it in `secrets`, and store it with \
         `stead secret set {name}`"
    )
}

/// Unlike `sk-SK`, a locale, a key goes on for long and has a digit.
pub fn is_key(text: &str) -> bool {
    let is_random = |rest: &str| rest.len() >= 16 && rest.contains(|c: char| c.is_ascii_digit());
    KEY_BEGINNINGS.iter().any(|beginning| text.strip_prefix(beginning).is_some_and(is_random))
}

pub fn is_secret(name: &str, value: &str) -> bool {
    let words = format!("_{}", name.to_ascii_uppercase().replace(['-', '.'], "_"));
    let is_named_so = NAME_ENDINGS.iter().any(|ending| words.ends_with(&format!("_{ending}")));
    // A switch, such as CHECK_PASSWORD, is none.
    is_named_so && !matches!(value, "" | "true" | "false")
        || is_key(value.trim_start_matches("Bearer "))
        || value.contains("PRIVATE KEY-----")
        || has_password(value)
}

fn has_password(url: &str) -> bool {
    let authority = url.split_once("://").and_then(|(_, rest)| rest.split(['/', '?', '#']).next());
    authority.and_then(|it| it.rsplit_once('@')).is_some_and(|(user, _)| user.contains(':'))
}
