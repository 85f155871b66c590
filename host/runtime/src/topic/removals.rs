//! The messages that a subscription had not handled when it lost a method.
//!
//! A message has the time of its publisher or its broker, so offsets decide. A removal starts a new reading, which notes
//! the unread offsets once. They stay true when an operator moves the subscription.

use std::collections::{BTreeMap, BTreeSet};

use stead_common::broker::{DeliveryTicket, PartitionOffsets, TopicLog};
use stead_registry::Live;
use stead_registry::removed_targets::TargetRemoval;

/// The offsets that were unread when one revision removed methods.
#[derive(Clone, PartialEq, prost::Message)]
pub struct UnreadAtRemoval {
    #[prost(uint64, tag = "1")]
    revision: u64,
    #[prost(string, tag = "2")]
    log_id: String,
    #[prost(uint64, tag = "3")]
    log_created_ns: u64,
    #[prost(btree_map = "int32, uint64", tag = "4")]
    firsts: BTreeMap<i32, u64>,
    #[prost(btree_map = "int32, uint64", tag = "5")]
    ends: BTreeMap<i32, u64>,
}

/// The revisions that have removed a method of the subscription.
pub fn revisions(live: &Live, group: &str) -> BTreeSet<u64> {
    let removals = live.removed.of_group(group, live.revision);
    removals.into_iter().map(|removal| removal.revision).collect()
}

/// Gives each of the revisions one entry. `next` is where the reading begins.
pub fn note(
    noted: &mut Vec<UnreadAtRemoval>,
    revisions: &BTreeSet<u64>,
    next: &PartitionOffsets,
    log: &TopicLog,
) {
    noted.retain(|unread| revisions.contains(&unread.revision));
    let mut ends = PartitionOffsets::new();
    for (partition, kept) in &log.partitions {
        if let Ok(kept) = kept {
            ends.insert(*partition, kept.end);
        }
    }
    for &revision in revisions {
        if noted.iter().all(|unread| unread.revision != revision) {
            noted.push(UnreadAtRemoval {
                revision,
                log_id: log.identity.id.clone(),
                log_created_ns: log.identity.created_ns,
                firsts: next.clone(),
                ends: ends.clone(),
            });
        }
    }
}

/// The message's time decides only where no offsets are known, as in a mirror.
pub fn was_unread(
    noted: &[UnreadAtRemoval],
    removal: &TargetRemoval,
    log: &TopicLog,
    ticket: DeliveryTicket,
    at_ms: u64,
) -> bool {
    let Some(unread) = noted.iter().find(|unread| unread.revision == removal.revision) else {
        // This reading began before the removal, and is about to end.
        return true;
    };
    let is_same_log =
        unread.log_id == log.identity.id && unread.log_created_ns == log.identity.created_ns;
    let partition = ticket.partition.unwrap_or(0);
    if is_same_log && let Some(&end) = unread.ends.get(&partition) {
        let first = unread.firsts.get(&partition).copied().unwrap_or(0);
        return (first..end).contains(&ticket.offset);
    }
    at_ms <= removal.at_ms
}

#[cfg(test)]
mod tests {
    use super::*;
    use stead_common::broker::LogIdentity;
    use stead_common::config::BrokerKind;

    fn log_until(end: u64) -> TopicLog {
        TopicLog {
            kind: BrokerKind::Nats,
            identity: LogIdentity::default(),
            home: String::new(),
            partitions: [(0, Ok(1..end))].into(),
            group: PartitionOffsets::new(),
            set_by_others: BTreeSet::new(),
        }
    }

    #[test]
    fn unread_messages_stay_owed_after_a_move_back_whatever_their_times_are() {
        let removal = TargetRemoval { at_ms: 50, revision: 2, ..TargetRemoval::default() };
        let revisions = BTreeSet::from([2]);
        let mut noted = Vec::new();
        note(&mut noted, &revisions, &[(0, 4)].into(), &log_until(6));
        let log = log_until(9);
        note(&mut noted, &revisions, &[(0, 2)].into(), &log);
        for at_ms in [0, 100] {
            let ticket = |offset| DeliveryTicket { partition: None, offset };
            let is_owed = |offset: &u64| was_unread(&noted, &removal, &log, ticket(*offset), at_ms);
            assert_eq!((1..9).filter(is_owed).collect::<Vec<u64>>(), [4, 5]);
        }
    }
}
