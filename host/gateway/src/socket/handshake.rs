//! The headers with which a WebSocket begins (RFC 6455, section 4).

use http::header::{SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_PROTOCOL, SEC_WEBSOCKET_VERSION, UPGRADE};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, Version};
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;

use crate::head;
use crate::protocol::Codec;
use stead_common::Status;

const JSON: &str = "stead.json";
const PROTO: &str = "stead.proto";
/// Before a token, because a browser cannot set the header `authorization`.
const BEARER: &str = "stead.bearer.";
/// Asks a connection for an empty text frame when it is accepted, and with each ping, which a page cannot see.
const HEARTBEAT: &str = "stead.heartbeat";
const VERSION: &str = "13";

pub struct Handshake {
    pub accept: HeaderValue,
    /// The sub-protocol, if the client has offered one that the host knows.
    pub protocol: Option<&'static str>,
    /// How the host encodes answers. By default as the client's first frame.
    pub codec: Option<Codec>,
    pub wants_heartbeats: bool,
}

/// Whether a request wants to become a WebSocket. A proxy may have dropped its header `upgrade`.
pub fn is_asked(parts: &Parts) -> bool {
    parts.method == Method::GET
        && (has_upgrade(&parts.headers) || parts.headers.contains_key(SEC_WEBSOCKET_KEY))
}

fn has_upgrade(headers: &HeaderMap) -> bool {
    headers.get(UPGRADE).is_some_and(|to| to.as_bytes().eq_ignore_ascii_case(b"websocket"))
}

/// Refuses a handshake whose connection cannot become a WebSocket.
pub fn check_upgrade(parts: &Parts) -> Result<(), Status> {
    if has_upgrade(&parts.headers) && parts.version == Version::HTTP_11 {
        return Ok(());
    }
    let sentence = "a WebSocket begins with HTTP/1.1 and the header upgrade; have a proxy pass both on (nginx: \
                    `proxy_http_version 1.1; proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection upgrade;`)";
    // Browsers do not show the body of this response.
    tracing::warn!(reason = sentence, "a WebSocket was refused");
    Err(Status::invalid_argument(sentence))
}

impl Handshake {
    pub fn read(headers: &HeaderMap) -> Result<Self, Status> {
        if headers.get(SEC_WEBSOCKET_VERSION).is_none_or(|version| version != VERSION) {
            let sentence = "header sec-websocket-version must be 13";
            return Err(Status::invalid_argument(sentence).with_http(426));
        }
        let accept = headers
            .get(SEC_WEBSOCKET_KEY)
            .and_then(|key| HeaderValue::try_from(derive_accept_key(key.as_bytes())).ok())
            .ok_or_else(|| Status::invalid_argument("there is no header sec-websocket-key"))?;
        let known = [(JSON, Codec::Json), (PROTO, Codec::Proto)];
        let mut offered = head::items(headers, SEC_WEBSOCKET_PROTOCOL);
        let chosen = offered.find_map(|name| known.iter().find(|known| known.0 == name));
        let wants_heartbeats =
            head::items(headers, SEC_WEBSOCKET_PROTOCOL).any(|name| name == HEARTBEAT);
        Ok(Self {
            wants_heartbeats,
            accept,
            protocol: chosen.map(|(name, _)| *name).or(wants_heartbeats.then_some(HEARTBEAT)),
            codec: chosen.map(|(_, codec)| *codec),
        })
    }
}

/// The token that a client offers as a sub-protocol.
pub fn bearer(headers: &HeaderMap) -> Option<&str> {
    head::items(headers, SEC_WEBSOCKET_PROTOCOL).find_map(|name| name.strip_prefix(BEARER))
}

/// Tells a client that was refused which version the host speaks.
pub fn explain(headers: &mut HeaderMap) {
    headers.insert(SEC_WEBSOCKET_VERSION, HeaderValue::from_static(VERSION));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(entries: &[(&'static str, &'static str)]) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for (name, value) in entries {
            headers.append(*name, HeaderValue::from_static(value));
        }
        headers
    }

    #[test]
    fn a_handshake_is_answered_as_the_standard_says() {
        let key = ("sec-websocket-key", "dGhlIHNhbXBsZSBub25jZQ==");
        let version = ("sec-websocket-version", "13");
        let offer = ("sec-websocket-protocol", "other, stead.proto, stead.bearer.a.b.c");
        let offered = headers(&[key, version, offer]);
        let handshake = Handshake::read(&offered).expect("valid");
        assert_eq!(handshake.accept, "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=");
        assert_eq!(handshake.protocol, Some(PROTO));
        assert_eq!(bearer(&offered), Some("a.b.c"));
        assert_eq!(Handshake::read(&headers(&[key, version])).expect("valid").codec, None);
        assert!(Handshake::read(&headers(&[version])).is_err());
        let old = headers(&[key, ("sec-websocket-version", "8")]);
        assert_eq!(Handshake::read(&old).err().map(|status| status.http_status()), Some(426));
    }
}
