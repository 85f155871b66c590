//! The runs of `stead bulk` that have not ended. Each may send its last calls again, so their receipts stay.

use stead_journal::{Journal, StoreError};
use stead_registry::host_record::{HostRecord, RecordKey};

#[derive(Clone, PartialEq, prost::Message)]
pub struct BulkRuns {
    /// Random. By it a run notices that it is continued on another store.
    #[prost(fixed64, tag = "1")]
    pub store: u64,
    #[prost(message, repeated, tag = "2")]
    pub open: Vec<OpenBulkRun>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct OpenBulkRun {
    #[prost(fixed64, tag = "1")]
    pub run: u64,
    #[prost(fixed64, tag = "2")]
    pub task: u64,
    #[prost(string, tag = "3")]
    pub description: String,
    /// On the clock of receipts.
    #[prost(uint64, tag = "4")]
    pub until_ms: u64,
    /// Its lines store nothing in entities that were erased since. 0 if an older node has written the record.
    #[prost(uint64, tag = "5")]
    pub began_ms: u64,
}

impl BulkRuns {
    /// Without the runs that were abandoned.
    pub async fn read(
        journal: &Journal,
        now_ms: u64,
    ) -> Result<HostRecord<'static, Self>, StoreError> {
        let mut record = HostRecord::<Self>::read(journal, RecordKey::BulkRuns).await?;
        record.value.open.retain(|it| it.until_ms > now_ms);
        Ok(record)
    }

    pub fn is_open(&self, run: u64) -> bool {
        self.open.iter().any(|it| it.run == run)
    }
}
