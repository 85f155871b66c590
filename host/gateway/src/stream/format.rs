//! How the messages of a streamed answer look on the wire, and how it ends.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::{BufMut, Bytes, BytesMut};
use http::HeaderMap;
use prost::Message as _;
use prost_reflect::MessageDescriptor;
use serde_json::json;
use stead_proto::admin::v1::FeedEvent;
use stead_proto::google::api::HttpBody;

use crate::error;
use crate::protocol::Codec;
use crate::stream::keep_alive;
use stead_codec::{frame, transcode};
use stead_common::Status;
use stead_runtime::request::AnswerId;

const GRPC_WEB_END: u8 = 0x80;
const CONNECT_END: u8 = 0x02;
const FEED_EVENT: &str = "stead.admin.v1.FeedEvent";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamFormat {
    Grpc {
        gzip: bool,
    },
    GrpcWeb {
        gzip: bool,
        /// In base64.
        text: bool,
    },
    Connect {
        codec: Codec,
    },
    /// One JSON text a line.
    Lines,
    /// Server-sent events.
    Events,
    /// Frames of a WebSocket.
    Socket {
        codec: Codec,
    },
    /// The bytes of each `google.api.HttpBody`. The type of the first is that of the whole.
    Raw,
}

impl StreamFormat {
    pub fn content_type(self) -> &'static str {
        match self {
            Self::Grpc { .. } => "application/grpc",
            Self::GrpcWeb { text: true, .. } => "application/grpc-web-text+proto",
            Self::GrpcWeb { text: false, .. } => "application/grpc-web+proto",
            Self::Connect { codec: Codec::Proto } => "application/connect+proto",
            Self::Connect { codec: Codec::Json } => "application/connect+json",
            Self::Lines => "application/x-ndjson",
            Self::Events => "text/event-stream",
            Self::Socket { .. } | Self::Raw => "application/octet-stream",
        }
    }

    pub fn is_http(self) -> bool {
        matches!(self, Self::Lines | Self::Events | Self::Raw)
    }

    /// What keeps a quiet answer open, if the format has something that readers ignore.
    pub fn filler(self) -> Option<&'static str> {
        match self {
            Self::Events => Some(keep_alive::COMMENT),
            // JSON may begin with spaces. An empty line would fail readers that parse each line.
            Self::Lines => Some(" "),
            _ => None,
        }
    }

    /// One message of the answer.
    pub fn message(self, output: &MessageDescriptor, message: Bytes) -> Result<Bytes, Status> {
        Ok(match self {
            Self::Grpc { gzip } => frame::frame(&message, gzip, 0).0.freeze(),
            Self::GrpcWeb { gzip, text } => {
                in_text(text, frame::frame(&message, gzip, 0).0.freeze())
            }
            Self::Connect { codec: Codec::Proto } => frame::frame(&message, false, 0).0.freeze(),
            Self::Connect { codec: Codec::Json } => {
                frame::frame(&transcode::to_json(output, message)?, false, 0).0.freeze()
            }
            Self::Socket { codec: Codec::Proto } => message,
            Self::Socket { codec: Codec::Json } => transcode::to_json(output, message)?.into(),
            Self::Lines => {
                let mut line = transcode::to_json(output, message)?;
                line.push(b'\n');
                line.into()
            }
            Self::Raw => {
                let body = HttpBody::decode(message).map_err(|_| {
                    Status::internal("the reply is not a valid google.api.HttpBody")
                })?;
                body.data.into()
            }
            Self::Events => {
                let json = transcode::to_json(output, message.clone())?;
                match output.full_name() {
                    FEED_EVENT => feed_event(&message, &json),
                    _ => event(None, &json),
                }
            }
        })
    }

    /// One message of a live method. A browser goes on behind the last one that it has.
    pub fn identified(
        self,
        output: &MessageDescriptor,
        message: Bytes,
        id: AnswerId,
    ) -> Result<Bytes, Status> {
        let message = self.message(output, message)?;
        Ok(match self {
            Self::Events => [format!("id: {id}\n").as_bytes(), &message].concat().into(),
            _ => message,
        })
    }

    /// Tells formats apart whose messages look different.
    pub fn number(self) -> u8 {
        match self {
            Self::Grpc { gzip } => u8::from(gzip),
            Self::GrpcWeb { gzip, text } => 2 + u8::from(gzip) + 2 * u8::from(text),
            Self::Connect { codec: Codec::Proto } => 6,
            Self::Connect { codec: Codec::Json } => 7,
            Self::Lines => 8,
            Self::Events => 9,
            Self::Raw => 10,
            Self::Socket { codec: Codec::Proto } => 11,
            Self::Socket { codec: Codec::Json } => 12,
        }
    }

    /// What comes after the last message. gRPC says it in trailers instead, and a raw body is cut short by an
    /// error.
    pub fn end(self, status: Option<&Status>) -> Bytes {
        self.end_with(status, &HeaderMap::new())
    }

    /// The end of a stream of these messages. Readers of the feed may also listen for `stead.error`.
    pub fn end_of(
        self,
        output: &MessageDescriptor,
        status: Option<&Status>,
        trailers: &HeaderMap,
    ) -> Bytes {
        let end = self.end_with(status, trailers);
        match status {
            Some(status) if self == Self::Events && output.full_name() == FEED_EVENT => {
                let json = error::json_value(status).to_string();
                [event(Some("stead.error"), json.as_bytes()), end].concat().into()
            }
            _ => end,
        }
    }

    /// The same with the function's own trailers, which HTTP/JSON cannot carry here.
    pub fn end_with(self, status: Option<&Status>, trailers: &HeaderMap) -> Bytes {
        match self {
            Self::Grpc { .. } | Self::Socket { .. } | Self::Raw => Bytes::new(),
            Self::GrpcWeb { text: is_text, .. } => {
                let mut text = BytesMut::new();
                error::grpc_web_trailers(status, trailers, &mut text);
                in_text(is_text, frame::flagged(GRPC_WEB_END, &text, 0).freeze())
            }
            Self::Connect { .. } => {
                let mut end = json!({});
                if let Some(status) = status {
                    end["error"] = error::json_value(status);
                }
                for name in trailers.keys() {
                    let values =
                        trailers.get_all(name).iter().filter_map(|value| value.to_str().ok());
                    end["metadata"][name.as_str()] = values.collect();
                }
                frame::flagged(CONNECT_END, end.to_string().as_bytes(), 0).freeze()
            }
            Self::Lines => match status {
                // No field of a protobuf message is called so.
                Some(status) => {
                    format!("{}\n", json!({ "@error": error::json_value(status) })).into()
                }
                None => Bytes::new(),
            },
            Self::Events => match status {
                Some(status) => {
                    event(Some("error"), error::json_value(status).to_string().as_bytes())
                }
                None => event(Some("end"), b"{}"),
            },
        }
    }
}

