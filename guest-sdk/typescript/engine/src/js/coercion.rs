//! Values as WebAssembly takes them. The conversions may run any JavaScript.

use rquickjs_sys as q;

use super::{Js, Thrown, Value, context, status};

impl Value {
    /// `value | 0`
    pub fn coerce_i32(&self) -> Js<i32> {
        let mut number = 0;
        status(unsafe { q::JS_ToInt32(context(), &mut number, self.0) }).map(|_| number)
    }

    /// `BigInt.asIntN(64, value)`
    pub fn coerce_i64(&self) -> Js<i64> {
        let mut number = 0;
        status(unsafe { q::JS_ToBigInt64(context(), &mut number, self.0) }).map(|_| number)
    }

    /// `+value`
    pub fn coerce_f64(&self) -> Js<f64> {
        let mut number = 0.0;
        status(unsafe { q::JS_ToFloat64(context(), &mut number, self.0) }).map(|_| number)
    }

    pub fn is_null(&self) -> bool {
        self.0 == q::JS_NULL
    }

    /// The bytes of an ArrayBuffer. Any JavaScript could free them.
    pub fn buffer(&self) -> Js<*mut [u8]> {
        let mut length = 0;
        let bytes = unsafe { q::JS_GetArrayBuffer(context(), &mut length, self.0) };
        if bytes.is_null() {
            return Err(Thrown);
        }
        Ok(std::ptr::slice_from_raw_parts_mut(bytes, length as _))
    }
}
