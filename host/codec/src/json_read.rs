//! Reads messages in protobuf's JSON mapping. Unknown fields are refused.
//!
//! prost-reflect has a reader too. It refuses an empty `Any`, `"1e3"` for an integer and the largest float, and
//! accepts `"inf"`. It still reads the types whose JSON form is text or free.

use std::borrow::Cow;
use std::collections::HashMap;
use std::fmt;

use base64::Engine as _;
use base64::alphabet;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use prost::Message as _;
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MapKey, MessageDescriptor, Value};
use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::Value as Json;

use crate::json_write::{SpecialForm, type_of_url};

const BASE64: GeneralPurposeConfig = GeneralPurposeConfig::new()
    .with_decode_allow_trailing_bits(true)
    .with_decode_padding_mode(DecodePaddingMode::Indifferent);
const BASE64_STANDARD: GeneralPurpose = GeneralPurpose::new(&alphabet::STANDARD, BASE64);
const BASE64_URL: GeneralPurpose = GeneralPurpose::new(&alphabet::URL_SAFE, BASE64);

/// Reads a message of this type.
#[derive(Clone, Copy)]
pub struct MessageSeed<'a>(pub &'a MessageDescriptor);

/// Reads a single value of this kind.
#[derive(Clone, Copy)]
pub struct ValueSeed<'a>(pub &'a Kind);

impl<'de> DeserializeSeed<'de> for MessageSeed<'_> {
    type Value = DynamicMessage;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<DynamicMessage, D::Error> {
        match SpecialForm::of(self.0) {
            None => from.deserialize_map(self),
            Some(SpecialForm::Any) => from.deserialize_map(AnyVisitor(self.0)),
            Some(SpecialForm::Wrapper) => {
                let mut message = DynamicMessage::new(self.0.clone());
                if let Some(field) = self.0.get_field(1) {
                    message.set_field(&field, ValueSeed(&field.kind()).deserialize(from)?);
                }
                Ok(message)
            }
            Some(_) => DynamicMessage::deserialize(self.0.clone(), from),
        }
    }
}

impl<'de> Visitor<'de> for MessageSeed<'_> {
    type Value = DynamicMessage;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<DynamicMessage, A::Error> {
        let mut message = DynamicMessage::new(self.0.clone());
        while let Some(name) = members.next_key::<Cow<'_, str>>()? {
            let named = self.0.get_field_by_json_name(&name);
            let Some(field) = named.or_else(|| self.0.get_field_by_name(&name)) else {
                let Some(extension) = self.0.get_extension_by_json_name(&name) else {
                    return Err(Error::custom(format!("there is no field {name}")));
                };
                let seed = FieldSeed {
                    kind: &extension.kind(),
                    is_list: extension.is_list(),
                    is_map: extension.is_map(),
                };
                if let Some(value) = members.next_value_seed(seed)? {
                    message.set_extension(&extension, value);
                }
                continue;
            };
            let seed =
                FieldSeed { kind: &field.kind(), is_list: field.is_list(), is_map: field.is_map() };
            let Some(value) = members.next_value_seed(seed)? else { continue };
            if message.has_field(&field) {
                return Err(Error::custom(format!("the field {name} is there twice")));
            }
            check_oneof(&message, &field).map_err(Error::custom)?;
            message.set_field(&field, value);
        }
        Ok(message)
    }
}

/// Fails if another member of its `oneof` is set already. Setting the field would clear that one without a word.
pub fn check_oneof(message: &DynamicMessage, field: &FieldDescriptor) -> Result<(), String> {
    let Some(oneof) = field.containing_oneof() else { return Ok(()) };
    let other = oneof.fields().find(|other| other != field && message.has_field(other));
    let Some(other) = other else { return Ok(()) };
    let (one, other) = (field.json_name(), other.json_name());
    Err(format!("{other} and {one} are both given; {} takes one of its fields", oneof.name()))
}

/// The value of a field, which may be null. That means none, but for types that have null as a value.
struct FieldSeed<'a> {
    kind: &'a Kind,
    is_list: bool,
    is_map: bool,
}

impl<'de> DeserializeSeed<'de> for FieldSeed<'_> {
    type Value = Option<Value>;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Option<Value>, D::Error> {
        from.deserialize_option(self)
    }
}

