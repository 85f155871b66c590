//! The groups that run on this node: consumers, views, and the publishing of events. Operators see and steer them here.
//!
//! A deploy stores the positions of new groups before its revision, so that retention keeps the events that they need.

mod all_groups;
mod backlog;
mod delete;
mod status;

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot, watch};
use tokio_util::task::AbortOnDropHandle;

use crate::audit::Audit;
use crate::consumer::{ConsumerSink, EventOutlets};
use crate::driver::{DrivenWork, WorkDriver, WorkKind};
use crate::limits;
use crate::reader::GroupReset;
use crate::reader::group::GroupLoop;
use crate::reader::notes::{ExportedGauges, GroupNotes};
use crate::reader::operator::OperatorRequest;
use crate::reader::shard_reader::ShardReader;
use crate::reader::sink::EventSink;
use crate::reader::stores::reader_name;
use crate::reader::subscription::Subscription;
use crate::reader::unread;
use crate::view::rebuild::{Rebuild, ViewGroups};
use crate::view::{ViewSink, Views};
use stead_common::clock::Instant;
use stead_common::log::OPERATOR;
use stead_common::telemetry::Metrics;
use stead_common::{Address, JournalName, Revision, Seq, Shard, Status};
use stead_journal::{GroupPosition, Journal, StoreError};
use stead_registry::group_record::GroupRecord;
use stead_registry::{Registry, Start};

pub use all_groups::{JournalGroup, all_groups};
pub use status::GroupStatus;

/// The consumer groups on this node. Cheap to clone.
#[derive(Clone)]
pub struct Consumers {
    inner: Arc<Inner>,
}

struct Inner {
    driver: WorkDriver,
    registry: Registry,
    /// The revision that was live when the node started.
    first_revision: Revision,
    journal: Journal,
    metrics: Metrics,
    outlets: EventOutlets,
    views: Views,
    view_groups: watch::Receiver<ViewGroups>,
    _rebuild: AbortOnDropHandle<()>,
    _audit: DrivenWork,
    groups: Mutex<HashMap<Arc<str>, RunningGroup>>,
    goals: tokio::sync::Mutex<HashMap<Arc<str>, GroupGoal>>,
}

/// Where the feeds once ended, and when that was, unless the group has got there.
type GroupGoal = (Arc<[GroupPosition]>, Option<Instant>);

struct RunningGroup {
    _work: DrivenWork,
    _gauges: ExportedGauges,
    notes: Arc<GroupNotes>,
    subscription: watch::Sender<Subscription>,
    operator_requests: mpsc::Sender<OperatorRequest>,
}

impl Consumers {
    /// Starts the groups of the live revision, and of each later one.
    pub fn start(
        driver: &WorkDriver,
        registry: &Registry,
        journal: &Journal,
        outlets: EventOutlets,
        views: Views,
        metrics: Metrics,
    ) -> Self {
        let (groups, view_groups) = watch::channel(ViewGroups::new());
        let (comparisons, wanted) = watch::channel(None);
        let audit = Audit::new(registry.clone(), journal.clone(), views.served.clone(), wanted);
        let rebuild = Rebuild {
            registry: registry.clone(),
            stores: views.stores.clone(),
            served: views.served.clone(),
            groups,
            comparisons,
        };
        let inner = Arc::new(Inner {
            driver: driver.clone(),
            registry: registry.clone(),
            first_revision: registry.live().revision,
            journal: journal.clone(),
            metrics,
            outlets,
            views,
            view_groups: view_groups.clone(),
            _rebuild: AbortOnDropHandle::new(stead_common::spawn_supervised(
                "views",
                rebuild.run(),
            )),
            _audit: driver.drive(audit),
            groups: Mutex::default(),
            goals: Default::default(),
        });
        driver.watch(WorkKind::Consumers, &inner);
        stead_common::spawn_supervised(
            "consumers",
            follow(Arc::downgrade(&inner), inner.registry.watch(), view_groups),
        );
        Self { inner }
    }

