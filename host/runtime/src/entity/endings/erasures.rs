//! Tells whether work is older than the erasure of the entity that it calls.
//!
//! Receipts cannot tell: they expire, a restored backup lacks them, and a call without a key has none. So work carries
//! the time of its origin, which is compared with the erasure log.
//!
//! A node keeps the end of the log in memory, back to the oldest work that it has seen. Only the owner of a shard erases
//! its entities, so the node reads the log again only under a new fence. If that end would be too long, the node asks
//! [`ErasedIds`] instead.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use parking_lot::RwLock;
use sha2::{Digest as _, Sha256};

use crate::entity::endings::erased_ids::ErasedIds;
use crate::limits::{
    ERASURES_LOADED_MAX, ERASURES_NOTED_MAX, ERASURES_REREAD_FOR, IDEMPOTENCY_KEPT, LIST_PAGE_MAX,
};
use stead_common::{Address, Fence, Seq, clock};
use stead_journal::{Erasure, Journal, StoreError, TaskKind};
use stead_registry::kind::ending::{self, Reason, TaskDetail};

/// Who has erased the entity for which an action runs, since the action got its data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CauseErasedBy {
    Nobody,
    /// The action's effects follow from the erasure.
    SameRequest,
    Other,
    /// The entity was erased at about that time, and clocks may differ.
    Unsure,
}

/// What this node has in memory of the erasure log.
#[derive(Default)]
pub(crate) struct KnownErasures {
    known: RwLock<Option<LogEnd>>,
    /// The log is not loaded for work before this time. The lock keeps a reading from replacing an entry that was noted
    /// meanwhile.
    horizon_ms: tokio::sync::Mutex<u64>,
    pub(crate) ids: Arc<ErasedIds>,
}

/// The entries of the log from a time on.
#[derive(Default)]
struct LogEnd {
    since_ms: u64,
    /// The node held these before it read the log.
    fences: HashSet<Fence>,
    salts: BTreeSet<[u8; 16]>,
    /// The time of the last entry with each hash.
    logged_ms: HashMap<[u8; 32], u64>,
    newest_ms: u64,
    /// The entries that this node has added since the reading.
    noted: usize,
}

impl KnownErasures {
    /// Whether it is certain, without the store, that the entity was not erased after `origin_ms`.
    pub(crate) fn rules_out(
        &self,
        address: &Address,
        fence: Option<Fence>,
        origin_ms: u64,
    ) -> bool {
        self.known.read().as_ref().is_some_and(|end| {
            end.covers(fence, origin_ms) && end.logged_after(address, origin_ms).is_none()
        })
    }

    /// The time of the entity's erasure, if that is after `origin_ms`. Without the fence of the entity's shard, it may
    /// miss what other nodes have erased while this one ran.
    pub(crate) async fn erased_after(
        &self,
        journal: &Journal,
        address: &Address,
        fence: Option<Fence>,
        origin_ms: u64,
    ) -> Result<Option<u64>, StoreError> {
        if self.rules_out(address, fence, origin_ms) {
            return Ok(None);
        }
        let mut horizon_ms = self.horizon_ms.lock().await;
        let is_known = self.known.read().as_ref().is_some_and(|end| end.covers(fence, origin_ms));
        if !is_known && origin_ms >= *horizon_ms {
            // Twice as far back, so that ever older work causes few readings.
            let age_ms = clock::unix_ms().saturating_sub(origin_ms);
            let margin_ms = age_ms.max(ERASURES_REREAD_FOR.as_millis() as u64);
            match LogEnd::read(journal, origin_ms.saturating_sub(margin_ms)).await? {
                Some(end) => *self.known.write() = Some(end),
                None => *horizon_ms = origin_ms.saturating_add(margin_ms / 2),
            }
        }
        let from_memory = self.known.read().as_ref().and_then(|end| {
            end.covers(fence, origin_ms).then(|| end.logged_after(address, origin_ms))
        });
        drop(horizon_ms);
        let logged_ms = match from_memory {
            Some(logged_ms) => logged_ms,
            None => {
                let last = self.ids.last_erasure(journal, address, fence, origin_ms).await?;
                last.filter(|logged_ms| overtakes(*logged_ms, origin_ms))
            }
        };
        let Some(logged_ms) = logged_ms else { return Ok(None) };
        let erased_ms = time_of_erasure(journal, address, logged_ms).await?;
        Ok((origin_ms < erased_ms).then_some(erased_ms))
    }

