//! Assembles a node, in the order in which its parts need each other, and takes it apart again.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context;
use tokio_util::task::AbortOnDropHandle;

use crate::gateway::{NodeParts, OpenGateway, ServingPorts};
use crate::limits;
use crate::member::{ClusterBootstrap, ClusterMember, ServingMember};
use crate::ports::Ports;
use crate::{WASMTIME_VERSION, banner, process};
use stead_admin::{Admin, NodeFacts, Readiness};
use stead_brokers::BrokerConnections;
use stead_cluster::Cluster;
use stead_common::broker::{Brokers, VoidBrokers};
use stead_common::clock::{self, Instant};
use stead_common::config::Config;
use stead_common::telemetry::Metrics;
use stead_common::{spawn_essential, spawn_supervised};
use stead_journal::sqlite::{SqliteStore, id_file, pause_file};
use stead_journal::{Journal, OwnedShards, WorkPause};
use stead_otlp::OtlpExport;
use stead_outgoing::Outgoing;
use stead_registry::Registry;
use stead_registry::verification::Verifier;
use stead_registry::verification::shadow::ShadowSlot;
use stead_runtime::action::Actions;
use stead_runtime::consumer::{Consumers, EventOutlets, Views};
use stead_runtime::driver::StopStage;
use stead_runtime::entity::{Entities, EntitiesConfig};
use stead_runtime::live_query::LiveQueries;
use stead_runtime::receipt_sweep::ReceiptSweep;
use stead_runtime::replicated::Replicated;
use stead_runtime::request::Caller;
use stead_runtime::retention::{self, Retention};
use stead_runtime::rollout;
use stead_runtime::router::{Callers, Router};
use stead_runtime::secrets::keys::SecretKeys;
use stead_runtime::secrets::{SECRETS_KEY_FILE, Secrets};
use stead_runtime::test_clock::StartedNode;
use stead_runtime::topic::{TopicPublisher, Topics};
use stead_runtime::upgrade::WorkflowListing;
use stead_runtime::workflow_list::WorkflowList;
use stead_tables::QueryDatabase;
use stead_wasm::Engine;
use stead_wasm::engine::EngineConfig;

pub struct RunningNode {
    pub admin: Admin,
    live_queries: LiveQueries,
    /// Only a node without a cluster has one.
    pub database: Option<SqliteStore>,
    pub member: Option<ServingMember>,
    pub ports: ServingPorts,
    admin_url: String,
    _tasks: [AbortOnDropHandle<()>; 4],
    _clock: Option<AbortOnDropHandle<()>>,
    _receipts: stead_runtime::driver::DrivenWork,
    _workflows: [stead_runtime::driver::DrivenWork; 2],
    otlp: OtlpExport,
}

