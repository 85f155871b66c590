//! Writes the JSON of a reply straight from its encoding, without decoding it into a message first.
//!
//! This works for what protobuf libraries write: known fields, in the order of their numbers. Other encodings, and
//! types with maps, oneofs or a JSON form of their own, go through `json_write`, which gives the same text.

use bytes::{Buf as _, Bytes};
use prost::encoding::{WireType, decode_key, decode_varint};
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, Value};

use crate::json_write::{self, EnumFormat, JsonStyle, SpecialForm};
use crate::limits;
use crate::transcode;
use stead_common::Status;

/// Writes the messages of one type.
pub struct JsonWriter {
    /// That type first, then the types of its fields.
    types: Vec<JsonType>,
}

struct JsonType {
    descriptor: MessageDescriptor,
    /// None if messages of this type have to be decoded.
    fields: Option<Vec<JsonField>>,
}

struct JsonField {
    number: u32,
    /// `"name":`
    key: Vec<u8>,
    kind: Kind,
    /// For a message: its place among the types.
    inner: Option<usize>,
    is_list: bool,
    /// The value that is written if the field is missing. None for a field with presence.
    default: Option<Value>,
}

impl JsonWriter {
    pub fn new(message: MessageDescriptor) -> Self {
        let mut found = vec![message];
        let mut types = Vec::new();
        let mut field_count = 0;
        while let Some(descriptor) = found.get(types.len()).cloned() {
            field_count += descriptor.fields().len();
            let is_direct = field_count <= limits::JSON_DIRECT_FIELDS_MAX && is_plain(&descriptor);
            let fields = descriptor.fields().map(|field| JsonField::new(&field, &mut found));
            let fields = is_direct.then(|| fields.collect());
            types.push(JsonType { descriptor, fields });
        }
        Self { types }
    }

    /// The same as [`transcode::to_json_with`].
    pub fn write(&self, bytes: Bytes, enums: EnumFormat) -> Result<Vec<u8>, Status> {
        match self.direct(&bytes, enums) {
            Some(json) => Ok(json),
            None => transcode::to_json_with(&self.types[0].descriptor, bytes, enums),
        }
    }

    /// None if the message has to be decoded.
    pub fn direct(&self, bytes: &[u8], enums: EnumFormat) -> Option<Vec<u8>> {
        self.types[0].fields.as_ref()?;
        let mut out = Vec::with_capacity(bytes.len() * 2 + 64);
        self.message(&mut out, 0, bytes, enums.into())?;
        Some(out)
    }

    fn message(
        &self,
        out: &mut Vec<u8>,
        index: usize,
        mut rest: &[u8],
        style: JsonStyle,
    ) -> Option<()> {
        let JsonType { descriptor, fields } = &self.types[index];
        let Some(fields) = fields else {
            let decoded = DynamicMessage::decode(descriptor.clone(), rest).ok()?;
            return json_write::message(out, &decoded, style).ok();
        };
        let style = style.deeper()?;
        out.push(b'{');
        for field in fields {
            match (take_key(&mut rest, field.number), &field.default) {
                (None, None) => continue,
                (None, Some(default)) => {
                    out.extend_from_slice(&field.key);
                    json_write::value(out, default, &field.kind, style).ok()?;
                }
                (Some(wire_type), _) => {
                    out.extend_from_slice(&field.key);
                    match field.is_list {
                        true => self.list(out, field, wire_type, &mut rest, style)?,
                        false => self.value(out, field, wire_type, &mut rest, style)?,
                    }
                }
            }
            out.push(b',');
        }
        close(out, b'}');
        rest.is_empty().then_some(())
    }

    fn list(
        &self,
        out: &mut Vec<u8>,
        field: &JsonField,
        first: WireType,
        rest: &mut &[u8],
        style: JsonStyle,
    ) -> Option<()> {
        out.push(b'[');
        let own = field.kind.wire_type();
        let mut next = Some(first);
        while let Some(wire_type) = next {
            if wire_type == WireType::LengthDelimited && own != wire_type {
                let mut packed = delimited(rest)?;
                while !packed.is_empty() {
                    self.value(out, field, own, &mut packed, style)?;
                    out.push(b',');
                }
            } else {
                self.value(out, field, wire_type, rest, style)?;
                out.push(b',');
            }
            next = take_key(rest, field.number);
        }
        close(out, b']');
        Some(())
    }

