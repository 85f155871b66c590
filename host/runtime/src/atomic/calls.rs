//! The calls that a command has named with `together`, and the declared limits of their methods.

use std::collections::BTreeMap;

use crate::atomic::protocol::{named, not_allowed};
use crate::limiter::{LimitPermit, MethodLimiter};
use crate::request::{CallError, Request};
use stead_common::Address;
use stead_registry::{Kind, LimitKey, Live};
use stead_wasm::{Call, Together};

pub(super) struct ParticipantCall {
    pub(super) address: Address,
    pub(super) request: Request,
}

/// Like an effect, a call has neither the metadata nor the claims of the command.
pub(super) fn resolve(
    together: Together,
    live: &Live,
    home: &Address,
    command: &Request,
) -> Result<Vec<ParticipantCall>, CallError> {
    let takes_part = |kind| matches!(kind, Kind::EventSourced | Kind::Value);
    if !takes_part(command.service.kind) {
        return Err(not_allowed("a workflow cannot use together; call a command that does"));
    }
    let resolve = |call: Call| {
        let request = Request {
            deadline: command.deadline,
            request_id: command.request_id.clone(),
            trace: command.trace.clone(),
            chain: command.chain.through(&command.method.path),
            ..Request::to(live, call)?
        };
        let (service, path) = (&request.service.name, &request.method.path);
        if !takes_part(request.service.kind) {
            return Err(not_allowed(format!(
                "{service} is no event-sourced or value entity, so it cannot be called in together; use an effect or a workflow"
            )));
        }
        if request.method.streams() {
            return Err(not_allowed(format!(
                "{path} streams, so it cannot be called in together; call a unary method"
            )));
        }
        request.check_chain()?;
        let address = request.address().map_err(|mut status| {
            status.message = format!("its call of {path} in together: {}", status.message);
            status
        })?;
        if address == *home {
            return Err(not_allowed(
                "a command cannot call its own entity in together; make that change in the command itself",
            ));
        }
        Ok(ParticipantCall { address, request })
    };
    together.into_calls().map_err(not_allowed)?.into_iter().map(resolve).collect()
}

/// The calls that a command may make, by limit and value of its field. They count once, however often it runs.
#[derive(Default)]
pub(super) struct AdmittedCalls(BTreeMap<LimitKey, AdmittedShare>);

/// What a command has of one limit.
#[derive(Default)]
struct AdmittedShare {
    /// Calls that count, because an attempt has begun them.
    counted: u64,
    /// Further calls, which the permit would give back.
    booked: u64,
    permit: Option<LimitPermit>,
}

/// The number of calls for each limit, and the first of them. Sorted, so that two commands do not wait for each other's
/// permits.
type NeededCalls<'a> = BTreeMap<LimitKey, (u64, &'a ParticipantCall)>;

impl AdmittedCalls {
    /// Gets the permits of all calls, or of none. The future may be dropped, and the next one continues.
    pub(super) async fn book(
        &mut self,
        limiter: &MethodLimiter,
        command: &Request,
        calls: &[ParticipantCall],
    ) -> Result<(), CallError> {
        let needed = needed(calls);
        check_fit(command, &needed)?;
        // The home's last turn may have named other calls than the turn before.
        for (key, share) in &mut self.0 {
            let calls = needed.get(key).map_or(0, |(calls, _)| *calls);
            if share.booked != calls.saturating_sub(share.counted) {
                share.booked = 0;
                share.permit = None;
            }
        }
        for (key, (calls, call)) in needed {
            let share = self.0.entry(key).or_default();
            let missing = calls.saturating_sub(share.counted + share.booked);
            if missing == 0 {
                continue;
            }
            match Box::pin(limiter.book(&call.request, missing)).await {
                Ok(permit) => {
                    share.permit = permit;
                    share.booked = missing;
                }
                Err(status) => {
                    self.0.clear();
                    return Err(named(&call.address, status));
                }
            }
        }
        Ok(())
    }

    /// From now on the booked calls count, whatever comes of them.
    pub(super) fn begin(&mut self) {
        for share in self.0.values_mut() {
            share.counted += std::mem::take(&mut share.booked);
            if let Some(permit) = &share.permit {
                permit.begin();
            }
        }
    }
}

fn needed(calls: &[ParticipantCall]) -> NeededCalls<'_> {
    let mut needed = NeededCalls::new();
    for call in calls {
        if let Some(limit) = &call.request.method.limit {
            needed.entry(limit.key(&call.request.payload)).or_insert((0, call)).0 += 1;
        }
    }
    needed
}

/// Refuses a command for which no wait could make room.
fn check_fit(command: &Request, needed: &NeededCalls<'_>) -> Result<(), CallError> {
    let own_key = command.method.limit.as_ref().map(|limit| limit.key(&command.payload));
    for (key, (calls, call)) in needed {
        let Some(limit) = &call.request.method.limit else { continue };
        let limit = &limit.declared;
        let is_own = own_key == Some(*key);
        let calls = calls + u64::from(is_own);
        let exceeds_rate = limit.rates.iter().any(|rate| calls > u64::from(rate.calls));
        let waits_for_itself = is_own && limit.concurrency == Some(1);
        if exceeds_rate || waits_for_itself {
            let sentence = format!(
                "the command needs {calls} calls of {} together, which can never fit its limit ({limit}); split the command, or raise the limit",
                limit.name
            );
            return Err(named(&call.address, not_allowed(sentence)));
        }
    }
    Ok(())
}