impl RunningNode {
    /// Sets `joined` as soon as the node is a member of its cluster, even if the start fails later.
    pub async fn start(
        config: &Config,
        open_gateway: OpenGateway,
        joined: &mut Option<Cluster>,
    ) -> anyhow::Result<Self> {
        let started_at_ms = clock::unix_ms();
        let mut phases = Phases::new();
        let metrics = Metrics::default();
        let outgoing = Outgoing::new(config)?;
        outgoing.log_settings();
        let otlp = OtlpExport::start(&config.otlp, &outgoing, &metrics)?;
        let publisher = TopicPublisher::new(brokers(config)?, metrics.clone());
        process::create_data_dir(&config.data_dir)?;
        let data_dir = config.data_dir.canonicalize().unwrap_or(config.data_dir.clone());
        let gateway = open_gateway(config).await?;

        let (journal, database, bootstrap) = match &config.cluster {
            None => {
                process::warn_of_network_file_system(&data_dir);
                if !config.clears_gaps {
                    stead_journal::sqlite::keep_gaps();
                }
                let store = SqliteStore::open(&data_dir).await?;
                let journal = Journal::start(store.clone(), OwnedShards::alone(), metrics.clone());
                if let Some(reason) =
                    pause_file::read(&data_dir).context("the pause cannot be read")?
                {
                    journal.pause().begin(&reason);
                    spawn_supervised(
                        "pause",
                        resume_once_told(data_dir.clone(), journal.pause().clone()),
                    );
                }
                (journal, Some(store), None)
            }
            Some(cluster) => {
                let opened = ClusterBootstrap::open(cluster, &data_dir, &metrics).await?;
                let (bootstrap, journal) = opened;
                (journal, None, Some(bootstrap))
            }
        };
        let _clock = stead_runtime::store_clock::start(&journal, config.clock_patience)
            .await
            .context("the store's clock cannot be read")?;
        let tables = match (&config.query_store, &config.cluster) {
            (Some(url), _) => {
                let of_cluster = bootstrap.as_ref().map(ClusterBootstrap::cluster_id);
                let owner = of_cluster.map_or_else(|| id_file::read_or_create(&data_dir), Ok)?;
                QueryDatabase::postgres(url, &owner).context("--query-store cannot be used")?
            }
            (None, Some(cluster)) => QueryDatabase::postgres(&cluster.store, &[])?,
            (None, None) => QueryDatabase::sqlite(&data_dir),
        };
        phases.done("journal");

        let engine = engine(config)?;
        engine.outside().set_outgoing(outgoing);
        let secrets = Secrets::new(
            journal.clone(),
            secret_keys(config, &data_dir)?,
            engine.outside().clone(),
        );
        secrets.start().await.context("the secrets of functions cannot be read")?;
        let pools = engine.limit_pools(config.hot_bytes_max, metrics.clone());
        phases.done("engine");
        let registry = Registry::open(engine, journal.clone())
            .await
            .context("the deployed modules cannot be read")?;
        phases.done("registry");
        let shadow = ShadowSlot::default();
        let entities = Entities::new(
            registry.clone(),
            journal.clone(),
            metrics.clone(),
            EntitiesConfig {
                hot_entities_max: config.hot_entities_max,
                hot_bytes_max: config.hot_bytes_max,
                pools,
                effect_tries_max: config.effect_tries_max,
                live_every: config.live_every,
                purge_after: config.purge_after,
                shadow: shadow.clone(),
                ..EntitiesConfig::default()
            },
        );

        // A start that fails should fail before the node joins its cluster.
        let ports = Ports::prepare(config)?;
        let store_name = bootstrap.as_ref().map(|one| one.store.clone()).unwrap_or_default();
        let member = match (bootstrap, ports.peer, &config.cluster) {
            (Some(bootstrap), Some(peer), Some(cluster)) => Some(
                ClusterMember::join(
                    bootstrap, peer, cluster, &registry, &entities, &journal, &metrics,
                )
                .await?,
            ),
            _ => None,
        };
        *joined = member.as_ref().map(|member| member.cluster.clone());
        if let Some(cluster) = joined {
            cluster.first_poll().await.context("the node cannot join its cluster")?;
        }
        phases.done("cluster");

        let router = match &member {
            Some(member) => member.router.clone(),
            None => Router::local(entities.clone()),
        };
        let actions = Actions::new(registry.clone(), metrics.clone());
        let driver = entities.driver();
        let replicated = Replicated::start(
            driver,
            journal.clone(),
            actions.downgrade(),
            member.as_ref().map(ClusterMember::replicas),
            metrics.clone(),
        );
        router.serve_replicated(replicated.clone());
        let views = Views::new(journal.clone(), tables);
        let callers = Callers::new(&router, actions.downgrade(), views.clone());
        let callers: Arc<dyn Caller> = Arc::new(callers);
        actions.calls_through(callers.clone());
        actions.limited_by(entities.limiter().clone());
        actions.keeps_effects_in(entities.downgrade());
        entities.set_caller(callers.clone());
        let stores = (registry.clone(), journal.clone());
        let topics = Topics::start(
            stores,
            &entities,
            callers.clone(),
            publisher.clone(),
            config.effect_tries_max,
        );
        let outlets = EventOutlets { caller: callers, publisher };
        let consumers =
            Consumers::start(driver, &registry, &journal, outlets, views.clone(), metrics.clone());
        let nodes = member.as_ref().map(|member| member.membership.clone() as _);
        let verifier =
            Verifier::new(registry.clone(), journal.clone(), shadow, metrics.clone(), nodes);
        let cluster = member.as_ref().map(|member| member.cluster.clone());
        let nodes = move || cluster.as_ref().map_or(1, |it| it.status().members.len());
        let rollout =
            spawn_essential("rollouts", rollout::run(registry.clone(), verifier.clone(), nodes));
        let own_log = member.is_none().then(|| data_dir.join(retention::log::FILE));
        let given_log = config.erasure_log.as_deref().map(std::path::absolute).transpose()?;
        let retention = Retention::start(
            registry.clone(),
            journal.clone(),
            entities.clone(),
            consumers.clone(),
            replicated.clone(),
            given_log.or(own_log),
        );
        let _receipts = entities.driver().drive(ReceiptSweep::new(journal.clone(), topics.clone()));
        let list = WorkflowList::new(registry.clone(), journal.clone());
        let listing = WorkflowListing::new(entities.clone(), registry.clone(), journal.clone());
        let _workflows = [entities.driver().drive(list), entities.driver().drive(listing)];
        let admin = Admin {
            registry: registry.clone(),
            verifier,
            entities: entities.clone(),
            actions,
            replicated,
            secrets: secrets.clone(),
            consumers,
            topics,
            retention,
            journal,
            metrics: metrics.clone(),
            usage: Arc::default(),
            readiness: Readiness::default(),
            membership: member.as_ref().map(|member| member.membership.clone()),
            facts: Arc::new(NodeFacts {
                started_at_ms,
                services_url: ports.addresses.services_url(),
                openapi: config.openapi,
                data_dir,
                store: if member.is_some() { "postgres" } else { "sqlite" },
                wasmtime_version: WASMTIME_VERSION,
                hot_entities_max: config.hot_entities_max,
                hot_bytes_max: config.hot_bytes_max,
            }),
        };
        let live_queries =
            LiveQueries::new(registry, router.clone(), views.clone(), metrics, config.live_every);

        let services_listener = ports.services.listen()?;
        let admin_listener = ports.admin.listen()?;
        if let Some(file) = ports.file {
            file.publish()?;
        }
        if let Some(member) = &member {
            admin.readiness.starting(Some("the cluster's store has not told who owns what"));
            stead_common::spawn(ready_once_routed(member.cluster.clone(), admin.readiness.clone()));
            spawn_essential("secrets", secrets.follow());
        }
        let member = member.map(|member| member.serve(&admin));
        let parts = NodeParts {
            admin: admin.clone(),
            router,
            views,
            live_queries: live_queries.clone(),
            connections_max: process::connections_max(),
        };
        let serving = gateway.serve(config, parts, services_listener, admin_listener)?;
        phases.done("ports");

        banner::print(config, &ports.addresses, &admin, &store_name);
        phases.total();
        let usage = stead_common::spawn(admin.clone().follow_usage());
        let load = stead_common::spawn(admin.clone().sample_load());
        let backlogs = spawn_essential("backlogs", driver.clone().measure());
        let _tasks = [backlogs, rollout, usage, load].map(AbortOnDropHandle::new);
        let admin_url = ports.addresses.admin_url();
        Ok(Self {
            admin,
            live_queries,
            database,
            member,
            ports: serving,
            admin_url,
            _tasks,
            _clock,
            _receipts,
            _workflows,
            otlp,
        })
    }

