//! Finds out at the start whether the store is a copy whose original is still in use.
//!
//! That decides only about the pause. A copy cannot reach its original either way, because a node
//! sends nothing to a node that it has not seen renew its lease in its own store.
//!
//! The node changes nothing else, because it may be wrong in the middle of a fail-over, and a pause
//! can be undone. Only another cluster key on a moved store detaches it.
//!
//! The node asks the original's nodes, and those in `--join`, for their status, and pauses if they respond from another
//! database. On a restored dump, it also pauses if they are silent or if the original uses the same database server. It
//! runs with a warning if they refuse connections, or had stopped before the dump. A physical copy looks like a
//! promoted standby, so there the node runs unless they respond.

use std::collections::{BTreeSet, HashMap};
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use crate::limits::{
    HOME_CHECKED_EVERY, LEASE, LEASE_BACKOFF_MAX, ORIGIN_CONTACTS_MAX, PAUSE_CHECKED_EVERY,
    PEER_CONNECT_MAX, RENEWALS_CHECKED_EVERY, STORE_OPEN_MAX,
};
use stead_cluster::Cluster;
use stead_common::config::{ClusterConfig, Secret};
use stead_common::{NodeId, clock};
use stead_journal::postgres::{ClusterHome, HomeRecord, RecordedNode};
use stead_journal::{OpenError, WorkPause};
use stead_runtime::router::{Contact, Peers};

const ORIGINAL_RUNS: &str = "the store is a copy, and the cluster that it came from is running";
const ORIGINAL_MAY_RUN: &str =
    "the store is a copy, and the cluster that it came from may be running";

pub struct StoreOrigin {
    /// The renewals of each node before this one started. They may have been copied.
    pub renewals: HashMap<NodeId, u64>,
    /// Why effects, timers and consumers must wait for an operator.
    pub paused: Option<String>,
    /// No other node was seen renewing its lease in this store.
    pub is_first_node: bool,
}

/// What the addresses of the store's nodes show. Later ones weigh more.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum FormerNodes {
    Stopped,
    Unclear,
    /// They renew their leases: in this store, or in another.
    Running,
}

/// Stores a pause if the original may be in use. Call it before this node's peer port is bound: a
/// port that is bound and not served yet would look like a node that does not answer.
pub async fn examine(
    config: &ClusterConfig,
    cluster_id: &str,
    peers: &Peers,
) -> Result<StoreOrigin, OpenError> {
    let until = clock::now() + STORE_OPEN_MAX;
    loop {
        match examine_once(config, cluster_id, peers).await {
            Err(error @ OpenError::Database { .. }) if clock::now() < until => {
                tracing::warn!(%error, "the store does not answer yet; trying again");
                sleep(LEASE_BACKOFF_MAX).await;
            }
            result => return result,
        }
    }
}

async fn examine_once(
    config: &ClusterConfig,
    cluster_id: &str,
    peers: &Peers,
) -> Result<StoreOrigin, OpenError> {
    let mut home = ClusterHome::connect(&config.store).await?;
    let seen = home.read().await?;
    let nodes = home.nodes().await?;
    let asking = ask_all(peers.clone(), cluster_id.to_owned(), nodes.clone(), config.join.clone());
    // A member that is asked renews its lease at once, so the start of a node hardly waits.
    let mut asking = AbortOnDropHandle::new(stead_common::spawn(asking));
    let found = loop {
        let found = timeout(RENEWALS_CHECKED_EVERY, &mut asking).await;
        if home.is_renewed(&nodes, Duration::ZERO).await? {
            break None;
        }
        if let Ok(found) = found {
            break Some(found.unwrap_or(FormerNodes::Unclear));
        }
    };
    let mut reason = None;
    match found {
        Some(FormerNodes::Running) => home.pause(ORIGINAL_RUNS).await?,
        Some(found) if seen.has_moved() => {
            reason = after_a_move(&mut home, &seen, &nodes, found).await?
        }
        Some(_) | None => {}
    }
    home.settle(&seen, reason).await?;
    let paused = home.read().await?.paused;
    home.close().await;
    if seen.has_moved() && found.is_some() && paused.is_none() {
        tracing::warn!(
            "the store was restored or copied from another database, whose nodes seem to be stopped, so \
             effects, timers and consumers run; for a drill, stop this node and run `stead store detach`"
        );
    }
    let renewals = nodes.iter().map(|node| (node.id, node.renewals)).collect();
    Ok(StoreOrigin { renewals, paused, is_first_node: found.is_some() })
}

