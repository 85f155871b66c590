//! The batches that a lane has sent to the store, and whose responses it awaits.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::task::Poll;

use futures_util::future::BoxFuture;

use crate::commit::batch::Batch;
use crate::commit::promise::Commit;
use crate::error::StoreError;
use crate::feed_notifier::{FeedNotifier, UnsettledWrites};
use crate::store::{Fence, Store};
use stead_common::Address;
use stead_common::clock::{self, Instant};

/// No two of them have a shard in common. That keeps the order of each entity and of each feed.
#[derive(Default)]
pub struct Flights(Vec<Flight>);

struct Flight {
    batch: Arc<Batch>,
    response: BoxFuture<'static, Result<Vec<Fence>, StoreError>>,
    sent: Instant,
    needs_pause: bool,
    unsettled: UnsettledWrites,
}

/// A batch with the store's response.
pub struct AnsweredBatch {
    pub batch: Batch,
    pub result: Result<Vec<Fence>, StoreError>,
    pub sent: Instant,
    pub needs_pause: bool,
    pub unsettled: UnsettledWrites,
}

impl Flights {
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// The commit makes progress only during [`answered`](Self::answered).
    pub fn send(
        &mut self,
        store: Arc<dyn Store>,
        notifier: &FeedNotifier,
        batch: Batch,
        needs_pause: bool,
    ) {
        let unsettled = notifier.unsettled(batch.writes.iter().map(|write| write.fence.shard));
        let batch = Arc::new(batch);
        let lent = batch.clone();
        let response =
            Box::pin(async move { store.commit(&lent.writes, &lent.shard_writes).await });
        self.0.push(Flight { batch, response, sent: clock::now(), needs_pause, unsettled });
    }

    /// Waits for the next response. Dropping this future ends no commit.
    pub async fn answered(&mut self) -> AnsweredBatch {
        let (index, result) = std::future::poll_fn(|context| {
            for (index, flight) in self.0.iter_mut().enumerate() {
                if let Poll::Ready(result) = flight.response.as_mut().poll(context) {
                    return Poll::Ready((index, result));
                }
            }
            Poll::Pending
        })
        .await;
        let Flight { batch, response, sent, needs_pause, unsettled } = self.0.remove(index);
        // It had the only other reference to the batch.
        drop(response);
        let batch = Arc::into_inner(batch).unwrap_or_default();
        AnsweredBatch { batch, result, sent, needs_pause, unsettled }
    }

    /// Gives up the commits, and returns their batches, whose outcomes stay unknown.
    pub fn abandon(&mut self) -> Vec<Batch> {
        let batches: Vec<_> = self.0.drain(..).map(|flight| flight.batch).collect();
        batches.into_iter().filter_map(Arc::into_inner).collect()
    }

    pub fn oldest_sent(&self) -> Option<Instant> {
        self.0.first().map(|flight| flight.sent)
    }

    pub fn needs_pause(&self) -> bool {
        self.0.iter().any(|flight| flight.needs_pause)
    }

    pub fn shards(&self) -> HashSet<u32> {
        let mut shards = HashSet::new();
        for Flight { batch, .. } in &self.0 {
            shards.extend(batch.writes.iter().map(|write| write.fence.shard.0));
            shards.extend(batch.shard_writes.iter().map(|write| write.fence.shard.0));
        }
        shards
    }

    /// The newest write of each entity.
    pub fn newest(&self) -> HashMap<&Address, Commit> {
        self.0.iter().flat_map(|flight| flight.batch.newest()).collect()
    }
}
