//! Keeps the rows of each view in step with its definition.
//!
//! New rows are built beside the old ones, which their own module keeps current and which are served until every entity is
//! in the new ones. Then the old rows are deleted. Each step is a change of the view's record.

mod losses;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures_util::FutureExt;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use crate::limits;
use crate::reader::shard_position::{by_shard, is_recovered};
use crate::reader::stores::GroupStores;
use crate::reader::subscription::{OtherCode, Subscription, view_of};
use crate::upgrade::from_ca77ce74;
use crate::view::catching_up::CatchingUp;
use crate::view::comparison::WantedComparison;
use crate::view::projection::is_delayed;
use crate::view::record::{RowSet, StoredRecord, ViewRecord};
use crate::view::served::{CodeVerdict, ServedView, ServedViews, WaitingReason};
use crate::view::table_upkeep::{self, TableStates, TableUpkeep, ViewUpkeep};
use stead_common::Shard;
use stead_common::clock::{self, Instant};
use stead_journal::{NodeLevel, StoreError, VIEW_RECORDS, ViewNotice};
use stead_registry::{Kind, Live, Registry, Service};
use stead_tables::TableState;

/// The groups of each live view, by its service.
pub type ViewGroups = HashMap<String, Vec<Subscription>>;

pub struct Rebuild {
    pub registry: Registry,
    pub stores: GroupStores,
    pub served: Arc<ServedViews>,
    pub groups: watch::Sender<ViewGroups>,
    /// For the audit.
    pub comparisons: watch::Sender<Option<Vec<WantedComparison>>>,
}

/// What this node remembers of a view.
#[derive(Default)]
struct ViewProgress {
    building: Option<CatchingUp>,
    /// Why rows are not served, complete or deleted, by their group.
    waiting: HashMap<String, WaitingReason>,
    /// The id of the last served table that was compared with the journal.
    checked_table: u64,
    /// By their ids.
    tables: HashMap<u64, TableUpkeep>,
    /// When the rebuild began, or the log said last what it waits for.
    told_at: Option<Instant>,
    /// When the node saw that a group was retired.
    retired: HashMap<String, Instant>,
    comparison: Option<WantedComparison>,
    deletion: Option<(String, AbortOnDropHandle<Result<(), StoreError>>)>,
    /// Of each group whose deletion has failed, why and when.
    undeleted: HashMap<String, (String, Instant)>,
}

impl Rebuild {
    pub async fn run(self) {
        let mut progress: HashMap<String, ViewProgress> = HashMap::new();
        let (mut has_adopted, mut sweep) = (false, None::<AbortOnDropHandle<()>>);
        let mut revisions = self.registry.watch();
        let mut pause = limits::VIEW_FIRST_LOOK_AFTER;
        let records = self.stores.journal.view_watchers().view(VIEW_RECORDS);
        let mut changed_records = records.steps();
        loop {
            changed_records.mark_unchanged();
            let live = self.registry.live();
            let is_live =
                |name: &str| live.services.get(name).is_some_and(|it| it.view().is_some());
            progress.retain(|name, _| is_live(name));
            self.groups.send_modify(|groups| groups.retain(|name, _| is_live(name)));
            self.served.retain(is_live);
            let (mut is_busy, mut has_failed) = (false, false);
            for service in live.services.values().filter(|service| service.view().is_some()) {
                let progress = progress.entry(service.name.to_string()).or_default();
                is_busy |= self.step(service, &live, progress).await.unwrap_or_else(|error| {
                    tracing::warn!(%error, "cannot read yet which rows of views to serve");
                    has_failed = true;
                    true
                });
            }
            drop(live);
            // With a part of the views, the audit would forget its place in the others.
            if !has_failed || self.comparisons.borrow().is_some() {
                let wanted =
                    Some(progress.values().filter_map(|view| view.comparison.clone()).collect());
                self.comparisons
                    .send_if_modified(|before| std::mem::replace(before, wanted) != *before);
            }
            if !progress.is_empty() {
                self.look_for_older_nodes().await;
            }
            *self.served.waiting_reasons.lock() =
                progress.values().flat_map(|view| view.waiting.clone()).collect();
            has_adopted = has_adopted
                || from_ca77ce74::adopt_undeployed(&self.registry, &self.stores.journal)
                    .await
                    .is_ok();
            if !is_busy && self.is_leader() && sweep.as_ref().is_none_or(|it| it.is_finished()) {
                let swept = table_upkeep::sweep(self.stores.clone()).map(|swept| {
                    _ = swept.inspect_err(
                        |error| tracing::warn!(%error, "cannot delete unused rows of views yet"),
                    );
                });
                sweep = Some(AbortOnDropHandle::new(stead_common::spawn(swept)));
            }
            // A small view is built in a moment.
            pause = (pause * 2).min(limits::VIEW_BUILDING_LOOK_EVERY);
            tokio::select! {
                changed = revisions.changed() => match changed {
                    Ok(()) => pause = limits::VIEW_FIRST_LOOK_AFTER,
                    Err(_) => return,
                },
                () = self.served.look_again.notified(), if !has_failed => {}
                _ = changed_records.changed(), if !has_failed => pause = limits::VIEW_FIRST_LOOK_AFTER,
                () = tokio::time::sleep(if is_busy { pause } else { limits::VIEW_LOOK_EVERY }) => {}
            }
        }
    }

