//! Keeps the calls of methods within their declared rates and concurrency, in the whole cluster.
//!
//! The store has a record for each limit and each value of its field. A node changes it by compare-and-swap before calls
//! begin, for many at once. So no node owns a limit, and a kill or a move of shards loses no count.
//!
//! A call counts until one period after its end, because nobody knows when between its start and its end a request of it
//! reaches the provider.
//!
//! A record's key is a hash, so the store never has the field's value. A restored backup has the counts of the time
//! when it was taken. A node makes its writes for one limit one after the other, and lets stored effects and other
//! callers take turns.
//!
//! If a workflow is cancelled while a step waits for a limit, the step is withdrawn. But if the target is an entity and
//! an earlier call cannot be ruled out, the step keeps waiting and is called, because only the response tells whether
//! there is something to undo.
//!
//! A call of a consumer, a subscription or a bulk run that a limit defers uses up no attempt. A timer's call fails
//! instead, and the timer is retried. A retry that gets the stored response of its idempotency key does not count
//! against `rate` or `concurrency`, and neither does the evaluation of a live method. A retry whose forward runs a
//! function again does count.

mod queues;
mod record;
mod rounds;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::driver::{DrivenWork, DueWork, WorkDriver};
use crate::limiter::queues::{CallerTurn, LimitGate};
use crate::limiter::record::{booking_for, millis};
use crate::limiter::rounds::{LimitRounds, LimitSweep};
use crate::limits::{LIMIT_REPEATED_WAIT_MAX, LIMIT_RETRY_MAX, LIMIT_RETRY_MIN, LIMIT_WAIT_MAX};
use crate::request::{Request, SentBy};
use stead_common::Status;
use stead_common::clock::{self, Instant};
use stead_common::telemetry::LimitLabels;
use stead_common::trace::SpanKind;
use stead_journal::{EffectId, Journal, StoredCall};
use stead_registry::{DeclaredLimit, Kind, MethodLimit, Registry};

pub use queues::{LimitPermit, LimitTicket};
pub use rounds::EffectTurn;

type DrivenGate = (Arc<LimitGate>, DrivenWork);

pub struct MethodLimiter {
    driver: WorkDriver,
    journal: Journal,
    registry: Registry,
    /// Random. A node that starts again must not take the calls of its earlier process for its own.
    process: u64,
    gates: Mutex<HashMap<Arc<str>, DrivenGate>>,
    pub(crate) turns: mpsc::UnboundedSender<EffectTurn>,
    closed: CancellationToken,
    _sweep: DrivenWork,
}

/// The calls of this node under one limit.
#[derive(Default)]
pub struct LimitLoad {
    pub limit: Arc<DeclaredLimit>,
    pub running: u64,
    pub waiting_effects: u64,
    pub waiting_callers: u64,
    pub longest_wait: Duration,
    pub deferred: u64,
}

impl MethodLimiter {
    /// `turns` gets at most one entry for each effect that was [queued](Self::queue).
    pub(crate) fn new(
        driver: &WorkDriver,
        (registry, journal): (Registry, Journal),
        process: u64,
        turns: mpsc::UnboundedSender<EffectTurn>,
    ) -> Self {
        let _sweep = driver.drive(LimitSweep(journal.clone()));
        let (gates, closed) = Default::default();
        Self { driver: driver.clone(), journal, registry, process, gates, turns, closed, _sweep }
    }

    /// Callers stop waiting, because the node stops.
    pub fn close(&self) {
        self.closed.cancel();
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.closed.is_cancelled()
    }

    pub(crate) fn queue(
        &self,
        limit: &MethodLimit,
        id: EffectId,
        call: &StoredCall,
    ) -> LimitTicket {
        self.gate(&limit.declared).add_effect(limit.key(&call.payload), id, call.created_ms)
    }

    pub(crate) fn queued(&self, limit: &MethodLimit) -> usize {
        self.gate(&limit.declared).queues.lock().effects
    }

    /// Waits until a call may begin, or says when to come again. No permit is needed if a deploy has removed the limit.
    pub(crate) async fn admit(&self, request: &Request) -> Result<Option<LimitPermit>, Status> {
        let permit = self.acquire(request, None).await?;
        Ok(permit.inspect(LimitPermit::begin))
    }

    /// The same for so many calls of an atomic command, all or none. They run one after the other, so they take one place
    /// of a concurrency. Until the permit has [begun](LimitPermit::begin), dropping it gives them back.
    pub(crate) async fn book(
        &self,
        request: &Request,
        calls: u64,
    ) -> Result<Option<LimitPermit>, Status> {
        self.acquire(request, Some(calls)).await
    }

