//! The open connections of a port. If there are too many, one that is idle makes room.

use std::collections::HashMap;
use std::future::Future;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::task::AbortHandle;
use tokio_util::task::TaskTracker;

use crate::activity::Activity;
use crate::limits;
use stead_common::clock;

#[derive(Default)]
pub struct Connections {
    open: Mutex<OpenConnections>,
    tasks: TaskTracker,
}

#[derive(Default)]
struct OpenConnections {
    newest: ConnectionNumber,
    by_number: HashMap<ConnectionNumber, (Arc<Activity>, AbortHandle)>,
}

/// Tells the connections of a port apart.
pub type ConnectionNumber = u64;

/// Removes a connection when its task ends.
struct Place(Arc<Connections>, ConnectionNumber);

impl Drop for Place {
    fn drop(&mut self) {
        self.0.open.lock().by_number.remove(&self.1);
    }
}

impl Connections {
    /// False if all of so many connections are busy.
    pub fn has_room(&self, connections_max: usize) -> bool {
        let is_full = self.open.lock().by_number.len() >= connections_max;
        !is_full || self.make_room()
    }

    /// Closes the connection that has been idle for the longest, of some that are. A request that arrives at the same
    /// moment is lost, as always when a server closes an idle connection.
    pub fn make_room(&self) -> bool {
        let now = clock::now();
        let mut open = self.open.lock();
        let idle = open.by_number.iter().filter_map(|(number, (activity, _))| {
            let since = activity.idle_since()?;
            (now.saturating_duration_since(since) >= limits::IDLE_REPLACED_AFTER)
                .then_some((since, *number))
        });
        let longest = idle.take(limits::IDLE_COMPARED_MAX).min();
        let closed = longest.and_then(|(_, number)| open.by_number.remove(&number));
        drop(open);
        closed.inspect(|(_, task)| task.abort()).is_some()
    }

    pub fn spawn<F>(
        self: &Arc<Self>,
        activity: Arc<Activity>,
        serve: impl FnOnce(ConnectionNumber) -> F,
    ) where
        F: Future<Output = ()> + Send + 'static,
    {
        let mut open = self.open.lock();
        open.newest += 1;
        let place = Place(self.clone(), open.newest);
        let serving = serve(place.1);
        let task = self.tasks.spawn(async move {
            let _place = place;
            serving.await;
        });
        let number = open.newest;
        open.by_number.insert(number, (activity, task.abort_handle()));
    }

    /// Returns when all connections are closed.
    pub async fn closed(&self) {
        self.tasks.close();
        self.tasks.wait().await;
    }
}
