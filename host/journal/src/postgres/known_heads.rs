//! The numbers at which this node's commits have left entities, so that the next commit need not look them up.
//!
//! During an epoch only the owner changes an entity's number. The statement still checks the epoch and the end of the
//! shard's feed, and the primary key still refuses a second event with one number. The database checks every number that
//! is not known here. Callers hold the entity's lane.

use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

use crate::limits::KNOWN_HEADS_MAX;
use crate::store::Fence;
use stead_common::{Address, Seq};

pub struct KnownHeads {
    hasher: RandomState,
    /// Each entity has one place, which it shares with others. Zero is an empty one.
    fingerprints: Box<[AtomicU64]>,
    /// Counts the lanes' new connections.
    connections: AtomicU64,
}

/// The heads as one commit sees them. Those that it notes are void if a lane has connected since it began.
pub struct HeadsOfCommit<'a> {
    heads: &'a KnownHeads,
    connections: u64,
}

impl Default for KnownHeads {
    fn default() -> Self {
        Self {
            hasher: RandomState::new(),
            fingerprints: (0..KNOWN_HEADS_MAX).map(|_| AtomicU64::new(0)).collect(),
            connections: AtomicU64::new(0),
        }
    }
}

impl KnownHeads {
    pub fn for_commit(&self) -> HeadsOfCommit<'_> {
        HeadsOfCommit { heads: self, connections: self.connections.load(SeqCst) }
    }

    /// A new connection may lead to another server, on which an epoch has had another owner.
    pub fn forget_all(&self) {
        self.connections.fetch_add(1, SeqCst);
    }

    pub fn forget(&self, address: &Address) {
        self.place(self.hasher.hash_one(address)).store(0, SeqCst);
    }

    fn place(&self, entity: u64) -> &AtomicU64 {
        &self.fingerprints[entity as usize % KNOWN_HEADS_MAX]
    }
}

impl HeadsOfCommit<'_> {
    /// Whether the entity is known to be at this number. It is unknown from now on, until a commit notes its next one.
    pub fn take(&self, address: &Address, fence: Fence, head: Seq) -> bool {
        let (place, fingerprint) = self.entry(address, fence, head);
        place.swap(0, SeqCst) == fingerprint
    }

    pub fn note(&self, address: &Address, fence: Fence, head: Seq) {
        let (place, fingerprint) = self.entry(address, fence, head);
        place.store(fingerprint, SeqCst);
    }

    fn entry(&self, address: &Address, fence: Fence, head: Seq) -> (&AtomicU64, u64) {
        let hasher = &self.heads.hasher;
        let entity = hasher.hash_one(address);
        let fingerprint = hasher.hash_one((entity, fence, head.0, self.connections));
        (self.heads.place(entity), fingerprint.max(1))
    }
}
