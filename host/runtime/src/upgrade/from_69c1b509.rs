//! What 69c1b509 and the releases before it have stored: expiries without marks, workflows without rows in the list, and
//! subscriptions whose positions only the broker has.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt, stream};
use tokio::sync::watch;

use crate::driver::{NextStep, ShardWork, StopStage, WorkError, WorkKind, WorkStep};
use crate::entity::Entities;
use crate::limits::{LIST_PAGE_MAX, WORKFLOWS_COUNTED_EVERY, WORKFLOWS_LISTED_AT_ONCE_MAX};
use crate::request::CallError;
use crate::topic::framing::KeyReading;
use crate::topic::record::{PositionRecord, SubscriptionRecord, TopicPosition};
use crate::topic::start::{ReadingStart, StartFault, ends, firsts};
use stead_common::broker::TopicLog;
use stead_common::config::BrokerKind;
use stead_common::{Address, Fence, JournalName, Revision, Seq, Shard, clock};
use stead_journal::{EntityFilter, Journal, StoreError};
use stead_registry::host_record::HostRecord;
use stead_registry::kind::lives::Lives;
use stead_registry::kind::workflow::WorkflowProgress;
use stead_registry::{Kind, Registry};

/// An earlier release has an entity's own expiry only in the task that a deletion cancels, so a restore would not find it.
pub async fn mark_expiries(journal: &Journal) -> Result<(), StoreError> {
    let (mut page, mut count) = (journal.list_tasks(None, LIST_PAGE_MAX).await?, 0);
    while let Some(last) = page.last() {
        let (began, mut marks) = (clock::now(), Vec::new());
        for tasks in page.chunk_by(|one, next| one.address == next.address) {
            let address = &tasks[0].address;
            // The end of a page may cut off further tasks.
            let mark = match *address == last.address {
                true => Lives::of(&journal.tasks_of(address).await?).missing_mark,
                false => Lives::of(tasks).missing_mark,
            };
            // A life without events has no state to restore.
            if let Some(mark) = mark
                && journal.load(address, Some(Seq::ZERO)).await?.seq >= mark.key.seq
            {
                marks.push((address.clone(), mark));
            }
        }
        if !marks.is_empty() {
            journal.add_tasks(&marks).await?;
        }
        count += marks.len();
        tokio::time::sleep(began.elapsed()).await;
        page = journal.list_tasks(Some((&last.address, last.key)), LIST_PAGE_MAX).await?;
    }
    if count > 0 {
        tracing::info!(count, "restores now find the expiries that an earlier release has stored");
    }
    Ok(())
}

/// Adds the workflows to the list that an earlier release or a copy has stored. The owner of a shard compares its rows with
/// its journals once.
pub struct WorkflowListing {
    entities: Entities,
    registry: Registry,
    journal: Journal,
    revisions: watch::Receiver<Revision>,
    /// Journals that need no comparison ever again.
    finished: HashSet<JournalName>,
    /// The shards that are being compared, and the next page.
    pass: Option<(Vec<Fence>, JournalName, Option<Address>)>,
}

impl ShardWork for WorkflowListing {
    const KIND: WorkKind = WorkKind::Retention;
    const STOPS: StopStage = StopStage::BeforeHandOver;
    const FAILURE: &'static str = "cannot complete the list of workflows; trying again";
    const RUNS_IN_PAUSE: bool = true;

    async fn step(&mut self, _: &WorkStep) -> Result<NextStep, WorkError> {
        let live = self.registry.live();
        let services: Vec<_> =
            live.services.values().filter(|it| it.kind == Kind::Workflow).cloned().collect();
        for service in &services {
            if self.pass.is_none() && !self.finished.contains(&service.journal) {
                self.plan(&service.journal).await?;
            }
        }
        let Some((fences, name, after)) = self.pass.clone() else {
            return Ok(NextStep::After(WORKFLOWS_COUNTED_EVERY));
        };
        let fences = self.still_served(fences);
        let shards: Vec<_> = fences.iter().map(|fence| fence.shard).collect();
        self.pass = match self.compare_page(&shards, &name, after).await? {
            Some(last) => Some((fences, name, Some(last))),
            None => {
                self.journal.set_listed_shards(&name, &shards).await?;
                None
            }
        };
        Ok(NextStep::After(Duration::ZERO))
    }

    async fn woken(&mut self) {
        // It fails only without the registry.
        let _ = self.revisions.changed().await;
    }
}

impl WorkflowListing {
    pub fn new(entities: Entities, registry: Registry, journal: Journal) -> Self {
        let revisions = registry.watch();
        Self { entities, registry, journal, revisions, finished: HashSet::new(), pass: None }
    }

