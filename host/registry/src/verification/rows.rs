//! Computes the rows of views outside their groups: to see whether code can, and whether two modules agree.

use prost_reflect::{DynamicMessage, ReflectMessage};

use crate::Service;
use crate::history::{self, History, HistoryStep};
use crate::kind::value;
use crate::limits::{CONSUME_CALL_MAX, LAGGARD_PAGE_EVENTS, REPLAY_BATCH_BYTES};
use crate::verification::same;
use crate::verify_report::UnreadableJournal;
use stead_common::{Address, Message, Seq, clock};
use stead_journal::{Beginning, EventPage, Journal, StoreError, StoredEvent};
use stead_wasm::{Failure, PoolError, StateChange, TimedEvent};

/// How the row that new code computes for an entity relates to that of the old code.
#[derive(Debug, PartialEq, Eq)]
pub enum RowVerdict {
    Same,
    /// The same, but for events on which only the old code fails.
    AcceptsMore,
    Differs,
    Fails(UnreadableJournal),
}

/// What events make of a row. The inner error is the guest's: it does not know one of them. `printed` gets what the
/// guest prints.
///
/// A view that does not know the deletion of a value entity loses the entity's row.
pub async fn update(
    view: &Service,
    key: &str,
    row: Option<&Message>,
    events: &[TimedEvent],
    printed: impl Fn(String),
) -> Result<Result<StateChange, String>, PoolError> {
    let Some(pool) = view.view_pool() else { return Ok(Err("the service is no view".into())) };
    let is_deletion = |timed: &TimedEvent| &*timed.event.type_name == value::DELETED;
    let properties = view.module.component.declared_properties();
    let mut change = StateChange::None;
    let mut rest = events;
    while let Some(first) = rest.first() {
        let count_max = properties.events_in_call(rest);
        let count = rest[..count_max].iter().position(is_deletion).unwrap_or(count_max).max(1);
        let (part, later) = rest.split_at(count);
        rest = later;
        let now = match &change {
            StateChange::None => row,
            StateChange::Update(row) => Some(row),
            StateChange::Delete => None,
        };
        let deadline = clock::now() + CONSUME_CALL_MAX;
        let updated = pool.update(deadline, key, now, part, &printed).await?;
        if view.module.component.is_strict()
            && let Ok(first) = &updated
            && let Ok(Ok(second)) = Box::pin(pool.update_later(deadline, key, now, part)).await
            && let Some(what) = unsteady(view, now, first, &second)
        {
            let clock = if properties.sees_event_time() { "" } else { "the clock, " };
            return Ok(Err(format!(
                "the same events give another row the second time, which differs in {what}; update must \
                 depend on neither {clock}random numbers nor a global"
            )));
        }
        match updated {
            Ok(StateChange::None) => {}
            Ok(next) => change = next,
            Err(reason) if is_deletion(first) && reason.contains(value::DELETED) => {
                change = StateChange::Delete;
            }
            Err(reason) => return Ok(Err(reason)),
        }
    }
    Ok(Ok(change))
}

/// In what two changes of the same row differ. The order of a list may be that of a hash table.
fn unsteady(
    view: &Service,
    before: Option<&Message>,
    one: &StateChange,
    other: &StateChange,
) -> Option<String> {
    let row = |change: &StateChange| {
        let row = match change {
            StateChange::None => before?,
            StateChange::Update(row) => row,
            StateChange::Delete => return None,
        };
        let kind = view.module.pool.get_message_by_name(&row.type_name)?;
        DynamicMessage::decode(kind, &row.data[..]).ok()
    };
    match (row(one), row(other)) {
        (None, None) => None,
        (Some(one), Some(other)) if one.descriptor() == other.descriptor() => {
            let found = same::difference(&one, &other).filter(|it| it.only_order_of.is_none())?;
            Some(format!("the field {}", found.path))
        }
        _ => Some("whether it exists".into()),
    }
}

/// Folds an entity's events with a view, and with its older code. Events on which the older code fails are left out for
/// both: no stored row has them from that code.
pub async fn compare(
    journal: &Journal,
    old: Option<&Service>,
    new: &Service,
    address: &Address,
) -> Result<RowVerdict, StoreError> {
    // Unlike `History`, this begins with the oldest state that a value entity has kept.
    let first = journal.events(address, Seq(1), LAGGARD_PAGE_EVENTS, REPLAY_BATCH_BYTES).await?;
    compare_from(journal, old, new, address, first).await
}

/// The same for a caller that has read the entity's oldest events.
pub async fn compare_from(
    journal: &Journal,
    old: Option<&Service>,
    new: &Service,
    address: &Address,
    mut page: EventPage,
) -> Result<RowVerdict, StoreError> {
    let start = || RowPair { old, new, address, rows: (None, None), verdict: RowVerdict::Same };
    let mut pair = start();
    while !page.events.iter().any(|stored| history::is_of_host(&stored.event)) {
        pair.fold(&page.events).await?;
        let from = match page.events.last() {
            Some(last) if page.more => last.seq.plus(1),
            _ => return Ok(pair.verdict),
        };
        page = journal.events(address, from, LAGGARD_PAGE_EVENTS, REPLAY_BATCH_BYTES).await?;
    }
    loop {
        let Beginning { first, state } = journal.beginning(address).await?;
        // No state stands for those that a value entity has forgotten, and none is needed.
        let after = if state.is_some() { Seq::ZERO } else { Seq(first.0 - 1) };
        let mut history = History::new(journal, address, after, Seq(u64::MAX));
        history.start_again().await?;
        pair = start();
        loop {
            match history.next().await {
                Ok(None) => return Ok(pair.verdict),
                Ok(Some(HistoryStep::Events(events))) => pair.fold(&events).await?,
                Ok(Some(HistoryStep::StartAgain(_))) => pair = start(),
                // More was forgotten meanwhile.
                Err(StoreError::Purged { .. })
                    if journal.beginning(address).await?.first > first =>
                {
                    break;
                }
                Err(error) => return Err(error),
            }
        }
    }
}

