//! Whether a new module computes the rows of a view as the modules did that wrote them. Most deployments change other
//! code, and the comparison spares them a rebuild. The audit runs it for each entity.
//!
//! Until it has ended, both the old and the new code compute each new event, and a difference ends it too. If the new
//! code accepts an event that an operator has skipped, the view is rebuilt with that event, unless the journal is trimmed.

use std::sync::Arc;

use crate::reader::subscription::view_of;
use crate::view::record::RowSet;
use stead_common::{Address, Digest};
use stead_journal::{EventPage, Journal, StoreError};
use stead_registry::verification::rows::{self, RowVerdict};
use stead_registry::{DeployError, Registry, Service};

/// Rows that several modules have written.
#[derive(Clone, PartialEq)]
pub struct WantedComparison {
    pub service: String,
    pub rows: RowSet,
    /// The newest of them.
    pub module: Digest,
    /// A new table waits for the result, and requests may wait for that table.
    pub is_urgent: bool,
}

/// The view in each of those modules.
pub struct ComparedCode {
    pub new: Arc<Service>,
    older: Vec<Arc<Service>>,
}

impl ComparedCode {
    pub async fn load(registry: &Registry, wanted: &WantedComparison) -> Result<Self, DeployError> {
        let mut older = Vec::new();
        for module in wanted.rows.digests() {
            older.push(view_of(registry, module, &wanted.service).await?);
        }
        let new = older.pop().ok_or_else(|| DeployError::invalid("the rows name no module"))?;
        Ok(Self { new, older })
    }

    /// `first` has the entity's oldest events.
    pub async fn agrees(
        &self,
        journal: &Journal,
        set: &RowSet,
        address: &Address,
        first: &EventPage,
    ) -> Result<bool, StoreError> {
        for old in &self.older {
            let agrees =
                match rows::compare_from(journal, Some(old), &self.new, address, first.clone())
                    .await?
                {
                    RowVerdict::Same => true,
                    // An entity that is only blocked catches up with the new code.
                    RowVerdict::AcceptsMore => !set.has_skips && !set.lacks_modules,
                    RowVerdict::Differs | RowVerdict::Fails(_) => false,
                };
            if !agrees {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
