//! Headers and trailers that a function has added to its answer, in each protocol.
//!
//! Headers are headers everywhere. Trailers are trailers in gRPC, in the last frame in gRPC-Web and in Connect's
//! streams, and headers with the prefix `trailer-` elsewhere.

use std::sync::Arc;

use http::{HeaderMap, HeaderName, HeaderValue};

use crate::error::STEAD_ERROR;
use crate::protocol::Protocol;
use stead_runtime::request::AnswerMetadataSlot;

pub type Slot = Option<Arc<AnswerMetadataSlot>>;

/// Adds what belongs into the head of an answer.
pub fn write_head(slot: &AnswerMetadataSlot, protocol: Protocol, headers: &mut HeaderMap) {
    let metadata = slot.get_for_head();
    append(headers, "", metadata.headers);
    if matches!(protocol, Protocol::Http(_)) {
        append(headers, "trailer-", metadata.trailers);
    }
}

/// The first value that the function has added under this name.
pub fn header(slot: &Slot, name: &HeaderName) -> Option<HeaderValue> {
    let (_, value) =
        slot.as_ref()?.get().headers.into_iter().find(|(it, _)| it == name.as_str())?;
    value.into_bytes().try_into().ok()
}

/// Empty if the function has added none.
pub fn trailers(slot: &Slot) -> HeaderMap {
    let mut trailers = HeaderMap::new();
    if let Some(slot) = slot {
        append(&mut trailers, "", slot.get().trailers);
    }
    trailers
}

fn append(headers: &mut HeaderMap, prefix: &str, entries: Vec<(String, String)>) {
    for (name, value) in entries {
        // The function got an error for any that are not valid.
        let name = HeaderName::try_from(format!("{prefix}{name}"));
        if let (Ok(name), Ok(value)) = (name, HeaderValue::from_bytes(value.as_bytes())) {
            if name == STEAD_ERROR || name == http::header::RETRY_AFTER {
                headers.insert(name, value);
            } else {
                headers.append(name, value);
            }
        }
    }
}
