//! A timer that is set again with the same calendar keeps a run that is due.
//!
//! Only its row tells whether one is due, and a turn cannot wait for a read. So the write is held until the row is read.
//! That happens about once for each time of the calendar: while the next time stays the same, no run is due.

use crate::entity::ids::Ids;
use crate::request::SentBy;
use stead_journal::{EntityWrite, Journal, StoreError, TimerUpdate};
use stead_registry::kind::timer;
use stead_registry::limits::CALENDAR_TIMERS_PER_COMMAND_MAX;

/// The names and due times of the timers with a calendar that an instance has set.
#[derive(Default)]
pub(crate) struct KnownCalendars(Vec<(String, u64)>);

impl KnownCalendars {
    /// Whether the write needs [`keep_due_runs`](Self::keep_due_runs).
    #[inline]
    pub(crate) fn must_read(&mut self, write: &EntityWrite, sent_by: &SentBy) -> bool {
        // The run of the timer that fires ends with this write.
        if let SentBy::Timer(row) = sent_by
            && let Some(fired) = write.timers.iter().find(|it| it.name == row.name)
        {
            self.note(&fired.name, due_ms(fired));
        }
        write.timers.iter().any(|update| self.is_unknown(update))
    }

    /// All earlier writes of the entity must be durable.
    pub(crate) async fn keep_due_runs(
        &mut self,
        journal: &Journal,
        ids: &Ids,
        write: &mut EntityWrite,
    ) -> Result<(), StoreError> {
        let unknown: Vec<_> = write.timers.extract_if(.., |it| self.is_unknown(it)).collect();
        for mut update in unknown {
            let old = journal.timer(&write.address, &update.name).await?.map(|row| row.timer);
            match (&mut update.set, old) {
                (Some(new), Some(old)) if timer::continues(new, &old, write.at_ms) => {
                    self.note(&update.name, None);
                    // An unchanged row also keeps its attempts.
                    if (&new.method, &new.payload) == (&old.method, &old.payload) {
                        continue;
                    }
                    (new.due_ms, new.token) = (old.due_ms, old.token);
                    // After a lost commit, the token shows whether this write was stored.
                    new.token.mark(ids.random());
                }
                _ => self.note(&update.name, due_ms(&update)),
            }
            write.timers.push(update);
        }
        Ok(())
    }

    fn is_unknown(&self, update: &TimerUpdate) -> bool {
        due_ms(update).is_some_and(|due_ms| {
            !self.0.iter().any(|(name, ms)| *ms == due_ms && *name == update.name)
        })
    }

    fn note(&mut self, name: &str, due_ms: Option<u64>) {
        self.0.retain(|(known, _)| known != name);
        self.0.extend(due_ms.map(|due_ms| (name.to_owned(), due_ms)));
        if self.0.len() > CALENDAR_TIMERS_PER_COMMAND_MAX {
            self.0.remove(0);
        }
    }
}

/// None unless it sets a timer with a calendar.
fn due_ms(update: &TimerUpdate) -> Option<u64> {
    update.set.as_ref().filter(|timer| timer.calendar.is_some()).map(|timer| timer.due_ms)
}
