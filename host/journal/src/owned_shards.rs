//! The shards that this node owns, and the lease until which it may answer from memory.
//!
//! The cluster grants and revokes shards. Each command enters its shard here, and each write
//! carries the epoch under which its entity was loaded. A node without a cluster owns all shards
//! for ever.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, AtomicUsize, Ordering};

use tokio::sync::{Notify, watch};

use stead_common::clock::{self, BootTime};
use stead_common::{Address, Epoch, Fence, Shard, wait_until};

/// The shards of a node without a cluster. They only spread its entities over locks.
pub const ALONE_SHARDS: u32 = 64;
const ALONE_EPOCH: Epoch = Epoch(1);

/// Bit 0 of a slot's state: no command may enter.
const CLOSING: u64 = 1;

/// Cheap to clone.
#[derive(Clone)]
pub struct OwnedShards(Arc<Inner>);

struct Inner {
    /// By number of the shard.
    slots: Vec<ShardSlot>,
    alone: bool,
    /// On the clock of [`clock::boot_time`], in nanoseconds.
    lease_until: AtomicU64,
    /// Counts the shards that the journal has found lost.
    lost: watch::Sender<u64>,
    /// Counts the changes of shards that commands may enter.
    served: watch::Sender<u64>,
}

#[derive(Default)]
struct ShardSlot {
    /// The epoch, shifted by one, and [`CLOSING`]; 0 while the node does not own the shard.
    state: AtomicU64,
    /// Commands that have entered and not left.
    inside: AtomicUsize,
    empty: Notify,
    stored_end: AtomicI64,
    commit_end: AtomicI64,
}

/// The node does not own the shard, or is about to release it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NotOwned;

impl OwnedShards {
    /// For a node without a cluster.
    pub fn alone() -> Self {
        let owned_shards = Self::new(ALONE_SHARDS, true);
        for shard in 0..ALONE_SHARDS {
            owned_shards.grant(Shard(shard), ALONE_EPOCH);
        }
        owned_shards
    }

    /// For a member of a cluster, which begins without shards and without a lease.
    pub fn of_member(shards: u32) -> Self {
        Self::new(shards, false)
    }

    fn new(shards: u32, alone: bool) -> Self {
        Self(Arc::new(Inner {
            slots: (0..shards).map(|_| ShardSlot::default()).collect(),
            alone,
            lease_until: AtomicU64::new(0),
            lost: watch::Sender::new(0),
            served: watch::Sender::new(0),
        }))
    }

    pub fn is_alone(&self) -> bool {
        self.0.alone
    }

    pub fn shards(&self) -> u32 {
        self.0.slots.len() as u32
    }

    pub fn shard_of(&self, address: &Address) -> Shard {
        address.shard(self.shards())
    }

    /// Counts a command that enters the shard. Each `Ok` must be followed by one
    /// [`leave`](Self::leave).
    pub fn enter(&self, shard: Shard) -> Result<Epoch, NotOwned> {
        let slot = self.slot(shard).ok_or(NotOwned)?;
        // The command is counted before the check. So if the shard closes at the same time, either
        // the command is refused here, or the count shows it.
        slot.inside.fetch_add(1, Ordering::SeqCst);
        let state = slot.state.load(Ordering::SeqCst);
        if state == 0 || state & CLOSING != 0 {
            self.leave(shard);
            return Err(NotOwned);
        }
        Ok(Epoch(state >> 1))
    }

    pub fn leave(&self, shard: Shard) {
        if let Some(slot) = self.slot(shard)
            && slot.inside.fetch_sub(1, Ordering::SeqCst) == 1
        {
            slot.empty.notify_waiters();
        }
    }

    /// The epoch under which the node owns the shard, also while it is closing.
    pub fn epoch(&self, shard: Shard) -> Option<Epoch> {
        let state = self.slot(shard)?.state.load(Ordering::SeqCst);
        (state != 0).then_some(Epoch(state >> 1))
    }

    pub fn is_closing(&self, shard: Shard) -> bool {
        self.slot(shard).is_some_and(|slot| slot.state.load(Ordering::SeqCst) & CLOSING != 0)
    }

    /// All owned shards with their epochs.
    pub fn held(&self) -> Vec<(Shard, Epoch)> {
        let all = (0..self.shards()).map(Shard);
        all.filter_map(|shard| Some((shard, self.epoch(shard)?))).collect()
    }

