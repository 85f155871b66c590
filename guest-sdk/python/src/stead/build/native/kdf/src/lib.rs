//! The extension module `_stead_kdf`. Its callers in `stead.build.system` check the arguments.
//!
//! It is part of every Python module, so it does without PyO3 and the standard library, and uses CPython's stable ABI.

#![no_std]

use core::alloc::{GlobalAlloc, Layout};
use core::ffi::{CStr, c_char, c_int, c_void};
use core::ptr::{null, null_mut};
use core::slice;

use argon2::{Algorithm, Argon2};
use hmac::{Hmac, SimpleHmac};
use pbkdf2::pbkdf2;

type Object = *mut c_void;

#[repr(C)]
struct Method {
    name: *const c_char,
    function: Option<unsafe extern "C" fn(Object, Object) -> Object>,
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

unsafe extern "C" {
    fn PyArg_ParseTuple(arguments: Object, format: *const c_char, ...) -> c_int;
    fn PyBool_FromLong(value: isize) -> Object;
    fn PyByteArray_AsString(array: Object) -> *mut u8;
    fn PyByteArray_Size(array: Object) -> isize;
    fn PyBytes_AsString(bytes: Object) -> *const u8;
    fn PyBytes_Size(bytes: Object) -> isize;
    fn PyModuleDef_Init(module: *mut Module) -> Object;
    fn aligned_alloc(alignment: usize, bytes: usize) -> *mut u8;
    fn free(memory: *mut u8);
}

const METH_VARARGS: c_int = 1;

static mut METHODS: [Method; 2] = [
    Method { name: c"derive".as_ptr(), function: Some(derive), flags: METH_VARARGS, doc: null() },
    Method { name: null(), function: None, flags: 0, doc: null() },
];

static mut MODULE: Module = Module {
    references: 1,
    rest_of_base: [0; 4],
    name: c"_stead_kdf".as_ptr(),
    doc: null(),
    state_bytes: 0,
    methods: (&raw const METHODS).cast(),
    slots_and_hooks: [0; 4],
};

#[unsafe(no_mangle)]
extern "C" fn PyInit__stead_kdf() -> Object {
    // SAFETY: it has the layout of `PyModuleDef`, and only the interpreter uses it.
    unsafe { PyModuleDef_Init(&raw mut MODULE) }
}

/// `derive(algorithm: str, password: bytes, salt: bytes, key: bytearray, cost: int, r: int, p: int, version: int = 0) -> bool`
unsafe extern "C" fn derive(_module: Object, arguments: Object) -> Object {
    let mut algorithm: *const c_char = null();
    let [mut password, mut salt, mut key]: [Object; 3] = [null_mut(); 3];
    let [mut cost, mut r, mut p, mut version] = [0_u32; 4];
    // SAFETY: the format fits the variables, and has the types checked. The arguments outlive the call.
    unsafe {
        let format = c"sSSYIII|I".as_ptr();
        let parsed = PyArg_ParseTuple(
            arguments,
            format,
            &raw mut algorithm,
            &raw mut password,
            &raw mut salt,
            &raw mut key,
            &raw mut cost,
            &raw mut r,
            &raw mut p,
            &raw mut version,
        );
        if parsed == 0 {
            return null_mut();
        }
        let bytes = |it| slice::from_raw_parts(PyBytes_AsString(it), PyBytes_Size(it) as usize);
        let key =
            slice::from_raw_parts_mut(PyByteArray_AsString(key), PyByteArray_Size(key) as usize);
        let algorithm = CStr::from_ptr(algorithm).to_bytes();
        let numbers = [cost, r, p, version];
        PyBool_FromLong(fill(algorithm, bytes(password), bytes(salt), numbers, key).into())
    }
}

/// `cost` is the number of iterations, or its logarithm for scrypt and bcrypt. Argon2 takes its KiB of memory in `r`.
/// False if the algorithm does not take this, or if Argon2 does not get its memory.
fn fill(
    algorithm: &[u8],
    password: &[u8],
    salt: &[u8],
    [cost, r, p, version]: [u32; 4],
    key: &mut [u8],
) -> bool {
    let mut argon2 = |variant| {
        let parameters = argon2::Params::new(r, cost, p, None)?;
        let hasher = Argon2::new(variant, version.try_into()?, parameters);
        hasher.hash_password_into(password, salt, key)
    };
    let derive = match algorithm {
        b"argon2d" => return argon2(Algorithm::Argon2d).is_ok(),
        b"argon2i" => return argon2(Algorithm::Argon2i).is_ok(),
        b"argon2id" => return argon2(Algorithm::Argon2id).is_ok(),
        b"bcrypt" => {
            let Ok(salt) = salt.try_into() else { return false };
            key.copy_from_slice(&bcrypt::bcrypt(cost, salt, password)[..key.len()]);
            return true;
        }
        b"scrypt" => {
            let parameters = scrypt::Params::new(cost as u8, r, p);
            return parameters.is_ok_and(|it| scrypt::scrypt(password, salt, &it, key).is_ok());
        }
        b"md5" => pbkdf2::<Hmac<md5::Md5>>,
        b"sha1" => pbkdf2::<Hmac<sha1::Sha1>>,
        b"sha224" => pbkdf2::<Hmac<sha2::Sha224>>,
        b"sha256" => pbkdf2::<Hmac<sha2::Sha256>>,
        b"sha384" => pbkdf2::<Hmac<sha2::Sha384>>,
        b"sha512" => pbkdf2::<Hmac<sha2::Sha512>>,
        b"sha3_224" => pbkdf2::<SimpleHmac<sha3::Sha3_224>>,
        b"sha3_256" => pbkdf2::<SimpleHmac<sha3::Sha3_256>>,
        b"sha3_384" => pbkdf2::<SimpleHmac<sha3::Sha3_384>>,
        b"sha3_512" => pbkdf2::<SimpleHmac<sha3::Sha3_512>>,
        b"blake2b" => pbkdf2::<SimpleHmac<blake2::Blake2b512>>,
        b"blake2s" => pbkdf2::<SimpleHmac<blake2::Blake2s256>>,
        _ => return false,
    };
    derive(password, salt, cost, key).is_ok()
}

/// The interpreter's own.
#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

struct Allocator;

// SAFETY: the C library keeps these promises.
unsafe impl GlobalAlloc for Allocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: it takes any alignment that a layout can have.
        unsafe { aligned_alloc(layout.align(), layout.pad_to_align().size()) }
    }

    unsafe fn dealloc(&self, memory: *mut u8, _layout: Layout) {
        // SAFETY: it comes from `alloc`.
        unsafe { free(memory) }
    }
}

#[panic_handler]
fn panic(_: &core::panic::PanicInfo<'_>) -> ! {
    core::arch::wasm32::unreachable()
}
