//! The loops that read and write the records of limits.

use std::sync::Arc;
use std::time::Duration;

use prost::Message as _;
use tokio::sync::{mpsc, watch};

use crate::driver::{NextStep, ShardWork, StopStage, WorkError, WorkKind, WorkStep};
use crate::limiter::queues::{GrantedTurn, LimitGate, LimitPermit};
use crate::limiter::record::{LimitDecision, LimitDemand, LimitRecord, millis};
use crate::limits::{
    LIMIT_CLOCK_SETBACK_MAX, LIMIT_RECORDS_SWEPT_EVERY, LIST_PAGE_MAX, WALL_CLOCK_LOOKS_EVERY,
};
use stead_common::telemetry::LimitLabels;
use stead_common::{Message, Revision, clock};
use stead_journal::{EffectId, Journal, LIMIT_RECORDS, StoreError};
use stead_registry::{DeclaredLimit, LimitKey, Registry};

/// The end of the wait of effects.
pub enum EffectTurn {
    Granted(EffectId, LimitPermit),
    /// The limit or the clock has changed, so these must queue again.
    Dismissed(Vec<EffectId>),
    /// This effect starts again: it is the first in its workflow's line, or must queue again.
    Next(EffectId),
}

/// Serves the queues of one limit. It has one statement in flight, which leaves the store's connections to others.
pub(super) struct LimitRounds {
    pub(super) gate: Arc<LimitGate>,
    pub(super) limit: Arc<DeclaredLimit>,
    pub(super) process: u64,
    pub(super) journal: Journal,
    pub(super) registry: Registry,
    pub(super) revisions: watch::Receiver<Revision>,
    pub(super) turns: mpsc::UnboundedSender<EffectTurn>,
    /// The generation of the registry in which `limit` was last found.
    pub(super) generation: Option<u64>,
    pub(super) stepped_ms: u64,
}

impl ShardWork for LimitRounds {
    const KIND: WorkKind = WorkKind::Effects;
    const STOPS: StopStage = StopStage::Last;
    const FAILURE: &'static str = "cannot count the calls of a method with a limit; they wait";
    const RUNS_IN_PAUSE: bool = true;
    const FINISHES_STEPS: bool = true;

    async fn step(&mut self, _: &WorkStep) -> Result<NextStep, WorkError> {
        let before_ms = std::mem::replace(&mut self.stepped_ms, clock::unix_ms());
        if self.follow_deploy() || self.stepped_ms + millis(LIMIT_CLOCK_SETBACK_MAX) < before_ms {
            let effects = self.gate.queues.lock().dismiss();
            _ = self.turns.send(EffectTurn::Dismissed(effects));
        }
        let result = self.round(false).await.and(self.round(true).await);
        let (metrics, labels) =
            (self.journal.metrics(), LimitLabels { limit: self.limit.name.clone() });
        let queues = self.gate.queues.lock();
        metrics.limit_running.get_or_create(&labels).set(queues.running as i64);
        metrics.limit_waiting.get_or_create(&labels).set((queues.callers + queues.effects) as i64);
        result?;
        Ok(queues.next_look_ms().map_or(NextStep::WhenWoken, |at_ms| {
            let wait = Duration::from_millis(at_ms.saturating_sub(clock::unix_ms()));
            NextStep::After(wait.min(WALL_CLOCK_LOOKS_EVERY))
        }))
    }

    async fn woken(&mut self) {
        tokio::select! {
            () = self.gate.changed.notified() => {}
            Ok(()) = self.revisions.changed() => {}
        }
    }
}

impl LimitRounds {
    /// Whether the limit has changed or is gone.
    fn follow_deploy(&mut self) -> bool {
        let live = self.registry.live();
        if self.generation == Some(live.generation) {
            return false;
        }
        let Some(limit) = live.limits().find(|it| it.name == self.limit.name) else { return true };
        self.generation = Some(live.generation);
        std::mem::replace(&mut self.limit, limit.clone()) != *limit
    }

    async fn round(&self, of_ready: bool) -> Result<(), StoreError> {
        let asked = self.gate.queues.lock().ask(of_ready, clock::unix_ms());
        let Some((key, demand)) = asked else { return Ok(()) };
        let decision = self.decide(key, demand).await;
        let decision = decision.inspect_err(|_| self.gate.queues.lock().failed(key))?;
        for turn in self.gate.decided(key, demand, decision) {
            match turn {
                GrantedTurn::Caller(caller, turn) => _ = caller.send(turn),
                GrantedTurn::Effect(id, permit) => {
                    _ = self.turns.send(EffectTurn::Granted(id, permit))
                }
            }
        }
        Ok(())
    }

    /// Decides again if another node was faster.
    async fn decide(
        &self,
        key: LimitKey,
        demand: LimitDemand,
    ) -> Result<LimitDecision, StoreError> {
        let (key, asker) =
            (key.to_string(), (self.process, self.journal.owned_shards().is_alone()));
        loop {
            let stored = self.journal.view_row(LIMIT_RECORDS, &key).await?;
            let before = stored.as_ref().map(decode).unwrap_or_default();
            let mut record = before.clone();
            let decision = record.decide(&self.limit, asker, demand, clock::unix_ms());
            let new = Message::new("stead.LimitRecord", record.encode_to_vec());
            if record == before
                || self.journal.swap_view_row(LIMIT_RECORDS, &key, stored.as_ref(), &new).await?
            {
                return Ok(decision);
            }
        }
    }
}

fn decode(stored: &Message) -> LimitRecord {
    LimitRecord::decode(stored.data.clone()).unwrap_or_else(|error| {
        tracing::warn!(%error, "a record of the store is damaged, and counts as empty");
        LimitRecord::default()
    })
}

/// The leader deletes the records that have expired, also those of limits that are gone.
pub(super) struct LimitSweep(pub(super) Journal);

impl ShardWork for LimitSweep {
    const KIND: WorkKind = WorkKind::Retention;
    const STOPS: StopStage = StopStage::BeforeHandOver;
    const FAILURE: &'static str = "cannot delete the expired counts of limits; trying again";

    async fn step(&mut self, _: &WorkStep) -> Result<NextStep, WorkError> {
        let (journal, mut after) = (&self.0, None);
        while journal.owned_shards().is_leader() {
            let page = journal.list_view(LIMIT_RECORDS, after.as_deref(), LIST_PAGE_MAX).await?;
            if page.is_empty() {
                break;
            }
            for row in page {
                if let Some(stored) =
                    row.row.filter(|it| decode(it).expires_ms <= clock::confirmed_ms())
                {
                    journal.remove_view_row(LIMIT_RECORDS, &row.key, &stored).await?;
                }
                after = Some(row.key);
            }
        }
        Ok(NextStep::After(LIMIT_RECORDS_SWEPT_EVERY))
    }
}
