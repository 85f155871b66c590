//! The memory of the instances in pools: those of actions, views and replicated entities.
//!
//! It is a part of the node's memory budget, which services share by the rule of
//! [`has_share`](stead_common::has_share). A pool may always have one instance, so that no budget is
//! too small for a service.
//!
//! These instances count by their size, not by the pages that they touch, because an action can
//! wait for long without returning to the host.

use std::fmt;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};

use tokio::sync::Notify;

use crate::failure::Failure;
use crate::limits;
use stead_common::FairBudget;
use stead_common::telemetry::Metrics;

/// Cheap to clone. It has no limit, and counts nothing, until it is given one.
#[derive(Clone, Default)]
pub struct PoolBudget(Arc<OnceLock<PoolLimit>>);

struct PoolLimit {
    bytes: FairBudget,
    bytes_max: usize,
    metrics: Metrics,
}

impl PoolBudget {
    /// Only the first limit applies.
    pub(crate) fn limit(&self, bytes_max: usize, metrics: Metrics) {
        self.0.get_or_init(|| PoolLimit { bytes: FairBudget::new(bytes_max), bytes_max, metrics });
    }

    /// By all pools together.
    pub fn taken(&self) -> usize {
        self.0.get().map_or(0, |limit| limit.bytes.taken())
    }

    /// The most that the rule of shares gives a service.
    pub(crate) fn of_one_service(&self) -> usize {
        self.0.get().map_or(usize::MAX, |limit| limit.bytes_max / 4 * 3)
    }

    /// Whether the pools take so little that they may keep instances that nobody needs now.
    pub(crate) fn has_room_for_idle(&self) -> bool {
        let part = limits::IDLE_INSTANCES_MEMORY_PART;
        self.0.get().is_none_or(|limit| limit.bytes.taken() <= limit.bytes_max / part)
    }
}

impl fmt::Debug for PoolBudget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PoolBudget").field("taken", &self.taken()).finish()
    }
}

/// The instances of one pool.
pub(crate) struct PoolAccount {
    pub budget: PoolBudget,
    pub service: Arc<str>,
    instances: AtomicUsize,
    /// Tells a call that waits for room that an instance is idle or gone.
    pub freed: Notify,
}

/// What an instance takes of the budget, until it is dropped.
pub(crate) struct PoolShare {
    account: Arc<PoolAccount>,
    bytes: usize,
}

impl PoolAccount {
    pub fn new(budget: PoolBudget, service: Arc<str>) -> Arc<Self> {
        Arc::new(Self { budget, service, instances: AtomicUsize::new(0), freed: Notify::new() })
    }

    /// A share for an instance that is about to be made, if there is room.
    pub fn share(self: &Arc<Self>, bytes: usize) -> Option<PoolShare> {
        let admit = |others| (others == 0 || self.has_room(bytes)).then_some(others + 1);
        self.instances.fetch_update(Relaxed, Relaxed, admit).ok()?;
        let mut share = PoolShare { account: self.clone(), bytes: 0 };
        share.resize(bytes);
        Some(share)
    }

    pub fn has_room(&self, bytes: usize) -> bool {
        self.budget.0.get().is_none_or(|limit| limit.bytes.has_room(&self.service, bytes))
    }

    pub fn no_room(&self) -> Failure {
        let reason = format!(
            "the running calls of {} take all that the service may have of hot.memory",
            self.service
        );
        Failure::NoRoom { reason }
    }
}

impl PoolShare {
    /// Counts so many bytes, whether there is room or not.
    pub fn resize(&mut self, bytes: usize) {
        if let Some(limit) = self.account.budget.0.get().filter(|_| bytes != self.bytes) {
            limit.bytes.resize(&self.account.service, self.bytes, bytes);
            limit.metrics.hot_bytes.inc_by(bytes as i64 - self.bytes as i64);
            self.bytes = bytes;
        }
    }

    /// Counts so many bytes, if there is room.
    pub fn try_resize(&mut self, bytes: usize) -> Result<(), Failure> {
        let account = &self.account;
        let is_alone = account.instances.load(Relaxed) == 1;
        if bytes > self.bytes && !is_alone && !account.has_room(bytes - self.bytes) {
            return Err(account.no_room());
        }
        self.resize(bytes);
        Ok(())
    }
}

impl Drop for PoolShare {
    fn drop(&mut self) {
        self.resize(0);
        self.account.instances.fetch_sub(1, Relaxed);
        self.account.freed.notify_one();
    }
}