impl<'de> Visitor<'de> for FieldSeed<'_> {
    type Value = Option<Value>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a value")
    }

    fn visit_unit<E: Error>(self) -> Result<Option<Value>, E> {
        self.visit_none()
    }

    fn visit_none<E: Error>(self) -> Result<Option<Value>, E> {
        let has_null = match self.kind {
            Kind::Message(message) => message.full_name() == "google.protobuf.Value",
            Kind::Enum(kind) => kind.full_name() == "google.protobuf.NullValue",
            _ => false,
        };
        if !has_null || self.is_list || self.is_map {
            return Ok(None);
        }
        let null = ValueSeed(self.kind).deserialize(Json::Null);
        null.map(Some).map_err(Error::custom)
    }

    fn visit_some<D: Deserializer<'de>>(self, from: D) -> Result<Option<Value>, D::Error> {
        match self {
            Self { is_list: true, kind, .. } => from.deserialize_seq(ListVisitor(kind)),
            Self { is_map: true, kind, .. } => from.deserialize_map(MapVisitor(kind)),
            Self { kind, .. } => ValueSeed(kind).deserialize(from),
        }
        .map(Some)
    }
}

struct ListVisitor<'a>(&'a Kind);

impl<'de> Visitor<'de> for ListVisitor<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a list")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        let mut list = Vec::new();
        while let Some(item) = items.next_element_seed(ValueSeed(self.0))? {
            list.push(item);
        }
        Ok(Value::List(list))
    }
}

struct MapVisitor<'a>(&'a Kind);

impl<'de> Visitor<'de> for MapVisitor<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Value, A::Error> {
        let Kind::Message(entry) = self.0 else { return Err(Error::custom("a map has no type")) };
        let (key_kind, kind) =
            (entry.map_entry_key_field().kind(), entry.map_entry_value_field().kind());
        let mut map = HashMap::new();
        while let Some(name) = members.next_key::<Cow<'_, str>>()? {
            let key = map_key(&key_kind, &name);
            let key = key.ok_or_else(|| Error::custom(format!("{name:?} cannot be a key")))?;
            map.insert(key, members.next_value_seed(ValueSeed(&kind))?);
        }
        Ok(Value::Map(map))
    }
}

fn map_key(kind: &Kind, name: &str) -> Option<MapKey> {
    match kind {
        Kind::String => Some(MapKey::String(name.to_owned())),
        Kind::Bool => name.parse().ok().map(MapKey::Bool),
        kind => integer(kind, whole(name)?)?.into_map_key(),
    }
}

impl<'de> DeserializeSeed<'de> for ValueSeed<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Value, D::Error> {
        match self.0 {
            Kind::Message(message) => MessageSeed(message).deserialize(from).map(Value::Message),
            _ => from.deserialize_any(self),
        }
    }
}

