//! Views.

use prost::Name;

use crate::appended::AppendedElements;
use crate::event::Events;
use crate::event_time::{self, EVENT_TIMES};
use crate::message::EncodedMessage;
use crate::outcome::StateChange;

/// A table with one row for each entity of an entity type, computed from its events. The host
/// stores the rows and answers queries: the view's service has methods to get a row by its key and
/// to list rows, and no code for them.
pub trait View: 'static {
    /// The events of the entity type: an enum with `#[derive(Events)]`.
    type Event: Events;

    /// A row. Rows can be filtered and ordered by fields with the option `(stead.indexed)`.
    type Row: Name + Default + Clone;

    /// Computes an entity's row from the previous one, if there is one, and an event.
    ///
    /// MUST depend on nothing else but the [`event_time`](crate::event_time()).
    /// A field with `(stead.child_table) = APPEND` is empty in `row`.
    fn update(entity_id: &str, row: Option<Self::Row>, event: Self::Event) -> Change<Self::Row>;
}

/// The change of a row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change<R> {
    /// Keeps the row, if there is one.
    Keep,
    /// Inserts or replaces the row.
    Update(R),
    /// Deletes the row, if there is one.
    Delete,
}

/// The event of a value entity that was deleted. If a view's events do not have it, the host deletes the row.
/// A view of event-sourced entities never gets it. [`Deletion`](crate::Deletion) is the same message with its reason.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct Deleted {}

impl Name for Deleted {
    const NAME: &'static str = "Deleted";
    const PACKAGE: &'static str = "stead";
}

/// Folds events into a row. The view's code sees the fields with the numbers `appended` empty, and the
/// result has all their elements.
pub(crate) fn update<V: View>(
    entity_id: &str,
    row: Option<EncodedMessage>,
    events: &[EncodedMessage],
    appended: &[u32],
) -> Result<StateChange, String> {
    let mut row = row.map(|row| row.decode::<V::Row>()).transpose()?;
    let mut changed = false;
    let mut elements = AppendedElements::new(appended);
    let (times, events) = match events.split_last() {
        Some((last, events)) if last.type_name == EVENT_TIMES => (&last.data[..], events),
        _ => (&[][..], events),
    };
    for (event, at_ms) in events.iter().zip(event_time::times(times)) {
        let (had_row, mut was_deleted) = (row.is_some(), false);
        let mut fold = |event| {
            elements.take_from(row.as_mut());
            match V::update(entity_id, row.clone(), event) {
                Change::Keep => return,
                Change::Update(new) => row = Some(new),
                Change::Delete => (row, was_deleted) = (None, true),
            }
            changed = true;
        };
        event_time::during(at_ms, || V::Event::decode(&event.type_name, &event.data, &mut fold))?;
        // The host would add the new elements to the old ones.
        if !appended.is_empty() && had_row && was_deleted && row.is_some() {
            return Err(format!(
                "{} deletes the row and makes a new one, which cannot be stored with an APPEND field; have it become \
                 only one of the two",
                event.type_name
            ));
        }
    }
    Ok(match row {
        _ if !changed => StateChange::None,
        Some(row) => StateChange::Update(EncodedMessage::of(&elements.put_into(row))),
        None => StateChange::Delete,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Event and row in one.
    #[derive(Clone, PartialEq, prost::Message)]
    struct Amount {
        #[prost(int64, tag = "1")]
        amount: i64,
    }

    impl Name for Amount {
        const NAME: &'static str = "Amount";
        const PACKAGE: &'static str = "test";
    }

    #[derive(crate::Events)]
    #[older(Deleted => |_| [Amount { amount: -100 }, Amount { amount: 1 }])]
    enum Event {
        Added(Amount),
    }

    /// Sums up; 0 changes nothing, a sum below 0 has no row.
    struct Sum;

    impl View for Sum {
        type Event = Event;
        type Row = Amount;

        fn update(_: &str, row: Option<Amount>, Event::Added(added): Event) -> Change<Amount> {
            match row.unwrap_or_default().amount + added.amount {
                _ if added.amount == 0 => Change::Keep,
                amount @ 0.. => Change::Update(Amount { amount }),
                _ => Change::Delete,
            }
        }
    }

    fn encoded(amount: i64) -> EncodedMessage {
        EncodedMessage::of(&Amount { amount })
    }

    fn after(row: Option<i64>, events: &[i64]) -> StateChange {
        let events: Vec<_> = events.iter().map(|&amount| encoded(amount)).collect();
        update::<Sum>("one", row.map(encoded), &events, &[]).unwrap()
    }

    #[test]
    fn a_row_is_what_all_events_made_of_it() {
        assert_eq!(after(None, &[2, 0, 3]), StateChange::Update(encoded(5)));
        assert_eq!(after(Some(1), &[2]), StateChange::Update(encoded(3)));
        assert_eq!(after(Some(1), &[0, 0]), StateChange::None);
        assert_eq!(after(Some(1), &[-2]), StateChange::Delete);
        assert_eq!(after(Some(1), &[-2, 4]), StateChange::Update(encoded(4)));
    }

    #[test]
    fn an_older_event_cannot_both_delete_the_row_and_append() {
        let after = |row: Option<i64>, appended: &[u32]| {
            update::<Sum>("one", row.map(encoded), &[EncodedMessage::of(&Deleted {})], appended)
        };
        assert_eq!(after(Some(5), &[]), Ok(StateChange::Update(encoded(1))));
        assert_eq!(after(None, &[2]), Ok(StateChange::Update(encoded(1))));
        assert!(after(Some(5), &[2]).unwrap_err().contains("deletes the row and makes a new one"));
    }

    #[test]
    fn the_test_kit_gives_the_next_life_no_row() {
        #[derive(crate::Events)]
        enum Stored {
            Added(Amount),
            Deleted(crate::Deletion),
        }
        struct Count;
        impl View for Count {
            type Event = Stored;
            type Row = Amount;

            fn update(_: &str, row: Option<Amount>, _: Stored) -> Change<Amount> {
                Change::Update(Amount { amount: row.unwrap_or_default().amount + 1 })
            }
        }
        let count = |events| crate::testing::fold_view::<Count>("one", events).map(|it| it.amount);
        let added = || Stored::Added(Amount::default());
        let deleted = |reason| Stored::Deleted(crate::Deletion { reason });
        assert_eq!(count(vec![added(), deleted(0)]), Some(2));
        assert_eq!(count(vec![added(), deleted(0), added()]), Some(1));
        assert_eq!(count(vec![added(), deleted(crate::DeletionReason::Erased.into())]), None);
    }

    #[test]
    fn an_event_that_the_view_does_not_know_is_an_error_that_names_it() {
        let unknown = EncodedMessage { type_name: "test.Unheard".into(), data: Vec::new() };
        assert!(update::<Sum>("one", None, &[unknown], &[]).unwrap_err().contains("test.Unheard"));
    }
}
