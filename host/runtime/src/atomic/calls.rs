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
pub(super) struct AdmittedCalls(BTreeMap<LimitKey, (usize, Option<LimitPermit>)>);

impl AdmittedCalls {
    /// The future may be dropped, and the next one continues.
    pub(super) async fn count(
        &mut self,
        limiter: &MethodLimiter,
        calls: &[ParticipantCall],
    ) -> Result<(), CallError> {
        // Sorted, so that two commands do not wait for each other's permits.
        let mut needed = BTreeMap::new();
        for call in calls {
            if let Some(limit) = &call.request.method.limit {
                let key = limit.key(&call.request.payload);
                needed.entry(key).or_insert((0, call)).0 += 1;
            }
        }
        for (key, (needed, call)) in needed {
            let (counted, permit) = self.0.entry(key).or_default();
            while *counted < needed {
                // The calls run one after the other, so they take one place of a limit on concurrency.
                *permit = None;
                let admitted = Box::pin(limiter.admit(&call.request)).await;
                *permit = admitted.map_err(|status| named(&call.address, status))?;
                *counted += 1;
            }
        }
        Ok(())
    }
}
