//! Finds workflows by a step. The store's index has one step of each, but several steps may fail at once.

use prost::Message as _;

use crate::kind::workflow::progress::WorkflowProgress;
use crate::kind::workflow::rows::{detail, present_run};
use crate::limits::LIST_PAGE_MAX;
use stead_common::{Address, EntityId};
use stead_journal::{Journal, StoreError, WorkflowFilter, WorkflowRow, WorkflowState};

/// The rows that match a filter. Each shows the filter's step, if there is one.
pub async fn find(
    journal: &Journal,
    filter: &WorkflowFilter,
) -> Result<Vec<(EntityId, WorkflowRow)>, StoreError> {
    use WorkflowState::{Crashed, Paused, Retrying};
    if filter.step.is_empty() || !matches!(filter.state, Paused | Retrying | Crashed) {
        return journal.workflows(filter).await;
    }
    let mut found = Vec::new();
    let mut next = WorkflowFilter { step: String::new(), limit: LIST_PAGE_MAX, ..filter.clone() };
    loop {
        let page = journal.workflows(&next).await?;
        if page.is_empty() {
            return Ok(found);
        }
        for (id, row) in page {
            next.before = Some((row.started_ms, id.clone()));
            let address = Address { journal: filter.journal.clone(), id };
            match at_step(journal, &address, row, &filter.step).await {
                Ok(Some(row)) => found.push((address.id, row)),
                // One workflow that is damaged, or was erased just now, must not hide the others.
                Ok(None) | Err(StoreError::Purged { .. } | StoreError::Corrupt { .. }) => {}
                Err(error) => return Err(error),
            }
            if found.len() == filter.limit {
                return Ok(found);
            }
        }
    }
}

async fn at_step(
    journal: &Journal,
    address: &Address,
    row: WorkflowRow,
    name: &str,
) -> Result<Option<WorkflowRow>, StoreError> {
    if row.step == name {
        return Ok(Some(row));
    }
    let mut detail = detail(&row);
    if detail.names_all_failing_steps {
        return Ok(None);
    }
    let run = present_run(journal, address, row.seq).await?;
    let progress = WorkflowProgress::read(journal, address, run.after, row.seq).await?;
    let named = progress.failing_steps().filter(|step| step.name == name);
    let Some(step) = named.max_by_key(|step| step.state) else { return Ok(None) };
    detail.shown.step = Some(step.clone());
    Ok(Some(WorkflowRow { detail: detail.encode_to_vec().into(), ..row }))
}
