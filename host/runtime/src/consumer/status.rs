//! The status of consumer groups, for operators.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::consumer::Consumers;
use crate::consumer::record;
use crate::consumer::shard_position::{behind, by_shard};
use stead_common::broker::BrokerTopic;
use stead_common::{Shard, limits};
use stead_journal::{Laggard, StoreError};
use stead_tables::ViewTable;

/// A group over all shards, as the store has it.
#[derive(Clone, Debug)]
pub struct GroupStatus {
    pub group: Arc<str>,
    /// Journal and service of the group; none if no live service has it.
    pub live: Option<(String, String)>,
    pub is_view: bool,
    /// Where it publishes.
    pub topic: Option<BrokerTopic>,
    /// Whether this node serves the rows of this view.
    pub is_serving: bool,
    /// Why the rows of a view are not served, complete or deleted yet, or why a broker takes nothing.
    pub waiting_reason: Option<String>,
    /// Events of all journals that the group has not read yet.
    pub behind: u64,
    pub laggards: Vec<Laggard>,
    /// More lag behind than are listed.
    pub more_laggards: bool,
}

/// Its table, and the journal and the service that it has if it is live.
type FoundGroup = (Option<Arc<ViewTable>>, Option<(String, String)>);

impl Consumers {
    /// All groups that are live or have a position, by name.
    pub async fn status(&self) -> Result<Vec<GroupStatus>, StoreError> {
        let inner = &self.inner;
        // Right after a deploy, the groups of a view are not known yet.
        let services = inner.registry.live().services.clone();
        let mut views = inner.view_groups.clone();
        let known = views.wait_for(|groups| {
            services.values().filter(|service| service.view.is_some()).all(|service| {
                let mut groups = groups.get(service.name.as_str()).into_iter().flatten();
                groups.any(|group| group.service.module.digest == service.module.digest)
            })
        });
        _ = tokio::time::timeout(limits::VIEW_SERVED_WITHIN, known).await.is_ok();
        let live = inner.subscriptions();
        let stores = inner.views.stores();
        let mut groups: BTreeMap<Arc<str>, FoundGroup> = BTreeMap::new();
        for group in inner.journal.groups(None, limits::CONSUMER_GROUPS_MAX * 4).await? {
            groups.entry(group.into()).or_default();
        }
        for (service, record) in record::all(&inner.journal).await? {
            let view = services.get(service.as_str()).and_then(|it| it.view.as_ref());
            for rows in record.all().filter(|rows| rows.table_id != 0) {
                let live = view.filter(|_| !record.retired.contains(rows));
                let live = live.map(|view| (view.journal.to_string(), service.clone()));
                groups.insert(rows.group.as_str().into(), (rows.table(), live));
            }
        }
        for (group, live) in &live {
            groups.entry(group.clone()).or_default().1 =
                Some((live.journal.to_string(), live.service.name.to_string()));
        }
        let ends = inner.journal.feed_ends().await?;
        let shards: Vec<Shard> = ends.iter().map(|end| end.shard).collect();
        let (mut status, mut away) = (Vec::with_capacity(groups.len()), None);
        let subscriptions = live;
        for (group, (table, live)) in groups {
            let topic = subscriptions.get(&group).and_then(|it| it.topic());
            let (table, most) = (table.as_deref(), limits::LAGGARDS_SHOWN_MAX);
            let (positions, mut laggards) =
                stores.progress((&group, table), (&shards, most + 1), &mut away).await?;
            let more_laggards = laggards.len() > most;
            laggards.truncate(most);
            laggards.retain(|laggard| laggard.tries > 0);
            let served = &inner.views.served;
            let waiting_reason = served.waiting_reasons.lock().get(&*group).cloned();
            let behind = behind(&ends, &by_shard(positions));
            // Another node may have published what has failed here.
            let is_open = behind > 0 || !laggards.is_empty();
            let waiting_reason =
                waiting_reason.or(inner.outlets.publisher.fault(&group).filter(|_| is_open));
            status.push(GroupStatus {
                live,
                is_view: group.starts_with("view:"),
                is_serving: served.is_serving(&group),
                waiting_reason: table
                    .and(away.as_ref())
                    .map(|error| match error {
                        StoreError::Read { reason } => reason.to_string(),
                        other => other.to_string(),
                    })
                    .or(waiting_reason),
                behind,
                topic,
                laggards,
                more_laggards,
                group,
            });
        }
        Ok(status)
    }
}
