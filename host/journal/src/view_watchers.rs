//! Wakes those who wait for the steps of a view, or for rows with certain values.
//!
//! A step announces its rows as they were and as they are, with a hash for each column. So its node need not know the
//! queries that others run, and a collision only wakes a query in vain.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, OnceLock, Weak};

use parking_lot::Mutex;
use tokio::sync::watch;

use crate::limits::VIEW_STEPS_HEARD_MAX;
use stead_common::Shard;

/// Passes the steps of views on to other nodes. It must not wait.
pub trait ViewRelay: Send + Sync + 'static {
    fn relay(&self, group: &str, notice: ViewNotice);
}

/// Cheap to clone.
#[derive(Clone, Default)]
pub struct ViewWatchers(Arc<Inner>);

#[derive(Default)]
struct Inner {
    /// By group.
    views: Mutex<HashMap<String, Weak<WatchedView>>>,
    relay: OnceLock<Box<dyn ViewRelay>>,
}

/// Says what some steps of a view have stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ViewNotice {
    /// The feed and the number of each step.
    pub steps: Vec<(Shard, u64)>,
    pub rows: Vec<ChangedRow>,
    /// Any other row may have changed too.
    pub has_unlisted_rows: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ChangedRow {
    /// The number of a child table's field, or 0.
    pub table: u32,
    /// One for each of the first columns. The further ones may have any value.
    pub hashes: Vec<u32>,
}

/// One view, for as long as somebody waits for it.
#[derive(Default)]
pub struct WatchedView {
    stepped: watch::Sender<()>,
    keys: Mutex<HashMap<KeyColumns, WatchedValues>>,
    heard: Mutex<HashSet<(Shard, u64)>>,
}

/// A table, and some of its columns.
type KeyColumns = (u32, Vec<usize>);

/// By the hashes in those columns.
type WatchedValues = HashMap<Vec<u32>, watch::Sender<()>>;

/// Notices the changes of rows with certain values until it is dropped.
pub struct RowWatch {
    view: Arc<WatchedView>,
    columns: KeyColumns,
    hashes: Vec<u32>,
    /// None only while it is dropped.
    changes: Option<watch::Receiver<()>>,
}

impl ViewWatchers {
    /// Only the first call counts.
    pub fn relay_through(&self, relay: impl ViewRelay) {
        let _ = self.0.relay.set(Box::new(relay));
    }

    pub fn view(&self, group: &str) -> Arc<WatchedView> {
        let mut views = self.0.views.lock();
        views.get(group).and_then(Weak::upgrade).unwrap_or_else(|| {
            let view = Arc::default();
            views.retain(|_, view| view.strong_count() > 0);
            views.insert(group.to_owned(), Arc::downgrade(&view));
            view
        })
    }

    /// False if no node waits for rows of the view.
    pub fn may_want_rows(&self, group: &str) -> bool {
        self.0.relay.get().is_some()
            || self.watched(group).is_some_and(|view| !view.keys.lock().is_empty())
    }

    /// Wakes who waits, here and at other nodes. Never waits.
    pub fn announce(&self, group: &str, notice: ViewNotice) {
        self.hear(group, &notice);
        if let Some(relay) = self.0.relay.get() {
            relay.relay(group, notice);
        }
    }

    /// The same for this node alone.
    pub fn hear(&self, group: &str, notice: &ViewNotice) {
        let Some(view) = self.watched(group) else { return };
        view.stepped.send_replace(());
        if notice.has_unlisted_rows {
            view.wake_all();
        } else {
            view.wake(&notice.rows);
        }
        let mut heard = view.heard.lock();
        if heard.len() + notice.steps.len() > VIEW_STEPS_HEARD_MAX {
            heard.clear();
        }
        heard.extend(&notice.steps);
    }

    fn watched(&self, group: &str) -> Option<Arc<WatchedView>> {
        self.0.views.lock().get(group).and_then(Weak::upgrade)
    }
}

impl WatchedView {
    /// Changes with each notice, also one without rows.
    pub fn steps(&self) -> watch::Receiver<()> {
        self.stepped.subscribe()
    }

    /// Watches the rows of a table that have these hashes in these columns.
    pub fn rows(self: &Arc<Self>, table: u32, cells: &[(usize, u32)]) -> RowWatch {
        let (columns, hashes): (Vec<usize>, Vec<u32>) = cells.iter().copied().unzip();
        let columns = (table, columns);
        let mut keys = self.keys.lock();
        let changes =
            keys.entry(columns.clone()).or_default().entry(hashes.clone()).or_default().subscribe();
        RowWatch { view: self.clone(), columns, hashes, changes: Some(changes) }
    }

