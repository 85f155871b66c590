//! Answers of cacheable methods to GET have an `ETag`, and are not sent again to who has them.

use http::header::{CACHE_CONTROL, ETAG, IF_NONE_MATCH, VARY};
use http::{HeaderMap, HeaderValue, Response, StatusCode};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::body::Body;
use crate::route::{Callee, Endpoint};

/// Identifies an answer among those of one URL.
pub struct AnswerTag(HeaderValue);

impl AnswerTag {
    /// None if the method is not `(stead.cacheable)`. `reply` is in protobuf's encoding.
    pub fn of(endpoint: &Endpoint, reply: &[u8]) -> Option<Self> {
        let Callee::Function { service, method } = &endpoint.callee else { return None };
        if !method.is_cacheable {
            return None;
        }
        // Another module may show the same bytes as other JSON.
        let module = u64::from_le_bytes(*service.module.digest.0.first_chunk()?);
        Self::of_hash(xxh3_64_with_seed(reply, module))
    }

    pub fn of_hash(hash: u64) -> Option<Self> {
        // Weak, because the answer may be compressed.
        let mut tag = *b"W/\"0123456789abcdef\"";
        hex::encode_to_slice(hash.to_be_bytes(), &mut tag[3..19]).ok()?;
        HeaderValue::from_bytes(&tag).ok().map(Self)
    }

    /// The answer for a client that has it already.
    pub fn not_modified(&self, request: &HeaderMap) -> Option<Response<Body>> {
        if !request.contains_key(IF_NONE_MATCH) || !is_known(&self.0, request) {
            return None;
        }
        let mut response = unchanged();
        Self(self.0.clone()).describe(response.headers_mut());
        Some(response)
    }

    pub fn into_value(self) -> HeaderValue {
        self.0
    }

    pub fn describe(self, response: &mut HeaderMap) {
        response.insert(ETAG, self.0);
        // Caches ask each time whether the answer has changed.
        response.insert(CACHE_CONTROL, const { HeaderValue::from_static("private, no-cache") });
    }
}

/// Whether the client says that it has the response with this tag.
pub fn is_known(tag: &HeaderValue, request: &HeaderMap) -> bool {
    request.get_all(IF_NONE_MATCH).iter().any(|line| {
        // A tag may contain a comma.
        let mut is_quoted = false;
        let tags = line.as_bytes().split(|byte| {
            is_quoted ^= *byte == b'"';
            *byte == b',' && !is_quoted
        });
        tags.map(opaque).any(|known| known == b"*" || known == opaque(tag.as_bytes()))
    })
}

pub fn unchanged() -> Response<Body> {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::NOT_MODIFIED;
    // The client's copy may be compressed.
    response.headers_mut().insert(VARY, const { HeaderValue::from_static("accept-encoding") });
    response
}

/// Without the mark of weak tags.
fn opaque(tag: &[u8]) -> &[u8] {
    let tag = tag.trim_ascii();
    tag.strip_prefix(b"W/").unwrap_or(tag)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_that_has_the_answer_gets_none() {
        let tag = AnswerTag(HeaderValue::from_static("W/\"1\""));
        let status = |known: &'static str| {
            let mut headers = HeaderMap::new();
            headers.insert(IF_NONE_MATCH, HeaderValue::from_static(known));
            tag.not_modified(&headers).map(|response| response.status().as_u16())
        };
        for known in ["W/\"1\"", "\"1\"", "\"0\", W/\"1\"", "*"] {
            assert_eq!(status(known), Some(304), "{known}");
        }
        for other in ["\"2\"", "W/\"11\"", "\"0,*,2\"", ""] {
            assert_eq!(status(other), None, "{other}");
        }
    }
}
