//! The `location` that a method declares for its routes.

use bytes::Bytes;
use http::HeaderValue;
use http::header::LOCATION;
use percent_encoding::{AsciiSet, CONTROLS, NON_ALPHANUMERIC, utf8_percent_encode};
use prost_reflect::{DynamicMessage, FieldDescriptor, MessageDescriptor, Value};

use crate::answer_metadata::{self, Slot};
use crate::limits::HEADER_BYTES_MAX;
use crate::raw_body::unsendable;
use stead_codec::transcode;
use stead_common::Status;
use stead_registry::{EdgeOptions, LocationPart};

const IN_URL: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'<').add(b'>').add(b'\\');
const IN_SEGMENT: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// None if the function's `own` headers have one.
pub fn of_reply(
    options: &EdgeOptions,
    output: &MessageDescriptor,
    reply: &Bytes,
    own: &Slot,
) -> Result<Option<HeaderValue>, Status> {
    let has_location = options.redirects() || !options.location.is_empty();
    if !has_location || answer_metadata::header(own, &LOCATION).is_some() {
        return Ok(None);
    }
    match filled(&options.location, &transcode::decode(output, reply.clone())?) {
        None if options.redirects() => Err(unsendable(format!(
            "its redirect needs a location of 1 to {HEADER_BYTES_MAX} bytes"
        ))),
        url => Ok(url),
    }
}

fn filled(parts: &[LocationPart], reply: &DynamicMessage) -> Option<HeaderValue> {
    let escaped = if parts.len() == 1 { IN_URL } else { IN_SEGMENT };
    let mut url = String::new();
    for part in parts {
        match part {
            LocationPart::Text(text) => url.push_str(text),
            LocationPart::Field(path) => {
                // After an empty field, `/{a}/{b}` would name the host `b`.
                let text = text_of(reply, path).filter(|it| !it.is_empty() || url.len() > 1)?;
                // Clients resolve such a segment, however it is encoded.
                if parts.len() > 1 && url.ends_with('/') && matches!(&*text, "." | "..") {
                    return None;
                }
                url.extend(utf8_percent_encode(&text, escaped));
            }
        }
        if url.len() > HEADER_BYTES_MAX {
            return None;
        }
    }
    HeaderValue::try_from(url.into_bytes()).ok().filter(|url| !url.is_empty())
}

fn text_of(message: &DynamicMessage, path: &[FieldDescriptor]) -> Option<String> {
    let (field, rest) = path.split_first()?;
    match &*message.get_field(field) {
        Value::Message(inner) => text_of(inner, rest),
        Value::String(text) => Some(text.clone()),
        Value::I32(number) => Some(number.to_string()),
        Value::I64(number) => Some(number.to_string()),
        Value::U32(number) => Some(number.to_string()),
        Value::U64(number) => Some(number.to_string()),
        _ => None,
    }
}
