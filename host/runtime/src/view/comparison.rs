//! Whether a new module computes the rows of a view as the modules did that wrote them. Most deployments change other
//! code, and the comparison spares them a rebuild: it only reads.
//!
//! If the old and the new code compute different rows for a new event during the comparison, the event waits until the
//! comparison has ended, and fresh queries wait for the event. If the new code accepts an event that an operator has
//! skipped, the view is rebuilt with that event, unless the journal is trimmed.

use crate::limits;
use crate::reader::subscription::view_of;
use crate::view::record::RowSet;
use stead_journal::{EntityFilter, Journal};
use stead_registry::verification::rows::{self, RowVerdict};
use stead_registry::{DeployError, Registry};

/// Tries until it knows.
pub async fn agrees(registry: Registry, journal: Journal, service: String, set: RowSet) -> bool {
    let journal_name = Some(set.definition.journal.as_str().into());
    let limit = limits::LIST_PAGE_MAX;
    let mut rest = EntityFilter { journal: journal_name, limit, ..EntityFilter::default() };
    loop {
        // At first, steps with the old code may still be running.
        tokio::time::sleep(limits::VIEW_BUILDING_LOOK_EVERY).await;
        match compare(&registry, &journal, &service, &set, &mut rest).await {
            Ok(agrees) => return agrees,
            Err(DeployError::Journal(error)) => {
                tracing::warn!(service, error, "cannot compare the rows of a view yet");
            }
            Err(error) => {
                tracing::warn!(service, %error, "cannot compare the rows of a view");
                return false;
            }
        }
    }
}

async fn compare(
    registry: &Registry,
    journal: &Journal,
    service: &str,
    set: &RowSet,
    rest: &mut EntityFilter,
) -> Result<bool, DeployError> {
    let mut views = Vec::new();
    for module in set.digests() {
        views.push(view_of(registry, module, service).await?);
    }
    let Some((new, older)) = views.split_last() else { return Ok(false) };
    loop {
        let page = journal.entities(rest).await?;
        for entity in page.entities {
            let address = entity.address;
            for old in older {
                let agrees = match rows::compare(journal, Some(old), new, &address).await? {
                    RowVerdict::Same => true,
                    // An entity that is only blocked catches up with the new code.
                    RowVerdict::AcceptsMore => !set.has_skips,
                    RowVerdict::Differs | RowVerdict::Fails(_) => false,
                };
                if !agrees {
                    tracing::info!(service, %address, "new code gives a view another row");
                    return Ok(false);
                }
            }
            rest.after = Some(address);
        }
        if !page.more {
            return Ok(true);
        }
    }
}
