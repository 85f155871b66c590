//! Takes JSON apart without reading its values, so that numbers and repeated names reach the strict reader as written.

use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};
use serde::de::IgnoredAny;

use crate::json_write::{SpecialForm, type_of_url};
use crate::limits::UNKNOWN_FIELDS_DEPTH_MAX;

/// The names of an object's members, with the texts of their values. None if the text is no JSON object.
pub fn of(text: &str) -> Option<Vec<(String, &str)>> {
    separated(text, ['{', '}'], |rest| {
        let name = serde_json::from_str(value(rest)?).ok()?;
        *rest = rest.strip_prefix(':')?;
        Some((name, value(rest)?))
    })
}

/// The texts of an array's items. None if the text is no JSON array.
pub fn items(text: &str) -> Option<Vec<&str>> {
    separated(text, ['[', ']'], value)
}

/// Whether the name is one of the field's two, apart from case.
pub fn resembles(field: &FieldDescriptor, name: &str) -> bool {
    name.eq_ignore_ascii_case(field.name()) || name.eq_ignore_ascii_case(field.json_name())
}

fn separated<'a, T>(
    text: &'a str,
    [open, close]: [char; 2],
    item: impl Fn(&mut &'a str) -> Option<T>,
) -> Option<Vec<T>> {
    let mut rest = text.trim_ascii().strip_prefix(open)?.strip_suffix(close)?.trim_ascii();
    let mut items = Vec::new();
    while !rest.is_empty() {
        if !items.is_empty() {
            rest = rest.strip_prefix(',')?;
        }
        items.push(item(&mut rest)?);
    }
    Some(items)
}

fn value<'a>(rest: &mut &'a str) -> Option<&'a str> {
    let mut values = serde_json::Deserializer::from_str(rest).into_iter::<IgnoredAny>();
    values.next()?.ok()?;
    let (value, after) = rest.split_at_checked(values.byte_offset())?;
    *rest = after.trim_ascii_start();
    Some(value.trim_ascii_start())
}

/// A message's JSON without its unknown fields. Whatever else is wrong with it stays, for the reader to refuse.
#[derive(Default)]
pub struct KnownJson {
    pub text: String,
    /// The path of the first field that was left out.
    pub ignored: Option<String>,
    /// Each field that is missing, while a name that resembles it was left out.
    pub misspelt: Vec<(FieldDescriptor, String)>,
}

impl KnownJson {
    pub fn of(message: &MessageDescriptor, text: &str) -> Self {
        let mut known = Self { text: String::with_capacity(text.len()), ..Self::default() };
        known.message(message, text, 0);
        known
    }

    fn message(&mut self, message: &MessageDescriptor, text: &str, depth: usize) {
        let Some(members) = of(text).filter(|_| depth < UNKNOWN_FIELDS_DEPTH_MAX) else {
            return self.text.push_str(text);
        };
        let is_any = matches!(SpecialForm::of(message), Some(SpecialForm::Any));
        let packed = || {
            let (_, url) = members.iter().find(|(name, _)| name == "@type")?;
            type_of_url(message.parent_pool(), &serde_json::from_str::<String>(url).ok()?)
                .filter(|it| it.full_name() != "google.protobuf.Empty")
        };
        let message = if is_any { packed() } else { Some(message.clone()) };
        let Some(message) = message.filter(|it| SpecialForm::of(it).is_none()) else {
            return self.text.push_str(text);
        };
        let mut doubtful: Vec<(FieldDescriptor, &String)> = Vec::new();
        self.text.push('{');
        for (name, value) in &members {
            let field = message.get_field_by_json_name(name);
            if let Some(field) = field.or_else(|| message.get_field_by_name(name)) {
                self.name(name);
                let was_whole = self.ignored.is_none();
                self.field(&field, value, depth + 1);
                if was_whole && let Some(path) = &mut self.ignored {
                    *path = format!("{name}.{path}");
                }
            } else if is_any && name == "@type"
                || message.get_extension_by_json_name(name).is_some()
            {
                self.name(name);
                self.text.push_str(value);
            } else {
                self.ignored.get_or_insert_with(|| name.clone());
                let meant = message.fields().find(|field| resembles(field, name));
                let meant = meant.filter(|field| doubtful.iter().all(|(it, _)| it != field));
                doubtful.extend(meant.map(|field| (field, name)));
            }
        }
        self.text.push('}');
        for (field, name) in doubtful {
            let is_given =
                members.iter().any(|(it, _)| it == field.name() || it == field.json_name());
            if !is_given && self.misspelt.iter().all(|(it, _)| *it != field) {
                self.misspelt.push((field, name.clone()));
            }
        }
    }

    fn field(&mut self, field: &FieldDescriptor, text: &str, depth: usize) {
        let Kind::Message(inner) = field.kind() else { return self.text.push_str(text) };
        if field.is_map() {
            let (Kind::Message(inner), Some(entries)) =
                (inner.map_entry_value_field().kind(), of(text))
            else {
                return self.text.push_str(text);
            };
            self.text.push('{');
            for (key, entry) in entries {
                self.name(&key);
                self.message(&inner, entry, depth);
            }
            self.text.push('}');
        } else if field.is_list()
            && let Some(items) = items(text)
        {
            self.text.push('[');
            for item in items {
                self.comma();
                self.message(&inner, item, depth);
            }
            self.text.push(']');
        } else {
            self.message(&inner, text, depth);
        }
    }

    fn name(&mut self, name: &str) {
        self.comma();
        self.text.push_str(&serde_json::to_string(name).unwrap_or_default());
        self.text.push(':');
    }

    fn comma(&mut self) {
        if !self.text.ends_with(['{', '[']) {
            self.text.push(',');
        }
    }
}
