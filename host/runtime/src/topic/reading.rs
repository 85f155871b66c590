//! The loops of one subscription on this node. It reads while the node owns the subscription's shard.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::driver::{
    DrivenWork, NextStep, ShardWork, StopStage, WorkDriver, WorkError, WorkKind, WorkStep,
};
use crate::limits;
use crate::topic::framing::KeyReading;
use crate::topic::handler::{MessageHandler, subscription_address};
use crate::topic::lanes::MessageLanes;
use crate::topic::progress::ReadingProgress;
use crate::topic::publisher::ungranted;
use crate::topic::record::{PositionRecord, SubscriptionRecord};
use crate::topic::removals::{self, UnreadAtRemoval};
use crate::topic::start::ReadingStart;
use crate::topic::stray_keys::StrayKeys;
use crate::upgrade::from_372af5cd::OlderFeeds;
use stead_common::broker::{BrokerTopic, TopicLog, TopicReader, TopicReading};
use stead_common::telemetry::GroupLabels;
use stead_common::{Fence, LogThrottle, ServiceName, clock, text};
use stead_journal::StoreError;
use stead_registry::{Live, Start, Subscribe};

#[derive(Clone, PartialEq)]
pub struct TopicGroup {
    pub name: Arc<str>,
    pub service: ServiceName,
    /// As the broker knows it.
    pub group: String,
    /// The journal that it feeds, or else its service.
    target: String,
    start: Start,
    /// The revisions that have removed one of its methods.
    removed_by: BTreeSet<u64>,
    /// The error says that it is not granted.
    pub topic: Result<BrokerTopic, String>,
}

impl TopicGroup {
    pub fn all(live: &Live) -> BTreeMap<Arc<str>, Self> {
        let mut all = BTreeMap::new();
        for service in live.services.values() {
            for subscribe in service.methods.values().filter_map(|it| it.subscribe()) {
                let Subscribe { topic, group, start, .. } = subscribe.clone();
                let name: Arc<str> = subscribe.full_group().into();
                let topic = service.module.topic(&topic).ok_or_else(|| ungranted(&topic));
                let journal = Some(service.journal.as_str()).filter(|it| !it.is_empty());
                let target = journal.unwrap_or(service.name.as_str()).to_owned();
                let removed_by = removals::revisions(live, &name);
                let service = service.name.clone();
                all.insert(
                    name.clone(),
                    Self { name, service, group, target, start, removed_by, topic },
                );
            }
        }
        all
    }

    pub fn start_in<'a>(
        &'a self,
        handler: &'a MessageHandler,
        topic: &'a BrokerTopic,
        log: &'a TopicLog,
    ) -> ReadingStart<'a> {
        let (journal, brokers) = (&handler.journal, &*handler.publisher.brokers);
        ReadingStart {
            journal,
            brokers,
            name: &self.name,
            group: &self.group,
            target: &self.target,
            topic,
            from: self.start,
            log,
        }
    }
}

struct GroupReading {
    handler: Arc<MessageHandler>,
    group: TopicGroup,
    topic: BrokerTopic,
    /// Why the last reading has ended, or has not begun.
    fault: Mutex<Option<String>>,
    /// Why a message is being retried.
    retried: Mutex<Option<String>>,
    progress: Mutex<Weak<ReadingProgress>>,
}

struct OpenedReading {
    reader: Box<dyn TopicReader>,
    progress: Arc<ReadingProgress>,
    log: TopicLog,
    keys: KeyReading,
    strays: StrayKeys,
    unread: Vec<UnreadAtRemoval>,
}

pub fn start(
    driver: &WorkDriver,
    handler: &Arc<MessageHandler>,
    group: TopicGroup,
) -> Vec<DrivenWork> {
    let Ok(topic) = group.topic.clone() else { return Vec::new() };
    let reading = Arc::new(GroupReading {
        handler: handler.clone(),
        group,
        topic,
        fault: Mutex::default(),
        retried: Mutex::default(),
        progress: Mutex::default(),
    });
    let report = ReadingReport {
        reading: reading.clone(),
        has_fault: false,
        warnings: LogThrottle::default(),
    };
    vec![driver.drive(reading), driver.drive(report)]
}

impl ShardWork for Arc<GroupReading> {
    const KIND: WorkKind = WorkKind::Topics;
    const STOPS: StopStage = StopStage::BeforeHandOver;
    const FAILURE: &'static str = "a subscription cannot read";
    /// Messages that were read are acknowledged first.
    const FINISHES_STEPS: bool = true;

    fn longest_backoff() -> Duration {
        limits::BROKER_BACKOFF_MAX
    }

