//! What the decoder needs of CPython's stable ABI, with references counted.
//!
//! Only the interpreter calls this library, so its lock is always held. `None` may leave an exception
//! set, which `decode` clears.

use core::ffi::{c_char, c_int, c_void};
use core::marker::PhantomData;
use core::mem::ManuallyDrop;
use core::ptr::{NonNull, null, null_mut};
use core::slice;

type Raw = *mut c_void;

unsafe extern "C" {
    static mut _Py_NoneStruct: c_void;

    fn PyBool_FromLong(value: isize) -> Raw;
    fn PyBytes_AsStringAndSize(bytes: Raw, start: *mut *const u8, length: *mut isize) -> c_int;
    fn PyBytes_FromStringAndSize(start: *const u8, length: isize) -> Raw;
    fn PyCMethod_New(method: *const Method, receiver: Raw, module: Raw, class: Raw) -> Raw;
    fn PyDict_GetItem(dict: Raw, key: Raw) -> Raw;
    fn PyDict_New() -> Raw;
    fn PyDict_SetItem(dict: Raw, key: Raw, value: Raw) -> c_int;
    fn PyErr_Clear();
    fn PyFloat_FromDouble(value: f64) -> Raw;
    fn PyList_Append(list: Raw, item: Raw) -> c_int;
    fn PyList_GetItem(list: Raw, index: isize) -> Raw;
    fn PyList_New(length: isize) -> Raw;
    fn PyLong_FromLongLong(value: i64) -> Raw;
    fn PyLong_FromUnsignedLongLong(value: u64) -> Raw;
    fn PyModuleDef_Init(module: *mut Module) -> Raw;
    fn PyObject_GetAttr(object: Raw, name: Raw) -> Raw;
    fn PyObject_SetAttr(object: Raw, name: Raw, value: Raw) -> c_int;
    fn PyObject_Vectorcall(function: Raw, arguments: *const Raw, count: usize, names: Raw) -> Raw;
    fn PyType_GenericAlloc(class: Raw, items: isize) -> Raw;
    fn PyUnicode_DecodeUTF8(start: *const u8, length: isize, errors: *const c_char) -> Raw;
    fn Py_DecRef(object: Raw);
    fn Py_IncRef(object: Raw);
}

/// A reference of its own.
pub struct Object(NonNull<c_void>);

impl Object {
    pub fn text(utf8: &[u8]) -> Option<Self> {
        // SAFETY: it copies the slice.
        Self::new(unsafe { PyUnicode_DecodeUTF8(utf8.as_ptr(), utf8.len() as isize, null()) })
    }

    pub fn bytes(bytes: &[u8]) -> Option<Self> {
        // SAFETY: it copies the slice.
        Self::new(unsafe { PyBytes_FromStringAndSize(bytes.as_ptr(), bytes.len() as isize) })
    }

    pub fn bool(value: bool) -> Option<Self> {
        // SAFETY: it takes any value.
        Self::new(unsafe { PyBool_FromLong(value.into()) })
    }

    pub fn signed(value: i64) -> Option<Self> {
        // SAFETY: it takes any value.
        Self::new(unsafe { PyLong_FromLongLong(value) })
    }

    pub fn unsigned(value: u64) -> Option<Self> {
        // SAFETY: it takes any value.
        Self::new(unsafe { PyLong_FromUnsignedLongLong(value) })
    }

    pub fn float(value: f64) -> Option<Self> {
        // SAFETY: it takes any value.
        Self::new(unsafe { PyFloat_FromDouble(value) })
    }

    pub fn list() -> Option<Self> {
        // SAFETY: an empty list has no items to fill in.
        Self::new(unsafe { PyList_New(0) })
    }

    pub fn dict() -> Option<Self> {
        // SAFETY: it only needs the lock.
        Self::new(unsafe { PyDict_New() })
    }

    pub fn borrow(&self) -> Borrowed<'_> {
        Borrowed(self.0.as_ptr(), PhantomData)
    }

    fn new(reference: Raw) -> Option<Self> {
        NonNull::new(reference).map(Self)
    }
}

impl Drop for Object {
    fn drop(&mut self) {
        // SAFETY: this reference was counted.
        unsafe { Py_DecRef(self.0.as_ptr()) }
    }
}

/// An object that another reference keeps alive. That holds for the items of a plan, which nothing
/// changes.
#[derive(Clone, Copy)]
pub struct Borrowed<'a>(Raw, PhantomData<&'a ()>);

impl<'a> Borrowed<'a> {
    pub fn to_object(self) -> Object {
        // SAFETY: the object is alive, so its address is not null.
        unsafe {
            Py_IncRef(self.0);
            Object(NonNull::new_unchecked(self.0))
        }
    }

