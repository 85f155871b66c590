//! Small records that the host keeps in the store about its own work.
//!
//! They share a table with the records of views, where every release looks for them. Only this module knows their keys
//! and their encoding.

use crate::limits::LIST_PAGE_MAX;
use stead_common::Message;
use stead_journal::{Journal, Store, StoreError, VIEW_RECORDS};

/// Sorts after the keys of these records, and before those of the views' records.
pub const AFTER_HOST_RECORDS: &str = "!";
const FEED_ERA_PREFIX: &str = " feed era ";

#[derive(Clone, Copy, Debug)]
pub enum RecordKey<'a> {
    Retention,
    BulkRuns,
    RemovedTargets,
    /// By the full name of its group.
    Subscription(&'a str),
    /// The positions of a subscription, by the same name.
    Position(&'a str),
    /// The brokers from which earlier releases have fed a journal, by its name.
    OlderFeeds(&'a str),
    /// A consumer group, or the rows of a view.
    Group(&'a str),
    /// The eras of the feed that have not ended.
    FeedEras,
    /// An era that has ended, by its id.
    FeedEra(u64),
    /// PostgreSQL's timeline, as a node has seen it last.
    Timeline,
    /// How far the audit has got.
    Audit,
}

impl RecordKey<'_> {
    /// Copies the record into a store that lacks it.
    pub async fn copy(self, source: &Journal, target: &dyn Store) -> Result<(), StoreError> {
        let key = self.text();
        let Some(row) = source.view_row(VIEW_RECORDS, &key).await? else { return Ok(()) };
        target.swap_view_row(VIEW_RECORDS, &key, None, &row).await.map(drop)
    }

    /// Removes the record from a store on which no node runs.
    pub async fn remove(self, store: &dyn Store) -> Result<(), StoreError> {
        let key = self.text();
        let Some(row) = store.view_row(VIEW_RECORDS, &key).await? else { return Ok(()) };
        store.remove_view_row(VIEW_RECORDS, &key, &row).await.map(drop)
    }

    /// The record of a view has the name of its service, which never begins with a space.
    fn text(self) -> String {
        match self {
            Self::Retention => " retention".into(),
            Self::BulkRuns => " bulk runs".into(),
            Self::RemovedTargets => " removed targets".into(),
            Self::Subscription(group) => format!(" {group}"),
            Self::Position(group) => format!(" position {group}"),
            Self::OlderFeeds(journal) => format!(" older feeds {journal}"),
            Self::Group(group) => format!(" group {group}"),
            Self::FeedEras => format!("{FEED_ERA_PREFIX}unended"),
            Self::FeedEra(id) => format!("{FEED_ERA_PREFIX}{id}"),
            Self::Timeline => " timeline".into(),
            Self::Audit => " audit".into(),
        }
    }

    fn message_type(self) -> &'static str {
        match self {
            Self::Retention => "stead.RetentionRecord",
            Self::BulkRuns => "stead.BulkRuns",
            Self::RemovedTargets => "stead.RemovedTargets",
            Self::Subscription(_) => "stead.SubscriptionRecord",
            Self::Position(_) => "stead.PositionRecord",
            Self::OlderFeeds(_) => "stead.OlderFeeds",
            Self::Group(_) => "stead.GroupRecord",
            Self::FeedEras => "stead.FeedEras",
            Self::FeedEra(_) => "stead.FeedEra",
            Self::Timeline => "stead.Timeline",
            Self::Audit => "stead.AuditRecord",
        }
    }
}

/// Makes a store refuse the positions that readers of the feed have got so far.
pub async fn remove_feed_eras(store: &dyn Store) -> Result<(), StoreError> {
    loop {
        let mut page = store.list_view(VIEW_RECORDS, Some(FEED_ERA_PREFIX), LIST_PAGE_MAX).await?;
        page.retain(|record| record.key.starts_with(FEED_ERA_PREFIX));
        if page.is_empty() {
            return Ok(());
        }
        for record in page {
            if let Some(stored) = &record.row {
                store.remove_view_row(VIEW_RECORDS, &record.key, stored).await?;
            }
        }
    }
}

/// A record as it was read. Change `value`, then [`store`](Self::store) it.
pub struct HostRecord<'a, T> {
    pub value: T,
    key: RecordKey<'a>,
    stored: Option<Message>,
}