    /// Returns whether rows are being built, or have to be deleted.
    async fn step(
        &self,
        service: &Arc<Service>,
        live: &Arc<Live>,
        progress: &mut ViewProgress,
    ) -> Result<bool, StoreError> {
        let Some(view) = service.view() else { return Ok(false) };
        let (name, module, definition) =
            (service.name.as_str(), service.module.digest, &*view.definition);
        let mut stored = StoredRecord::read(&self.stores.journal, name).await?;
        if stored.is_new() {
            let groups = from_ca77ce74::stored_groups(&self.stores.journal).await?;
            stored.record = from_ca77ce74::adopt(&groups, name, Some((definition, module)));
        }
        // First of all, or the view could wait for an entity that has come since the deploy.
        let is_empty = stored.record.served.is_none()
            && self.stores.journal.count_entities(&view.journal, 1).await? == 0;
        // After the record: a table that it calls created is among these, or lost.
        let entries = self.stores.database.tables().await?;
        let states: TableStates = entries.iter().map(|it| (it.table.id, it.state)).collect();
        // A node of 69c1b509 that was shut out may still store the record, without the fields that it does not know.
        let ViewRecord { served, building, retired, .. } = &mut stored.record;
        for rows in served.iter_mut().chain(building).chain(retired) {
            if let Some(entry) = entries.iter().find(|it| it.table.id == rows.table_id) {
                rows.layout.word_rules = entry.table.layout.word_rules;
            }
        }
        if self.marks_lost(&stored.record, &states, progress).await? {
            return Ok(true);
        }
        let before = stored.record.clone();
        let record = &mut stored.record;
        progress.waiting.clear();
        for rows in record.all() {
            progress
                .tables
                .get_mut(&rows.table_id)
                .into_iter()
                .for_each(|it| it.note_end(&rows.group));
        }
        // A node that is behind leaves the record to the others.
        if record.revision <= live.revision.0 {
            record.revision = live.revision.0;
            self.note_losses(record, view, &states, progress).await?;
            let is_full = record.all().any(|rows| rows.is_full(module));
            // Value entities forget their old states.
            let forgets = live
                .by_journal(&view.journal)
                .is_none_or(|it| it.kind == Kind::Value || it.lifetime.keep.is_some());
            if is_full {
                let can_rebuild =
                    !forgets && !self.stores.journal.has_trimmed(&view.journal).await?;
                record.make_room(module, can_rebuild);
            }
            record.follow(name, definition, module);
            if self.is_leader() && self.misses_removals(record, view, &states).await? {
                record.begin_again(name, definition, module);
            }
            progress.waiting.extend(losses::gaps(record));
            match self.has_same_rows(record) {
                Some(true) => {
                    tracing::info!(
                        service = name,
                        "a view keeps its rows, because the new code agrees"
                    );
                    record.confirm();
                }
                // Rows that are built of the remaining events would be wrong for all trimmed entities.
                Some(false) if self.stores.journal.has_trimmed(&view.journal).await? => {
                    tracing::warn!(
                        service = name,
                        "new code gives a view other rows, but its journal is trimmed; the code continues the old rows"
                    );
                    record.confirm();
                }
                Some(false) => record.rebuild(name, definition, module),
                None => {}
            }
            record.lay_out(name, (definition, &view.layout), module);
            let has_all =
                is_empty && record.building.as_ref().is_some_and(|it| it.modules.len() == 1);
            if has_all || self.is_complete(record, service, &states, progress).await? {
                record.serve_new_rows();
            }
            if let (Some(rows), Some(_)) = (&mut record.served, &record.building) {
                rows.lacks_modules |= rows.takes_stand_in(definition, module);
            }
            self.note_deletions(record, progress);
        }
        if !stored.store(&self.stores.journal, name).await? {
            return Ok(true);
        }
        let record = stored.record;
        log_changes(&before, &record);
        // The other nodes look rarely while an audit goes on.
        if before.uncompared().is_some() && record.uncompared().is_none() {
            self.stores.journal.view_watchers().announce(VIEW_RECORDS, ViewNotice::default());
        }
        let lacks_columns = record.newest().is_some_and(|rows| !rows.layout.covers(&view.layout));
        progress.comparison = record.uncompared().and_then(|rows| {
            Some(WantedComparison {
                service: name.into(),
                rows: rows.clone(),
                module: rows.digests().next_back()?,
                is_urgent: lacks_columns || record.building.is_some(),
            })
        });
        self.delete(&record, progress);
        let served = record.served.as_ref().filter(|rows| is_ready(rows, &states));
        let author = match served.filter(|rows| !rows.definition.can_be_read_as(definition)) {
            Some(rows) => self.author(service, rows).await,
            None => None,
        };
        self.served.serve(
            name,
            served.and_then(|rows| {
                ServedView::of(rows, service, author.as_deref(), has_live_methods(live, service))
            }),
        );
        self.run_groups(service, live, &record, &states).await;
        let upkeep = ViewUpkeep {
            stores: &self.stores,
            served: &self.served,
            live,
            service,
            record: &record,
        };
        let in_use = || record.served.iter().chain(&record.building);
        progress.tables.retain(|id, _| in_use().any(|rows| rows.table_id == *id));
        // No deploy announces the copy of a table of an earlier release, and every node must follow it at once.
        let mut is_busy = lacks_columns;
        for rows in in_use() {
            let (table, state) =
                (progress.tables.entry(rows.table_id).or_default(), states.get(&rows.table_id));
            is_busy |= table.step(&upkeep, rows, state.copied()).await? || !is_ready(rows, &states);
            let copied = matches!(state, Some(TableState::Filling(_)))
                .then(|| WaitingReason::Progress("its rows are being copied".to_owned()));
            let fault =
                table.problem.as_ref().map(|(reason, _)| WaitingReason::Fault(reason.clone()));
            if let Some(reason) = fault.or(copied) {
                progress.waiting.insert(rows.group.clone(), reason);
            }
        }
        Ok(is_busy || record.building.is_some() || !record.retired.is_empty())
    }

