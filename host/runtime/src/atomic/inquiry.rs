//! The owner of participants finds out an outcome that it was not told.

use tokio::time::{sleep, timeout_at};

use crate::atomic::node::AtomicNode;
use crate::atomic::protocol::AttemptName;
use crate::limits::{ATOMIC_INQUIRY_EVERY, ATOMIC_SILENCE_MAX};
use stead_common::telemetry::ResultLabels;
use stead_common::test_hooks::{self, Safeguard};
use stead_common::{Address, Fence, clock};
use stead_journal::{AtomicOutcome, StoreError};

impl AtomicNode {
    /// Asks for as long as the home's node works on the attempt. Open means that the shards must be given up.
    pub(super) async fn inquire(
        &self,
        name: AttemptName,
        witnesses: Vec<(Address, Fence)>,
    ) -> AtomicOutcome {
        let mut patience = clock::now() + ATOMIC_SILENCE_MAX;
        let outcome = loop {
            sleep(ATOMIC_INQUIRY_EVERY).await;
            if test_hooks::lacks(Safeguard::Inquiry) {
                break AtomicOutcome::Aborted;
            }
            let told = match &self.commands.links.wait().await.atomic_peers {
                Some(peers) if peers.me() != name.node => peers.inquire(name).await,
                _ => None,
            };
            match told {
                Some(AtomicOutcome::Committed) => break AtomicOutcome::Committed,
                Some(AtomicOutcome::Open) => patience = clock::now() + ATOMIC_SILENCE_MAX,
                // Locks without calls promise nothing.
                _ if witnesses.is_empty() => break AtomicOutcome::Aborted,
                _ => {}
            }
            if witnesses.is_empty() {
                continue;
            }
            // The home forgets an unheard commit after twice this patience, so a later word proves no abort.
            let has_ended = told == Some(AtomicOutcome::Aborted) && clock::now() < patience;
            match timeout_at(patience, self.stored_outcome(name, &witnesses, has_ended)).await {
                Ok(Ok(outcome)) if outcome != AtomicOutcome::Open => break outcome,
                _ if told != Some(AtomicOutcome::Open) && clock::now() >= patience => {
                    break AtomicOutcome::Open;
                }
                _ => {}
            }
        };
        let result = match outcome {
            AtomicOutcome::Committed => "committed",
            AtomicOutcome::Aborted => "aborted",
            AtomicOutcome::Open => {
                tracing::warn!(
                    command = %name.id, node = %name.node,
                    "the outcome of an atomic command cannot be found out; the shards of its participants get new epochs"
                );
                "shard_given_up"
            }
        };
        self.commands.runner.metrics.atomic_inquiries.get_or_create(&ResultLabels { result }).inc();
        outcome
    }

    /// One row proves a commit. An abort takes every shard, because the next owner of one may have applied its rows.
    async fn stored_outcome(
        &self,
        name: AttemptName,
        witnesses: &[(Address, Fence)],
        has_ended: bool,
    ) -> Result<AtomicOutcome, StoreError> {
        let mut outcome = AtomicOutcome::Aborted;
        for (address, fence) in witnesses {
            match self.commands.runner.journal.atomic_outcome(name.id, address, name.fence).await? {
                AtomicOutcome::Committed => return Ok(AtomicOutcome::Committed),
                AtomicOutcome::Open if !has_ended => {
                    outcome = AtomicOutcome::Open;
                    if self.is_sure_of(*fence) {
                        break;
                    }
                }
                AtomicOutcome::Open | AtomicOutcome::Aborted => {}
            }
        }
        Ok(outcome)
    }
}
