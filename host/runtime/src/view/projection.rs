//! Consumes events as changes of a view's rows.
//!
//! After a restore or a fork, the row of an event-sourced entity is computed again, whereas a restored value arrives as
//! one more state. If an operator skips a restore or a fork, the row leaves out only those of the restored or inherited
//! events that fail. If the id of a deleted entity is used again, `update` starts without a row or child rows.

use std::sync::Arc;

use crate::limits::VIEW_STEP_ROW_BYTES_MAX;
use crate::printed;
use crate::reader::entity_events::EntityEvents;
use crate::reader::shard_position::is_recovered;
use crate::reader::sink::ConsumeResult;
use crate::reader::subscription::OtherCode;
use stead_common::{Address, Message, Seq};
use stead_journal::{Journal, Laggard, StoreError, StoredEvent};
use stead_registry::history::{self, History, HistoryStep};
use stead_registry::output::OutputEntry;
use stead_registry::verification::rows;
use stead_registry::{Service, ViewSchema};
use stead_tables::{NewViewRow, RowWrite, StoredViewRow, ViewTable};
use stead_wasm::{PoolError, StateChange, TimedEvent};

/// Ends the step. Earlier releases have stored it with laggards.
pub const HELD_BACK: &str =
    "new code gives another row, so the event waits until the old and the new code are compared";
pub const STEP_IS_FULL: &str =
    "its rows did not fit into one step with the others; it continues by itself";

/// Whether an entity lags behind although none of its events fails. One that is catching up has no error.
pub fn is_delayed(laggard: &Laggard) -> bool {
    !is_recovered(laggard) && ["", HELD_BACK, STEP_IS_FULL].contains(&laggard.error.as_str())
}

/// The code of a view.
pub struct Projection<'a> {
    pub service: &'a Service,
    pub view: &'a ViewSchema,
    pub other: Option<&'a OtherCode>,
    pub table: &'a ViewTable,
    pub journal: &'a Journal,
}

/// The rows of an entity while its events are consumed.
#[derive(Default)]
struct FoldedRow {
    /// What `update` gets next.
    message: Option<Message>,
    /// None while the stored rows stand.
    new: Option<NewViewRow>,
    /// The stored rows are deleted.
    is_reset: bool,
}

