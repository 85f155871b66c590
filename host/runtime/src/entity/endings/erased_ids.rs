//! Tells whether an id was ever erased, and warns when stored work fills such an id again.
//!
//! The erasure log has no index by id, and grows for ever. So a Bloom filter of a fixed size rules out nearly all ids,
//! and the log is searched for the others. One task searches for all writes that wait, and each method is reported once
//! for an erasure.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::{Mutex, RwLock};

use crate::entity::endings::erasures::{hash, held_fences, last_logged, visit_log};
use crate::limits::{ERASED_IDS_BYTES, ERASURES_REREAD_FOR, REFILLED_IDS_MAX, REUSE_CHECKS_MAX};
use crate::request::Request;
use stead_common::log::OPERATOR;
use stead_common::{Address, Fence, clock};
use stead_journal::{Erasure, Journal, StoreError};

#[derive(Default)]
pub(crate) struct ErasedIds {
    filter: RwLock<ErasureFilter>,
    /// When the last reading began. It is locked during a reading.
    read_ms: tokio::sync::Mutex<u64>,
    checks: Mutex<ReuseChecks>,
    /// The time of the last warning about each id that has not been erased again.
    refilled: Mutex<HashMap<Address, u64>>,
}

#[derive(Default)]
struct ReuseChecks {
    /// By entity and method.
    waiting: HashMap<(Address, Arc<str>), SuspectWrite>,
    is_searching: bool,
    /// The methods that need no further search, by the hash of the entity in the log.
    settled: HashMap<[u8; 32], HashSet<Arc<str>>>,
}

/// A write of stored work to an id that the filter does not rule out.
struct SuspectWrite {
    address: Address,
    /// Without its payload.
    request: Request,
    fence: Option<Fence>,
    filled_ms: u64,
}

#[derive(Default)]
struct ErasureFilter {
    /// The node held these before the last reading. None before the first one.
    fences: Option<HashSet<Fence>>,
    salts: BTreeSet<[u8; 16]>,
    /// Empty while there is no salt.
    bits: Vec<u8>,
}

impl ErasedIds {
    /// Warns if the id, which the request fills at `filled_ms`, was erased before. The command does not wait for that.
    pub(crate) fn check_reuse(
        self: &Arc<Self>,
        journal: &Journal,
        request: &Request,
        address: &Address,
        fence: Option<Fence>,
        filled_ms: u64,
    ) {
        if self.rules_out(address, fence) {
            return;
        }
        let method = &request.method.path;
        let is_covered = self.filter.read().covers(fence);
        if is_covered && self.unsettled_hashes(address, method).is_empty() {
            return;
        }
        let mut checks = self.checks.lock();
        if checks.waiting.len() >= REUSE_CHECKS_MAX {
            return warn_of_no_check(
                address,
                "too many writes wait for a search of the erasure log",
            );
        }
        checks.waiting.entry((address.clone(), method.clone())).or_insert_with(|| SuspectWrite {
            address: address.clone(),
            request: Request { payload: Bytes::new(), metadata: Vec::new(), ..request.clone() },
            fence,
            filled_ms,
        });
        if !std::mem::replace(&mut checks.is_searching, true) {
            stead_common::spawn(self.clone().check_waiting(journal.clone()));
        }
    }

    /// The host cannot know whether the work has data from before the erasure, so it only warns.
    pub(crate) fn warn_of_reuse(&self, request: &Request, address: &Address) {
        const WARNING: &str = "stored work fills an erased id again; if that is not meant, end the workflow, timer or \
            other work behind this call, and repeat `stead entity erase`";
        let method = &*request.method.path;
        // An operator needs every id, so the log must leave out none of these lines.
        tracing::warn!(target: OPERATOR, %address, method, request_id = &*request.request_id, "{}", WARNING);
        request.add_output(address.id.as_str(), Some(format!("{WARNING}\n")));
        let mut refilled = self.refilled.lock();
        if refilled.len() < REFILLED_IDS_MAX {
            refilled.insert(address.clone(), clock::unix_ms());
        }
    }

    pub(crate) fn refilled(&self) -> Vec<Address> {
        self.refilled.lock().keys().cloned().collect()
    }

    pub(crate) fn forget_refill(&self, address: &Address, erased_ms: u64) {
        let mut refilled = self.refilled.lock();
        if refilled.get(address).is_some_and(|warned_ms| *warned_ms < erased_ms) {
            refilled.remove(address);
        }
    }

    async fn check_waiting(self: Arc<Self>, journal: Journal) {
        while let Some(writes) = self.take_waiting() {
            if let Err(error) = self.search(&journal, &writes).await {
                self.checks.lock().settled.clear();
                for write in &writes {
                    warn_of_no_check(&write.address, &error.to_string());
                }
            }
        }
    }

