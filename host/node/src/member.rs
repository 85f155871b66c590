//! The parts of a node that only a member of a cluster has, in the order in which they start.
//!
//! A node registers last, when its ports are reserved and all else that may fail is done, because
//! registering renews the lease. If its start fails after that, it leaves the cluster.

mod fail_overs;
mod halts;
mod origin;

use std::collections::HashMap;
use std::path::Path;
use std::sync::Arc;

use anyhow::Context;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use hkdf::Hkdf;
use sha2::{Digest as _, Sha256};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinHandle};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::gossip::{Gossip, GossipSenders};
use crate::limits;
use crate::ports::PeerPort;
use stead_admin::{Admin, Membership};
use stead_cluster::members::{KnownNodes, MembersSetup, Meta, SwimTiming};
use stead_cluster::routes::RouteTable;
use stead_cluster::{Cluster, ClusterSetup, HandedShard, NodeIdentity};
use stead_common::config::{ClusterConfig, Secret};
use stead_common::telemetry::Metrics;
use stead_common::{NodeId, Revision, Status, clock};
use stead_journal::postgres::{self, ClusterHome, ClusterRecord, Detachment, PgStore};
use stead_journal::{Journal, OpenError, OwnedShards};
use stead_registry::{DeployError, Live, Registry};
use stead_runtime::entity::Entities;
use stead_runtime::functions::ClusterLinks;
use stead_runtime::replicated::ReplicaNetwork;
use stead_runtime::router::{self, PeerMessenger, PeerReplicas, PeerService, Peers, Router, tls};

/// What a node needs to join its cluster: an identity, and the cluster's store.
pub struct ClusterBootstrap {
    identity: NodeIdentity,
    record: ClusterRecord,
    tls: tls::PeerIdentity,
    renewals: HashMap<NodeId, u64>,
    /// No other node was seen running on the store.
    pub is_first_node: bool,
    /// Host and database, for the banner.
    pub store: String,
}

impl ClusterBootstrap {
    pub fn cluster_id(&self) -> [u8; 16] {
        self.record.cluster_id
    }

    /// Locks the data directory and opens the cluster's journal, creating what a new cluster needs.
    pub async fn open(
        config: &ClusterConfig,
        data_dir: &Path,
        metrics: &Metrics,
    ) -> anyhow::Result<(Self, Journal)> {
        let identity = NodeIdentity::open(data_dir)?;
        let record = enter(config).await?;
        if record.shards != config.shards && config.shards != limits::SHARDS_DEFAULT {
            tracing::warn!(
                "this cluster was created with {} shards; --shards {} changes nothing",
                record.shards,
                config.shards
            );
        }
        let cluster_id = hex::encode(record.cluster_id);
        let tls = tls::PeerIdentity::new(
            &cluster_id,
            &config.key,
            config.key_previous.as_ref(),
            config.peer_tls.as_ref(),
        )?;
        let peers = Peers::new(identity.node, tls.clone(), Metrics::default());
        let origin = origin::examine(config, &cluster_id, &peers).await?;
        let owned_shards = OwnedShards::of_member(record.shards);
        let store = PgStore::open(&config.store, owned_shards.clone(), metrics.clone()).await?;
        let name = store.name().to_owned();
        let journal = Journal::start(store, owned_shards, metrics.clone());
        if let Some(reason) = &origin.paused {
            journal.pause().begin(reason);
        }
        let origin::StoreOrigin { renewals, is_first_node, .. } = origin;
        Ok((Self { identity, record, tls, renewals, is_first_node, store: name }, journal))
    }
}