    /// Takes an entry that this node has stored. The entity must not be loaded before this returns.
    pub(crate) async fn note(&self, entry: &Erasure) {
        self.ids.add(entry);
        let _changing = self.horizon_ms.lock().await;
        let mut known = self.known.write();
        known.take_if(|end| end.noted >= ERASURES_NOTED_MAX);
        if let Some(end) = known.as_mut() {
            end.add(entry);
            end.noted += 1;
        }
    }
}

impl LogEnd {
    /// None if it is too long.
    async fn read(journal: &Journal, since_ms: u64) -> Result<Option<Self>, StoreError> {
        let mut end = Self { since_ms, fences: held_fences(journal), ..Self::default() };
        let is_whole =
            visit_log(journal, since_ms, ERASURES_LOADED_MAX, |entry| end.add(entry)).await?;
        Ok(is_whole.then_some(end))
    }

    fn add(&mut self, entry: &Erasure) {
        self.salts.insert(entry.salt);
        self.logged_ms.insert(entry.hash, entry.at_ms);
        self.newest_ms = self.newest_ms.max(entry.at_ms);
    }

    fn covers(&self, fence: Option<Fence>, origin_ms: u64) -> bool {
        self.since_ms <= origin_ms && fence.is_none_or(|fence| self.fences.contains(&fence))
    }

    fn logged_after(&self, address: &Address, origin_ms: u64) -> Option<u64> {
        if self.newest_ms <= origin_ms {
            return None;
        }
        let times = self.salts.iter().filter_map(|salt| self.logged_ms.get(&hash(salt, address)));
        let logged_ms = *times.max()?;
        overtakes(logged_ms, origin_ms).then_some(logged_ms)
    }
}

fn overtakes(logged_ms: u64, origin_ms: u64) -> bool {
    // After the clock was set back, new work would look older than the entry.
    let is_ahead = logged_ms > clock::unix_ms();
    origin_ms < logged_ms && !is_ahead
}

pub(super) fn held_fences(journal: &Journal) -> HashSet<Fence> {
    let held = journal.owned_shards().held();
    held.into_iter().map(|(shard, epoch)| Fence { shard, epoch }).collect()
}

