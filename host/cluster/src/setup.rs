//! What a member is made of, and how it reaches the others.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::sync::{mpsc, watch};

use crate::contents::ShardContents;
use crate::identity::NodeIdentity;
use crate::members::Liveness;
use crate::routes::RouteTable;
use stead_common::config::ClusterConfig;
use stead_common::telemetry::Metrics;
use stead_common::{Address, Epoch, NodeId, Revision, Shard};
use stead_journal::{NodeLevel, OpenError, OwnedShards, StoreError};

/// A shard that was handed over: the receiver owns it under this epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HandedShard {
    pub shard: Shard,
    pub epoch: Epoch,
    /// The entities used most recently, to be loaded before commands ask for them. At most
    /// `HANDOFF_WARM_MAX`.
    pub recent: Vec<Address>,
}

/// How to talk to other members.
pub trait Messenger: Send + Sync + 'static {
    /// Tells `to` that it owns these shards, and returns what its `Cluster::take` answered. MUST
    /// end by itself. If the message is lost, `to` finds its shards in the store.
    fn hand_over(&self, to: NodeId, handed: Vec<HandedShard>) -> BoxFuture<'static, bool>;

    /// Tries to connect to a node. MUST end by itself.
    fn probe(&self, node: NodeId, at: SocketAddr) -> BoxFuture<'static, ProbeResult>;
}

pub struct ClusterSetup {
    pub config: ClusterConfig,
    pub identity: NodeIdentity,
    /// Where other nodes reach this one.
    pub peer_addr: SocketAddr,
    /// Must have as many shards as the store.
    pub owned_shards: OwnedShards,
    pub entities: Arc<dyn ShardContents>,
    pub routes: RouteTable,
    pub messenger: Arc<dyn Messenger>,
    /// The renewals of each node as the store had them before. Until they change, the node's row may be a
    /// copy, and `routes` does not get its address.
    pub renewals: HashMap<NodeId, u64>,
    /// Nodes that gossip suspects. Each makes this node read the store more often for a while.
    pub suspicions: mpsc::Receiver<NodeId>,
    /// What gossip says about other nodes.
    pub liveness: watch::Receiver<Arc<HashMap<NodeId, Liveness>>>,
    /// The revision that this node serves, and why it cannot serve all of it.
    pub serving: watch::Receiver<(Revision, Option<String>)>,
    pub metrics: Metrics,
}

/// Why a node could not become a member. It owns no shard.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error(transparent)]
    Url(OpenError),
    #[error("the node cannot register: {0}")]
    Store(#[from] StoreError),
    #[error("the store has {found} shards, and this node was made for {expected}")]
    Shards { expected: u32, found: usize },
    #[error("no thread for the lease: {reason}")]
    Thread { reason: String },
    #[error(
        "this is Stead {ours}, and node {node} of the cluster runs {theirs}: only neighbouring minor \
         versions work together, so update one minor version at a time, and run {first} first"
    )]
    Version { ours: String, theirs: String, node: NodeId, first: String },
    #[error(
        "the cluster uses features of level {needed}, and this Stead has level {ours}: update this \
         node to the version of the others"
    )]
    Level { ours: NodeLevel, needed: NodeLevel },
    #[error(
        "node {node} of the cluster has a lease of {theirs:?}, and this one would have {ours:?}: \
         --fast-failover must be the same on every node, so stop all of them to change it"
    )]
    Lease { ours: Duration, theirs: Duration, node: NodeId },
    #[error("no member of the cluster lets this node in: {reason}")]
    Rejected { reason: String },
    #[error("the store has not listed the members in time; check the database, and start again")]
    Members,
    #[error("{reason}")]
    Expelled { reason: Arc<str> },
}

/// The outcome of an attempt to connect to a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProbeResult {
    Accepted,
    /// One of the two does not accept the other's key or certificate, for this reason.
    Rejected(String),
    NoAnswer,
}
