//! Assembles a node, in the order in which its parts need each other, and takes it apart again.

mod phases;

mod erasures;
mod restores;
mod stores;

mod base;

mod work;

use std::sync::Arc;

use anyhow::Context;
use tokio_util::task::AbortOnDropHandle;

use crate::assembly::base::NodeBase;
use crate::assembly::phases::Phases;
use crate::assembly::stores::NodeStores;
use crate::assembly::work::WorkingNode;
use crate::gateway::{NodeParts, OpenGateway, ServingPorts};
use crate::limits;
use crate::member::{ClusterBootstrap, ClusterMember, ServingMember};
use crate::ports::{PeerPort, Ports};
use crate::{WASMTIME_VERSION, banner, process};
use stead_admin::{Admin, NodeFacts, Readiness};
use stead_brokers::BrokerConnections;
use stead_cluster::Cluster;
use stead_common::broker::{Brokers, VoidBrokers};
use stead_common::clock;
use stead_common::config::Config;
use stead_common::spawn_essential;
use stead_common::telemetry::Metrics;
use stead_journal::sqlite::SqliteStore;
use stead_otlp::OtlpExport;
use stead_outgoing::Outgoing;
use stead_runtime::driver::{DrivenWork, StopStage};
use stead_runtime::live_query::LiveQueries;
use stead_runtime::router::Router;
use stead_runtime::test_clock::StartedNode;
use stead_runtime::topic::TopicPublisher;
use stead_runtime::view::Views;

pub struct RunningNode {
    pub admin: Admin,
    live_queries: LiveQueries,
    /// Only a node without a cluster has one.
    pub database: Option<SqliteStore>,
    pub member: Option<ServingMember>,
    pub ports: ServingPorts,
    admin_url: String,
    _tasks: Vec<AbortOnDropHandle<()>>,
    _clock: Option<AbortOnDropHandle<()>>,
    _upkeep: Vec<DrivenWork>,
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

        let NodeStores { journal, tables, database, bootstrap, clock, erasures } =
            NodeStores::open(config, &data_dir, &metrics).await?;
        phases.done("journal");
        let base =
            NodeBase::start(config, data_dir, journal, outgoing, metrics, &mut phases).await?;

        // A start that fails should fail before the node joins its cluster.
        let ports = Ports::prepare(config)?;
        let store_name = bootstrap.as_ref().map(|one| one.store.clone()).unwrap_or_default();
        let member = join(config, &base, bootstrap, ports.peer, joined).await?;
        phases.done("cluster");

        let views = Views::new(base.journal.clone(), tables);
        let facts = facts(config, &base, ports.addresses.services_url(), started_at_ms);
        let WorkingNode { admin, router, rollouts, upkeep } =
            WorkingNode::start(config, base, member.as_ref(), &views, publisher, facts, erasures);
        let parts = parts(config, &admin, router, views);
        let live_queries = parts.live_queries.clone();

        let services_listener = ports.services.listen()?;
        let admin_listener = ports.admin.listen()?;
        if let Some(file) = ports.file {
            file.publish()?;
        }
        let member = member.map(|member| serve_cluster(member, &admin, parts.router.clone()));
        let serving = gateway.serve(config, parts, services_listener, admin_listener)?;
        phases.done("ports");

        banner::print(config, &ports.addresses, &admin, &store_name);
        phases.total();
        let mut tasks = start_measuring(&admin);
        tasks.push(rollouts);
        Ok(Self {
            admin,
            live_queries,
            database,
            member,
            ports: serving,
            admin_url: ports.addresses.admin_url(),
            _tasks: tasks,
            _clock: clock,
            _upkeep: upkeep,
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

/// None for a node that runs alone. Sets `joined` as soon as the node is a member.
async fn join(
    config: &Config,
    base: &NodeBase,
    bootstrap: Option<ClusterBootstrap>,
    port: Option<PeerPort>,
    joined: &mut Option<Cluster>,
) -> anyhow::Result<Option<ClusterMember>> {
    let (Some(bootstrap), Some(port), Some(cluster)) = (bootstrap, port, &config.cluster) else {
        return Ok(None);
    };
    let NodeBase { registry, entities, journal, metrics, .. } = base;
    let member =
        ClusterMember::join(bootstrap, port, cluster, registry, entities, journal, metrics).await?;
    *joined = Some(member.cluster.clone());
    member.cluster.first_poll().await.context("the node cannot join its cluster")?;
    Ok(Some(member))
}

fn facts(config: &Config, base: &NodeBase, services_url: String, started_at_ms: u64) -> NodeFacts {
    NodeFacts {
        started_at_ms,
        services_url,
        openapi: config.openapi,
        data_dir: base.data_dir.clone(),
        store: if config.cluster.is_some() { "postgres" } else { "sqlite" },
        wasmtime_version: WASMTIME_VERSION,
        hot_entities_max: config.hot_entities_max,
        hot_bytes_max: config.hot_bytes_max,
    }
}

fn parts(config: &Config, admin: &Admin, router: Router, views: Views) -> NodeParts {
    let live_queries = LiveQueries::new(
        admin.registry.clone(),
        router.clone(),
        views.clone(),
        admin.metrics.clone(),
        config.live_every,
    );
    NodeParts {
        admin: admin.clone(),
        router,
        views,
        live_queries,
        connections_max: process::connections_max(),
    }
}

fn serve_cluster(member: ClusterMember, admin: &Admin, router: Router) -> ServingMember {
    admin.readiness.starting(Some("the cluster's store has not told who owns what"));
    stead_common::spawn(ready_once_routed(member.cluster.clone(), admin.readiness.clone()));
    spawn_essential("secrets", admin.secrets.clone().follow());
    member.serve(admin, router)
}

/// The tasks that measure what operators see: usage, load and overdue work.
fn start_measuring(admin: &Admin) -> Vec<AbortOnDropHandle<()>> {
    let usage = stead_common::spawn(admin.clone().follow_usage());
    let load = stead_common::spawn(admin.clone().sample_load());
    let backlogs = spawn_essential("backlogs", admin.entities.driver().clone().measure());
    [backlogs, usage, load].map(AbortOnDropHandle::new).into()
}

/// The router needs the owners of the shards, which the store tells.
async fn ready_once_routed(cluster: Cluster, readiness: Readiness) {
    let is_known = cluster.view().wait_for(|view| !view.shards.is_empty()).await.is_ok();
    if is_known {
        readiness.starting(None);
    }
}

fn brokers(config: &Config) -> anyhow::Result<Arc<dyn Brokers>> {
    if config.topics_are_void {
        return Ok(Arc::new(VoidBrokers));
    }
    let connections = BrokerConnections::new(&config.brokers).map_err(anyhow::Error::msg);
    Ok(Arc::new(connections.context("--brokers cannot be used")?))
}