/// Visits the entries from a time on, the oldest first. Returns whether it has reached the end of the log.
pub(super) async fn visit_log(
    journal: &Journal,
    since_ms: u64,
    entries_max: usize,
    mut visit: impl FnMut(&Erasure),
) -> Result<bool, StoreError> {
    let mut after = Erasure { at_ms: since_ms, hash: [0; 32], salt: [0; 16], life: None };
    for _ in 0..entries_max / LIST_PAGE_MAX {
        let page = journal.erasures(Some(&after), LIST_PAGE_MAX).await?;
        for entry in &page {
            visit(entry);
            after = *entry;
        }
        if page.len() < LIST_PAGE_MAX {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Searches the log from `since_ms` on for the time of the entity's last entry.
pub(crate) async fn last_logged(
    journal: &Journal,
    address: &Address,
    since_ms: u64,
) -> Result<Option<u64>, StoreError> {
    let mut logged_ms = None;
    let compare = |entry: &Erasure| {
        if entry.hash == hash(&entry.salt, address) {
            logged_ms = Some(entry.at_ms);
        }
    };
    visit_log(journal, since_ms, usize::MAX, compare).await?;
    Ok(logged_ms)
}

/// Whether any node has erased the entity after `origin_ms`. It reads the log each time, so it is for rare cases.
pub(crate) async fn is_erased_after(
    journal: &Journal,
    address: &Address,
    origin_ms: u64,
) -> Result<bool, StoreError> {
    let last = last_logged(journal, address, origin_ms).await?;
    let Some(logged_ms) = last.filter(|logged_ms| overtakes(*logged_ms, origin_ms)) else {
        return Ok(false);
    };
    Ok(origin_ms < time_of_erasure(journal, address, logged_ms).await?)
}

/// Whether the entity's oldest event is the tombstone of an erasure, which stays for at least a day. It needs no clock.
pub(crate) async fn begins_with_erasure(
    journal: &Journal,
    address: &Address,
) -> Result<bool, StoreError> {
    let oldest = match journal.events(address, Seq(1), 1, 0).await {
        Err(StoreError::Corrupt { .. } | StoreError::Purged { .. }) => None,
        page => page?.events.pop(),
    };
    Ok(oldest.is_some_and(|oldest| ending::reason(&oldest.event) == Some(Reason::Erased)))
}

/// Asks the store for an erasure, by any node, that is unfinished or has ended after `since_ms`.
pub(crate) async fn eraser_since(
    journal: &Journal,
    address: &Address,
    since_ms: u64,
    request_id: &str,
) -> Result<CauseErasedBy, StoreError> {
    // An erasure is logged before its task ends, so this order misses none.
    let mut tasks = journal.tasks_of(address).await?;
    let is_unfinished = tasks.iter().any(|task| {
        task.key.kind == TaskKind::Erase && TaskDetail::of(&task.detail).erased_source.is_empty()
    });
    if !is_unfinished {
        let margin_ms = ERASURES_REREAD_FOR.as_millis() as u64;
        let last = last_logged(journal, address, since_ms.saturating_sub(margin_ms)).await?;
        let Some(logged_ms) = last else { return Ok(CauseErasedBy::Nobody) };
        if !overtakes(logged_ms, since_ms) {
            return Ok(CauseErasedBy::Unsure);
        }
        // The whole erasure may have happened since the first reading.
        tasks = journal.tasks_of(address).await?;
    }
    let is_same = !request_id.is_empty()
        && tasks.iter().any(|task| TaskDetail::of(&task.detail).request_id == request_id);
    Ok(if is_same { CauseErasedBy::SameRequest } else { CauseErasedBy::Other })
}

/// The log has the time at which an erasure ended. But in a backlog, the work behind the order to erase is for the id's
/// next life. So the time of that order counts, for as long as receipts stop the work that has run in between.
async fn time_of_erasure(
    journal: &Journal,
    address: &Address,
    logged_ms: u64,
) -> Result<u64, StoreError> {
    let tasks = journal.tasks_of(address).await?;
    let mut details = tasks.iter().map(|task| TaskDetail::of(&task.detail));
    let Some(last) = details.rfind(|detail| detail.ordered_ms > 0) else { return Ok(logged_ms) };
    let has_receipts = ending::later(last.deleted_ms, IDEMPOTENCY_KEPT) > clock::receipts_ms();
    let erased_ms = if has_receipts { last.ordered_ms } else { last.deleted_ms };
    // A restore repeats an erasure long after its entry.
    Ok(erased_ms.min(logged_ms))
}

/// What the log has in place of an address.
pub(crate) fn hash(salt: &[u8; 16], address: &Address) -> [u8; 32] {
    let parts: [&[u8]; 4] =
        [salt, address.journal.as_str().as_bytes(), &[0], address.id.as_str().as_bytes()];
    parts.into_iter().fold(Sha256::new(), Sha256::chain_update).finalize().into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use stead_common::telemetry::Metrics;
    use stead_common::{CallChain, Epoch, Shard};
    use stead_journal::memory::MemoryStore;
    use stead_journal::{EntityWrite, OwnedShards, TaskOutcome};

    #[tokio::test]
    async fn the_store_names_the_eraser_during_an_erasure_and_after_it() {
        let journal =
            Journal::start(MemoryStore::default(), OwnedShards::alone(), Metrics::default());
        let address = Address::new("j", "ada");
        let ask = async |since_ms: u64, request_id: &str| {
            eraser_since(&journal, &address, since_ms, request_id).await.unwrap()
        };
        assert_eq!(ask(500, "other").await, CauseErasedBy::Nobody);

        let shard = journal.owned_shards().shard_of(&address);
        let fence = Fence { shard, epoch: journal.owned_shards().epoch(shard).unwrap() };
        let mut write = EntityWrite::new(address.clone(), fence, Seq::ZERO, 1_000);
        ending::complete_erasure(&mut write);
        ending::name_eraser(&mut write, "eraser", &CallChain::default());
        ending::date_erasure(&mut write, 100);
        journal.append(write).wait().await.unwrap();
        assert_eq!(ask(500, "other").await, CauseErasedBy::Other);
        assert_eq!(ask(500, "eraser").await, CauseErasedBy::SameRequest);

        let salt = [1; 16];
        let entry = Erasure { at_ms: 2_000, hash: hash(&salt, &address), salt, life: None };
        journal.add_erasure(&entry).await.unwrap();
        let tasks = journal.tasks_of(&address).await.unwrap();
        let task = tasks.into_iter().find(|task| task.key.kind == TaskKind::Erase).unwrap();
        journal.end_tasks(&[TaskOutcome { task, again: None }]).await.unwrap();
        assert_eq!(ask(500, "other").await, CauseErasedBy::Other);
        assert_eq!(ask(500, "eraser").await, CauseErasedBy::SameRequest);
        assert_eq!(ask(2_500, "other").await, CauseErasedBy::Unsure);
        assert_eq!(ask(60_000, "other").await, CauseErasedBy::Nobody);
    }

    #[tokio::test]
    async fn the_log_is_read_again_for_older_work_and_under_a_new_fence() {
        let journal =
            Journal::start(MemoryStore::default(), OwnedShards::alone(), Metrics::default());
        let known = KnownErasures::default();
        let erase = async |id: &str, at_ms: u64| {
            let hash = hash(&[1; 16], &Address::new("j", id));
            journal.add_erasure(&Erasure { at_ms, hash, salt: [1; 16], life: None }).await.unwrap();
        };
        let ask = async |id: &str, fence: Option<Fence>, origin_ms: u64| {
            known.erased_after(&journal, &Address::new("j", id), fence, origin_ms).await.unwrap()
        };
        let now_ms = clock::unix_ms();
        erase("old", 1_000).await;
        erase("ahead", now_ms + 3_600_000).await;
        assert_eq!(ask("ahead", None, now_ms).await, None);
        assert_eq!(ask("old", None, 999).await, Some(1_000));
        assert_eq!(ask("old", None, 1_000).await, None);

        erase("elsewhere", 2_000).await;
        let gained = Fence { shard: Shard(0), epoch: Epoch(77) };
        assert_eq!(ask("elsewhere", Some(gained), 999).await, Some(2_000));
    }

    #[tokio::test]
    async fn a_long_log_is_searched_and_not_loaded() {
        let journal =
            Journal::start(MemoryStore::default(), OwnedShards::alone(), Metrics::default());
        for at_ms in 0..=ERASURES_LOADED_MAX as u64 {
            let hash = hash(&[1; 16], &Address::new("j", at_ms.to_string().as_str()));
            journal.add_erasure(&Erasure { at_ms, hash, salt: [1; 16], life: None }).await.unwrap();
        }
        let known = KnownErasures::default();
        for (id, expected) in [("7", Some(7)), ("5", None), ("never", None)] {
            let erased = known.erased_after(&journal, &Address::new("j", id), None, 5).await;
            assert_eq!(erased.unwrap(), expected);
        }
        assert!(known.known.read().is_none());
    }
}
