//! Finds the steps of a view whose notices have not reached this node, and then wakes all its live queries.
//!
//! A notice can be lost on its way, and a node can stop between a step and its notice. But each position counts the steps
//! that have moved it. So one read of the positions serves any number of queries.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use crate::limits::{LIVE_VIEW_LOOK_EVERY, VIEW_NEWS_SENT_WITHIN};
use crate::reader::stores::GroupStores;
use stead_common::Shard;
use stead_tables::ViewTable;

/// By table. Cheap to clone.
#[derive(Clone, Default)]
pub struct NoticeChecks(Arc<Mutex<HashMap<u64, Weak<NoticeCheck>>>>);

/// Goes on until it is dropped.
pub struct NoticeCheck {
    has_begun: watch::Receiver<bool>,
    _task: AbortOnDropHandle<()>,
}

impl NoticeChecks {
    /// Covers all steps that are stored after it has returned.
    pub async fn begin(&self, stores: &GroupStores, table: &Arc<ViewTable>) -> Arc<NoticeCheck> {
        let check = self.of(stores, table);
        _ = check.has_begun.clone().wait_for(|has_begun| *has_begun).await.is_ok();
        check
    }

    fn of(&self, stores: &GroupStores, table: &Arc<ViewTable>) -> Arc<NoticeCheck> {
        let mut checks = self.0.lock();
        if let Some(check) = checks.get(&table.id).and_then(Weak::upgrade) {
            return check;
        }
        let (begun, has_begun) = watch::channel(false);
        let task = stead_common::spawn(run(stores.clone(), table.clone(), begun));
        let check = Arc::new(NoticeCheck { has_begun, _task: AbortOnDropHandle::new(task) });
        checks.retain(|_, check| check.strong_count() > 0);
        checks.insert(table.id, Arc::downgrade(&check));
        check
    }
}

async fn run(stores: GroupStores, table: Arc<ViewTable>, begun: watch::Sender<bool>) {
    let view = stores.journal.view_watchers().view(&table.group);
    let mut before = steps(&stores, &table).await;
    begun.send_replace(true);
    loop {
        // A step just after one read waits for the next, and for the notices of both.
        sleep(LIVE_VIEW_LOOK_EVERY - 2 * VIEW_NEWS_SENT_WITHIN).await;
        let after = steps(&stores, &table).await;
        sleep(VIEW_NEWS_SENT_WITHIN).await;
        if !view.has_heard(&before, &after) || after.is_empty() {
            view.wake_all();
        }
        before = after;
    }
}

/// None if the table cannot be read. The queries then run, and their callers get the reason.
async fn steps(stores: &GroupStores, table: &ViewTable) -> HashMap<Shard, u64> {
    let positions = stores.database.positions(table).await.unwrap_or_default();
    positions.iter().map(|position| (position.shard, position.step)).collect()
}
