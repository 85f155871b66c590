//! Tells whether an id was ever erased, and warns when stored work fills such an id again.
//!
//! The erasure log has no index by id, and grows for ever. So a Bloom filter of a fixed size rules out nearly all ids,
//! and the log is searched for the others.

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;

use parking_lot::RwLock;

use crate::entity::endings::erasures::{hash, held_fences, last_logged, visit_log};
use crate::limits::{ERASED_IDS_BYTES, ERASURES_REREAD_FOR};
use crate::request::Request;
use stead_common::log::OPERATOR;
use stead_common::{Address, Fence, clock};
use stead_journal::{Erasure, Journal, StoreError};

#[derive(Default)]
pub(crate) struct ErasedIds {
    filter: RwLock<ErasureFilter>,
    /// When the last reading began. It is locked during a reading.
    read_ms: tokio::sync::Mutex<u64>,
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
        let ids = self.clone();
        let journal = journal.clone();
        let request = request.clone();
        let address = address.clone();
        stead_common::spawn(async move {
            match ids.last_erasure(&journal, &address, fence, 0).await {
                Ok(Some(logged_ms)) if logged_ms <= filled_ms => warn_of_reuse(&request, &address),
                Ok(_) => {}
                Err(error) => {
                    tracing::warn!(%address, %error, "cannot tell whether stored work fills an erased id again");
                }
            }
        });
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
        let is_set = |bit: usize| filter.bits[bit / 8] & (1 << (bit % 8)) != 0;
        let may_have = filter.salts.iter().any(|salt| bits_of(hash(salt, address)).all(is_set));
        filter.covers(fence) && !may_have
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
    fn covers(&self, fence: Option<Fence>) -> bool {
        let Some(fences) = &self.fences else { return false };
        fence.is_none_or(|fence| fences.contains(&fence))
    }
}

/// The host cannot know whether the work has data from before the erasure, so it only warns.
pub(crate) fn warn_of_reuse(request: &Request, address: &Address) {
    const WARNING: &str = "stored work fills an erased id again; if that is not meant, end the workflow, timer or \
        other work behind this call, and repeat `stead entity erase`";
    let method = &*request.method.path;
    // An operator needs every id, so the log must leave out none of these lines.
    tracing::warn!(target: OPERATOR, %address, method, request_id = &*request.request_id, "{}", WARNING);
    request.add_output(address.id.as_str(), Some(format!("{WARNING}\n")));
}

fn bits_of(hash: [u8; 32]) -> impl Iterator<Item = usize> {
    (0..hash.len()).step_by(4).map(move |at| {
        let word = u32::from_le_bytes([hash[at], hash[at + 1], hash[at + 2], hash[at + 3]]);
        word as usize % (ERASED_IDS_BYTES * 8)
    })
}
