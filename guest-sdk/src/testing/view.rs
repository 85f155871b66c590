//! Views under test.

use crate::appended;
use crate::event::Events;
use crate::event_time;
use crate::message::EncodedMessage;
use crate::outcome::StateChange;
use crate::service::Rows;
use crate::view::{View, update};
use crate::{Deletion, DeletionReason};

/// The row of an entity after these events, if there is one. An event after a deletion begins without a row.
/// All events have the time 0.
///
/// The host may pass on any number of events at a time. So the events are also applied one by one,
/// and in two halves. A row with an `APPEND` child table needs [`fold_view_of`].
///
/// # Panics
///
/// If that gives different rows.
#[track_caller]
pub fn fold_view<V: View>(
    entity_id: &str,
    events: impl IntoIterator<Item = V::Event>,
) -> Option<V::Row> {
    fold::<V>(entity_id, events, &[])
}

/// As [`fold_view`], with the options of the view's service: `fold_view_of::<Table>(LotsRows(), ..)`.
///
/// As on a host, `update` gets a field with `(stead.child_table) = APPEND` empty. In the result, that field has
/// all rows of the child table.
///
/// # Panics
///
/// As [`fold_view`].
#[track_caller]
pub fn fold_view_of<V: View>(
    service: Rows,
    entity_id: &str,
    events: impl IntoIterator<Item = V::Event>,
) -> Option<V::Row> {
    fold::<V>(entity_id, events, &appended::fields_of::<V::Row>(service.descriptors))
}

#[track_caller]
fn fold<V: View>(
    entity_id: &str,
    events: impl IntoIterator<Item = V::Event>,
    appended: &[u32],
) -> Option<V::Row> {
    let events: Vec<_> = events.into_iter().map(|event| event.encode()).collect();
    let events = present_life(&events);
    let whole = folded::<V>(entity_id, events, events.len(), appended);
    for size in [1, events.len().div_ceil(2)] {
        let parts = folded::<V>(entity_id, events, size, appended);
        assert_eq!(parts, whole, "{size} events at a time give another row than all at once");
    }
    whole.map(|row| row.decode().expect("a row decodes after it was encoded"))
}

/// A host passes on no event of an earlier life, and no erasure.
fn present_life(events: &[EncodedMessage]) -> &[EncodedMessage] {
    let is_end = |(at, event): (usize, &EncodedMessage)| {
        let is_erasure = |it: Deletion| it.reason() == DeletionReason::Erased;
        event.type_name == "stead.Deleted"
            && (at + 1 < events.len() || event.decode().is_ok_and(is_erasure))
    };
    &events[events.iter().enumerate().rposition(is_end).map_or(0, |at| at + 1)..]
}

fn folded<V: View>(
    entity_id: &str,
    events: &[EncodedMessage],
    size: usize,
    appended: &[u32],
) -> Option<EncodedMessage> {
    events.chunks(size.max(1)).fold(None, |row, events| {
        let change =
            event_time::during(0, || update::<V>(entity_id, row.clone(), events, appended));
        match change.expect("events that the view knows") {
            StateChange::None => row,
            StateChange::Update(row) => Some(row),
            StateChange::Delete => None,
        }
    })
}
