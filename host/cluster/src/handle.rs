//! A node's membership in the cluster, as the rest of the host uses it.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::{Notify, SetOnce, watch};
use tokio_util::sync::CancellationToken;

use crate::grants::GrantedEpochs;
use crate::limits;
use crate::ownership::{Lease, LeaseTiming, NodeState, Observer};
use crate::ownership_store::{NodeInfo, OwnershipStore, Registration};
use crate::routes::RouteTable;
use crate::setup::{ClusterSetup, HandedShard, StartError};
use crate::status::{self, ClusterStatus};
use crate::this_node::{ClusterView, Core, ThisNode};
use crate::{hand_off, heartbeat, join_check, reconciler};
use stead_common::clock::{self, BootTime};
use stead_common::{Incarnation, NodeId};
use stead_journal::StoreError;
use stead_journal::postgres::Database;

/// Cheap to clone. Call [`stop`](Self::stop) to end it: dropping it does nothing.
#[derive(Clone)]
pub struct Cluster(pub(super) Arc<ThisNode>);

/// Becomes a member. Tries again if the store is busy, as when many nodes start at once.
async fn register(
    store: &mut OwnershipStore,
    setup: &ClusterSetup,
    info: &NodeInfo,
    timing: &LeaseTiming,
) -> Result<(Registration, BootTime), StartError> {
    let until = clock::now() + limits::STORE_OPEN_MAX;
    loop {
        match register_once(store, setup, info, timing).await {
            Err(StartError::Store(StoreError::Unavailable { reason })) if clock::now() < until => {
                tracing::warn!(reason = &*reason, "the store does not answer yet; trying again");
                tokio::time::sleep(limits::LEASE_BACKOFF_MAX).await;
            }
            result => return result,
        }
    }
}

async fn register_once(
    store: &mut OwnershipStore,
    setup: &ClusterSetup,
    info: &NodeInfo,
    timing: &LeaseTiming,
) -> Result<(Registration, BootTime), StartError> {
    let rows = store.shards().await?;
    let expected = setup.owned_shards.shards();
    if rows.len() != expected as usize {
        return Err(StartError::Shards { expected, found: rows.len() });
    }
    join_check::check(store, setup, timing).await?;
    let sent = clock::boot_time();
    let serving = setup.serving.borrow().clone();
    let registration = store.register(&setup.identity, info, NodeState::Active, &serving).await?;
    Ok((registration, sent))
}