    /// Reads until there is a fault, the shard leaves or the subscription stops.
    async fn step(&mut self, step: &WorkStep) -> Result<NextStep, WorkError> {
        let Some(fence) = self.fence() else { return Ok(NextStep::WhenWoken) };
        let Err(reason) = self.read(fence, &step.stop).await else {
            return Ok(NextStep::After(limits::BROKER_BACKOFF_MIN));
        };
        self.handler.publisher.count_fault(&self.group.name);
        *self.fault.lock() = Some(reason.clone());
        Err(WorkError(format!("{}: {reason}", self.group.name)))
    }
}

impl GroupReading {
    fn fence(&self) -> Option<Fence> {
        let shards = self.handler.journal.owned_shards();
        let shard = shards.shard_of(&subscription_address(&self.group.name));
        Some(Fence { shard, epoch: shards.served(shard)? })
    }

    async fn read(&self, fence: Fence, stop: &CancellationToken) -> Result<(), String> {
        let (journal, name) = (&self.handler.journal, &self.group.name);
        // The reading of an earlier grant may not have stored its last position yet.
        let gate = self.handler.gates.of(name);
        let _entered = gate.entry.lock().await;
        let mut is_over = pin!(async {
            tokio::select! {
                _ = stop.run_until_cancelled(journal.owned_shards().left(fence.shard, fence.epoch)) => {}
                () = gate.interrupt.notified() => {}
            }
        });
        let opened = tokio::select! {
            biased;
            () = &mut is_over => None,
            opened = Box::pin(self.open()) => opened?,
        };
        *self.fault.lock() = None;
        let Some(OpenedReading { reader, progress, log, keys, strays, unread }) = opened else {
            return Ok(());
        };
        let dead_letters = journal.outbox_of(&subscription_address(name), 1).await;
        let had_dead_letters = !dead_letters.map_err(|it| it.to_string())?.is_empty();
        *self.progress.lock() = Arc::downgrade(&progress);
        tracing::info!(group = &**name, topic = %self.topic, "a subscription begins to read");
        let (sender, events) = mpsc::channel(limits::SUBSCRIPTION_QUEUE_MAX);
        let ((done, acknowledgements), end) = (mpsc::unbounded_channel(), CancellationToken::new());
        let has_failed = sender.downgrade();
        let reader =
            AbortOnDropHandle::new(stead_common::spawn(reader.run(sender, acknowledgements)));
        let (keep, ends) =
            (progress.clone().keep(journal.clone(), done, end.clone()), end.clone().drop_guard());
        let keeper = AbortOnDropHandle::new(stead_common::spawn(async move {
            let _ends = ends;
            keep.await
        }));
        // A subscription that is full reads nothing, and so would not notice that the reader has ended.
        let reader_ends = async {
            while has_failed.strong_count() > 0 {
                tokio::time::sleep(limits::SUBSCRIPTION_REPORTS_EVERY).await;
            }
        };
        let ending = async {
            tokio::select! {
                () = is_over => {}
                () = end.cancelled() => {}
                () = reader_ends => {}
            }
        };
        let lanes = MessageLanes::new(
            &self.handler,
            (name, fence),
            (keys, strays),
            &log,
            &unread,
            had_dead_letters,
            &self.retried,
        );
        lanes.run(events, &progress, ending).await;
        end.cancel();
        *self.retried.lock() = None;
        let (kept, read) = (keeper.await, reader.await);
        kept.map_err(|it| it.to_string())??;
        read.map_err(|it| it.to_string())?.map_err(|it| it.to_string())
    }

    /// Stores the start before the broker hears of it. None if another writer has come in between.
    async fn open(&self) -> Result<Option<OpenedReading>, String> {
        let Self { handler, group: TopicGroup { name, group, .. }, topic, .. } = self;
        let (journal, brokers) = (&handler.journal, &handler.publisher.brokers);
        let of_store = |error: StoreError| error.to_string();
        let mut siblings = TopicGroup::all(&handler.registry.live());
        siblings.retain(|_, it| it.target == self.group.target);
        let siblings = Vec::from_iter(siblings.into_keys());
        let feeds =
            OlderFeeds::of(journal, &self.group.target, &siblings).await.map_err(of_store)?;
        let log = brokers.log(topic, group).await.map_err(|it| it.to_string())?;
        let mut record = PositionRecord::read(journal, name).await.map_err(of_store)?;
        let start = self.group.start_in(handler, topic, &log);
        let stored = record.value.find(&topic.name, &log);
        let reached = stored.map(|position| position.next.clone()).unwrap_or_default();
        let mut position =
            start.find(&mut record.value).await.map_err(|fault| fault.to_string())?;
        let keys = start.key_reading(&mut record.value, &siblings).await.map_err(of_store)?;
        let keys = feeds.key_reading(log.kind, keys);
        if !journal.owned_shards().lease_holds() {
            return Err("the node has no lease".to_owned());
        }
        removals::note(&mut record.value.removals, &self.group.removed_by, &position.next, &log);
        record.value.note_unread_rows(&reached, &position);
        let unread = record.value.removals.clone();
        record.value.put(position.clone());
        record.value.turn += 1;
        let strays = StrayKeys::new(&record.value);
        if !record.store(journal).await.map_err(of_store)? {
            return Ok(None);
        }
        let reading = TopicReading {
            group: group.clone(),
            log: log.identity.clone(),
            start: position.next.clone(),
            is_moved: std::mem::take(&mut position.is_moved),
            newest_offset: position.highest_read,
            unfinished: position.unfinished.iter().copied().collect(),
            epochs: position.epochs.clone(),
            former_names: self.former_names(&record.value, &log),
        };
        let reader = brokers.open(topic, &reading).await.map_err(|it| it.to_string())?;
        let begin = |record: &mut SubscriptionRecord| *record = SubscriptionRecord::of(topic, &log);
        SubscriptionRecord::change(journal, name, begin).await.map_err(of_store)?;
        let progress = ReadingProgress::new(
            name.clone(),
            log.kind,
            record.value.turn,
            position,
            reader.window(),
        );
        let stored = progress.store(journal).await.map_err(of_store)?;
        let progress = Arc::new(progress);
        Ok(stored.map(|_| OpenedReading { reader, progress, log, keys, strays, unread }))
    }

