//! Removes an entity from every place that the host controls.
//!
//! The tombstone is stored with a task. While that exists the entity is not loaded, so everything
//! under its address is from before, and each step can be repeated after a crash.
//!
//! SQLite overwrites what it deletes, and a checkpoint clears the copies of rows that it has moved (`sqlite/gaps.rs` of
//! `stead-journal`). So once an erasure has emptied the write-ahead log, no file has the data.

use prost::Message as _;

use crate::entity::runner::ended_timers::EndedTimers;
use crate::entity::store_errors::{unconfirmed, unreadable};
use crate::groups::{self, JournalGroup};
use crate::reader::GroupStores;
use crate::replicated::Knowledge;
use crate::request::CallError;
use crate::retention::outcome::{RetentionNode, fence_of};
use crate::retention::purge::row_deletion;
use crate::retention::readers::{JournalReaders, feed_of};
use crate::retention::{beyond_reach, effects, late_forks, log, messages, unread};
use stead_common::account::{self, DropReason, DroppedWork, OwedWork};
use stead_common::log::OPERATOR;
use stead_common::{Address, Fence, Seq, Status};
use stead_journal::{
    Journal, LifeId, OutboxRow, RetentionTask, ShardChange, ShardWrite, StoreError, TaskAgain,
    TaskKind, TaskOutcome, ViewNotice,
};
use stead_registry::Kind;
use stead_registry::kind::ending::{self, TaskDetail};
use stead_registry::kind::lives::Lives;
use stead_registry::kind::workflow;
use stead_tables::{TableError, ViewTable};

/// What an erasure has removed.
#[derive(Clone, Debug, Default)]
pub struct Erased {
    pub events: u64,
    pub snapshots: u64,
    pub receipts: u64,
    pub effects: u64,
    pub dead_letters: u64,
    pub timers: u64,
    pub view_rows: u64,
    pub output_entries: u64,
    /// Where its data may still be, as sentences.
    pub beyond_reach: Vec<String>,
}

/// An operator's erasure.
pub async fn run(node: &RetentionNode, address: &Address) -> Result<Erased, CallError> {
    let (journal, endings) = (&node.journal, node.entities.endings());
    endings.check_erasable().await?;
    let _claim = endings.claim(address).await;
    // Views that keep up delete their rows as soon as they read the tombstone.
    let views = views_of(journal, Some(node), address).await.map_err(unreadable)?;
    let (mut view_rows, mut timers) = (0, 0);
    for view in views.iter().filter(|it| it.journal.is_some() && it.table.is_none()) {
        view_rows += u64::from(has_row(journal, view, address).await);
    }
    if views.iter().any(|it| it.table.is_some()) {
        // A database that is away keeps the erasure from ending, but not from beginning.
        view_rows += node.stores().database.count_rows(address).await.unwrap_or(0);
    }
    let newest =
        journal.events(address, Seq(1), 1, 0).await.ok().and_then(|mut it| it.events.pop());
    let service = node.registry.live().by_journal(&address.journal).cloned();
    let service = service.filter(|it| it.kind == Kind::Replicated);
    if service.is_some() || newest.is_some_and(|it| Knowledge::of_event(&it.event).is_ok()) {
        node.replicated.erase(address, service.is_none_or(|it| it.is_durable())).await?;
        let seq = journal.load(address, None).await.map_err(unreadable)?.seq;
        journal.add_tasks(&[(address.clone(), ending::erasure(seq))]).await.map_err(unreadable)?;
    } else {
        let held = node.entities.hold(address).await?;
        let mut write = held.next_write().await?;
        ending::complete_erasure(&mut write);
        EndedTimers::read(journal, &mut write).await?;
        timers = u64::from(write.dropped_timers);
        if journal.workflow(address).await.is_ok_and(|row| row.is_some()) {
            // The timers of a workflow are its waits, such as the backoff of a step that is counted itself.
            write.dropped_timers = 0;
        }
        // Damaged events must not keep a workflow from being erased.
        let undone = workflow::undone_by_erasure(journal, address).await.unwrap_or_default();
        held.store(write).await?;
        undone.note(journal.metrics(), address.journal.as_str());
    }
    tracing::warn!(target: OPERATOR, %address, "an operator erased an entity");
    match finish_here(node, address).await {
        Ok(erased) => Ok(Erased { timers, view_rows, ..erased }),
        Err(error) => Err(Status::unavailable(format!(
            "{address} is deleted, and its erasure goes on by itself, but is not finished: {}. Repeat it to be sure",
            error.into_status().message
        ))
        .into()),
    }
}

/// Finishes the erasure of an entity whose history the caller has claimed, if one is unfinished.
pub async fn finish_here(node: &RetentionNode, address: &Address) -> Result<Erased, CallError> {
    let erasure = Erasing { stores: node.stores(), node: Some(node) };
    let erased = erasure.finish(address).await?;
    match late_forks::begin_requested(node, address).await? {
        true => erasure.finish(address).await,
        false => Ok(erased),
    }
}

pub struct Erasing<'a> {
    pub stores: &'a GroupStores,
    /// None if no node runs on the store. The task then stays, for what only a node knows.
    pub node: Option<&'a RetentionNode>,
}

