//! The header `stead-write-token` of requests and responses.

use std::sync::Arc;

use http::header::SEC_WEBSOCKET_PROTOCOL;
use http::{HeaderMap, HeaderName, HeaderValue};

use crate::head;
use stead_runtime::request::{KnownWrites, WRITE_TOKEN};

const HEADER: HeaderName = HeaderName::from_static(WRITE_TOKEN);
/// Before a token among the subprotocols of a WebSocket, whose headers a browser cannot set.
const SUBPROTOCOL: &str = "stead.write-token.";

/// The tokens that a caller has sent.
pub fn read(headers: &HeaderMap) -> Arc<KnownWrites> {
    let mut given = String::new();
    let lists = headers.get_all(HEADER).into_iter().map(|list| list.to_str().unwrap_or("?"));
    let offered = head::items(headers, SEC_WEBSOCKET_PROTOCOL);
    for list in lists.chain(offered.filter_map(|name| name.strip_prefix(SUBPROTOCOL))) {
        given.extend([list, ","]);
    }
    Arc::new(KnownWrites::new(given))
}

/// Adds the tokens of the commands that the call has run so far.
pub fn write(writes: &KnownWrites, headers: &mut HeaderMap) {
    if let Some(Ok(tokens)) = writes.for_response().map(HeaderValue::try_from) {
        headers.insert(HEADER, tokens);
    }
}