    fn still_served(&self, mut fences: Vec<Fence>) -> Vec<Fence> {
        fences.retain(|it| self.journal.owned_shards().served(it.shard) == Some(it.epoch));
        fences
    }

    async fn plan(&mut self, name: &JournalName) -> Result<(), StoreError> {
        let owned = self.journal.owned_shards();
        let listed = self.journal.listed_shards(name).await?.into_iter();
        let done: HashSet<_> =
            listed.filter_map(|(shard, is_final)| is_final.then_some(shard)).collect();
        if done.len() >= owned.shards() as usize {
            self.finished.insert(name.clone());
            return Ok(());
        }
        let left = owned.held().into_iter().filter(|(shard, _)| !done.contains(shard));
        let left = self.still_served(left.map(|(shard, epoch)| Fence { shard, epoch }).collect());
        if !left.is_empty() {
            self.pass = Some((left, name.clone(), None));
        }
        Ok(())
    }

    /// Returns the last address of the page, if another page follows.
    async fn compare_page(
        &self,
        shards: &[Shard],
        name: &JournalName,
        after: Option<Address>,
    ) -> Result<Option<Address>, WorkError> {
        let first = after.clone().unwrap_or_else(|| Address::new(name.clone(), ""));
        let filter = EntityFilter {
            journal: Some(name.clone()),
            after,
            limit: LIST_PAGE_MAX,
            ..EntityFilter::default()
        };
        let stored = self.journal.entities(&filter).await?;
        let rows = self.journal.workflows_from(&first, LIST_PAGE_MAX).await?;
        let ends = [
            stored.entities.last().filter(|_| stored.more).map(|it| it.address.clone()),
            rows.get(LIST_PAGE_MAX - 1).map(|(address, _)| address.clone()),
        ];
        let last = ends.into_iter().flatten().min();
        let mut differing: BTreeMap<_, _> =
            stored.entities.into_iter().map(|it| (it.address, it.seq)).collect();
        for (address, row) in rows {
            if differing.remove(&address) != Some(row.seq) {
                differing.insert(address, row.seq);
            }
        }
        differing.retain(|address, _| {
            last.as_ref().is_none_or(|last| address <= last)
                && shards.contains(&self.journal.owned_shards().shard_of(address))
        });
        let mended = stream::iter(differing.into_keys()).map(|address| self.mend(address));
        mended.buffer_unordered(WORKFLOWS_LISTED_AT_ONCE_MAX).try_collect::<()>().await?;
        Ok(last)
    }

    async fn mend(&self, address: Address) -> Result<(), WorkError> {
        let row = self.journal.workflow(&address).await?;
        // It may have had a turn between the two pages.
        if let Some(row) = &row
            && row.seq == self.journal.load(&address, None).await?.seq
        {
            return Ok(());
        }
        let held = self.entities.hold(&address).await.map_err(CallError::into_status)?;
        let mut write = held.next_write().await?;
        write.workflow =
            match WorkflowProgress::read(&self.journal, &address, Seq::ZERO, write.after).await {
                Err(error @ (StoreError::Corrupt { .. } | StoreError::Purged { .. })) => {
                    tracing::warn!(%address, %error, "a workflow cannot be listed");
                    return Ok(());
                }
                progress => progress?.row(write.after),
            };
        write.ends_timers = write.workflow.is_none();
        if write.workflow.is_some() || row.is_some() {
            held.store(write).await.map_err(CallError::into_status)?;
        }
        Ok(())
    }
}

