//! Keeps the rows of each view in step with its definition.
//!
//! New rows are built beside the old ones, which their own module keeps current and which are served until every entity is
//! in the new ones. Then the old rows are deleted. Each step is a change of the view's record.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use futures_util::FutureExt;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use crate::consumer::catching_up::CatchingUp;
use crate::consumer::group::by_shard;
use crate::consumer::query::{ServedView, Views};
use crate::consumer::record::{self, RowSet, StoredRecord, ViewRecord};
use crate::consumer::shard_reader::is_recovered;
use crate::consumer::subscription::{Subscription, view_of};
use crate::consumer::{adoption, comparison};
use crate::registry::view_definition::ViewDefinition;
use crate::registry::{DeployError, Registry, Service};
use stead_common::clock::{self, Instant};
use stead_common::{Revision, Shard, limits};
use stead_journal::{Journal, StoreError};

/// The groups of each live view, by its service.
pub type ViewGroups = HashMap<String, Vec<Subscription>>;

pub struct Rebuild {
    pub registry: Registry,
    pub journal: Journal,
    pub views: Views,
    pub groups: watch::Sender<ViewGroups>,
}

/// What this node remembers of a view.
#[derive(Default)]
struct ViewProgress {
    building: Option<CatchingUp>,
    /// The group that is being built, and why it is not served.
    waiting: Option<(String, String)>,
    /// When the rebuild began, or the log said last what it waits for.
    told_at: Option<Instant>,
    /// When the node saw that a group was retired.
    retired: HashMap<String, Instant>,
    comparison: Option<(RowSet, AbortOnDropHandle<bool>)>,
    deletion: Option<AbortOnDropHandle<Result<String, StoreError>>>,
}

impl Rebuild {
    pub async fn run(self) {
        let mut progress: HashMap<String, ViewProgress> = HashMap::new();
        let mut has_adopted = false;
        let mut revisions = self.registry.watch();
        let mut pause = limits::VIEW_FIRST_LOOK_AFTER;
        loop {
            let live = self.registry.live();
            let is_live = |name: &str| live.services.get(name).is_some_and(|it| it.view.is_some());
            progress.retain(|name, _| is_live(name));
            self.groups.send_modify(|groups| groups.retain(|name, _| is_live(name)));
            self.views.retain(is_live);
            let mut is_busy = false;
            for service in live.services.values().filter(|service| service.view.is_some()) {
                let progress = progress.entry(service.name.to_string()).or_default();
                is_busy |=
                    self.step(service, live.revision, progress).await.unwrap_or_else(|error| {
                        tracing::warn!(%error, "cannot read yet which rows of views to serve");
                        true
                    });
            }
            drop(live);
            let reasons = progress.values().filter_map(|view| view.waiting.clone()).collect();
            *self.views.waiting_reasons.lock() = reasons;
            has_adopted = has_adopted || self.adopt_undeployed().await.is_ok();
            // A small view is built in a moment.
            pause = (pause * 2).min(limits::VIEW_BUILDING_LOOK_EVERY);
            let wait = if is_busy { pause } else { limits::VIEW_LOOK_EVERY };
            match tokio::time::timeout(wait, revisions.changed()).await {
                Ok(Ok(())) => pause = limits::VIEW_FIRST_LOOK_AFTER,
                Ok(Err(_)) => return,
                Err(_) => {}
            }
        }
    }

    /// Nobody knows the code of rows whose view is not deployed, so a view that comes back must not take them for its own.
    async fn adopt_undeployed(&self) -> Result<(), DeployError> {
        let groups = self.stored_groups().await?;
        let services: BTreeSet<&str> =
            groups.iter().filter_map(|it| record::service_of(it)).collect();
        for service in services {
            let mut stored = StoredRecord::read(&self.journal, service).await?;
            if !stored.is_new() {
                continue;
            }
            self.registry.follow().await?;
            if self.registry.live().module_of(service).is_none() {
                stored.record = adoption::adopt(&self.journal, &groups, service, None).await?;
                stored.store(&self.journal, service).await?;
            }
        }
        Ok(())
    }