    pub fn started(&self) -> StartedNode {
        let Admin { entities, actions, journal, facts, .. } = self.admin.clone();
        let (services_url, admin_url) = (facts.services_url.clone(), self.admin_url.clone());
        StartedNode { services_url, admin_url, entities, actions, journal }
    }

    /// Hands the shards over, lets the work in hand end, and leaves everything on disk.
    pub async fn stop(self) {
        let Self { admin, live_queries, member, ports, otlp, _tasks: tasks, .. } = self;
        admin.readiness.drain();
        let notice = tokio::time::sleep(limits::STOP_NOTICE);
        live_queries.stop();
        let driver = admin.entities.driver();
        driver.stop(StopStage::BeforeHandOver).await;
        admin.replicated.prepare_stop().await;
        if let Some(member) = &member {
            member.drain().await;
        }
        driver.stop(StopStage::AfterHandOver).await;
        if member.is_some() && admin.metrics.connections.get() > 0 {
            notice.await;
        }
        ports.services.stop.cancel();
        admin.entities.limiter().close();
        // Actions end first, because they may call entities.
        if tokio::time::timeout(limits::STREAM_DRAIN_MAX, admin.actions.drain()).await.is_err() {
            admin.actions.stop();
        }
        let entities = tokio::time::timeout(limits::DRAIN_MAX, admin.entities.drain());
        let replicated = admin.replicated.drain(clock::now() + limits::DRAIN_MAX);
        let (drained, ()) = tokio::join!(entities, replicated);
        if drained.is_err() {
            tracing::warn!("some commands did not end within {:?}", limits::DRAIN_MAX);
        }
        ports.services.end(limits::ADMIN_DRAIN_MAX).await;
        if let Some(member) = member {
            member.leave().await;
        }
        ports.admin.stop.cancel();
        ports.admin.end(limits::ADMIN_DRAIN_MAX).await;
        driver.stop(StopStage::Last).await;
        // They read the store.
        drop(tasks);
        admin.consumers.views().stores().database.close().await;
        admin.journal.close().await;
        otlp.stop().await;
    }

