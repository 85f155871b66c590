//! The contract between the journal and a database.
//!
//! The contract consists of several small traits, so that each is implemented in the file that has its SQL. SQLite,
//! PostgreSQL and the in-memory store of the tests pass the same conformance suite.
//!
//! A write is fenced by its shard's epoch alone. It need not name the node, because an epoch has only one owner.

pub(crate) mod atomic;
mod attempt;
mod catalogue;
mod clock;
mod entities;
mod feed;
mod life_facts;
mod outbox;
mod receipts;
mod retention;
mod secrets;
mod shard_write;
mod shards;
pub(crate) mod timer_columns;
mod timers;
mod usage;
pub(crate) mod views;
mod workflows;
mod write;
mod write_record;

use async_trait::async_trait;

use crate::error::StoreError;
use stead_common::Address;

pub use atomic::{AtomicChange, AtomicOutcome, AtomicStore, FeedEnd};
pub use attempt::{AttemptError, FailureKind};
pub(crate) use catalogue::revision_conflict;
pub use catalogue::{CatalogueStore, ModuleRecord, RevisionRecord};
pub use clock::ClockStore;
pub use entities::{
    ActivationRows, Deleted, EntityFilter, EntityPage, EntityStore, EntitySummary, EventPage,
    LoadedEntity, Snapshot, StoredEvent,
};
pub use feed::{
    Checkpoint, FeedEntry, FeedPage, FeedRead, FeedStore, FilteredPage, GroupPosition, Laggard,
    WritersPage,
};
pub use life_facts::LifeFact;
pub use outbox::{EffectId, NewEffect, OutboxRow, OutboxStore, StoredCall};
pub use receipts::{Receipt, ReceiptHold, ReceiptOwner, ReceiptStore};
pub(crate) use retention::fair_share;
pub use retention::{
    Beginning, Erasure, Fork, LifeId, Remains, Removal, RetentionStore, RetentionTask, TaskAgain,
    TaskKey, TaskKind, TaskOutcome, TaskUpdate, TrimmedState,
};
pub use secrets::{SecretRecord, SecretStore};
pub use shard_write::{ShardChange, ShardWrite};
pub use shards::ShardStore;
pub use stead_common::Fence;
pub use timers::{
    CONNECTION_DUE_MS, CONNECTION_ROW, DueTimer, StoredTimer, TimerCalendar, TimerOrigin, TimerRow,
    TimerStore, TimerToken, TimerUpdate,
};
pub(crate) use usage::UsageField;
pub use usage::{JournalUsage, StoreUsage, UsageStore};
pub use views::{LIMIT_RECORDS, OldViewRows, RowChange, VIEW_RECORDS, ViewStore};
pub use workflows::{WorkflowFilter, WorkflowRow, WorkflowState, WorkflowStore};
pub use write::{AtomicId, AtomicRole, EntityWrite};