    /// Makes a group begin again, in the given shards or in all. Returns the shards in which it
    /// did: those that this node reads.
    ///
    /// # Errors
    ///
    /// NOT_FOUND if no live service has the group, FAILED_PRECONDITION for a view, UNAVAILABLE.
    pub async fn reset(
        &self,
        group: &str,
        to: Start,
        shards: Vec<Shard>,
    ) -> Result<GroupReset, Status> {
        self.check_reset(group, to).await?;
        self.inner.request(group, |done| OperatorRequest::Reset { to, shards, done }).await
    }

    /// Gives up the events that wait for a removed method, in all shards, and returns their number. One node does so before
    /// the whole group begins again, so that they are counted even if another node's reset fails.
    pub async fn give_up_stranded(&self, group: &str) -> Result<u64, Status> {
        self.check_reset(group, Start::Beginning).await?;
        self.inner.request(group, |done| OperatorRequest::GiveUpStranded { done }).await
    }

    async fn check_reset(&self, group: &str, to: Start) -> Result<(), Status> {
        if group.starts_with("view:") {
            return Err(Status::failed_precondition(format!(
                "{group} is a view; deploy it with another version to rebuild it"
            )));
        }
        if to == Start::Beginning {
            let journal = &self.inner.journal;
            let unavailable = |error: StoreError| Status::unavailable(error.to_string());
            let groups = all_groups(journal, Some(&self.inner.registry.live()))
                .await
                .map_err(unavailable)?;
            let source = groups.into_iter().find(|it| it.name == group).and_then(|it| it.journal);
            if let Some(source) = source
                && journal.has_trimmed(&source).await.map_err(unavailable)?
            {
                return Err(Status::failed_precondition(format!(
                    "entities of the journal {source} are trimmed, so {group} would get only their newest events; if that \
                     is enough, deploy the consumer with a new group and --allow journal-trimmed"
                )));
            }
        }
        Ok(())
    }

    /// Makes a group skip an event that it cannot consume. Only the owner of the entity's shard can
    /// do it.
    ///
    /// # Errors
    ///
    /// NOT_FOUND if no live service has the group, FAILED_PRECONDITION if another event or none
    /// fails, UNAVAILABLE.
    pub async fn skip(&self, group: &str, address: Address, seq: Seq) -> Result<(), Status> {
        self.inner.request(group, |done| OperatorRequest::Skip { address, seq, done }).await
    }

    /// Sets the count of a group's gaps to 0, and returns what it was. Any node of a cluster can do it.
    ///
    /// # Errors
    ///
    /// NOT_FOUND if there is no such group, UNAVAILABLE.
    pub async fn accept_gaps(&self, group: &str) -> Result<u64, Status> {
        let (journal, live) = (&self.inner.journal, self.inner.registry.live());
        let unavailable = |error: StoreError| Status::unavailable(error.to_string());
        let groups = all_groups(journal, Some(&live)).await.map_err(unavailable)?;
        if groups.iter().all(|it| it.name != group) {
            return Err(Status::not_found(format!(
                "no group {group:?} reads a journal; `stead consumers list` shows all groups"
            )));
        }
        let gaps = GroupRecord::read(journal, group).await.map_err(unavailable)?.gaps;
        let accept = |record: &mut GroupRecord| record.gaps = record.gaps.saturating_sub(gaps);
        GroupRecord::change(journal, group, accept).await.map_err(unavailable)?;
        tracing::warn!(target: OPERATOR, group, gaps, "an operator accepted the gaps of a group");
        // Each gap had at least one event.
        unread::note_given_up(&self.inner.metrics, group, gaps);
        Ok(gaps)
    }

    /// All groups that are live or have a position, by name.
    pub async fn status(&self) -> Result<Vec<GroupStatus>, StoreError> {
        self.inner.status().await
    }

    pub fn views(&self) -> &Views {
        &self.inner.views
    }

    /// The journal that a live group consumes.
    pub fn journal_of(&self, group: &str) -> Option<JournalName> {
        let groups = self.inner.groups.lock();
        groups.get(group).map(|running| running.subscription.borrow().journal.clone())
    }

