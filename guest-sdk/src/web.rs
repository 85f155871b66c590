//! HTTP handlers: actions that take a request and return a response, with the types of the crate [`http`].
//!
//! ```
//! use stead_sdk::web::{Handler, Request, Responded, Response};
//! use stead_sdk::{Action, Context};
//!
//! #[derive(Default)]
//! struct Site;
//!
//! impl Action for Site {}
//!
//! impl Handler for Site {
//!     fn handle(&self, _: &mut Context<Self>, request: Request) -> Responded<Self> {
//!         Ok(Response::new(format!("This is {}.", request.uri().path()).into()))
//!     }
//! }
//!
//! stead_sdk::export!(http Site, prefix = "/");
//! ```

mod body;
pub(crate) mod messages;
mod settings;

use std::fmt::Debug;
use std::net::IpAddr;

use prost::Message;

use crate::action::{Action, Responses};
use crate::call::Call;
use crate::claims::{Claims, HAND_OVER};
use crate::connection::StreamedMethod;
use crate::context::{Context, Outcome};
use crate::host;
use crate::rejection::{Code, Rejection, decode_request};
use body::{Content, PIECE_BYTES_MAX};
use messages::{HandlerRequest, HandlerResponse, Header};

pub use body::{BodySender, RequestBody, ResponseBody};
pub use http;
pub use http::Response;
pub use settings::HandlerType;

/// The header by which a response names its hand-over to the host.
pub(crate) const TICKET: &str = "stead-hand-over";

/// Its URI is absolute, and its path includes the handler's prefix.
pub type Request = http::Request<RequestBody>;

/// A rejection becomes the host's usual error in JSON, with the status of its code.
pub type Responded<H> = Result<Response<ResponseBody<H>>, Rejection>;

/// An action that gets all requests below a path.
pub trait Handler: Action {
    /// It runs to its end even if the client goes away; [`Context::signal`] tells of that.
    fn handle(&self, ctx: &mut Context<Self>, request: Request) -> Responded<Self>;
}

/// Among the [extensions](http::Request::extensions) of a request. Behind a proxy it is the client's address only
/// if the host trusts that proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientAddress(pub IpAddr);

impl<H: Handler> Context<H> {
    /// Hands the client to a connection or a live method, as a user whom this handler has signed in:
    /// `ctx.hand_over("ada", RoomsClient::JOIN, request)`. Return the response, to which you may add headers. The host
    /// then serves the client itself, over a WebSocket if the request asks for one.
    ///
    /// # Errors
    ///
    /// UNAUTHENTICATED or PERMISSION_DENIED, if the method's `(stead.allow)` refuses the user.
    pub fn hand_over<C: Message + Debug, R>(
        &mut self,
        user: impl Into<Claims>,
        method: StreamedMethod<C, R>,
        request: C,
    ) -> Responded<H> {
        let call = Call::<R>::new(method.service, method.name, &request);
        let ticket = host::call(user.into().wrap(HAND_OVER, call).into_untyped())?;
        Ok(Response::builder().header(TICKET, ticket).body("".into())?)
    }
}

/// So `?` passes on the error of a builder, such as a line end in a header.
impl From<http::Error> for Rejection {
    fn from(error: http::Error) -> Self {
        Self::new(Code::Internal, format!("the handler has built a bad head: {error}"))
    }
}

fn dispatch<H: Handler>(
    handler: &H,
    ctx: &mut Context<H>,
    _method: &str,
    payload: &[u8],
) -> Outcome<H, Vec<u8>> {
    ctx.announce_effects();
    let last = serve(handler, ctx, decode_request("stead.web.v1.HandlerRequest", payload)?)?;
    ctx.reply(last.encode_to_vec())
}

/// Returns the last piece of the response, and sends the others.
pub(crate) fn serve<H: Handler>(
    handler: &H,
    ctx: &mut Context<H>,
    head: HandlerRequest,
) -> Result<HandlerResponse, Rejection> {
    let request = request(head).map_err(|error| {
        Rejection::new(Code::InvalidArgument, format!("the request cannot be read: {error}"))
    })?;
    let (mut head, body) = handler.handle(ctx, request)?.into_parts();
    let mut sender = BodySender(Responses::new(ctx.effects()));
    match body.0 {
        Content::Whole(body) if body.len() <= PIECE_BYTES_MAX => {
            return Ok(HandlerResponse { body, more: false, ..first_piece(&head) });
        }
        Content::Whole(body) => {
            head.headers.insert(http::header::CONTENT_LENGTH, body.len().into());
            sender.0.send(first_piece(&head))?;
            sender.send(body)?;
        }
        Content::Streamed(write) => {
            sender.0.send(first_piece(&head))?;
            write(ctx, &mut sender)?;
        }
    }
    Ok(HandlerResponse::default())
}

fn request(head: HandlerRequest) -> http::Result<Request> {
    let uri = [&head.scheme, "://", &head.authority, &head.target].concat();
    let version = match &*head.version {
        "1.0" => http::Version::HTTP_10,
        "2" => http::Version::HTTP_2,
        _ => http::Version::HTTP_11,
    };
    let mut request = http::Request::builder().method(&*head.method).uri(uri).version(version);
    for Header { name, value } in head.headers {
        request = request.header(name, value);
    }
    if let Ok(address) = head.client_address.parse() {
        request = request.extension(ClientAddress(address));
    }
    request.body(RequestBody::new(head.body, head.more))
}

fn first_piece(head: &http::response::Parts) -> HandlerResponse {
    let headers = head.headers.iter();
    let headers = headers
        .map(|(name, value)| Header { name: name.as_str().into(), value: value.as_bytes().into() });
    let status = head.status.as_u16().into();
    HandlerResponse { status, headers: headers.collect(), body: Vec::new(), more: true }
}

#[cfg(test)]
mod tests;
