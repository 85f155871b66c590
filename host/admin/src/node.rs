//! The node that the admin API shows and works on.

use std::path::PathBuf;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use prost::Message;
use stead_proto::admin::v1::Node;
use stead_proto::admin::v1::node::Limits;
use stead_proto::peer::v1::{FoldJournals, FoldedJournals};
use stead_proto::time;
use tokio::sync::watch;

use crate::UsageHistory;
use crate::limits;
use stead_cluster::Cluster;
use stead_common::telemetry::Metrics;
use stead_common::{Address, NodeId, Status, clock};
use stead_journal::{Journal, OwnedShards};
use stead_registry::Registry;
use stead_registry::verification::Verifier;
use stead_registry::verification::nodes::FoldingNodes;
use stead_runtime::action::Actions;
use stead_runtime::entity::Entities;
use stead_runtime::groups::Consumers;
use stead_runtime::replicated::Replicated;
use stead_runtime::retention::Retention;
use stead_runtime::router::Peers;
use stead_runtime::secrets::Secrets;
use stead_runtime::topic::Topics;

/// Where the services port describes the deployed services.
pub const OPENAPI_PATH: &str = "/openapi.json";

/// Cheap to clone.
#[derive(Clone)]
pub struct Admin {
    pub registry: Registry,
    pub verifier: Verifier,
    pub entities: Entities,
    pub actions: Actions,
    pub replicated: Replicated,
    pub secrets: Secrets,
    pub consumers: Consumers,
    pub topics: Topics,
    pub retention: Retention,
    pub journal: Journal,
    pub metrics: Metrics,
    pub usage: Arc<UsageHistory>,
    pub readiness: Readiness,
    pub facts: Arc<NodeFacts>,
    /// None on a node that runs alone.
    pub membership: Option<Arc<Membership>>,
}

/// Facts that do not change while the node runs.
#[derive(Clone, Debug)]
pub struct NodeFacts {
    pub started_at_ms: u64,
    pub services_url: String,
    /// Whether the services port has `/openapi.json`.
    pub openapi: bool,
    pub data_dir: PathBuf,
    pub store: &'static str,
    pub wasmtime_version: &'static str,
    pub hot_entities_max: usize,
    pub hot_bytes_max: usize,
}

/// The facts that only a member of a cluster has.
#[derive(Clone)]
pub struct Membership {
    pub cluster: Cluster,
    pub cluster_id: String,
    pub peers: Peers,
    pub owned_shards: OwnedShards,
}

impl FoldingNodes for Membership {
    fn owner(&self, address: &Address) -> Option<NodeId> {
        let routes = self.cluster.routes();
        let owner = routes.route(self.owned_shards.shard_of(address)).owner;
        owner.filter(|owner| *owner != routes.me())
    }

    fn fold(
        &self,
        node: NodeId,
        journals: FoldJournals,
    ) -> BoxFuture<'static, Result<FoldedJournals, Status>> {
        let (peers, at) = (self.peers.clone(), self.cluster.routes().address(node));
        Box::pin(async move {
            let at = at.ok_or_else(|| Status::unavailable("its address is not known"))?;
            let deadline = clock::now() + limits::VERIFY_ANSWER_MAX;
            let payload = journals.encode_to_vec().into();
            let answer = peers.admin(node, at, "FoldJournals", payload, deadline).await?;
            FoldedJournals::decode(answer).map_err(|error| Status::internal(error.to_string()))
        })
    }
}

/// Whether the node wants new work. Cheap to clone; clones share.
#[derive(Clone, Default)]
pub struct Readiness {
    draining: Arc<watch::Sender<bool>>,
    /// Why the node cannot serve yet.
    starting: Arc<Mutex<Option<&'static str>>>,
}

impl Readiness {
    /// The node is about to stop: `/ready` says so from now on, for load balancers.
    pub fn drain(&self) {
        self.draining.send_replace(true);
    }

    /// The node cannot serve yet, and why; none: it can.
    pub fn starting(&self, waits_for: Option<&'static str>) {
        *self.starting.lock() = waits_for;
    }

    /// Turns true once.
    pub fn draining(&self) -> watch::Receiver<bool> {
        self.draining.subscribe()
    }

    /// Why the node wants no new work.
    pub fn obstacle(&self, journal_stopped: Option<Arc<str>>) -> Option<String> {
        if *self.draining.borrow() {
            return Some("draining: the node is stopping".into());
        }
        if let Some(waits_for) = *self.starting.lock() {
            return Some(format!("starting: {waits_for}"));
        }
        journal_stopped.map(|reason| format!("the journal has stopped: {reason}"))
    }
}

impl Admin {
    pub(crate) async fn get_node(&self) -> Result<Node, Status> {
        let facts = &*self.facts;
        Ok(Node {
            version: env!("CARGO_PKG_VERSION").into(),
            wasmtime_version: facts.wasmtime_version.into(),
            start_time: Some(time::timestamp(facts.started_at_ms)),
            revision: self.registry.live().revision.0,
            hot_entities: self.entities.hot_count() as u64,
            commands_in_flight: self.metrics.commands_in_flight.get().max(0) as u64,
            services_url: facts.services_url.clone(),
            openapi_url: match facts.openapi {
                true => format!("{}{}", facts.services_url, OPENAPI_PATH),
                false => String::new(),
            },
            data_dir: facts.data_dir.display().to_string(),
            store: facts.store.into(),
            clock_skew_seconds: self.metrics.clock_skew_seconds.get(),
            clock_unconfirmed_seconds: self.metrics.clock_unconfirmed_seconds.get(),
            node_id: self.node_id(),
            shards_held: self.membership.as_ref().map_or(0, |m| m.owned_shards.held_count() as u32),
            journal_stopped: self.journal.stopped().as_deref().unwrap_or_default().into(),
            limits: Some(Limits {
                module_bytes_max: limits::MODULE_BYTES_MAX as u64,
                body_bytes_max: limits::BODY_BYTES_MAX as u64,
                reply_bytes_max: limits::REPLY_BYTES_MAX as u64,
                event_bytes_max: limits::EVENT_BYTES_MAX as u64,
                events_per_command_max: limits::EVENTS_PER_COMMAND_MAX as u32,
                mailbox_commands_max: limits::MAILBOX_COMMANDS_MAX as u32,
                commands_in_flight_max: limits::COMMANDS_IN_FLIGHT_MAX as u32,
                hot_entities_max: facts.hot_entities_max as u64,
                hot_bytes_max: facts.hot_bytes_max as u64,
                call_deadline_max: Some(time::duration(limits::CALL_DEADLINE_MAX)),
                idempotency_kept: Some(time::duration(limits::IDEMPOTENCY_KEPT)),
            }),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_draining_node_and_a_stopped_journal_are_not_ready() {
        let readiness = Readiness::default();
        assert_eq!(readiness.obstacle(None), None);
        let stopped = readiness.obstacle(Some("disk on fire".into())).unwrap();
        assert!(stopped.contains("disk on fire"));
        readiness.starting(Some("no shard is held yet"));
        assert!(readiness.obstacle(None).unwrap().starts_with("starting: no shard"));
        readiness.starting(None);
        assert_eq!(readiness.obstacle(None), None);
        readiness.clone().drain();
        assert!(readiness.obstacle(None).unwrap().starts_with("draining"));
    }
}
