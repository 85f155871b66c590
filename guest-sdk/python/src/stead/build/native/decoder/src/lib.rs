//! The extension module `_stead_decoder`. `stead.build.system.decoders` describes the types to it.
//!
//! It reads a message as encoders write it: valid, with known fields only, in the order of their
//! numbers. At anything else it gives up, and the decoder of `stead._codec` begins again. So that one
//! alone has the rules for merging and skipping, and the errors.

#![no_std]

mod python;

use python::{Borrowed, Object};

/// Deeper messages are left to Python, which has a check of its stack.
const DEPTH_MAX: u32 = 32;

/// `KINDS` in Python has the same order.
mod kind {
    pub const STRING: u8 = 0;
    pub const BYTES: u8 = 1;
    pub const MESSAGE: u8 = 2;
    pub const ENUM: u8 = 3;
    pub const BOOL: u8 = 4;
    pub const INT32: u8 = 5;
    pub const INT64: u8 = 6;
    pub const UINT32: u8 = 7;
    pub const UINT64: u8 = 8;
    pub const SINT32: u8 = 9;
    pub const SINT64: u8 = 10;
    pub const FIXED32: u8 = 11;
    pub const FIXED64: u8 = 12;
    pub const SFIXED32: u8 = 13;
    pub const SFIXED64: u8 = 14;
    pub const FLOAT: u8 = 15;
    pub const DOUBLE: u8 = 16;
}

mod shape {
    pub const SINGLE: u8 = 0;
    pub const REPEATED: u8 = 1;
    pub const PACKED: u8 = 2;
    pub const MAP: u8 = 3;
}

/// A list: the class, 8 bytes for each field, and then 4 objects for each.
#[derive(Clone, Copy)]
struct Plan<'a>(Borrowed<'a>);

struct Field<'a> {
    tag: u64,
    kind: u8,
    shape: u8,
    /// From 1 to 63 for a member of a oneof.
    oneof: u8,
    is_converted: bool,
    plan: Plan<'a>,
    position: usize,
}

/// The objects of a field.
#[derive(Clone, Copy)]
enum Part {
    Attribute,
    Default,
    /// The plan of a message or of a map's entry, or the members of an enum by their numbers.
    Type,
    /// Makes a `datetime` or a `timedelta`.
    Conversion,
}

impl<'a> Plan<'a> {
    fn part(self, position: usize, part: Part) -> Option<Borrowed<'a>> {
        self.0.item(2 + 4 * position + part as usize)
    }

    fn message(self, mut input: Input<'_>, depth: u32) -> Option<Object> {
        if depth > DEPTH_MAX {
            return None;
        }
        let message = self.0.item(0)?.instance()?;
        let (layout, _) = self.0.item(1)?.bytes()?.as_chunks();
        let mut oneofs = 0_u64;
        for (position, &[a, b, c, d, kind, shape, oneof, converted]) in layout.iter().enumerate() {
            let (tag, is_converted) = (u32::from_le_bytes([a, b, c, d]).into(), converted != 0);
            let field = Field { tag, kind, shape, oneof, is_converted, plan: self, position };
            let value = field.read(&mut input, &mut oneofs, depth)?;
            message.borrow().set_attribute(field.part(Part::Attribute)?, value.borrow())?;
        }
        input.0.is_empty().then_some(message)
    }
}

