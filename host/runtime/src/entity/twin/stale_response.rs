//! Finds a response that shows the state from before its command. A handler runs before its change is applied, so one that
//! reads the state for its response gets the old values. The same holds for its messages to connections.
//!
//! The host cannot see what a handler has read. It compares each field of the response with the state's field of the
//! same name, before and after the command.

use std::collections::BTreeMap;

use prost_reflect::{DynamicMessage, ReflectMessage, Value};
use serde_json::Value as Json;

use crate::limits;
use stead_common::text;

/// The fields of a state or a response, in a form that is the same for messages and for objects of any language.
#[derive(Default)]
pub(super) struct StateOutline(BTreeMap<String, Summary>);

#[derive(Debug, PartialEq)]
enum Summary {
    Scalar(String),
    /// A list or a map, by its length.
    Elements(usize),
}

impl StateOutline {
    pub(super) fn of_message(message: &DynamicMessage) -> Self {
        let descriptor = message.descriptor();
        let fields = descriptor.fields().filter_map(|field| {
            Some((comparable(field.name()), Summary::of_value(&message.get_field(&field))?))
        });
        Self(fields.collect())
    }

    /// The fields of an object called `state` count as the entity's own, unless it has one of the same name. Other
    /// objects may be maps or drafts, whose names match those of a response only by chance.
    pub(super) fn of_fields(fields: &Json) -> Self {
        let Some(own) = fields.as_object() else { return Self::default() };
        let state = own.iter().find(|(name, _)| comparable(name) == "state");
        let nested = state.and_then(|(_, value)| value.as_object());
        let fields = nested.into_iter().flatten().chain(own);
        let summarized =
            |(name, value): (&String, &Json)| Some((comparable(name), Summary::of_json(value)?));
        Self(fields.filter_map(summarized).collect())
    }
}

/// Says which field of a response has the value that the command has replaced.
pub(super) fn find(
    response: &DynamicMessage,
    before: &StateOutline,
    after: &StateOutline,
) -> Option<String> {
    let slip = stale_field(response, before, after, |_| true)?;
    Some(format!("the response's {slip}"))
}

/// The same for a message to connections. One type serves all of a method's messages, so the state may be one level
/// down, most fields are unset, and a list of one element usually holds only the news.
pub(super) fn find_in_message(
    message: &DynamicMessage,
    before: &StateOutline,
    after: &StateOutline,
) -> Option<String> {
    let may_be_state = |sent: &Summary| !sent.is_empty() && *sent != Summary::Elements(1);
    let mut parts = vec![message];
    parts.extend(message.fields().filter_map(|(_, value)| value.as_message()));
    parts.into_iter().find_map(|part| stale_field(part, before, after, may_be_state))
}

fn stale_field(
    response: &DynamicMessage,
    before: &StateOutline,
    after: &StateOutline,
    may_be_state: fn(&Summary) -> bool,
) -> Option<String> {
    let descriptor = response.descriptor();
    // A handler that sends a new value knows of the change. Its other fields may just be unset.
    let has_new_value = StateOutline::of_message(response)
        .0
        .iter()
        .any(|(name, sent)| after.0.get(name) == Some(sent) && before.0.get(name) != Some(sent));
    if has_new_value {
        return None;
    }
    descriptor.fields().find_map(|field| {
        let name = comparable(field.name());
        let sent = Summary::of_value(&response.get_field(&field)).filter(may_be_state)?;
        let new = after.0.get(&name)?;
        // A command that empties a field often responds with what it has taken out.
        let is_stale = before.0.get(&name) == Some(&sent) && *new != sent && !new.is_empty();
        is_stale.then(|| {
            format!(
                "field {} has its value from before the command, although the command changes it",
                text::printable(field.name(), limits::TWIN_VALUE_BYTES_MAX)
            )
        })
    })
}

/// `free_seats`, `freeSeats`, `_free_seats` and `#freeSeats` are one name.
fn comparable(name: &str) -> String {
    name.replace(['_', '#'], "").to_lowercase()
}

impl Summary {
    fn of_value(value: &Value) -> Option<Self> {
        let scalar = match value {
            Value::List(items) => return Some(Self::Elements(items.len())),
            Value::Map(entries) => return Some(Self::Elements(entries.len())),
            Value::Message(_) | Value::Bytes(_) => return None,
            Value::String(text) => text.clone(),
            Value::Bool(value) => value.to_string(),
            Value::I32(number) | Value::EnumNumber(number) => number.to_string(),
            Value::I64(number) => number.to_string(),
            Value::U32(number) => number.to_string(),
            Value::U64(number) => number.to_string(),
            Value::F32(number) => number.to_string(),
            Value::F64(number) => number.to_string(),
        };
        Some(Self::Scalar(scalar))
    }

