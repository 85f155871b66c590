//! How many bytes the store has, and what for.

use stead_proto::admin::v1 as api;
use tokio::sync::Semaphore;

use crate::Admin;
use crate::errors::from_store;
use crate::limits;
use stead_common::Status;
use stead_runtime::groups::all_groups;

/// Each takes one of the few connections for lists, perhaps for minutes.
static READING: Semaphore = Semaphore::const_new(1);

impl Admin {
    pub(crate) async fn get_store_usage(&self) -> Result<api::StoreUsage, Status> {
        let Ok(_reading) = tokio::time::timeout(limits::USAGE_AWAITED_FOR, READING.acquire()).await
        else {
            return Err(Status::resource_exhausted(
                "this node is adding up the store already; try again later",
            ));
        };
        let (mut usage, live) =
            (self.journal.usage().await.map_err(from_store)?, self.registry.live());
        let database = &self.consumers.views().stores().database;
        for group in all_groups(&self.journal, None).await.map_err(from_store)? {
            // A table may not exist yet, and its database may be away.
            if let Some(table) = &group.table
                && let Ok((rows, bytes)) = database.usage(table).await
            {
                let both = usage.views.entry(group.name).or_default();
                *both = (rows, both.1 + bytes);
            }
        }
        let journals = usage.journals.into_iter().map(|(journal, it)| api::JournalUsage {
            service: live
                .by_journal(&journal.as_str().into())
                .map(|it| it.name.to_string())
                .unwrap_or_default(),
            journal,
            entities: it.entities.saturating_sub(it.deleted_entities),
            deleted_entities: it.deleted_entities,
            event_bytes: it.event_bytes,
            snapshot_bytes: it.snapshot_bytes,
            receipt_bytes: it.receipt_bytes,
            effect_bytes: it.effect_bytes,
            timer_bytes: it.timer_bytes,
        });
        let views = usage.views.into_iter().map(|(group, (rows, bytes))| api::ViewUsage {
            group,
            rows,
            bytes,
        });
        let waiting = usage.waiting.into_iter();
        let mut waiting: Vec<_> = waiting
            .map(|((journal, reason), count)| api::WaitingPurges { journal, reason, count })
            .collect();
        if let Some(reason) = self.entities.endings().hindrance(&self.journal) {
            waiting.push(api::WaitingPurges { reason, ..Default::default() });
        }
        Ok(api::StoreUsage {
            store: self.facts.store.into(),
            disk_bytes: usage.disk_bytes + database.file_bytes(),
            free_bytes: usage.free_bytes,
            journals: journals.collect(),
            views: views.collect(),
            module_bytes: usage.module_bytes,
            waiting,
        })
    }
}