/// Returns the cluster of the store if this node has its key. If the store was copied from a running cluster and
/// no node uses it, another key makes it a cluster of its own.
async fn enter(config: &ClusterConfig) -> anyhow::Result<ClusterRecord> {
    let record = postgres::prepare(&config.store, config.shards).await?;
    let refusal = match admit(config, &record).await {
        Err(refusal @ OpenError::ClusterKey { .. }) => refusal,
        admitted => return Ok(admitted.map(|()| record)?),
    };
    let mut home = ClusterHome::connect(&config.store).await?;
    // Without members it is more likely a stopped cluster that has moved, and the key a mistake.
    let is_copy =
        home.read().await?.has_moved() && home.nodes().await?.iter().any(|it| it.is_member);
    home.close().await;
    if is_copy {
        let mut detachment = Detachment::new()?;
        detachment.from = Some(record.cluster_id);
        detachment.key_check = Some(key_check(&config.key, &detachment.cluster_id));
        match detachment.apply(&config.store).await {
            Ok(_) => tracing::warn!(
                "the store is a copy, and this node has another cluster key, so the copy is a cluster of its \
                 own now; if the key was a mistake, stop the node, run `stead store detach`, and start it \
                 with the right key"
            ),
            Err(OpenError::NodesAlive { .. }) => {}
            Err(error) => return Err(error.into()),
        }
    }
    // Another node with the same key may have detached it.
    let detached = postgres::prepare(&config.store, config.shards).await?;
    if detached == record {
        return Err(refusal.into());
    }
    admit(config, &detached).await?;
    Ok(detached)
}

async fn admit(config: &ClusterConfig, record: &ClusterRecord) -> Result<(), OpenError> {
    let check = |key: &Secret| key_check(key, &record.cluster_id);
    let previous = config.key_previous.as_ref().map(check);
    postgres::admit(&config.store, &check(&config.key), previous.as_ref()).await
}

/// A member that does not serve other nodes yet.
pub struct ClusterMember {
    pub cluster: Cluster,
    pub membership: Arc<Membership>,
    gossip: Gossip,
    listener: TcpListener,
    home: AbortOnDropHandle<()>,
}

impl ClusterMember {
    /// Registers the node with the cluster, which claims shards from then on. After an error it is
    /// no member.
    pub async fn join(
        bootstrap: ClusterBootstrap,
        port: PeerPort,
        config: &ClusterConfig,
        registry: &Registry,
        entities: &Entities,
        journal: &Journal,
        metrics: &Metrics,
    ) -> anyhow::Result<Self> {
        let cluster_id = hex::encode(bootstrap.record.cluster_id);
        let PeerPort { listener, gossip, address } = port;

        let me = bootstrap.identity.node;
        let routes = RouteTable::new(me, bootstrap.record.shards);
        let peers = Peers::new(me, bootstrap.tls, metrics.clone());
        let messenger = PeerMessenger { peers: peers.clone(), routes: routes.clone() };
        let (senders, suspicions, liveness) = GossipSenders::new();
        let cluster = Cluster::start(ClusterSetup {
            config: config.clone(),
            identity: bootstrap.identity,
            peer_addr: address,
            owned_shards: journal.owned_shards().clone(),
            entities: Arc::new(entities.clone()),
            routes: routes.clone(),
            messenger: Arc::new(messenger),
            renewals: bootstrap.renewals,
            suspicions,
            liveness,
            serving: serving(registry),
            metrics: metrics.clone(),
        })
        .await
        .context("the node cannot join its cluster")?;
        let setup = MembersSetup {
            socket: gossip,
            node: me,
            incarnation: *cluster.incarnation().borrow(),
            addr: address,
            meta: Meta {
                peer: address,
                zone: config.zone.clone(),
                capacity: config.capacity,
                version: config.version.clone(),
                draining: false,
            },
            key: config.key.clone(),
            key_previous: config.key_previous.clone(),
            cluster_id: bootstrap.record.cluster_id,
            known: Some(KnownNodes::new()),
            metrics: metrics.clone(),
            timing: SwimTiming::default(),
        };
        let gossip = match Gossip::start(setup, senders, &cluster, registry) {
            Ok(gossip) => gossip,
            Err(error) => {
                leave(&cluster).await;
                return Err(error).context("gossip cannot start");
            }
        };
        journal
            .running_readers()
            .ask_through(router::FeedOwners::new(peers.clone(), routes.clone()));
        let view = cluster.view();
        let others = move || {
            let nodes = view.borrow().nodes.clone();
            let others = nodes.iter().filter(|row| row.state.is_member() && row.id != me);
            others.filter_map(|row| Some((row.id, routes.address(row.id)?))).collect()
        };
        journal.view_watchers().relay_through(router::ViewNews::start(peers.clone(), others));
        let membership = Arc::new(Membership {
            cluster: cluster.clone(),
            cluster_id,
            owned_shards: journal.owned_shards().clone(),
            peers,
        });
        let home = AbortOnDropHandle::new(stead_common::spawn_supervised(
            "origin",
            origin::follow(
                config.store.clone(),
                bootstrap.record.cluster_id,
                cluster.clone(),
                journal.pause().clone(),
            ),
        ));
        Ok(Self { cluster, membership, gossip, listener, home })
    }

