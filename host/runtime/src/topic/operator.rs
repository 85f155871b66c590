//! What an operator does to a subscription: move its position, and accept its gaps.

use crate::limits::SUBSCRIPTION_MOVE_MAX;
use crate::topic::Topics;
use crate::topic::reading::TopicGroup;
use crate::topic::record::{PositionRecord, SubscriptionRecord, TopicPosition};
use crate::topic::start::{ReadingStart, StartFault, ends, firsts};
use stead_common::account::DropReason;
use stead_common::broker::PartitionOffsets;
use stead_common::config::BrokerKind;
use stead_common::{Status, clock};

#[derive(Debug)]
pub enum MoveTarget {
    Beginning,
    End,
    /// Where the group stands in the broker.
    Broker,
    /// The stored offsets, also if they are those of another log.
    Stored,
    TimeMs(u64),
    /// The other partitions stay where they are.
    Offsets(PartitionOffsets),
}

pub struct PositionMove {
    pub from: PartitionOffsets,
    pub to: PartitionOffsets,
}

fn unavailable(error: impl ToString) -> Status {
    Status::unavailable(error.to_string())
}

impl Topics {
    /// On the node that reads the subscription, it returns only after the reading at the old position has ended.
    pub async fn move_position(&self, name: &str, to: &MoveTarget) -> Result<PositionMove, Status> {
        let (group, gate) = (self.live_group(name)?, self.handler.gates.of(name));
        let topic = group.topic.clone().map_err(Status::failed_precondition)?;
        let _entered = gate.take_over().await;
        let log = self.handler.publisher.brokers.log(&topic, &group.group);
        let log = tokio::time::timeout(SUBSCRIPTION_MOVE_MAX, log).await;
        let log =
            log.map_err(|_| unavailable("the broker does not respond"))?.map_err(unavailable)?;
        let (start, journal) = (group.start_in(&self.handler, &topic, &log), &self.handler.journal);
        let moved = loop {
            let mut stored = PositionRecord::read(journal, name).await.map_err(unavailable)?;
            let record = &mut stored.value;
            match start.take_over(record).await {
                Err(StartFault::Store(error)) => return Err(unavailable(error)),
                // The move is the way out if an earlier release's position cannot be found.
                Ok(()) | Err(StartFault::Broker(_) | StartFault::NeedsOperator { .. }) => {}
            }
            let last = record.positions.iter().find(|it| !it.is_copy).cloned().unwrap_or_default();
            let own = record.find(&topic.name, &log).cloned().unwrap_or_default();
            let next = resolve(&start, to, &own.next, &last.next).await?;
            let skipped = offsets_between(&own.furthest, &next);
            let mut position = TopicPosition {
                is_moved: true,
                furthest: own.furthest,
                newest_ms: clock::unix_ms(),
                ..TopicPosition::new(&topic.name, &log)
            };
            if matches!(to, MoveTarget::Stored | MoveTarget::Broker) {
                position.covered = last.covered;
            }
            position.advance(&next);
            record.put(position);
            record.turn += 1;
            if stored.store(journal).await.map_err(unavailable)? {
                self.handler.note_dropped(name, DropReason::Operator, skipped);
                break PositionMove { from: last.next, to: next };
            }
        };
        let begin =
            |record: &mut SubscriptionRecord| *record = SubscriptionRecord::of(&topic, &log);
        SubscriptionRecord::change(journal, name, begin).await.map_err(unavailable)?;
        tracing::warn!(group = name, from = ?moved.from, to = ?moved.to, "an operator has moved a subscription");
        Ok(moved)
    }

    /// Returns how many there were.
    pub async fn accept_gaps(&self, name: &str) -> Result<u64, Status> {
        self.live_group(name)?;
        let journal = &self.handler.journal;
        loop {
            let mut record = PositionRecord::read(journal, name).await.map_err(unavailable)?;
            let gaps = std::mem::take(&mut record.value.gaps);
            let offsets = std::mem::take(&mut record.value.gap_offsets);
            if record.store(journal).await.map_err(unavailable)? {
                self.handler.note_dropped(name, DropReason::Operator, offsets.max(gaps));
                tracing::warn!(
                    group = name,
                    gaps,
                    "an operator has accepted a subscription's gaps"
                );
                return Ok(gaps);
            }
        }
    }

    fn live_group(&self, name: &str) -> Result<TopicGroup, Status> {
        TopicGroup::all(&self.handler.registry.live()).remove(name).ok_or_else(|| {
            Status::not_found(format!(
                "no live service has the subscription {name}; `stead consumers list` shows them as topic:TOPIC/GROUP"
            ))
        })
    }
}

/// At most so many messages lie between the two: an offset may belong to another subject, or to a transaction.
fn offsets_between(from: &PartitionOffsets, to: &PartitionOffsets) -> u64 {
    let mut offsets: u64 = 0;
    for (partition, first) in from {
        let end = to.get(partition).unwrap_or(first);
        offsets = offsets.saturating_add(end.saturating_sub(*first));
    }
    offsets
}

/// `own` is the position in this log, and `last` that in the log that was read last.
async fn resolve(
    start: &ReadingStart<'_>,
    to: &MoveTarget,
    own: &PartitionOffsets,
    last: &PartitionOffsets,
) -> Result<PartitionOffsets, Status> {
    let ReadingStart { brokers, topic, log, .. } = start;
    let (firsts, ends) = (firsts(log), ends(log).map_err(unavailable)?);
    let (mut next, given) = match to {
        MoveTarget::Beginning => return Ok(firsts),
        MoveTarget::End => return Ok(ends),
        MoveTarget::TimeMs(at_ms) => {
            let found = brokers.first_since(topic, *at_ms).await.map_err(unavailable)?;
            return Ok(ends
                .into_iter()
                .chain(found.iter().map(|it| (it.partition, it.offset)))
                .collect());
        }
        MoveTarget::Broker => {
            (firsts.iter().chain(own).map(|(at, it)| (*at, *it)).collect(), &log.group)
        }
        MoveTarget::Stored => (firsts.clone(), last),
        MoveTarget::Offsets(given) => (own.clone(), given),
    };
    if given.is_empty() {
        let holder = if matches!(to, MoveTarget::Broker) { "broker" } else { "store" };
        return Err(Status::failed_precondition(format!(
            "the {holder} has no position of this subscription; give `stead consumers move` a time or offsets"
        )));
    }
    for (partition, offset) in given {
        let Some((first, end)) = firsts.get(partition).zip(ends.get(partition)) else {
            return Err(Status::invalid_argument(format!("{topic} has no partition {partition}")));
        };
        // A stored position below the first message is reported as a gap.
        if offset > end || offset < first && matches!(to, MoveTarget::Offsets(_)) {
            let what = match log.kind {
                BrokerKind::Kafka => format!("the offset {offset} is not in partition {partition}"),
                BrokerKind::Nats => format!("the sequence number {offset} is not in the stream"),
            };
            return Err(Status::invalid_argument(format!(
                "{what} of {topic}; it must be from {first} to {end}"
            )));
        }
        next.insert(*partition, *offset);
    }
    match ends.keys().find(|partition| !next.contains_key(partition)) {
        Some(partition) => Err(Status::invalid_argument(format!(
            "the subscription has no position in partition {partition} of {topic}; name an offset for it too"
        ))),
        None => Ok(next),
    }
}