    pub fn wake_all(&self) {
        for watchers in self.keys.lock().values().flat_map(HashMap::values) {
            watchers.send_replace(());
        }
    }

    /// Whether each step between two looks at the feeds' steps has had its notice. Forgets those notices.
    pub fn has_heard(&self, before: &HashMap<Shard, u64>, after: &HashMap<Shard, u64>) -> bool {
        let mut heard = self.heard.lock();
        let has_all = |(feed, first): (&Shard, &u64)| {
            let Some(last) = after.get(feed).filter(|last| *last >= first) else { return false };
            (first + 1..=*last).all(|step| heard.contains(&(*feed, step)))
        };
        let is_complete = before.len() == after.len() && before.iter().all(has_all);
        // A table that was set back gives the numbers of its lost steps out again.
        heard.retain(|(feed, step)| {
            after.get(feed) >= before.get(feed) && Some(step) > after.get(feed)
        });
        is_complete
    }

    fn wake(&self, rows: &[ChangedRow]) {
        for ((table, columns), values) in self.keys.lock().iter() {
            for row in rows.iter().filter(|row| row.table == *table) {
                let cells = columns.iter().map(|column| row.hashes.get(*column).copied());
                if let Some(hashes) = cells.clone().collect::<Option<Vec<u32>>>() {
                    if let Some(watchers) = values.get(&hashes) {
                        watchers.send_replace(());
                    }
                    continue;
                }
                for (hashes, watchers) in values {
                    if cells
                        .clone()
                        .zip(hashes)
                        .all(|(cell, hash)| cell.is_none_or(|cell| cell == *hash))
                    {
                        watchers.send_replace(());
                    }
                }
            }
        }
    }
}

impl RowWatch {
    /// Forgets the changes so far, and returns whether there were any.
    pub fn take_changes(&mut self) -> bool {
        self.changes.as_mut().is_some_and(|changes| changes.borrow_and_update().has_changed())
    }

    pub async fn changed(&mut self) {
        if let Some(changes) = &mut self.changes {
            // The view keeps the sender for as long as this watch lasts.
            let _ = changes.changed().await;
        }
    }
}

impl Drop for RowWatch {
    fn drop(&mut self) {
        let mut keys = self.view.keys.lock();
        self.changes = None;
        let Some(values) = keys.get_mut(&self.columns) else { return };
        if values.get(&self.hashes).is_some_and(watch::Sender::is_closed) {
            values.remove(&self.hashes);
        }
        if values.is_empty() {
            keys.remove(&self.columns);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_wakes_the_watches_whose_values_it_may_have() {
        let watchers = ViewWatchers::default();
        let view = watchers.view("v");
        let mut watches = [
            view.rows(0, &[]),
            view.rows(0, &[(0, 7)]),
            view.rows(0, &[(1, 8), (2, 9)]),
            view.rows(3, &[(1, 8)]),
        ];
        let mut woken_by = |group: &str, table: u32, hashes: &[u32]| {
            let rows = vec![ChangedRow { table, hashes: hashes.into() }];
            watchers.announce(group, ViewNotice { rows, ..ViewNotice::default() });
            watches.each_mut().map(RowWatch::take_changes)
        };
        assert_eq!(woken_by("v", 0, &[7, 8, 1]), [true, true, false, false]);
        assert_eq!(woken_by("v", 0, &[1, 8, 9]), [true, false, true, false]);
        assert_eq!(woken_by("v", 0, &[1]), [true, false, true, false]);
        assert_eq!(woken_by("v", 3, &[7, 8, 9]), [false, false, false, true]);
        assert_eq!(woken_by("other", 0, &[7, 8, 9]), [false; 4]);
        drop(watches);
        assert!(!watchers.may_want_rows("v"));
    }

    #[test]
    fn a_step_without_a_notice_is_found() {
        let watchers = ViewWatchers::default();
        let view = watchers.view("v");
        let at = |step: u64| HashMap::from([(Shard(0), step)]);
        let steps = [3, 2, 5, 6, 7].map(|step| (Shard(0), step)).into();
        watchers.announce("v", ViewNotice { steps, ..ViewNotice::default() });
        assert!(view.has_heard(&at(1), &at(3)));
        assert!(!view.has_heard(&at(3), &at(5)));
        assert!(view.has_heard(&at(5), &at(6)));
        assert!(!view.has_heard(&at(6), &at(2)), "the table is from a backup");
        assert!(!view.has_heard(&at(6), &at(7)));
    }
}
