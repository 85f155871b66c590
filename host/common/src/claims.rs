//! The claims of a caller, as functions get them.

use serde_json::{Map, Value};

/// Metadata with this prefix has the claims of the caller. Only the host sets it.
pub const CLAIM: &str = "stead-claim-";

pub fn claims_as_metadata(claims: Map<String, Value>) -> Vec<(String, String)> {
    let mut metadata = Vec::new();
    for (name, value) in claims {
        flatten(format!("{CLAIM}{name}"), value, &mut metadata);
    }
    metadata
}

/// An object becomes an entry for each of its fields, and a list one for each of its values.
fn flatten(name: String, value: Value, out: &mut Vec<(String, String)>) {
    match value {
        Value::Null => {}
        Value::String(text) => out.push((name, text)),
        Value::Object(fields) => {
            for (field, value) in fields {
                flatten(format!("{name}.{field}"), value, out);
            }
        }
        Value::Array(values) => {
            for value in values {
                let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
                out.push((name.clone(), value));
            }
        }
        Value::Bool(_) | Value::Number(_) => out.push((name, value.to_string())),
    }
}