impl<'a, T: prost::Message + Default + Clone + PartialEq> HostRecord<'a, T> {
    /// A record that is missing or damaged is empty, and the work that it describes begins again.
    pub async fn read(journal: &Journal, key: RecordKey<'a>) -> Result<Self, StoreError> {
        let stored = journal.view_row(VIEW_RECORDS, &key.text()).await?;
        let data = stored.as_ref().map(|it| it.data.clone()).unwrap_or_default();
        let value = T::decode(data).unwrap_or_else(|error| {
            tracing::warn!(?key, %error, "a record of the store is damaged, and counts as empty");
            T::default()
        });
        Ok(Self { value, key, stored })
    }

    /// The positions of each subscription that has ever read, with its name.
    pub async fn positions(journal: &Journal) -> Result<Vec<(String, T)>, StoreError> {
        let prefix = RecordKey::Position("").text();
        let (mut all, mut after) = (Vec::new(), prefix.clone());
        while after.starts_with(&prefix) {
            let page = journal.list_view(VIEW_RECORDS, Some(&after), LIST_PAGE_MAX).await?;
            after = page.last().map(|it| it.key.clone()).unwrap_or_default();
            all.extend(page.into_iter().filter_map(|it| {
                Some((it.key.strip_prefix(&prefix)?.to_owned(), T::decode(it.row?.data).ok()?))
            }));
        }
        Ok(all)
    }

    /// False if another writer has changed the record since it was read.
    pub async fn store(&self, journal: &Journal) -> Result<bool, StoreError> {
        let new = Message::new(self.key.message_type(), self.value.encode_to_vec());
        let old = self.stored.as_ref();
        Ok(old == Some(&new)
            || journal.swap_view_row(VIEW_RECORDS, &self.key.text(), old, &new).await?)
    }

    /// Writes the record into another store, which lacks it.
    pub async fn store_in_copy(&self, target: &dyn Store) -> Result<(), StoreError> {
        let row = Message::new(self.key.message_type(), self.value.encode_to_vec());
        target.swap_view_row(VIEW_RECORDS, &self.key.text(), None, &row).await.map(drop)
    }

    /// Applies `change` again if another writer was faster.
    pub async fn change(
        journal: &Journal,
        key: RecordKey<'a>,
        change: impl Fn(&mut T),
    ) -> Result<(), StoreError> {
        loop {
            let mut record = Self::read(journal, key).await?;
            let before = record.value.clone();
            change(&mut record.value);
            if record.value == before || record.store(journal).await? {
                return Ok(());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use stead_common::telemetry::Metrics;
    use stead_journal::OwnedShards;
    use stead_journal::memory::MemoryStore;

    #[tokio::test]
    async fn records_are_where_releases_have_them_and_a_late_writer_is_refused() {
        let journal =
            Journal::start(MemoryStore::default(), OwnedShards::alone(), Metrics::default());
        for (key, row, name) in [
            (RecordKey::Retention, " retention", "stead.RetentionRecord"),
            (RecordKey::Subscription("notes"), " notes", "stead.SubscriptionRecord"),
        ] {
            let late = HostRecord::<u64>::read(&journal, key).await.unwrap();
            HostRecord::<u64>::change(&journal, key, |it| *it += 7).await.unwrap();
            assert!(!late.store(&journal).await.unwrap());
            let stored = journal.view_row(VIEW_RECORDS, row).await.unwrap();
            assert_eq!(stored, Some(Message::new(name, vec![8_u8, 7])));
        }
    }
}
