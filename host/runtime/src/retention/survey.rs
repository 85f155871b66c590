//! Gives tasks to the entities that were there before their type got an expiry or a trim. It also runs the conversions that
//! retention needs of earlier releases.
//!
//! The leader does it. A record in the store says what is done.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::sync::watch;

use crate::driver::{NextStep, ShardWork, StopStage, WorkError, WorkKind, WorkStep, for_pages};
use crate::entity::endings::Clearance;
use crate::limits::{RETENTION_LOOKS_EVERY, SURVEY_REPEATED_AFTER};
use crate::retention::outcome::RetentionNode;
use crate::retention::record::{RetentionRecord, RetentionRule};
use crate::retention::{fast_clock, log};
use crate::upgrade::{from_69c1b509, from_ca77ce74};
use stead_common::{Address, Revision, clock};
use stead_journal::{EntityFilter, Journal, StoreError, TaskKey};
use stead_registry::host_record::{HostRecord, RecordKey};
use stead_registry::kind::ending;
use stead_registry::{Live, Service};

pub struct RetentionSurvey {
    node: Arc<RetentionNode>,
    revisions: watch::Receiver<Revision>,
    /// What the record said last, so that an idle node reads nothing.
    known: RetentionRecord,
}

impl RetentionSurvey {
    pub fn new(node: Arc<RetentionNode>) -> Self {
        Self { revisions: node.registry.watch(), node, known: RetentionRecord::default() }
    }
}

impl ShardWork for RetentionSurvey {
    const KIND: WorkKind = WorkKind::Retention;
    const STOPS: StopStage = StopStage::BeforeHandOver;
    const FAILURE: &'static str = "cannot look for entities to expire or purge yet";
    const RUNS_IN_PAUSE: bool = true;

    async fn step(&mut self, _: &WorkStep) -> Result<NextStep, WorkError> {
        self.revisions.mark_unchanged();
        step(&self.node, &mut self.known).await?;
        let journal = &self.node.journal;
        if self.known.has_scanned_entities && journal.owned_shards().is_leader() {
            fast_clock::follow(&self.node, &mut self.known).await?;
            if self.known.marks_due_ms <= clock::unix_ms() {
                self.known.marks_due_ms = mark_expiries_once(journal).await?;
            }
        }
        Ok(NextStep::After(RETENTION_LOOKS_EVERY))
    }

    async fn woken(&mut self) {
        if self.revisions.changed().await.is_err() {
            std::future::pending().await
        }
    }
}

async fn step(node: &RetentionNode, known: &mut RetentionRecord) -> Result<(), StoreError> {
    let (journal, live) = (&node.journal, node.registry.live());
    let clearance = &node.entities.endings().clearance;
    let is_leader = journal.owned_shards().is_leader();
    let is_again = |record: &RetentionRecord| (1..=clock::unix_ms()).contains(&record.again_ms);
    let is_behind = known.revision != live.revision.0 || is_again(known);
    // A store without a revision stays empty, so that it can be copied into.
    if live.revision == Revision::default()
        || known.has_scanned_entities && !(is_leader && is_behind)
    {
        return Ok(());
    }
    // The file exists from the start, so that a restore can tell a log without entries from a lost one.
    if let Err(status) = node.log_file.fill(journal).await {
        tracing::warn!(error = status.message, "no erasure can be finished");
    }
    let mut stored = RetentionRecord::read(journal).await?;
    if is_leader {
        let record = &mut stored.value;
        record.note_streams(&live);
        record.log_identity = log::identity(node.log_file.path()).unwrap_or_default();
        record.log_file = node.log_file.path().to_string_lossy().into_owned();
        if !record.has_scanned_entities {
            from_ca77ce74::scan_entities(journal, node.entities.endings().purge_after).await?;
            record.has_scanned_entities = true;
        } else if record.revision <= live.revision.0
            || node.newest_revision().await.is_some_and(|it| it.revision == live.revision)
        {
            let is_again = is_again(record);
            follow_types(journal, &live, record, is_again).await?;
        }
        if !stored.store(journal).await? {
            return Ok(());
        }
    }
    if stored.value.has_scanned_entities {
        clearance
            .send_if_modified(|it| std::mem::replace(it, Clearance::Given) != Clearance::Given);
    }
    *known = stored.value;
    Ok(())
}

/// Returns when this is due: never once it is done, or at a time that a node of 0.2.0 has set.
async fn mark_expiries_once(journal: &Journal) -> Result<u64, StoreError> {
    let due_ms = RetentionRecord::read(journal).await?.value.marks_due_ms;
    if due_ms > clock::unix_ms() {
        return Ok(due_ms);
    }
    from_69c1b509::mark_expiries(journal).await?;
    let note = |record: &mut RetentionRecord| record.marks_due_ms = ending::NEVER_MS;
    HostRecord::change(journal, RecordKey::Retention, note).await.map(|()| ending::NEVER_MS)
}

/// Has the entities of each type looked at whose rule has changed. A revision that was missed may have had any.
async fn follow_types(
    journal: &Journal,
    live: &Live,
    record: &mut RetentionRecord,
    is_again: bool,
) -> Result<(), StoreError> {
    let has_missed = !(record.revision..=record.revision + 1).contains(&live.revision.0);
    let mut rules = BTreeMap::new();
    if is_again {
        record.again_ms = 0;
    }
    for service in live.services.values() {
        let Service { lifetime, journal: name, .. } = &**service;
        let keys =
            [lifetime.expire_after.map(|_| TaskKey::EXPIRE), lifetime.keep.map(|_| TaskKey::TRIM)];
        let keys: Vec<TaskKey> = keys.into_iter().flatten().collect();
        if keys.is_empty() {
            continue;
        }
        let rule = RetentionRule::of(live, service);
        let is_new = has_missed || record.rules.get(name.as_str()) != Some(&rule);
        if is_new || is_again {
            let filter = EntityFilter { journal: Some(name.clone()), ..EntityFilter::default() };
            let due = |of: &Address, key: &TaskKey| {
                (of.clone(), ending::task(*key, Some(clock::unix_ms())))
            };
            let tasks = |addresses: Vec<Address>| {
                let tasks =
                    addresses.iter().flat_map(|of| keys.iter().map(move |key| due(of, key)));
                std::future::ready(Ok(tasks.collect()))
            };
            for_pages(journal, filter, tasks).await?;
        }
        if is_new {
            record.again_ms = ending::later(clock::unix_ms(), SURVEY_REPEATED_AFTER);
        }
        rules.insert(name.to_string(), rule);
    }
    (record.revision, record.rules) = (live.revision.0, rules);
    Ok(())
}
