//! Follows which messages of a reading are finished, stores that position, and then lets the broker know.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc};
use tokio_util::sync::CancellationToken;

use crate::limits::{POSITION_STORED_EVERY, SUBSCRIPTION_IDLE_MAX};
use crate::topic::record::{PositionRecord, TopicPosition};
use crate::topic::start::{IS_COPY, ask_operator, place};
use stead_common::broker::{
    self, Acknowledgement, Delivery, DeliveryTicket, PartitionOffsets, TopicEvent,
};
use stead_common::clock::{self, Instant};
use stead_common::config::BrokerKind;
use stead_journal::{Journal, StoreError};

pub struct ReadingProgress {
    group: Arc<str>,
    kind: BrokerKind,
    turn: u64,
    /// So many finished messages are acknowledged without a pause.
    batch: usize,
    state: Mutex<State>,
    changed: Notify,
    full: Notify,
}

#[derive(Default)]
struct State {
    position: TopicPosition,
    /// The offsets after all that was read.
    read: PartitionOffsets,
    unfinished: BTreeSet<(i32, u64)>,
    finished: Vec<DeliveryTicket>,
    gaps: Vec<TopicGap>,
    stalled: BTreeMap<i32, String>,
    /// Since then the broker has had unread messages, and has sent none.
    idle_since: Option<Instant>,
}

/// Offsets that the broker has removed before they were read.
struct TopicGap {
    offsets: u64,
    sentence: String,
}

impl ReadingProgress {
    pub fn new(
        group: Arc<str>,
        kind: BrokerKind,
        turn: u64,
        position: TopicPosition,
        window: usize,
    ) -> Self {
        let state = Mutex::new(State { read: position.next.clone(), position, ..State::default() });
        let (changed, full) = (Notify::new(), Notify::new());
        Self { group, kind, turn, batch: window.div_ceil(4), state, changed, full }
    }

    /// Returns a message that needs a call. Its ticket must come back to [`finish`](Self::finish).
    pub fn admit(&self, event: TopicEvent) -> Option<Delivery> {
        let mut state = self.state.lock();
        match event {
            _ if state.position.is_copy => {}
            TopicEvent::Message(delivery) => {
                if state.is_new(&delivery) {
                    return Some(delivery);
                } else if !state.position.is_copy {
                    drop(state);
                    self.finish(delivery.ticket);
                }
            }
            TopicEvent::Passed { partition, next } => _ = state.pass(partition, next),
            TopicEvent::Removed { partition, offsets, is_certain } => {
                let first = state.pass(partition, offsets.end).max(offsets.start);
                if let Some(lost @ 1..) = offsets.end.checked_sub(first) {
                    // An earlier reading may have finished messages behind one that it retried.
                    let is_unseen = state.position.highest_read < Some(first);
                    let bound = if is_certain && is_unseen { "" } else { "up to " };
                    let gap = format!(
                        "the broker has removed {bound}{lost} messages of {} before they were read, from {} on",
                        state.position.name,
                        place(self.kind, partition, first)
                    );
                    tracing::warn!(group = &*self.group, lost, "{gap}");
                    state.gaps.push(TopicGap { offsets: lost, sentence: gap });
                }
            }
            TopicEvent::Epoch { partition, epoch } => {
                state.position.epochs.remove(&partition);
                state.position.epochs.extend(epoch.map(|it| (partition, it)));
            }
            TopicEvent::Stalled { partition, reason: None } => _ = state.stalled.remove(&partition),
            TopicEvent::Stalled { partition, reason: Some(reason) } => {
                state.stalled.insert(partition, reason);
            }
        }
        self.changed.notify_one();
        None
    }

    pub fn finish(&self, ticket: DeliveryTicket) {
        let mut state = self.state.lock();
        state.unfinished.remove(&(ticket.partition.unwrap_or(0), ticket.offset));
        state.finished.push(ticket);
        self.changed.notify_one();
        if state.finished.len() == self.batch {
            self.full.notify_one();
        }
    }

    /// Says why the broker sends nothing. `behind` is what the broker has just said of the group.
    pub fn stall(&self, behind: &Result<u64, String>) -> Option<String> {
        let mut state = self.state.lock();
        let is_idle = *behind != Ok(0) && state.unfinished.is_empty();
        state.idle_since = is_idle.then(|| state.idle_since.unwrap_or_else(clock::now));
        let stands_still = state.idle_since.is_some_and(|it| it.elapsed() >= SUBSCRIPTION_IDLE_MAX);
        let silence = "it stands still below the end: the broker has unread messages, but sends none and reports no error";
        let reason = || behind.clone().err().unwrap_or_else(|| silence.into());
        state.stalled.values().next().cloned().or_else(|| stands_still.then(reason))
    }

    /// Runs until `end` is cancelled, or until a move or another reading has taken the position over.
    pub async fn keep(
        self: Arc<Self>,
        journal: Journal,
        done: mpsc::UnboundedSender<Acknowledgement>,
        end: CancellationToken,
    ) -> Result<(), String> {
        loop {
            let due = async {
                self.changed.notified().await;
                _ = tokio::time::timeout(POSITION_STORED_EVERY, self.full.notified()).await;
            };
            let is_last = end.run_until_cancelled(due).await.is_none();
            let stored = self.store(&journal).await;
            let stored = stored.map_err(|error| format!("its position is not stored: {error}"))?;
            let Some(acknowledgement) = stored else { return Ok(()) };
            _ = done.send(acknowledgement);
            if self.state.lock().position.is_copy {
                return Err(ask_operator(&self.group, IS_COPY));
            } else if is_last {
                return Ok(());
            }
        }
    }

