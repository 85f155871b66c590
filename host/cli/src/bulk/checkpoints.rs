//! By its checkpoints a run notices that the store has gone back, as after the restore of a backup.
//!
//! A checkpoint is a growing number, which the run writes to the store after each batch. Only then do the batch's lines
//! count as succeeded, and the progress file keeps that number with them. So a store that has a checkpoint has its lines.
//!
//! The number stands at the end of the run's description, because nodes of 0.2.0 would drop a new field of the record.

use std::cell::Cell;

use stead_proto::admin::v1 as api;
use stead_proto::admin::v1::update_bulk_run_request::Change;
use tokio::sync::Mutex;

use crate::admin::AdminConnection;
use crate::failed::Failed;
use crate::limits::{BULK_DESCRIPTION_SENT_BYTES_MAX, BULK_UPDATE_TIMEOUT};
use stead_common::{Code, clock, text};

pub struct RunCheckpoints<'a> {
    admin: &'a AdminConnection,
    opening: api::UpdateBulkRunRequest,
    /// The store must have at least this checkpoint. 0 until the run has one.
    latest: Cell<u64>,
    /// The senders take turns, so that the stored number only grows.
    writing: Mutex<()>,
}

impl<'a> RunCheckpoints<'a> {
    pub fn new(
        admin: &'a AdminConnection,
        opening: api::UpdateBulkRunRequest,
        latest: u64,
    ) -> Self {
        Self { admin, opening, latest: Cell::new(latest), writing: Mutex::new(()) }
    }

    pub fn run(&self) -> u64 {
        self.opening.run
    }

    pub fn latest(&self) -> u64 {
        self.latest.get()
    }

    /// Returns the run as the store has it, and its checkpoint if that can be read.
    pub async fn read(&self) -> Result<(api::BulkRun, Option<u64>), Failed> {
        let mut request = self.opening.clone();
        request.set_change(Change::None);
        let known = self.update(request.clone()).await?;
        let mut description = known.description.clone();
        if known.open && description.is_none() {
            // 0.2.0 shows a description only to another run with the same task.
            request.run = request.run.wrapping_add(1).max(1);
            description = self.update(request).await?.rival;
        }
        let description = description.unwrap_or_default();
        let number = description.rsplit_once(&self.label()).map(|(_, number)| number);
        Ok((known, number.and_then(|number| number.parse().ok())))
    }

    /// Fails with DATA_LOSS if the store has gone back. Returns the description that the next change must replace.
    pub async fn verify(&self) -> Result<Option<String>, Failed> {
        let expected = self.latest();
        let (known, stored) = self.read().await?;
        if stored.unwrap_or(0) < expected {
            let message = "the store has lost the progress of this run, as after a restore";
            return Err(Failed::status(Code::DataLoss, message));
        }
        Ok(known.description)
    }

    /// Writes the next checkpoint, which opens the run or keeps it open.
    pub async fn advance(&self) -> Result<api::BulkRun, Failed> {
        let _turn = self.writing.lock().await;
        // A node of 0.2.0 ignores `replaces`, so without this read the write could hide a restore.
        let replaces = self.verify().await?;
        // With the time, no number comes again after a restore.
        let next = clock::unix_ms().max(self.latest().saturating_add(1));
        let words = text::clip(&self.opening.description, BULK_DESCRIPTION_SENT_BYTES_MAX);
        let description = format!("{words}{}{next}", self.label());
        let request = api::UpdateBulkRunRequest { description, replaces, ..self.opening.clone() };
        let known = self.update(request).await?;
        self.latest.set(next);
        Ok(known)
    }

    /// The host tells jobs apart by the words before this label.
    fn label(&self) -> String {
        format!(", at checkpoint {:x}-", self.run())
    }

    async fn update(&self, request: api::UpdateBulkRunRequest) -> Result<api::BulkRun, Failed> {
        let mut request = tonic::Request::new(request);
        request.set_timeout(BULK_UPDATE_TIMEOUT);
        let response = self.admin.client.clone().update_bulk_run(request).await;
        response.map(tonic::Response::into_inner).map_err(|status| self.admin.failed(status))
    }
}