    fn of_json(value: &Json) -> Option<Self> {
        Some(match value {
            Json::Array(items) => Self::Elements(items.len()),
            Json::Object(entries) => Self::Elements(entries.len()),
            Json::Null => Self::Scalar(String::new()),
            Json::String(text) => Self::Scalar(text.clone()),
            Json::Bool(value) => Self::Scalar(value.to_string()),
            Json::Number(number) => Self::Scalar(number.as_f64()?.to_string()),
        })
    }

    fn is_empty(&self) -> bool {
        match self {
            Self::Scalar(text) => matches!(text.as_str(), "" | "0" | "false"),
            Self::Elements(count) => *count == 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use prost_reflect::DescriptorPool;
    use serde_json::json;

    use super::*;

    fn message(name: &str, field: &str, value: Value) -> DynamicMessage {
        let descriptor = DescriptorPool::global().get_message_by_name(name).unwrap();
        let mut message = DynamicMessage::new(descriptor);
        message.set_field_by_name(field, value);
        message
    }

    fn seconds(seconds: i64) -> DynamicMessage {
        message("google.protobuf.Duration", "seconds", Value::I64(seconds))
    }

    fn is_stale(response: &DynamicMessage, before: Json, after: Json) -> bool {
        find(response, &StateOutline::of_fields(&before), &StateOutline::of_fields(&after))
            .is_some()
    }

    #[test]
    fn the_old_value_of_a_changed_field_is_stale_in_every_spelling() {
        for name in ["seconds", "#seconds", "_seconds"] {
            assert!(is_stale(&seconds(0), json!({name: 0}), json!({name: 1.0})), "{name}");
        }
        let before = seconds(4);
        let after = seconds(5);
        let found =
            find(&before, &StateOutline::of_message(&before), &StateOutline::of_message(&after));
        assert!(found.unwrap().contains("field seconds"));
    }

    #[test]
    fn only_an_object_called_state_holds_further_fields() {
        let within = |name: &str, value: i64| json!({name: {"seconds": value}});
        for name in ["state", "#state"] {
            assert!(is_stale(&seconds(4), within(name, 4), within(name, 5)), "{name}");
            assert!(!is_stale(&seconds(5), within(name, 4), within(name, 5)), "{name}");
        }
        assert!(!is_stale(&seconds(4), within("draft", 4), within("draft", 5)));
        let hidden = |value: i64| json!({"seconds": 4, "state": {"seconds": value}});
        assert!(!is_stale(&seconds(4), hidden(4), hidden(5)));
    }

    #[test]
    fn a_message_is_stale_one_level_down_but_not_by_an_unset_field_or_one_element() {
        let is_found = |sent: &DynamicMessage, before: Json, after: Json| {
            let before = StateOutline::of_fields(&before);
            find_in_message(sent, &before, &StateOutline::of_fields(&after)).is_some()
        };
        let source =
            message("google.protobuf.SourceContext", "file_name", Value::String("a".into()));
        let nested = message("google.protobuf.Type", "source_context", Value::Message(source));
        assert!(is_found(&nested, json!({"fileName": "a"}), json!({"fileName": "b"})));
        assert!(!is_found(&seconds(0), json!({"seconds": 0}), json!({"seconds": 1})));
        let paths = Value::List(vec![Value::String("b".into())]);
        let news = message("google.protobuf.FieldMask", "paths", paths);
        assert!(!is_found(&news, json!({"paths": ["a"]}), json!({"paths": ["a", "b"]})));
    }

    #[test]
    fn a_list_is_stale_by_its_length() {
        let paths = Value::List(vec![Value::String("a".into())]);
        let response = message("google.protobuf.FieldMask", "paths", paths);
        assert!(is_stale(
            &response,
            json!({"paths": {"a": 1}}),
            json!({"paths": {"a": 1, "b": 2}})
        ));
        assert!(!is_stale(&response, json!({"paths": []}), json!({"paths": ["a"]})));
    }

    #[test]
    fn a_new_value_another_name_and_an_emptied_field_are_not_stale() {
        assert!(!is_stale(&seconds(5), json!({"seconds": 4}), json!({"seconds": 5})));
        assert!(!is_stale(&seconds(4), json!({"seconds": 4}), json!({"seconds": 4})));
        assert!(!is_stale(&seconds(4), json!({"next": 4}), json!({"next": 5})));
        assert!(!is_stale(&seconds(4), json!({"seconds": 4}), json!({"seconds": 0})));
        let created = json!({"seconds": 4, "nanos": 7});
        assert!(!is_stale(&seconds(4), json!({"seconds": 0, "nanos": 0}), created));
    }
}
