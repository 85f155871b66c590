//! A pass over stored entities that leaves the store half of its time.

use crate::limits::LIST_PAGE_MAX;
use stead_common::{Address, clock};
use stead_journal::{EntityFilter, Journal, StoreError, TaskUpdate};

/// Adds the tasks that each page of entities gets, and rests for as long as the page took.
pub(crate) async fn for_pages<F>(
    journal: &Journal,
    mut filter: EntityFilter,
    tasks_of: impl Fn(Vec<Address>) -> F,
) -> Result<(), StoreError>
where
    F: Future<Output = Result<Vec<(Address, TaskUpdate)>, StoreError>>,
{
    filter.limit = LIST_PAGE_MAX;
    loop {
        let (began, page) = (clock::now(), journal.entities(&filter).await?);
        let addresses: Vec<Address> = page.entities.into_iter().map(|it| it.address).collect();
        filter.after = addresses.last().cloned();
        let tasks = tasks_of(addresses).await?;
        if !tasks.is_empty() {
            journal.add_tasks(&tasks).await?;
        }
        if !page.more {
            return Ok(());
        }
        tokio::time::sleep(began.elapsed()).await;
    }
}
