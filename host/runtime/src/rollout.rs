//! Takes the steps of a canary when they are due, and undoes a canary that is worse than the old code.
//!
//! Every node does this, by what it has seen itself. If several act at once, one of them is first, and the others find
//! that its revision has followed. So a rollout goes on when a node dies, and after a restart.

use std::sync::Arc;

use futures_util::future::BoxFuture;

use crate::limits::{CANARY_FALSE_ALARMS_MAX, ROLLOUT_CHECKED_EVERY};
use stead_common::{Revision, clock};
use stead_registry::canary::Canary;
use stead_registry::verification::Verifier;
use stead_registry::{DeployError, Live, Registry};

/// Runs until the registry ends. `nodes` tells how many nodes decide alike.
pub fn run(
    registry: Registry,
    verifier: Verifier,
    nodes: Box<dyn Fn() -> usize + Send + Sync>,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let mut revisions = registry.watch();
        let mut held = None;
        loop {
            let live = registry.live();
            if let Some(canary) = live.canary.clone().filter(|_| held != Some(live.revision)) {
                let look = async {
                    tokio::time::sleep(ROLLOUT_CHECKED_EVERY).await;
                    take_care(&verifier, &live, &canary, nodes().max(1)).await
                };
                tokio::select! {
                    changed = revisions.changed() => if changed.is_err() { return },
                    goes_on = look => if !goes_on { held = Some(live.revision) },
                }
            } else if revisions.changed().await.is_err() {
                return;
            }
        }
    })
}

/// False if only an operator can go on.
async fn take_care(verifier: &Verifier, live: &Arc<Live>, canary: &Canary, nodes: usize) -> bool {
    // Each step is compared by itself, on each node.
    let tests = nodes * canary.rollout.steps.percents.len();
    if let Some(worse) = canary.evidence.worse(CANARY_FALSE_ALARMS_MAX / tests as f64) {
        return undo(verifier, live.revision, worse.to_string()).await;
    }
    let is_due = canary.rollout.steps.every.is_some_and(|every| {
        clock::unix_ms() >= canary.since_ms.saturating_add(every.as_millis() as u64)
    });
    // A node that lacks the new modules would keep the old code for its entities.
    if !is_due || !canary.broken.is_empty() {
        return true;
    }
    match verifier.next_step(live.revision).await {
        Ok(_) => true,
        Err(DeployError::Unreadable(report)) => {
            let reason = format!("the new code cannot read what was stored since: {report}");
            undo(verifier, live.revision, reason).await
        }
        Err(error @ DeployError::Incompatible(_)) => {
            undo(verifier, live.revision, format!("its next step was refused: {error}")).await
        }
        // Another node was faster, or the store cannot be reached for a moment.
        Err(error) => {
            tracing::debug!(%error, "the canary's next step was not taken");
            true
        }
    }
}

async fn undo(verifier: &Verifier, revision: Revision, reason: String) -> bool {
    tracing::error!(%revision, reason, "the canary is worse than the old code, so it is undone");
    match verifier.undo_canary(format!("the canary was worse; {reason}")).await {
        Ok(_) => true,
        Err(error @ (DeployError::Unreadable(_) | DeployError::Incompatible(_))) => {
            tracing::error!(
                %error,
                "the canary cannot be undone, because the old code cannot read what the new code has stored; it takes \
                 no further steps: deploy code that can read both, or `stead rollback --force`"
            );
            false
        }
        Err(error) => {
            tracing::warn!(%error, "the canary could not be undone; trying again");
            true
        }
    }
}

#[cfg(test)]
mod tests;
