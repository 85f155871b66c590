//! Fills a field from a cell of CSV or a member of a JSON object. A JSON string is read like a cell, at every depth.

use std::borrow::Cow;

use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, ReflectMessage as _, Value};
use serde_json::json;

use crate::args::SpellingArgs;
use crate::bulk::cells::{CellFault, CellOrigin, CellType, ColumnReader, is_bare_hex};
use crate::bulk::{column_names, database, numbers};
use crate::limits::FIELD_PATH_DEPTH_MAX;
use stead_codec::json_write::SpecialForm;
use stead_codec::{json_members, transcode};
use stead_common::text::clip;

/// A value without the quotes, escapes and marks of its file.
pub enum CellValue<'a> {
    Null,
    Text(Cow<'a, str>),
    Json(&'a str),
}

/// A column that fills a field.
pub struct FieldColumn {
    pub name: String,
    pub path: Vec<FieldDescriptor>,
    pub reader: ColumnReader,
    field: FieldDescriptor,
    is_object: bool,
    /// Whether a cell of this list has no braces, so that the column is no array of PostgreSQL.
    has_bare_items: bool,
    /// Whether a JSON string for bytes may be hexadecimal, although JSON has base64.
    may_be_hex: bool,
}

impl FieldColumn {
    /// None for an empty path.
    pub fn new(name: &str, path: Vec<FieldDescriptor>, spelling: &SpellingArgs) -> Option<Self> {
        let field = path.last()?.clone();
        Some(Self {
            name: name.into(),
            path,
            reader: ColumnReader::new(CellType::of(&field), spelling),
            is_object: is_object(&field),
            has_bare_items: false,
            may_be_hex: false,
            field,
        })
    }

    pub fn survey(&mut self, text: &str) {
        self.has_bare_items |= self.field.is_list() && !text.is_empty() && !text.starts_with('{');
        self.reader.survey(text);
        if may_have_bytes(&self.field)
            && let Ok(Some(json)) = self.structure(text)
        {
            self.survey_json(&json);
        }
    }

    pub fn survey_json(&mut self, json: &str) {
        self.may_be_hex = self.may_be_hex || has_hex(&self.field, json, 0);
    }

    pub fn warning_of_hex(&self) -> Option<String> {
        if !self.may_be_hex {
            return None;
        }
        Some(format!(
            r"the column {:?} has bytes that are decoded as base64; if they are hexadecimal, write \x before the digits, which is \\x in JSON",
            self.name
        ))
    }

    pub fn json_value<'a>(&self, json: &'a str) -> CellValue<'a> {
        self.value_for(&self.field, json)
    }

    fn value_for<'a>(&self, field: &FieldDescriptor, json: &'a str) -> CellValue<'a> {
        if takes_any_json(field) {
            return CellValue::Json(json);
        }
        match string(json) {
            Some(text) if self.reader.spelling.null.contains(&text) => CellValue::Null,
            Some(text) => CellValue::Text(text.into()),
            None if json == "null" => CellValue::Null,
            None => CellValue::Json(json),
        }
    }

    /// Whether the value says what this field of the entity's key is. In the request, a missing number looks like 0.
    pub fn gives(&self, key: &[FieldDescriptor], value: &CellValue<'_>) -> bool {
        key.strip_prefix(&self.path[..]).is_some_and(|inner| self.has(inner, value))
    }

    fn has(&self, path: &[FieldDescriptor], value: &CellValue<'_>) -> bool {
        let text: &str = match value {
            CellValue::Null => return false,
            CellValue::Text(text) => text,
            CellValue::Json(json) => json,
        };
        let Some((field, inner)) = path.split_first() else { return !text.is_empty() };
        json_members::of(text).into_iter().flatten().any(|(name, json)| {
            let is_field = name == field.name() || name == field.json_name();
            is_field && self.has(inner, &self.value_for(field, json))
        })
    }

    /// A fault is a sentence that begins with the name of the column.
    pub fn fill(
        &self,
        message: &mut DynamicMessage,
        value: &CellValue<'_>,
    ) -> Result<(), CellFault> {
        let filled = if self.path.len() == 1 {
            self.set(message, value)
        } else {
            // Another column may have the whole of the outer field.
            let mut part = DynamicMessage::new(message.descriptor());
            self.set(&mut part, value).and_then(|()| merge(message, part))
        };
        filled.map_err(|fault| fault.after(&format!("{}:", self.name)))
    }

    fn set(&self, message: &mut DynamicMessage, value: &CellValue<'_>) -> Result<(), CellFault> {
        let json = match value {
            CellValue::Null => return Ok(()),
            CellValue::Text(text) if text.is_empty() && !can_be_empty(&self.field) => return Ok(()),
            CellValue::Text(text) => {
                match self.structure(text).map_err(|fault| fault.about(text))? {
                    Some(json) => self.field_json(&self.field, &json, 0)?,
                    None => {
                        let read = self.reader.read(text).map_err(|fault| fault.about(text))?;
                        return transcode::set_from_text(message, &self.path, &read)
                            .map_err(CellFault::Invalid);
                    }
                }
            }
            // The JSON of a duration has no member for its seconds.
            CellValue::Json(json) if transcode::is_text_type(self.field.parent_message()) => {
                return transcode::set_from_text(message, &self.path, json)
                    .map_err(CellFault::Invalid);
            }
            CellValue::Json(json) => self.field_json(&self.field, json, 0)?,
        };
        let wrap =
            |inner, field: &FieldDescriptor| format!("{{{}:{inner}}}", json!(field.json_name()));
        let json = self.path.iter().rev().fold(json, wrap);
        let part = transcode::from_json(&message.descriptor(), json.as_bytes());
        merge(message, part.map_err(|status| CellFault::Invalid(status.message))?)
    }

    /// The JSON of a cell that has a list or an object. None if it has a single value.
    fn structure(&self, cell: &str) -> Result<Option<String>, CellFault> {
        let is_list = self.field.is_list();
        let cell = cell.trim();
        if is_list && cell.starts_with('{') && cell.ends_with('}') {
            let what = match database::array(cell) {
                Some(_) if self.has_bare_items && self.reader.origin == CellOrigin::Unknown => {
                    "can be an array or one item; pass --exact for an array, or write the list as JSON"
                }
                Some(items) => return Ok(Some(json!(items).to_string())),
                None => "is no array of one dimension without nulls",
            };
            return Err(CellFault::Invalid(what.into()));
        }
        let has_items = is_list && cell.contains(['[', ',', ';', '|', '\n']);
        // Stead exports a field mask as JSON, and a duration too if it is deeply nested.
        let is_string =
            matches!(self.reader.of, CellType::Other | CellType::Duration) && cell.starts_with('"');
        if !self.is_object && !has_items && !is_string {
            return Ok(None);
        }
        if serde_json::from_str::<serde_json::Value>(cell).is_err() {
            let example = if is_list { r#"["a", "b"]"# } else { r#"{"a": 1}"# };
            return Err(CellFault::Invalid(format!("is not JSON such as {example}")));
        }
        Ok(Some(cell.into()))
    }

    /// Protobuf's form of a field's JSON. Anything unknown stays, so that the strict reader refuses it.
    fn field_json(
        &self,
        field: &FieldDescriptor,
        json: &str,
        depth: usize,
    ) -> Result<String, CellFault> {
        if depth == FIELD_PATH_DEPTH_MAX {
            return Ok(json.into());
        }
        if field.is_list() {
            let Some(items) = json_members::items(json) else { return Ok(json.into()) };
            let items = items.into_iter().map(|item| self.item_json(field, item, depth));
            return Ok(format!("[{}]", items.collect::<Result<Vec<_>, _>>()?.join(",")));
        }
        if let Kind::Message(entry) = field.kind()
            && field.is_map()
        {
            let values = entry.map_entry_value_field();
            return with_members(json, |_, value| self.item_json(&values, value, depth));
        }
        self.item_json(field, json, depth)
    }

    fn item_json(
        &self,
        field: &FieldDescriptor,
        json: &str,
        depth: usize,
    ) -> Result<String, CellFault> {
        if let Kind::Message(inner) = field.kind()
            && SpecialForm::of(&inner).is_none()
        {
            return with_members(json, |name, value| {
                match column_names::exact_field(&inner, name) {
                    Some(field) if matches!(self.value_for(&field, value), CellValue::Null) => {
                        Ok("null".into())
                    }
                    Some(field) => self.field_json(&field, value, depth + 1),
                    None => Ok(value.into()),
                }
            });
        }
        let of = CellType::of(field);
        if of == CellType::Other {
            return Ok(json.into());
        }
        let Some(text) = string(json) else { return self.bare_json(&of, json) };
        let mut reader = ColumnReader::new(of, &self.reader.spelling);
        reader.origin = CellOrigin::Json;
        reader.prefers_point = true;
        let read = reader.read(&text).map_err(|fault| fault.about(&text))?;
        let is_bare = match reader.of {
            CellType::Bool => read.parse::<bool>().is_ok(),
            CellType::Enum(_) => read.parse::<i32>().is_ok(),
            _ => false,
        };
        Ok(if is_bare { read.into() } else { json!(read).to_string() })
    }

    /// A JSON number has no local forms, but may stand for a text or a boolean.
    fn bare_json(&self, of: &CellType, json: &str) -> Result<String, CellFault> {
        let is_number = json.starts_with(|sign: char| sign == '-' || sign.is_ascii_digit());
        let may_be_rounded =
            is_number && json.contains(['e', 'E']) && !self.reader.spelling.allow_exponents;
        Ok(match (of, json) {
            (CellType::Text, _) if may_be_rounded => {
                let what = "may be a long number that was rounded; write all digits, or pass --allow-exponents";
                return Err(CellFault::Invalid(what.into()).about(json));
            }
            (CellType::Text, "true" | "false") => json!(json).to_string(),
            (CellType::Text, _) if is_number => json!(json).to_string(),
            (CellType::Integer, _) if is_number => {
                let whole = numbers::integer(&json.to_lowercase());
                whole.map_or_else(|| json.into(), |whole| whole.to_string())
            }
            (CellType::Bool, "0") => "false".into(),
            (CellType::Bool, "1") => "true".into(),
            _ => json.into(),
        })
    }
}