impl<'a> Field<'a> {
    fn part(&self, part: Part) -> Option<Borrowed<'a>> {
        self.plan.part(self.position, part)
    }

    fn read(&self, input: &mut Input<'_>, oneofs: &mut u64, depth: u32) -> Option<Object> {
        match self.shape {
            shape::SINGLE if input.has(self.tag) => {
                let bit = 1_u64.checked_shl(self.oneof.into())? & !1;
                if *oneofs & bit != 0 {
                    return None;
                }
                *oneofs |= bit;
                self.converted(self.value(input, depth)?)
            }
            shape::SINGLE => Some(self.part(Part::Default)?.to_object()),
            shape::REPEATED => {
                let list = Object::list()?;
                while input.has(self.tag) {
                    list.borrow().append(self.converted(self.value(input, depth)?)?.borrow())?;
                }
                Some(list)
            }
            shape::PACKED => {
                let list = Object::list()?;
                while input.has(self.tag) {
                    let mut packed = input.delimited()?;
                    while !packed.0.is_empty() {
                        list.borrow().append(self.value(&mut packed, depth)?.borrow())?;
                    }
                }
                Some(list)
            }
            shape::MAP => self.map(input, depth),
            _ => None,
        }
    }

    fn map(&self, input: &mut Input<'_>, depth: u32) -> Option<Object> {
        let (map, plan) = (Object::dict()?, Plan(self.part(Part::Type)?));
        while input.has(self.tag) {
            let entry = self.value(input, depth)?;
            let of = |position| entry.borrow().attribute(plan.part(position, Part::Attribute)?);
            let (key, value) = (of(0)?, of(1).filter(|value| !value.borrow().is_none())?);
            map.borrow().insert(key.borrow(), self.converted(value)?.borrow())?;
        }
        Some(map)
    }

    fn converted(&self, value: Object) -> Option<Object> {
        match self.is_converted {
            true => self.part(Part::Conversion)?.call(value.borrow()),
            false => Some(value),
        }
    }

    fn value(&self, input: &mut Input<'_>, depth: u32) -> Option<Object> {
        let zigzag = |value: u64| (value >> 1) as i64 ^ -((value & 1) as i64);
        match self.kind {
            kind::STRING => Object::text(input.delimited()?.0),
            kind::BYTES => Object::bytes(input.delimited()?.0),
            kind::MESSAGE => Plan(self.part(Part::Type)?).message(input.delimited()?, depth + 1),
            kind::ENUM => {
                let number = Object::signed((input.varint()? as i32).into())?;
                let member = self.part(Part::Type)?.get(number.borrow());
                Some(member.map_or(number, Borrowed::to_object))
            }
            kind::BOOL => Object::bool(input.varint()? != 0),
            kind::INT32 => Object::signed((input.varint()? as i32).into()),
            kind::INT64 => Object::signed(input.varint()? as i64),
            kind::UINT32 => Object::unsigned((input.varint()? as u32).into()),
            kind::UINT64 => Object::unsigned(input.varint()?),
            kind::SINT32 => Object::signed(zigzag((input.varint()? as u32).into())),
            kind::SINT64 => Object::signed(zigzag(input.varint()?)),
            kind::FIXED32 => Object::unsigned(u32::from_le_bytes(input.fixed()?).into()),
            kind::FIXED64 => Object::unsigned(u64::from_le_bytes(input.fixed()?)),
            kind::SFIXED32 => Object::signed(i32::from_le_bytes(input.fixed()?).into()),
            kind::SFIXED64 => Object::signed(i64::from_le_bytes(input.fixed()?)),
            // Python widens a NaN in a way of its own.
            kind::FLOAT => match f32::from_le_bytes(input.fixed()?) {
                value if value.is_nan() => None,
                value => Object::float(value.into()),
            },
            kind::DOUBLE => Object::float(f64::from_le_bytes(input.fixed()?)),
            _ => None,
        }
    }
}

/// What is left to read.
#[derive(Clone, Copy)]
struct Input<'a>(&'a [u8]);

impl Input<'_> {
    /// Takes the tag, if it is next.
    fn has(&mut self, tag: u64) -> bool {
        let mut rest = *self;
        let is_next = rest.varint() == Some(tag);
        if is_next {
            *self = rest;
        }
        is_next
    }

    fn varint(&mut self) -> Option<u64> {
        let mut value = 0;
        for position in 0..10 {
            let [byte] = self.fixed()?;
            value |= u64::from(byte & 0x7F) << (7 * position);
            if byte < 0x80 {
                return Some(value);
            }
        }
        None
    }

    fn fixed<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (bytes, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(*bytes)
    }

    fn delimited(&mut self) -> Option<Self> {
        let length = self.varint()?.try_into().ok()?;
        let (part, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(Self(part))
    }
}

/// None if it gives up.
fn decode(plan: Borrowed<'_>, data: Borrowed<'_>) -> Option<Object> {
    Plan(plan).message(Input(data.bytes()?), 0)
}

#[panic_handler]
fn panic(_: &core::panic::PanicInfo<'_>) -> ! {
    core::arch::wasm32::unreachable()
}