/// An entity's row by the old and by the new code.
struct RowPair<'a> {
    old: Option<&'a Service>,
    new: &'a Service,
    address: &'a Address,
    rows: (Option<Message>, Option<Message>),
    verdict: RowVerdict,
}

impl RowPair<'_> {
    async fn fold(&mut self, events: &[StoredEvent]) -> Result<(), StoreError> {
        let is_deletion = |stored: &StoredEvent| history::reason(&stored.event).is_some();
        for life in events.split_inclusive(is_deletion) {
            self.fold_life(life).await?;
            if life.last().is_some_and(is_deletion) {
                self.rows = (None, None);
            }
        }
        Ok(())
    }

    async fn fold_life(&mut self, events: &[StoredEvent]) -> Result<(), StoreError> {
        // A view that appends rows gets one event at a time.
        let appends = self.new.view().is_some_and(|view| view.appends());
        if matches!(self.verdict, RowVerdict::Fails(_))
            || !appends && self.step(events).await? == Ok(true)
        {
            return Ok(());
        }
        for stored in events {
            if let Err(reason) = self.step(std::slice::from_ref(stored)).await? {
                self.verdict = RowVerdict::Fails(UnreadableJournal {
                    address: self.address.clone(),
                    seq: stored.seq,
                    type_name: stored.event.type_name.to_string(),
                    reason,
                });
                break;
            }
        }
        Ok(())
    }

    /// False if the old code fails, and the reason if the new code does. Then nothing has changed.
    async fn step(&mut self, events: &[StoredEvent]) -> Result<Result<bool, String>, StoreError> {
        let events: Vec<_> = events.iter().cloned().map(history::timed).collect();
        let key = self.address.id.as_str();
        let old = match self.old {
            Some(old) => after(old, key, self.rows.0.as_ref(), &events).await?,
            None => Ok(None),
        };
        let Ok(old) = old else {
            if events.len() == 1
                && self.verdict == RowVerdict::Same
                && after(self.new, key, self.rows.1.as_ref(), &events).await?.is_ok()
            {
                self.verdict = RowVerdict::AcceptsMore;
            }
            return Ok(Ok(false));
        };
        let new = match after(self.new, key, self.rows.1.as_ref(), &events).await? {
            Ok(new) => new,
            Err(reason) => return Ok(Err(reason)),
        };
        if self.old.is_some() && !are_same(self.new, old.as_ref(), new.as_ref()) {
            self.verdict = RowVerdict::Differs;
        }
        self.rows = (old, new);
        Ok(Ok(true))
    }
}

/// Whether old code would change a row as the new code does. It has no say about an event on which it fails.
pub async fn agrees(
    old: &Service,
    new: &Service,
    key: &str,
    row: Option<&Message>,
    events: &[TimedEvent],
    change: &StateChange,
) -> Result<bool, StoreError> {
    let changed = match change {
        StateChange::None => row,
        StateChange::Update(row) => Some(row),
        StateChange::Delete => None,
    };
    Ok(match after(old, key, row, events).await? {
        Ok(expected) => are_same(new, expected.as_ref(), changed),
        Err(_) => events.len() == 1,
    })
}

fn are_same(view: &Service, old: Option<&Message>, new: Option<&Message>) -> bool {
    let decoded = |row: Option<&Message>| {
        DynamicMessage::decode(view.view()?.row.clone(), row?.data.clone()).ok()
    };
    old == new
        || decoded(old).zip(decoded(new)).is_some_and(|(old, new)| {
            old.unknown_fields().next().is_none() && same::difference(&old, &new).is_none()
        })
}

/// The row after some events, or why the code fails on them.
async fn after(
    view: &Service,
    key: &str,
    row: Option<&Message>,
    events: &[TimedEvent],
) -> Result<Result<Option<Message>, String>, StoreError> {
    tokio::task::yield_now().await;
    let kept = row.zip(view.view()).map(|(row, schema)| schema.without_appended(row));
    let row = kept.as_ref().or(row);
    Ok(match update(view, key, row, events, drop).await {
        Ok(Ok(StateChange::None)) => Ok(row.cloned()),
        Ok(Ok(StateChange::Delete)) => Ok(None),
        Ok(Ok(StateChange::Update(row))) => match view.view() {
            Some(schema) => schema.cells(&schema.layout, &row).map(|_| Some(row)),
            None => Ok(Some(row)),
        },
        Ok(Err(reason)) => Err(reason),
        // The fault of this machine, not of the code.
        Err(error @ (PoolError::Full { .. } | PoolError::Failed(Failure::NoRoom { .. }))) => {
            return Err(StoreError::Read { reason: error.to_string().into() });
        }
        Err(error) => Err(error.to_string()),
    })
}
