//! Requests of operators to a group: to begin again, to skip an event, or to say when it has work.

use std::collections::BTreeMap;

use tokio::sync::oneshot;

use crate::reader::entity_events::EntityEvents;
use crate::reader::shard_position::{FEED_START, ShardPosition, is_recovered};
use crate::reader::shard_reader::ShardReader;
use crate::reader::unread;
use stead_common::log::OPERATOR;
use stead_common::{Address, Seq, Shard, Status};
use stead_journal::StoreError;
use stead_registry::Start;
use stead_registry::group_record::GroupRecord;
use stead_registry::history;
use stead_registry::removed_targets::RemovedTargets;
use stead_tables::RowWrite;

/// One node's part of a reset.
#[derive(Debug)]
pub struct GroupReset {
    pub shards: Vec<Shard>,
    pub dropped_events: u64,
}

pub enum OperatorRequest {
    GiveUpStranded {
        done: oneshot::Sender<Result<u64, Status>>,
    },
    Reset {
        to: Start,
        /// None: all.
        shards: Vec<Shard>,
        done: oneshot::Sender<Result<GroupReset, Status>>,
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

impl ShardReader {
    /// Removes positions that have to be read again.
    pub async fn obey(
        &self,
        positions: &mut BTreeMap<Shard, ShardPosition>,
        request: OperatorRequest,
    ) {
        // The caller may have gone away.
        match request {
            OperatorRequest::GiveUpStranded { done } => {
                let _ = done.send(self.give_up_stranded().await.map_err(not_reset));
            }
            OperatorRequest::Reset { to, shards, done } => {
                let _ = done.send(self.reset_shards(positions, to, &shards).await);
            }
            OperatorRequest::Skip { address, seq, done } => {
                let _ = done.send(self.skip_event(positions, &address, seq).await);
            }
            OperatorRequest::NextWork { done } => {
                let has_news = |position: &ShardPosition| position.has_news(&self.running.news);
                let _ =
                    done.send(Ok(match positions.is_empty() || positions.values().any(has_news) {
                        true => Some(0),
                        false => positions.values().filter_map(ShardPosition::next_due_ms).min(),
                    }));
            }
        }
    }

    async fn give_up_stranded(&self) -> Result<u64, StoreError> {
        let journal = &self.stores.journal;
        let group = &*self.subscription.group;
        let stranded = unread::count_stranded(journal, &self.subscription).await?;
        RemovedTargets::forget_group(journal, group).await?;
        unread::note_given_up(&self.metrics, group, stranded);
        Ok(stranded)
    }

    /// Resets those of the given shards that this node reads.
    async fn reset_shards(
        &self,
        positions: &mut BTreeMap<Shard, ShardPosition>,
        to: Start,
        shards: &[Shard],
    ) -> Result<GroupReset, Status> {
        let (journal, group) = (&self.stores.journal, &*self.subscription.group);
        let mut ends = journal.feed_ends().await.map_err(not_reset)?;
        ends.retain(|it| {
            positions.contains_key(&it.shard) && (shards.is_empty() || shards.contains(&it.shard))
        });
        let mut given_up = 0;
        if to == Start::Now {
            given_up = unread::count(journal, group, &ends).await.map_err(not_reset)?;
        }
        let begin = |record: &mut GroupRecord| {
            let began = (0..journal.feeds()).map(Shard).map(|shard| {
                let end = ends.iter().find(|it| it.shard == shard);
                end.map_or(record.owed_from(shard, journal.feeds()), |it| it.offset)
            });
            record.began = began.collect();
        };
        GroupRecord::change(journal, group, begin).await.map_err(not_reset)?;
        let mut is_lost = false;
        for end in &ends {
            let Some(position) = positions.get_mut(&end.shard) else { continue };
            position.owed_from = end.offset;
            let offset = if to == Start::Now { end.offset } else { FEED_START };
            is_lost |= self.reset(position, offset).await.is_err();
        }
        let from = if to == Start::Now { "now" } else { "the beginning" };
        tracing::warn!(target: OPERATOR, group, from, "an operator reset a group");
        unread::note_given_up(&self.metrics, group, given_up);
        if is_lost {
            positions.clear();
            return Err(Status::unavailable("some shards could not be reset; a retry is safe"));
        }
        Ok(GroupReset {
            shards: ends.iter().map(|end| end.shard).collect(),
            dropped_events: given_up,
        })
    }

    /// A restore or a fork stands for a whole history. Then this returns the row of all its events that do not fail.
    async fn prepare_skip_in_view(
        &self,
        address: &Address,
        seq: Seq,
    ) -> Result<Option<RowWrite>, String> {
        let journal = &self.stores.journal;
        let page = async {
            self.sink.note_skip(&self.subscription).await?;
            journal.events(address, seq, 1, crate::limits::FEED_PAGE_BYTES).await
        };
        let events = page.await.map_err(|error| error.to_string())?.events;
        if !events.iter().any(|it| it.seq == seq && history::is_of_host(&it.event)) {
            return Ok(None);
        }
        let entity =
            EntityEvents { skips: true, ..EntityEvents::new(address.clone(), seq, events) };
        let result = self.consume(vec![entity], true).await.ok().and_then(|mut all| all.pop());
        let result = result.ok_or("the view's rows cannot be read; try again")?;
        result.fault.map_or(Ok(result.row), Err)
    }

    async fn skip_event(
        &self,
        positions: &mut BTreeMap<Shard, ShardPosition>,
        address: &Address,
        seq: Seq,
    ) -> Result<(), Status> {
        let group = &*self.subscription.group;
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
        let row = match self.subscription.table() {
            Some(_) => self
                .prepare_skip_in_view(address, seq)
                .await
                .map_err(|reason| Status::unavailable(format!("nothing was skipped: {reason}")))?,
            None => None,
        };
        if self.skip(position, laggard, row).await.is_err() {
            positions.clear();
            return Err(Status::unavailable("the skip could not be stored; a retry is safe"));
        }
        tracing::warn!(target: OPERATOR, group, %address, event = %seq, "an operator skipped an event");
        unread::note_given_up(&self.metrics, group, 1);
        Ok(())
    }
}

fn not_reset(error: StoreError) -> Status {
    Status::unavailable(format!("the group was not reset; a retry is safe: {error}"))
}
