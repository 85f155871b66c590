//! The protocols of a port, told apart by content type.

use bytes::Bytes;
use prost_reflect::MessageDescriptor;

use stead_codec::transcode;
use stead_common::Status;

/// How a message is encoded where the protocol leaves the choice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Codec {
    Proto,
    Json,
}

impl Codec {
    /// A client's message in protobuf's binary encoding.
    pub fn to_proto(self, input: &MessageDescriptor, message: Bytes) -> Result<Bytes, Status> {
        match self {
            Self::Proto => Ok(message),
            Self::Json => transcode::to_proto(input, &message),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    Grpc,
    GrpcWeb {
        /// In base64.
        text: bool,
    },
    /// Connect's streaming form.
    Connect(Codec),
    /// gRPC with an encoding other than protobuf's.
    UnknownGrpc,
    /// HTTP/JSON, or Connect's unary form: the path decides.
    Http(Option<Codec>),
}

impl Protocol {
    /// `content_type` is without parameters.
    pub fn of(content_type: Option<&str>) -> Self {
        let Some(name) = content_type else { return Self::Http(None) };
        let is = |other: &str| name.eq_ignore_ascii_case(other);
        if is("application/json") {
            Self::Http(Some(Codec::Json))
        } else if is("application/proto") {
            Self::Http(Some(Codec::Proto))
        } else if is("application/grpc") || is("application/grpc+proto") {
            Self::Grpc
        } else if is("application/grpc-web") || is("application/grpc-web+proto") {
            Self::GrpcWeb { text: false }
        } else if is("application/grpc-web-text") || is("application/grpc-web-text+proto") {
            Self::GrpcWeb { text: true }
        } else if is("application/connect+json") {
            Self::Connect(Codec::Json)
        } else if is("application/connect+proto") {
            Self::Connect(Codec::Proto)
        } else if name.get(..16).is_some_and(|it| it.eq_ignore_ascii_case("application/grpc")) {
            Self::UnknownGrpc
        } else {
            Self::Http(None)
        }
    }
}
