//! Limits of backups and copies of a store.

use std::time::Duration;

/// How often a paused node checks whether `stead store resume` has run.
pub const PAUSE_CHECKED_EVERY: Duration = Duration::from_secs(1);
/// How often any other member checks that its database still has its cluster.
pub const HOME_CHECKED_EVERY: Duration = Duration::from_secs(30);
/// How often the rows of nodes are read while a start or a command waits for a lease's renewal.
pub const RENEWALS_CHECKED_EVERY: Duration = Duration::from_millis(50);
/// Nodes that have left, and addresses of each `--join`, that a starting node tries to contact.
pub const ORIGIN_CONTACTS_MAX: usize = 16;
/// How long a request from or about an unknown node waits until the store shows that node.
pub const STRANGER_WAIT_MAX: Duration = Duration::from_secs(2);
/// How often a member compares its live revision with the store's, although their numbers are equal.
pub const REVISION_COMPARED_EVERY: Duration = Duration::from_secs(10);
