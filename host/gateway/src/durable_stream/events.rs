//! A stream as server-sent events: `data` for each page, and after it `control` with the next offset.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use http::header::{CACHE_CONTROL, CONTENT_TYPE};
use http::{HeaderValue, Response};
use http_body::Frame;
use serde_json::json;

use crate::body::Body;
use crate::durable_stream::reader::StreamReader;
use crate::journal_pages::PageFormat;
use crate::limits;
use crate::stream::keep_alive;
use stead_common::clock;

/// The protocol has no event for an error. The answer ends, and the client learns the reason from its next request.
pub fn answer(reader: StreamReader, cursor: u64) -> Response<Body> {
    let is_binary = reader.extent.format == PageFormat::Binary;
    let until = clock::now() + limits::DURABLE_STREAM_EVENTS_FOR;
    let frames = stream::unfold((reader, true), move |(mut reader, is_first)| async move {
        if !is_first {
            if reader.has_ended() {
                return None;
            }
            reader.wait(until).await.ok().filter(|()| clock::now() < until)?;
        }
        let data = tokio::time::timeout_at(until, reader.next_page()).await.ok()?.ok()?;
        let data = data.map(|data| data_event(&data, is_binary)).unwrap_or_default();
        let text = data + &control_event(&reader, cursor);
        Some((Ok(Frame::data(Bytes::from(text))), (reader, false)))
    });
    let mut response = Response::new(keep_alive::with_filler(frames.fuse(), keep_alive::COMMENT));
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/event-stream"));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("private, no-cache"));
    keep_alive::pass_at_once(headers);
    if is_binary {
        headers.insert("stream-sse-data-encoding", HeaderValue::from_static("base64"));
    }
    response
}

fn data_event(data: &[u8], is_binary: bool) -> String {
    let text = match is_binary {
        true => STANDARD.encode(data),
        false => String::from_utf8_lossy(data).replace("\r\n", "\n"),
    };
    let mut event = String::from("event: data\n");
    for line in text.split(['\r', '\n']) {
        // Clients drop one space after the colon.
        event.extend([if line.starts_with(' ') { "data: " } else { "data:" }, line, "\n"]);
    }
    event + "\n"
}

fn control_event(reader: &StreamReader, cursor: u64) -> String {
    let mut control = json!({ "streamNextOffset": reader.offset().to_string() });
    if reader.is_up_to_date() {
        control["upToDate"] = true.into();
    }
    match reader.has_ended() {
        true => control["streamClosed"] = true.into(),
        false => control["streamCursor"] = cursor.to_string().into(),
    }
    format!("event: control\ndata:{control}\n\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_keeps_its_spaces_and_cannot_end_its_event() {
        let event = data_event(b" a\r\n\rb", false);
        assert_eq!(event, "event: data\ndata:  a\ndata:\ndata:b\n\n");
    }
}
