//! The open connections of a port. If there are too many, one that is idle makes room.
//!
//! One address may have all of them, because it may be a proxy's. But beyond its share, it gives them up to others.

use std::collections::{BTreeSet, HashMap};
use std::future::Future;
use std::net::IpAddr;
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
    by_number: HashMap<ConnectionNumber, AcceptedConnection>,
    by_network: HashMap<IpAddr, BTreeSet<ConnectionNumber>>,
}

struct AcceptedConnection {
    /// None for a trusted proxy.
    network: Option<IpAddr>,
    activity: Arc<Activity>,
    task: AbortHandle,
}

/// Tells the connections of a port apart.
pub type ConnectionNumber = u64;

/// Removes a connection when its task ends.
struct Place(Arc<Connections>, ConnectionNumber);

impl Drop for Place {
    fn drop(&mut self) {
        self.0.open.lock().remove(self.1);
    }
}

impl Connections {
    /// False if all of so many connections are busy. A network that has its share replaces only its own idle ones.
    pub fn has_room(&self, network: Option<IpAddr>, connections_max: usize) -> bool {
        let open = self.open.lock();
        if open.by_number.len() < connections_max {
            return true;
        }
        let own = network.and_then(|network| open.by_network.get(&network));
        let has_share = own.is_some_and(|own| own.len() >= share_of(connections_max));
        drop(open);
        self.make_room(if has_share { network } else { None })
    }

    /// Closes the newest connection of another network that has more than its share. False if there is none.
    pub fn displace_for(&self, network: Option<IpAddr>, connections_max: usize) -> bool {
        let mut open = self.open.lock();
        let greedy = open.by_network.iter().find(|(other, numbers)| {
            Some(**other) != network && numbers.len() > share_of(connections_max)
        });
        let newest = greedy.and_then(|(_, numbers)| numbers.last().copied());
        let closed = newest.and_then(|number| open.remove(number));
        drop(open);
        closed.inspect(|closed| closed.task.abort()).is_some()
    }

    /// Closes the connection that has been idle for the longest, of some that are. A request that arrives at the same
    /// moment is lost, as always when a server closes an idle connection.
    pub fn make_room(&self, only_of: Option<IpAddr>) -> bool {
        let now = clock::now();
        let mut open = self.open.lock();
        let idle = open.by_number.iter().filter_map(|(number, connection)| {
            if only_of.is_some() && connection.network != only_of {
                return None;
            }
            let since = connection.activity.idle_since()?;
            (now.saturating_duration_since(since) >= limits::IDLE_REPLACED_AFTER)
                .then_some((since, *number))
        });
        let longest = idle.take(limits::IDLE_COMPARED_MAX).min();
        let closed = longest.and_then(|(_, number)| open.remove(number));
        drop(open);
        closed.inspect(|closed| closed.task.abort()).is_some()
    }

    pub fn spawn<F>(
        self: &Arc<Self>,
        network: Option<IpAddr>,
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
        open.by_number
            .insert(number, AcceptedConnection { network, activity, task: task.abort_handle() });
        if let Some(network) = network {
            open.by_network.entry(network).or_default().insert(number);
        }
    }

    /// Returns when all connections are closed.
    pub async fn closed(&self) {
        self.tasks.close();
        self.tasks.wait().await;
    }
}

impl OpenConnections {
    fn remove(&mut self, number: ConnectionNumber) -> Option<AcceptedConnection> {
        let removed = self.by_number.remove(&number)?;
        if let Some(network) = removed.network
            && let Some(numbers) = self.by_network.get_mut(&network)
        {
            numbers.remove(&number);
            if numbers.is_empty() {
                self.by_network.remove(&network);
            }
        }
        Some(removed)
    }
}

fn share_of(connections_max: usize) -> usize {
    (connections_max.saturating_mul(limits::ADDRESS_CONNECTIONS_PERCENT) / 100).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_address_gives_up_what_exceeds_its_share_unless_it_is_a_trusted_proxy() {
        let ada = Some(IpAddr::from([192, 0, 2, 1]));
        let bob = Some(IpAddr::from([192, 0, 2, 2]));
        for (first, given_up) in [(ada, 2), (None, 0)] {
            let connections = Arc::new(Connections::default());
            let mut busy = Vec::new();
            for (network, wanted) in [(first, 8), (bob, given_up), (first, 0)] {
                let before = busy.len();
                while connections.has_room(network, 8) || connections.displace_for(network, 8) {
                    let activity = Arc::new(Activity::new(clock::now()));
                    busy.push(activity.begin(Some(0)));
                    connections.spawn(network, activity, |_| std::future::pending());
                }
                assert_eq!(busy.len() - before, wanted);
            }
        }
    }
}