    fn is_leader(&self) -> bool {
        self.stores.journal.owned_shards().is_leader()
    }

    async fn look_for_older_nodes(&self) {
        let are_gone = &self.served.all_nodes_ask_owners;
        if !are_gone.load(Ordering::Relaxed) {
            let older = self.stores.journal.require_level(NodeLevel::UNSTORED_POSITIONS).await;
            are_gone.store(older.is_ok_and(|nodes| nodes.is_empty()), Ordering::Relaxed);
        }
    }

    /// Whether the newest module agrees with the others that wrote the rows, once that is known. Its finder repeats a
    /// verdict until the record has it.
    fn has_same_rows(&self, record: &ViewRecord) -> Option<bool> {
        let mut verdicts = self.served.verdicts.lock();
        let verdict = verdicts.remove(&record.newest()?.table_id);
        record.all().for_each(|rows| _ = verdicts.remove(&rows.table_id));
        let rows = record.uncompared()?;
        match verdict? {
            CodeVerdict::Agrees(id) => (id == rows.comparison_id()).then_some(true),
            CodeVerdict::Differs(module) => {
                (rows.digests().next_back() == Some(module)).then_some(false)
            }
        }
    }

    /// Whether every entity is in the rows that are being built.
    async fn is_complete(
        &self,
        record: &ViewRecord,
        service: &Service,
        states: &TableStates,
        progress: &mut ViewProgress,
    ) -> Result<bool, StoreError> {
        let before = progress.building.take();
        let Some(rows) = &record.building else {
            progress.told_at.take_if(|_| progress.waiting.is_empty());
            return Ok(false);
        };
        let has_indexes = progress
            .tables
            .get(&rows.table_id)
            .is_some_and(|it| it.has_tried(service.module.digest));
        let Some(table) = rows.table().filter(|_| has_indexes && is_ready(rows, states)) else {
            return Ok(false);
        };
        let (journal, group) = (&self.stores.journal, &rows.group);
        let is_compared = rows.modules.len() != 1;
        let old = record.served.as_ref().and_then(RowSet::table);
        let served = match &old {
            Some(old) => Some(by_shard(self.stores.positions(&old.group, Some(old)).await?)),
            None => None,
        };
        let positions = by_shard(self.stores.positions(group, Some(&table)).await?);
        let (ends, now) = (journal.feed_ends().await?, clock::now());
        let before = before.filter(|it| it.group == *group);
        let building =
            before.unwrap_or_else(|| CatchingUp::new(group.clone(), now, &ends, &positions));
        let unread =
            progress.building.insert(building).check(now, &ends, &positions, served.as_ref());
        let shards: Vec<Shard> = ends.iter().map(|end| end.shard).collect();
        let laggards = self.stores.database.laggards(&table, &shards, limits::LAGGARDS_MAX).await?;
        // An entity that is blocked at the same event of the served rows loses nothing by their copy.
        let source = old.filter(|old| old.group == rows.copy_of && !laggards.is_empty());
        let blocked = match source {
            Some(old) => self.stores.database.laggards(&old, &shards, limits::LAGGARDS_MAX).await?,
            None => Vec::new(),
        };
        let blocked: HashMap<_, _> = blocked
            .iter()
            .filter(|it| !is_recovered(it))
            .map(|it| (&it.address, it.next))
            .collect();
        let behind = laggards
            .iter()
            .filter(|it| !is_recovered(it) && blocked.get(&it.address) != Some(&it.next))
            .min_by_key(|laggard| is_delayed(laggard));
        let reason = if let Some(laggard) = behind.filter(|laggard| !is_delayed(laggard)) {
            let (id, seq) = (&laggard.address.id, laggard.next);
            format!("it has not got past event {seq} of {id}; deploy a fix, or skip the event")
        } else if let Some(unread) = unread {
            unread
        } else if is_compared {
            "its new code is being compared with the code that began the rows".to_owned()
        } else if behind.is_some() || laggards.len() >= limits::LAGGARDS_MAX {
            // Recovered laggards come first, so a full page of them proves nothing.
            "entities that lagged behind are catching up".to_owned()
        } else {
            return Ok(true);
        };
        if progress.told_at.get_or_insert(now).elapsed() >= limits::VIEW_LOOK_EVERY {
            tracing::warn!(group, reason, "the new rows of a view are not served yet");
            progress.told_at = Some(now);
        }
        progress.waiting.insert(group.clone(), WaitingReason::Progress(reason));
        Ok(false)
    }

