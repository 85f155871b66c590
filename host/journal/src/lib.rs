//! The journal: events, and everything that is stored in the same transactions.
//!
//! [`Store`] is the contract with a database. The rest of the host uses a [`Journal`], which groups
//! the writes of many entities into commits.

mod batched_read;
pub mod change_watchers;
mod changes;
mod clock_row;
pub mod commit;
pub mod copy;
pub mod directory;
pub mod error;
pub mod feed_notifier;
mod level;
pub mod limits;
#[cfg(any(test, feature = "testing"))]
pub mod memory;
mod migrations;
pub mod owned_shards;
mod pause;
pub mod postgres;
mod running_readers;
pub mod sqlite;
pub mod store;
mod stored_row;
mod view_watchers;

#[cfg(test)]
mod conformance;

pub use change_watchers::{ChangeWatch, ChangeWatchers};
pub use commit::{Commit, Journal};
pub use error::{AppendError, OpenError, StoreError};
pub use feed_notifier::{FeedNotifier, FeedOutlook, JournalNews, UnsettledWrites};
pub use level::{NodeLevel, OLDEST_NEIGHBOUR, Release};
pub use owned_shards::{OwnedShards, ShardEvent, ShardEvents};
pub use pause::WorkPause;
pub use running_readers::{
    FeedProgress, PostedPosition, ReaderName, RemoteReaders, RunningReader, RunningReaders,
};
pub use store::{
    ActivationRows, AtomicChange, AtomicId, AtomicOutcome, AtomicRole, AtomicStore, AttemptError,
    Beginning, CONNECTION_DUE_MS, CONNECTION_ROW, CatalogueStore, Checkpoint, ClockStore, Deleted,
    DueTimer, EffectId, EntityFilter, EntityPage, EntityStore, EntitySummary, EntityWrite, Erasure,
    EventPage, FailureKind, FeedEnd, FeedEntry, FeedPage, FeedRead, FeedStore, Fence, FilteredPage,
    Fork, GroupPosition, JournalUsage, LIMIT_RECORDS, Laggard, LifeFact, LifeId, LoadedEntity,
    ModuleRecord, NewEffect, OutboxRow, OutboxStore, Receipt, ReceiptOwner, ReceiptStore, Remains,
    Removal, RetentionStore, RetentionTask, RevisionRecord, RowChange, SecretRecord, SecretStore,
    ShardChange, ShardStore, ShardWrite, Snapshot, Store, StoreTables, StoreUsage, StoredCall,
    StoredEvent, StoredTimer, TaskAgain, TaskKey, TaskKind, TaskOutcome, TaskUpdate, TimerCalendar,
    TimerOrigin, TimerRow, TimerStore, TimerToken, TimerUpdate, TrimmedState, UsageStore,
    VIEW_RECORDS, ViewStore, WorkflowFilter, WorkflowRow, WorkflowState, WorkflowStore,
    WritersPage,
};
pub use view_watchers::{ChangedRow, RowWatch, ViewNotice, ViewRelay, ViewWatchers, WatchedView};