/// Ends the survey of a file. Returns whether its numbers have decimal points, as `expects_points` suggests.
pub fn settle(
    columns: &mut [Option<FieldColumn>],
    origin: CellOrigin,
    expects_points: bool,
) -> bool {
    let readers: Vec<_> = columns.iter_mut().flatten().map(|column| &mut column.reader).collect();
    let in_file =
        [0, 1].map(|mark| readers.iter().any(|reader| reader.is_number() && reader.shown[mark]));
    let has_points = expects_points && !in_file[1];
    for reader in readers {
        reader.origin = origin;
        reader.prefers_point = has_points;
        if reader.of == CellType::Integer {
            reader.shown = in_file;
        }
    }
    has_points
}

fn may_have_bytes(field: &FieldDescriptor) -> bool {
    matches!(field.kind(), Kind::Bytes | Kind::Message(_))
}

/// Whether a string for bytes has only hexadecimal digits, with or without `0x`.
fn has_hex(field: &FieldDescriptor, json: &str, depth: usize) -> bool {
    // A level of messages may have a list or a map too.
    if !may_have_bytes(field) || depth > 2 * FIELD_PATH_DEPTH_MAX {
        return false;
    }
    if let Some(items) = json_members::items(json) {
        return items.into_iter().any(|item| has_hex(field, item, depth + 1));
    }
    if CellType::of(field) == CellType::Bytes {
        return string(json).is_some_and(|text| is_bare_hex(text.trim().trim_start_matches("0x")));
    }
    let Kind::Message(inner) = field.kind() else { return false };
    json_members::of(json).into_iter().flatten().any(|(name, value)| {
        let member = if field.is_map() {
            Some(inner.map_entry_value_field())
        } else {
            column_names::exact_field(&inner, &name)
        };
        member.is_some_and(|member| has_hex(&member, value, depth + 1))
    })
}