/// A database that keeps journals.
///
/// Durability contract:
///
/// - [`commit`](Store::commit) MUST write all of its batch or nothing, and MUST NOT return `Ok`
///   before the batch would survive the loss of the process and of power.
/// - A write whose `after` is not the entity's newest sequence number MUST fail the whole batch
///   with [`StoreError::Conflict`], and leave the store unchanged.
/// - A write whose fence is not the shard's present owner and epoch MUST NOT be stored. `commit`
///   returns its fence and stores the other writes. A store that only one process can open returns
///   no fences.
/// - The effects, timers, tasks and workflow's row of a write MUST be stored with its events, or not at all. Shard writes
///   are stored in the same transaction as the writes of their batch, each under its own fence, and
///   applied in their order. A shard write is sent only after the write whose rows it changes is
///   durable.
/// - The write of a [home](AtomicRole::Home) MUST store those of its participants, or make them pending, and a change of
///   their epochs MUST wait for that. The write of a [participant](AtomicRole::Participant) MUST end its pending one. A
///   participant's wrong fence or `after`, or a write that is not pending, MUST fail the whole batch with
///   [`StoreError::Outdated`] or [`StoreError::Conflict`], and leave the store unchanged.
/// - A [`Checkpoint`] whose `expected_offset` is not the group's position MUST fail the whole batch
///   with [`StoreError::Moved`], and leave the store unchanged.
/// - Events that a write allows to forget MAY be dropped at any time after the write is stored. All
///   others, and always the newest, MUST stay. The events that are kept have no gap: reading from a
///   dropped number on starts with the first event that is kept.
/// - A write that the store cannot take for a reason of its own (the entity's rows are damaged, a
///   limit is reached) MUST fail the whole batch with [`StoreError::Refused`], which names the
///   write.
/// - `commit` MUST return [`StoreError::Conflict`], [`StoreError::Moved`], [`StoreError::Refused`],
///   [`StoreError::Full`], [`StoreError::Read`], [`StoreError::Corrupt`] or
///   [`StoreError::Unavailable`] only if it is certain that nothing of the batch was stored, nor
///   will be later. The store goes on.
/// - If the outcome is unknown, `commit` MUST return [`StoreError::Poisoned`], and MUST refuse
///   every later commit with it until the store is opened again. The store of a cluster returns
///   [`StoreError::InDoubt`] instead, as soon as it is certain that nothing of the batch will be
///   stored later, and goes on.
/// - A read that starts after `commit` returned MUST see the batch. Reads MUST NOT wait for
///   commits.
/// - An event MUST be returned exactly as written, with its number, unless it was forgotten.
/// - The feed of a shard MUST show events in the order of their commits, those of an entity in
///   the order of their numbers, and MUST NOT show an event below an offset that it has returned as
///   `next_offset`.
/// - Dropping the future of a read leaves the store as it was. `commit` is called by one task for
///   each lane, with one batch at a time for each shard, and its future is never dropped before it ends. All writes and
///   shard writes of a batch belong to shards of the same lane: a shard's number modulo
///   [`lanes`](Store::lanes).
/// - Reads of rows with calls or payloads end early when these take more than
///   [`ROWS_READ_BYTES_MAX`](crate::limits::ROWS_READ_BYTES_MAX), but return at least one
///   row if there is one. A caller that pages asks until a page is empty.
#[async_trait]
pub trait Store: StoreTables {
    /// The number of groups of shards whose commits do not wait for each other.
    fn lanes(&self) -> usize {
        1
    }

    /// How many batches of one lane may be committed at the same time in a cluster. They have no shard in common.
    fn commits_per_lane(&self) -> usize {
        1
    }

    /// Stores a batch, except the writes and shard writes under the fences that it returns.
    async fn commit(
        &self,
        batch: &[EntityWrite],
        shard_writes: &[ShardWrite],
    ) -> Result<Vec<Fence>, StoreError>;

    /// Stores a snapshot that is too large for a commit, without delaying commits. Its events are
    /// durable. The snapshots before it stay until it is complete. It is dropped if its event has been purged.
    async fn put_snapshot(&self, address: &Address, snapshot: &Snapshot) -> Result<(), StoreError>;

    /// As `commit`, for copies: an entity that the store does not have may begin at any number, if
    /// its first write allows to forget all events before it ([`EntityWrite::is_beginning`]).
    async fn import(&self, batch: &[EntityWrite]) -> Result<Vec<Fence>, StoreError>;

    /// Ends background work and closes files. Later calls fail.
    async fn close(&self);
}

/// Everything that a store does besides committing batches.
pub trait StoreTables:
    ShardStore
    + EntityStore
    + AtomicStore
    + ReceiptStore
    + ClockStore
    + OutboxStore
    + TimerStore
    + FeedStore
    + ViewStore
    + RetentionStore
    + UsageStore
    + CatalogueStore
    + SecretStore
    + WorkflowStore
    + Send
    + Sync
    + 'static
{
}
