//! Requests of operators to a group: to begin again, to skip an event, or to say when it has work.

use std::collections::{BTreeMap, HashMap};

use tokio::sync::oneshot;

use crate::consumer::group::ConsumerGroup;
use crate::consumer::shard_position::{FEED_START, ShardPosition, by_shard, is_recovered};
use crate::registry::Start;
use stead_common::log::OPERATOR;
use stead_common::{Address, Seq, Shard, Status};
use stead_journal::StoreError;

pub enum OperatorRequest {
    Reset {
        to: Start,
        /// None: all.
        shards: Vec<Shard>,
        done: oneshot::Sender<Result<Vec<Shard>, Status>>,
    },
    Skip {
        address: Address,
        seq: Seq,
        done: oneshot::Sender<Result<(), Status>>,
    },
    /// When the group has work, in milliseconds since 1970. None: not before the next event.
    NextWork {
        done: oneshot::Sender<Result<Option<u64>, Status>>,
    },
}

impl ConsumerGroup {
    /// Removes positions that have to be read again.
    pub async fn obey(
        &self,
        positions: &mut BTreeMap<Shard, ShardPosition>,
        request: OperatorRequest,
    ) {
        // The caller may have gone away.
        match request {
            OperatorRequest::Reset { to, shards, done } => {
                let _ = done.send(self.reset(positions, to, &shards).await);
            }
            OperatorRequest::Skip { address, seq, done } => {
                let _ = done.send(self.skip(positions, &address, seq).await);
            }
            OperatorRequest::NextWork { done } => {
                let news = self.stores.journal.feed_notifier();
                let has_news = |it: &ShardPosition| it.at_end != Some(news.of(it.shard()));
                let _ =
                    done.send(Ok(match positions.is_empty() || positions.values().any(has_news) {
                        true => Some(0),
                        false => positions.values().filter_map(ShardPosition::next_due_ms).min(),
                    }));
            }
        }
    }

    /// Returns the shards that were reset: of the given ones, those that this node reads.
    async fn reset(
        &self,
        positions: &mut BTreeMap<Shard, ShardPosition>,
        to: Start,
        shards: &[Shard],
    ) -> Result<Vec<Shard>, Status> {
        let reader = self.reader();
        let (from, ends) = match to {
            Start::Beginning => ("the beginning", HashMap::new()),
            Start::Now => {
                let ends = self.stores.journal.feed_ends().await.map_err(|error: StoreError| {
                    Status::unavailable(format!(
                        "the feed cannot be read; a retry is safe: {error}"
                    ))
                })?;
                ("now", by_shard(ends))
            }
        };
        let mut is_lost = false;
        let mut reset = Vec::new();
        for position in positions.values_mut() {
            let shard = position.shard();
            if shards.is_empty() || shards.contains(&shard) {
                let offset = ends.get(&shard).copied().unwrap_or(FEED_START);
                is_lost |= reader.reset(position, offset).await.is_err();
                reset.push(shard);
            }
        }
        let group = &*reader.subscription.group;
        tracing::warn!(target: OPERATOR, group, from, "an operator reset a group");
        if is_lost {
            positions.clear();
            return Err(Status::unavailable("some shards could not be reset; a retry is safe"));
        }
        Ok(reset)
    }

    async fn skip(
        &self,
        positions: &mut BTreeMap<Shard, ShardPosition>,
        address: &Address,
        seq: Seq,
    ) -> Result<(), Status> {
        let reader = self.reader();
        let group = &*reader.subscription.group;
        let found =
            positions.values_mut().find_map(|p| Some((p.laggards.get(address)?.clone(), p)));
        let Some((laggard, position)) = found else {
            return Err(Status::failed_precondition(format!(
                "{address} does not lag behind in {group}; nothing was skipped"
            )));
        };
        let next = laggard.next;
        if next != seq || is_recovered(&laggard) {
            return Err(Status::failed_precondition(format!(
                "the event of {address} that fails is {next}, not {seq}; nothing was skipped"
            )));
        }
        if reader.skip(position, laggard).await.is_err() {
            positions.clear();
            return Err(Status::unavailable("the skip could not be stored; a retry is safe"));
        }
        tracing::warn!(target: OPERATOR, group, %address, event = %seq, "an operator skipped an event");
        Ok(())
    }
}
