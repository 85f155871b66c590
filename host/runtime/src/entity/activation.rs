//! Activation: an entity comes into memory, or backs off.

use std::sync::Arc;
use std::time::Duration;

use crate::entity::actor::{Actor, TurnGuard};
use crate::entity::connections::hubs::Hubs;
use crate::entity::crash::{CrashReport, Crashes};
use crate::entity::endings;
use crate::entity::instance::LiveInstance;
use crate::entity::load::{Home, LoadError, LoadedInstance, Loader};
use crate::entity::memory::MemoryShare;
use crate::entity::receipts::EntityReceipts;
use crate::entity::residents::Residents;
use crate::entity::sharing::MoveReason;
use crate::limits;
use crate::request::CallError;
use stead_common::clock::Instant;
use stead_common::telemetry::{CrashLabels, Metrics, TypeLabels};
use stead_common::trace::{SpanKind, Trace};
use stead_common::{FailureOrigin, FairPermit, Fence, JournalName, Status, backoff, clock};
use stead_journal::{EntityWrite, OwnedShards, StoreError, WorkflowRow, WorkflowState};
use stead_registry::canary::TurnEnd;
use stead_registry::{Kind, Registry, Service};
use stead_wasm::Failure;

pub(crate) struct Activator {
    pub(super) registry: Registry,
    pub(super) owned_shards: OwnedShards,
    pub(super) loader: Arc<Loader>,
    pub(super) residents: Arc<Residents>,
    pub(super) crashes: Arc<Crashes>,
    pub(crate) hubs: Hubs,
    pub(super) metrics: Metrics,
}

/// Why there is no instance, and when to try again.
pub(super) struct ActivationFailure {
    pub(super) error: CallError,
    pub(super) failures: u32,
    /// None: at once.
    pub(super) retry_at: Option<Instant>,
}

impl Activator {
    /// Makes an instance with all that is in the journal.
    pub(super) async fn activate(
        &self,
        guard: &mut TurnGuard,
        trace: &Trace,
    ) -> Result<Box<LiveInstance>, ActivationFailure> {
        let actor = guard.actor.clone();
        let mut span =
            trace.span(SpanKind::Internal, format_args!("activate {}", actor.address.journal));
        let started = clock::now();
        let live = self.registry.live();
        // Read before the journal is: the load sees all that was stored under earlier epochs.
        let Some(epoch) = self.owned_shards.epoch(actor.shard) else {
            return Err(passing(guard, CallError::NotHere));
        };
        let Some(service) = live.of_entity(&actor.address).cloned() else {
            let status = Status::unimplemented("this entity's type is no longer deployed");
            return Err(passing(guard, status.into()));
        };
        // The load must see the writes that are on their way. A failed write is reported to its own
        // callers; here only the journal counts.
        if let Some(write) = guard.last_write() {
            write.ended().await;
        }
        let is_alone = service.share == 1
            || guard.failures() > 0
            || actor.lives_alone()
            || self.crashes.count(&actor.address) >= limits::SHARED_CRASHES_MAX;
        let Some((permit, share)) = self.admit(&service, &actor, is_alone).await else {
            let status = Status::resource_exhausted(
                "the node has as many entities in memory as --hot-memory and --hot-entities allow, and all are busy; try \
                 again later",
            );
            return Err(passing(guard, status.into()));
        };
        let fence = Fence { shard: actor.shard, epoch };
        let mut connections = None;
        if service.has_connections() {
            let loaded = Box::pin(self.hubs.load(&actor.address, fence)).await;
            connections = Some(
                loaded.map_err(|error| self.failed(guard, &service, LoadError::Store(error)))?,
            );
        }
        let replay = span.trace().span(SpanKind::Internal, format_args!("replay"));
        let mut loaded = self.load(&service, &actor, is_alone).await;
        if loaded.as_ref().is_ok_and(|loaded| loaded.instance.needs_reserve(service.limits)) {
            drop(loaded);
            loaded =
                Box::pin(self.loader.load(&service, &actor.address, None, Home::WithReserve)).await;
        }
        let mut loaded = match loaded {
            Ok(loaded) => loaded,
            Err(error) => {
                span.fail("load", &error.to_string());
                let failure = self.failed(guard, &service, error);
                if service.kind == Kind::Workflow && failure.retry_at.is_some() {
                    // The next attempt does it again.
                    let _ = Box::pin(self.list_as_crashed(guard, fence)).await;
                }
                return Err(failure);
            }
        };
        let receipts = EntityReceipts::new(loaded.receipt_keys.take());
        drop(replay);
        drop(permit);
        if loaded.life.is_erased {
            let erased = Box::pin(endings::erased(&self.loader.journal, &actor.address)).await;
            // After a restore, the node finishes many erasures at its start. Stored work must not fail for that.
            let erased = erased.map_err(|status| status.with_origin(FailureOrigin::Wait));
            erased.map_err(|status| passing(guard, status.into()))?;
        }
        if service.kind == Kind::Workflow && loaded.replayed > 0 {
            self.crashes.stuck.read_timers(&self.loader.journal, &actor.address, fence).await;
        }
        span.number("stead.events.replayed", loaded.replayed);
        guard.activated();
        self.crashes.recovered(&actor.address);
        self.note(&actor, &service, &loaded, started);
        let mut live = Box::new(LiveInstance {
            seq: loaded.seq,
            life: loaded.life,
            memory_bytes: 0,
            turns: 0,
            next_snapshot: clock::now(),
            instance: loaded.instance,
            member: loaded.member,
            unknown: loaded.unknown,
            service,
            generation: live.generation,
            canary: live.canary.clone(),
            fence,
            last_write: None,
            calendars: Default::default(),
            connections,
            receipts,
            share,
        });
        if actor.take_large_state() {
            live.next_snapshot += limits::LARGE_STATE_REST;
            // The checks of the state take snapshots too.
            live.instance.set_trail(None);
        }
        live.count_memory();
        Ok(live)
    }