/// Each piece is padded on its own, which clients accept in the middle.
fn in_text(text: bool, bytes: Bytes) -> Bytes {
    if text { BASE64_STANDARD.encode(&bytes).into() } else { bytes }
}

/// The JSON has no line ends, because our writer makes none.
fn event(name: Option<&str>, json: &[u8]) -> Bytes {
    let mut out = BytesMut::with_capacity(json.len() + 32);
    if let Some(name) = name {
        out.put_slice(b"event: ");
        out.put_slice(name.as_bytes());
        out.put_slice(b"\n");
    }
    out.put_slice(b"data: ");
    out.put_slice(json);
    out.put_slice(b"\n\n");
    out.freeze()
}

/// An event of the admin port's feed has its own type as its name, and as its id the position from which a
/// browser goes on.
fn feed_event(message: &[u8], json: &[u8]) -> Bytes {
    let feed = FeedEvent::decode(message).unwrap_or_default();
    let mut out = BytesMut::new();
    if !feed.position.is_empty() {
        out.put_slice(format!("id: {}\n", feed.position).as_bytes());
    }
    out.put_slice(&event(feed.event.as_ref().map(|event| &*event.r#type), json));
    out.freeze()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(format: StreamFormat, status: Option<&Status>) -> String {
        String::from_utf8(format.end(status).to_vec()).expect("text")
    }

    #[test]
    fn every_protocol_tells_an_error_in_its_own_way() {
        let status = Status::not_found("no cart");
        let told = r#"{"code":"not_found","message":"no cart"}"#;
        assert_eq!(text(StreamFormat::Lines, Some(&status)), format!("{{\"@error\":{told}}}\n"));
        let event = format!("event: error\ndata: {told}\n\n");
        assert_eq!(text(StreamFormat::Events, Some(&status)), event);
        let end = StreamFormat::Connect { codec: Codec::Json }.end(Some(&status));
        let json = format!("{{\"error\":{told}}}");
        assert_eq!(end[..5], [2, 0, 0, 0, json.len() as u8]);
        assert_eq!(end[5..], *json.as_bytes());
        let end = StreamFormat::GrpcWeb { gzip: false, text: false }.end(Some(&status));
        assert_eq!(end[0], 0x80);
        assert_eq!(end[5..], *b"grpc-status:5\r\ngrpc-message:no cart\r\n");
    }

    #[test]
    fn a_success_ends_as_the_protocol_says() {
        assert_eq!(text(StreamFormat::Lines, None), "");
        assert_eq!(text(StreamFormat::Events, None), "event: end\ndata: {}\n\n");
        assert_eq!(
            StreamFormat::Connect { codec: Codec::Proto }.end(None)[..],
            *b"\x02\0\0\0\x02{}"
        );
        let end = StreamFormat::GrpcWeb { gzip: false, text: true }.end(None);
        let end = BASE64_STANDARD.decode(end).expect("base64");
        assert_eq!(end[5..], *b"grpc-status:0\r\n");
    }

    #[test]
    fn an_error_of_the_feed_has_both_names() {
        let pool = prost_reflect::DescriptorPool::decode(stead_proto::DESCRIPTORS).unwrap();
        let output = pool.get_message_by_name(FEED_EVENT).unwrap();
        let status = Status::not_found("gone");
        let end = StreamFormat::Events.end_of(&output, Some(&status), &HeaderMap::new());
        let data = r#"data: {"code":"not_found","message":"gone"}"#;
        assert_eq!(end, format!("event: stead.error\n{data}\n\nevent: error\n{data}\n\n"));
    }

    #[test]
    fn an_event_of_the_feed_says_how_to_go_on() {
        let event =
            stead_proto::admin::v1::Event { r#type: "shop.Added".into(), ..Default::default() };
        let mut feed = FeedEvent { event: Some(event), ..Default::default() };
        assert_eq!(feed_event(&feed.encode_to_vec(), b"{}"), "event: shop.Added\ndata: {}\n\n");
        feed.position = "CAE".into();
        let text = feed_event(&feed.encode_to_vec(), b"{}");
        assert_eq!(text, "id: CAE\nevent: shop.Added\ndata: {}\n\n");
    }
}
