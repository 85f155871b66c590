//! A safe interface to the instance's one context of QuickJS.
//!
//! The `unsafe` blocks rely on three facts: there is one thread, [`start`] has made a context that is
//! never freed, and a [`Value`] owns one reference.

mod coercion;

use std::cell::{Cell, RefCell};
use std::ffi::{c_int, c_void};
use std::mem::ManuallyDrop;
use std::ptr::{NonNull, null_mut};

use rquickjs_sys as q;

const STACK_BYTES: u32 = 512 * 1024;
/// QuickJS throws a RangeError when only this much of the stack is left.
const STACK_RESERVE_BYTES: u32 = 64 * 1024;
/// A call reports at most so many rejections that nobody has handled.
const UNHANDLED_MAX: usize = 100;

thread_local! {
    static CONTEXT: Cell<*mut q::JSContext> = const { Cell::new(null_mut()) };
    /// Rejected promises without a handler, and their reasons.
    static UNHANDLED: RefCell<Vec<(Value, Value)>> = const { RefCell::new(Vec::new()) };
}

unsafe extern "C" {
    /// In `quickjs/async-context.c`.
    fn stead_enter_async_context(next: q::JSValue) -> q::JSValue;
    /// In `quickjs/objects.c`.
    fn stead_references(value: q::JSValue) -> c_int;
    /// In `quickjs/text.c`.
    fn stead_narrow_text(value: q::JSValue, length: &mut usize) -> *mut u8;
}

fn context() -> *mut q::JSContext {
    CONTEXT.get()
}

pub fn start() {
    unsafe {
        let runtime = crate::heap::new_runtime();
        q::JS_SetMaxStackSize(runtime, STACK_BYTES - STACK_RESERVE_BYTES);
        q::JS_SetHostPromiseRejectionTracker(runtime, Some(track_rejection), null_mut());
        CONTEXT.set(q::JS_NewContext(runtime));
    }
}

unsafe extern "C" fn track_rejection(
    _: *mut q::JSContext,
    promise: q::JSValue,
    reason: q::JSValue,
    is_handled: bool,
    _: *mut c_void,
) {
    let [promise, reason] = [promise, reason].map(|lent| ManuallyDrop::new(Value(lent)));
    UNHANDLED.with_borrow_mut(|unhandled| {
        if is_handled {
            unhandled.retain(|(known, _)| !known.equals(&promise));
        } else if unhandled.len() < UNHANDLED_MAX {
            unhandled.push((Value::clone(&promise), Value::clone(&reason)));
        }
    });
}

/// Takes the promises that were rejected and have no handler, each with its reason.
pub fn unhandled_rejections() -> Vec<(Value, Value)> {
    UNHANDLED.take()
}

pub fn evaluate(mut script: Vec<u8>) -> Js<Value> {
    let length = script.len() as _;
    script.push(0);
    checked(unsafe {
        q::JS_Eval(context(), script.as_ptr().cast(), length, c"<input>".as_ptr(), 0)
    })
}

/// Runs the jobs of promises until none is left.
pub fn run_jobs() -> Js<()> {
    let runtime = unsafe { q::JS_GetRuntime(context()) };
    while status(unsafe { q::JS_ExecutePendingJob(runtime, &mut null_mut()) })? > 0 {}
    Ok(())
}

/// Sets the object that new jobs and reactions of promises keep, and returns the previous one.
pub fn enter_async_context([next]: &[Value; 1]) -> Js<Value> {
    Ok(Value(unsafe { stead_enter_async_context(next.0) }))
}

pub fn has_jobs() -> bool {
    unsafe { q::JS_IsJobPending(q::JS_GetRuntime(context())) }
}

pub fn global(name: Atom) -> Js<Value> {
    Value(unsafe { q::JS_GetGlobalObject(context()) }).get(name)
}

/// The context holds an exception.
pub struct Thrown;

pub type Js<T> = Result<T, Thrown>;

impl Thrown {
    pub fn catch(self) -> Value {
        Value(unsafe { q::JS_GetException(context()) })
    }
}

/// The interned name of a property. It is never freed.
#[derive(Clone, Copy, PartialEq)]
pub struct Atom(q::JSAtom);

impl Atom {
    pub fn new(name: &str) -> Self {
        Self(unsafe { q::JS_NewAtomLen(context(), name.as_ptr().cast(), name.len() as _) })
    }

    pub fn to_value(self) -> Js<Value> {
        checked(unsafe { q::JS_AtomToString(context(), self.0) })
    }
}