    async fn stored_groups(&self) -> Result<Vec<String>, StoreError> {
        self.journal.groups(None, limits::CONSUMER_GROUPS_MAX * 4).await
    }

    /// Returns whether rows are being compared or built, or have to be deleted.
    async fn step(
        &self,
        service: &Arc<Service>,
        revision: Revision,
        progress: &mut ViewProgress,
    ) -> Result<bool, StoreError> {
        let Some(view) = &service.view else { return Ok(false) };
        let (name, module) = (service.name.as_str(), service.module.digest);
        let definition = ViewDefinition::of(view);
        let mut stored = StoredRecord::read(&self.journal, name).await?;
        if stored.is_new() {
            let (groups, live) = (self.stored_groups().await?, Some((&definition, module)));
            stored.record = adoption::adopt(&self.journal, &groups, name, live).await?;
        }
        let before = stored.record.clone();
        let record = &mut stored.record;
        // A node that is behind leaves the record to the others.
        if record.revision <= revision.0 {
            record.revision = revision.0;
            record.follow(name, &definition, module);
            match self.has_same_rows(name, record, progress) {
                Some(true) => {
                    tracing::info!(
                        service = name,
                        "a view keeps its rows, because the new code agrees"
                    );
                    record.confirm();
                }
                // Rows that are built of the remaining events would be wrong for all trimmed entities.
                Some(false) if self.journal.has_trimmed(&view.journal).await? => {
                    tracing::warn!(
                        service = name,
                        "new code gives a view other rows, but its journal is trimmed; the code continues the old rows"
                    );
                    record.confirm();
                }
                Some(false) => record.rebuild(name, &definition, module),
                None => {}
            }
            if self.is_complete(record, progress).await? {
                record.serve_new_rows();
            }
            self.note_deletions(record, progress);
        }
        if !stored.store(&self.journal, name).await? {
            return Ok(true);
        }
        let record = stored.record;
        log_changes(&before, &record);
        self.delete(&record, progress);
        self.views.serve(name, ServedView::of(&record));
        self.run_groups(service, &record).await;
        let is_compared = record.newest().is_some_and(|rows| rows.modules.len() > 1);
        Ok(is_compared || record.building.is_some() || !record.retired.is_empty())
    }

    /// Some work is done by only one node of a cluster.
    fn is_leader(&self) -> bool {
        self.journal.owned_shards().epoch(Shard(0)).is_some()
    }

    /// Whether the newest module agrees with the others that wrote the rows, once that is known.
    fn has_same_rows(
        &self,
        service: &str,
        record: &ViewRecord,
        progress: &mut ViewProgress,
    ) -> Option<bool> {
        let running = progress.comparison.take();
        let rows = record.newest().filter(|rows| rows.modules.len() > 1)?;
        let task = match running.filter(|(compared, _)| compared == rows) {
            Some((_, task)) if task.is_finished() => return task.now_or_never()?.ok(),
            Some((_, task)) => task,
            None if self.is_leader() => {
                let (registry, journal) = (self.registry.clone(), self.journal.clone());
                let agrees = comparison::agrees(registry, journal, service.into(), rows.clone());
                AbortOnDropHandle::new(stead_common::spawn(agrees))
            }
            None => return None,
        };
        progress.comparison = Some((rows.clone(), task));
        None
    }