impl ReadingStart<'_> {
    /// All subscriptions that feed one journal must name its entities alike, also under a new group.
    /// `siblings` names the live ones, which may not have been taken over yet.
    pub async fn key_reading(
        &self,
        record: &mut PositionRecord,
        siblings: &[Arc<str>],
    ) -> Result<KeyReading, StoreError> {
        if record.verbatim_keys_for.is_none() && self.log.kind == BrokerKind::Kafka {
            let mut is_verbatim = false;
            for name in siblings {
                is_verbatim |=
                    !SubscriptionRecord::read(self.journal, name).await?.furthest.is_empty();
            }
            let all = HostRecord::<PositionRecord>::positions(self.journal).await?;
            is_verbatim |=
                all.iter().any(|(_, it)| it.verbatim_keys_for.as_deref() == Some(self.target));
            record.verbatim_keys_for = is_verbatim.then(|| self.target.into());
        }
        Ok(if record.verbatim_keys_for.is_some() {
            KeyReading::Verbatim
        } else {
            KeyReading::Decoded
        })
    }

    /// Adds what a node has read that leaves the position to the broker.
    pub async fn take_over(&self, record: &mut PositionRecord) -> Result<(), StartFault> {
        let older = SubscriptionRecord::read(self.journal, self.name).await?;
        let Some(topic) = older.read_by_older_node(record) else { return Ok(()) };
        if !older.incarnation.is_empty() {
            record.verbatim_keys_for = Some(self.target.into());
        }
        let (fresh, offsets) = if older.furthest.is_empty() {
            let log = match self.brokers.log(&topic, self.group).await {
                Ok(log) => log,
                Err(error) if topic.overlaps(self.topic) => return Err(error.into()),
                Err(_) => return Ok(()),
            };
            if log.group.is_empty() {
                let is_lost = topic.overlaps(self.topic)
                    && record.find(&topic.name, &log).is_none()
                    && self.may_have_read(&log).await?;
                let reason = "the broker has lost the group, and the store has no position yet";
                return if is_lost { Err(self.needs_operator(reason)) } else { Ok(()) };
            }
            (TopicPosition::new(&topic.name, &log), log.group)
        } else {
            let (name, log_id) = (topic.name, older.incarnation);
            (TopicPosition { name, log_id, ..TopicPosition::default() }, older.furthest)
        };
        let known = record.positions.iter().find(|it| it.key() == fresh.key() && !it.is_moved);
        let mut position = known.filter(|it| !it.is_copy).cloned().unwrap_or(fresh);
        position.catch_up(&offsets);
        (position.newest_ms, position.newest_offset) = (clock::unix_ms(), None);
        record.put(position);
        Ok(())
    }

    /// An older node does not say which stream it has read. One that did not exist at the last deploy counts as new.
    async fn may_have_read(&self, log: &TopicLog) -> Result<bool, StartFault> {
        let revision = self.journal.newest_revision().await?;
        let life_ms = log.identity.created_ns / 1_000_000..=clock::unix_ms();
        Ok(ends(log)? != firsts(log)
            && revision.is_some_and(|it| life_ms.contains(&it.created_at_ms)))
    }

    /// Whether an older node has begun this topic, so that `from: NOW` holds no longer.
    pub async fn has_begun(&self) -> Result<bool, StartFault> {
        let older = SubscriptionRecord::read(self.journal, self.name).await;
        Ok(older?.topic == self.topic.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use stead_common::broker::{BrokerTopic, LogIdentity, TopicLog, VoidBrokers};
    use stead_common::telemetry::Metrics;
    use stead_journal::OwnedShards;
    use stead_journal::memory::MemoryStore;
    use stead_registry::Start;

    const NAME: &str = "topic:readings/sensors";

    /// Starts a reading of Kafka, which 69c1b509 has read up to offset 7, with the broker's group at this offset.
    async fn start(group: u64) -> Result<(u64, KeyReading), StartFault> {
        let journal =
            Journal::start(MemoryStore::default(), OwnedShards::alone(), Metrics::default());
        let topic = BrokerTopic { connection: "default".into(), name: "readings".into() };
        let log = TopicLog {
            kind: BrokerKind::Kafka,
            identity: LogIdentity { id: "log".into(), created_ns: 0 },
            home: String::new(),
            partitions: [(0, Ok(0..9))].into(),
            group: [(0, group)].into(),
            set_by_others: Default::default(),
        };
        let older = SubscriptionRecord {
            furthest: [(0, 7)].into(),
            ..SubscriptionRecord::of(&topic, &log)
        };
        SubscriptionRecord::change(&journal, NAME, |record| *record = older.clone()).await?;
        let start = ReadingStart {
            journal: &journal,
            brokers: &VoidBrokers,
            name: NAME,
            group: "sensors",
            target: "sensor",
            topic: &topic,
            from: Start::Now,
            log: &log,
        };
        let mut record = PositionRecord::default();
        let position = start.find(&mut record).await?;
        Ok((position.next[&0], start.key_reading(&mut record, &[]).await?))
    }

    #[tokio::test]
    async fn a_reading_of_kafka_goes_on_with_its_position_and_its_entity_ids() {
        assert_eq!(start(7).await.unwrap(), (7, KeyReading::Verbatim));
    }

    #[tokio::test]
    async fn a_group_that_is_ahead_of_the_store_needs_an_operator() {
        let fault = start(8).await.unwrap_err();
        assert!(matches!(fault, StartFault::NeedsOperator { .. }), "{fault}");
        assert!(fault.to_string().contains(&format!("stead consumers move {NAME}")), "{fault}");
    }
}