    async fn acquire(
        &self,
        request: &Request,
        together: Option<u64>,
    ) -> Result<Option<LimitPermit>, Status> {
        let _span = request.span(SpanKind::Internal, "wait for the limit of ");
        let began = clock::now();
        loop {
            let live = self.registry.live();
            let method = live.method(request.service.name.as_str(), &request.method.name);
            let Some(limit) = method.and_then(|(_, it)| it.limit.as_deref()) else {
                return Ok(None);
            };
            let sender = request.chain.names().last().and_then(|path| {
                let (service, method) = path.trim_start_matches('/').split_once('/')?;
                live.method(service, method)
            });
            // The host repeats such a call without running an action again, so it need not hold up others.
            let is_repeated = matches!(request.sent_by, SentBy::Timer(_))
                || request.chain.repeater().is_some()
                    && sender.is_none_or(|(service, _)| service.kind != Kind::Action);
            let most = if is_repeated { LIMIT_REPEATED_WAIT_MAX } else { LIMIT_WAIT_MAX };
            let until = began + most.min(request.deadline.saturating_duration_since(began) / 2);
            let gate = self.gate(&limit.declared);
            let booking = together.map_or(0, |calls| booking_for(&limit.declared, calls));
            let waiting =
                turn(&gate, limit, request, booking, is_repeated && sender.is_some(), until);
            let free_ms = match self.closed.run_until_cancelled(waiting).await {
                None => return Err(Status::unavailable("the node is stopping; a retry is safe")),
                Some(None) => continue,
                Some(Some(Ok(permit))) => return Ok(Some(permit)),
                Some(Some(Err(free_ms))) => free_ms,
            };
            let (declared, name) = (&limit.declared, &limit.declared.name);
            if !is_repeated && gate.queues.lock().is_store_away {
                return Err(Status::unavailable(format!(
                    "the store cannot count the calls of {name}; the call was not run, and a retry is safe"
                )));
            }
            // It may wait for itself, so this must use up its attempts.
            if sender
                .and_then(|(_, it)| it.limit.as_ref())
                .is_some_and(|it| it.declared.name == *name)
            {
                return Err(Status::resource_exhausted(format!(
                    "{name} is at its limit ({declared}), and was called by a method that counts against the same limit; move that method to another service"
                )));
            }
            return Err(self.defer(declared, free_ms, is_repeated));
        }
    }

    fn defer(&self, limit: &DeclaredLimit, free_ms: u64, is_repeated: bool) -> Status {
        let labels = LimitLabels { limit: limit.name.clone() };
        self.journal.metrics().limit_deferred.get_or_create(&labels).inc();
        let mut after =
            Duration::from_millis(free_ms.saturating_sub(clock::unix_ms())).max(LIMIT_RETRY_MIN);
        let (name, seconds) = (&limit.name, millis(after).div_ceil(1_000));
        if is_repeated && !clock::stands_still() {
            after = after.min(LIMIT_RETRY_MAX);
        }
        Status::wait(
            format!(
                "{name} is at its limit ({limit}); the call was not run, so try again in {seconds} s"
            ),
            after,
        )
    }

    /// Of every live limit, by name.
    pub fn loads(&self) -> Vec<LimitLoad> {
        let live = self.registry.live();
        let limits: BTreeMap<_, _> = live.limits().map(|it| (&it.name, it)).collect();
        let load = |limit: &Arc<DeclaredLimit>| {
            let gate = self.gates.lock().get(&limit.name).map(|(gate, _)| gate.clone());
            let Some(gate) = gate else {
                return LimitLoad { limit: limit.clone(), ..LimitLoad::default() };
            };
            let labels = LimitLabels { limit: limit.name.clone() };
            let deferred = self.journal.metrics().limit_deferred.get_or_create(&labels).get();
            let queues = gate.queues.lock();
            let waited_ms = queues.oldest_ms().map_or(0, |ms| clock::unix_ms().saturating_sub(ms));
            LimitLoad {
                limit: limit.clone(),
                running: queues.running,
                waiting_effects: queues.effects as u64,
                waiting_callers: queues.callers as u64,
                longest_wait: Duration::from_millis(waited_ms),
                deferred,
            }
        };
        limits.into_values().map(load).collect()
    }

    /// For a test host, whose clock ends no sleep.
    pub(crate) fn next_work(&self) -> Option<DueWork> {
        let gates = self.gates.lock();
        let work = gates.iter().filter_map(|(name, (gate, _))| {
            let due_ms = gate.queues.lock().next_work_ms()?;
            gate.changed.notify_one();
            Some(DueWork { due_ms, what: format!("a call of {name}") })
        });
        work.min()
    }

    fn gate(&self, limit: &Arc<DeclaredLimit>) -> Arc<LimitGate> {
        let start = || {
            let gate = Arc::new(LimitGate::new());
            let rounds = LimitRounds {
                gate: gate.clone(),
                limit: limit.clone(),
                process: self.process,
                journal: self.journal.clone(),
                registry: self.registry.clone(),
                revisions: self.registry.watch(),
                turns: self.turns.clone(),
                generation: None,
                stepped_ms: 0,
            };
            (gate, self.driver.drive(rounds))
        };
        self.gates.lock().entry(limit.name.clone()).or_insert_with(start).0.clone()
    }
}

/// None if the caller must queue again.
async fn turn(
    gate: &Arc<LimitGate>,
    limit: &MethodLimit,
    request: &Request,
    booking: u64,
    is_stored_forward: bool,
    until: Instant,
) -> Option<CallerTurn> {
    let bytes = gate.caller_bytes.try_acquire_many(request.payload.len() as u32);
    let forward = gate.forwards.try_acquire_many(is_stored_forward.into());
    let (Ok(_bytes), Ok(_forward)) = (bytes, forward) else { return Some(Err(0)) };
    // No period passes while the caller of a test host waits.
    let patience = if clock::stands_still() { Duration::ZERO } else { until - clock::now() };
    match gate.add_caller(limit.key(&request.payload), booking, clock::unix_ms() + millis(patience))
    {
        Ok((_ticket, turn)) => {
            tokio::time::timeout_at(until, turn).await.map_or(Some(Err(0)), Result::ok)
        }
        Err(free_ms) => Some(Err(free_ms)),
    }
}