/// Interns a name at its first use.
macro_rules! atom {
    ($name:expr) => {{
        thread_local!(static ATOM: $crate::js::Atom = $crate::js::Atom::new($name));
        ATOM.with(|atom| *atom)
    }};
}
pub(crate) use atom;

pub fn error(class: Atom, message: &str) -> Js<Value> {
    global(class)?.construct(&[Value::text(message)?])
}

#[cold]
pub fn type_error(message: &str) -> Thrown {
    error(atom!("TypeError"), message).map_or(Thrown, Value::throw)
}

#[repr(transparent)]
pub struct Value(q::JSValue);

impl Clone for Value {
    fn clone(&self) -> Self {
        Self(unsafe { q::JS_DupValue(context(), self.0) })
    }
}

impl Drop for Value {
    fn drop(&mut self) {
        if unsafe { q::JS_VALUE_HAS_REF_COUNT(self.0) } {
            unsafe { q::JS_FreeValue(context(), self.0) }
        }
    }
}

fn checked(value: q::JSValue) -> Js<Value> {
    if unsafe { q::JS_IsException(value) } { Err(Thrown) } else { Ok(Value(value)) }
}

fn status(code: c_int) -> Js<c_int> {
    if code < 0 { Err(Thrown) } else { Ok(code) }
}

/// The functions that get this pointer copy the arguments before they change one.
fn pointer(values: &[Value]) -> *mut q::JSValue {
    values.as_ptr().cast_mut().cast()
}

impl Value {
    pub const UNDEFINED: Self = Self(q::JS_UNDEFINED);
    pub const NULL: Self = Self(q::JS_NULL);

    pub fn bool(value: bool) -> Self {
        Self(if value { q::JS_TRUE } else { q::JS_FALSE })
    }

    pub fn number(value: impl Into<f64>) -> Self {
        Self(unsafe { q::JS_NewNumber(context(), value.into()) })
    }

    pub fn signed(value: i64) -> Js<Self> {
        checked(unsafe { q::JS_NewBigInt64(context(), value) })
    }

    pub fn unsigned(value: u64) -> Js<Self> {
        checked(unsafe { q::JS_NewBigUint64(context(), value) })
    }

    pub fn text(text: &str) -> Js<Self> {
        checked(unsafe { q::JS_NewStringLen(context(), text.as_ptr().cast(), text.len() as _) })
    }

    pub fn bytes(bytes: &[u8]) -> Js<Self> {
        checked(unsafe { q::JS_NewUint8ArrayCopy(context(), bytes.as_ptr(), bytes.len() as _) })
    }

    pub fn object() -> Js<Self> {
        checked(unsafe { q::JS_NewObject(context()) })
    }

    /// As `Object.create`.
    pub fn inheriting(prototype: &Self) -> Js<Self> {
        checked(unsafe { q::JS_NewObjectProto(context(), prototype.0) })
    }

    pub fn array(mut items: Vec<Self>) -> Js<Self> {
        unsafe {
            let array = q::JS_NewArrayFrom(context(), items.len() as _, pointer(&items));
            // QuickJS has taken the references, even if it failed.
            items.set_len(0);
            checked(array)
        }
    }

