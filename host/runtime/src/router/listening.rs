//! Takes the requests of a listener, which gets an entity's messages for this node's connections, to the entity's hub.

use bytes::Bytes;
use prost::Message as _;
use stead_proto::peer::v1::peer_message::Kind;
use stead_proto::peer::v1::{Heard, Listen};

use crate::entity::connections::switchboard::NoticesLost;
use crate::limits;
use crate::request::CallError;
use crate::router::{CallFailed, Clustered, PeerAnswer, Router};
use stead_common::clock::{self, Instant};
use stead_common::{Address, NodeId, Status};

impl Router {
    /// Asks whichever node owns the entity, and waits while none does. Also returns that node, unless it is this one.
    pub(crate) async fn listen_at_owner(
        &self,
        address: &Address,
        listen: &Listen,
    ) -> Result<(Option<NodeId>, Heard), Status> {
        let Some(cluster) = &self.cluster else {
            return Ok((None, self.listen_at(None, address, listen).await?));
        };
        let shard = cluster.owned_shards.shard_of(address);
        let deadline = clock::now() + limits::CALL_DEADLINE_DEFAULT;
        loop {
            let seen = cluster.view_of(shard);
            let other = match seen.open {
                Some(_) => None,
                None => seen.route.owner.filter(|owner| *owner != cluster.routes.me()),
            };
            let heard = match other {
                Some(owner) => cluster.listen(owner, address, listen, deadline).await,
                None => self.entities.listen(address, listen).await,
            };
            match heard {
                Ok(heard) => return Ok((other, heard)),
                Err(CallError::Status(status)) => return Err(status),
                Err(CallError::NotHere) => cluster.ask_store(),
            }
            if cluster.changed(shard, seen, deadline).await.is_err() {
                return Err(Status::unavailable(
                    "the entity's shard has no owner that can be reached; connect again",
                ));
            }
        }
    }

    /// Asks the node that has the listener's queue, whether that still owns the entity or not. The future may be dropped.
    pub(crate) async fn listen_at(
        &self,
        node: Option<NodeId>,
        address: &Address,
        listen: &Listen,
    ) -> Result<Heard, Status> {
        let (Some(cluster), Some(node)) = (&self.cluster, node) else {
            return self.entities.listen(address, listen).await.map_err(CallError::into_status);
        };
        let mut give_up_at = None;
        loop {
            let began = clock::now();
            match Box::pin(cluster.listen(node, address, listen, began + limits::LIVE_READ_MAX * 2))
                .await
            {
                Ok(heard) => return Ok(heard),
                Err(CallError::Status(status)) => return Err(status),
                Err(CallError::NotHere) => {}
            }
            let now = clock::now();
            // A request that has waited so long had reached the node.
            if now - began > limits::LISTENER_ABSENT_MAX {
                give_up_at = None;
            }
            if now >= *give_up_at.get_or_insert(now + limits::LISTENER_RETRIED_FOR) {
                return Err(NoticesLost.into());
            }
            tokio::time::sleep(limits::LISTENER_RETRIES_EVERY).await;
        }
    }

    pub(super) async fn receive_listen(&self, payload: Bytes) -> PeerAnswer {
        let Some(cluster) = &self.cluster else {
            return PeerAnswer::Refused(Status::unavailable("this node is no member of a cluster"));
        };
        let listen = match Listen::decode(payload) {
            Ok(listen) => listen,
            Err(error) => {
                return PeerAnswer::Refused(Status::invalid_argument(format!(
                    "malformed: {error}"
                )));
            }
        };
        let address = Address::new(listen.journal.as_str(), listen.id.as_str());
        let shard = cluster.owned_shards.shard_of(&address);
        let patience = clock::now() + limits::FORWARDED_WAIT_MAX;
        loop {
            let seen = cluster.view_of(shard);
            match self.entities.listen(&address, &listen).await {
                Ok(heard) => return PeerAnswer::Reply(heard.encode_to_vec().into()),
                Err(CallError::Status(status)) => return PeerAnswer::Refused(status),
                Err(CallError::NotHere) => {}
            }
            // A node that is giving or taking the shard is the first to know its next owner.
            let is_elsewhere = seen.route.owner.is_some_and(|owner| owner != cluster.routes.me());
            if is_elsewhere || cluster.changed(shard, seen, patience).await.is_err() {
                return PeerAnswer::NotOwner(cluster.routes.route(shard));
            }
        }
    }
}

impl Clustered {
    /// [`CallError::NotHere`] also if the node cannot be reached.
    async fn listen(
        &self,
        node: NodeId,
        address: &Address,
        listen: &Listen,
        deadline: Instant,
    ) -> Result<Heard, CallError> {
        let at = self.routes.address(node).ok_or(CallError::NotHere)?;
        let payload = listen.encode_to_vec().into();
        match self.peers.send(node, at, Kind::Listen(()), payload, deadline).await {
            Ok(PeerAnswer::Reply(reply)) => Heard::decode(reply).map_err(|error| {
                Status::internal(format!("a node's answer is malformed: {error}")).into()
            }),
            Ok(PeerAnswer::Refused(status)) => Err(status.into()),
            Ok(PeerAnswer::NotOwner(route)) => {
                self.routes.learn(self.owned_shards.shard_of(address), route);
                Err(CallError::NotHere)
            }
            Ok(PeerAnswer::WithMetadata(..)) => {
                Err(Status::internal("a node answered as if it had been sent a command").into())
            }
            Err(failed @ CallFailed::Busy) => Err(failed.into_status(node).into()),
            Err(CallFailed::NotSent(_) | CallFailed::Broken(_) | CallFailed::Late) => {
                Err(CallError::NotHere)
            }
        }
    }
}
