//! Wakes those who wait until an entity has changed.
//!
//! This is the journal's job because every change goes through it. While nobody waits, it costs a
//! write one read of a counter.

use std::collections::HashMap;
use std::hash::BuildHasher as _;
use std::hash::RandomState;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::store::EntityWrite;
use stead_common::{Address, wait_until};

const PARTS: usize = 64;

/// Costs a write one read of a counter while nobody watches. Cheap to clone.
#[derive(Clone, Default)]
pub struct ChangeWatchers(Arc<Inner>);

struct Inner {
    count: AtomicUsize,
    hasher: RandomState,
    /// Divided by the hash of the address, so that few wait for the same lock.
    parts: [Mutex<HashMap<Address, Arc<Watched>>>; PARTS],
}

#[derive(Default)]
struct Watched {
    /// Changes only under the lock of the part.
    watches: AtomicUsize,
    changes: AtomicU64,
    changed: Notify,
}

/// Counts the changes of one entity until it is dropped.
pub struct ChangeWatch {
    address: Address,
    watched: Arc<Watched>,
    watchers: ChangeWatchers,
}

impl Default for Inner {
    fn default() -> Self {
        let parts = std::array::from_fn(|_| Mutex::default());
        Self { count: AtomicUsize::new(0), hasher: RandomState::new(), parts }
    }
}

impl ChangeWatchers {
    /// Changes count from now on.
    pub fn watch(&self, address: Address) -> ChangeWatch {
        let mut part = self.part(&address).lock();
        let watched = part.entry(address.clone()).or_default().clone();
        watched.watches.fetch_add(1, Ordering::Relaxed);
        drop(part);
        self.0.count.fetch_add(1, Ordering::SeqCst);
        ChangeWatch { address, watched, watchers: self.clone() }
    }

    /// Counts the times that a workflow may have stopped: it has ended, begun to compensate or a new run, or was erased.
    pub fn watch_stops(&self, workflow: &Address) -> ChangeWatch {
        self.watch(stops_of(workflow))
    }

    /// The write must have ended, because those who wait read the store.
    pub fn workflow_stopped(&self, workflow: &Address) {
        if self.0.count.load(Ordering::SeqCst) > 0 {
            self.tell(&stops_of(workflow));
        }
    }

    /// How many watches there are.
    pub fn count(&self) -> usize {
        self.0.count.load(Ordering::Relaxed)
    }

    /// Counts a change of an entity that is on its way to the store. Who reads the entity now sees it,
    /// and waits until it is stored.
    pub(crate) fn written(&self, write: &EntityWrite) {
        if self.count() > 0 && write.changes_reads() {
            self.tell(&write.address);
        }
    }

    /// Counts a change of an entity whose write is not queued yet.
    pub fn changing(&self, address: &Address) {
        if self.count() > 0 {
            self.tell(address);
        }
    }

    fn tell(&self, address: &Address) {
        if let Some(watched) = self.part(address).lock().get(address) {
            watched.changes.fetch_add(1, Ordering::SeqCst);
            watched.changed.notify_waiters();
        }
    }

    fn part(&self, address: &Address) -> &Mutex<HashMap<Address, Arc<Watched>>> {
        &self.0.parts[self.0.hasher.hash_one(address) as usize % PARTS]
    }
}

/// No journal has this name.
fn stops_of(workflow: &Address) -> Address {
    Address { journal: format!("{}\0", workflow.journal).into(), id: workflow.id.clone() }
}

impl ChangeWatch {
    pub fn address(&self) -> &Address {
        &self.address
    }

    /// The changes so far.
    pub fn count(&self) -> u64 {
        self.watched.changes.load(Ordering::SeqCst)
    }

    /// Returns once there are more changes than `seen`.
    pub async fn after(&self, seen: u64) {
        wait_until(&self.watched.changed, || self.count() != seen).await;
    }
}

impl Drop for ChangeWatch {
    fn drop(&mut self) {
        self.watchers.0.count.fetch_sub(1, Ordering::SeqCst);
        let mut part = self.watchers.part(&self.address).lock();
        if self.watched.watches.fetch_sub(1, Ordering::Relaxed) == 1 {
            part.remove(&self.address);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use stead_common::{Epoch, Fence, Message, Seq, Shard};

    const FENCE: Fence = Fence { shard: Shard(0), epoch: Epoch(1) };

    fn write(id: &str, events: usize) -> EntityWrite {
        let events = vec![Message::new("t.E", "x"); events];
        EntityWrite { events, ..EntityWrite::new(Address::new("j", id), FENCE, Seq::ZERO, 0) }
    }

    #[tokio::test(start_paused = true)]
    async fn a_watch_counts_the_changes_of_its_entity_and_wakes() {
        let watchers = ChangeWatchers::default();
        let watch = watchers.watch(Address::new("j", "a"));
        watchers.written(&write("a", 0));
        watchers.written(&write("b", 1));
        let waited = tokio::time::timeout(Duration::from_secs(1), watch.after(0));
        assert!(waited.await.is_err(), "woken by another entity, or by a write without events");
        let waits = tokio::spawn(async move { watch.after(0).await });
        tokio::task::yield_now().await;
        watchers.written(&write("a", 1));
        waits.await.expect("woken");
        assert_eq!(watchers.count(), 0);
        assert!(watchers.0.parts.iter().all(|part| part.lock().is_empty()));
    }
}
