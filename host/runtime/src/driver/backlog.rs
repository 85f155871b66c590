//! The work that is due, for the metrics and for the clock of a test host.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::future::join_all;

use crate::driver::WorkDriver;
use crate::driver::work::{WorkError, WorkKind, served};
use crate::limits::{WORK_MEASURED_EVERY, WORK_MEASUREMENT_MAX};
use stead_common::Shard;

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DueWork {
    /// Milliseconds since 1970.
    pub due_ms: u64,
    /// Completes "the host is not at rest because of".
    pub what: String,
}

pub trait WorkBacklog: Send + Sync + 'static {
    /// How long the oldest work of these shards has been due; zero if none is. It is asked every few seconds.
    fn overdue<'a>(&'a self, shards: &'a [Shard]) -> BoxFuture<'a, Result<Duration, WorkError>>;

    /// The earliest work that is not done, due or not. Only a test host asks, again and again until none is due.
    fn next_work<'a>(
        &'a self,
        _shards: &'a [Shard],
    ) -> BoxFuture<'a, Result<Option<DueWork>, WorkError>> {
        Box::pin(async move { Ok(None) })
    }

    /// A test host has moved its clock, which ends no sleep.
    fn clock_moved<'a>(&'a self, _shards: &'a [Shard]) -> BoxFuture<'a, Result<(), WorkError>> {
        Box::pin(async move { Ok(()) })
    }
}

impl WorkDriver {
    /// Exports the age of the oldest due work of each kind that is watched by now. A slow one delays no other.
    pub fn measure(self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            join_all(self.backlogs().into_iter().map(|(kind, it)| self.measure_kind(kind, it)))
                .await;
        })
    }

    async fn measure_kind(&self, kind: WorkKind, backlog: Arc<dyn WorkBacklog>) {
        let metrics = self.0.journal.metrics();
        let gauge = metrics.work_overdue_seconds.get_or_create_owned(&kind.labels());
        let failures = metrics.work_failures.get_or_create_owned(&kind.labels());
        let mut was_failing = false;
        loop {
            tokio::time::sleep(WORK_MEASURED_EVERY).await;
            let shards = self.shards();
            let age = tokio::time::timeout(WORK_MEASUREMENT_MAX, backlog.overdue(&shards)).await;
            match age.unwrap_or_else(|_| Err("the store does not respond".into())) {
                Ok(age) => {
                    gauge.set(age.as_secs_f64());
                    was_failing = false;
                }
                // The gauge keeps its value, so that no alert ends because the store is away.
                Err(WorkError(error)) => {
                    failures.inc();
                    if !std::mem::replace(&mut was_failing, true) {
                        tracing::warn!(kind = kind.name(), %error, "cannot tell which work is due");
                    }
                }
            }
        }
    }

    /// The earliest work of all kinds.
    pub(crate) async fn next_work(&self) -> Result<Option<DueWork>, WorkError> {
        let (shards, mut work) = (self.shards(), Vec::new());
        for (_, backlog) in self.backlogs() {
            work.extend(backlog.next_work(&shards).await?);
        }
        Ok(work.into_iter().min())
    }

    pub(crate) async fn clock_moved(&self) -> Result<(), WorkError> {
        let shards = self.shards();
        for (_, backlog) in self.backlogs() {
            backlog.clock_moved(&shards).await?;
        }
        Ok(())
    }

    fn shards(&self) -> Vec<Shard> {
        served(self.0.journal.owned_shards())
    }

    fn backlogs(&self) -> Vec<(WorkKind, Arc<dyn WorkBacklog>)> {
        let backlogs = self.0.backlogs.lock();
        backlogs.iter().filter_map(|(kind, backlog)| Some((*kind, backlog.upgrade()?))).collect()
    }
}