    /// Whether every entity is in the rows that are being built.
    async fn is_complete(
        &self,
        record: &ViewRecord,
        progress: &mut ViewProgress,
    ) -> Result<bool, StoreError> {
        let before = progress.building.take();
        progress.waiting = None;
        let Some(rows) = &record.building else {
            progress.told_at = None;
            return Ok(false);
        };
        let (journal, group) = (&self.journal, &rows.group);
        let source = rows.definition.journal.as_str().into();
        let is_compared = rows.modules.len() != 1;
        if !is_compared && record.served.is_none() && journal.count_entities(&source, 1).await? == 0
        {
            return Ok(true);
        }
        let served = match &record.served {
            Some(served) => Some(by_shard(journal.group_positions(&served.group).await?)),
            None => None,
        };
        let positions = by_shard(journal.group_positions(group).await?);
        let (ends, now) = (journal.feed_ends().await?, clock::now());
        let before = before.filter(|it| it.group == *group);
        let building =
            before.unwrap_or_else(|| CatchingUp::new(group.clone(), now, &ends, &positions));
        let unread =
            progress.building.insert(building).check(now, &ends, &positions, served.as_ref());
        let shards: Vec<Shard> = ends.iter().map(|end| end.shard).collect();
        // The owner of a shard without a position may not know the group.
        let unknown = shards.iter().filter(|shard| !positions.contains_key(shard)).count();
        let laggards = journal.laggards(group, &shards, limits::LAGGARDS_MAX).await?;
        let reason = if let Some(laggard) = laggards.iter().find(|it| !is_recovered(it)) {
            let (id, seq) = (&laggard.address.id, laggard.next);
            format!("it has not got past event {seq} of {id}; deploy a fix, or skip the event")
        } else if record::is_numbered(group) && unknown > 0 {
            format!(
                "no node has begun it in {unknown} shards; if that lasts, update the nodes that run an older host"
            )
        } else if let Some(unread) = unread {
            unread
        } else if is_compared {
            "its new code is being compared with the code that began the rows".to_owned()
        } else if laggards.len() >= limits::LAGGARDS_MAX {
            // Recovered laggards come first, so a full page of them proves nothing.
            "entities that lagged behind are catching up".to_owned()
        } else {
            return Ok(true);
        };
        if progress.told_at.get_or_insert(now).elapsed() >= limits::VIEW_LOOK_EVERY {
            tracing::warn!(group, reason, "the new rows of a view are not served yet");
            progress.told_at = Some(now);
        }
        progress.waiting = Some((group.clone(), reason));
        Ok(false)
    }

    /// Marks rows that have been retired for long enough, so that no rollback takes them, and forgets deleted ones.
    fn note_deletions(&self, record: &mut ViewRecord, progress: &mut ViewProgress) {
        if let Some(task) = progress.deletion.take_if(|task| task.is_finished()) {
            match task.now_or_never() {
                Some(Ok(Ok(group))) => record.retired.retain(|rows| rows.group != group),
                error => tracing::warn!(?error, "cannot delete the old rows of a view yet"),
            }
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
        let due = record.retired.iter().find(|it| it.modules.is_empty() && is_due(it, progress));
        let Some(rows) = due.filter(|_| progress.deletion.is_none() && self.is_leader()) else {
            return;
        };
        let (journal, group) = (self.journal.clone(), rows.group.clone());
        progress.deletion = Some(AbortOnDropHandle::new(stead_common::spawn(async move {
            journal.delete_view(&group).await?;
            journal.delete_group(&group).await?;
            tracing::info!(group, "deleted the old rows of a view");
            Ok(group)
        })));
    }

    /// The live module writes the newest rows. The served ones change only as their first module would change them.
    async fn run_groups(&self, service: &Arc<Service>, record: &ViewRecord) {
        let (name, module) = (service.name.as_str(), service.module.digest);
        let author = match &record.served {
            Some(rows) => self.author(service, rows).await,
            None => None,
        };
        let mut groups = Vec::new();
        if let Some(rows) =
            record.newest().filter(|rows| rows.digests().next_back() == Some(module))
        {
            let has_say =
                |it: &Arc<Service>| record.building.is_none() && it.module.digest != module;
            groups.extend(Subscription::view(service, &rows.group, author.clone().filter(has_say)));
        }
        if let (Some(rows), Some(_), Some(author)) = (&record.served, &record.building, &author) {
            groups.extend(Subscription::view(author, &rows.group, None));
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
    if before.served.is_some() && group(&before.served) != group(&after.served) {
        tracing::info!(group = group(&after.served), "a view was rebuilt and is served now");
    }
}
