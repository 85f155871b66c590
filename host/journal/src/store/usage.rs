//! How many bytes a store has, and what for.

use std::collections::BTreeMap;

use async_trait::async_trait;

use crate::error::StoreError;

/// The parts count the data alone, without the database's own structures.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoreUsage {
    pub disk_bytes: u64,
    /// Of these, the ones that the store is known to use again.
    pub free_bytes: u64,
    pub module_bytes: u64,
    pub journals: BTreeMap<String, JournalUsage>,
    /// The number of rows and their bytes.
    pub views: BTreeMap<String, (u64, u64)>,
    /// The number of tasks that wait, by journal and reason.
    pub waiting: BTreeMap<(String, String), u64>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JournalUsage {
    /// With the deleted ones.
    pub entities: u64,
    pub deleted_entities: u64,
    pub event_bytes: u64,
    pub snapshot_bytes: u64,
    pub receipt_bytes: u64,
    pub effect_bytes: u64,
    pub timer_bytes: u64,
}

/// The figure to which the sums of a query are added.
pub(crate) type UsageField = fn(&mut JournalUsage) -> &mut u64;

#[async_trait]
pub trait UsageStore {
    /// Reads the whole store, in several steps.
    async fn usage(&self) -> Result<StoreUsage, StoreError>;
}
