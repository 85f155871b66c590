//! Applies the writes of participants, once their atomic command has committed.

use crate::commit::promise::Promise;
use crate::commit::{Commit, Journal};
use crate::error::{AppendError, StoreError};
use crate::limits::{PENDING_LOOK_PAUSE, PENDING_WAIT_MAX, STORE_BACKOFF_MAX, STORE_BACKOFF_MIN};
use crate::store::{AtomicId, AtomicRole, EntityWrite, GroupPosition};
use stead_common::test_hooks::{Safeguard, lacks};
use stead_common::{Address, Fence, Shard, backoff, clock};

impl Journal {
    /// Stores the write of a participant whose command has committed, and retries for as long as the node owns the shard.
    /// After an error the node has lost the shard, and the write is left to the next epoch.
    pub fn apply(&self, command: AtomicId, mut write: EntityWrite) -> Commit {
        let commit = Commit::pending();
        let promise = Promise(commit.clone());
        if self.defers_participants() && write.changes_entity() {
            write.atomic = Some(Box::new(AtomicRole::Participant(command)));
            let (journal, first) = (self.clone(), self.append(write.clone()));
            stead_common::spawn(
                async move { promise.complete(journal.insist(write, first).await) },
            );
            return commit;
        }
        self.change_watchers.written(&write);
        if let snapshot @ Some(_) = write.snapshot.take() {
            let empty =
                EntityWrite::new(write.address.clone(), write.fence, write.head(), write.at_ms);
            let stored = self.append(EntityWrite { snapshot, ..empty });
            // The snapshot may be lost, but the next home, which has another queue, must not overtake it.
            stead_common::spawn(async move {
                stored.ended().await;
                promise.complete(Ok(()));
            });
        } else {
            promise.complete(Ok(()));
        }
        commit
    }

    async fn insist(&self, write: EntityWrite, mut attempt: Commit) -> Result<(), AppendError> {
        let (Fence { shard, epoch }, mut failures) = (write.fence, 0);
        while let Err(error) = attempt.wait().await {
            let is_transient =
                matches!(error, AppendError::Busy | AppendError::Full | AppendError::Unavailable);
            if !is_transient || self.owned_shards.epoch(shard) != Some(epoch) {
                self.owned_shards.lose(shard, epoch);
                return Err(error);
            }
            failures += 1;
            tokio::time::sleep(backoff(failures, STORE_BACKOFF_MIN, STORE_BACKOFF_MAX)).await;
            attempt = self.append(write.clone());
        }
        Ok(())
    }

    /// Applies what earlier epochs of these shards have left pending, and returns the fences under which nothing is left.
    /// A new owner calls it before it serves. It may be dropped, repeated, and run twice at once.
    pub async fn apply_pending(&self, fences: &[Fence]) -> Result<Vec<Fence>, StoreError> {
        let (mut open, mut served) = (fences.to_vec(), Vec::new());
        while !open.is_empty() && !lacks(Safeguard::Recovery) {
            let (sound, writes) = self.pending_writes(&open).await?;
            if writes.is_empty() && sound == open {
                break;
            }
            open = sound;
            let mut commits = Vec::new();
            for write in writes {
                let Some(at) = open.iter().position(|it| it.shard == write.fence.shard) else {
                    continue;
                };
                if open[at] == write.fence {
                    // Another call has opened the shard meanwhile, and the participant waits to apply this itself.
                    served.push(open.remove(at));
                    continue;
                }
                tracing::debug!(address = %write.address, "completing an atomic command of an earlier owner");
                let write = EntityWrite { fence: open[at], ..write };
                commits.push((self.append(write.clone()), write));
            }
            for (commit, write) in commits {
                let Err(error) = commit.wait().await else { continue };
                open.retain(|fence| *fence != write.fence);
                if matches!(error, AppendError::Conflict) {
                    self.halt_if_unfit(&write).await?;
                }
            }
        }
        Ok([open, served].concat())
    }

    /// The ends of all feeds, once they have the events of all commands that were acknowledged before this call.
    pub async fn complete_ends(&self) -> Result<Vec<GroupPosition>, StoreError> {
        self.complete((0..self.feeds()).map(Shard).collect()).await
    }

    /// Returns once the store has the events of this entity that were acknowledged before this call.
    pub async fn until_complete(&self, address: &Address) -> Result<(), StoreError> {
        if self.defers_participants() {
            self.complete(vec![self.owned_shards.shard_of(address)]).await?;
        }
        Ok(())
    }

    async fn complete(&self, feeds: Vec<Shard>) -> Result<Vec<GroupPosition>, StoreError> {
        let mut ends = self.ends_with_pending(&feeds).await?;
        let (began, mut looks) = (clock::now(), 0);
        while let Some(end) = ends.iter().find(|end| !end.pending.is_empty()) {
            if began.elapsed() > PENDING_WAIT_MAX {
                let reason = format!(
                    "shard {} has not stored its part of an atomic command; see whether it has an owner (`stead cluster status`), and retry",
                    end.shard
                );
                return Err(StoreError::Unavailable { reason: reason.into() });
            }
            looks += 1;
            tokio::time::sleep(backoff(looks, PENDING_LOOK_PAUSE, STORE_BACKOFF_MAX)).await;
            let later = self.ends_with_pending(&feeds).await?;
            ends.iter_mut().zip(&later).for_each(|(end, later)| end.follow(later));
        }
        Ok(ends.iter().map(|end| GroupPosition { shard: end.shard, offset: end.offset }).collect())
    }
}
