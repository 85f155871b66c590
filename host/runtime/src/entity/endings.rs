//! What the entities of a node share with the task that expires, purges, trims and erases them.

pub(crate) mod erased_ids;
pub(crate) mod erasures;
pub(crate) mod expiry;
pub(crate) mod forks;
mod pace;

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc, watch};

use crate::entity::endings::erasures::KnownErasures;
use crate::entity::endings::pace::RetentionPace;
use crate::limits::{
    CLOCK_STEP_MAX, ENTITIES_NAMED_MAX, ERASURE_LOOKS_EVERY, ERASURE_WAIT_MAX, ERASURES_QUEUED_MAX,
};
use stead_common::{Address, EntityId, Status, clock, wait_until};
use stead_journal::{Journal, TaskKind};

pub use forks::all_forks;

pub struct Endings {
    /// For types that do not say it.
    pub purge_after: Duration,
    pub(crate) clearance: watch::Sender<Clearance>,
    /// The clock was moved.
    pub(crate) look: Notify,
    erasures: mpsc::Sender<Address>,
    begun: Mutex<Option<mpsc::Receiver<Address>>>,
    pub(crate) log: KnownErasures,
    pub(crate) pace: RetentionPace,
    claimed: Mutex<HashSet<Address>>,
    released: Notify,
}

/// Whether events may be removed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Clearance {
    /// The forks that earlier releases have made are not known yet.
    #[default]
    Pending,
    Given,
}

/// The right to decide which of an entity's events are still needed. Restores, purges, trims and erasures take it.
pub(crate) struct HistoryClaim {
    endings: Arc<Endings>,
    address: Address,
}

impl Endings {
    pub(super) fn new(purge_after: Duration) -> Arc<Self> {
        let (erasures, begun) = mpsc::channel(ERASURES_QUEUED_MAX);
        Arc::new(Self {
            purge_after,
            clearance: watch::Sender::default(),
            look: Notify::new(),
            erasures,
            begun: Mutex::new(Some(begun)),
            log: KnownErasures::default(),
            pace: RetentionPace::default(),
            claimed: Mutex::default(),
            released: Notify::new(),
        })
    }

    /// The entities whose erasures commands begin. Only the first caller gets them.
    pub(crate) fn take_erasures(&self) -> Option<mpsc::Receiver<Address>> {
        self.begun.lock().take()
    }

    pub(crate) fn erasure_begun(&self, address: &Address) {
        // Otherwise its task is found in the store.
        let _ = self.erasures.try_send(address.clone());
    }

    pub(crate) fn try_claim(self: &Arc<Self>, address: &Address) -> Option<HistoryClaim> {
        let is_free = self.claimed.lock().insert(address.clone());
        is_free.then(|| HistoryClaim { endings: self.clone(), address: address.clone() })
    }

    pub(crate) async fn claim(self: &Arc<Self>, address: &Address) -> HistoryClaim {
        loop {
            if let Some(claim) = self.try_claim(address) {
                return claim;
            }
            wait_until(&self.released, || !self.claimed.lock().contains(address)).await;
        }
    }

    /// Returns the reason for which this node delays all expiries and purges: a pause or an unconfirmed clock.
    pub fn hindrance(&self, journal: &Journal) -> Option<String> {
        if journal.pause().is_on() {
            return Some("nothing expires and nothing is purged while the store is paused".into());
        }
        let behind_ms = clock::unix_ms().saturating_sub(clock::confirmed_ms());
        let behind = Duration::from_millis(behind_ms);
        (behind > CLOCK_STEP_MAX).then(|| {
            format!(
                "expiries and purges are delayed until --clock-patience is over, because an outage or a jump of {} s may \
                 be a wrong clock",
                behind.as_secs()
            )
        })
    }

    /// Fails unless entities can be erased now.
    pub async fn check_erasable(&self) -> Result<(), Status> {
        let mut clearance = self.clearance.subscribe();
        let given = clearance.wait_for(|clearance| *clearance == Clearance::Given);
        match tokio::time::timeout(ERASURE_WAIT_MAX, given).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) | Err(_) => Err(Status::unavailable(
                "the host is still looking for forks that an earlier release has made; nothing was changed, and a retry \
                 is safe",
            )),
        }
    }
}

impl Drop for HistoryClaim {
    fn drop(&mut self) {
        self.endings.claimed.lock().remove(&self.address);
        self.endings.released.notify_waiters();
    }
}

/// Returns once no erasure of the entity is unfinished. Until then nothing may write to it, or that would be erased too.
pub(super) async fn erased(journal: &Journal, address: &Address) -> Result<(), Status> {
    let until = clock::now() + ERASURE_WAIT_MAX;
    loop {
        let tasks = journal.tasks_of(address).await;
        if tasks.is_ok_and(|tasks| tasks.iter().all(|it| it.key.kind != TaskKind::Erase)) {
            return Ok(());
        }
        if clock::now() >= until {
            return Err(Status::unavailable(format!(
                "{address} is still being erased, which goes on by itself; try again later"
            )));
        }
        tokio::time::sleep(ERASURE_LOOKS_EVERY).await;
    }
}

/// The refusal of an erasure that would leave these forks.
pub fn has_forks(address: &Address, forks: &[EntityId]) -> Status {
    let names: Vec<_> =
        forks.iter().take(ENTITIES_NAMED_MAX).map(|id| format!("{:?}", id.as_str())).collect();
    let more = if forks.len() > ENTITIES_NAMED_MAX { " and more" } else { "" };
    Status::failed_precondition(format!(
        "{address} has forks, which have its data too: {}{more}; erase them first, or all together with \
         `stead entity erase --with-forks`. Nothing was changed",
        names.join(", ")
    ))
}