    pub fn held_count(&self) -> usize {
        self.0.slots.iter().filter(|slot| slot.state.load(Ordering::Relaxed) != 0).count()
    }

    /// The node owns the shard under `epoch` now. False if it owns the shard under a later epoch
    /// already.
    pub fn grant(&self, shard: Shard, epoch: Epoch) -> bool {
        let Some(slot) = self.slot(shard) else { return false };
        let granted = slot.state.fetch_update(Ordering::SeqCst, Ordering::SeqCst, |state| {
            (state >> 1 <= epoch.0).then_some(epoch.0 << 1)
        });
        self.tell_followers();
        granted.is_ok()
    }

    /// Refuses further commands to the shard. Commands that have entered continue. False if the
    /// node does not own the shard under `epoch`.
    pub fn close(&self, shard: Shard, epoch: Epoch) -> bool {
        self.exchange(shard, epoch.0 << 1, epoch.0 << 1 | CLOSING)
    }

    /// Undoes [`close`](Self::close).
    pub fn reopen(&self, shard: Shard, epoch: Epoch) -> bool {
        self.exchange(shard, epoch.0 << 1 | CLOSING, epoch.0 << 1)
    }

    /// The node no longer owns the shard. False if it did not own the shard under `epoch`.
    pub fn revoke(&self, shard: Shard, epoch: Epoch) -> bool {
        self.exchange(shard, epoch.0 << 1, 0) || self.exchange(shard, epoch.0 << 1 | CLOSING, 0)
    }

    /// Revokes all shards, and returns them.
    pub fn revoke_all(&self) -> Vec<(Shard, Epoch)> {
        let mut held = self.held();
        held.retain(|(shard, epoch)| self.revoke(*shard, *epoch));
        held
    }

    /// Revokes a shard because the store has another epoch for it. Notifies the watchers of
    /// [`lost`](Self::lost).
    pub fn lose(&self, shard: Shard, epoch: Epoch) {
        if self.revoke(shard, epoch) {
            self.0.lost.send_modify(|generation| *generation += 1);
        }
    }

    /// The offset after the newest event that this process has stored in the shard, or 0. A database
    /// whose shard ends before it has lost acknowledged events.
    pub fn stored_end(&self, shard: Shard) -> i64 {
        self.slot(shard).map_or(0, |slot| slot.stored_end.load(Ordering::SeqCst))
    }

    /// Only the shard's lane calls this.
    pub(crate) fn set_stored_end(&self, shard: Shard, end: i64) {
        if let Some(slot) = self.slot(shard) {
            slot.stored_end.store(end, Ordering::SeqCst);
        }
    }

    /// As [`stored_end`](Self::stored_end), but 0 unless the response to the shard's last commit has told it.
    pub(crate) fn commit_end(&self, shard: Shard) -> i64 {
        self.slot(shard).map_or(0, |slot| slot.commit_end.load(Ordering::SeqCst))
    }

    pub(crate) fn set_commit_end(&self, shard: Shard, end: i64) {
        if let Some(slot) = self.slot(shard) {
            slot.commit_end.store(end, Ordering::SeqCst);
        }
    }

    /// Changes each time the journal finds a shard lost.
    pub fn lost(&self) -> watch::Receiver<u64> {
        self.0.lost.subscribe()
    }

    /// The shard's epoch while commands may enter it.
    pub fn served(&self, shard: Shard) -> Option<Epoch> {
        let state = self.slot(shard)?.state.load(Ordering::SeqCst);
        (state != 0 && state & CLOSING == 0).then_some(Epoch(state >> 1))
    }

    /// Whether this node does the work that one node does for the whole cluster: it serves the first shard. That ends when
    /// the hand-over begins, so that no such work starts just before the next leader starts it too.
    ///
    /// It is no fence. Two nodes may lead for a moment, so the work must be safe to repeat.
    pub fn is_leader(&self) -> bool {
        self.served(Shard(0)).is_some()
    }

    /// Returns once commands may no longer enter the shard under `epoch`.
    pub async fn left(&self, shard: Shard, epoch: Epoch) {
        let mut served = self.0.served.subscribe();
        while self.served(shard) == Some(epoch) && served.changed().await.is_ok() {}
    }

