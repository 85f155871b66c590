//! Answers of cacheable methods to GET have an `ETag`, and are not sent again to who has them.

use http::header::{CACHE_CONTROL, ETAG, IF_NONE_MATCH};
use http::{HeaderMap, HeaderValue, Response, StatusCode};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::body::Body;
use crate::head;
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
    let tag = tag.to_str().ok().map(opaque);
    head::items(request, IF_NONE_MATCH).any(|known| known == "*" || Some(opaque(known)) == tag)
}

pub fn unchanged() -> Response<Body> {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::NOT_MODIFIED;
    response
}

/// Without the mark of weak tags.
fn opaque(tag: &str) -> &str {
    tag.strip_prefix("W/").unwrap_or(tag)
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
        for other in ["\"2\"", "W/\"11\"", ""] {
            assert_eq!(status(other), None, "{other}");
        }
    }
}
