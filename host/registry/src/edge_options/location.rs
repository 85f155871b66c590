//! The `location` of `(stead.http)`: a URL with fields of the response in braces.

use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};

use crate::limits::FIELD_PATH_DEPTH_MAX;

#[derive(Debug)]
pub enum LocationPart {
    Text(String),
    /// The fields that lead to a string or an integer, and that field.
    Field(Vec<FieldDescriptor>),
}

/// The error is half a sentence.
pub fn parse(mut rest: &str, response: &MessageDescriptor) -> Result<Vec<LocationPart>, String> {
    let mut parts = Vec::new();
    while !rest.is_empty() {
        let (text, after) = rest.split_at(rest.find('{').unwrap_or(rest.len()));
        if !text.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'}') {
            return Err("has a character that a URL must percent-encode".into());
        }
        parts.extend((!text.is_empty()).then(|| LocationPart::Text(text.into())));
        let Some(inside) = after.strip_prefix('{') else { break };
        let (name, after) = inside.split_once('}').ok_or("has a { without }")?;
        parts.push(LocationPart::Field(fields(name, response).ok_or_else(|| {
            format!(
                "names {name:?}, which is no string or integer field of {}",
                response.full_name()
            )
        })?));
        rest = after;
    }
    Ok(parts)
}

fn fields(path: &str, response: &MessageDescriptor) -> Option<Vec<FieldDescriptor>> {
    let (mut kind, mut fields) = (Kind::Message(response.clone()), Vec::new());
    for name in path.splitn(FIELD_PATH_DEPTH_MAX, '.') {
        let field = kind.as_message()?.get_field_by_name(name);
        let field = field.filter(|it| !it.is_list() && !it.is_map())?;
        kind = field.kind();
        fields.push(field);
    }
    use Kind::{Bool, Bytes, Double, Enum, Float, Message};
    (!matches!(kind, Bool | Bytes | Double | Enum(_) | Float | Message(_))).then_some(fields)
}
