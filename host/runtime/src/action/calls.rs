//! The calls and forwards of actions.

use bytes::Bytes;

use crate::action::Inner;
use crate::entity::commands::forward::failed_forward;
use crate::entity::key_owner::KeyOwner;
use crate::limits;
use crate::request::{KnownWrites, Request, WRITE_TOKEN, WriteToken};
use stead_common::{FailureOrigin, Status, clock};
use stead_registry::kind::call::{ATTRIBUTE, IdempotencyKey, KEY, TIMEOUT};
use stead_registry::{Kind, descriptor};
use stead_wasm::Call;

impl Inner {
    /// Has another function answer the call. `has_acted`: this one may have changed something.
    pub(super) async fn forward(
        &self,
        request: &Request,
        call: Call,
        has_acted: bool,
    ) -> Result<Bytes, Status> {
        let live = self.registry.live();
        let target = live.method(&call.service, &call.method).map(|(_, method)| method.clone());
        drop(live);
        let result = if let Some(target) = target {
            async { self.send(self.request_for(request, call, true, request.deadline)?).await }
                .await
                .map_err(|status| failed_forward(&self.metrics, request, &target, status))
        } else {
            let path = &request.method.path;
            let route = format!("{path} -> /{}/{}", call.service, call.method);
            tracing::warn!(route, request_id = &*request.request_id, "a forward leads nowhere");
            let reason =
                format!("{path} forwards to a function that is not deployed; the log says which");
            Err(Status::internal(reason).with_origin(FailureOrigin::PassedOn))
        };
        result.map_err(|mut status| {
            status.follows_change |= has_acted;
            // It would act again, so that is an attempt.
            if has_acted && status.is_wait() {
                status.origin = FailureOrigin::Host;
            }
            status
        })
    }

    pub(super) async fn send(&self, request: Request) -> Result<Bytes, Status> {
        self.links.call(request).await
    }

    /// Only a forward has the metadata of the caller.
    pub(super) fn request_for(
        &self,
        request: &Request,
        call: Call,
        is_forward: bool,
        until: clock::Instant,
    ) -> Result<Request, Status> {
        let Call { service, method, payload, metadata: own } = call;
        // A handler's own deadline is that of a stream.
        let mut timeout = match request.service.handler() {
            Some(handler) => handler.timeout.max(limits::CALL_DEADLINE_DEFAULT),
            None => limits::CALL_DEADLINE_MAX,
        };
        let mut writes = request.writes.clone();
        let mut chosen = None;
        let mut metadata = if is_forward { request.metadata.clone() } else { Vec::new() };
        for (name, value) in own {
            match name.as_str() {
                TIMEOUT => {
                    let ms = value.parse().unwrap_or(u64::MAX);
                    timeout = timeout.min(std::time::Duration::from_millis(ms));
                }
                // An empty key, as from a form without one, would make all such calls repeats of the first.
                KEY => chosen = Some(value).filter(|key| !key.is_empty()),
                WRITE_TOKEN => {
                    // A given token must not replace a newer one of the same entity. That of all writes covers both.
                    if !KnownWrites::new(value).tokens()?.is_empty() {
                        writes.get_or_insert_default().add(WriteToken::of_all());
                    }
                }
                name if !may_pass_on(request, name) => {}
                _ => {
                    metadata.retain(|(other, _)| *other != name);
                    metadata.push((name, value));
                }
            }
        }
        let call = Call { service, method, payload, metadata };
        let mut target = Request::to(&self.registry.live(), call)?;
        if is_forward {
            target = target.with_claims_of(request);
            target.answer_metadata = request.answer_metadata.clone();
            if chosen.is_none() && request.idempotency_key.is_some() {
                warn_of_unkeyed_forward(request, &target);
            }
        }
        if let Some(key) = &chosen {
            KeyOwner::pass_on(request, key, &mut target);
        }
        Ok(Request {
            idempotency_key: chosen.map(IdempotencyKey::of_action),
            deadline: until.min(clock::now() + timeout),
            request_id: request.request_id.clone(),
            trace: request.trace.clone(),
            chain: request.chain.through(&request.method.path),
            consistency: request.consistency,
            has_timeout: request.has_timeout,
            writes,
            ..target
        })
    }
}

/// The host cannot pass the key on by itself. A retry runs the function again, which may forward another request, and a
/// stream may forward several. The target would refuse those, or take them for repeats.
fn warn_of_unkeyed_forward(request: &Request, target: &Request) {
    let warning = &request.method.unkeyed_forward_warning;
    if warning.is_completed()
        || matches!(target.service.kind, Kind::View | Kind::Replicated)
        || descriptor::has_no_side_effects(&target.method.descriptor)
    {
        return;
    }
    warning.call_once(|| {
        let text = format!(
            "warning: the forward to {} lacks the caller's idempotency key, so a retry takes effect again; give the \
             forward a key made of the caller and the command's id, or mark a target that only reads with option \
             idempotency_level = NO_SIDE_EFFECTS\n",
            target.method.path
        );
        request.add_output("", Some(text));
    });
}

/// A handler may copy its client's headers into a call, and only the host may tell a consumer of an event.
pub(super) fn may_pass_on(request: &Request, name: &str) -> bool {
    request.service.handler().is_none() || !name.starts_with(ATTRIBUTE)
}
