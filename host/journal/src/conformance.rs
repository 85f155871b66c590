//! The conformance suite of the store's contract. Every store runs all of it.
//!
//! SQLite runs it four times. The suite calls [`Fixture::settle`] between writing and reading,
//! which then does nothing, packs all events, closes and reopens the store, or opens it as a crash
//! would leave it.

pub(super) mod atomic;
mod catalogue;
mod effects;
mod events;
mod feed;
mod forget;
mod model;
mod receipts;
mod retention;
mod secrets;
mod timers;
mod views;
pub(super) mod workflows;

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use tempfile::TempDir;

use crate::error::OpenError;
use crate::error::StoreError;
use crate::memory::MemoryStore;
use crate::postgres::PgStore;
use crate::postgres::tests::open as open_postgres;
use crate::sqlite::tests::functions::number;
use crate::sqlite::{SqliteOptions, SqliteStore};
use crate::store::{
    EntityFilter, EntityWrite, Fence, Receipt, ShardChange, ShardWrite, Snapshot, Store,
    StoredEvent,
};
use stead_common::testing::PATIENCE;
use stead_common::{Address, Epoch, Message, Seq, Shard, clock};

/// Later than the clock of any store, so that nothing expires.
const FUTURE_MS: u64 = 1 << 42;

/// Options with which a few events fill many slices and segments.
pub(super) fn tiny() -> SqliteOptions {
    SqliteOptions {
        tail_rows_max: usize::MAX,
        tail_bytes_max: 512,
        segment_bytes_max: 256,
        segment_merge_bytes_max: 128,
        pack_slice_bytes: 300,
        pack_slice_entities: 2,
        message_types_max: 1_000,
        new_receipts_max: usize::MAX,
        receipts_moved_at_once: 32,
    }
}

/// A copy of a directory as a crash would leave it. Nothing may write to it meanwhile.
pub(super) fn copy(from: &Path) -> TempDir {
    let to = tempfile::tempdir().unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        if entry.path().is_dir() {
            continue;
        }
        std::fs::copy(entry.path(), to.path().join(entry.file_name())).unwrap();
    }
    to
}

pub(super) fn event(text: impl Into<String>) -> Message {
    Message::new("test.Event", Bytes::from(text.into()))
}

pub(super) fn write(id: &str, after: u64, count: usize) -> EntityWrite {
    let fence = Fence { shard: Shard(0), epoch: Epoch(1) };
    let at_ms = 1_700_000_000_000 + after;
    EntityWrite {
        events: (0..count).map(|n| event(format!("{id} {}", after + 1 + n as u64))).collect(),
        ..EntityWrite::new(Address::new("carts", id), fence, Seq(after), at_ms)
    }
}

const FENCE: Fence = Fence { shard: Shard(0), epoch: Epoch(1) };

fn shard_write(change: ShardChange) -> ShardWrite {
    ShardWrite { fence: FENCE, change }
}

trait Fixture {
    async fn new() -> Self;
    fn store(&self) -> &dyn Store;
    async fn settle(&mut self);
    /// The number of events with an offset in the feed, after a sweep.
    async fn places(&self) -> i64;

    async fn commit(&mut self, batch: &[EntityWrite]) {
        self.commit_with(batch, &[]).await;
    }

    async fn shard_writes(&mut self, tasks: impl IntoIterator<Item = ShardChange>) {
        let shard_writes: Vec<ShardWrite> = tasks.into_iter().map(shard_write).collect();
        self.commit_with(&[], &shard_writes).await;
    }

    async fn commit_with(&mut self, batch: &[EntityWrite], shard_writes: &[ShardWrite]) {
        assert_eq!(self.store().commit(batch, shard_writes).await.unwrap(), []);
        self.settle().await;
    }
}

#[derive(Default)]
struct Memory(MemoryStore);

impl Fixture for Memory {
    async fn new() -> Self {
        Self::default()
    }

    fn store(&self) -> &dyn Store {
        &self.0
    }

    async fn settle(&mut self) {}

