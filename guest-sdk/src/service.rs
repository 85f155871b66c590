//! The code that `stead-build` generates for a protobuf service uses this module.

use prost::Message;

use crate::action::{Requests, Responses};
use crate::call::STREAM_TURN;
use crate::connection::ConnectionTurn;
use crate::context::{Context, Outcome, Reply};
use crate::rejection::{Code, Rejection, decode_request};

/// A protobuf service that `E`, an entity or an action, implements. The generated function with the
/// service's name returns it.
pub struct Service<E> {
    pub name: &'static str,
    /// A serialized `google.protobuf.FileDescriptorSet`, deflated.
    pub descriptors: &'static [u8],
    pub dispatch: Dispatch<E>,
}

/// Calls the handler of a method: state, context, the method's name, the encoded request; the
/// encoded response.
pub type Dispatch<E> = fn(&E, &mut Context<E>, &str, &[u8]) -> Outcome<E, Vec<u8>>;

/// The protobuf service of a view, which has no code. The generated function with the service's
/// name and `Rows` returns it.
pub struct Rows {
    pub name: &'static str,
    /// A serialized `google.protobuf.FileDescriptorSet`, deflated.
    pub descriptors: &'static [u8],
}

/// A method with a single response. `C` is the request, or [`Requests`] if it is streamed.
pub type Handler<E, C, R> = fn(&E, &mut Context<E>, C) -> Outcome<E, R>;

/// A method with a streamed response. `C` is the request, or [`Requests`] if it is streamed.
pub type Streaming<E, C, R> = fn(&E, &mut Context<E>, C, Responses<R>) -> Result<(), Rejection>;

#[doc(hidden)]
pub fn serve<E, C, R>(
    state: &E,
    ctx: &mut Context<E>,
    payload: &[u8],
    type_name: &str,
    handler: Handler<E, C, R>,
) -> Outcome<E, Vec<u8>>
where
    E: 'static,
    C: Message + Default,
    R: Message + 'static,
{
    let command = decode_request::<C>(type_name, payload)?;
    let reply = handler(state, ctx, command)?;
    Ok(reply.map(|response: R| response.encode_to_vec()))
}

#[doc(hidden)]
pub fn serve_connection<E, C, R>(
    state: &E,
    ctx: &mut Context<E>,
    payload: &[u8],
    type_name: &str,
    handler: Handler<E, ConnectionTurn<C>, R>,
) -> Outcome<E, Vec<u8>>
where
    E: 'static,
    C: Message + Default,
    R: Message + 'static,
{
    let turn = match ctx.metadata().get(STREAM_TURN) {
        Some("opened") => ConnectionTurn::Opened(decode_request::<C>(type_name, payload)?),
        Some("message") => ConnectionTurn::Message(decode_request::<C>(type_name, payload)?),
        Some("closed") => ConnectionTurn::Closed,
        _ => return Err(not_implemented("a call of a connection's method without a connection")),
    };
    let reply = handler(state, ctx, turn)?;
    Ok(reply.map(|response: R| response.encode_to_vec()))
}

#[doc(hidden)]
pub fn serve_streamed_in<E, C, R>(
    state: &E,
    ctx: &mut Context<E>,
    type_name: &'static str,
    handler: Handler<E, Requests<C>, R>,
) -> Outcome<E, Vec<u8>>
where
    E: 'static,
    C: Message + Default,
    R: Message + 'static,
{
    let reply = handler(state, ctx, Requests::new(type_name))?;
    Ok(reply.map(|response: R| response.encode_to_vec()))
}

#[doc(hidden)]
pub fn serve_streamed_out<E, C, R>(
    state: &E,
    ctx: &mut Context<E>,
    payload: &[u8],
    type_name: &str,
    handler: Streaming<E, C, R>,
) -> Outcome<E, Vec<u8>>
where
    E: 'static,
    C: Message + Default,
    R: Message + 'static,
{
    let request = decode_request::<C>(type_name, payload)?;
    let responses = Responses::new(ctx.effects());
    handler(state, ctx, request, responses)?;
    Ok(Reply::nothing())
}

#[doc(hidden)]
pub fn serve_streamed<E, C, R>(
    state: &E,
    ctx: &mut Context<E>,
    type_name: &'static str,
    handler: Streaming<E, Requests<C>, R>,
) -> Outcome<E, Vec<u8>>
where
    E: 'static,
    C: Message + Default,
    R: Message + 'static,
{
    if ctx.metadata().get(STREAM_TURN).is_some() {
        let text = "the handler of a connection takes a ConnectionTurn, and stands in the crate that compiles its .proto";
        return Err(Rejection::new(Code::Unimplemented, text));
    }
    let responses = Responses::new(ctx.effects());
    handler(state, ctx, Requests::new(type_name), responses)?;
    Ok(Reply::nothing())
}

#[doc(hidden)]
pub fn not_implemented(method: &str) -> Rejection {
    Rejection::new(Code::Unimplemented, format!("{method} is not implemented"))
}

#[doc(hidden)]
pub fn unknown_method(service: &str, method: &str) -> Rejection {
    Rejection::new(Code::Unimplemented, format!("{service} has no method {method}"))
}