/// A real restore moves the rows just as a drill does. It differs in that the former nodes are stopped.
async fn after_a_move(
    home: &mut ClusterHome,
    seen: &HomeRecord,
    nodes: &[RecordedNode],
    found: FormerNodes,
) -> Result<Option<&'static str>, OpenError> {
    if found == FormerNodes::Stopped && !home.is_former_home_in_use(seen).await? {
        return Ok(None);
    }
    // The nodes may have moved with the database, as in an upgrade of the server.
    Ok((!home.is_renewed(nodes, LEASE).await?).then_some(ORIGINAL_MAY_RUN))
}

async fn ask_all(
    peers: Peers,
    cluster_id: String,
    nodes: Vec<RecordedNode>,
    seeds: Vec<String>,
) -> FormerNodes {
    // Silence means something only at the address of a member.
    let mut addresses: HashMap<SocketAddr, bool> = HashMap::new();
    for (address, is_member) in nodes.iter().filter_map(|it| Some((it.address?, it.is_member))) {
        *addresses.entry(address).or_default() |= is_member;
    }
    let (peers, cluster_id, addresses) = (&peers, cluster_id.as_str(), &addresses);
    let recorded = addresses.iter().map(|(at, is_member)| ask(peers, cluster_id, *at, *is_member));
    let seeded = async {
        let others = resolve(&seeds).await.into_iter().filter(|at| !addresses.contains_key(at));
        join_all(others.map(|at| ask(peers, cluster_id, at, false))).await
    };
    let (recorded, seeded) = tokio::join!(join_all(recorded), seeded);
    recorded.into_iter().chain(seeded).max().unwrap_or(FormerNodes::Stopped)
}

async fn ask(peers: &Peers, cluster_id: &str, at: SocketAddr, is_member: bool) -> FormerNodes {
    // It goes on if another node answers first, so that every member renews its lease at once.
    let first = stead_common::spawn({
        let peers = peers.clone();
        async move { peers.contact(at).await }
    });
    let first = first.await.unwrap_or(Contact::Unclear);
    // A paused node is on a copy itself.
    if matches!(&first, Contact::Serving { cluster_id: id, is_paused: false, .. } if id == cluster_id)
    {
        // A lease that is still valid then was renewed meanwhile.
        sleep(LEASE).await;
        if peers.contact(at).await == first {
            return FormerNodes::Running;
        }
    }
    match is_member && first != Contact::Closed {
        true => FormerNodes::Unclear,
        false => FormerNodes::Stopped,
    }
}

async fn resolve(seeds: &[String]) -> BTreeSet<SocketAddr> {
    let lookups = seeds.iter().map(|it| timeout(PEER_CONNECT_MAX, tokio::net::lookup_host(it)));
    let found = join_all(lookups).await.into_iter().flatten().flatten();
    found.flat_map(|addresses| addresses.take(ORIGIN_CONTACTS_MAX)).collect()
}

/// Ends the pause when the store has none. Ends the node if the store is another cluster's by now.
pub async fn follow(url: Secret, cluster_id: [u8; 16], cluster: Cluster, pause: WorkPause) {
    loop {
        match refresh(&url, &cluster_id).await {
            Ok(seen) if seen.cluster_id != cluster_id => {
                return cluster
                    .expel("its database was detached, and has another cluster now".into());
            }
            Ok(seen) if seen.paused.is_none() => pause.end(),
            Ok(_) => {}
            Err(error) => tracing::debug!(%error, "the cluster's row cannot be read"),
        }
        sleep(if pause.is_on() { PAUSE_CHECKED_EVERY } else { HOME_CHECKED_EVERY }).await;
    }
}

/// A database that has moved under running nodes is their home.
async fn refresh(url: &Secret, cluster_id: &[u8; 16]) -> Result<HomeRecord, OpenError> {
    let mut home = ClusterHome::connect(url).await?;
    let seen = home.read().await?;
    if seen.cluster_id == cluster_id {
        home.settle(&seen, None).await?;
    }
    home.close().await;
    Ok(seen)
}