    async fn places(&self) -> i64 {
        let shard = Shard(0);
        self.store().feed(shard, 1, usize::MAX >> 1, usize::MAX >> 1).await.unwrap().entries.len()
            as i64
    }
}

#[derive(Clone, Copy, Debug)]
enum Settle {
    Stay,
    Pack,
    Reopen,
    Crash,
}

struct Sqlite {
    store: SqliteStore,
    dir: TempDir,
}

impl Sqlite {
    async fn open() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let store = SqliteStore::open_with(dir.path(), tiny()).await.unwrap();
        Self { store, dir }
    }

    async fn settle(&mut self, how: Settle) {
        match how {
            Settle::Stay => {}
            Settle::Pack => self.store.pack_now().await,
            Settle::Reopen => {
                self.store.close().await;
                self.store = open(self.dir.path()).await;
            }
            Settle::Crash => {
                let dir = copy(self.dir.path());
                self.store = SqliteStore::open_with(dir.path(), tiny()).await.unwrap();
                self.dir = dir;
            }
        }
    }
}

/// Opens a store that was closed. If another test is starting a process, that process may hold a
/// copy of the lock for a moment.
pub(super) async fn open(dir: &Path) -> SqliteStore {
    let deadline = clock::now() + PATIENCE;
    loop {
        match SqliteStore::open_with(dir, tiny()).await {
            Err(OpenError::InUse { .. }) if clock::now() < deadline => {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            opened => return opened.unwrap(),
        }
    }
}

macro_rules! sqlite_fixture {
    ($name:ident, $settle:expr) => {
        struct $name(Sqlite);

        impl Fixture for $name {
            async fn new() -> Self {
                Self(Sqlite::open().await)
            }

            fn store(&self) -> &dyn Store {
                &self.0.store
            }

            async fn settle(&mut self) {
                self.0.settle($settle).await;
            }

            async fn places(&self) -> i64 {
                self.0.store.pack_now().await;
                let places = "SELECT (SELECT count(*) FROM feed) + count(*) FROM journal";
                number(&self.0.store, places).await
            }
        }
    };
}

sqlite_fixture!(Unpacked, Settle::Stay);
sqlite_fixture!(Packed, Settle::Pack);
sqlite_fixture!(Reopened, Settle::Reopen);
sqlite_fixture!(Crashed, Settle::Crash);

/// A cluster with one shard, which this store owns.
struct Postgres(PgStore);

impl Fixture for Postgres {
    async fn new() -> Self {
        Self(open_postgres(1).await.store)
    }

    fn store(&self) -> &dyn Store {
        &self.0
    }

    async fn settle(&mut self) {}

    async fn places(&self) -> i64 {
        let mut connection = self.0.connection().await.unwrap();
        let places = sqlx::query_scalar("SELECT count(*) FROM journal");
        places.fetch_one(&mut connection).await.unwrap()
    }
}

macro_rules! conformance {
    ($($from:ident { $($test:ident)* })*) => {
        conformance!(@ memory Memory $($from { $($test)* })*);
        conformance!(@ sqlite Unpacked $($from { $($test)* })*);
        conformance!(@ sqlite_packed Packed $($from { $($test)* })*);
        conformance!(@ sqlite_reopened Reopened $($from { $($test)* })*);
        conformance!(@ sqlite_crashed Crashed $($from { $($test)* })*);
        conformance!(@ postgres Postgres $($from { $($test)* })*);
    };
    (@ $module:ident $fixture:ident $($from:ident { $($test:ident)* })*) => {
        mod $module {
            use super::Fixture as _;
            $($(
                #[tokio::test]
                async fn $test() {
                    super::$from::$test(super::$fixture::new().await).await;
                }
            )*)*
        }
    };
}

conformance! {
    events {
        reads_the_first_events_of_several_entities
        numbers_events_in_the_order_of_their_writes
        keeps_time_type_and_bytes_of_every_event
        refuses_a_batch_with_a_conflict_as_a_whole
        pages_events_by_count_and_by_bytes
        reads_entities_with_many_and_large_events
        finds_the_newest_snapshot_up_to_a_number
        keeps_a_large_snapshot_beside_others
        keeps_receipts_until_they_expire
        tells_all_keys_of_an_entity_or_none
        activations_that_come_together_read_what_single_reads_do
        lists_entities_in_order_and_in_pages
        stores_ids_verbatim
        knows_nothing_of_an_unknown_entity
        fails_when_closed
    }
    atomic {
        stores_all_that_the_participants_of_a_home_write
        refuses_a_home_whose_participant_has_changed
        an_atomic_command_no_longer_names_what_is_purged
    }
    catalogue {
        keeps_modules_by_digest
        keeps_revisions_in_order
    }
    receipts {
        keeps_the_newest_record_of_the_clock
        keeps_the_owner_of_a_receipt_until_an_erasure
        forgets_expired_receipts_unless_they_are_held
    }
    workflows {
        lists_workflows_by_state_start_and_step
        keeps_the_newest_row_of_a_workflow_until_its_deletion
    }
    secrets {
        keeps_secrets_by_name
        reseals_a_secret_unless_it_was_changed
    }
    effects {
        keeps_effects_in_order_with_their_calls
        keeps_effects_of_commands_without_events
        stores_neither_effects_nor_timers_of_a_batch_with_a_conflict
        forgets_effects_that_are_done
        forgets_an_effect_with_the_write_that_has_its_result
        delays_effects_gives_them_up_and_retries_them
        applies_the_shard_writes_of_a_batch_in_order
        ends_a_page_of_effects_at_its_bytes
        finds_changes_and_erases_the_effects_about_an_entity
    }
    timers {
        finds_timers_that_are_due_earliest_first
        sets_a_timer_again_and_cancels_it
        puts_a_timer_off_unless_it_was_set_again
        keeps_everything_of_a_timer
        finds_timers_that_are_put_off
        reads_connections_apart_from_timers
        lists_timers_of_all_entities_in_order
    }
    retention {
        sets_postpones_and_ends_tasks
        a_backlog_of_purges_leaves_room_for_expiries
        reads_the_first_tasks_of_many_entities
        ends_the_timers_from_before_a_write
        lists_an_entity_as_deleted_until_it_is_written_again
        keeps_the_state_of_trimmed_events_until_a_later_purge
        blanks_receipts_and_says_what_remains
        purges_and_removes_nothing_else
    }
    forget {
        starts_with_the_first_event_that_is_kept
        keeps_the_newest_event_whatever_is_forgotten
        checks_numbers_as_if_nothing_were_forgotten
        forgets_in_the_batch_that_stores
        begins_a_copy_at_the_first_event_that_is_kept
        keeps_no_places_in_the_feed_for_what_is_forgotten
    }
    feed {
        feeds_the_events_of_one_journal_in_pages_of_any_size
        feeds_events_of_every_journal_in_the_order_of_their_commits
        names_the_entities_that_wrote_last
        pages_the_feed_by_count_and_by_bytes
        reads_several_pages_within_one_number_of_bytes
        leaves_forgotten_events_out_of_the_feed
        moves_a_group_from_the_place_where_it_is
        refuses_a_batch_with_a_step_from_elsewhere_as_a_whole
        keeps_laggards_until_they_have_caught_up
        forgets_a_group
    }
    views {
        keeps_and_lists_rows_by_key
        gives_all_old_rows_with_the_progress_of_their_group
        deletes_a_view_and_no_other
        swaps_a_row_only_if_it_is_as_expected
    }
}

async fn all_events(store: &dyn Store, address: &Address) -> Vec<StoredEvent> {
    let mut events: Vec<StoredEvent> = Vec::new();
    loop {
        let from = events.last().map_or(Seq(1), |last| last.seq.plus(1));
        let page = store.events(address, from, 7, 200).await.unwrap();
        events.extend(page.events);
        if !page.more {
            return events;
        }
    }
}

fn numbers(events: &[StoredEvent]) -> Vec<u64> {
    events.iter().map(|event| event.seq.0).collect()
}
