//! Requests to other nodes. There is one connection to each node, which all requests share.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use parking_lot::RwLock;
use prost::Message as _;
use stead_proto::peer::v1::peer_message::Kind;
use stead_proto::peer::v1::{Call, HandedShards};

use crate::limits;
use crate::router::answer::{CallFailed, PeerAnswer};
use crate::router::connection::{Connection, NotConnected};
use crate::router::contact::{self, Contact};
use crate::router::link::{Link, LocalEnd};
use crate::router::messages;
use crate::router::tls::PeerIdentity;
use stead_cluster::ProbeResult;
use stead_common::budget::Budget;
use stead_common::clock::{self, Instant};
use stead_common::telemetry::Metrics;
use stead_common::{NodeId, Status};

/// Cheap to clone.
#[derive(Clone)]
pub struct Peers(Arc<Inner>);

struct Inner {
    local: Arc<LocalEnd>,
    links: RwLock<HashMap<NodeId, Arc<Link>>>,
}

impl Peers {
    pub fn new(me: NodeId, identity: PeerIdentity, metrics: Metrics) -> Self {
        let arriving = Arc::new(Budget::new(limits::PEER_ARRIVING_BYTES_MAX));
        let local = Arc::new(LocalEnd { me, identity, metrics, arriving });
        Self(Arc::new(Inner { local, links: RwLock::default() }))
    }

    pub fn me(&self) -> NodeId {
        self.0.local.me
    }

    pub fn metrics(&self) -> &Metrics {
        &self.0.local.metrics
    }

    pub fn identity(&self) -> &PeerIdentity {
        &self.0.local.identity
    }

    /// Forwards a command.
    pub async fn call(
        &self,
        node: NodeId,
        address: SocketAddr,
        call: Call,
        payload: Bytes,
        deadline: Instant,
    ) -> Result<PeerAnswer, CallFailed> {
        self.send(node, address, Kind::Call(Box::new(call)), payload, deadline).await
    }

    /// Lets a node answer a request of the admin API.
    pub async fn admin(
        &self,
        node: NodeId,
        address: SocketAddr,
        method: &str,
        payload: Bytes,
        deadline: Instant,
    ) -> Result<Bytes, Status> {
        self.ask(node, address, Kind::Admin(method.into()), payload, deadline).await
    }

    /// Exchanges data of replicated entities with a node.
    pub async fn exchange(
        &self,
        node: NodeId,
        address: SocketAddr,
        request: Bytes,
        deadline: Instant,
    ) -> Result<Bytes, Status> {
        self.ask(node, address, Kind::Exchange(()), request, deadline).await
    }

    /// Tells a node of the steps of views.
    pub async fn view_steps(
        &self,
        node: NodeId,
        address: SocketAddr,
        steps: Bytes,
        deadline: Instant,
    ) -> Result<(), Status> {
        self.ask(node, address, Kind::ViewSteps(()), steps, deadline).await.map(drop)
    }

    /// Asks a node how far a group has read.
    pub(super) async fn progress(
        &self,
        node: NodeId,
        address: SocketAddr,
        question: Bytes,
        deadline: Instant,
    ) -> Result<Bytes, Status> {
        self.ask(node, address, Kind::Progress(()), question, deadline).await
    }

    /// Whether a node answers.
    #[cfg(test)]
    pub async fn ping(
        &self,
        node: NodeId,
        address: SocketAddr,
        deadline: Instant,
    ) -> Result<(), Status> {
        let link = self.link(node, address);
        let connected = self.connection(&link, deadline).await;
        connected.map(drop).map_err(|failed| failed.into_status(node))
    }

    /// Tries to connect to a node. Tries again after a rejection: the node may just have been
    /// stopping.
    pub async fn probe(&self, node: NodeId, address: SocketAddr) -> ProbeResult {
        let link = self.link(node, address);
        let mut was_refused = false;
        let until = clock::now() + limits::PEER_CONNECT_MAX * 2;
        while clock::now() < until {
            match link.ready().await {
                Ok(_) => return ProbeResult::Accepted,
                Err(reason @ NotConnected::Rejected(_)) => {
                    if std::mem::replace(&mut was_refused, true) {
                        return ProbeResult::Rejected(reason.to_string());
                    }
                    // Until the link connects again.
                    tokio::time::sleep(limits::PEER_RETRY_MIN * 2).await;
                }
                Err(NotConnected::Connecting) => {}
                Err(NotConnected::Closed | NotConnected::Failed(_)) => {
                    return ProbeResult::NoAnswer;
                }
            }
        }
        ProbeResult::NoAnswer
    }

