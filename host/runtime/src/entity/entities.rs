//! Every entity of this node, as the rest of the host sees them.

use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{Semaphore, watch};
use tokio_util::task::AbortOnDropHandle;

use crate::atomic::node::AtomicNode;
use crate::driver::{DrivenWork, StopStage, WorkDriver};
use crate::entity::activation::Activator;
use crate::entity::actor::Actor;
use crate::entity::commands::Commands;
use crate::entity::connections::hubs::Hubs;
use crate::entity::connections::upkeep::HubUpkeep;
use crate::entity::crash::{CrashReport, Crashes};
use crate::entity::heavy::HeavyEntity;
use crate::entity::links::NodeLinks;
use crate::entity::load::Loader;
use crate::entity::memory::MemoryBudget;
use crate::entity::parts::EntityParts;
use crate::entity::remembered::{RememberedAnswer, RememberedAnswers};
use crate::entity::residents::{self, Residents};
use crate::entity::{EntitiesConfig, HotEntity};
use crate::limits;
use crate::outbox::Outbox;
use crate::request::{CallError, Request};
use crate::schedules::Schedules;
use stead_common::telemetry::Metrics;
use stead_common::{
    Address, Code, FairPermits, JournalName, PoolSizes, Revision, clock, spawn_essential,
};
use stead_journal::{EntityFilter, Journal};
use stead_registry::{Method, Registry, Service};

/// Cheap to clone.
#[derive(Clone)]
pub struct Entities {
    pub(crate) inner: Arc<Inner>,
}

/// Does not keep the entities alive.
#[derive(Clone)]
pub struct WeakEntities(Weak<Inner>);

pub(crate) struct Inner {
    pub(crate) commands: Arc<Commands>,
    pub(crate) residents: Arc<Residents>,
    pub(crate) loader: Arc<Loader>,
    pub(crate) outbox: Arc<Outbox>,
    pub(crate) schedules: Arc<Schedules>,
    parts: Arc<EntityParts>,
    /// Permits to evaluate live methods.
    pub(crate) live_reads: Arc<FairPermits<JournalName>>,
    pub(crate) live_every: Duration,
    /// Spares the evaluation that would only find the answer that the caller has.
    pub(crate) live_answer_ids: RememberedAnswers,
    workflow_waits: Semaphore,
    driver: WorkDriver,
    _loops: Vec<DrivenWork>,
    /// It needs the entities, so it starts after them.
    hub_upkeep: OnceLock<DrivenWork>,
    _tasks: [AbortOnDropHandle<()>; 2],
}

impl WeakEntities {
    pub fn upgrade(&self) -> Option<Entities> {
        self.0.upgrade().map(|inner| Entities { inner })
    }
}

impl Entities {
    /// Starts the tasks that passivate idle entities, switch entities to new modules, deliver
    /// effects and fire timers. Calls of other functions wait until the entities are [linked](Self::link).
    pub fn new(
        registry: Registry,
        journal: Journal,
        metrics: Metrics,
        config: EntitiesConfig,
    ) -> Self {
        let owned_shards = journal.owned_shards().clone();
        let driver = WorkDriver::new(journal.clone());
        let live_answer_ids = RememberedAnswers::new(&journal);
        let crashes = Arc::new(Crashes::default());
        let loader = Arc::new(Loader::new(journal.clone(), crashes.clone()));
        let budget = MemoryBudget::new(&config, metrics.clone());
        let residents = Arc::new(Residents::new(owned_shards.clone(), budget, metrics.clone()));
        let activator = Activator {
            registry: registry.clone(),
            owned_shards,
            loader: loader.clone(),
            residents: residents.clone(),
            crashes,
            hubs: Hubs::new(journal.clone()),
            metrics,
        };
        let revisions = registry.watch();
        let (parts, loops) = EntityParts::start(&driver, journal, activator, &config);
        let tasks = [
            spawn_essential("passivation", residents::passivate_idle(residents.clone())),
            spawn_essential(
                "deployments",
                follow_deployments(registry, residents.clone(), revisions),
            ),
        ];
        let inner = Inner {
            commands: parts.commands.clone(),
            residents,
            loader,
            outbox: parts.outbox.clone(),
            schedules: parts.schedules.clone(),
            parts,
            live_reads: FairPermits::new(PoolSizes {
                total: limits::LIVE_READS_MAX,
                per_user: limits::LIVE_READS_PER_TYPE_MAX,
                guaranteed: limits::LIVE_READS_GUARANTEED,
            }),
            live_every: config.live_every,
            live_answer_ids,
            workflow_waits: Semaphore::new(limits::WORKFLOW_WAITS_BYTES_MAX),
            driver,
            _loops: loops,
            hub_upkeep: OnceLock::new(),
            _tasks: tasks.map(AbortOnDropHandle::new),
        };
        let entities = Self { inner: Arc::new(inner) };
        let _ = entities.inner.hub_upkeep.set(entities.driver().drive(HubUpkeep::new(&entities)));
        entities
    }

    /// Runs the work of this node's shards, of which effects and timers are the first.
    pub fn driver(&self) -> &WorkDriver {
        &self.inner.driver
    }

    pub(crate) fn atomic(&self) -> &Arc<AtomicNode> {
        &self.inner.parts.atomic
    }

    /// Keeps methods within their declared rates and concurrency.
    pub fn limiter(&self) -> &Arc<crate::limiter::MethodLimiter> {
        &self.inner.commands.limiter
    }

    /// Says how other functions and nodes are reached.
    ///
    /// # Panics
    ///
    /// If the entities are linked already.
    pub fn link(&self, links: NodeLinks) {
        self.inner.commands.links.fill(links);
    }

