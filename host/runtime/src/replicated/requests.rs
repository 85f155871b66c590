//! Answers the requests of other nodes.

use bytes::Bytes;
use prost::Message as _;
use stead_crdt::Replica;
use stead_proto::peer::v1::Exchange;

use crate::replicated::membership::Joined;
use crate::replicated::{Replicated, membership};
use stead_common::{Address, NodeId, Status};

impl Replicated {
    /// Answers an `Exchange` with an `Exchanged`.
    pub async fn answer(&self, request: Bytes) -> Result<Bytes, Status> {
        let request = Exchange::decode(request)
            .map_err(|error| Status::invalid_argument(format!("malformed: {error}")))?;
        let replication = &self.inner.replication;
        if let Ok(node) = <[u8; 16]>::try_from(&*request.node) {
            membership::meet(replication, NodeId(node));
            replication.heard_of(NodeId(node), Replica(request.writer));
        }
        let address = |change: &stead_proto::peer::v1::EntityData| {
            Address::new(change.journal.as_str(), change.id.as_str())
        };
        let to_store: Vec<Address> = match request.until_stored {
            true => request.changes.iter().map(address).collect(),
            false => Vec::new(),
        };
        let mut answer = replication.answer(request);
        answer.is_joining = *self.inner.joined.borrow() < Joined::ForAll;
        answer.stored = !to_store.is_empty() && answer.refused == 0;
        for address in &to_store {
            answer.stored = answer.stored && self.inner.storage.stored(address).await.is_ok();
        }
        Ok(answer.encode_to_vec().into())
    }
}
