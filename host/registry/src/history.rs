//! The events that make up an entity's state.
//!
//! An operator can bring an entity back to an earlier state, or begin one with the history of another. The journal then
//! gets an event of the host, which functions never see. It lists the events that count from then on. So nothing that is
//! stored is rewritten or copied, and no reader has to look further back. A deletion is such an event, which lists none.
//!
//! Events that are purged lie before one of these. For events that are trimmed, the store has the state after them.
//!
//! Every kind of entity is stored as a journal in this way: the events of a value entity are its states. So fences,
//! receipts, histories and backups work alike for all kinds.

use std::collections::{BTreeSet, VecDeque};

use prost::Message as _;
use stead_proto::deleted::Reason;
use stead_proto::history::v1::{EventRange, Forked, Restored};

use crate::limits::{REPLAY_BATCH_BYTES, REPLAY_BATCH_EVENTS};
use stead_common::{Address, EntityId, JournalName, Message, Seq};
use stead_journal::{Beginning, EventPage, Journal, Snapshot, StoreError, StoredEvent};
use stead_wasm::TimedEvent;

const PACKAGE: &str = "stead.history.v1.";
/// The type name of the tombstone with which a value entity deletes itself, and of all tombstones for consumers.
pub const DELETED: &str = "stead.Deleted";
const RESTORED: &str = "stead.history.v1.Restored";
const FORKED: &str = "stead.history.v1.Forked";

/// Reads the events that count, in order. Leaves out the host's own.
#[derive(Clone)]
pub struct History<'a> {
    journal: &'a Journal,
    of: JournalName,
    /// The events that are still to be read. Only the last range can have events of the host.
    ranges: VecDeque<EventRange>,
    /// The last event of the host that was passed, if it is a tombstone.
    tombstone: Option<(Seq, Reason)>,
    /// Events of an entity that need not be read again, without a gap.
    newest: Option<(&'a EntityId, &'a [StoredEvent])>,
}

pub enum HistoryStep {
    Events(Vec<StoredEvent>),
    /// The events before do not count: begin again, with this state or with an entity without events.
    StartAgain(Option<Snapshot>),
}

/// What an event that no function has emitted means, however it is stored.
#[derive(Clone, Debug, PartialEq)]
pub enum HostEvent {
    Deleted(Reason),
    Restored(Restored),
    Forked(Forked),
}

impl HostEvent {
    /// None for the event of a function, and for one that cannot be read.
    pub fn of(event: &Message) -> Option<Self> {
        Some(match &*event.type_name {
            DELETED => Self::Deleted(Reason::Deleted),
            RESTORED => match Restored::decode(&event.data[..]).ok()? {
                Restored { deleted: Some(deleted), .. } => Self::Deleted(deleted.reason()),
                restored => Self::Restored(restored),
            },
            FORKED => Self::Forked(Forked::decode(&event.data[..]).ok()?),
            _ => return None,
        })
    }

    /// The events that count after it.
    pub fn into_ranges(self) -> Vec<EventRange> {
        match self {
            Self::Deleted(_) => Vec::new(),
            Self::Restored(Restored { events, .. }) | Self::Forked(Forked { events, .. }) => events,
        }
    }
}

/// A stored event as a guest gets it.
pub fn timed(stored: StoredEvent) -> TimedEvent {
    TimedEvent { at_ms: stored.at_ms, event: stored.event }
}

/// Whether an event is the host's own.
pub fn is_of_host(event: &Message) -> bool {
    event.type_name.starts_with(PACKAGE)
}

/// The event by which an entity goes back to its state after event `seq`, which these events make up.
pub fn restored(seq: Seq, events: Vec<EventRange>) -> Message {
    Message::new(RESTORED, Restored { seq: seq.0, events, deleted: None }.encode_to_vec())
}

/// The event by which an entity begins as `source` was after event `seq`.
pub fn forked(source: &EntityId, seq: Seq, events: Vec<EventRange>) -> Message {
    let event = Forked { entity_id: source.to_string(), seq: seq.0, events };
    Message::new(FORKED, event.encode_to_vec())
}

