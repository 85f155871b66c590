//! Calls of the crates in `../libraries`. Each has its own memory, so bytes pass a word at a time.

use crate::convert::{FromJs, ToJs};
use crate::js::{self, Js, Value, atom};

struct Library {
    put: fn(u64),
    run: fn() -> u64,
    take: fn() -> u64,
}

macro_rules! library {
    ($name:ident, $module:literal) => {{
        mod $name {
            #[link(wasm_import_module = $module)]
            unsafe extern "C" {
                pub safe fn put(word: u64);
                pub safe fn run() -> u64;
                pub safe fn take() -> u64;
            }
        }
        Library { put: |word| $name::put(word), run: || $name::run(), take: || $name::take() }
    }};
}

/// The other side is `libraries/library/src/lib.rs`.
pub fn call([name, values]: &[Value; 2]) -> Js<Value> {
    let library = match String::from_js(name)?.as_str() {
        "stead:library/text" => library!(text, "stead:library/text"),
        "stead:library/crypto" => library!(crypto, "stead:library/crypto"),
        "stead:library/intl" => library!(intl, "stead:library/intl"),
        "stead:library/zones" => library!(zones, "stead:library/zones"),
        "stead:library/collator" => library!(collator, "stead:library/collator"),
        name => return Err(js::type_error(&format!("there is no {name}"))),
    };
    // All are read first, so that an error leaves nothing in the library.
    let values = values.items()?.map(|value| bytes_of(&value?)).collect::<Js<Vec<_>>>()?;
    for bytes in values {
        (library.put)(bytes.len() as u64);
        for part in bytes.chunks(8) {
            let mut word = [0; 8];
            word[..part.len()].copy_from_slice(part);
            (library.put)(u64::from_le_bytes(word));
        }
    }
    let status = (library.run)();
    let (length, has_failed) = ((status >> 1) as usize, status & 1 == 1);
    let mut result = Vec::with_capacity(length + 8);
    while result.len() < length {
        result.extend((library.take)().to_le_bytes());
    }
    result.truncate(length);
    if has_failed {
        return Err(js::error(atom!("Error"), &String::from_utf8_lossy(&result))?.throw());
    }
    result.to_js()
}

fn bytes_of(value: &Value) -> Js<Vec<u8>> {
    if value.is_text() {
        String::from_js(value).map(String::into_bytes)
    } else {
        Vec::from_js(value)
    }
}
