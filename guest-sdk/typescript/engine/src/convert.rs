//! The basic types of WIT in JavaScript.

use crate::js::{self, Js, Thrown, Value, atom};

pub trait ToJs {
    fn to_js(&self) -> Js<Value>;
}

pub trait FromJs: Sized {
    fn from_js(value: &Value) -> Js<Self>;
}

#[cold]
pub fn expected(wanted: &str, found: &Value) -> Thrown {
    js::type_error(&format!("the host takes {wanted}, not {}", found.description()))
}

macro_rules! scalars {
    ($($type:ty, $wanted:literal, $read:ident, |$value:ident| $write:expr;)*) => {$(
        impl FromJs for $type {
            fn from_js(value: &Value) -> Js<Self> {
                value.$read().ok_or_else(|| expected($wanted, value))
            }
        }

        impl ToJs for $type {
            fn to_js(&self) -> Js<Value> {
                let $value = self;
                $write
            }
        }
    )*};
}

scalars! {
    bool, "a boolean", as_bool, |value| Ok(Value::bool(*value));
    u32, "an integer of 32 bits from 0 on", as_u32, |value| Ok(Value::number(*value));
    i64, "a bigint of 64 bits", as_i64, |value| Value::signed(*value);
    u64, "a bigint of 64 bits from 0n on", as_u64, |value| Value::unsigned(*value);
    Vec<u8>, "a Uint8Array", to_bytes, |value| Value::bytes(value);
}

impl ToJs for u16 {
    fn to_js(&self) -> Js<Value> {
        Ok(Value::number(*self))
    }
}

impl ToJs for () {
    fn to_js(&self) -> Js<Value> {
        Ok(Value::UNDEFINED)
    }
}

impl FromJs for () {
    fn from_js(_: &Value) -> Js<Self> {
        Ok(())
    }
}

impl FromJs for Value {
    fn from_js(value: &Value) -> Js<Self> {
        Ok(value.clone())
    }
}

impl ToJs for String {
    fn to_js(&self) -> Js<Value> {
        Value::text(self)
    }
}

impl FromJs for String {
    fn from_js(value: &Value) -> Js<Self> {
        if value.is_text() {
            value.with_text(str::to_owned)
        } else {
            Err(expected("a string", value))
        }
    }
}

impl<T: ToJs> ToJs for Option<T> {
    fn to_js(&self) -> Js<Value> {
        self.as_ref().map_or(Ok(Value::NULL), T::to_js)
    }
}

impl<T: FromJs> FromJs for Option<T> {
    fn from_js(value: &Value) -> Js<Self> {
        if value.is_nullish() { Ok(None) } else { T::from_js(value).map(Some) }
    }
}

impl<T: ToJs> ToJs for Vec<T> {
    fn to_js(&self) -> Js<Value> {
        Value::array(self.iter().map(T::to_js).collect::<Js<_>>()?)
    }
}

impl<T: FromJs> FromJs for Vec<T> {
    fn from_js(value: &Value) -> Js<Self> {
        let mut list = Self::new();
        for item in value.items()? {
            list.push(T::from_js(&item?)?);
        }
        Ok(list)
    }
}

/// An error of the host is thrown as the `payload` of an Error.
impl<T: ToJs, E: ToJs> ToJs for Result<T, E> {
    fn to_js(&self) -> Js<Value> {
        match self {
            Ok(value) => value.to_js(),
            Err(payload) => {
                let error = js::error(atom!("Error"), "the host has refused the call")?;
                Err(error.with(atom!("payload"), payload.to_js()?)?.throw())
            }
        }
    }
}
