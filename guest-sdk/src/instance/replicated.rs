//! Runs the commands of replicated entities. Their data are in the host.

use crate::call::STREAM_TURN;
use crate::context::Context;
use crate::instance::Command;
use crate::message::EncodedMessage;
use crate::outcome::{Handled, StateChange};
use crate::rejection::{Code, Rejection};
use crate::replicated::{Deleted, Replicated, take_refusal};
use crate::service::Dispatch;

/// The state by which a streamed command keeps its stream open.
const OPEN_STREAM: &str = "stead.replicated.v1.OpenStream";

pub(crate) const ONLY_FOREVER: &str = "a replicated entity has delete_forever";

pub(crate) fn handle<R: Replicated>(
    entity: &R,
    service: &'static str,
    dispatch: Dispatch<R>,
    mut command: Command,
) -> Result<Handled, Rejection> {
    command.invocation.service = service;
    let mut ctx = Context::new(command.invocation);
    take_refusal();
    let reply = dispatch(entity, &mut ctx, &command.method, &command.payload)?;
    let answer = reply.answer(entity);
    within_limits()?;
    let streams = ctx.metadata().get(STREAM_TURN).is_some();
    let (changes, handled) = ctx.finish();
    handled.lifetime.assert_unused(ONLY_FOREVER);
    let state = match changes {
        Some(changes) if changes.is::<Deleted>() => StateChange::Delete,
        None if streams => {
            StateChange::Update(EncodedMessage { type_name: OPEN_STREAM.into(), data: Vec::new() })
        }
        _ => StateChange::None,
    };
    Ok(Handled { answer, state, ..handled })
}

/// Rejects the command if the host has refused one of its changes.
pub(crate) fn within_limits() -> Result<(), Rejection> {
    take_refusal().map_or(Ok(()), |reason| Err(Rejection::new(Code::ResourceExhausted, reason)))
}
