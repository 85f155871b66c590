//! Deletes the rows of a group that no live service uses.

use crate::groups::Consumers;
use crate::groups::all_groups::all_groups;
use crate::reader::unread;
use crate::view::record::{self, StoredRecord};
use stead_common::Status;
use stead_common::log::OPERATOR;
use stead_journal::StoreError;
use stead_registry::group_record::GroupRecord;

impl Consumers {
    /// Deletes a group's positions and laggards, and a view's rows. Any node of a cluster can do
    /// it: a step of the group that is still running finds its position gone, and stores nothing.
    ///
    /// # Errors
    ///
    /// FAILED_PRECONDITION while a live service uses the group, NOT_FOUND if the store has no such
    /// group, UNAVAILABLE.
    pub async fn delete(&self, group: &str) -> Result<(), Status> {
        let inner = &self.inner;
        if let Some(user) = self.user(group) {
            return Err(Status::failed_precondition(format!(
                "{group} is used by {user}, which is deployed; deploy a module without it first"
            )));
        }
        let groups = all_groups(&inner.journal, None).await.map_err(failed)?;
        let Some(found) = groups.into_iter().find(|it| it.name == group) else {
            return Err(Status::not_found(format!(
                "the store has no group {group:?}; `stead consumers list` shows what it has"
            )));
        };
        let ends = inner.journal.feed_ends().await.map_err(failed)?;
        let given_up = unread::count(&inner.journal, group, &ends).await.map_err(failed)?;
        // The positions and the record go last, so that an interrupted deletion can be repeated.
        if let Some(service) = record::service_of(group) {
            self.forget_rows(service, group, false).await?;
            if let Some(table) = &found.table {
                inner
                    .views
                    .stores
                    .database
                    .drop_table(table)
                    .await
                    .map_err(|error| failed(error.into()))?;
            }
            inner.journal.delete_view(group).await.map_err(failed)?;
        }
        GroupRecord::change(&inner.journal, group, |it| *it = GroupRecord::default())
            .await
            .map_err(failed)?;
        inner.journal.delete_group(group).await.map_err(failed)?;
        if let Some(service) = record::service_of(group) {
            self.forget_rows(service, group, true).await?;
        }
        tracing::warn!(target: OPERATOR, group, "an operator deleted a group");
        unread::note_given_up(&inner.metrics, group, given_up);
        Ok(())
    }

    /// Retires the rows in the record of their view, so that nothing serves or continues what is left of them.
    async fn forget_rows(&self, service: &str, group: &str, are_gone: bool) -> Result<(), Status> {
        let journal = &self.inner.journal;
        let mut stored = StoredRecord::read(journal, service).await.map_err(failed)?;
        let record = &mut stored.record;
        record.retired.extend(record.served.take_if(|rows| rows.group == group));
        record.retired.extend(record.building.take_if(|rows| rows.group == group));
        let deleted = record.retired.iter_mut().filter(|rows| rows.group == group);
        deleted.for_each(|rows| rows.modules.clear());
        record.retired.retain(|rows| !are_gone || rows.group != group);
        if stored.is_new() || stored.store(journal, service).await.map_err(failed)? {
            return Ok(());
        }
        Err(Status::unavailable("the view has just changed; a retry is safe"))
    }

    /// The live service that uses the rows of a group. A live view deletes its old rows by itself.
    fn user(&self, group: &str) -> Option<String> {
        if let Some(subscription) = self.inner.subscriptions().get(group) {
            return Some(subscription.service.name.to_string());
        }
        let live = self.inner.registry.live();
        let service = live.services.get(record::service_of(group)?)?;
        service.view().map(|_| service.name.to_string())
    }
}

fn failed(error: StoreError) -> Status {
    Status::unavailable(format!("the store did not delete the group; a retry is safe: {error}"))
}