/// The event by which the host deletes an entity of any kind but a replicated one. Nodes of earlier releases take it for a
/// restore to the state before the first event.
pub fn tombstone(reason: Reason) -> Message {
    let deleted = Some(stead_proto::Deleted { reason: reason.into() });
    Message::new(RESTORED, Restored { deleted, ..Restored::default() }.encode_to_vec())
}

/// Why an entity was deleted, if this event is a tombstone.
pub fn reason(event: &Message) -> Option<Reason> {
    let HostEvent::Deleted(reason) = HostEvent::of(event)? else { return None };
    Some(reason)
}

/// None unless the event is the first of a fork.
pub fn fork(event: &Message) -> Option<Forked> {
    let HostEvent::Forked(forked) = HostEvent::of(event)? else { return None };
    Some(forked)
}

/// The entities whose data a fork has.
pub fn sources(forked: &Forked) -> BTreeSet<&str> {
    forked
        .events
        .iter()
        .map(|it| &it.entity_id)
        .chain([&forked.entity_id])
        .map(String::as_str)
        .collect()
}

/// The error for an event that is not there.
pub fn missing(seq: Seq) -> StoreError {
    StoreError::Corrupt { reason: format!("event {seq} is missing").into() }
}

/// The events that make up the state after event `until`. Fails with [`StoreError::Purged`] if some may go or are gone.
pub async fn ranges(
    journal: &Journal,
    address: &Address,
    until: Seq,
) -> Result<Vec<EventRange>, StoreError> {
    let mut history = History::new(journal, address, Seq::ZERO, until);
    history.start_again().await?;
    history.ranges.retain(|range| range.first <= range.last);
    if let Some((place, Snapshot { seq, .. })) = history.trimmed_range().await? {
        history.ranges.drain(..place);
        history.ranges[0] =
            EventRange { first: seq.0, is_trimmed: true, ..history.ranges[0].clone() };
    } else if let Some(first) = history.purged_range().await? {
        return Err(StoreError::Purged { first });
    }
    Ok(history.ranges.into())
}

impl<'a> History<'a> {
    /// The events after `after`, whose state the reader has, up to `until` or the newest one.
    pub fn new(journal: &'a Journal, address: &Address, after: Seq, until: Seq) -> Self {
        let (entity_id, first, last) = (address.id.to_string(), after.0 + 1, until.0);
        let range = EventRange { entity_id, first, last, is_trimmed: false };
        Self {
            journal,
            of: address.journal.clone(),
            ranges: [range].into(),
            tombstone: None,
            newest: None,
        }
    }

    /// For a reader that has some of the entity's events already.
    pub fn with_newest(self, address: &'a Address, events: &'a [StoredEvent]) -> Self {
        Self { newest: Some((&address.id, events)), ..self }
    }

    /// The number and the reason of the deletion after which the events began again, if the reader has passed one.
    pub fn tombstone(&self) -> Option<(Seq, Reason)> {
        self.tombstone
    }

    /// The events that count after an event of the host.
    pub fn after(
        journal: &'a Journal,
        of: &JournalName,
        event: &Message,
    ) -> Result<Self, StoreError> {
        let Some(events) = HostEvent::of(event).map(HostEvent::into_ranges) else {
            let reason = match &*event.type_name {
                RESTORED | FORKED => "an event of the host cannot be read".into(),
                name => format!("{name} is an event of a newer stead; start that version").into(),
            };
            return Err(StoreError::Corrupt { reason });
        };
        Ok(Self { journal, of: of.clone(), ranges: events.into(), tombstone: None, newest: None })
    }

    pub async fn next(&mut self) -> Result<Option<HistoryStep>, StoreError> {
        while let Some(range) = self.ranges.front() {
            let mut range = range.clone();
            let Some(events) = self.take(&mut range).await? else {
                return self.recover(range).await.map(Some);
            };
            if events.iter().any(|stored| is_of_host(&stored.event)) {
                // A trim may have passed that event since.
                return match self.start_again().await? {
                    true => Ok(Some(HistoryStep::StartAgain(None))),
                    false => self.recover(range).await.map(Some),
                };
            }
            self.ranges.pop_front();
            if range.first <= range.last {
                self.ranges.push_front(range);
            }
            if !events.is_empty() {
                return Ok(Some(HistoryStep::Events(events)));
            }
        }
        Ok(None)
    }

