//! The promises that a function's headers make about the bytes of its response, which the host must not break.
//!
//! A strong ETag names exact bytes (RFC 9110, 8.8.3). To weaken it or to add a suffix would make the function's own checks
//! of `if-match` and `if-range` fail, so such a response stays uncompressed.

use http::HeaderMap;

use crate::answer_metadata::Slot;

#[derive(Default)]
pub struct Representation {
    /// The host must not compress the body.
    pub is_fixed: bool,
    pub is_never_stored: bool,
}

impl Representation {
    /// A typed method has its `own` headers apart from the others.
    pub fn of(headers: &HeaderMap, own: &Slot) -> Self {
        let mut found = Self::default();
        for (name, value) in headers {
            found.note(name.as_str(), value.as_bytes());
        }
        if let Some(slot) = own {
            for (name, value) in slot.get().headers {
                found.note(&name, value.as_bytes());
            }
        }
        found
    }

    fn note(&mut self, name: &str, value: &[u8]) {
        let lists = |word: &str| {
            let mut items = value.split(|byte| *byte == b',');
            items.any(|item| item.trim_ascii().eq_ignore_ascii_case(word.as_bytes()))
        };
        self.is_never_stored |= name == "cache-control" && lists("no-store");
        self.is_fixed |= match name {
            "cache-control" => lists("no-transform"),
            "etag" => !value.starts_with(b"W/"),
            // A client that resumes would append a range of the plain bytes to compressed ones.
            "accept-ranges" => !lists("none"),
            "content-encoding" | "content-range" | "content-digest" | "repr-digest" | "digest"
            | "content-md5" | "signature" => true,
            _ => false,
        };
    }
}

/// The client's `accept-encoding`, unless the headers of a typed method forbid compression.
pub fn usable_encodings<'a>(accepted: Option<&'a str>, own: &Slot) -> Option<&'a str> {
    let accepted = accepted?;
    let is_fixed = own.is_some() && Representation::of(&HeaderMap::new(), own).is_fixed;
    if is_fixed { None } else { Some(accepted) }
}
