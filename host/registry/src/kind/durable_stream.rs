//! Durable streams: methods whose reply, a `stead.stream.v1.Stream`, lets the caller read the entity's journal.
//!
//! Functions do not know the numbers of their events, so the host writes them into the reply.

use prost::Message as _;
use stead_proto::stream::v1::Stream;

use crate::Method;
use crate::kind::decision::Decision;
use crate::live::ResponseMode;
use stead_common::Seq;
use stead_wasm::Answer;

/// The number of the field `newest_event`.
const NEWEST_EVENT: u32 = 15;

/// A method that grants the journal cannot forward, because the target could name any events.
#[derive(Debug, thiserror::Error)]
#[error("it forwarded a call of a method that grants a durable stream")]
pub struct ForwardedGrant;

/// Completes the reply, if the method is a durable stream. `life_began` is the tombstone after which the entity began
/// again, and `first_shown` its oldest event that readers get. Both are 0 if nothing was deleted or trimmed.
pub fn name_events(
    decision: &mut Decision,
    method: &Method,
    life_began: Seq,
    first_shown: Seq,
) -> Result<(), ForwardedGrant> {
    let ResponseMode::DurableStream { grants_journal } = method.responds else { return Ok(()) };
    name_newest_event(decision, grants_journal)?;
    if first_shown > Seq::ZERO {
        name_first_event(&mut decision.answer, life_began, first_shown);
    }
    Ok(())
}

pub(super) fn name_newest_event(
    decision: &mut Decision,
    grants_journal: bool,
) -> Result<(), ForwardedGrant> {
    let mut reply = match &decision.answer {
        Answer::Reply(reply) => reply.to_vec(),
        Answer::None => Vec::new(),
        Answer::Forward(_) if grants_journal => return Err(ForwardedGrant),
        Answer::Forward(_) => return Ok(()),
    };
    // Of two values of a field, the last one counts.
    prost::encoding::uint64::encode(NEWEST_EVENT, &decision.seq.0, &mut reply);
    decision.answer = Answer::Reply(reply.into());
    Ok(())
}

/// Keeps deleted and trimmed events out of the stream. A function counts its events from 1 again after a `tombstone`, but
/// their numbers go on.
pub(super) fn name_first_event(answer: &mut Answer, tombstone: Seq, first: Seq) {
    let Answer::Reply(reply) = answer else { return };
    let Ok(mut stream) = Stream::decode(reply.clone()) else { return };
    // A trim must not move a fork's own events up to the inherited ones: readers would pass the hole unawares.
    let first = if stream.inherited.is_empty() { first } else { tombstone.plus(1) };
    stream.first_event = stream.first_event.saturating_add(tombstone.0).max(first.0);
    stream.last_event = stream.last_event.map(|last| last.saturating_add(tombstone.0));
    *reply = stream.encode_to_vec().into();
}
