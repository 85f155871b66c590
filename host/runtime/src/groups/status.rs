//! The status of consumer groups, for operators.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::audit::{AuditProgress, AuditRecord};
use crate::groups::{Consumers, Inner};
use crate::limits;
use crate::reader::shard_position::{behind, by_shard};
use crate::view::served::WaitingReason;
use crate::view::{is_delayed, record};
use stead_common::Shard;
use stead_common::broker::BrokerTopic;
use stead_journal::{Laggard, StoreError};
use stead_registry::group_record::GroupRecord;
use stead_tables::ViewTable;

const MISSED: &str = "it has missed events that were gone or damaged, and the log names their entities; make up for them, \
    then run `stead consumers accept-gaps`";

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
    /// Why the rows of a view are not served, complete or deleted yet, why a broker takes nothing, or that it has gaps.
    pub waiting_reason: Option<String>,
    /// The reason is a fault of its table or its broker, which does not pass by waiting.
    pub has_fault: bool,
    /// The query database has not told the progress of this view.
    pub is_progress_unknown: bool,
    /// Events of all journals, from its first unread one in each feed on.
    pub behind: u64,
    /// How often it has missed events of an entity.
    pub gaps: u64,
    pub laggards: Vec<Laggard>,
    /// More lag behind than are listed.
    pub more_laggards: bool,
    /// While the audit compares the live code of this view with the code that wrote its rows.
    pub audit: Option<AuditProgress>,
    /// Earlier code keeps these rows current until new ones replace them.
    pub has_old_code: bool,
}

impl GroupStatus {
    /// Whether the live code fails on the entity's next event.
    pub fn is_failing(&self, laggard: &Laggard) -> bool {
        !self.has_old_code && !is_delayed(laggard)
    }
}

/// Its table, and the journal and the service that it has if it is live.
type FoundGroup = (Option<Arc<ViewTable>>, Option<(String, String)>);

impl Consumers {
    /// The groups whose steps keep failing on this node, each with the reason.
    pub fn stalls(&self) -> BTreeMap<Arc<str>, String> {
        let groups = self.inner.groups.lock();
        groups
            .iter()
            .filter_map(|(name, group)| Some((name.clone(), group.notes.stall()?)))
            .collect()
    }
}

impl Inner {
    pub(super) async fn status(&self) -> Result<Vec<GroupStatus>, StoreError> {
        // Right after a deploy, the groups of a view are not known yet.
        let services = self.registry.live().services.clone();
        let mut views = self.view_groups.clone();
        let known = views.wait_for(|groups| {
            services.values().filter(|service| service.view().is_some()).all(|service| {
                let mut groups = groups.get(service.name.as_str()).into_iter().flatten();
                groups.any(|group| group.service.module.digest == service.module.digest)
            })
        });
        _ = tokio::time::timeout(limits::VIEW_SERVED_WITHIN, known).await.is_ok();
        let live = self.subscriptions();
        let stores = self.views.stores();
        let mut groups: BTreeMap<Arc<str>, FoundGroup> = BTreeMap::new();
        for group in self.journal.groups(None, limits::CONSUMER_GROUPS_MAX * 4).await? {
            groups.entry(group.into()).or_default();
        }
        let audit = AuditRecord::read(&self.journal).await?;
        let mut audits = BTreeMap::new();
        for (service, record) in record::all(&self.journal).await? {
            let view = services.get(service.as_str()).and_then(|it| it.view());
            if view.is_some()
                && let Some(rows) = record.uncompared()
            {
                audits.insert(rows.group.clone(), audit.progress(rows.comparison_id()));
            }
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
        let ends = self.journal.feed_ends().await?;
        let shards: Vec<Shard> = ends.iter().map(|end| end.shard).collect();
        let (mut status, mut away) = (Vec::with_capacity(groups.len()), None);
        let subscriptions = live;
        for (group, (table, live)) in groups {
            let topic = subscriptions.get(&group).and_then(|it| it.topic());
            let (table, most) = (table.as_deref(), limits::LAGGARDS_SHOWN_MAX);
            let (positions, mut laggards) = stores
                .progress((&group, table), (&shards, limits::LAGGARDS_MAX + 1), &mut away)
                .await?;
            // Recovered ones come first, and must not fill the list.
            laggards.retain(|laggard| laggard.tries > 0);
            let more_laggards = laggards.len() > most;
            laggards.truncate(most);
            let served = &self.views.served;
            let waiting_reason = served.waiting_reasons.lock().get(&*group).cloned();
            let behind = behind(&ends, &by_shard(positions));
            // Another node may have published what has failed here.
            let is_open = behind > 0 || !laggards.is_empty();
            let broker_fault = if is_open { self.outlets.publisher.fault(&group) } else { None };
            let waiting_reason = waiting_reason.or(broker_fault.map(WaitingReason::Fault));
            let has_fault = matches!(waiting_reason, Some(WaitingReason::Fault(_)));
            let waiting_reason = waiting_reason.map(WaitingReason::into_text);
            // After the positions: a gap that they have passed is counted by now.
            let gaps = GroupRecord::read(&self.journal, &group).await?.gaps;
            let waiting_reason = waiting_reason.or((gaps > 0).then(|| MISSED.into()));
            let has_old_code = subscriptions.get(&group).is_some_and(|running| {
                let live = services.get(running.service.name.as_str());
                table.is_some()
                    && live.is_some_and(|live| live.module.digest != running.service.module.digest)
            });
            status.push(GroupStatus {
                has_old_code,
                audit: audits.remove(&*group),
                gaps,
                has_fault,
                live,
                is_view: group.starts_with("view:"),
                is_progress_unknown: table.is_some() && away.is_some(),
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