    /// A function of `N` parameters. Its closure is never freed.
    pub fn function<const N: usize, F: Fn(&[Self; N]) -> Js<Self> + 'static>(run: F) -> Js<Self> {
        Self::method(move |_, values| run(values))
    }

    /// The same for a closure that gets `this` too.
    pub fn method<const N: usize, F: Fn(&Self, &[Self; N]) -> Js<Self> + 'static>(
        run: F,
    ) -> Js<Self> {
        unsafe extern "C" fn call<const N: usize, F: Fn(&Value, &[Value; N]) -> Js<Value>>(
            _: *mut q::JSContext,
            this: q::JSValue,
            _: c_int,
            values: *mut q::JSValue,
            _: c_int,
            run: *mut c_void,
        ) -> q::JSValue {
            // QuickJS fills missing arguments with `undefined`. It may pass null if there are none.
            let values = if N == 0 { std::ptr::dangling_mut() } else { values };
            let this = ManuallyDrop::new(Value(this));
            let result = unsafe { (*run.cast::<F>())(&this, &*values.cast()) };
            result.map_or(q::JS_EXCEPTION, Value::into_raw)
        }
        let run = Box::into_raw(Box::new(run)).cast();
        checked(unsafe {
            q::JS_NewCClosure(context(), Some(call::<N, F>), c"".as_ptr(), None, N as _, 0, run)
        })
    }

    fn into_raw(self) -> q::JSValue {
        ManuallyDrop::new(self).0
    }

    fn tag(&self) -> i32 {
        unsafe { q::JS_VALUE_GET_NORM_TAG(self.0) }
    }

    pub fn is_undefined(&self) -> bool {
        self.0 == q::JS_UNDEFINED
    }

    pub fn is_nullish(&self) -> bool {
        self.is_undefined() || self.0 == q::JS_NULL
    }

    pub fn is_text(&self) -> bool {
        matches!(self.tag(), q::JS_TAG_STRING | q::JS_TAG_STRING_ROPE)
    }

    fn is_bigint(&self) -> bool {
        matches!(self.tag(), q::JS_TAG_BIG_INT | q::JS_TAG_SHORT_BIG_INT)
    }

    /// A function is none.
    pub fn is_object(&self) -> bool {
        self.tag() == q::JS_TAG_OBJECT && !unsafe { q::JS_IsFunction(context(), self.0) }
    }

    pub fn is_promise(&self) -> bool {
        unsafe { q::JS_IsPromise(self.0) }
    }

    /// A promise would pass for a message without fields.
    pub fn is_message(&self) -> bool {
        self.is_object() && !self.is_promise()
    }

    /// As `Array.isArray`, which looks through proxies.
    pub fn is_array(&self) -> bool {
        let target = || checked(unsafe { q::JS_GetProxyTarget(context(), self.0) });
        let hides_one = || target().map_err(Thrown::catch).is_ok_and(|target| target.is_array());
        unsafe { q::JS_IsArray(self.0) || (q::JS_IsProxy(self.0) && hides_one()) }
    }

    pub fn is_instance_of(&self, class: &Self) -> Js<bool> {
        Ok(status(unsafe { q::JS_IsInstanceOf(context(), self.0, class.0) })? > 0)
    }

    /// The reference count of an object, and 0 for any other value.
    pub fn references(&self) -> i32 {
        unsafe { stead_references(self.0) }
    }

    /// As `Object.is`.
    pub fn equals(&self, other: &Self) -> bool {
        self.0 == other.0 || unsafe { q::JS_IsSameValue(context(), self.0, other.0) }
    }

    pub fn as_bool(&self) -> Option<bool> {
        (self.tag() == q::JS_TAG_BOOL).then(|| unsafe { q::JS_VALUE_GET_BOOL(self.0) })
    }

    pub fn as_number(&self) -> Option<f64> {
        match self.tag() {
            q::JS_TAG_INT => Some(unsafe { q::JS_VALUE_GET_INT(self.0) }.into()),
            q::JS_TAG_FLOAT64 => Some(unsafe { q::JS_VALUE_GET_FLOAT64(self.0) }),
            _ => None,
        }
    }

    pub fn as_i32(&self) -> Option<i32> {
        self.as_number().and_then(|n| (f64::from(n as i32) == n).then_some(n as i32))
    }

    pub fn as_u32(&self) -> Option<u32> {
        self.as_number().and_then(|n| (f64::from(n as u32) == n).then_some(n as u32))
    }

    /// The lowest 64 bits of a bigint.
    fn low_bits(&self) -> Option<i64> {
        let mut bits = 0;
        (self.is_bigint() && unsafe { q::JS_ToBigInt64(context(), &mut bits, self.0) } == 0)
            .then_some(bits)
    }

    pub fn as_i64(&self) -> Option<i64> {
        self.low_bits().filter(|&bits| Self::signed(bits).is_ok_and(|again| again.equals(self)))
    }

    pub fn as_u64(&self) -> Option<u64> {
        let bits = self.low_bits()? as u64;
        Self::unsigned(bits).is_ok_and(|again| again.equals(self)).then_some(bits)
    }

    /// A copy of a Uint8Array. Any JavaScript could free the original.
    pub fn to_bytes(&self) -> Option<Vec<u8>> {
        unsafe { self.as_bytes() }.map(<[u8]>::to_vec).map_err(Thrown::catch).ok()
    }

    /// The bytes of a Uint8Array.
    ///
    /// # Safety
    ///
    /// No JavaScript may run while they are in use.
    pub unsafe fn as_bytes(&self) -> Js<&[u8]> {
        let mut length = 0;
        let bytes = unsafe { q::JS_GetUint8Array(context(), &mut length, self.0) };
        if bytes.is_null() {
            return Err(Thrown);
        }
        Ok(unsafe { std::slice::from_raw_parts(bytes, length as _) })
    }

    fn as_ascii(&self) -> Option<&str> {
        let mut length = 0;
        let start = NonNull::new(unsafe { stead_narrow_text(self.0, &mut length) })?;
        let bytes = unsafe { std::slice::from_raw_parts(start.as_ptr(), length) };
        bytes.is_ascii().then(|| unsafe { str::from_utf8_unchecked(bytes) })
    }

    /// Lends `String(value).toWellFormed()`.
    pub fn with_text<T>(&self, read: impl FnOnce(&str) -> T) -> Js<T> {
        if let Some(text) = self.as_ascii() {
            return Ok(read(text));
        }
        let mut length = 0;
        let text = unsafe { q::JS_ToCStringLen2(context(), &mut length, self.0, false) };
        if text.is_null() {
            return Err(Thrown);
        }
        let bytes = unsafe { std::slice::from_raw_parts(text.cast(), length as _) };
        let result = match str::from_utf8(bytes) {
            Ok(text) => read(text),
            Err(_) => read(&well_formed(bytes)),
        };
        unsafe { q::JS_FreeCString(context(), text) };
        Ok(result)
    }

    /// How an error names the value: a number as it is, anything else by its type.
    pub fn description(&self) -> String {
        let text = || self.with_text(str::to_owned).unwrap_or_default();
        match self.tag() {
            _ if self.is_bigint() => text() + "n",
            _ if self.is_text() => "string".into(),
            _ if self.is_promise() => "a promise: write `await` before it".into(),
            _ if self.is_object() => "object".into(),
            q::JS_TAG_OBJECT => "function".into(),
            q::JS_TAG_BOOL => "boolean".into(),
            q::JS_TAG_SYMBOL => "symbol".into(),
            _ => text(),
        }
    }

    pub fn get(&self, name: Atom) -> Js<Self> {
        checked(unsafe { q::JS_GetProperty(context(), self.0, name.0) })
    }

    pub fn at(&self, index: u32) -> Js<Self> {
        checked(unsafe { q::JS_GetPropertyUint32(context(), self.0, index) })
    }

    /// The elements of an array.
    pub fn items(&self) -> Js<impl Iterator<Item = Js<Self>>> {
        let length = self.get(atom!("length"))?.as_u32().unwrap_or_default();
        Ok((0..length).map(|index| self.at(index)))
    }

    /// The `#private` fields of an object, each as an array of its name and its value.
    pub fn private_fields(&self) -> Js<Self> {
        let (mut names, mut count) = (null_mut(), 0);
        let flags = q::JS_GPN_PRIVATE_MASK as _;
        status(unsafe {
            q::JS_GetOwnPropertyNames(context(), &mut names, &mut count, self.0, flags)
        })?;
        let field = |at: u32| {
            let name = Atom(unsafe { (*names.add(at as usize)).atom });
            Self::array(vec![name.to_value()?, self.get(name)?])
        };
        let fields: Js<Vec<_>> = (0..count).map(field).collect();
        unsafe { q::JS_FreePropertyEnum(context(), names, count) };
        Self::array(fields?)
    }

    /// Defines a property, as an object literal does.
    pub fn with(self, name: Atom, value: Self) -> Js<Self> {
        let (value, flags) = (value.into_raw(), q::JS_PROP_C_W_E as _);
        status(unsafe { q::JS_DefinePropertyValue(context(), self.0, name.0, value, flags) })?;
        Ok(self)
    }

    pub fn define_at(&self, index: u32, value: Self) -> Js<()> {
        let value = value.into_raw();
        let flags = q::JS_PROP_C_W_E as _;
        status(unsafe { q::JS_DefinePropertyValueUint32(context(), self.0, index, value, flags) })?;
        Ok(())
    }

    pub fn call(&self, values: &[Self]) -> Js<Self> {
        let count = values.len() as _;
        checked(unsafe { q::JS_Call(context(), self.0, q::JS_UNDEFINED, count, pointer(values)) })
    }

    pub fn invoke(&self, method: Atom, values: &[Self]) -> Js<Self> {
        let count = values.len() as _;
        checked(unsafe { q::JS_Invoke(context(), self.0, method.0, count, pointer(values)) })
    }

    pub fn construct(&self, values: &[Self]) -> Js<Self> {
        let count = values.len() as _;
        checked(unsafe { q::JS_CallConstructor(context(), self.0, count, pointer(values)) })
    }

    pub fn throw(self) -> Thrown {
        unsafe { q::JS_Throw(context(), self.into_raw()) };
        Thrown
    }
}

/// QuickJS writes half of a surrogate pair as three bytes, of which the first is 0xED.
#[cold]
fn well_formed(bytes: &[u8]) -> String {
    let replaced = |invalid: &[u8]| if invalid == [0xED] { "\u{FFFD}" } else { "" };
    bytes.utf8_chunks().flat_map(|chunk| [chunk.valid(), replaced(chunk.invalid())]).collect()
}