    /// The error for a group that no live service has.
    pub fn unknown_group(&self, group: &str) -> Status {
        self.inner.unknown_group(group)
    }
}

impl Inner {
    /// A .proto names a group without its journal, so people type it that way.
    fn unknown_group(&self, group: &str) -> Status {
        let ending = format!("/{group}");
        let mut meant: Vec<String> =
            self.groups.lock().keys().map(|name| name.to_string()).collect();
        meant.retain(|name| name.ends_with(&ending));
        meant.sort();
        let hint = if meant.is_empty() {
            "`stead consumers list` shows all groups".to_owned()
        } else {
            format!("did you mean {}?", meant.join(" or "))
        };
        Status::not_found(format!("no live service has the consumer group {group:?}; {hint}"))
    }

    async fn request<T>(
        &self,
        group: &str,
        request: impl FnOnce(oneshot::Sender<Result<T, Status>>) -> OperatorRequest,
    ) -> Result<T, Status> {
        let requests = self.groups.lock().get(group).map(|it| it.operator_requests.clone());
        let Some(requests) = requests else {
            return Err(self.unknown_group(group));
        };
        let (done, answer) = oneshot::channel();
        let sent = requests.send(request(done)).await.is_ok();
        match answer.await {
            Ok(result) if sent => result,
            _ => Err(Status::unavailable("the group has just ended here; try again")),
        }
    }

    fn subscriptions(&self) -> BTreeMap<Arc<str>, Subscription> {
        Subscription::all(&self.registry.live(), &self.view_groups.borrow())
    }

    fn start_groups(&self) {
        let wanted = self.subscriptions();
        let mut groups = self.groups.lock();
        // A name may come back for another table.
        groups.retain(|group, it| {
            wanted.get(group).is_some_and(|new| new.table() == it.subscription.borrow().table())
        });
        for (group, subscription) in wanted {
            if let Some(running) = groups.get(&group) {
                let is_same = running.subscription.borrow().is_same(&subscription);
                if !is_same {
                    running.subscription.send_replace(subscription);
                }
                continue;
            }
            tracing::info!(group = &*group, journal = %subscription.journal, "a group begins to consume");
            groups.insert(group, self.start(subscription));
        }
    }

    fn start(&self, subscription: Subscription) -> RunningGroup {
        let (notes, _gauges) =
            GroupNotes::new(subscription.group.clone(), self.journal.clone(), &self.metrics);
        let sink: Arc<dyn EventSink> = if subscription.table().is_some() {
            Arc::new(ViewSink::new(self.views.clone(), notes.clone()))
        } else {
            Arc::new(ConsumerSink {
                registry: self.registry.clone(),
                journal: self.journal.clone(),
                outlets: self.outlets.clone(),
            })
        };
        let news = self.journal.feed_notifier().of_journal(&subscription.journal);
        let name = reader_name(&subscription.group, subscription.table());
        let reader = ShardReader {
            subscription: subscription.clone(),
            sink,
            running: self.journal.running_readers().add(name, news),
            stores: self.views.stores.clone(),
            metrics: self.metrics.clone(),
            notes: notes.clone(),
        };
        let (subscription, mut code) = watch::channel(subscription);
        // A deploy that brings a group back may have repaired it, so its stored backoffs end too.
        if self.registry.live().revision != self.first_revision {
            code.mark_changed();
        }
        let (operator_requests, received) = mpsc::channel(limits::CONSUMER_ORDERS_MAX);
        let group = GroupLoop::new(reader, code, received);
        RunningGroup {
            _work: self.driver.drive(group),
            _gauges,
            notes,
            subscription,
            operator_requests,
        }
    }
}

async fn follow(
    inner: Weak<Inner>,
    mut revisions: watch::Receiver<Revision>,
    mut views: watch::Receiver<ViewGroups>,
) {
    loop {
        let Some(inner) = inner.upgrade() else { return };
        inner.start_groups();
        drop(inner);
        let changed = tokio::select! {
            changed = revisions.changed() => changed,
            changed = views.changed() => changed,
        };
        if changed.is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests;