    /// The right to load, and the memory for it. There may be room in a moment: an entity that has just responded is
    /// not at rest yet, and one that is being evicted still has its memory.
    async fn admit(
        &self,
        service: &Service,
        actor: &Actor,
        is_alone: bool,
    ) -> Option<(FairPermit<JournalName>, MemoryShare)> {
        let mut pauses = limits::ROOM_AWAITED_FOR.iter();
        loop {
            let permit = self.loader.permit(&actor.address).await;
            if let Some(share) = self.residents.admit(service, is_alone) {
                return Some((permit, share));
            }
            drop(permit);
            Box::pin(tokio::time::sleep(*pauses.next()?)).await;
        }
    }

    async fn load(
        &self,
        service: &Service,
        actor: &Actor,
        is_alone: bool,
    ) -> Result<LoadedInstance, LoadError> {
        let (address, shared) = (&actor.address, Home::Shared(&self.residents.groups));
        for _ in 0..if is_alone { 0 } else { limits::SHARED_ACTIVATION_TRIES } {
            match self.loader.load(service, address, None, shared).await {
                // A neighbour failed meanwhile.
                Err(LoadError::Guest(Failure::Lost)) => {}
                Err(LoadError::Guest(Failure::Crowded)) => {
                    MoveReason::Full.count(&self.metrics, service);
                    actor.live_alone();
                    break;
                }
                loaded => return loaded,
            }
        }
        self.loader.load(service, address, None, Home::Alone).await
    }

    /// The workflow's next write removes the mark, and so does an operator's retry.
    async fn list_as_crashed(&self, guard: &mut TurnGuard, fence: Fence) -> Result<(), StoreError> {
        let (journal, address, now_ms) =
            (&self.loader.journal, guard.actor.address.clone(), clock::unix_ms());
        let state = WorkflowState::Crashed;
        let row = journal.workflow(&address).await?;
        let Some(row) = row.filter(|it| it.state != state && !it.state.has_ended()) else {
            return Ok(());
        };
        if journal.load(&address, None).await?.seq == row.seq {
            let mut write = EntityWrite::new(address, fence, row.seq, now_ms);
            write.workflow = Some(Box::new(WorkflowRow { state, ..row }));
            guard.note_write(&journal.append(write));
        }
        Ok(())
    }

    fn note(
        &self,
        actor: &Arc<Actor>,
        service: &Service,
        loaded: &LoadedInstance,
        started: Instant,
    ) {
        actor.note_size(loaded.seq, &loaded.life, loaded.instance.memory_bytes());
        *actor.used_at.lock() = clock::now();
        self.residents.enter(actor, service.passivate_after);
        let labels = TypeLabels { service: service.name.to_arc() };
        self.metrics.activations.get_or_create(&labels).inc();
        self.metrics.replayed_events.get_or_create(&labels).inc_by(loaded.replayed);
        let seconds = (clock::now() - started).as_secs_f64();
        self.metrics.activation_seconds.get_or_create(&labels).observe(seconds);
        tracing::debug!(
            address = %actor.address, seq = %loaded.seq, replayed = loaded.replayed, "activated"
        );
    }

