//! The writes of one transaction, with a promise for each.

use std::collections::HashMap;
use std::sync::Arc;

use crate::commit::promise::{Commit, Promise};
use crate::error::AppendError;
use crate::owned_shards::OwnedShards;
use crate::store::{EntityWrite, Fence, ShardChange, ShardWrite};
use stead_common::{Address, Seq, Shard};

#[derive(Default)]
pub struct Batch {
    pub writes: Vec<EntityWrite>,
    pub shard_writes: Vec<ShardWrite>,
    write_promises: Vec<Promise>,
    shard_write_promises: Vec<Promise>,
    pub rows: usize,
    pub bytes: usize,
}

impl Batch {
    pub fn push(&mut self, write: EntityWrite, promise: Promise) {
        self.rows += write.rows();
        self.bytes += write.bytes();
        self.writes.push(write);
        self.write_promises.push(promise);
    }

    pub fn push_shard_write(&mut self, shard_write: ShardWrite, promise: Promise) {
        self.rows += shard_write.rows();
        self.bytes += shard_write.bytes();
        self.shard_writes.push(shard_write);
        self.shard_write_promises.push(promise);
    }

    pub fn is_empty(&self) -> bool {
        self.writes.is_empty() && self.shard_writes.is_empty()
    }

    pub fn len(&self) -> usize {
        self.writes.len() + self.shard_writes.len()
    }

    /// The newest write of each entity.
    pub fn newest(&self) -> HashMap<&Address, Commit> {
        let writes = self.writes.iter().zip(&self.write_promises);
        writes.map(|(write, promise)| (&write.address, promise.0.clone())).collect()
    }

    pub fn complete(self, outcome: Result<(), AppendError>) {
        for promise in self.write_promises.into_iter().chain(self.shard_write_promises) {
            promise.complete(outcome.clone());
        }
    }

    /// Fails the writes under these fences: the node has lost their shards.
    pub fn fence_out(&mut self, fenced: &[Fence], owned_shards: &OwnedShards) {
        self.lose(fenced, &AppendError::Fenced, owned_shards);
    }

    /// Fails writes that may or may not be stored. The node gives up their shards, because it does
    /// not know their state.
    pub fn leave_open(&mut self, unknown: &[Fence], reason: &Arc<str>, owned_shards: &OwnedShards) {
        self.lose(unknown, &AppendError::Unknown { reason: reason.clone() }, owned_shards);
    }

    fn lose(&mut self, fences: &[Fence], error: &AppendError, owned_shards: &OwnedShards) {
        if fences.is_empty() {
            return;
        }
        // First, so that a caller that learns of the failure finds the shard lost.
        for fence in fences {
            owned_shards.lose(fence.shard, fence.epoch);
        }
        let error = |fence: &Fence| fences.contains(fence).then(|| error.clone());
        let batch = std::mem::take(self);
        *self = batch.failing(
            |write| error(&write.fence),
            |shard_write| error(&shard_write.fence),
            None,
        );
    }

    /// Fails the first write of an entity that does not follow the write before it, and all later
    /// writes of the entity. If all follow one another, the first write does not follow the store,
    /// and all fail.
    pub fn without_conflict(self, address: &Address) -> Self {
        let mut head = None;
        let keep = self
            .writes
            .iter()
            .filter(|write| write.address == *address)
            .position(|write| {
                let before = head.replace(write.head());
                before.is_some_and(|before| before != write.after)
            })
            .unwrap_or(0);
        self.without(address, keep)
    }

    /// Fails the write of an entity that follows this number, and all later writes of the entity.
    pub fn without_refused(self, address: &Address, after: Seq) -> Self {
        let mut writes = self.writes.iter().filter(|write| write.address == *address);
        let keep = writes.position(|write| write.after == after).unwrap_or(0);
        self.without(address, keep)
    }

    /// Fails the step of a group that expects this position, and all later steps of the group in
    /// this shard.
    pub fn without_moved(self, group: &str, shard: Shard, expected: u64) -> Self {
        let is_step = |shard_write: &ShardWrite| match &shard_write.change {
            ShardChange::Checkpoint(step) if step.group == group && step.shard == shard => {
                Some(step.expected_offset)
            }
            _ => None,
        };
        // The store should name a step of the batch. If it does not, all of them fail.
        let is_there =
            self.shard_writes.iter().any(|shard_write| is_step(shard_write) == Some(expected));
        let mut found = !is_there;
        self.failing(
            |_| None,
            |shard_write| {
                let step = is_step(shard_write)?;
                found |= step == expected;
                found.then_some(AppendError::Conflict)
            },
            None,
        )
    }

    /// Fails all writes of an entity except the first `keep`, which stay in the batch.
    fn without(self, address: &Address, keep: usize) -> Self {
        let writes = self.writes.iter().zip(&self.write_promises);
        let kept = writes.filter(|(write, _)| write.address == *address).take(keep).last();
        let older = kept.map(|(_, promise)| promise.0.clone());
        let mut seen = 0;
        self.failing(
            |write| {
                seen += usize::from(write.address == *address);
                (write.address == *address && seen > keep).then_some(AppendError::Conflict)
            },
            |_| None,
            older,
        )
    }

    /// Fails the writes for which these functions return an error, and returns the others. `older`
    /// is a write of the failed entity that may still be committed.
    fn failing(
        self,
        mut write_error: impl FnMut(&EntityWrite) -> Option<AppendError>,
        mut shard_write_error: impl FnMut(&ShardWrite) -> Option<AppendError>,
        older: Option<Commit>,
    ) -> Self {
        let mut rest = Batch::default();
        for (write, promise) in self.writes.into_iter().zip(self.write_promises) {
            match write_error(&write) {
                Some(error) => promise.refuse(error, older.clone()),
                None => rest.push(write, promise),
            }
        }
        for (shard_write, promise) in self.shard_writes.into_iter().zip(self.shard_write_promises) {
            match shard_write_error(&shard_write) {
                Some(error) => promise.complete(Err(error)),
                None => rest.push_shard_write(shard_write, promise),
            }
        }
        rest
    }
}
