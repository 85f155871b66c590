//! Opens and closes the runs of `stead bulk`. The gateway makes their calls.

use stead_proto::admin::v1 as api;
use stead_proto::admin::v1::update_bulk_run_request::Change;

use crate::Admin;
use crate::errors::from_store;
use crate::limits::{
    BULK_DESCRIPTION_BYTES_MAX, BULK_RUN_KEPT, BULK_RUNS_ASIDE_MAX, BULK_RUNS_MAX,
};
use stead_common::account::{DropReason, DroppedWork, OwedWork, note_dropped};
use stead_common::{Status, clock, text};
use stead_runtime::receipt_sweep::{BulkRuns, OpenBulkRun};

/// The task of a run that was set aside. It is no new field, because nodes of 0.2.0 would drop that.
const SET_ASIDE: u64 = u64::MAX;

impl Admin {
    /// In milliseconds since 1970. 0 if it is not known.
    pub async fn start_of_bulk_run(&self, run: u64) -> Result<u64, Status> {
        let record = BulkRuns::read(&self.journal, clock::receipts_ms()).await;
        let runs = record.map_err(from_store)?.value;
        Ok(runs.open.iter().find(|open| open.run == run).map_or(0, |open| open.began_ms))
    }

    pub(crate) async fn update_bulk_run(
        &self,
        request: api::UpdateBulkRunRequest,
    ) -> Result<api::BulkRun, Status> {
        let api::UpdateBulkRunRequest { run, change, task, description, skipped_lines, replaces } =
            request;
        let change = Change::try_from(change).map_err(|_| {
            Status::invalid_argument(format!("change is {change}; it must be NONE, OPEN or CLOSE"))
        })?;
        if run == 0 {
            return Err(Status::invalid_argument("run is 0; choose a random number"));
        }
        let description = text::clip(&description, BULK_DESCRIPTION_BYTES_MAX);
        loop {
            let record = BulkRuns::read(&self.journal, clock::receipts_ms()).await;
            let mut record = record.map_err(from_store)?;
            let (was_open, runs) = (record.value.is_open(run), &mut record.value);
            if replaces.is_some() && replaces != description_of(runs, run) {
                return Err(Status::aborted(
                    "the run has changed since it was read; read it again",
                ));
            }
            match change {
                Change::None => {}
                Change::Open => open(runs, run, task, description)?,
                Change::Close => runs.open.retain(|it| it.run != run),
            }
            if change != Change::None && !record.store(&self.journal).await.map_err(from_store)? {
                continue;
            }
            let (open, runs) = (record.value.is_open(run), record.value);
            match (was_open, open) {
                (false, true) => tracing::info!(run, description, "an operator began a bulk run"),
                (true, false) => {
                    tracing::info!(run, description, "a bulk run has ended");
                    let skipped = DroppedWork {
                        work: OwedWork::BulkLine,
                        reason: DropReason::Operator,
                        count: skipped_lines,
                        owner: description,
                    };
                    note_dropped(&self.metrics, skipped);
                }
                _ => {}
            }
            let description = description_of(&runs, run);
            let rival = runs.open.into_iter().find(|it| it.task == task && it.run != run);
            let rival = rival.map(|it| it.description);
            return Ok(api::BulkRun { store: runs.store, open, rival, description });
        }
    }
}

fn description_of(runs: &BulkRuns, run: u64) -> Option<String> {
    runs.open.iter().find(|open| open.run == run).map(|open| open.description.clone())
}

fn open(runs: &mut BulkRuns, run: u64, task: u64, description: &str) -> Result<(), Status> {
    let continued = runs.open.iter().find(|open| open.run == run);
    let began_ms = continued.map_or_else(clock::unix_ms, |open| open.began_ms);
    runs.open.retain(|other| other.run != run);
    set_rival_aside(runs, task, description);
    if runs.open.iter().filter(|other| other.task != SET_ASIDE).count() >= BULK_RUNS_MAX {
        return Err(Status::failed_precondition(format!(
            "{BULK_RUNS_MAX} bulk runs are unfinished, which is the limit; finish one, such as {}",
            runs.open[0].description
        )));
    }
    if runs.store == 0 {
        runs.store = run;
    }
    let until_ms = clock::unix_ms() + BULK_RUN_KEPT.as_millis() as u64;
    runs.open.push(OpenBulkRun { run, task, description: description.into(), until_ms, began_ms });
    Ok(())
}

/// The run of another job may still be sending, and would take the loss of its checkpoint for a restore. So it stays
/// open, but is nobody's rival until its next checkpoint.
fn set_rival_aside(runs: &mut BulkRuns, task: u64, description: &str) {
    let own_job = job_of(description);
    let mut kept = 0;
    // The runs that were written last come first.
    runs.open.reverse();
    runs.open.retain_mut(|other| {
        if other.task != task && other.task != SET_ASIDE {
            return true;
        }
        let job = job_of(&other.description);
        if job.is_none() || job == own_job {
            return false;
        }
        other.task = SET_ASIDE;
        kept += 1;
        kept <= BULK_RUNS_ASIDE_MAX
    });
    runs.open.reverse();
}

/// The words that all runs of one command share. None for a run without checkpoints.
fn job_of(description: &str) -> Option<&str> {
    description.rsplit_once(", at checkpoint ").map(|(job, _)| job)
}