    /// Follows the shards that this node serves, beginning with those that it serves now.
    pub fn follow(&self) -> ShardEvents {
        let known = vec![None; self.shards() as usize];
        let mut changed = self.0.served.subscribe();
        changed.mark_changed();
        ShardEvents { owned_shards: self.clone(), known, changed }
    }

    /// The number of commands that have entered the shard and not left.
    pub fn inside(&self, shard: Shard) -> usize {
        self.slot(shard).map_or(0, |slot| slot.inside.load(Ordering::SeqCst))
    }

    /// Waits until all commands have left the shard. Close it first.
    pub async fn emptied(&self, shard: Shard) {
        let Some(slot) = self.slot(shard) else { return };
        wait_until(&slot.empty, || slot.inside.load(Ordering::SeqCst) == 0).await;
    }

    /// Allows answers from memory until this time. Only [`end_lease`](Self::end_lease) shortens a
    /// lease.
    pub fn extend_lease(&self, until: BootTime) {
        self.0.lease_until.fetch_max(until.nanos(), Ordering::SeqCst);
    }

    pub fn end_lease(&self) {
        self.0.lease_until.store(0, Ordering::SeqCst);
    }

    /// When the lease ends.
    pub fn lease_until(&self) -> BootTime {
        BootTime::from_nanos(self.0.lease_until.load(Ordering::SeqCst))
    }

    /// Whether an answer from memory may be given. Check it after reading the state.
    pub fn lease_holds(&self) -> bool {
        self.0.alone || clock::boot_time() < self.lease_until()
    }

    fn slot(&self, shard: Shard) -> Option<&ShardSlot> {
        self.0.slots.get(shard.0 as usize)
    }

    fn exchange(&self, shard: Shard, from: u64, to: u64) -> bool {
        let is_changed = self.slot(shard).is_some_and(|slot| {
            slot.state.compare_exchange(from, to, Ordering::SeqCst, Ordering::SeqCst).is_ok()
        });
        if is_changed {
            self.tell_followers();
        }
        is_changed
    }

    fn tell_followers(&self) {
        self.0.served.send_modify(|generation| *generation += 1);
    }
}

/// A shard that this node begins or ceases to serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShardEvent {
    /// Commands may enter under this fence. The shard has come, or stays after all.
    Gained(Fence),
    /// Commands may no longer enter under this fence. The shard leaves, or has left.
    Lost(Fence),
}

/// Follows the shards that this node serves. It needs no buffer: a slow follower gets only the
/// difference.
pub struct ShardEvents {
    owned_shards: OwnedShards,
    /// The last epochs that were returned, by number of the shard.
    known: Vec<Option<Epoch>>,
    changed: watch::Receiver<u64>,
}

impl ShardEvents {
    /// Waits for the next changes. `Lost` comes before `Gained` of the same shard. The future may
    /// be dropped at any time.
    pub async fn next(&mut self) -> Vec<ShardEvent> {
        loop {
            // `owned_shards` keeps the sender, so this cannot fail.
            let _ = self.changed.changed().await;
            let events = self.difference();
            if !events.is_empty() {
                return events;
            }
        }
    }

