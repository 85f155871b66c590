//! Events, snapshots and receipts of entities.

use async_trait::async_trait;

use crate::error::StoreError;
use crate::store::receipts::Receipt;
use stead_common::{Address, JournalName, Message, Seq};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Snapshot {
    /// The number of the last event that the state contains.
    pub seq: Seq,
    pub state: Message,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredEvent {
    pub seq: Seq,
    pub at_ms: u64,
    pub event: Message,
}

/// The start of an activation.
#[derive(Clone, Debug, Default)]
pub struct ActivationRows {
    pub entity: LoadedEntity,
    /// None, or some without a gap up to the newest one.
    pub newest_events: Vec<StoredEvent>,
    /// As [`EntityStore::receipt_keys`] gives them. None if they were not read.
    pub receipt_keys: Option<Vec<String>>,
}

#[derive(Clone, Debug, Default)]
pub struct LoadedEntity {
    pub snapshot: Option<Snapshot>,
    /// The number of the newest event, 0 for an entity without events.
    pub seq: Seq,
}

#[derive(Clone, Debug)]
pub struct EventPage {
    /// In order and without a gap. The first is the event asked for, or the next one that is kept.
    pub events: Vec<StoredEvent>,
    /// Whether the entity has events after these.
    pub more: bool,
}

#[derive(Clone, Debug, Default)]
pub struct EntityFilter {
    pub journal: Option<JournalName>,
    pub id_prefix: String,
    /// Only addresses greater than this one: the last of the page before.
    pub after: Option<Address>,
    pub limit: usize,
    pub deleted: Deleted,
}

/// Whether a list has the entities that are deleted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Deleted {
    #[default]
    Without,
    With,
    Only,
}

impl Deleted {
    pub fn takes(self, is_deleted: bool) -> bool {
        self == Self::With || is_deleted == (self == Self::Only)
    }
}

impl EntityFilter {
    pub fn matches(&self, address: &Address) -> bool {
        self.journal.as_ref().is_none_or(|journal| address.journal == *journal)
            && address.id.as_str().starts_with(&self.id_prefix)
            && self.after.as_ref().is_none_or(|after| address > after)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EntitySummary {
    pub address: Address,
    pub seq: Seq,
}

#[derive(Clone, Debug, Default)]
pub struct EntityPage {
    pub entities: Vec<EntitySummary>,
    pub more: bool,
}

#[async_trait]
pub trait EntityStore {
    /// The newest snapshot with `seq <= at` (any, if `at` is none), and the newest event's number.
    async fn load(&self, address: &Address, at: Option<Seq>) -> Result<LoadedEntity, StoreError>;

    /// As `load` for now, with whatever else the store can read in the same trip: at most `events` events.
    async fn activation(
        &self,
        address: &Address,
        events: usize,
    ) -> Result<ActivationRows, StoreError>;

    /// Events from `from` on, in order: at most `limit` of them and about `bytes_max` bytes, but at
    /// least one if there is one.
    async fn events(
        &self,
        address: &Address,
        from: Seq,
        limit: usize,
        bytes_max: usize,
    ) -> Result<EventPage, StoreError>;

    /// As [`events`](Self::events) from the oldest one, for the first of several entities, with about `bytes_max` bytes
    /// together. A page may claim more events than there are.
    async fn first_events(
        &self,
        addresses: &[Address],
        limit: usize,
        mut bytes_max: usize,
    ) -> Result<Vec<EventPage>, StoreError> {
        let mut pages = Vec::new();
        for address in addresses {
            let page = self.events(address, Seq(1), limit, bytes_max).await?;
            let bytes: usize = page.events.iter().map(|stored| stored.event.size()).sum();
            pages.push(page);
            let Some(left) = bytes_max.checked_sub(bytes) else { break };
            bytes_max = left;
        }
        Ok(pages)
    }

    /// The receipt under the first of the keys that has one which has not expired.
    async fn receipt(
        &self,
        address: &Address,
        keys: [&str; 2],
        now_ms: u64,
    ) -> Result<Option<Receipt>, StoreError>;

    /// The keys of all receipts of an entity, perhaps with those of expired ones, and some twice. None if these are more
    /// than `limit`.
    async fn receipt_keys(
        &self,
        address: &Address,
        limit: usize,
    ) -> Result<Option<Vec<String>>, StoreError>;

    /// Receipts of all entities that have not expired, ordered by journal name, id and key
    /// (bytewise): at most `limit`, beginning after `after`.
    async fn receipts(
        &self,
        after: Option<(&Address, &str)>,
        now_ms: u64,
        limit: usize,
    ) -> Result<Vec<(Address, Receipt)>, StoreError>;

    /// Entities with at least one event, ordered by journal name and id (bytewise).
    async fn entities(&self, filter: &EntityFilter) -> Result<EntityPage, StoreError>;

    /// No entity of the journal has a higher id than this one, which may be deleted.
    async fn last_entity(&self, journal: &JournalName) -> Result<Option<Address>, StoreError>;

    /// The number of entities under this journal name, without deleted ones. Counting may stop at `limit`.
    async fn count_entities(
        &self,
        journal: &JournalName,
        limit: usize,
    ) -> Result<usize, StoreError>;
}