    pub fn links(&self) -> ClusterLinks {
        ClusterLinks {
            routes: self.cluster.routes().clone(),
            peers: self.membership.peers.clone(),
            replicas: self.replicas(),
        }
    }

    /// The way of replicated entities to the other members.
    fn replicas(&self) -> Arc<dyn ReplicaNetwork> {
        let view = self.cluster.view();
        let members = move || {
            let nodes = view.borrow().nodes.clone();
            let members = nodes.iter().filter(|row| row.state.is_member()).map(|row| row.id);
            // This node is one of them, unless it was declared dead.
            Some(members.collect::<Vec<_>>()).filter(|members| !members.is_empty())
        };
        Arc::new(PeerReplicas {
            peers: self.membership.peers.clone(),
            routes: self.cluster.routes().clone(),
            shards: self.membership.owned_shards.shards(),
            members: Arc::new(members),
        })
    }

    /// Serves other nodes, and follows what they deploy.
    pub fn serve(self, admin: &Admin, router: Router) -> ServingMember {
        let registry = admin.registry.clone();
        let follow = Arc::new({
            let registry = registry.clone();
            move |wanted: Revision| -> BoxFuture<'static, Result<(), Status>> {
                let registry = registry.clone();
                Box::pin(async move {
                    registry.reach(wanted).await.map(drop).map_err(|error| not_followed(&error))
                })
            }
        });
        let take = Arc::new({
            let cluster = self.cluster.clone();
            move |handed: Vec<HandedShard>| -> BoxFuture<'static, bool> {
                let cluster = cluster.clone();
                Box::pin(async move { cluster.take(handed).await })
            }
        });
        let answer = Arc::new({
            let (admin, cluster) = (admin.clone(), self.cluster.clone());
            move |method: String, payload: Bytes| -> BoxFuture<'static, _> {
                if method == router::STATUS_METHOD {
                    cluster.renew();
                }
                let admin = admin.clone();
                Box::pin(async move { admin.answer(&method, payload).await })
            }
        });
        let is_member = Arc::new({
            let cluster = self.cluster.clone();
            move |node: NodeId| -> BoxFuture<'static, bool> {
                let cluster = cluster.clone();
                Box::pin(async move { cluster.has_node(node).await })
            }
        });
        let stop = CancellationToken::new();
        let peers = self.membership.peers.clone();
        let following = stead_common::spawn_essential(
            "revisions",
            follow_the_store(self.cluster.clone(), registry, peers.clone()),
        );
        let service = PeerService { router, peers, follow, take, admin: answer, is_member };
        let serving = stead_common::spawn_essential(
            "peer port",
            router::serve(self.listener, service, stop.clone()),
        );
        let resuming = stead_common::spawn_supervised(
            "halts",
            halts::follow(self.cluster.clone(), admin.clone()),
        );
        ServingMember {
            cluster: self.cluster,
            gossip: self.gossip,
            stop,
            serving,
            following: following.abort_handle(),
            _home: self.home,
            _resuming: AbortOnDropHandle::new(resuming),
        }
    }
}

/// A member that serves other nodes.
pub struct ServingMember {
    pub cluster: Cluster,
    gossip: Gossip,
    stop: CancellationToken,
    serving: JoinHandle<()>,
    following: AbortHandle,
    _home: AbortOnDropHandle<()>,
    _resuming: AbortOnDropHandle<()>,
}