    fn difference(&mut self) -> Vec<ShardEvent> {
        let mut events = Vec::new();
        for (shard, known) in (0..).map(Shard).zip(&mut self.known) {
            let served = self.owned_shards.served(shard);
            if served == *known {
                continue;
            }
            let fence = |epoch| Fence { shard, epoch };
            events.extend(known.map(|epoch| ShardEvent::Lost(fence(epoch))));
            events.extend(served.map(|epoch| ShardEvent::Gained(fence(epoch))));
            *known = served;
        }
        events
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_node_leads_until_it_begins_to_hand_the_first_shard_over() {
        let owned = OwnedShards::of_member(2);
        owned.grant(Shard(1), Epoch(1));
        assert!(!owned.is_leader());
        owned.grant(Shard(0), Epoch(1));
        assert!(owned.is_leader());
        owned.close(Shard(0), Epoch(1));
        assert!(!owned.is_leader());
    }

    const SHARD: Shard = Shard(3);

    #[test]
    fn a_node_alone_holds_everything_for_ever() {
        let owned_shards = OwnedShards::alone();
        assert!(owned_shards.lease_holds());
        assert_eq!(owned_shards.held_count(), owned_shards.shards() as usize);
        assert_eq!(owned_shards.enter(SHARD), Ok(ALONE_EPOCH));
    }

    #[test]
    fn a_member_holds_what_it_was_granted() {
        let owned_shards = OwnedShards::of_member(8);
        assert_eq!(owned_shards.enter(SHARD), Err(NotOwned));
        assert!(owned_shards.grant(SHARD, Epoch(5)));
        assert_eq!(owned_shards.enter(SHARD), Ok(Epoch(5)));
        assert_eq!(owned_shards.held(), [(SHARD, Epoch(5))]);
        assert_eq!(owned_shards.enter(Shard(99)), Err(NotOwned));
    }

    #[test]
    fn an_epoch_never_goes_back() {
        let owned_shards = OwnedShards::of_member(8);
        assert!(owned_shards.grant(SHARD, Epoch(5)));
        assert!(!owned_shards.grant(SHARD, Epoch(4)));
        assert!(!owned_shards.revoke(SHARD, Epoch(4)));
        assert_eq!(owned_shards.epoch(SHARD), Some(Epoch(5)));
    }

    #[tokio::test]
    async fn closing_lets_out_and_nobody_in() {
        let owned_shards = OwnedShards::of_member(8);
        owned_shards.grant(SHARD, Epoch(1));
        assert_eq!(owned_shards.enter(SHARD), Ok(Epoch(1)));
        assert!(owned_shards.close(SHARD, Epoch(1)));
        assert_eq!(owned_shards.enter(SHARD), Err(NotOwned));
        assert_eq!(owned_shards.epoch(SHARD), Some(Epoch(1)));
        let waits = tokio::spawn({
            let owned_shards = owned_shards.clone();
            async move { owned_shards.emptied(SHARD).await }
        });
        tokio::task::yield_now().await;
        assert!(!waits.is_finished());
        owned_shards.leave(SHARD);
        waits.await.unwrap();
        assert!(owned_shards.reopen(SHARD, Epoch(1)));
        assert_eq!(owned_shards.enter(SHARD), Ok(Epoch(1)));
    }

    #[test]
    fn losing_an_old_epoch_changes_nothing() {
        let owned_shards = OwnedShards::of_member(8);
        owned_shards.grant(SHARD, Epoch(7));
        let mut lost = owned_shards.lost();
        owned_shards.lose(SHARD, Epoch(6));
        assert!(!lost.has_changed().unwrap());
        owned_shards.lose(SHARD, Epoch(7));
        assert!(lost.has_changed().unwrap());
        lost.mark_unchanged();
        assert_eq!(owned_shards.epoch(SHARD), None);
    }

    #[test]
    fn a_lease_ends_by_itself() {
        let owned_shards = OwnedShards::of_member(8);
        assert!(!owned_shards.lease_holds());
        owned_shards.extend_lease(clock::boot_time() + Duration::from_secs(60));
        assert!(owned_shards.lease_holds());
        // A renewal that was answered late does not shorten it.
        owned_shards.extend_lease(clock::boot_time());
        assert!(owned_shards.lease_holds());
        owned_shards.end_lease();
        assert!(!owned_shards.lease_holds());
    }

    #[tokio::test]
    async fn followers_hear_of_every_shard_that_comes_and_goes() {
        let owned = OwnedShards::of_member(8);
        let fence = |epoch| Fence { shard: SHARD, epoch: Epoch(epoch) };
        owned.grant(SHARD, Epoch(5));
        let mut events = owned.follow();
        assert_eq!(events.next().await, [ShardEvent::Gained(fence(5))]);
        owned.close(SHARD, Epoch(5));
        assert_eq!(events.next().await, [ShardEvent::Lost(fence(5))]);
        owned.revoke(SHARD, Epoch(5));
        owned.grant(SHARD, Epoch(7));
        assert_eq!(events.next().await, [ShardEvent::Gained(fence(7))]);
        owned.revoke(SHARD, Epoch(7));
        owned.grant(SHARD, Epoch(8));
        let both = [ShardEvent::Lost(fence(7)), ShardEvent::Gained(fence(8))];
        assert_eq!(events.next().await, both);
    }
}