impl Cluster {
    /// Registers with the store, whose schema must exist. From then on a thread renews the lease,
    /// and shards are claimed. Must be called on the runtime that serves commands.
    pub fn start(setup: ClusterSetup) -> BoxFuture<'static, Result<Self, StartError>> {
        Box::pin(async move {
            let timing = match setup.config.fast_failover {
                true => LeaseTiming::fast(),
                false => LeaseTiming::normal(),
            };
            let database = Database::parse(&setup.config.store).map_err(StartError::Url)?;
            let info = NodeInfo {
                peer_addr: setup.peer_addr.to_string(),
                zone: setup.config.zone.clone(),
                capacity: setup.config.capacity,
                version: setup.config.version.clone(),
                started_at_ms: clock::unix_ms(),
                lease: timing.lease,
            };
            let mut store =
                OwnershipStore::new(database.clone(), "stead ownership", timing.statement_max());
            let expected = setup.owned_shards.shards();
            let (registration, sent) = register(&mut store, &setup, &info, &timing).await?;
            let me = setup.identity.node;
            let this = Arc::new(ThisNode {
                timing,
                database,
                info,
                grants: GrantedEpochs::new(expected),
                core: Mutex::new(Core {
                    lease: Lease::registered(registration.incarnation, sent),
                    observer: Observer::new(me),
                    renewed_alone_since: clock::boot_time(),
                }),
                view: watch::Sender::new(Arc::default()),
                incarnation: watch::Sender::new(registration.incarnation),
                store: tokio::sync::Mutex::new(store),
                poll_now: Notify::new(),
                failed: SetOnce::new(),
                leaving: watch::Sender::new(false),
                main: tokio::runtime::Handle::current(),
                stop: CancellationToken::new(),
                renew_now: Notify::new(),
                moved: Notify::new(),
                opening: Mutex::default(),
                identity: setup.identity,
                owned_shards: setup.owned_shards,
                entities: setup.entities,
                routes: setup.routes,
                messenger: setup.messenger,
                unconfirmed: Mutex::new(setup.renewals),
                liveness: setup.liveness,
                serving: setup.serving,
                metrics: setup.metrics,
            });
            this.registered(&registration, sent);
            let cluster = Self(this.clone());
            if let Err(error) = heartbeat::start(this.clone(), setup.suspicions) {
                // If that fails too, other nodes wait until the lease has run out.
                let _told = cluster.leave().await;
                return Err(StartError::Thread { reason: error.to_string() });
            }
            this.granted(registration.incarnation, &registration.shards).await;
            stead_common::spawn_supervised("reconciler", reconciler::run(this));
            Ok(cluster)
        })
    }

    /// Returns once the store was read. Until then the node seems to be alone, and would pass off its own
    /// answers as the cluster's.
    pub async fn first_poll(&self) -> Result<(), StartError> {
        let mut view = self.view();
        tokio::select! {
            _ = view.wait_for(|view| view.shards_read > 0) => Ok(()),
            reason = self.failed() => Err(StartError::Expelled { reason }),
            () = tokio::time::sleep(limits::STORE_OPEN_MAX) => Err(StartError::Members),
        }
    }

    pub fn node(&self) -> NodeId {
        self.0.identity.node
    }

    /// Changes each time this node has to register again.
    pub fn incarnation(&self) -> watch::Receiver<Incarnation> {
        self.0.incarnation.subscribe()
    }

    pub fn routes(&self) -> &RouteTable {
        &self.0.routes
    }

    /// The cluster as last read from the store. Changes with each poll.
    pub fn view(&self) -> watch::Receiver<Arc<ClusterView>> {
        self.0.view.subscribe()
    }

    /// Whether the store has this node. Waits a moment for one that has just registered.
    pub async fn has_node(&self, node: NodeId) -> bool {
        let has = |view: &Arc<ClusterView>| view.nodes.iter().any(|row| row.id == node);
        let mut view = self.view();
        if !has(&view.borrow()) {
            self.0.routes.ask_store();
        }
        let seen = tokio::time::timeout(limits::STRANGER_WAIT_MAX, view.wait_for(has)).await;
        matches!(seen, Ok(Ok(_)))
    }

    /// Reads the store now, so that the status has the nodes that have just joined. Gives up after a moment.
    pub async fn refresh(&self) {
        let mut view = self.view();
        let polls = async {
            // The first one may have begun before this call.
            for _ in 0..2 {
                self.0.poll_now.notify_one();
                _ = view.changed().await;
            }
        };
        _ = tokio::time::timeout(limits::STRANGER_WAIT_MAX, polls).await;
    }

    /// Renews the lease now, which shows a starting node that both use the same store.
    pub fn renew(&self) {
        self.0.renew_now.notify_one();
    }

    pub fn status(&self) -> ClusterStatus {
        status::of(&self.0)
    }

    /// Takes over shards that another node has handed to this one. Returns whether the store
    /// confirms it for all of them.
    pub async fn take(&self, handed: Vec<HandedShard>) -> bool {
        hand_off::take(&self.0, handed).await
    }

    /// Hands all shards over and takes no more. Returns once this node has none, or no other node
    /// can take the rest. [`held`](Self::held) shows the progress. Dropping the future does not
    /// undo it.
    pub fn drain(&self) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(async move { hand_off::drain(&self.0).await })
    }

    /// Makes any node drain, or stop draining. Returns false if the store knows no such member.
    pub async fn set_draining(&self, node: NodeId, is: bool) -> Result<bool, StoreError> {
        let set = hand_off::set_draining(&self.0, node, is).await?;
        if node == self.node() && !is {
            self.0.leaving.send_replace(false);
        }
        self.0.poll_now.notify_one();
        Ok(set)
    }

    /// Number of shards that this node holds.
    pub fn held(&self) -> usize {
        self.0.owned_shards.held_count()
    }

    /// Frees the remaining shards, tells the store that this node has left, and stops. Even after
    /// an error this node serves no shard.
    pub fn leave(&self) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(async move {
            let left = hand_off::leave(&self.0).await;
            self.stop();
            left
        })
    }

    /// Stops serving all shards, renewing the lease and claiming shards. Other nodes take the
    /// shards over once the lease has run out.
    pub fn stop(&self) {
        self.0.stop.cancel();
        self.0.give_up();
    }

    /// Stops being a member, and makes the process end with this reason.
    pub fn expel(&self, reason: String) {
        self.0.fail(reason);
    }

    /// Returns when this process must end, for example because another one has its identity.
    pub async fn failed(&self) -> Arc<str> {
        self.0.failed.wait().await.clone()
    }
}