impl Projection<'_> {
    /// The events are those that [`EntityEvents::keep_present_life`] has left.
    pub async fn fold(
        &self,
        entity: EntityEvents,
        stored: Option<&StoredViewRow>,
    ) -> ConsumeResult {
        let mut result = ConsumeResult::before(&entity, None);
        let deletion = entity.deletion().cloned();
        let EntityEvents { address, events, next, is_blocked, begins_life, skips, .. } = entity;
        let (key, row_type) = (address.id.as_str(), Arc::<str>::from(self.view.row.full_name()));
        let message = stored
            .filter(|_| !begins_life)
            .map(|it| Message { type_name: row_type, data: it.message.clone() });
        let mut row = FoldedRow { message, new: None, is_reset: begins_life };
        let end = events.last().map_or(next, |last| last.seq.plus(1));
        let mut is_done = false;
        if !is_blocked {
            match self.restore_and_apply(&address, &mut row, events, skips).await {
                Ok(()) => is_done = true,
                Err((seq, left, fault)) => {
                    (result.next, result.left, result.fault) = (seq, left, Some(fault))
                }
            }
        }
        // An event that fails does not matter any more if the deletion after it leaves no row.
        if let Some(deletion) = deletion.as_ref().filter(|it| !is_done && it.seq > result.next) {
            let mut after = FoldedRow { message: row.message.clone(), new: None, is_reset: true };
            if self.update(key, &mut after, &[history::timed(deletion.clone())]).await.is_ok()
                && after.message.is_none()
            {
                (row, is_done) = (after, true);
            }
        }
        if is_done {
            (result.next, result.left, result.fault) = (end, 0, None);
        }
        result.stays_blocked = is_blocked && !is_done;
        result.keeps_row = deletion.is_some() && (row.message.is_some() || !is_done);
        result.bytes =
            stored.map_or(0, |it| it.message.len()) + row.new.as_ref().map_or(0, NewViewRow::size);
        if row.new.is_some() || row.is_reset {
            let layout = (&self.table.layout, &self.view.row);
            result.row = RowWrite::new(key.to_owned(), layout, stored, (row.new, row.is_reset));
        }
        result
    }

    /// As [`apply`](Self::apply), for events of which the first may be a restore or a fork.
    async fn restore_and_apply(
        &self,
        address: &Address,
        row: &mut FoldedRow,
        mut events: Vec<StoredEvent>,
        skips: bool,
    ) -> Result<(), (Seq, usize, String)> {
        if let Some(changed) = events.first().filter(|it| history::is_of_host(&it.event)) {
            let again = self.begin_again(address, &changed.event, skips).await;
            *row = again.map_err(|fault| (changed.seq, events.len(), fault))?;
            events.remove(0);
        }
        self.apply(address.id.as_str(), row, events).await
    }

    /// Gives the view all events at once. If that fails, it gets them one by one, to find the one that fails.
    /// An error has the event that fails, how many are left with it, and why.
    async fn apply(
        &self,
        key: &str,
        row: &mut FoldedRow,
        events: Vec<StoredEvent>,
    ) -> Result<(), (Seq, usize, String)> {
        let (seqs, events): (Vec<Seq>, Vec<TimedEvent>) =
            events.into_iter().map(|stored| (stored.seq, history::timed(stored))).unzip();
        // Otherwise code could see what an earlier event has appended, but only if they come in one call.
        if events.len() > 1 && !self.view.appends() && self.update(key, row, &events).await.is_ok()
        {
            return Ok(());
        }
        let mut bytes = 0;
        for (at, (seq, event)) in seqs.iter().zip(&events).enumerate() {
            let updated = match bytes > VIEW_STEP_ROW_BYTES_MAX {
                true => Err(STEP_IS_FULL.into()),
                false => self.update(key, row, std::slice::from_ref(event)).await,
            };
            bytes += updated.map_err(|fault| (*seq, events.len() - at, fault))?;
        }
        Ok(())
    }

    /// The row of an entity whose history an operator has changed, from the events that count since.
    async fn begin_again(
        &self,
        address: &Address,
        changed: &Message,
        skips: bool,
    ) -> Result<FoldedRow, String> {
        let history = History::after(self.journal, &address.journal, changed);
        let mut history = history.map_err(|error| error.to_string())?;
        let empty = || FoldedRow { is_reset: true, ..FoldedRow::default() };
        let mut row = empty();
        loop {
            let step = match history.next().await {
                // The entity was erased since, and its tombstone follows.
                Err(StoreError::Purged { .. }) => return Ok(empty()),
                step => step.map_err(|error| error.to_string())?,
            };
            match step {
                None => return Ok(row),
                Some(HistoryStep::Events(events)) if skips => {
                    for stored in events {
                        let event = [history::timed(stored)];
                        match self.update(address.id.as_str(), &mut row, &event).await {
                            Err(fault) if fault == HELD_BACK => return Err(fault),
                            _ => {}
                        }
                    }
                }
                Some(HistoryStep::Events(events)) => {
                    self.apply(address.id.as_str(), &mut row, events)
                        .await
                        .map_err(|(.., fault)| fault)?;
                }
                Some(HistoryStep::StartAgain(_)) => row = empty(),
            }
            if row.new.as_ref().is_some_and(|it| it.size() > 4 * VIEW_STEP_ROW_BYTES_MAX) {
                return Err("the rows of its restored history are too many for one step; raise the view's version".into());
            }
        }
    }

    /// Returns about the bytes that it has appended. An error says why the guest cannot apply the events.
    async fn update(
        &self,
        key: &str,
        row: &mut FoldedRow,
        events: &[TimedEvent],
    ) -> Result<usize, String> {
        let entry = |text, crash| OutputEntry {
            service: self.service.name.to_arc(),
            entity_id: key.into(),
            during: "update".into(),
            text,
            crash,
            ..OutputEntry::default()
        };
        let (output, before) = (&self.service.output, row.message.as_ref());
        let printed = |text| {
            if let Some(text) = printed::shown(self.service, "update", text) {
                output.add(entry(text, None));
            }
        };
        let mut change = rows::update(self.service, key, before, events, printed).await;
        if let Some(OtherCode::StandIn(live)) = self.other
            && events.len() == 1
            && matches!(change, Ok(Err(_)) | Err(PoolError::Failed(_)))
            && let accepted @ Ok(Ok(_)) =
                Box::pin(rows::update(live, key, before, events, drop)).await
        {
            change = accepted;
        }
        if let Err(PoolError::Failed(failure)) = &change {
            output.add(entry(failure.to_string(), Some(failure.label())));
        }
        let change = change.map_err(|error| error.to_string())??;
        if let Some(OtherCode::Author(author)) = self.other
            && !Box::pin(rows::agrees(author, self.service, key, before, events, &change))
                .await
                .map_err(|error| error.to_string())?
        {
            return Err(HELD_BACK.into());
        }
        match change {
            StateChange::None => {}
            StateChange::Delete => *row = FoldedRow { is_reset: true, ..FoldedRow::default() },
            StateChange::Update(message) => {
                let mut new = self.view.cells(&self.table.layout, &message)?;
                let appended = if self.view.appends() { new.size() } else { 0 };
                row.message = Some(Message { data: new.message(), ..message });
                if let Some(before) = row.new.take() {
                    new.follow(before, &self.table.layout);
                }
                row.new = Some(new);
                return Ok(appended);
            }
        }
        Ok(0)
    }
}