    /// Marks rows that have been retired for long enough, so that no rollback takes them, and forgets deleted ones.
    fn note_deletions(&self, record: &mut ViewRecord, progress: &mut ViewProgress) {
        if let Some((group, task)) = progress.deletion.take_if(|(_, task)| task.is_finished()) {
            match task.now_or_never() {
                Some(Ok(Ok(()))) => record.retired.retain(|rows| rows.group != group),
                Some(Ok(Err(error))) => {
                    tracing::warn!(group, %error, "cannot delete the old rows of a view yet");
                    progress
                        .undeleted
                        .insert(group, (format!("it cannot be deleted: {error}"), clock::now()));
                }
                _ => {}
            }
        }
        progress.undeleted.retain(|group, _| record.retired.iter().any(|it| it.group == *group));
        for (group, (reason, _)) in &progress.undeleted {
            progress.waiting.insert(group.clone(), WaitingReason::Fault(reason.clone()));
        }
        progress.retired.retain(|group, _| record.retired.iter().any(|it| it.group == *group));
        for rows in &mut record.retired {
            progress.retired.entry(rows.group.clone()).or_insert_with(clock::now);
            if is_due(rows, progress) && self.is_leader() {
                rows.modules.clear();
            }
        }
    }

    fn delete(&self, record: &ViewRecord, progress: &mut ViewProgress) {
        let has_rested = |it: &RowSet| {
            progress
                .undeleted
                .get(&it.group)
                .is_none_or(|(_, at)| at.elapsed() >= limits::VIEW_LOOK_EVERY)
        };
        let due = record
            .retired
            .iter()
            .find(|it| it.modules.is_empty() && is_due(it, progress) && has_rested(it));
        let Some(rows) = due.filter(|_| progress.deletion.is_none() && self.is_leader()) else {
            return;
        };
        let (GroupStores { journal, database }, group, table) =
            (self.stores.clone(), rows.group.clone(), rows.table());
        let task = stead_common::spawn(async move {
            if let Some(table) = table {
                database.drop_table(&table).await?;
            }
            journal.delete_view(&group).await?;
            journal.delete_group(&group).await?;
            tracing::info!(group, "deleted the old rows of a view");
            Ok(())
        });
        progress.deletion = Some((rows.group.clone(), AbortOnDropHandle::new(task)));
    }

