//! Deletes the rows of a group that no live service uses.

use crate::consumer::Consumers;
use crate::consumer::subscription::Subscription;
use crate::registry::Live;
use stead_common::Status;
use stead_common::log::OPERATOR;
use stead_journal::StoreError;

impl Consumers {
    /// Deletes a group's positions and laggards, and a view's rows. Any node of a cluster can do
    /// it: a step of the group that is still running finds its position gone, and stores nothing.
    ///
    /// # Errors
    ///
    /// FAILED_PRECONDITION while a live service uses the group, NOT_FOUND if the store has no such
    /// group, UNAVAILABLE.
    pub async fn delete(&self, group: &str) -> Result<(), Status> {
        let inner = &self.inner;
        if let Some(user) = user(&inner.registry.live(), group) {
            return Err(Status::failed_precondition(format!(
                "{group} is used by {user}, which is deployed; deploy a module without it first"
            )));
        }
        let positions = inner.journal.group_positions(group).await.map_err(failed)?;
        if positions.is_empty() {
            return Err(Status::not_found(format!(
                "the store has no group {group:?}; `stead consumers list` shows what it has"
            )));
        }
        // The positions go last, so that an interrupted deletion can be repeated.
        if group.starts_with("view:") {
            inner.journal.delete_view(group).await.map_err(failed)?;
        }
        inner.journal.delete_group(group).await.map_err(failed)?;
        tracing::warn!(target: OPERATOR, group, "an operator deleted a group");
        Ok(())
    }
}

/// The live service that uses the rows of a group. Rows of an older version of a view are served
/// until the new ones are built, and are deleted then.
fn user(live: &Live, group: &str) -> Option<String> {
    if let Some(subscription) = Subscription::all(live).get(group) {
        return Some(subscription.service.name.to_string());
    }
    let (service, _version) = group.strip_prefix("view:")?.rsplit_once('@')?;
    let service = live.services.get(service).filter(|service| service.view.is_some())?;
    Some(service.name.to_string())
}

fn failed(error: StoreError) -> Status {
    Status::unavailable(format!("the store did not delete the group; a retry is safe: {error}"))
}