fn string(json: &str) -> Option<String> {
    if json.starts_with('"') { serde_json::from_str(json).ok() } else { None }
}

fn is_object(field: &FieldDescriptor) -> bool {
    field.kind().as_message().is_some_and(|message| !transcode::is_text_type(message))
}

fn can_be_empty(field: &FieldDescriptor) -> bool {
    !field.is_list() && matches!(CellType::of(field), CellType::Text | CellType::Bytes)
}

/// Null and the empty string are values of these types.
fn takes_any_json(field: &FieldDescriptor) -> bool {
    match field.kind() {
        Kind::Message(message) => {
            matches!(message.full_name(), "google.protobuf.Value" | "google.protobuf.FieldMask")
        }
        Kind::Enum(values) => values.full_name() == "google.protobuf.NullValue",
        _ => false,
    }
}

/// Converts the value of each member, if the JSON is an object.
fn with_members(
    json: &str,
    convert: impl Fn(&str, &str) -> Result<String, CellFault>,
) -> Result<String, CellFault> {
    let Some(members) = json_members::of(json) else { return Ok(json.into()) };
    let mut names = std::collections::HashSet::new();
    let mut converted = Vec::new();
    for (name, value) in &members {
        if !names.insert(name) {
            return Err(CellFault::Invalid(format!("{:?} is there twice", clip(name, 60))));
        }
        converted.push(format!("{}:{}", json!(name), convert(name, value)?));
    }
    Ok(format!("{{{}}}", converted.join(",")))
}

/// Protobuf's own merge would let the later value win without a word.
pub fn merge(message: &mut DynamicMessage, mut part: DynamicMessage) -> Result<(), CellFault> {
    for (extension, value) in part.take_extensions() {
        message.set_extension(&extension, value);
    }
    for (field, value) in part.take_fields() {
        if let Some(oneof) = field.containing_oneof()
            && let Some(other) =
                oneof.fields().find(|other| *other != field && message.has_field(other))
        {
            let what =
                format!("{} is given too; {} takes one of its fields", other.name(), oneof.name());
            return Err(CellFault::Invalid(what));
        }
        if !message.has_field(&field) {
            message.set_field(&field, value);
            continue;
        }
        match (message.get_field_mut(&field), value) {
            (Value::Message(earlier), Value::Message(later)) => merge(earlier, later)?,
            (earlier, later) if *earlier == later => {}
            _ => return Err(CellFault::Invalid(format!("field {} has two values", field.name()))),
        }
    }
    Ok(())
}
