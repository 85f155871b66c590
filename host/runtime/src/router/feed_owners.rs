//! Asks the owners of feeds how far a group has read. The caller goes to the store for the feeds that stay untold.

use std::collections::HashMap;

use bytes::Bytes;
use futures_util::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use prost::Message as _;
use stead_proto::peer::v1::{AskProgress, ReaderProgress, reader_progress};

use crate::limits::{FEED_OWNER_ANSWERS_WITHIN, FEED_OWNER_SILENT_FOR};
use crate::router::Peers;
use stead_cluster::routes::RouteTable;
use stead_common::clock::{self, Instant};
use stead_common::{NodeId, Shard, Status};
use stead_journal::{FeedProgress, Journal, ReaderName, RemoteReaders};

pub struct FeedOwners {
    peers: Peers,
    routes: RouteTable,
    /// When each node failed to answer. It is left alone for a while, or every question would wait for it.
    silent: Mutex<HashMap<NodeId, Instant>>,
}

impl FeedOwners {
    pub fn new(peers: Peers, routes: RouteTable) -> Self {
        Self { peers, routes, silent: Mutex::default() }
    }

    async fn ask_node(
        &self,
        node: NodeId,
        reader: &ReaderName,
        feeds: Vec<u32>,
    ) -> Option<ReaderProgress> {
        let address = self.routes.address(node)?;
        let question =
            AskProgress { group: reader.group.to_string(), table_id: reader.table_id, feeds };
        let deadline = clock::now() + FEED_OWNER_ANSWERS_WITHIN;
        let asked = self.peers.progress(node, address, question.encode_to_vec().into(), deadline);
        let Ok(Ok(reply)) = tokio::time::timeout_at(deadline, asked).await else {
            self.silent.lock().insert(node, clock::now());
            return None;
        };
        ReaderProgress::decode(reply).ok()
    }
}

impl RemoteReaders for FeedOwners {
    fn ask<'a>(
        &'a self,
        reader: &'a ReaderName,
        feeds: Vec<Shard>,
    ) -> BoxFuture<'a, Vec<FeedProgress>> {
        let mut by_owner: HashMap<NodeId, Vec<u32>> = HashMap::new();
        for feed in feeds {
            if let Some(owner) = self.routes.route(feed).owner {
                by_owner.entry(owner).or_default().push(feed.0);
            }
        }
        let mut silent = self.silent.lock();
        silent.retain(|_, since| since.elapsed() < FEED_OWNER_SILENT_FOR);
        by_owner.retain(|node, _| *node != self.routes.me() && !silent.contains_key(node));
        let replies =
            join_all(by_owner.into_iter().map(|(node, feeds)| self.ask_node(node, reader, feeds)));
        Box::pin(async move {
            let mut found = Vec::new();
            for told in replies.await.into_iter().flatten().flat_map(|reply| reply.feeds) {
                let reader_progress::Feed { feed, stored, read, end, has_laggards } = told;
                found.push(FeedProgress { feed: Shard(feed), stored, read, end, has_laggards });
            }
            found
        })
    }
}

pub(super) fn answer(journal: &Journal, question: Bytes) -> Result<Bytes, Status> {
    let AskProgress { group, table_id, feeds } = AskProgress::decode(question)
        .map_err(|error| Status::invalid_argument(format!("malformed: {error}")))?;
    let name = ReaderName { group: group.into(), table_id };
    let feeds: Vec<Shard> = feeds.into_iter().take(journal.feeds() as usize).map(Shard).collect();
    let mut reply = ReaderProgress::default();
    for progress in journal.running_readers().here(&name, &feeds) {
        let FeedProgress { feed, stored, read, end, has_laggards } = progress;
        reply.feeds.push(reader_progress::Feed { feed: feed.0, stored, read, end, has_laggards });
    }
    Ok(reply.encode_to_vec().into())
}