    /// Another subscription with the same group may read one of these subjects now.
    fn former_names(&self, record: &PositionRecord, log: &TopicLog) -> Vec<String> {
        let live = TopicGroup::all(&self.handler.registry.live());
        let is_read = |name: &str| {
            let own = live.values().filter(|it| it.group == self.group.group);
            own.flat_map(|it| &it.topic).any(|topic| topic.name == name)
        };
        let former =
            record.positions.iter().skip(1).filter(|it| it.is_in(log) && !is_read(&it.name));
        former.map(|it| it.name.clone()).collect()
    }
}

/// Sets the metrics, and tells the log and the other nodes what holds the subscription up.
struct ReadingReport {
    reading: Arc<GroupReading>,
    /// The record may have a fault of this node.
    has_fault: bool,
    warnings: LogThrottle<()>,
}

impl ShardWork for ReadingReport {
    const KIND: WorkKind = WorkKind::Topics;
    const STOPS: StopStage = StopStage::BeforeHandOver;

    async fn step(&mut self, _: &WorkStep) -> Result<NextStep, WorkError> {
        // Within the step, so that neither the start nor moving shards cause further requests to the broker.
        tokio::time::sleep(limits::SUBSCRIPTION_REPORTS_EVERY).await;
        if self.reading.fence().is_none() {
            self.withdraw();
            return Ok(NextStep::WhenWoken);
        }
        self.report().await;
        Ok(NextStep::After(Duration::ZERO))
    }
}

impl ReadingReport {
    async fn report(&mut self) {
        let GroupReading { handler, group, topic, fault, retried, progress } = &*self.reading;
        let (metrics, labels) =
            (&handler.publisher.metrics, GroupLabels { group: group.name.clone() });
        let behind = handler.behind(topic, &group.group).await;
        let stall = progress.lock().upgrade().and_then(|it| it.stall(&behind));
        if let Some(reason) = &stall
            && self.warnings.admit(&(), clock::now()).is_some()
        {
            tracing::warn!(group = &*group.name, %topic, reason, "a subscription stands still");
        }
        let stall = fault.lock().clone().or(stall);
        metrics.topic_stalled.get_or_create(&labels).set(stall.is_some().into());
        let fault = stall.or_else(|| retried.lock().clone()).unwrap_or_default();
        let fault = text::clip(&fault, limits::EFFECT_ERROR_BYTES_MAX);
        let note = |record: &mut SubscriptionRecord| fault.clone_into(&mut record.fault);
        if self.has_fault || !fault.is_empty() {
            let noted = SubscriptionRecord::change(&handler.journal, &group.name, note).await;
            self.has_fault = noted.is_err() || !fault.is_empty();
        }
        let gaps =
            PositionRecord::read(&handler.journal, &group.name).await.map(|it| it.value.gaps);
        for (gauges, count) in
            [(&metrics.topic_behind, behind.ok()), (&metrics.topic_gaps, gaps.ok())]
        {
            if let Some(count) = count {
                gauges.get_or_create(&labels).set(count.try_into().unwrap_or(i64::MAX));
            }
        }
    }

    fn withdraw(&self) {
        let GroupReading { handler, group, fault, .. } = &*self.reading;
        *fault.lock() = None;
        let metrics = &handler.publisher.metrics;
        for gauges in [&metrics.topic_behind, &metrics.topic_stalled, &metrics.topic_gaps] {
            gauges.remove(&GroupLabels { group: group.name.clone() });
        }
    }
}

impl Drop for ReadingReport {
    fn drop(&mut self) {
        self.withdraw();
    }
}