    /// Stops a node that has lost a task. A hand-over may need that task, so the node only frees its shards. It leaves
    /// the store as a crash would, because closing it would write what may be half changed in memory.
    pub async fn resign(self) {
        self.admin.readiness.drain();
        if let Some(member) = &self.member {
            crate::member::leave(&member.cluster).await;
        }
        self.abandon().await;
    }

    /// Stops a node that can store nothing. Callers who wait get their answers.
    pub async fn abandon(self) {
        let Self { admin, live_queries, member, ports, .. } = self;
        admin.readiness.drain();
        live_queries.stop();
        admin.entities.limiter().close();
        admin.actions.stop();
        if let Some(member) = &member {
            member.abandon();
        }
        admin.entities.driver().stop(StopStage::Last).await;
        ports.services.stop.cancel();
        ports.admin.stop.cancel();
        ports.services.end(limits::ADMIN_DRAIN_MAX).await;
        ports.admin.end(limits::ADMIN_DRAIN_MAX).await;
    }
}

/// The router needs the owners of the shards, which the store tells.
async fn ready_once_routed(cluster: Cluster, readiness: Readiness) {
    let is_known = cluster.view().wait_for(|view| !view.shards.is_empty()).await.is_ok();
    if is_known {
        readiness.starting(None);
    }
}

/// `stead store resume` removes the file.
async fn resume_once_told(data_dir: PathBuf, pause: WorkPause) {
    while !matches!(pause_file::read(&data_dir), Ok(None)) {
        tokio::time::sleep(limits::PAUSE_CHECKED_EVERY).await;
    }
    pause.end();
}

/// A node that runs alone keeps its key in a file of its own, beside the database.
fn secret_keys(config: &Config, data_dir: &Path) -> anyhow::Result<SecretKeys> {
    if let Some(cluster) = &config.cluster {
        return Ok(SecretKeys::of_cluster(&cluster.key, cluster.key_previous.as_ref()));
    }
    let file = data_dir.join(SECRETS_KEY_FILE);
    SecretKeys::of_file(file.clone()).with_context(|| format!("{} cannot be read", file.display()))
}

fn brokers(config: &Config) -> anyhow::Result<Arc<dyn Brokers>> {
    if config.topics_are_void {
        return Ok(Arc::new(VoidBrokers));
    }
    let connections = BrokerConnections::new(&config.brokers).map_err(anyhow::Error::msg);
    Ok(Arc::new(connections.context("--brokers cannot be used")?))
}

fn engine(config: &Config) -> anyhow::Result<Engine> {
    Engine::new(EngineConfig {
        cache_dir: Some(config.cache_dir.clone()),
        compiler: Some(std::env::current_exe().context("the path of this program is not known")?),
        instances_max: config.hot_entities_max,
    })
    .inspect(|engine| engine.set_strict(config.strict))
    .context("the WebAssembly engine cannot start")
}

/// Logs how long each part of the start took.
struct Phases {
    began: Instant,
    last: Instant,
}

impl Phases {
    fn new() -> Self {
        let now = clock::now();
        Self { began: now, last: now }
    }

    fn done(&mut self, phase: &'static str) {
        let now = clock::now();
        tracing::debug!(phase, took = ?now - self.last, "start");
        self.last = now;
    }

    fn total(&self) {
        tracing::debug!(took = ?self.began.elapsed(), "ready");
    }
}
