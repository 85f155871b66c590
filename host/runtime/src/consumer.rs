//! Consumer groups: actions that consume events, views, and the publishing of events.
//!
//! A group reads the events of one journal in the order of the feed. The owner of a shard reads the
//! shard's feed. It stores a consumer's position under the shard's fence, and a view's in the query
//! database, together with the changed rows. Events of one entity are consumed in order.
//!
//! An entity whose event fails becomes a *laggard*. The group goes on without it and tries the
//! event again, less and less often, until the entity has caught up or an operator skips the event.

mod subscription;

mod entity_events;
mod group;
mod operator;
mod projection;
mod resumption;
mod shard_position;
mod shard_reader;
mod step_error;
mod stores;
mod target;

mod adoption;
mod catching_up;
mod comparison;
mod freshness;
mod live_rows;
mod query;
mod rebuild;
mod record;
mod served;
mod table_upkeep;

mod all_groups;
mod delete;
mod feed;
mod status;
mod table_transfer;

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot, watch};
use tokio_util::task::AbortOnDropHandle;

use crate::consumer::group::ConsumerGroup;
use crate::consumer::operator::OperatorRequest;
use crate::consumer::rebuild::{Rebuild, ViewGroups};
use crate::consumer::subscription::Subscription;
use crate::registry::{Registry, Start};
use stead_common::telemetry::Metrics;
use stead_common::{Address, JournalName, Revision, Seq, Shard, Status, limits};
use stead_journal::{Journal, StoreError};

pub use all_groups::{JournalGroup, all_groups};
pub use feed::{FedEvent, Feed, FeedFilter, FeedStart};
pub use query::Views;
pub use status::GroupStatus;
pub use stores::GroupStores;
pub use table_transfer::TableTransfer;
pub use target::{EventOutlets, cloud_event};

/// The consumer groups on this node. Cheap to clone.
#[derive(Clone)]
pub struct Consumers {
    inner: Arc<Inner>,
}

struct Inner {
    registry: Registry,
    journal: Journal,
    metrics: Metrics,
    outlets: EventOutlets,
    views: Views,
    view_groups: watch::Receiver<ViewGroups>,
    _rebuild: AbortOnDropHandle<()>,
    /// None after the stop.
    groups: Mutex<Option<HashMap<Arc<str>, RunningGroup>>>,
}

struct RunningGroup {
    _task: AbortOnDropHandle<()>,
    subscription: watch::Sender<Subscription>,
    operator_requests: mpsc::Sender<OperatorRequest>,
}

impl Consumers {
    /// Starts the groups of the live revision, and of each later one.
    pub fn start(
        registry: &Registry,
        journal: &Journal,
        outlets: EventOutlets,
        views: Views,
        metrics: Metrics,
    ) -> Self {
        let (groups, view_groups) = watch::channel(ViewGroups::new());
        let rebuild = Rebuild {
            registry: registry.clone(),
            stores: views.stores.clone(),
            served: views.served.clone(),
            groups,
        };
        let inner = Arc::new(Inner {
            registry: registry.clone(),
            journal: journal.clone(),
            metrics,
            outlets,
            views,
            view_groups: view_groups.clone(),
            _rebuild: AbortOnDropHandle::new(stead_common::spawn(rebuild.run())),
            groups: Mutex::new(Some(HashMap::new())),
        });
        stead_common::spawn(follow(Arc::downgrade(&inner), inner.registry.watch(), view_groups));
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
    ) -> Result<Vec<Shard>, Status> {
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
        self.request(group, |done| OperatorRequest::Reset { to, shards, done }).await
    }

    /// Makes a group skip an event that it cannot consume. Only the owner of the entity's shard can
    /// do it.
    ///
    /// # Errors
    ///
    /// NOT_FOUND if no live service has the group, FAILED_PRECONDITION if another event or none
    /// fails, UNAVAILABLE.
    pub async fn skip(&self, group: &str, address: Address, seq: Seq) -> Result<(), Status> {
        self.request(group, |done| OperatorRequest::Skip { address, seq, done }).await
    }

    /// Each live group that has work, with the time of that in milliseconds since 1970. A group that is asked begins what
    /// is due.
    pub(crate) async fn next_work(&self) -> Result<Vec<(Arc<str>, u64)>, StoreError> {
        let mut work = Vec::new();
        for status in self.status().await?.into_iter().filter(|status| status.live.is_some()) {
            let asked = self.request(&status.group, |done| OperatorRequest::NextWork { done });
            let due_ms = match asked.await {
                Ok(due_ms) if status.is_serving || !status.is_view => due_ms,
                // It has not begun yet.
                _ => Some(0),
            };
            work.extend(due_ms.map(|due_ms| (status.group, due_ms)));
        }
        Ok(work)
    }

    pub fn views(&self) -> &Views {
        &self.inner.views
    }

    async fn request<T>(
        &self,
        group: &str,
        request: impl FnOnce(oneshot::Sender<Result<T, Status>>) -> OperatorRequest,
    ) -> Result<T, Status> {
        let requests = self
            .inner
            .groups
            .lock()
            .as_ref()
            .and_then(|groups| Some(groups.get(group)?.operator_requests.clone()));
        let Some(requests) = requests else {
            return Err(Status::not_found(format!(
                "no live service has the consumer group {group:?}; `stead consumers list` shows all groups"
            )));
        };
        let (done, answer) = oneshot::channel();
        let sent = requests.send(request(done)).await.is_ok();
        match answer.await {
            Ok(result) if sent => result,
            _ => Err(Status::unavailable("the group has just ended here; try again")),
        }
    }

    /// The journal that a live group consumes.
    pub fn journal_of(&self, group: &str) -> Option<JournalName> {
        let groups = self.inner.groups.lock();
        groups.as_ref()?.get(group).map(|running| running.subscription.borrow().journal.clone())
    }

    /// Ends all groups. Events whose consumption was not stored yet are consumed again later.
    pub fn stop(&self) {
        *self.inner.groups.lock() = None;
    }
}

impl Inner {
    fn subscriptions(&self) -> BTreeMap<Arc<str>, Subscription> {
        Subscription::all(&self.registry.live(), &self.view_groups.borrow())
    }

    fn start_groups(&self) {
        let wanted = self.subscriptions();
        let mut groups = self.groups.lock();
        let Some(groups) = groups.as_mut() else { return };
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
        let subscription = watch::Sender::new(subscription);
        let (operator_requests, received) = mpsc::channel(limits::CONSUMER_ORDERS_MAX);
        let group = ConsumerGroup {
            subscription: subscription.subscribe(),
            outlets: self.outlets.clone(),
            stores: self.views.stores.clone(),
            served: self.views.served.clone(),
            metrics: self.metrics.clone(),
            operator_requests: received,
        };
        let _task = AbortOnDropHandle::new(stead_common::spawn(group.run()));
        RunningGroup { _task, subscription, operator_requests }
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