    /// Goes to where an operator changed the history last, if that is still ahead. False if it is not. Then the reader
    /// begins again with an entity without events, so it does not matter if the events until there cannot be read.
    pub async fn start_again(&mut self) -> Result<bool, StoreError> {
        let Some(mut ahead) = self.ranges.back().cloned() else { return Ok(false) };
        let mut changed = None;
        while ahead.first <= ahead.last {
            let Some(events) = self.take(&mut ahead).await? else {
                let first = self.beginning(&ahead).await?.first.0;
                match ahead.is_trimmed || first > ahead.first {
                    true => (ahead.first, ahead.is_trimmed) = (first.max(ahead.first), false),
                    false if self.is_removed(&ahead).await? => break,
                    false => return Err(missing(Seq(ahead.first))),
                }
                continue;
            };
            changed =
                events.into_iter().filter(|stored| is_of_host(&stored.event)).last().or(changed);
        }
        let Some(StoredEvent { seq, event, .. }) = changed else { return Ok(false) };
        self.ranges = Self::after(self.journal, &self.of, &event)?.ranges;
        self.ranges.push_back(EventRange { first: seq.0 + 1, ..ahead });
        self.tombstone = reason(&event).map(|reason| (seq, reason));
        Ok(true)
    }

    /// Goes on although the first event of a range cannot be read.
    async fn recover(&mut self, range: EventRange) -> Result<HistoryStep, StoreError> {
        if let Some((place, state)) = self.trimmed_range().await? {
            self.ranges.drain(..place);
            (self.ranges[0].first, self.ranges[0].is_trimmed) = (state.seq.0 + 1, false);
            return Ok(HistoryStep::StartAgain(Some(state)));
        }
        if self.start_again().await? {
            return Ok(HistoryStep::StartAgain(None));
        }
        if let Some(first) = self.purged_range().await? {
            return Err(StoreError::Purged { first });
        }
        match self.ranges.back() {
            Some(own) if self.is_removed(own).await? => {
                self.ranges.clear();
                Ok(HistoryStep::StartAgain(None))
            }
            _ => Err(missing(Seq(range.first))),
        }
    }

    /// The last range that leads through a state which is stored in place of trimmed events, and that state. Whatever
    /// comes before it is part of the state.
    async fn trimmed_range(&self) -> Result<Option<(usize, Snapshot)>, StoreError> {
        for (place, range) in self.ranges.iter().enumerate().rev() {
            if let Beginning { first, state: Some(state) } = self.beginning(range).await?
                && (range.first..=range.last).contains(&(first.0 - 1))
            {
                return Ok(Some((place, Snapshot { seq: Seq(first.0 - 1), state: state.message })));
            }
        }
        Ok(None)
    }

    /// The first event that is kept of an entity, if a range begins before it.
    async fn purged_range(&self) -> Result<Option<Seq>, StoreError> {
        for range in self.ranges.iter().filter(|range| range.first <= range.last) {
            let first = self.beginning(range).await?.first;
            if range.first < first.0 {
                return Ok(Some(first));
            }
        }
        Ok(None)
    }

    fn address(&self, range: &EventRange) -> Address {
        Address { journal: self.of.clone(), id: range.entity_id.as_str().into() }
    }

    async fn beginning(&self, range: &EventRange) -> Result<Beginning, StoreError> {
        self.journal.beginning(&self.address(range)).await
    }

    /// A deleted entity may go altogether while it is read.
    async fn is_removed(&self, range: &EventRange) -> Result<bool, StoreError> {
        Ok(self.journal.load(&self.address(range), None).await?.seq == Seq::ZERO)
    }

    fn known_from(&self, range: &EventRange) -> Option<&[StoredEvent]> {
        let (_, events) = self.newest.filter(|(id, _)| id.as_str() == range.entity_id)?;
        Some(&events[events.iter().position(|it| it.seq.0 == range.first)?..])
    }

