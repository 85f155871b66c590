//! The store's record of PostgreSQL's timeline, which changes when a standby is promoted.

use crate::host_record::{HostRecord, RecordKey};
use stead_journal::{Journal, StoreError};

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct TimelineRecord {
    /// Eight hex digits, or empty before the first record.
    #[prost(string, tag = "1")]
    pub timeline: String,
    /// When a node last noticed a fail-over.
    #[prost(uint64, optional, tag = "2")]
    pub failed_over_ms: Option<u64>,
}

impl TimelineRecord {
    pub async fn read(journal: &Journal) -> Result<Self, StoreError> {
        Ok(HostRecord::<Self>::read(journal, RecordKey::Timeline).await?.value)
    }
}