    /// Runs a command and returns the serialized reply once everything that it saw is durable.
    ///
    /// Dropping the future does not undo anything: a command that is running or queued for the
    /// journal takes effect, one that still waits for its turn is skipped.
    ///
    /// [`CallError::NotHere`] means that the command changed nothing, and is not counted.
    pub async fn call(&self, request: Request) -> Result<Bytes, CallError> {
        match request.live {
            Some(_) => self.deliver(&request, &request.address()?).await,
            None => self.inner.commands.call(&request).await,
        }
    }

    /// The same for a caller who keeps the request to route it again, and who has the entity's
    /// address from [`Request::address`].
    pub async fn deliver(&self, request: &Request, address: &Address) -> Result<Bytes, CallError> {
        match request.live {
            Some(_) => Box::pin(self.live_read(request, address)).await,
            None => self.inner.commands.deliver(request, address).await,
        }
    }

    /// The answer that [`Self::call`] would give from memory to a client without an idempotency key, with leased
    /// consistency. It counts as a command that began at `arrived`. None if `method` is from an earlier `generation` of
    /// the live modules: the caller would convert the answer by an old schema.
    pub fn remembered(
        &self,
        service: &Service,
        method: &Method,
        payload: &[u8],
        generation: u64,
        arrived: clock::Instant,
    ) -> Option<Arc<RememberedAnswer>> {
        let Commands { runner, remembered, .. } = &*self.inner.commands;
        if generation != runner.registry.generation() {
            return None;
        }
        let answer = remembered.find(method, payload, generation)?;
        let counters = method.metrics_of(&service.name, &runner.metrics);
        counters.answered(Code::Ok, clock::now() - arrived);
        Some(answer)
    }

    /// The entities that took most in the last minute, the heaviest first.
    pub fn heaviest(&self) -> Vec<HeavyEntity> {
        self.inner.commands.runner.heavy.list(clock::now())
    }

    /// How many entities of a type are in memory, and the bytes that they take.
    pub fn taken(&self, journal: &JournalName) -> (usize, usize) {
        self.inner.residents.budget.taken(journal)
    }

    /// The size of an entity's linear memory; 0 if it is not in memory.
    pub fn memory_bytes(&self, address: &Address) -> usize {
        let actor = self.inner.residents.find(address).filter(|actor| actor.is_hot());
        actor.map_or(0, |actor| actor.memory_bytes())
    }

    /// The bytes that are left for calls which wait for the end of a workflow.
    pub(crate) fn workflow_waits(&self) -> &Semaphore {
        &self.inner.workflow_waits
    }

    pub fn downgrade(&self) -> WeakEntities {
        WeakEntities(Arc::downgrade(&self.inner))
    }

    /// Hot entities in the order of their addresses.
    pub fn hot(&self, filter: &EntityFilter) -> Vec<HotEntity> {
        let found = self
            .inner
            .residents
            .first_hot(filter.limit, |actor| filter.matches(&actor.address) && actor.is_present());
        found.iter().map(|actor| describe(actor)).collect()
    }

    pub fn hot_one(&self, address: &Address) -> Option<HotEntity> {
        let actor = self.inner.residents.find(address)?;
        actor.is_hot().then(|| describe(&actor))
    }

    pub fn hot_count(&self) -> usize {
        self.inner.residents.budget.entities()
    }

    pub fn crash(&self, address: &Address) -> Option<CrashReport> {
        self.inner.commands.runner.crashes.get(address)
    }

    /// Entities with a crash that is still known.
    pub fn crashed(&self) -> Vec<Address> {
        self.inner.commands.runner.crashes.addresses()
    }

    /// Drops the instance; if a turn runs, once it has ended. False if it was not hot.
    pub async fn passivate(&self, address: &Address) -> bool {
        let Some(actor) = self.inner.residents.find(address) else { return false };
        if let Some(write) = actor.pending_write() {
            // Its own caller learns whether it was stored.
            write.ended().await;
        }
        if self.inner.residents.passivate(&actor) {
            return true;
        }
        let is_hot = actor.is_hot();
        actor.retire();
        is_hot
    }

    /// Refuses new commands with UNAVAILABLE, and returns when all others have been answered, which
    /// they are not before their writes are durable. Effects and timers stay in the store, but for
    /// effects that a command waits for.
    pub async fn drain(&self) {
        self.inner.commands.admission.start_draining();
        self.inner.outbox.stop();
        self.inner.driver.stop(StopStage::WithCommands).await;
        self.inner.commands.admission.emptied().await;
    }
}

fn describe(actor: &Actor) -> HotEntity {
    HotEntity {
        address: actor.address.clone(),
        seq: actor.seq(),
        memory_bytes: actor.memory_bytes(),
        idle: clock::now() - *actor.used_at.lock(),
        queued: actor.queued(),
    }
}

/// Drops idle instances whose module is no longer live. Busy ones follow by themselves, before
/// their next turn.
async fn follow_deployments(
    registry: Registry,
    residents: Arc<Residents>,
    mut revisions: watch::Receiver<Revision>,
) {
    while revisions.changed().await.is_ok() {
        let live = registry.live();
        // Entities that could not be loaded may be tried again at once.
        residents.all().iter().for_each(|actor| actor.forgive());
        for actor in residents.all() {
            let Some(service) = actor.service_at_rest() else { continue };
            let is_live = live
                .of_entity(&actor.address)
                .is_some_and(|now| now.module.digest == service.module.digest);
            if !is_live {
                residents.passivate(&actor);
            }
        }
    }
}
