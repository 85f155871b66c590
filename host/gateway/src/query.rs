//! Query strings.

use crate::template;
use stead_common::Status;

/// Decoded names and values, in order. `+` is a space.
pub fn pairs(query: &str) -> impl Iterator<Item = Result<(String, String), Status>> {
    pairs_named(query, |_| true)
}

/// Only the `wanted` pairs. The others need not be well-formed.
pub fn pairs_named(
    query: &str,
    wanted: impl Fn(&str) -> bool,
) -> impl Iterator<Item = Result<(String, String), Status>> {
    query.split('&').filter(|pair| !pair.is_empty()).filter_map(move |pair| {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        let decoded = decode(name, name);
        wanted(decoded.as_deref().unwrap_or(name)).then(|| Ok((decoded?, decode(name, value)?)))
    })
}

fn decode(name: &str, text: &str) -> Result<String, Status> {
    let spaced = match text.contains('+') {
        true => std::borrow::Cow::Owned(text.replace('+', " ")),
        false => text.into(),
    };
    template::decode(&spaced).map_err(|fault| {
        let name: String = name.chars().take(100).collect();
        Status::invalid_argument(format!("query parameter {name}: {fault}"))
    })
}