impl Visitor<'_> for ValueSeed<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", expected(self.0))
    }

    fn visit_unit<E: Error>(self) -> Result<Value, E> {
        match self.0 {
            Kind::Enum(kind) if kind.full_name() == "google.protobuf.NullValue" => {
                Ok(Value::EnumNumber(0))
            }
            _ => Err(Error::custom("null is no value here")),
        }
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Value, E> {
        match self.0 {
            Kind::Bool => Ok(Value::Bool(value)),
            _ => Err(wrong(self.0, value)),
        }
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Value, E> {
        number(self.0, value.into()).ok_or_else(|| wrong(self.0, value))
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<Value, E> {
        number(self.0, value.into()).ok_or_else(|| wrong(self.0, value))
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<Value, E> {
        let read = match self.0 {
            Kind::Float | Kind::Double => float(self.0, value),
            kind => whole_float(value).and_then(|value| integer(kind, value)),
        };
        read.ok_or_else(|| wrong(self.0, value))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Value, E> {
        from_text(self.0, text).ok_or_else(|| wrong(self.0, text))
    }

    fn visit_string<E: Error>(self, text: String) -> Result<Value, E> {
        match self.0 {
            Kind::String => Ok(Value::String(text)),
            _ => self.visit_str(&text),
        }
    }
}

fn wrong<E: Error>(kind: &Kind, found: impl fmt::Debug) -> E {
    Error::custom(format!("{found:?} is not {}", expected(kind)))
}

/// Names the JSON that a field of this kind needs, for sentences.
pub fn expected(kind: &Kind) -> &'static str {
    match kind {
        Kind::Bool => "true or false",
        Kind::String => "a string",
        Kind::Bytes => "a base64 string",
        Kind::Float | Kind::Double => "a number",
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => "a 32-bit integer",
        Kind::Uint32 | Kind::Fixed32 => "an unsigned 32-bit integer",
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => "a 64-bit integer or a string with one",
        Kind::Uint64 | Kind::Fixed64 => "an unsigned 64-bit integer or a string with one",
        Kind::Enum(_) => "a name of the enum",
        Kind::Message(_) => "an object",
    }
}

/// A value whose JSON form is this string.
pub fn from_text(kind: &Kind, text: &str) -> Option<Value> {
    match kind {
        Kind::String => Some(Value::String(text.to_owned())),
        Kind::Bytes => {
            let decoded = BASE64_STANDARD.decode(text).or_else(|_| BASE64_URL.decode(text));
            decoded.ok().map(|bytes| Value::Bytes(bytes.into()))
        }
        Kind::Float | Kind::Double => match text {
            "NaN" => Some(infinite(kind, f64::NAN)),
            "Infinity" => Some(infinite(kind, f64::INFINITY)),
            "-Infinity" => Some(infinite(kind, f64::NEG_INFINITY)),
            text => float(kind, decimal(text)?),
        },
        Kind::Enum(kind) => match kind.get_value_by_name(text) {
            Some(value) => Some(Value::EnumNumber(value.number())),
            None => (kind.full_name() == "google.protobuf.NullValue" && text == "NULL_VALUE")
                .then_some(Value::EnumNumber(0)),
        },
        Kind::Bool | Kind::Message(_) => None,
        kind => integer(kind, whole(text)?),
    }
}

/// Of digits, or a decimal number without a fraction, such as `1e3`.
fn whole(text: &str) -> Option<i128> {
    if !text.starts_with('+')
        && let Ok(whole) = text.parse()
    {
        return Some(whole);
    }
    whole_float(decimal(text)?)
}

fn whole_float(value: f64) -> Option<i128> {
    (value.fract() == 0.0).then_some(value as i128)
}

/// As JSON writes it. Rust would also read `inf`, `+1` and `.5`.
fn decimal(text: &str) -> Option<f64> {
    let is_bare = !text.starts_with(char::is_whitespace) && !text.ends_with(char::is_whitespace);
    let number = serde_json::from_str::<serde_json::Number>(text).ok().filter(|_| is_bare)?;
    number.as_f64()
}

fn number(kind: &Kind, value: i128) -> Option<Value> {
    match kind {
        Kind::Float | Kind::Double => float(kind, value as f64),
        kind => integer(kind, value),
    }
}

fn integer(kind: &Kind, value: i128) -> Option<Value> {
    match kind {
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => value.try_into().ok().map(Value::I32),
        Kind::Uint32 | Kind::Fixed32 => value.try_into().ok().map(Value::U32),
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => value.try_into().ok().map(Value::I64),
        Kind::Uint64 | Kind::Fixed64 => value.try_into().ok().map(Value::U64),
        Kind::Enum(_) => value.try_into().ok().map(Value::EnumNumber),
        _ => None,
    }
}

/// None if the number is too large for its kind.
fn float(kind: &Kind, value: f64) -> Option<Value> {
    match kind {
        Kind::Float => Some(value as f32).filter(|value| value.is_finite()).map(Value::F32),
        _ => Some(value).filter(|value| value.is_finite()).map(Value::F64),
    }
}

fn infinite(kind: &Kind, value: f64) -> Value {
    if let Kind::Float = kind { Value::F32(value as f32) } else { Value::F64(value) }
}

/// Reads an `Any`, whose `@type` may come last.
struct AnyVisitor<'a>(&'a MessageDescriptor);

impl<'de> Visitor<'de> for AnyVisitor<'_> {
    type Value = DynamicMessage;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "an object with @type")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<DynamicMessage, A::Error> {
        let mut object = serde_json::Map::new();
        while let Some((name, value)) = members.next_entry::<String, Json>()? {
            if object.contains_key(&name) {
                return Err(Error::custom(format!("the field {name} is there twice")));
            }
            object.insert(name, value);
        }
        let mut any = DynamicMessage::new(self.0.clone());
        if object.is_empty() {
            return Ok(any);
        }
        let Some(Json::String(url)) = object.remove("@type") else {
            return Err(Error::custom("an Any needs the type of its message as @type"));
        };
        let Some(inner) = type_of_url(self.0.parent_pool(), &url) else {
            return Err(Error::custom(format!("the module does not know the type {url}")));
        };
        let is_empty = inner.full_name() == "google.protobuf.Empty";
        let json = match SpecialForm::of(&inner).is_some() || is_empty {
            false => Json::Object(object),
            true => {
                let value = object.remove("value");
                if let Some(name) = object.keys().next() {
                    return Err(Error::custom(format!("there is no field {name}")));
                }
                value.ok_or_else(|| Error::custom(format!("an Any of {url} needs a value")))?
            }
        };
        let message = MessageSeed(&inner).deserialize(json).map_err(Error::custom)?;
        any.set_field_by_number(1, Value::String(url));
        any.set_field_by_number(2, Value::Bytes(message.encode_to_vec().into()));
        Ok(any)
    }
}
