//! Tells the other nodes of the steps that views have stored here, so that their live queries need not poll.
//!
//! Nothing depends on a message arriving: a node finds the steps that it has not heard of in the view's positions. So a
//! message is not repeated.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use prost::Message as _;
use stead_proto::peer::v1::{ViewSteps, view_steps};
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio_util::task::AbortOnDropHandle;

use crate::limits;
use crate::router::Peers;
use stead_common::{NodeId, Shard, Status, clock};
use stead_journal::{ChangedRow, ViewNotice, ViewRelay, ViewWatchers};

/// Its task ends when it is dropped.
pub struct ViewNews {
    unsent: Arc<UnsentSteps>,
    _task: AbortOnDropHandle<()>,
}

#[derive(Default)]
struct UnsentSteps {
    state: Mutex<State>,
    added: Notify,
}

#[derive(Default)]
struct State {
    groups: HashMap<String, ViewNotice>,
    row_bytes: usize,
}

impl ViewNews {
    /// `others` lists the other members, with the addresses of their peer ports.
    pub fn start(
        peers: Peers,
        others: impl Fn() -> Vec<(NodeId, SocketAddr)> + Send + 'static,
    ) -> Self {
        let unsent = Arc::<UnsentSteps>::default();
        let task = stead_common::spawn(send(unsent.clone(), peers, others));
        Self { unsent, _task: AbortOnDropHandle::new(task) }
    }
}

impl ViewRelay for ViewNews {
    fn relay(&self, group: &str, notice: ViewNotice) {
        self.unsent.state.lock().add(group, notice);
        self.unsent.added.notify_one();
    }
}

impl State {
    fn add(&mut self, group: &str, notice: ViewNotice) {
        let unsent = self.groups.entry(group.to_owned()).or_default();
        let bytes: usize = notice.rows.iter().map(|row| 8 + size_of_val(&row.hashes[..])).sum();
        unsent.steps.extend(notice.steps);
        unsent.has_unlisted_rows |=
            notice.has_unlisted_rows || self.row_bytes + bytes > limits::VIEW_NEWS_BYTES_MAX;
        if unsent.has_unlisted_rows {
            unsent.rows.clear();
        } else {
            self.row_bytes += bytes;
            unsent.rows.extend(notice.rows);
        }
    }

    fn into_message(self) -> ViewSteps {
        let row = |ChangedRow { table, hashes }| view_steps::Row { table, hashes };
        let step = |(Shard(feed), number)| view_steps::Step { feed, number };
        let groups = self.groups.into_iter().map(|(name, notice)| view_steps::Group {
            name,
            has_changed_rows: notice.has_unlisted_rows || !notice.rows.is_empty(),
            keys: Vec::new(),
            rows: notice.rows.into_iter().map(row).collect(),
            steps: notice.steps.into_iter().map(step).collect(),
        });
        ViewSteps { groups: groups.collect() }
    }
}

/// On a quiet node a step is told at once. A slow node holds up no other.
async fn send(
    unsent: Arc<UnsentSteps>,
    peers: Peers,
    others: impl Fn() -> Vec<(NodeId, SocketAddr)>,
) {
    let mut sending = JoinSet::new();
    loop {
        unsent.added.notified().await;
        let steps = std::mem::take(&mut *unsent.state.lock());
        if steps.groups.is_empty() {
            continue;
        }
        let message = Bytes::from(steps.into_message().encode_to_vec());
        let deadline = clock::now() + limits::VIEW_NEWS_SENT_WITHIN;
        while sending.try_join_next().is_some() {}
        for (node, address) in others() {
            let (peers, message) = (peers.clone(), message.clone());
            sending.spawn(async move { peers.view_steps(node, address, message, deadline).await });
        }
        tokio::time::sleep(limits::VIEW_NEWS_EVERY).await;
    }
}

/// Wakes who waits here for the steps of another node.
pub(super) fn receive(watchers: &ViewWatchers, message: Bytes) -> Result<Bytes, Status> {
    let steps = ViewSteps::decode(message)
        .map_err(|error| Status::invalid_argument(format!("malformed: {error}")))?;
    for group in steps.groups {
        let row = |view_steps::Row { table, hashes }| ChangedRow { table, hashes };
        let notice = ViewNotice {
            steps: group.steps.iter().map(|step| (Shard(step.feed), step.number)).collect(),
            has_unlisted_rows: group.has_changed_rows && group.rows.is_empty(),
            rows: group.rows.into_iter().map(row).collect(),
        };
        watchers.hear(&group.name, &notice);
    }
    Ok(Bytes::new())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_are_joined_and_too_many_rows_wake_all() {
        let mut unsent = State::default();
        let many = vec![1; limits::VIEW_NEWS_BYTES_MAX];
        for (group, ids) in
            [("few", &[1][..]), ("few", &[2]), ("none", &[]), ("many", &many), ("many", &[1])]
        {
            let rows = ids.iter().map(|id| ChangedRow { table: 0, hashes: vec![*id] }).collect();
            unsent.add(group, ViewNotice { rows, ..ViewNotice::default() });
        }
        let watchers = ViewWatchers::default();
        let watches = [("few", 1), ("few", 2), ("few", 3), ("none", 3), ("many", 3)]
            .map(|(group, id)| watchers.view(group).rows(0, &[(0, id)]));
        receive(&watchers, unsent.into_message().encode_to_vec().into()).unwrap();
        assert_eq!(watches.map(|mut watch| watch.take_changes()), [true, true, false, false, true]);
        assert!(receive(&watchers, Bytes::from_static(b"\xff")).is_err());
    }
}