    pub fn is_none(self) -> bool {
        self.0 == &raw mut _Py_NoneStruct
    }

    pub fn bytes(self) -> Option<&'a [u8]> {
        let (mut start, mut length) = (null(), 0);
        // SAFETY: it checks the type, and bytes never change.
        unsafe {
            succeeded(PyBytes_AsStringAndSize(self.0, &raw mut start, &raw mut length))?;
            Some(slice::from_raw_parts(start, length as usize))
        }
    }

    pub fn item(self, index: usize) -> Option<Self> {
        // SAFETY: it checks the type and the index.
        Self::new(unsafe { PyList_GetItem(self.0, index as isize) })
    }

    pub fn get(self, key: Borrowed<'_>) -> Option<Self> {
        // SAFETY: it checks the type.
        Self::new(unsafe { PyDict_GetItem(self.0, key.0) })
    }

    pub fn append(self, item: Borrowed<'_>) -> Option<()> {
        // SAFETY: it checks the type.
        succeeded(unsafe { PyList_Append(self.0, item.0) })
    }

    pub fn insert(self, key: Borrowed<'_>, value: Borrowed<'_>) -> Option<()> {
        // SAFETY: it checks the type.
        succeeded(unsafe { PyDict_SetItem(self.0, key.0, value.0) })
    }

    pub fn attribute(self, name: Borrowed<'_>) -> Option<Object> {
        // SAFETY: it checks the type of the name.
        Object::new(unsafe { PyObject_GetAttr(self.0, name.0) })
    }

    pub fn set_attribute(self, name: Borrowed<'_>, value: Borrowed<'_>) -> Option<()> {
        // SAFETY: it checks the type of the name.
        succeeded(unsafe { PyObject_SetAttr(self.0, name.0, value.0) })
    }

    pub fn call(self, argument: Borrowed<'_>) -> Option<Object> {
        // SAFETY: there is one argument.
        Object::new(unsafe { PyObject_Vectorcall(self.0, &raw const argument.0, 1, null_mut()) })
    }

    /// As `object.__new__` makes it.
    pub fn instance(self) -> Option<Object> {
        // SAFETY: a plan begins with the class of a message.
        Object::new(unsafe { PyType_GenericAlloc(self.0, 0) })
    }

    fn new(object: Raw) -> Option<Self> {
        (!object.is_null()).then_some(Self(object, PhantomData))
    }
}

fn succeeded(status: c_int) -> Option<()> {
    (status == 0).then_some(())
}

#[repr(C)]
struct Method {
    name: *const c_char,
    function: Option<unsafe extern "C" fn(Raw, Raw) -> Raw>,
    flags: c_int,
    doc: *const c_char,
}

#[repr(C)]
struct Module {
    references: isize,
    rest_of_base: [usize; 4],
    name: *const c_char,
    doc: *const c_char,
    state_bytes: isize,
    methods: *const Method,
    slots_and_hooks: [usize; 4],
}

/// A function with one argument.
const METH_O: c_int = 8;

static mut DECODE: Method =
    Method { name: c"decode".as_ptr(), function: Some(decode), flags: METH_O, doc: null() };

static mut METHODS: [Method; 2] = [
    Method { name: c"decoder".as_ptr(), function: Some(decoder), flags: METH_O, doc: null() },
    Method { name: null(), function: None, flags: 0, doc: null() },
];

static mut MODULE: Module = Module {
    references: 1,
    rest_of_base: [0; 4],
    name: c"_stead_decoder".as_ptr(),
    doc: null(),
    state_bytes: 0,
    methods: (&raw const METHODS).cast(),
    slots_and_hooks: [0; 4],
};

#[unsafe(no_mangle)]
extern "C" fn PyInit__stead_decoder() -> Raw {
    // SAFETY: it has the layout of `PyModuleDef`, and only the interpreter uses it.
    unsafe { PyModuleDef_Init(&raw mut MODULE) }
}

/// `decoder(plan: list) -> Callable[[bytes], Message | None]`
unsafe extern "C" fn decoder(_module: Raw, plan: Raw) -> Raw {
    // SAFETY: the method is static, and the function keeps the plan alive.
    unsafe { PyCMethod_New(&raw const DECODE, plan, null_mut(), null_mut()) }
}

unsafe extern "C" fn decode(plan: Raw, data: Raw) -> Raw {
    let message = crate::decode(Borrowed(plan, PhantomData), Borrowed(data, PhantomData));
    let result = message.unwrap_or_else(|| {
        // SAFETY: it only needs the lock.
        unsafe { PyErr_Clear() };
        Borrowed(&raw mut _Py_NoneStruct, PhantomData).to_object()
    });
    ManuallyDrop::new(result).0.as_ptr()
}
