//! Matches names exactly first, and in a looser form only if that has one meaning.

use anyhow::bail;
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};

use crate::limits::FIELD_PATH_DEPTH_MAX;

/// The same for `user_id`, `userId`, `User ID` and `User ID:`.
pub fn loose(name: &str) -> String {
    name.chars().filter(|sign| sign.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}

/// Like [`loose`], but `Discount %` keeps its sign.
fn with_signs(name: &str) -> String {
    let signs = name.chars().filter(|sign| !sign.is_whitespace() && *sign != '_');
    signs.flat_map(char::to_lowercase).collect()
}

/// The column that the user means by a name in an option.
pub fn column<'a>(typed: &str, columns: &[&'a str]) -> anyhow::Result<Option<&'a str>> {
    if let Some(exact) = columns.iter().find(|column| **column == typed) {
        return Ok(Some(exact));
    }
    if loose(typed).is_empty() {
        return Ok(None);
    }
    // A sign that the user has typed is never dropped, except a hyphen between words.
    let signed = with_signs(typed);
    let joined =
        if signed.trim_matches('-') == signed { signed.replace('-', "") } else { signed.clone() };
    let mut alike: Vec<&str> =
        columns.iter().copied().filter(|column| with_signs(column) == signed).collect();
    if alike.is_empty() {
        alike.extend(columns.iter().filter(|column| loose(column) == joined));
    }
    alike.dedup();
    if let [one, other, ..] = alike[..] {
        bail!("{typed:?} can be the column {one:?} or {other:?}; write its name exactly");
    }
    Ok(alike.pop())
}

/// `address.city` is a field of a field. So is `address_city`, if no field has that name.
pub fn field_path(message: &MessageDescriptor, name: &str) -> Option<Vec<FieldDescriptor>> {
    if let Some((outer, rest)) = name.split_once('.')
        && name.matches('.').count() < FIELD_PATH_DEPTH_MAX
        && message.get_field_by_json_name(name).is_none()
        && let Some(outer) = field(message, outer)
        && !outer.is_list()
        && !outer.is_map()
        && let Some(rest) = outer.kind().as_message().and_then(|inner| field_path(inner, rest))
    {
        return Some([vec![outer], rest].concat());
    }
    if let Some(field) = field(message, name) {
        return Some(vec![field]);
    }
    let mut paths = joined_paths(message, &name.to_ascii_lowercase(), 1);
    if paths.len() == 1 { paths.pop() } else { None }
}

/// The fields whose column would have this name in the table of a view.
fn joined_paths(
    message: &MessageDescriptor,
    name: &str,
    depth: usize,
) -> Vec<Vec<FieldDescriptor>> {
    let mut paths = Vec::new();
    for field in message.fields() {
        let Some(rest) = name.strip_prefix(&field.name().to_ascii_lowercase()) else { continue };
        if rest.is_empty() {
            paths.push(vec![field]);
        } else if let Some(rest) = rest.strip_prefix('_')
            && let Kind::Message(inner) = field.kind()
            && !field.is_list()
            && !field.is_map()
            && (inner.package_name() != "google.protobuf" || inner.name() == "Duration")
            && depth < FIELD_PATH_DEPTH_MAX
        {
            for rest in joined_paths(&inner, rest, depth + 1) {
                paths.push([vec![field.clone()], rest].concat());
            }
        }
    }
    paths
}

pub fn exact_field(message: &MessageDescriptor, name: &str) -> Option<FieldDescriptor> {
    message.get_field_by_json_name(name).or_else(|| message.get_field_by_name(name))
}

fn field(message: &MessageDescriptor, name: &str) -> Option<FieldDescriptor> {
    exact_field(message, name).or_else(|| {
        let name = loose(name);
        let mut alike = message.fields().filter(|field| loose(field.name()) == name);
        let first = alike.next()?;
        alike.next().is_none().then_some(first)
    })
}
