//! Methods that stream, over WebSocket, for browsers.
//!
//! Each message is a frame: JSON in text frames, protobuf's binary encoding in binary ones. A client that will send
//! nothing more says so with an empty text frame. The host closes the socket with 1000 when the call has ended well, and
//! otherwise with 4000 plus the number of the status code and the message as the reason.
//!
//! The call is named by its path, as in Connect, or by a `google.api.http` template of a GET, which then has the request.
//!
//! A socket at the POST template of a method with `(stead.document)` speaks the protocol of Yjs instead.

mod connection;
mod conversation;
mod editor;
mod handshake;
mod messages;
mod metered;
mod transport;

use std::sync::Arc;

use bytes::Bytes;
use http::header::{CONNECTION, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_PROTOCOL, UPGRADE};
use http::request::Parts;
use http::{HeaderValue, Response, StatusCode};
use hyper::upgrade::OnUpgrade;
use parking_lot::Mutex;
use tokio::task::JoinHandle;

use crate::backend::Backend;
use crate::body::Body;
use crate::error;
use crate::exchange::Exchange;
use crate::http_json;
use crate::route::{Callee, Endpoint};
use crate::socket::connection::ConnectionSocket;
use crate::socket::conversation::Conversation;
use crate::socket::handshake::Handshake;
use crate::{query, template};
use stead_common::Status;
use stead_registry::DocumentMethod;

pub use handshake::{bearer, is_asked};

/// The socket that a connection has become. The connection waits for its end.
#[derive(Clone, Default)]
pub struct SocketSlot(Arc<Mutex<Option<JoinHandle<()>>>>);

impl SocketSlot {
    pub fn take(&self) -> Option<JoinHandle<()>> {
        self.0.lock().take()
    }
}

/// The token in the query of a document's socket, where y-websocket puts its `params`.
pub fn editor_token(parts: &Parts, backend: &dyn Backend) -> Option<String> {
    let query = parts.uri.query().filter(|_| is_asked(parts))?;
    let routes = backend.routes();
    let binding = routes.templates.find("POST", &template::segments(parts.uri.path()))?;
    document_method(&binding.endpoint)?;
    let token = query::pairs(query).flatten().find(|(name, _)| is_token(&binding.endpoint, name));
    token.map(|(_, token)| token)
}

/// A field of the request with this name comes first.
fn is_token(endpoint: &Endpoint, parameter: &str) -> bool {
    parameter == "token" && endpoint.input.get_field_by_name(parameter).is_none()
}

pub async fn serve(exchange: &mut Exchange<'_>, backend: Arc<dyn Backend>) -> Response<Body> {
    accept(exchange, backend, None).unwrap_or_else(|status| {
        let mut response = error::json(&exchange.not_found(status));
        handshake::explain(response.headers_mut());
        response
    })
}

/// The URL names the call, unless a handler has `handed` its client to a method, with a request.
pub fn accept(
    exchange: &mut Exchange<'_>,
    backend: Arc<dyn Backend>,
    handed: Option<(Arc<Endpoint>, Bytes)>,
) -> Result<Response<Body>, Status> {
    let parts = exchange.parts;
    handshake::check_upgrade(parts)?;
    let handshake = Handshake::read(&parts.headers)?;
    let (endpoint, request) = match handed {
        Some((endpoint, request)) => (endpoint, Some(request)),
        None => call(exchange)?,
    };
    let document = document_method(&endpoint).zip(request.clone());
    if !endpoint.streams() && document.is_none() {
        let sentence = format!("{} does not stream; call it over HTTP", endpoint.path);
        return Err(Status::invalid_argument(sentence));
    }
    let (Some(upgrade), Some(slot)) =
        (parts.extensions.get::<OnUpgrade>(), parts.extensions.get::<SocketSlot>())
    else {
        return Err(Status::invalid_argument("a WebSocket begins on a connection with HTTP/1.1"));
    };
    let deadline = exchange.stream_deadline()?;
    let (context, bodies) = (exchange.context(&endpoint, deadline)?, exchange.bodies.clone());
    let task = match document {
        Some((method, request)) => {
            let session = backend.document(&endpoint, method, request, context)?;
            stead_common::spawn(editor::run(session, upgrade.clone(), bodies))
        }
        None if endpoint.is_connection() => {
            let socket = ConnectionSocket {
                opener: backend.connect(&endpoint, context, Some(exchange.client_address()))?,
                opening: request,
                schema: endpoint.input.clone(),
                codec: handshake.codec,
                wants_heartbeats: handshake.wants_heartbeats,
                request_id: exchange.request_id.clone(),
                path: endpoint.path.clone(),
            };
            stead_common::spawn(socket.run(upgrade.clone(), bodies))
        }
        None => {
            let codec = handshake.codec;
            let conversation = Conversation { backend, codec, context, endpoint, bodies };
            stead_common::spawn(conversation.run(upgrade.clone(), request))
        }
    };
    *slot.0.lock() = Some(task);

    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
    let headers = response.headers_mut();
    headers.insert(CONNECTION, HeaderValue::from_static("upgrade"));
    headers.insert(UPGRADE, HeaderValue::from_static("websocket"));
    headers.insert(SEC_WEBSOCKET_ACCEPT, handshake.accept);
    if let Some(protocol) = handshake.protocol {
        headers.insert(SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static(protocol));
    }
    Ok(response)
}

/// The method, and its request if the URL has it.
fn call(exchange: &Exchange<'_>) -> Result<(Arc<Endpoint>, Option<Bytes>), Status> {
    let Parts { uri, .. } = exchange.parts;
    if let Some(endpoint) = exchange.routes.by_path.get(uri.path()) {
        return Ok((endpoint.clone(), None));
    }
    let segments = template::segments(uri.path());
    let templates = &exchange.routes.templates;
    let post = templates.find("POST", &segments);
    let document = post.filter(|binding| document_method(&binding.endpoint).is_some());
    if let Some(binding) = document {
        let is_field = |name: &str| !is_token(&binding.endpoint, name);
        let message = http_json::of_editor(exchange.parts, binding, &segments, is_field)?;
        return Ok((binding.endpoint.clone(), Some(message)));
    }
    match templates.find("GET", &segments) {
        Some(binding) => {
            let (message, _) = http_json::from_url(exchange.parts, binding, &segments)?;
            Ok((binding.endpoint.clone(), Some(message)))
        }
        None => Ok((exchange.endpoint()?, None)),
    }
}

fn document_method(endpoint: &Endpoint) -> Option<DocumentMethod> {
    let Callee::Function { service, method } = &endpoint.callee else { return None };
    DocumentMethod::of(&method.descriptor, service.kind).ok().flatten()
}