    /// Records a failed activation, and says when to try again.
    fn failed(&self, guard: &TurnGuard, service: &Service, error: LoadError) -> ActivationFailure {
        let address = &guard.actor.address;
        match error {
            LoadError::Guest(Failure::NoRoom { reason }) => {
                tracing::warn!(%address, reason, "no room to load an entity");
                let status = "the node has no room for another instance; try again later";
                passing(guard, Status::unavailable(status).into())
            }
            LoadError::Guest(failure) => self.crashed(guard, service, &failure),
            LoadError::Store(
                error @ (StoreError::Read { .. }
                | StoreError::Unavailable { .. }
                | StoreError::Poisoned { .. }),
            ) => {
                tracing::error!(%address, %error, "cannot load an entity");
                let status = "the journal cannot be read; a retry is safe";
                passing(guard, Status::unavailable(status).into())
            }
            error @ (LoadError::Store(_) | LoadError::Forgotten { .. }) => {
                tracing::error!(%address, %error, "an entity's journal is damaged");
                let failure = Failure::Refused { what: "journal", reason: error.to_string() };
                let (failures, wait) = self.record(guard, service, &failure);
                let status = "the entity's journal is damaged; restore it from a backup";
                backing_off(Status::data_loss(status), failures, wait)
            }
        }
    }

    fn crashed(
        &self,
        guard: &TurnGuard,
        service: &Service,
        failure: &Failure,
    ) -> ActivationFailure {
        let address = &guard.actor.address;
        let (failures, wait) = self.record(guard, service, failure);
        if let Some(canary) = &self.registry.live().canary {
            canary.note(address, TurnEnd::Crashed);
        }
        let name = service.name.to_arc();
        if let Some(left_out) = self.crashes.warnings.admit(&name, clock::now()) {
            tracing::warn!(%address, %failure, failures, ?wait, left_out, "an entity cannot be loaded");
        }
        if service.kind == Kind::Workflow {
            self.metrics
                .workflow_crashes
                .get_or_create(&TypeLabels { service: name.clone() })
                .inc();
        }
        let labels = CrashLabels { service: name, what: failure.label() };
        self.metrics.crashes.get_or_create(&labels).inc();
        let way_out = match service.kind {
            Kind::Workflow => ", and `stead entity terminate` ends it without its code",
            _ => "",
        };
        let status = Status::unavailable(format!(
            "{address} cannot be loaded: {}. Next attempt in {} ms; `stead entity get {}` shows why{way_out}",
            cause(failure),
            wait.as_millis(),
            stead_common::text::shell_word(&address.to_string())
        ));
        backing_off(status, failures, wait)
    }

    fn record(&self, guard: &TurnGuard, service: &Service, failure: &Failure) -> (u32, Duration) {
        let failures = guard.failures() + 1;
        let wait =
            backoff(failures, limits::ACTIVATION_BACKOFF_MIN, limits::ACTIVATION_BACKOFF_MAX);
        let report = CrashReport {
            consecutive: failures,
            retry_at_ms: Some(clock::unix_ms() + wait.as_millis() as u64),
            ..CrashReport::of(failure, "activation".into())
        };
        let address = &guard.actor.address;
        report.add_output(service, address.id.as_str(), Arc::default());
        self.crashes.record(address, report);
        (failures, wait)
    }
}

/// The next command may try again.
fn passing(guard: &TurnGuard, error: CallError) -> ActivationFailure {
    ActivationFailure { error, failures: guard.failures(), retry_at: None }
}

fn backing_off(status: Status, failures: u32, wait: Duration) -> ActivationFailure {
    ActivationFailure { error: status.into(), failures, retry_at: Some(clock::now() + wait) }
}

/// For callers, who are told nothing of a module's internals.
fn cause(failure: &Failure) -> String {
    match failure {
        Failure::Trap { .. } | Failure::Diverged { .. } => "the live module crashed".into(),
        Failure::Deadline { .. } => "the live module took too long".into(),
        Failure::Memory { .. } | Failure::Full { .. } => "the live module ran out of memory".into(),
        Failure::Malformed { .. } | Failure::Oversized { .. } | Failure::LargeState { .. } => {
            "the live module gave a malformed answer".into()
        }
        Failure::Refused { what, .. } => format!("the live module rejected its stored {what}"),
        Failure::NoRoom { .. } | Failure::Lost | Failure::Crowded => {
            "the node has no room for it".into()
        }
    }
}
