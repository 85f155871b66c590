//! The fields of a message as columns. The fields of a message inside it are columns too: `price.units` is `price_units`.

use std::collections::HashSet;

use prost_reflect::{
    DeserializeOptions, DynamicMessage, EnumDescriptor, FieldDescriptor, Kind, MessageDescriptor,
    ReflectMessage, SerializeOptions, Value,
};

use crate::limits::{VIEW_COLUMN_DEPTH_MAX, VIEW_COLUMNS_MAX};
use crate::options::{ChildMode, is_indexed};
use crate::value::{SqlType, SqlValue};

#[derive(Clone, Debug, PartialEq)]
pub struct RowColumn {
    /// In lower case.
    pub name: String,
    /// Empty for the value in a list of scalars.
    pub path: Vec<FieldDescriptor>,
    pub kind: SqlType,
    pub is_nullable: bool,
    pub enumeration: Option<EnumDescriptor>,
}

impl RowColumn {
    /// The first columns of a message, up to the limit. Indexed fields always have one.
    pub(crate) fn all_of(message: &MessageDescriptor) -> Vec<Self> {
        let mut fields: Vec<FieldDescriptor> = message.fields().collect();
        fields.sort_by_key(|field| (!is_indexed(field), SqlType::of(&field.kind()).is_none()));
        let mut columns = Vec::new();
        for field in fields {
            add(&mut columns, vec![field]);
        }
        let mut names = HashSet::new();
        for column in &mut columns {
            while !names.insert(column.name.clone()) {
                column.name.push('_');
            }
        }
        columns.sort_by_key(Self::numbers);
        columns
    }

    pub(crate) fn new(name: String, path: Vec<FieldDescriptor>, kind: Option<Kind>) -> Self {
        Self {
            name,
            is_nullable: path.iter().any(may_be_unset),
            path,
            kind: kind.as_ref().and_then(SqlType::of).unwrap_or(SqlType::Json),
            enumeration: kind.and_then(|kind| kind.as_enum().cloned()),
        }
    }

    pub fn numbers(&self) -> Vec<u32> {
        self.path.iter().map(FieldDescriptor::number).collect()
    }

    /// Sets the column's field. False if that cannot hold the value.
    pub(crate) fn write(&self, message: &mut DynamicMessage, value: SqlValue) -> bool {
        let Some((last, parents)) = self.path.split_last() else { return false };
        if value == SqlValue::Null {
            return true;
        }
        let inner = |message: &'_ mut DynamicMessage| -> Option<()> {
            let mut message = message;
            for field in parents {
                message = message.get_field_mut(field).as_message_mut()?;
            }
            let value = match self.kind {
                SqlType::Json => from_json(last, &value.into_text()?)?,
                _ => value.into_field(&last.kind())?,
            };
            message.try_set_field(last, value).ok()
        };
        inner(message).is_some()
    }
}

/// A field with a default of its own has that value while it is not set.
fn may_be_unset(field: &FieldDescriptor) -> bool {
    field.supports_presence() && field.field_descriptor_proto().default_value.is_none()
}

fn add(columns: &mut Vec<RowColumn>, mut path: Vec<FieldDescriptor>) {
    let Some(field) = path.last().filter(|_| columns.len() < VIEW_COLUMNS_MAX) else { return };
    if ChildMode::of(field).is_some() && path.len() == 1 {
        return;
    }
    let names: Vec<&str> = path.iter().map(FieldDescriptor::name).collect();
    let name = names.join("_").to_ascii_lowercase();
    let kind = Some(field.kind()).filter(|_| !field.is_list() && !field.is_map());
    let Some(Kind::Message(inner)) = kind.clone().filter(|it| SqlType::of(it).is_none()) else {
        return columns.push(RowColumn::new(name, path, kind));
    };
    let is_well_known = inner.package_name() == "google.protobuf" && inner.name() != "Duration";
    let wrapped = inner.get_field_by_name("value").filter(|_| inner.fields().len() == 1);
    if let Some(wrapped) = wrapped.filter(|_| is_well_known) {
        let kind = wrapped.kind();
        path.push(wrapped);
        columns.push(RowColumn::new(name, path, Some(kind)));
    } else if is_well_known
        || inner.fields().len() == 0
        || path.len() >= VIEW_COLUMN_DEPTH_MAX
        || path.iter().any(|field| *field.parent_message() == inner)
    {
        columns.push(RowColumn::new(name, path, None));
    } else {
        for field in inner.fields() {
            add(columns, path.iter().cloned().chain([field]).collect());
        }
    }
}

/// The value at a path of field numbers. Null if a field on the way is not set, or is not what the column was made for.
pub(crate) fn read(
    message: &DynamicMessage,
    path: &[u32],
    kind: SqlType,
) -> Result<SqlValue, String> {
    let Some((first, rest)) = path.split_first() else { return Ok(SqlValue::Null) };
    let Some(field) = message.descriptor().get_field(*first) else { return Ok(SqlValue::Null) };
    if may_be_unset(&field) && !message.has_field(&field) {
        return Ok(SqlValue::Null);
    }
    match &*message.get_field(&field) {
        Value::Message(inner) if !rest.is_empty() => read(inner, rest, kind),
        _ if !rest.is_empty() => Ok(SqlValue::Null),
        value if kind == SqlType::Json => Ok(to_json(&field, value).unwrap_or(SqlValue::Null)),
        value => {
            let value = SqlValue::of(value).map_err(|it| format!("{}: {it}", field.full_name()))?;
            Ok(if value.fits(kind) { value } else { SqlValue::Null })
        }
    }
}

/// None if the value has no form in JSON, as an `Any` of an unknown type.
fn to_json(field: &FieldDescriptor, value: &Value) -> Option<SqlValue> {
    let mut alone = DynamicMessage::new(field.parent_message().clone());
    alone.try_set_field(field, value.clone()).ok()?;
    let options = SerializeOptions::new().use_proto_field_name(true);
    let json = alone.serialize_with_options(serde_json::value::Serializer, &options).ok()?;
    let empty = if field.is_list() { "[]" } else { "{}" };
    Some(SqlValue::Text(json.get(field.name()).map_or(empty.into(), |it| it.to_string())))
}

fn from_json(field: &FieldDescriptor, json: &str) -> Option<Value> {
    let json =
        serde_json::json!({field.name(): serde_json::from_str::<serde_json::Value>(json).ok()?});
    // The response may have a type of its own, with fewer fields than that of the row.
    let options = DeserializeOptions::new().deny_unknown_fields(false);
    let alone =
        DynamicMessage::deserialize_with_options(field.parent_message().clone(), json, &options)
            .ok()?;
    Some(alone.get_field(field).into_owned())
}