    /// Takes the first events out of a range. None if its first one is not there.
    async fn take(&self, range: &mut EventRange) -> Result<Option<Vec<StoredEvent>>, StoreError> {
        if range.is_trimmed {
            return Ok(None);
        }
        if range.first > range.last {
            return Ok(Some(Vec::new()));
        }
        let (from, limit) = (Seq(range.first), REPLAY_BATCH_EVENTS);
        let page = match self.known_from(range) {
            Some(events) => EventPage { events: events.to_vec(), more: true },
            None => {
                self.journal.events(&self.address(range), from, limit, REPLAY_BATCH_BYTES).await?
            }
        };
        let mut events = page.events;
        while events.pop_if(|stored| stored.seq.0 > range.last).is_some() {}
        if events.first().is_some_and(|stored| stored.seq.0 != range.first) {
            return Ok(None);
        }
        for stored in &events {
            if stored.seq.0 != range.first {
                return Err(missing(Seq(range.first)));
            }
            range.first += 1;
        }
        if !page.more && range.last == u64::MAX {
            range.last = range.first - 1;
        }
        Ok((!events.is_empty() || range.first > range.last).then_some(events))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use stead_common::telemetry::Metrics;
    use stead_common::{Epoch, Shard};
    use stead_journal::memory::MemoryStore;
    use stead_journal::{EntityWrite, Fence, OwnedShards, ShardChange, ShardWrite};

    fn journal() -> Journal {
        Journal::start(MemoryStore::default(), OwnedShards::alone(), Metrics::default())
    }

    fn ada() -> Address {
        Address::new("cart", "ada")
    }

    async fn append(journal: &Journal, address: &Address, events: Vec<Message>) {
        let seq = journal.load(address, None).await.expect("readable").seq;
        let fence = Fence { shard: Shard(0), epoch: Epoch(1) };
        let write = EntityWrite { events, ..EntityWrite::new(address.clone(), fence, seq, 1) };
        journal.append(write).wait().await.expect("stored");
    }

    async fn add(journal: &Journal, address: &Address, texts: &[&str]) {
        let events = texts.iter().map(|text| Message::new("t.E", text.as_bytes().to_vec()));
        append(journal, address, events.collect()).await;
    }

    async fn restore(journal: &Journal, address: &Address, to: u64) {
        let events = ranges(journal, address, Seq(to)).await.expect("readable");
        append(journal, address, vec![restored(Seq(to), events)]).await;
    }

    /// The texts of the events that count.
    async fn read(mut history: History<'_>) -> String {
        let mut read = String::new();
        while let Some(step) = history.next().await.expect("readable") {
            match step {
                HistoryStep::StartAgain(state) => {
                    let state = state.map(|it| it.state.data).unwrap_or_default();
                    read = String::from_utf8_lossy(&state).into();
                }
                HistoryStep::Events(events) => {
                    let texts = events.iter().map(|stored| &stored.event.data[..]);
                    texts.for_each(|text| read.push_str(&String::from_utf8_lossy(text)));
                }
            }
        }
        read
    }

    async fn all(journal: &Journal, address: &Address, until: u64) -> String {
        read(History::new(journal, address, Seq::ZERO, Seq(until))).await
    }

    #[tokio::test]
    async fn an_entity_that_went_back_goes_on_from_there() {
        let (journal, ada) = (journal(), ada());
        add(&journal, &ada, &["a", "b", "c"]).await;
        restore(&journal, &ada, 1).await;
        add(&journal, &ada, &["d"]).await;
        assert_eq!(all(&journal, &ada, 5).await, "ad");
        // The states before are still there.
        assert_eq!(all(&journal, &ada, 3).await, "abc");
        assert_eq!(all(&journal, &ada, u64::MAX).await, "ad");
        let tail = History::new(&journal, &ada, Seq(4), Seq(5));
        assert_eq!(read(tail).await, "d", "after a snapshot");
    }

    #[tokio::test]
    async fn an_entity_can_go_back_to_a_state_that_it_went_back_to() {
        let (journal, ada) = (journal(), ada());
        add(&journal, &ada, &["a", "b"]).await;
        restore(&journal, &ada, 1).await;
        add(&journal, &ada, &["c"]).await;
        restore(&journal, &ada, 0).await;
        add(&journal, &ada, &["d"]).await;
        assert_eq!(all(&journal, &ada, 6).await, "d");
        restore(&journal, &ada, 4).await;
        add(&journal, &ada, &["e"]).await;
        assert_eq!(all(&journal, &ada, 8).await, "ace");
    }

    #[tokio::test]
    async fn an_entity_begins_with_the_events_of_another() {
        let (journal, ada, eve) = (journal(), ada(), Address::new("cart", "eve"));
        add(&journal, &ada, &["a", "b", "c"]).await;
        let events = ranges(&journal, &ada, Seq(2)).await.expect("readable");
        append(&journal, &eve, vec![forked(&ada.id, Seq(2), events)]).await;
        add(&journal, &eve, &["d"]).await;
        assert_eq!(all(&journal, &eve, 2).await, "abd");
    }

    #[tokio::test]
    async fn events_that_cannot_be_read_are_left_out_only_if_the_entity_went_back() {
        let (journal, ada) = (journal(), ada());
        add(&journal, &ada, &["a", "poison"]).await;
        let mut history = History::new(&journal, &ada, Seq::ZERO, Seq(2));
        assert!(!history.start_again().await.expect("readable"));
        restore(&journal, &ada, 1).await;
        let mut history = History::new(&journal, &ada, Seq::ZERO, Seq(3));
        assert!(history.start_again().await.expect("readable"));
        assert_eq!(read(history).await, "a");
    }

    #[tokio::test]
    async fn an_event_that_is_missing_is_named() {
        let (journal, ada) = (journal(), ada());
        add(&journal, &ada, &["a"]).await;
        let mut history = History::new(&journal, &ada, Seq::ZERO, Seq(3));
        assert!(matches!(history.next().await, Ok(Some(HistoryStep::Events(_)))));
        let error = history.next().await.err().expect("an error").to_string();
        assert!(error.contains("event 2 is missing"), "{error}");
    }

    async fn forget(
        journal: &Journal,
        address: &Address,
        before: u64,
        state: Option<&'static str>,
    ) {
        let (fence, state) =
            (Fence { shard: Shard(0), epoch: Epoch(1) }, state.map(|it| Message::new("t.S", it)));
        let state = state.map(|message| stead_journal::TrimmedState { message, at_ms: None });
        let change = ShardChange::Forget { address: address.clone(), before: Seq(before), state };
        journal.shard_write(ShardWrite { fence, change }).wait().await.expect("stored");
    }

    #[tokio::test]
    async fn a_purged_journal_begins_at_its_tombstone() {
        let (journal, ada) = (journal(), ada());
        add(&journal, &ada, &["a", "b"]).await;
        append(&journal, &ada, vec![tombstone(Reason::Deleted)]).await;
        add(&journal, &ada, &["c"]).await;
        forget(&journal, &ada, 3, None).await;
        assert_eq!(all(&journal, &ada, 4).await, "c");
        let earlier = ranges(&journal, &ada, Seq(2)).await;
        assert!(matches!(earlier, Err(StoreError::Purged { first: Seq(3) })), "{earlier:?}");
    }

    #[tokio::test]
    async fn a_trimmed_journal_begins_with_its_state_also_after_a_restore() {
        let (journal, ada) = (journal(), ada());
        add(&journal, &ada, &["a", "b", "c", "d"]).await;
        restore(&journal, &ada, 3).await;
        add(&journal, &ada, &["e"]).await;
        forget(&journal, &ada, 3, Some("AB")).await;
        assert_eq!(all(&journal, &ada, 6).await, "ABce");
        restore(&journal, &ada, 2).await;
        assert_eq!(all(&journal, &ada, 7).await, "AB");
        let earlier = ranges(&journal, &ada, Seq(1)).await;
        assert!(matches!(earlier, Err(StoreError::Purged { .. })), "{earlier:?}");
    }

    #[tokio::test]
    async fn forgotten_events_without_a_state_or_a_tombstone_are_never_left_out_silently() {
        let (journal, ada) = (journal(), ada());
        add(&journal, &ada, &["a", "b"]).await;
        forget(&journal, &ada, 2, None).await;
        let step = History::new(&journal, &ada, Seq::ZERO, Seq(2)).next().await;
        assert!(matches!(step, Err(StoreError::Purged { first: Seq(2) })));
    }
}
