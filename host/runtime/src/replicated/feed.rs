//! The changes that are on their way to another node. Changes to one entity are merged, which bounds
//! them. Does no I/O.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

use crate::replicated::knowledge::ReplicaChange;
use stead_common::Address;
use stead_common::clock::Instant;
use stead_common::limits::{REPLICATED_BATCH_BYTES, REPLICATED_QUEUE_BYTES_MAX};

#[derive(Default)]
pub struct ReplicaFeed {
    queue: Mutex<ChangeQueue>,
    /// There is something to send.
    filled: Notify,
    /// Somebody waits for the confirmation, or a batch is full.
    hurry: Notify,
    /// The number of the newest change that the node has, with all before it.
    confirmed: watch::Sender<u64>,
}

#[derive(Default)]
struct ChangeQueue {
    changes: HashMap<Address, ReplicaChange>,
    bytes: usize,
    /// The number of the newest change.
    newest: u64,
    /// The node may have refused changes up to this number.
    refused_up_to: u64,
    /// Changes were dropped: only a comparison brings them to the node.
    has_dropped: bool,
}

/// Everything that waited, up to the change with this number.
#[derive(Debug)]
pub struct QueuedChanges {
    pub up_to: u64,
    pub changes: Vec<ReplicaChange>,
    /// Changes were dropped, too.
    pub is_incomplete: bool,
}

impl ReplicaFeed {
    pub fn add(&self, change: &ReplicaChange) {
        let mut queue = self.queue.lock();
        queue.newest += 1;
        queue.merge(change);
        let is_full = queue.bytes >= REPLICATED_BATCH_BYTES;
        drop(queue);
        self.filled.notify_one();
        if is_full {
            self.hurry.notify_one();
        }
    }

    /// The node has to be compared, because it may lack any change.
    pub fn distrust(&self) {
        self.queue.lock().has_dropped = true;
        self.filled.notify_one();
    }

    /// Takes what waits. None if nothing does.
    pub fn take(&self) -> Option<QueuedChanges> {
        let mut queue = self.queue.lock();
        if queue.changes.is_empty() && !queue.has_dropped {
            return None;
        }
        queue.bytes = 0;
        let changes = std::mem::take(&mut queue.changes).into_values().collect();
        let is_incomplete = std::mem::take(&mut queue.has_dropped);
        Some(QueuedChanges { up_to: queue.newest, changes, is_incomplete })
    }

    /// Takes back what the node has not confirmed.
    pub fn put_back(&self, unsent: QueuedChanges) {
        let mut queue = self.queue.lock();
        queue.has_dropped |= unsent.is_incomplete;
        unsent.changes.iter().for_each(|change| queue.merge(change));
        drop(queue);
        self.filled.notify_one();
    }

    pub fn confirm(&self, up_to: u64) {
        self.confirmed.send_if_modified(|confirmed| {
            let is_news = up_to > *confirmed;
            *confirmed = up_to.max(*confirmed);
            is_news
        });
    }

    /// Returns once the node has the change with this number.
    pub async fn confirmed(&self, number: u64) {
        self.hurry.notify_one();
        let mut confirmed = self.confirmed.subscribe();
        // The sender lives as long as this.
        let _ = confirmed.wait_for(|confirmed| *confirmed >= number).await;
    }

    pub fn note_refusal(&self) {
        let mut queue = self.queue.lock();
        queue.refused_up_to = queue.newest;
    }

    /// Returns once the node has answered all changes so far. False if it may lack the newest all the same.
    pub async fn flushed(&self) -> bool {
        let newest = self.newest();
        self.confirmed(newest).await;
        self.queue.lock().refused_up_to < newest
    }

    pub async fn filled(&self) {
        loop {
            let filled = self.filled.notified();
            if !self.is_empty() {
                return;
            }
            filled.await;
        }
    }

    /// Gathers changes until `until`, or until somebody is in a hurry.
    pub async fn gather(&self, until: Instant) {
        // An error is the time that has passed.
        let _ = tokio::time::timeout_at(until, self.hurry.notified()).await;
    }

    pub fn is_empty(&self) -> bool {
        let queue = self.queue.lock();
        queue.changes.is_empty() && !queue.has_dropped
    }

    pub fn bytes(&self) -> usize {
        self.queue.lock().bytes
    }

    /// The number of the newest change.
    pub fn newest(&self) -> u64 {
        self.queue.lock().newest
    }
}

impl ChangeQueue {
    fn merge(&mut self, change: &ReplicaChange) {
        match self.changes.entry(change.address.clone()) {
            Entry::Vacant(first) => {
                self.bytes += change.bytes();
                first.insert(change.clone());
            }
            Entry::Occupied(mut queued) => {
                let queued = queued.get_mut();
                let before = queued.bytes();
                queued.knowledge.merge(&change.knowledge);
                queued.is_durable |= change.is_durable;
                queued.is_whole |= change.is_whole;
                self.bytes = self.bytes + queued.bytes() - before;
            }
        }
        if self.bytes > REPLICATED_QUEUE_BYTES_MAX {
            self.changes.clear();
            self.bytes = 0;
            self.has_dropped = true;
        }
    }
}

/// Takes the changes of the next message from the end: so many bytes, but at least one.
pub fn next_batch(changes: &mut Vec<ReplicaChange>) -> Vec<ReplicaChange> {
    let mut bytes = 0;
    let mut from = changes.len();
    while from > 0 && bytes < REPLICATED_BATCH_BYTES {
        from -= 1;
        bytes += changes[from].bytes();
    }
    changes.split_off(from)
}
