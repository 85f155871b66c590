//! Wakes those who wait until an entity, or a row of a view, has changed.
//!
//! This is the journal's job because every change goes through it. While nobody waits, it costs a
//! write one read of a counter.

use std::collections::HashMap;
use std::hash::BuildHasher as _;
use std::hash::RandomState;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::store::{EntityWrite, ShardChange, ShardWrite};
use stead_common::{Address, JournalName, wait_until};

const PARTS: usize = 64;
/// In the place of a key: any row of a view. A row with this key only wakes in vain.
const ANY_ROW: &str = "\0";

/// Passes the steps of views on to other nodes. It must not wait.
pub trait ViewRelay: Send + Sync + 'static {
    fn relay(&self, group: &str, keys: &[&str]);
}

/// Costs a write one read of a counter while nobody watches. Cheap to clone.
#[derive(Clone, Default)]
pub struct ChangeWatchers(Arc<Inner>);

struct Inner {
    count: AtomicUsize,
    hasher: RandomState,
    /// Divided by the hash of the address, so that few wait for the same lock.
    parts: [Mutex<HashMap<Address, Arc<Watched>>>; PARTS],
    relay: OnceLock<Box<dyn ViewRelay>>,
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
        Self {
            count: AtomicUsize::new(0),
            hasher: RandomState::new(),
            parts,
            relay: OnceLock::new(),
        }
    }
}

impl ChangeWatchers {
    /// Changes count from now on. A row of a view has the name of its rows in the place of the journal; an
    /// empty key stands for every step of the view, also one that changes no row.
    pub fn watch(&self, address: Address) -> ChangeWatch {
        let mut part = self.part(&address).lock();
        let watched = part.entry(address.clone()).or_default().clone();
        watched.watches.fetch_add(1, Ordering::Relaxed);
        drop(part);
        self.0.count.fetch_add(1, Ordering::SeqCst);
        ChangeWatch { address, watched, watchers: self.clone() }
    }

    /// Counts only those steps of a view that have changed rows.
    pub fn watch_rows(&self, group: &str) -> ChangeWatch {
        self.watch(Address::new(group, ANY_ROW))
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

    /// Only the first call counts.
    pub fn relay_through(&self, relay: impl ViewRelay) {
        let _ = self.0.relay.set(Box::new(relay));
    }

    /// Wakes who waits for a view, here and at other nodes, once it has stored a step that changed the rows with these
    /// keys. Never waits.
    pub fn view_stored(&self, group: &str, keys: &[&str]) {
        self.wake_view(group, !keys.is_empty(), keys);
        if let Some(relay) = self.0.relay.get() {
            relay.relay(group, keys);
        }
    }

    /// The same for this node alone. Further rows than those of `keys` may have changed.
    pub fn wake_view(&self, group: &str, has_changed_rows: bool, keys: &[&str]) {
        if self.count() == 0 {
            return;
        }
        let journal = JournalName::from(group);
        for key in keys.iter().copied().chain(has_changed_rows.then_some(ANY_ROW)).chain([""]) {
            self.tell(&Address { journal: journal.clone(), id: key.into() });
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

    /// Counts the rows of views that were stored outside of a step.
    pub(crate) fn stored(&self, writes: &[ShardWrite]) {
        for write in writes {
            let ShardChange::ViewRows(rows) = &write.change else { continue };
            for rows in rows.chunk_by(|a, b| a.view == b.view) {
                let keys: Vec<&str> = rows.iter().map(|row| row.key.as_str()).collect();
                self.view_stored(&rows[0].view, &keys);
            }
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
    use crate::store::RowChange;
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

    #[test]
    fn a_stored_row_is_a_change_of_the_row_and_of_its_view() {
        let watchers = ChangeWatchers::default();
        let watches = [("v", "k"), ("v", ""), ("v", "other"), ("w", "")]
            .map(|(view, key)| watchers.watch(Address::new(view, key)));
        let row = RowChange { view: "v".into(), key: "k".into(), row: None };
        let change = ShardChange::ViewRows(vec![row]);
        watchers.stored(&[ShardWrite { fence: FENCE, change }]);
        assert_eq!(watches.map(|watch| watch.count()), [1, 1, 0, 0]);
    }
}