    /// None if the reading is fenced out.
    pub async fn store(&self, journal: &Journal) -> Result<Option<Acknowledgement>, StoreError> {
        let (position, tickets, gaps) = self.state.lock().take(self.kind);
        loop {
            let mut record = PositionRecord::read(journal, &self.group).await?;
            if record.value.turn != self.turn {
                return Ok(None);
            }
            record.value.put(position.clone());
            if let Some(last) = gaps.last() {
                record.value.note_unchecked_rows();
                record.value.gaps += gaps.len() as u64;
                for gap in &gaps {
                    record.value.gap_offsets = record.value.gap_offsets.saturating_add(gap.offsets);
                }
                record.value.last_gap.clone_from(&last.sentence);
            }
            if record.store(journal).await? {
                return Ok(Some(Acknowledgement { tickets, position: position.next }));
            }
        }
    }
}

impl State {
    /// Returns how far the partition was read before.
    fn pass(&mut self, partition: i32, next: u64) -> u64 {
        let read = self.read.entry(partition).or_default();
        std::mem::replace(read, next.max(*read))
    }

    fn is_new(&mut self, delivery: &Delivery) -> bool {
        let (partition, offset) = (delivery.ticket.partition.unwrap_or(0), delivery.ticket.offset);
        let position = &mut self.position;
        let is_covered = |(subject, next): (&String, &u64)| {
            // A stream that transforms subjects hides which grant a message belongs to.
            offset < *next
                && (broker::covers(subject, &delivery.topic)
                    || !broker::covers(&position.name, &delivery.topic))
        };
        let is_new = position.next.get(&partition).is_none_or(|next| offset >= *next)
            && !position.covered.iter().any(is_covered);
        if is_new {
            if position.unproven_ms.get(&partition).is_some_and(|ms| delivery.at_ms <= *ms) {
                position.is_copy = true;
                return false;
            }
            position.unproven_ms.remove(&partition);
            if delivery.at_ms >= position.newest_ms {
                (position.newest_ms, position.newest_offset) = (delivery.at_ms, Some(offset));
            }
            position.highest_read = position.highest_read.max(Some(offset));
            self.unfinished.insert((partition, offset));
        }
        self.idle_since = None;
        self.pass(partition, offset.saturating_add(1));
        is_new
    }

    fn take(&mut self, kind: BrokerKind) -> (TopicPosition, Vec<DeliveryTicket>, Vec<TopicGap>) {
        let floor = |(&partition, &read): (&i32, &u64)| {
            let first = self.unfinished.range((partition, 0)..=(partition, u64::MAX)).next();
            (partition, first.map_or(read, |(_, offset)| *offset))
        };
        let floors: PartitionOffsets = self.read.iter().map(floor).collect();
        self.position.advance(&floors);
        self.position.covered.retain(|_, next| floors.get(&0) < Some(&*next));
        if kind == BrokerKind::Nats {
            // Those of an earlier reading stay until this one has reached them.
            self.position.unfinished.retain(|offset| Some(offset) >= self.read.get(&0));
            self.position.unfinished.extend(self.unfinished.iter().map(|(_, offset)| offset));
        }
        (self.position.clone(), std::mem::take(&mut self.finished), std::mem::take(&mut self.gaps))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use stead_common::telemetry::Metrics;
    use stead_journal::OwnedShards;
    use stead_journal::memory::MemoryStore;

    fn admit(progress: &ReadingProgress, offset: u64, at_ms: u64) -> Option<DeliveryTicket> {
        let ticket = DeliveryTicket { partition: None, offset };
        let delivery = Delivery { ticket, at_ms, ..Delivery::default() };
        progress.admit(TopicEvent::Message(delivery)).map(|it| it.ticket)
    }

    #[tokio::test]
    async fn the_position_passes_no_unfinished_message_and_a_later_turn_fences_it() {
        let journal =
            Journal::start(MemoryStore::default(), OwnedShards::alone(), Metrics::default());
        let progress =
            ReadingProgress::new("g".into(), BrokerKind::Nats, 0, TopicPosition::default(), 8);
        let tickets = [3, 5, 6].map(|offset| admit(&progress, offset, 1).unwrap());
        progress.admit(TopicEvent::Passed { partition: 0, next: 9 });
        for (finished, next) in [(1, 3), (0, 6), (2, 9)] {
            progress.finish(tickets[finished]);
            assert_eq!(progress.store(&journal).await.unwrap().unwrap().position[&0], next);
        }
        assert_eq!(admit(&progress, 6, 1), None);
        let mut record = PositionRecord::read(&journal, "g").await.unwrap();
        record.value.turn += 1;
        assert!(record.store(&journal).await.unwrap());
        assert!(progress.store(&journal).await.unwrap().is_none());
    }

    #[test]
    fn an_old_message_in_a_new_log_stops_the_reading_before_it() {
        let position = TopicPosition { unproven_ms: [(0, 7)].into(), ..TopicPosition::default() };
        let progress = ReadingProgress::new("g".into(), BrokerKind::Nats, 0, position, 8);
        assert_eq!([admit(&progress, 1, 7), admit(&progress, 2, 8)], [None, None]);
        let (position, tickets, _) = progress.state.lock().take(BrokerKind::Nats);
        assert!(position.is_copy && position.next.is_empty() && tickets.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_broker_that_has_messages_and_sends_none_is_reported() {
        let progress =
            ReadingProgress::new("g".into(), BrokerKind::Nats, 0, TopicPosition::default(), 8);
        for (behind, is_stalled) in [(0, false), (1, false), (1, true)] {
            assert_eq!(progress.stall(&Ok(behind)).is_some(), is_stalled);
            tokio::time::advance(SUBSCRIPTION_IDLE_MAX).await;
        }
        progress.finish(admit(&progress, 1, 1).unwrap());
        assert_eq!(progress.stall(&Ok(1)), None);
    }
}