impl Erasing<'_> {
    pub async fn finish(&self, address: &Address) -> Result<Erased, CallError> {
        let journal = &self.stores.journal;
        let fence = fence_of(journal, address).ok_or(CallError::NotHere)?;
        let mut tasks = journal.tasks_of(address).await.map_err(unreadable)?;
        let lives = Lives::of(&tasks);
        // An earlier erasure may have ordered that of a copy elsewhere.
        let kept: Vec<_> =
            tasks.iter().flat_map(|it| TaskDetail::of(&it.detail).kept_effects).collect();
        tasks.retain(|task| task.key.kind == TaskKind::Erase && !late_forks::is_request(task));
        let mut erased = Erased::default();
        let Some(task) = tasks.last() else { return Ok(erased) };
        let mut detail = TaskDetail::of(&task.detail);
        let began_ms = latest_beginning(journal, task, &lives).await.map_err(unreadable)?;
        if began_ms > detail.began_ms {
            detail.began_ms = began_ms;
            let again =
                Some(TaskAgain { detail: detail.encode_to_vec().into(), ..TaskAgain::default() });
            journal
                .end_tasks(&[TaskOutcome { task: task.clone(), again }])
                .await
                .map_err(unreadable)?;
        }
        let is_kept = |row: &OutboxRow| kept.iter().any(|kept| *kept == row.id.0);
        (erased.effects, erased.dead_letters) =
            effects::drop_oldest(journal, self.node, (address, fence), kept.len(), is_kept).await?;
        let unread = self.note_consumers(task, &mut erased).await.map_err(unreadable)?;
        self.purge(address, fence, task.key.seq, &mut erased).await?;
        for (group, count) in unread {
            let dropped = DroppedWork {
                work: OwedWork::Event,
                reason: DropReason::Erasure,
                count,
                owner: &group,
            };
            account::note_dropped(journal.metrics(), dropped);
        }
        erased.dead_letters +=
            messages::drop_dead_letters(journal, address).await.map_err(unreadable)?;
        self.drop_effects_of_actions(task, &mut erased).await?;
        erased.receipts = journal
            .blank_receipts(address, &detail.kept_receipt, u64::MAX)
            .await
            .map_err(unreadable)?;
        self.delete_rows(address, fence, &mut erased).await?;
        if let Some(node) = self.node {
            erased.beyond_reach.extend(late_forks::request(node, address).await?);
        }
        // Not earlier: the erasure of its own source waits for this.
        journal.forget_forks(std::slice::from_ref(address)).await.map_err(unreadable)?;
        let Some(node) = self.node else { return Ok(erased) };

        erased.output_entries = node.entities.forget_erased(address, u64::MAX);
        erased.beyond_reach.extend(journal.overwrite_deleted().await.map_err(unreadable)?);
        if !detail.is_logged {
            let origin =
                journal.origins(std::slice::from_ref(address)).await.map_err(unreadable)?.pop();
            let life = LifeId { origin: origin.unwrap_or_default(), began_ms: detail.began_ms };
            let entry = log::add(journal, address, life).await?;
            node.log_file.add(journal, vec![entry]).await?;
            node.entities.endings().log.note(&entry).await;
        }
        // Until the log had the entry, a subscription could store another dead letter.
        let late = messages::drop_dead_letters(journal, address).await.map_err(unreadable)?;
        if late > 0 {
            erased.dead_letters += late;
            journal.overwrite_deleted().await.map_err(unreadable)?;
        }
        erased.beyond_reach.extend(beyond_reach::claims_of_connections(&node.registry.live()));
        node.reach_warnings.write(&node.registry, &address.journal, &erased.beyond_reach);
        let done: Vec<_> =
            tasks.into_iter().map(|task| TaskOutcome { task, again: None }).collect();
        journal.end_tasks(&done).await.map_err(unreadable)?;
        node.count("erased", 1);
        Ok(erased)
    }

    async fn change(&self, fence: Fence, change: ShardChange) -> Result<(), CallError> {
        self.stores
            .journal
            .shard_write(ShardWrite { fence, change })
            .wait()
            .await
            .map_err(unconfirmed)
    }

    /// After the purge, no consumer can read the entity's events any more.
    async fn drop_effects_of_actions(
        &self,
        task: &RetentionTask,
        erased: &mut Erased,
    ) -> Result<(), CallError> {
        let (journal, address) = (&self.stores.journal, &task.address);
        let detail = TaskDetail::of(&task.detail);
        self.node.iter().for_each(|node| node.entities.note_erasure(address, &detail.request_id));
        // Later calls are for the id's next life. A replicated entity has none, and may lack a tombstone.
        let erased_ms = match journal.events(address, task.key.seq.max(Seq(1)), 1, 0).await {
            Ok(page) => page.events.first().map_or(u64::MAX, |it| it.at_ms),
            Err(StoreError::Corrupt { .. } | StoreError::Purged { .. }) => u64::MAX,
            Err(error) => return Err(unreadable(error).into()),
        };
        let until = (u64::MAX, erased_ms);
        let found = effects::drop_of_actions(journal, self.node, address, until, &detail).await?;
        erased.effects += found.dropped_effects;
        erased.dead_letters += found.dropped_dead_letters;
        erased.beyond_reach.extend(found.beyond_reach());
        Ok(())
    }

    /// Returns each consumer group with the number of events that it will miss. A view misses nothing, because its row goes.
    async fn note_consumers(
        &self,
        task: &RetentionTask,
        erased: &mut Erased,
    ) -> Result<Vec<(String, u64)>, StoreError> {
        let Some(node) = self.node else { return Ok(Vec::new()) };
        let readers = JournalReaders::read(self.stores, &node.registry.live(), [task]).await?;
        let consumers = readers.groups(&task.address).filter(|group| !group.is_view);
        erased.beyond_reach.extend(consumers.map(|group| {
            format!(
                "the consumer group {} may have copied events; it gets none that it had not read, and stead.Deleted if it \
                 has a method for that",
                group.name
            )
        }));
        let mut missed = Vec::new();
        for progress in readers.of(&task.address) {
            if progress.group.is_view {
                continue;
            }
            match unread::count(&self.stores.journal, progress, task).await {
                Ok(count) => missed.push((progress.group.name.to_string(), count)),
                // Damaged events must not keep the entity from being erased.
                Err(StoreError::Corrupt { .. } | StoreError::Purged { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(missed)
    }

    async fn purge(
        &self,
        address: &Address,
        fence: Fence,
        tombstone: Seq,
        erased: &mut Erased,
    ) -> Result<(), CallError> {
        // Damaged events must go too.
        let oldest = self
            .stores
            .journal
            .events(address, Seq(1), 1, 0)
            .await
            .ok()
            .and_then(|mut it| it.events.pop());
        erased.events = oldest.map_or(0, |oldest| tombstone.0.saturating_sub(oldest.seq.0));
        if tombstone > Seq(1) {
            let address = address.clone();
            self.change(fence, ShardChange::Forget { address, before: tombstone, state: None })
                .await?;
        }
        erased.snapshots =
            self.stores.journal.purge(std::slice::from_ref(address)).await.map_err(unreadable)?;
        Ok(())
    }

    /// After the purge, no step of a view can read the entity's events. Those that have read them fail.
    async fn delete_rows(
        &self,
        address: &Address,
        fence: Fence,
        erased: &mut Erased,
    ) -> Result<(), CallError> {
        let journal = &self.stores.journal;
        let views = views_of(journal, self.node, address).await.map_err(unreadable)?;
        for view @ JournalGroup { name, .. } in &views {
            if view.journal.is_none() && has_row(journal, view, address).await {
                erased.beyond_reach.push(format!(
                    "the view {name} has a row with this id, but is not deployed and its journal is not known; `stead \
                     consumers delete` removes it"
                ));
            }
        }
        if let Some(write) =
            row_deletion(journal, views.iter().filter(|it| it.journal.is_some()), address, fence)
        {
            self.change(write.fence, write.change).await?;
        }
        let tables: Vec<_> =
            views.iter().filter_map(|it| Some((it.table.as_deref()?, it.is_live))).collect();
        if !tables.is_empty() {
            let database = &self.stores.database;
            let is_awaited = |table: &ViewTable| {
                tables.iter().any(|(it, is_live)| it.id == table.id && *is_live)
            };
            let unerased = |error: TableError| Status::unavailable(error.to_string());
            database
                .erase(address, feed_of(journal, address), is_awaited)
                .await
                .map_err(unerased)?;
            for (table, _) in &tables {
                let notice = ViewNotice { has_unlisted_rows: true, ..ViewNotice::default() };
                journal.view_watchers().announce(&table.group, notice);
            }
            erased.beyond_reach.extend(database.overwrite_deleted().await.map_err(unerased)?);
        }
        Ok(())
    }
}

/// The latest time among the first events of the id's later lives. A clock may have been set back between them.
async fn latest_beginning(
    journal: &Journal,
    erasure: &RetentionTask,
    lives: &Lives,
) -> Result<u64, StoreError> {
    let mut latest_ms = 0;
    for life in lives.later_ones() {
        if life < erasure.key.seq {
            let first = log::first_after(journal, &erasure.address, life).await?;
            latest_ms = latest_ms.max(first.map_or(0, |it| it.at_ms));
        }
    }
    Ok(latest_ms)
}

/// Those of the entity's journal, and those whose journal is not known.
async fn views_of(
    journal: &Journal,
    node: Option<&RetentionNode>,
    address: &Address,
) -> Result<Vec<JournalGroup>, StoreError> {
    let live = node.map(|node| node.registry.live());
    let mut views = groups::all_groups(journal, live.as_deref()).await?;
    views.retain(|it| it.is_view && it.journal.as_ref().is_none_or(|of| *of == address.journal));
    Ok(views)
}

/// A row that is damaged is there too.
async fn has_row(journal: &Journal, view: &JournalGroup, address: &Address) -> bool {
    !matches!(journal.view_row(&view.name, address.id.as_str()).await, Ok(None))
}