    fn take_waiting(&self) -> Option<Vec<SuspectWrite>> {
        let mut checks = self.checks.lock();
        if checks.settled.len() >= REUSE_CHECKS_MAX {
            checks.settled.clear();
        }
        let waiting = std::mem::take(&mut checks.waiting);
        checks.is_searching = !waiting.is_empty();
        checks.is_searching.then(|| waiting.into_values().collect())
    }

    async fn search(&self, journal: &Journal, writes: &[SuspectWrite]) -> Result<(), StoreError> {
        let fences: HashSet<Option<Fence>> = writes.iter().map(|write| write.fence).collect();
        for fence in fences {
            self.catch_up(journal, fence).await?;
        }
        let mut wanted: HashMap<[u8; 32], Vec<&SuspectWrite>> = HashMap::new();
        for write in writes {
            let method = &write.request.method.path;
            for hash in self.unsettled_hashes(&write.address, method) {
                // Before the search, so that an erasure during the search undoes it.
                self.checks.lock().settled.entry(hash).or_default().insert(method.clone());
                wanted.entry(hash).or_default().push(write);
            }
        }
        if wanted.is_empty() {
            return Ok(());
        }
        let mut last_ms = HashMap::new();
        let compare = |entry: &Erasure| {
            if wanted.contains_key(&entry.hash) {
                last_ms.insert(entry.hash, entry.at_ms);
            }
        };
        visit_log(journal, 0, usize::MAX, compare).await?;
        for (hash, logged_ms) in last_ms {
            for write in &wanted[&hash] {
                let is_erased_since = write.filled_ms < logged_ms && logged_ms <= clock::unix_ms();
                if is_erased_since {
                    self.checks.lock().settled.remove(&hash);
                } else {
                    self.warn_of_reuse(&write.request, &write.address);
                }
            }
        }
        Ok(())
    }

    /// The hashes under which the log may have the entity, unless they were searched for this method.
    fn unsettled_hashes(&self, address: &Address, method: &str) -> Vec<[u8; 32]> {
        let mut hashes = self.filter.read().hashes_of(address);
        let checks = self.checks.lock();
        hashes.retain(|hash| {
            checks.settled.get(hash).is_none_or(|methods| !methods.contains(method))
        });
        hashes
    }

    /// The time of the entity's last entry in the log, from `since_ms` on.
    pub(super) async fn last_erasure(
        &self,
        journal: &Journal,
        address: &Address,
        fence: Option<Fence>,
        since_ms: u64,
    ) -> Result<Option<u64>, StoreError> {
        self.catch_up(journal, fence).await?;
        if self.rules_out(address, None) {
            return Ok(None);
        }
        last_logged(journal, address, since_ms).await
    }

    pub(super) fn add(&self, entry: &Erasure) {
        self.checks.lock().settled.remove(&entry.hash);
        let mut filter = self.filter.write();
        if filter.bits.is_empty() {
            filter.bits = vec![0; ERASED_IDS_BYTES];
        }
        filter.salts.insert(entry.salt);
        for bit in bits_of(entry.hash) {
            filter.bits[bit / 8] |= 1 << (bit % 8);
        }
    }

    fn rules_out(&self, address: &Address, fence: Option<Fence>) -> bool {
        let filter = self.filter.read();
        filter.covers(fence) && filter.hashes_of(address).is_empty()
    }

    async fn catch_up(&self, journal: &Journal, fence: Option<Fence>) -> Result<(), StoreError> {
        let mut read_ms = self.read_ms.lock().await;
        if self.filter.read().covers(fence) {
            return Ok(());
        }
        let fences = held_fences(journal);
        let now_ms = clock::unix_ms();
        let since_ms = now_ms.min(*read_ms).saturating_sub(ERASURES_REREAD_FOR.as_millis() as u64);
        visit_log(journal, since_ms, usize::MAX, |entry| self.add(entry)).await?;
        self.filter.write().fences = Some(fences);
        *read_ms = now_ms;
        Ok(())
    }
}

impl ErasureFilter {
    /// The hashes under which the log may have the entity.
    fn hashes_of(&self, address: &Address) -> Vec<[u8; 32]> {
        let is_set = |bit: usize| self.bits[bit / 8] & (1 << (bit % 8)) != 0;
        let hashes = self.salts.iter().map(|salt| hash(salt, address));
        hashes.filter(|hash| bits_of(*hash).all(is_set)).collect()
    }

    fn covers(&self, fence: Option<Fence>) -> bool {
        let Some(fences) = &self.fences else { return false };
        fence.is_none_or(|fence| fences.contains(&fence))
    }
}

fn warn_of_no_check(address: &Address, reason: &str) {
    tracing::warn!(%address, reason, "cannot tell whether stored work fills an erased id again");
}

fn bits_of(hash: [u8; 32]) -> impl Iterator<Item = usize> {
    (0..hash.len()).step_by(4).map(move |at| {
        let word = u32::from_le_bytes([hash[at], hash[at + 1], hash[at + 2], hash[at + 3]]);
        word as usize % (ERASED_IDS_BYTES * 8)
    })
}
