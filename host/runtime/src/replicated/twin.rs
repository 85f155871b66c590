//! A strict host gives each command also to a fresh instance. That finds state outside the replicated
//! data, which all entities of an instance would share and no other node would see.

use stead_crdt::Edit;
use stead_registry::Service;
use stead_wasm::{Command, Failure, Outcome, Pooled, Rejection, ReplicatedInstance, twins};

type Edited = Result<(Result<Outcome, Rejection>, Edit), Failure>;

/// None if the module's generators or caches may give other bytes for the same meaning, as those of
/// documents do.
pub(super) async fn start(service: &Service) -> Option<ReplicatedInstance> {
    let (sdk, component) = (&service.module.sdk, &service.module.component);
    if !service.module.has_state_checks() && (!twins::is_checked(sdk) || component.has_wasi()) {
        return None;
    }
    ReplicatedInstance::start(component, service.name.as_str(), service.limits).await.ok()
}

/// The result of the live instance, if the twin's is the same.
pub(super) fn agreed(command: &Command, live: Edited, twin: Option<Edited>) -> Edited {
    match (live?, twin) {
        (live, Some(Ok(twin))) if !twins::look_alike(&live, &twin) => Err(Failure::Diverged {
            reason: format!(
                "{} has another outcome in a fresh instance, so it reads a global or a field that is \
                 not replicated; keep state only in replicated fields, and in Go do not depend on the order of a map",
                command.method
            ),
        }),
        (live, _) => Ok(live),
    }
}