    /// Asks whoever is at an address about its lease, on a connection of its own.
    pub fn contact(&self, address: SocketAddr) -> BoxFuture<'_, Contact> {
        Box::pin(async move { contact::make(&self.0.local, address).await })
    }

    /// Hands shards over to a node. Fails if it does not take them.
    pub async fn take(
        &self,
        node: NodeId,
        address: SocketAddr,
        shards: HandedShards,
        deadline: Instant,
    ) -> Result<(), Status> {
        let payload = shards.encode_to_vec().into();
        self.ask(node, address, Kind::TakeShards(()), payload, deadline).await.map(drop)
    }

    async fn ask(
        &self,
        node: NodeId,
        address: SocketAddr,
        request: Kind,
        payload: Bytes,
        deadline: Instant,
    ) -> Result<Bytes, Status> {
        match self.send(node, address, request, payload, deadline).await {
            Ok(PeerAnswer::Reply(reply)) => Ok(reply),
            Ok(PeerAnswer::Refused(status)) => Err(status),
            Ok(PeerAnswer::NotOwner(_) | PeerAnswer::WithMetadata(..)) => {
                Err(Status::internal("a node answered as if it had been sent a command"))
            }
            Err(failed) => Err(failed.into_status(node)),
        }
    }

    pub(super) async fn send(
        &self,
        node: NodeId,
        address: SocketAddr,
        request: Kind,
        payload: Bytes,
        deadline: Instant,
    ) -> Result<PeerAnswer, CallFailed> {
        let link = self.link(node, address);
        let (in_flight, most) = match messages::is_live(&request) {
            true => (&link.live, limits::PEER_LIVE_CALLS_MAX),
            false => (&link.in_flight, limits::PEER_CALLS_MAX),
        };
        let _in_flight = in_flight.enter();
        if in_flight.count() > most {
            return Err(CallFailed::Busy);
        }
        let connection = self.connection(&link, deadline).await?;
        connection.ask(request, payload, deadline).await
    }

    async fn connection(
        &self,
        link: &Arc<Link>,
        deadline: Instant,
    ) -> Result<Arc<Connection>, CallFailed> {
        if let Some(connection) = link.connection() {
            return Ok(connection);
        }
        match tokio::time::timeout_at(deadline, Box::pin(link.ready())).await {
            Ok(Ok(connection)) => Ok(connection),
            Ok(Err(reason)) => Err(CallFailed::NotSent(reason.to_string())),
            Err(_) => Err(CallFailed::NotSent("the deadline passed".into())),
        }
    }

    fn link(&self, node: NodeId, address: SocketAddr) -> Arc<Link> {
        if let Some(link) = self.0.links.read().get(&node)
            && link.address == address
        {
            return link.clone();
        }
        let mut links = self.0.links.write();
        // Another call may have added it in between.
        match links.get(&node) {
            Some(link) if link.address == address => link.clone(),
            _ => {
                let link = Arc::new(Link::new(self.0.local.clone(), node, address));
                links.insert(node, link.clone());
                link
            }
        }
    }

    /// Closes the connections to all nodes that are not `known`.
    pub fn retain(&self, known: impl Fn(NodeId) -> bool) {
        self.0.links.write().retain(|node, _| known(*node));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::router::tests::node::{Cluster, acquaint};
    use stead_common::Code;

    #[tokio::test]
    async fn an_answer_that_arrives_counts_and_without_room_its_command_is_not_sent_again() {
        let cluster = Cluster::new();
        let (a, b) = (cluster.node(1).await, cluster.node(2).await);
        acquaint(&[&a, &b]);
        b.own(1);
        a.learn(&b, 1);
        let mut request = a.request("Read");
        request.idempotency_key = Some("once".into());
        // An unknown field of 16 KiB.
        let mut payload = b"\n\x03ada\x12\x80\x80\x01".to_vec();
        payload.resize(payload.len() + 16 * limits::KIB, 7);
        request.payload = payload.into();
        let mut others = a.peers.0.local.arriving.reserve();
        others.add(limits::PEER_ARRIVING_BYTES_MAX).unwrap();
        let refused = a.router.call(request.clone()).await.unwrap_err();
        assert_eq!((refused.code, refused.http_status()), (Code::Unknown, 503));
        assert_eq!((a.forwards("refused"), a.forwards("broken")), (1, 0));
        drop(others);
        a.router.call(request).await.unwrap();
    }
}
