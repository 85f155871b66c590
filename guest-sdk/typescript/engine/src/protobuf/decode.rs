//! Reads protobuf into an object.

use std::borrow::Cow;

use super::create;
use super::schema::*;
use crate::js::{self, Js, Thrown, Value, atom};

pub fn decode_array(schema: &Schema, bytes: &Value) -> Js<Value> {
    let Some(bytes) = bytes.to_bytes() else {
        return Reader { rest: &[], outermost: schema }.invalid("it is no Uint8Array");
    };
    decode(schema, &bytes)
}

pub fn decode(schema: &Schema, bytes: &[u8]) -> Js<Value> {
    Reader { rest: bytes, outermost: schema }.message(schema, 0)
}

struct Reader<'a> {
    rest: &'a [u8],
    /// Errors name it.
    outermost: &'a Schema,
}

/// What has been read for one property.
#[derive(Default)]
struct Slot<'a> {
    value: Option<Value>,
    items: Vec<Value>,
    /// A message is read last, because it may come in several parts, which are merged.
    message: Option<(&'a Field, Cow<'a, [u8]>)>,
}

impl<'a> Reader<'a> {
    fn message(mut self, schema: &Schema, depth: u32) -> Js<Value> {
        let depth = self.deeper(depth)?;
        let fields = schema.fields()?;
        let mut slots: Vec<_> = fields.iter().map(|_| Slot::default()).collect();
        while !self.rest.is_empty() {
            let (number, wire_type) = self.tag()?;
            // Most types number their fields from 1 on.
            let guess = fields.get(number as usize - 1);
            match guess.into_iter().chain(fields).find(|field| field.number == number) {
                Some(field) if wire_type == field.kind.wire_type() => {
                    let slot = &mut slots[field.slot];
                    if matches!(field.kind, Kind::Message(_)) && !field.is_list() {
                        let part = self.delimited()?.rest;
                        match &mut slot.message {
                            Some((of, parts)) if of.number == number => parts.to_mut().extend(part),
                            other => *other = Some((field, part.into())),
                        }
                        continue;
                    }
                    let value = self.value(field.kind, depth)?;
                    match field.label {
                        _ if field.is_list() => slot.items.push(value),
                        Label::Oneof => {
                            (slot.value, slot.message) = (Some(field.case(value)?), None)
                        }
                        _ => slot.value = Some(value),
                    }
                }
                Some(field) if wire_type == DELIMITED && field.is_list() => {
                    let mut packed = self.delimited()?;
                    while !packed.rest.is_empty() {
                        slots[field.slot].items.push(packed.value(field.kind, depth)?);
                    }
                }
                _ => self.skip(number, wire_type, depth)?,
            }
        }
        let mut message = Value::object()?;
        for (index, (field, mut slot)) in fields.iter().zip(slots).enumerate() {
            if let Some((of, parts)) = &slot.message
                && let Kind::Message(inner) = of.kind
            {
                let value =
                    Reader { rest: parts, outermost: self.outermost }.message(inner, depth)?;
                slot.value = Some(if of.label == Label::Oneof { of.case(value)? } else { value });
            }
            let value = match slot.value {
                Some(value) => value,
                None if field.slot != index => continue,
                None if field.is_list() => field.collect(slot.items)?,
                None => create::default(field, depth)?,
            };
            message = message.with(field.property, value)?;
        }
        Ok(message)
    }

    fn value(&mut self, kind: Kind, depth: u32) -> Js<Value> {
        let zigzag = |n: u64| (n >> 1) as i64 ^ -((n & 1) as i64);
        Ok(match kind {
            Kind::Message(inner) => self.delimited()?.message(inner, depth)?,
            Kind::String => match str::from_utf8(self.delimited()?.rest) {
                Ok(text) => Value::text(text)?,
                Err(_) => return self.invalid("a string in it is not UTF-8"),
            },
            Kind::Bytes => Value::bytes(self.delimited()?.rest)?,
            Kind::Bool => Value::bool(self.varint()? != 0),
            Kind::Double => Value::number(f64::from_le_bytes(self.fixed()?)),
            Kind::Float => Value::number(f32::from_le_bytes(self.fixed()?)),
            Kind::Int32 => Value::number(self.varint()? as i32),
            Kind::Uint32 => Value::number(self.varint()? as u32),
            Kind::Sint32 => Value::number(zigzag((self.varint()? as u32).into()) as i32),
            Kind::Fixed32 => Value::number(u32::from_le_bytes(self.fixed()?)),
            Kind::Sfixed32 => Value::number(i32::from_le_bytes(self.fixed()?)),
            Kind::Int64 => Value::signed(self.varint()? as i64)?,
            Kind::Uint64 => Value::unsigned(self.varint()?)?,
            Kind::Sint64 => Value::signed(zigzag(self.varint()?))?,
            Kind::Fixed64 => Value::unsigned(u64::from_le_bytes(self.fixed()?))?,
            Kind::Sfixed64 => Value::signed(i64::from_le_bytes(self.fixed()?))?,
        })
    }

    fn skip(&mut self, number: u32, wire_type: u32, depth: u32) -> Js<()> {
        match wire_type {
            VARINT => self.varint().map(drop),
            FIXED_64 => self.fixed::<8>().map(drop),
            FIXED_32 => self.fixed::<4>().map(drop),
            DELIMITED => self.delimited().map(drop),
            GROUP => loop {
                match self.tag()? {
                    (end, GROUP_END) if end == number => return Ok(()),
                    (inner, wire_type) => self.skip(inner, wire_type, self.deeper(depth)?)?,
                }
            },
            _ => self.invalid(&format!("it has a field of the unknown wire type {wire_type}")),
        }
    }

    fn tag(&mut self) -> Js<(u32, u32)> {
        match u32::try_from(self.varint()?) {
            Ok(tag) if tag >> 3 > 0 => Ok((tag >> 3, tag & 7)),
            _ => self.invalid("the number of a field is out of range"),
        }
    }

    fn varint(&mut self) -> Js<u64> {
        let mut value = 0;
        for (index, byte) in self.rest.iter().take(10).enumerate() {
            value |= u64::from(byte & 0x7f) << (7 * index);
            if *byte < 0x80 {
                self.rest = &self.rest[index + 1..];
                return Ok(value);
            }
        }
        self.invalid("it ends within a number")
    }

    fn fixed<const N: usize>(&mut self) -> Js<[u8; N]> {
        let Some((bytes, rest)) = self.rest.split_first_chunk() else {
            return self.invalid("it ends within a number");
        };
        self.rest = rest;
        Ok(*bytes)
    }

    fn delimited(&mut self) -> Js<Reader<'a>> {
        let length = usize::try_from(self.varint()?).unwrap_or(usize::MAX);
        match self.rest.split_off(..length) {
            Some(rest) => Ok(Reader { rest, outermost: self.outermost }),
            None => self.invalid("it ends within a field"),
        }
    }

    fn deeper(&self, depth: u32) -> Js<u32> {
        if depth > DEPTH_MAX {
            return self.invalid(&format!("it is nested more than {DEPTH_MAX} deep"));
        }
        Ok(depth + 1)
    }

    #[cold]
    fn invalid<T>(&self, reason: &str) -> Js<T> {
        let message = format!("not a valid {}: {reason}", self.outermost.name);
        Err(js::error(atom!("Error"), &message).map_or(Thrown, Value::throw))
    }
}