impl ServingMember {
    /// Hands every shard over while the node still serves.
    pub async fn drain(&self) {
        self.gossip.drain();
        let drained = tokio::time::timeout(limits::CLUSTER_DRAIN_MAX, self.cluster.drain()).await;
        match drained {
            Ok(Ok(())) => tracing::info!("every shard has another owner"),
            Ok(Err(error)) => {
                tracing::warn!(%error, "shards could not be handed over; others take them when this node's lease has run out");
            }
            Err(_) => tracing::warn!(
                left = self.cluster.held(),
                "not every shard was handed over within {:?}",
                limits::CLUSTER_DRAIN_MAX
            ),
        }
    }

    /// Leaves the cluster, after the node has stopped serving clients.
    pub async fn leave(self) {
        self.following.abort();
        leave(&self.cluster).await;
        self.gossip.leave().await;
        self.stop.cancel();
        if tokio::time::timeout(limits::ADMIN_DRAIN_MAX, self.serving).await.is_err() {
            tracing::warn!("some nodes' calls did not end within {:?}", limits::ADMIN_DRAIN_MAX);
        }
    }

    /// Stops a member that can store nothing.
    pub fn abandon(&self) {
        self.following.abort();
        self.cluster.stop();
        self.stop.cancel();
    }
}

/// Releases the node's shards, so that other nodes need not wait for the end of its lease.
pub async fn leave(cluster: &Cluster) {
    if let Err(error) = cluster.leave().await {
        tracing::warn!(%error, "the store could not be told that this node has left");
    }
}

/// The store keeps this hash to recognise a key: SHA-256 over a value that HKDF-SHA256 extracts
/// from the key for this purpose, and the cluster's id.
fn key_check(key: &Secret, cluster_id: &[u8; 16]) -> [u8; 32] {
    let (check, _) = Hkdf::<Sha256>::extract(Some(b"stead key check"), key.expose().as_bytes());
    let mut digest = Sha256::new();
    digest.update(check);
    digest.update(cluster_id);
    digest.finalize().into()
}

/// The live revision, and which of its modules this node cannot serve.
fn serving(registry: &Registry) -> watch::Receiver<(Revision, Option<String>)> {
    fn of(live: &Live) -> (Revision, Option<String>) {
        let broken: Vec<String> = live
            .broken
            .iter()
            .map(|(digest, reason)| format!("module {}: {reason}", digest.short()))
            .collect();
        (live.revision, (!broken.is_empty()).then(|| broken.join("; ")))
    }
    let mut revision = registry.watch();
    let (sender, receiver) = watch::channel(of(&registry.live()));
    let registry = registry.clone();
    stead_common::spawn_supervised("revisions", async move {
        while revision.changed().await.is_ok() && !sender.is_closed() {
            sender.send_replace(of(&registry.live()));
        }
    });
    receiver
}

/// Follows the newest revision of the store, and closes connections to nodes that have left.
async fn follow_the_store(cluster: Cluster, registry: Registry, peers: Peers) {
    let mut view = cluster.view();
    // After a fail-over the store may have another revision under the number of the live one.
    let mut compare_at = clock::now() + limits::REVISION_COMPARED_EVERY;
    loop {
        let seen = view.borrow_and_update().clone();
        if seen.is_stale {
            compare_at = clock::now();
        } else {
            peers.retain(|node| seen.nodes.iter().any(|row| row.id == node));
            if seen.revision != registry.live().revision || clock::now() >= compare_at {
                match registry.follow().await {
                    Ok(_) => compare_at = clock::now() + limits::REVISION_COMPARED_EVERY,
                    Err(error) => warn_not_loaded(&error),
                }
            }
        }
        if view.changed().await.is_err() {
            return;
        }
    }
}

pub async fn follow(registry: &Registry, wanted: Revision) {
    if let Err(error) = registry.reach(wanted).await {
        warn_not_loaded(&error);
    }
}

fn warn_not_loaded(error: &DeployError) {
    tracing::warn!(%error, "cannot load the revision that another node deployed; trying again");
}

/// The answer to callers. The log has the reason, from `follow`.
fn not_followed(error: &DeployError) -> Status {
    tracing::debug!(%error, "a call needs a revision that cannot be loaded");
    Status::unavailable(
        "the entity's node cannot load the newest revision yet; the command was not run, and a retry \
         is safe",
    )
}
