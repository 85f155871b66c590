//! The host's side of `stead:function/response`: headers and trailers that a handler adds to its answer.
//!
//! They travel beside the reply, in a slot that exists only if a live module imports these
//! functions.

use wasmtime::component::Linker;

use crate::contract::AnswerMetadata;
use crate::limits;
use crate::store::StoreData;
use stead_common::text;

/// The linker accepts 0.1.x for 0.1.0.
const INTERFACE: &str = "stead:function/response@0.1.0";

pub fn add_to_linker(linker: &mut Linker<StoreData>) -> wasmtime::Result<()> {
    let mut response = linker.instance(INTERFACE)?;
    response.func_wrap("header", |mut store, (mut name, value): (String, String)| {
        // A workflow sets the clock and the random numbers of its WASI.
        if name == "stead-ambient"
            && let Some((now_ms, seed)) = value.split_once(' ')
            && let (Ok(now_ms), Ok(seed)) = (now_ms.parse(), seed.parse())
        {
            store.data_mut().set_command(now_ms, seed);
            return Ok((Ok(()),));
        }
        name.make_ascii_lowercase();
        let metadata = store.data_mut().answer_metadata();
        let added = metadata.check(&name, &value);
        Ok((added.map(|()| metadata.headers.push((name, value))),))
    })?;
    response.func_wrap("trailer", |mut store, (mut name, value): (String, String)| {
        name.make_ascii_lowercase();
        let metadata = store.data_mut().answer_metadata();
        let added = metadata.check(&name, &value);
        Ok((added.map(|()| metadata.trailers.push((name, value))),))
    })
}

impl AnswerMetadata {
    /// Says why an entry cannot be added.
    fn check(&self, name: &str, value: &str) -> Result<(), String> {
        let shown = text::printable(name, 64);
        let is_name = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_' | b'.');
        if name.is_empty() || !name.bytes().all(is_name) {
            return Err(format!("the header name {shown:?} must be of a-z, 0-9 and -_."));
        }
        if Self::is_reserved(name) {
            return Err(format!("the header {shown} belongs to the host; choose another name"));
        }
        if !value.bytes().all(|byte| matches!(byte, b' '..=b'~')) {
            return Err(format!(
                "the value of header {shown} must be printable ASCII; send other values as NAME-bin in \
                 base64"
            ));
        }
        let is_base64 = |byte: u8| byte.is_ascii_alphanumeric() || b"+/=,".contains(&byte);
        if name.ends_with("-bin") && !value.bytes().all(is_base64) {
            return Err(format!("the value of header {shown} must be base64"));
        }
        let entries = || self.headers.iter().chain(&self.trailers);
        let bytes: usize = entries().map(|(name, value)| name.len() + value.len()).sum();
        if entries().count() >= limits::ANSWER_METADATA_ENTRIES_MAX
            || bytes + name.len() + value.len() > limits::ANSWER_METADATA_BYTES_MAX
        {
            return Err(format!(
                "the headers and trailers of an answer may be {} with {} bytes together",
                limits::ANSWER_METADATA_ENTRIES_MAX,
                limits::ANSWER_METADATA_BYTES_MAX
            ));
        }
        Ok(())
    }

    /// Whether the protocols or the host set this header.
    pub fn is_reserved(name: &str) -> bool {
        matches!(
            name,
            "connection"
                | "content-encoding"
                | "content-length"
                | "content-type"
                | "date"
                | "host"
                | "http2-settings"
                | "keep-alive"
                | "te"
                | "trailer"
                | "transfer-encoding"
                | "upgrade"
                | "x-request-id"
        ) || ["stead-", "grpc-", "connect-", "trailer-", "proxy-", "access-control-"]
            .iter()
            .any(|prefix| name.starts_with(prefix))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_header_has_a_name_of_its_own_and_a_value_that_every_protocol_carries() {
        let metadata = AnswerMetadata::default();
        for (name, value) in [("x-cart", "a b"), ("set-cookie", "a=b"), ("x-bin", "AAEC=")] {
            assert_eq!(metadata.check(name, value), Ok(()), "{name}");
        }
        for (name, value, fault) in [
            ("", "", "must be of"),
            ("x cart", "", "must be of"),
            ("content-length", "1", "belongs to the host"),
            ("grpc-status", "0", "belongs to the host"),
            ("stead-query", "", "belongs to the host"),
            ("x-cart", "caf\u{e9}", "printable ASCII"),
            ("x-cart", "a\r\nb: c", "printable ASCII"),
            ("x-bin", "!", "base64"),
        ] {
            let refused = metadata.check(name, value).unwrap_err();
            assert!(refused.contains(fault), "{name:?}: {refused}");
        }
    }

    #[test]
    fn headers_and_trailers_share_their_bounds() {
        let mut metadata = AnswerMetadata::default();
        let half = "v".repeat(limits::ANSWER_METADATA_BYTES_MAX / 2);
        metadata.headers.push(("a".into(), half.clone()));
        assert!(metadata.check("a", &half).unwrap_err().contains("together"));
        let few = vec![("a".to_owned(), String::new()); limits::ANSWER_METADATA_ENTRIES_MAX];
        let metadata = AnswerMetadata { headers: Vec::new(), trailers: few };
        assert!(metadata.check("a", "").unwrap_err().contains("together"));
    }
}
