//! The events of workflows, which their SDKs write.

use std::collections::HashMap;

use prost::Message as _;

use crate::Live;
use stead_common::Message;
use stead_journal::{EntityWrite, StoredCall};
use stead_proto::workflow::v1::{Retried, StepScheduled, Terminated};
use stead_wasm::TimedEvent;

/// Without the package. Empty for an event of anything else.
pub(super) fn name(event: &Message) -> &str {
    event.type_name.strip_prefix("stead.workflow.v1.").unwrap_or_default()
}

pub(super) fn read<M: prost::Message + Default>(event: &Message, named: &str) -> Option<M> {
    (name(event) == named).then(|| M::decode(&*event.data).ok()).flatten()
}

/// The event with which the host terminates a workflow whose code cannot.
pub fn terminated(reason: &str, at_ms: u64) -> Message {
    let event = Terminated { message: reason.to_owned(), at_ms, dropped: Vec::new() };
    Message::new("stead.workflow.v1.Terminated", event.encode_to_vec())
}

/// The event with which the host notes that an operator has retried code that crashed.
pub fn retried(reason: &str, at_ms: u64) -> Message {
    let event = Retried { steps: Vec::new(), reason: reason.to_owned(), at_ms };
    Message::new("stead.workflow.v1.Retried", event.encode_to_vec())
}

pub fn is_of_workflow(event: &Message) -> bool {
    !name(event).is_empty()
}

/// Whether the host writes into such events, so that the types of an older module cannot show all of them.
pub fn has_hosts_fields(event: &Message) -> bool {
    matches!(name(event), "StepScheduled" | "Terminated")
}

/// Whether nothing before this event matters any more.
pub fn is_terminated(event: &Message) -> bool {
    name(event) == "Terminated"
}

/// Whether the write withdraws steps that have not begun.
pub fn stops_steps(write: &EntityWrite) -> bool {
    let stops = |event| matches!(name(event), "Cancelled" | "Terminated" | "Skipped");
    write.workflow.is_some() && write.events.iter().any(stops)
}

/// Divides events so that each piece lets the code continue once. A replay then has the time and the memory that the
/// commands had.
pub fn commands(events: &[TimedEvent]) -> impl Iterator<Item = &[TimedEvent]> {
    events.chunk_by(|_, next| {
        matches!(
            name(&next.event),
            "StepScheduled"
                | "TimerSet"
                | "Committed"
                | "Compensating"
                | "Continuing"
                | "Completed"
        )
    })
}

/// The run and the number of a step. Its token is `STEP.ATTEMPT`, in later runs with `@RUN`.
pub(super) fn step_of(call: &StoredCall) -> Option<(u32, u32)> {
    let (step, rest) = call.result_to.as_ref()?.split_once('.')?;
    let run = rest.split_once('@').map_or(Ok(0), |(_, run)| run.parse());
    Some((run.ok()?, step.parse().ok()?))
}

/// Adds to each step the entity that it calls. Only the host knows the key of another service's request.
pub(super) fn name_targets(write: &mut EntityWrite, live: &Live) {
    let target = |call: &StoredCall| {
        let key = live.method(&call.service, &call.method)?.1.key.as_ref()?;
        Some((step_of(call)?.1, key.read(&call.payload).ok()?))
    };
    let targets: HashMap<_, _> = write.effects.iter().filter_map(|it| target(&it.call)).collect();
    for event in &mut write.events {
        if let Some(StepScheduled { step, .. }) = read(event, "StepScheduled")
            && let Some(id) = targets.get(&step)
        {
            // Appended, which keeps the fields that only a newer SDK knows.
            let named = StepScheduled { entity_id: id.to_string(), ..StepScheduled::default() };
            event.data = [&event.data[..], &named.encode_to_vec()].concat().into();
        }
    }
}