    fn value(
        &self,
        out: &mut Vec<u8>,
        field: &JsonField,
        wire_type: WireType,
        rest: &mut &[u8],
        style: JsonStyle,
    ) -> Option<()> {
        if wire_type != field.kind.wire_type() {
            return None;
        }
        let mut varint = || decode_varint(rest).ok();
        let value = match field.kind {
            Kind::Message(_) => return self.message(out, field.inner?, delimited(rest)?, style),
            Kind::String => return text(out, delimited(rest)?),
            Kind::Bytes => Value::Bytes(Bytes::copy_from_slice(delimited(rest)?)),
            Kind::Bool => Value::Bool(varint()? != 0),
            Kind::Enum(_) => Value::EnumNumber(varint()? as i32),
            Kind::Int32 => Value::I32(varint()? as i32),
            Kind::Int64 => Value::I64(varint()? as i64),
            Kind::Uint32 => Value::U32(varint()? as u32),
            Kind::Uint64 => Value::U64(varint()?),
            Kind::Sint32 => Value::I32(from_zigzag((varint()? as u32).into()) as i32),
            Kind::Sint64 => Value::I64(from_zigzag(varint()?)),
            Kind::Fixed32 => Value::U32(rest.try_get_u32_le().ok()?),
            Kind::Fixed64 => Value::U64(rest.try_get_u64_le().ok()?),
            Kind::Sfixed32 => Value::I32(rest.try_get_i32_le().ok()?),
            Kind::Sfixed64 => Value::I64(rest.try_get_i64_le().ok()?),
            Kind::Float => Value::F32(rest.try_get_f32_le().ok()?),
            Kind::Double => Value::F64(rest.try_get_f64_le().ok()?),
        };
        json_write::value(out, &value, &field.kind, style).ok()
    }
}

impl JsonField {
    /// Adds the field's message type to those that were `found`.
    fn new(field: &FieldDescriptor, found: &mut Vec<MessageDescriptor>) -> Self {
        let kind = field.kind();
        let inner = kind.as_message().map(|inner| {
            found.iter().position(|known| known == inner).unwrap_or_else(|| {
                found.push(inner.clone());
                found.len() - 1
            })
        });
        let mut key = Vec::new();
        json_write::name(&mut key, field.json_name(), &mut true);
        let default = (!field.supports_presence()).then(|| Value::default_value_for_field(field));
        Self { number: field.number(), key, kind, inner, is_list: field.is_list(), default }
    }
}

/// Whether each field can be written as soon as it is read.
fn is_plain(message: &MessageDescriptor) -> bool {
    SpecialForm::of(message).is_none()
        && message.descriptor_proto().field.is_sorted_by_key(|field| field.number())
        && message.oneofs().all(|oneof| oneof.fields().len() == 1)
        && message.fields().all(|field| !field.is_map() && !field.is_group())
}

/// Takes the next key if it has this number.
#[inline]
fn take_key(rest: &mut &[u8], number: u32) -> Option<WireType> {
    // The key of a number below 16 is one byte.
    let (&first, after) = rest.split_first()?;
    if first < 0x80 {
        if u32::from(first >> 3) != number {
            return None;
        }
        let wire_type = WireType::try_from(u64::from(first & 7)).ok()?;
        *rest = after;
        return Some(wire_type);
    }
    let mut after = *rest;
    let (_, wire_type) = decode_key(&mut after).ok().filter(|(found, _)| *found == number)?;
    *rest = after;
    Some(wire_type)
}

/// Most texts are ASCII that needs no escape. They take one pass, not one to check them and one to escape them.
fn text(out: &mut Vec<u8>, bytes: &[u8]) -> Option<()> {
    let is_plain = |byte: u8| (b' '..0x80).contains(&byte) & (byte != b'"') & (byte != b'\\');
    // Without an early end, the loop can use vector instructions.
    if !bytes.iter().fold(true, |all, byte| all & is_plain(*byte)) {
        return serde_json::to_writer(out, str::from_utf8(bytes).ok()?).ok();
    }
    out.push(b'"');
    out.extend_from_slice(bytes);
    out.push(b'"');
    Some(())
}

fn delimited<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::try_from(decode_varint(rest).ok()?).ok()?;
    rest.split_off(..length)
}

fn from_zigzag(value: u64) -> i64 {
    (value >> 1) as i64 ^ -((value & 1) as i64)
}

/// Ends an object or a list, in the place of the last comma.
fn close(out: &mut Vec<u8>, bracket: u8) {
    out.pop_if(|last| *last == b',');
    out.push(bracket);
}