    /// The live module writes the newest rows. The served ones change only as their first module would change them.
    async fn run_groups(
        &self,
        service: &Arc<Service>,
        live: &Live,
        record: &ViewRecord,
        states: &TableStates,
    ) {
        let (name, module) = (service.name.as_str(), service.module.digest);
        let author = match &record.served {
            Some(rows) => self.author(service, rows).await,
            None => None,
        };
        let mut groups = Vec::new();
        let mut run = |code: &Arc<Service>, rows: &RowSet, other| {
            let table = rows.table().filter(|_| is_ready(rows, states));
            groups.extend(table.and_then(|table| Subscription::view(code, table, other, live)));
        };
        if let Some(rows) =
            record.newest().filter(|rows| rows.digests().next_back() == Some(module))
        {
            let has_say =
                |it: &Arc<Service>| record.building.is_none() && it.module.digest != module;
            run(service, rows, author.clone().filter(has_say).map(OtherCode::Author));
        }
        if let (Some(rows), Some(_), Some(author)) = (&record.served, &record.building, &author) {
            let stands_in = rows.lacks_modules
                && service.view().is_some_and(|view| rows.takes_stand_in(&view.definition, module));
            run(author, rows, stands_in.then(|| OtherCode::StandIn(service.clone())));
        }
        self.groups.send_modify(|all| _ = all.insert(name.to_owned(), groups));
    }

    /// The view in the module that began the rows.
    async fn author(&self, live: &Arc<Service>, rows: &RowSet) -> Option<Arc<Service>> {
        let (name, module) = (live.name.as_str(), rows.digests().next()?);
        let known = {
            let groups = self.groups.borrow();
            let running = groups.get(name).into_iter().flatten().flat_map(Subscription::services);
            [live].into_iter().chain(running).find(|it| it.module.digest == module).cloned()
        };
        if known.is_some() {
            return known;
        }
        let loaded = view_of(&self.registry, module, name).await;
        if let Err(error) = &loaded {
            tracing::warn!(group = rows.group, %error, "cannot load the code that began the rows of a view");
        }
        loaded.ok()
    }
}

/// Whether a view in the module of this one has a live method.
fn has_live_methods(live: &Live, view: &Service) -> bool {
    let is_beside =
        |other: &&Arc<Service>| other.view().is_some() && other.module.digest == view.module.digest;
    let mut methods =
        live.services.values().filter(is_beside).flat_map(|other| other.methods.values());
    methods.any(|method| method.descriptor.is_server_streaming())
}

fn is_ready(rows: &RowSet, states: &TableStates) -> bool {
    states.get(&rows.table_id) == Some(&TableState::Ready)
}

/// Other nodes may serve retired rows for a moment longer.
fn is_due(rows: &RowSet, progress: &ViewProgress) -> bool {
    let since = progress.retired.get(&rows.group);
    since.is_some_and(|since| since.elapsed() >= limits::VIEW_SUPERSEDED_KEPT)
}

fn log_changes(before: &ViewRecord, after: &ViewRecord) {
    let group = |rows: &Option<RowSet>| rows.as_ref().map(|rows| rows.group.clone());
    if let Some(new) =
        group(&after.building).filter(|_| group(&before.building) != group(&after.building))
    {
        tracing::info!(group = new, "a view is being rebuilt");
    }
    if before.served.is_some()
        && after.served.is_some()
        && group(&before.served) != group(&after.served)
    {
        tracing::info!(group = group(&after.served), "a view was rebuilt and is served now");
    }
}
