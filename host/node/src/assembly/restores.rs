//! Lets the operator, the readers of the feed and the views notice that the journal is from a backup.
//!
//! Readers and views are then ahead of the journal, but only until new events take the offsets of the lost ones. So this
//! comes before the node's first write.

use crate::limits::TABLES_CHECK_MAX;
use stead_journal::Journal;
use stead_runtime::feed;
use stead_runtime::reader::GroupStores;
use stead_runtime::retention::outdated_log;
use stead_runtime::view;

/// Call it before the store's clock starts.
pub async fn log_last_use(journal: &Journal) {
    if let Err(error) = outdated_log::log_last_use(journal).await {
        tracing::warn!(%error, "cannot read when the store was last in use");
    }
}

/// A failure does not keep the node from starting, since a node with a full disk still serves reads.
pub async fn check_feed(journal: &Journal) {
    if let Err(error) = feed::end_feed_era(journal).await {
        tracing::warn!(
            %error,
            "cannot record the end of the feed; if you have just restored a backup, make each reader of the feed \
             discard what it has read, and start at `beginning`"
        );
    }
}

/// A failure does not keep the node from starting, since entities need no query database.
pub async fn check_tables(stores: &GroupStores) {
    let check = tokio::time::timeout(TABLES_CHECK_MAX, view::mark_tables_ahead(stores));
    let error = match check.await {
        Ok(Ok(())) => return,
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("no answer within {TABLES_CHECK_MAX:?}"),
    };
    tracing::warn!(
        error,
        "cannot compare the query database with the journal before the first write; if you have just restored the \
         journal to an earlier time than the query database, its views may have wrong rows; raising a view's \
         version rebuilds it from the events that are not trimmed"
    );
}
