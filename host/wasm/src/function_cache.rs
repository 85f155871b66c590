//! Compiled functions of earlier modules, which save the compiler the same work again.
//!
//! Modules in a scripting language have the same interpreter, but may have different compiled
//! libraries beside it. Compiling the interpreter takes seconds to a minute, but finding its
//! functions here takes a fraction of that. Cranelift knows a function by a hash of its content.
//!
//! In a compiled language, an edit moves addresses, and so changes many functions for good. Only the functions of the last
//! such module are kept. Otherwise a few edits would fill the cache, and each compilation would read all of it.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use parking_lot::Mutex;
use wasmtime::CacheStore;

use crate::limits;
use crate::sdk::is_interpreted;

#[derive(Debug, Default)]
pub struct FunctionCache {
    known: HashMap<Vec<u8>, KnownFunction>,
    added: Mutex<HashMap<Vec<u8>, Vec<u8>>>,
    forgets_unused: bool,
}

#[derive(Debug)]
struct KnownFunction {
    compiled: Vec<u8>,
    was_used: AtomicBool,
}

impl CacheStore for FunctionCache {
    fn get(&self, key: &[u8]) -> Option<Cow<'_, [u8]>> {
        let known = self.known.get(key)?;
        known.was_used.store(true, Relaxed);
        Some(Cow::Borrowed(&known.compiled))
    }

    fn insert(&self, key: &[u8], value: Vec<u8>) -> bool {
        self.added.lock().insert(key.to_owned(), value);
        true
    }
}

impl FunctionCache {
    /// Reads what [`to_bytes`](Self::to_bytes) wrote. Ignores what follows a damaged entry.
    fn from_bytes(mut bytes: &[u8]) -> Self {
        let mut known = HashMap::new();
        while let Some((key, rest)) = split_entry(bytes)
            && let Some((compiled, rest)) = split_entry(rest)
        {
            let compiled = KnownFunction { compiled: compiled.into(), was_used: false.into() };
            known.insert(key.to_owned(), compiled);
            bytes = rest;
        }
        Self { known, ..Self::default() }
    }

    /// The same for a module of this SDK.
    pub fn for_sdk(bytes: &[u8], sdk: &str) -> Self {
        Self { forgets_unused: !is_interpreted(sdk), ..Self::from_bytes(bytes) }
    }

    /// None if nearly every function was known.
    pub fn to_bytes(&self) -> Option<Vec<u8>> {
        let added = self.added.lock();
        let known = |used: bool| {
            let of_kind =
                move |(_, known): &(_, &KnownFunction)| known.was_used.load(Relaxed) == used;
            self.known.iter().filter(of_kind).map(|(key, known)| (key, &known.compiled))
        };
        let new: usize = added.values().map(Vec::len).sum();
        let reused: usize = known(true).map(|(_, compiled)| compiled.len()).sum();
        if new <= reused / limits::FUNCTION_CACHE_NEWS_PART {
            return None;
        }
        let mut kept: Vec<_> = added.iter().chain(known(true)).collect();
        if !self.forgets_unused {
            kept.extend(known(false));
        }
        let mut bytes = Vec::new();
        for (key, compiled) in kept {
            if bytes.len() + key.len() + compiled.len() + 8 > limits::FUNCTION_CACHE_BYTES_MAX {
                break;
            }
            join_entry(&mut bytes, key);
            join_entry(&mut bytes, compiled);
        }
        Some(bytes)
    }
}

/// Appends the length, and then the bytes.
pub fn join_entry(to: &mut Vec<u8>, entry: &[u8]) {
    to.extend((entry.len() as u32).to_le_bytes());
    to.extend(entry);
}

/// The first entry, and what follows it.
pub fn split_entry(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_first_chunk()?;
    rest.split_at_checked(u32::from_le_bytes(*length) as usize)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn get(cache: &FunctionCache, key: &[u8]) -> Option<Vec<u8>> {
        cache.get(key).map(Cow::into_owned)
    }

    #[test]
    fn gives_back_what_was_added_before() {
        let cache = FunctionCache::default();
        assert_eq!(cache.to_bytes(), None);
        cache.insert(b"key", b"code".to_vec());
        cache.insert(b"other", Vec::new());
        let mut bytes = cache.to_bytes().expect("something was added");
        let cache = FunctionCache::from_bytes(&bytes);
        assert_eq!(get(&cache, b"key").as_deref(), Some(&b"code"[..]));
        assert_eq!(get(&cache, b"other").as_deref(), Some(&b""[..]));
        assert_eq!((get(&cache, b"absent"), cache.to_bytes()), (None, None));
        bytes.truncate(5);
        assert_eq!(get(&FunctionCache::from_bytes(&bytes), b"key"), None);
    }

    #[test]
    fn one_small_function_is_not_worth_writing_all_again() {
        let cache = FunctionCache::default();
        cache.insert(b"interpreter", vec![0; 1_000]);
        let cache = FunctionCache::from_bytes(&cache.to_bytes().expect("bytes"));
        assert!(get(&cache, b"interpreter").is_some());
        cache.insert(b"start", vec![0; 10]);
        assert_eq!(cache.to_bytes(), None);
    }

    #[test]
    fn only_an_interpreter_keeps_functions_that_the_last_module_lacks() {
        let first = FunctionCache::default();
        first.insert(b"old", vec![0]);
        for (sdk, is_kept) in [("stead-sdk-python/0.3.0", true), ("stead-sdk-go/0.3.0", false)] {
            let second = FunctionCache::for_sdk(&first.to_bytes().expect("bytes"), sdk);
            second.insert(b"new", vec![0]);
            let third = FunctionCache::from_bytes(&second.to_bytes().expect("bytes"));
            assert!(get(&third, b"new").is_some());
            assert_eq!(get(&third, b"old").is_some(), is_kept, "{sdk}");
        }
    }

    #[test]
    fn what_was_not_used_for_the_last_module_goes_first() {
        let cache = FunctionCache::default();
        cache.insert(b"old", vec![0; limits::FUNCTION_CACHE_BYTES_MAX / 2]);
        cache.insert(b"used", vec![0; limits::FUNCTION_CACHE_BYTES_MAX / 4]);
        let cache = FunctionCache::from_bytes(&cache.to_bytes().expect("bytes"));
        assert!(get(&cache, b"used").is_some());
        cache.insert(b"new", vec![0; limits::FUNCTION_CACHE_BYTES_MAX / 4]);
        let cache = FunctionCache::from_bytes(&cache.to_bytes().expect("bytes"));
        let has = |key: &[u8]| get(&cache, key).is_some();
        assert_eq!((has(b"new"), has(b"used"), has(b"old")), (true, true, false));
    }
}
