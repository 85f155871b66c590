//! A document in the function's memory: loads the stored updates, adds one, and compacts them.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::error::Error;

use stead_sdk::{Code, Rejection};
use yrs::updates::decoder::Decode;
use yrs::{
    ClientID, Doc, OffsetKind, Options, ReadTxn, StateVector, Transact, Transaction,
    TransactionMut, Update, WriteTxn,
};

use crate::DOCUMENT_BYTES_MAX;
use crate::updates::{self, Key, Updates};
use crate::verbatim::Verbatim;

/// About the host's memory for a stored update, beside its bytes.
const UPDATE_OVERHEAD_BYTES: usize = 200;
/// Updates that take less than this are not worth a snapshot.
const UNCOMPACTED_BYTES_MIN: usize = 16 * 1024;
/// All nodes find a compaction due at the same moment. Only one update in so many starts it, so they rarely all
/// write a snapshot.
const COMPACTS_ONE_IN: u8 = 16;
const CACHED_DOCUMENTS_MAX: usize = 32;

thread_local! {
    /// The documents that this instance used last, newest first. Keys are hashes of updates, so a document here is a
    /// valid start for any entity that has all of its keys. That excludes the changes of rejected commands.
    static CACHE: RefCell<VecDeque<Loaded>> = RefCell::default();
}

pub struct Loaded {
    doc: Doc,
    verbatim: Verbatim,
    /// The updates in `doc`, with their sizes in bytes.
    applied: BTreeMap<Key, usize>,
}

pub fn read<R>(
    stored: &impl Updates,
    read: impl FnOnce(&Transaction<'_>) -> R,
) -> Result<R, Rejection> {
    let loaded = Loaded::cached(stored)?;
    let result = read(&loaded.doc.transact());
    loaded.keep();
    Ok(result)
}

pub fn apply(stored: &mut impl Updates, bytes: &[u8]) -> Result<bool, Rejection> {
    if bytes.is_empty() {
        return Ok(false);
    }
    let mut loaded = Loaded::cached(stored)?;
    let update = decode(bytes, &mut loaded.verbatim).map_err(malformed)?;
    let insertions = update.insertions(true);
    let mut txn = loaded.doc.transact_mut();
    let was_waiting = txn.has_missing_updates();
    txn.apply_update(update).map_err(malformed)?;
    // yrs checks an update only once it has the earlier ones, so a faulty one could be stored unnoticed.
    if txn.has_missing_updates() && !was_waiting {
        let sentence = "the update builds on one that this node lacks; send the whole document";
        return Err(Rejection::new(Code::Aborted, sentence));
    }
    let state = txn.state_vector();
    let has_gap = insertions
        .iter()
        .any(|(client, ranges)| ranges.iter().any(|range| range.end > state.get(client)));
    let grows = has_gap || !txn.insert_set().is_empty();
    // An editor that connects again sends all that it has. yrs can encode the new part only if there is no gap.
    let news = match was_waiting || has_gap {
        true => Some(bytes.to_vec()),
        false => changes(&txn).map(|news| loaded.verbatim.for_editors(news)),
    };
    drop(txn);
    if let Some(news) = &news {
        loaded.store(stored, news, grows)?;
    }
    loaded.keep();
    Ok(news.is_some())
}

pub fn edit<R>(
    stored: &mut impl Updates,
    random: u64,
    edit: impl FnOnce(&mut TransactionMut<'_>) -> R,
) -> Result<R, Rejection> {
    // The id of a client is a number of JavaScript, which has 53 bits.
    let mut loaded = Loaded::new(random % (1 << 53)).load(stored, stored.keys())?;
    let mut txn = loaded.doc.transact_mut();
    let result = edit(&mut txn);
    let (news, grows) = (changes(&txn), !txn.insert_set().is_empty());
    drop(txn);
    if let Some(news) = news {
        loaded.store(stored, &news, grows)?;
    }
    Ok(result)
}

impl Loaded {
    fn new(client: u64) -> Self {
        let options = Options {
            offset_kind: OffsetKind::Utf16,
            // Loading must not change the document.
            cleanup_formatting: false,
            ..Options::with_guid_and_client_id("".into(), ClientID::new(client))
        };
        Self {
            doc: Doc::with_options(options),
            verbatim: Verbatim::default(),
            applied: BTreeMap::new(),
        }
    }

    pub fn cached(stored: &impl Updates) -> Result<Self, Rejection> {
        let keys = stored.keys();
        let fits = |it: &Self| it.applied.keys().all(|key| keys.binary_search(key).is_ok());
        let found = CACHE.with_borrow_mut(|cache| cache.remove(cache.iter().position(fits)?));
        found.unwrap_or_else(|| Self::new(0)).load(stored, keys)
    }

    fn load(mut self, stored: &impl Updates, mut keys: Vec<Key>) -> Result<Self, Rejection> {
        keys.retain(|key| !self.applied.contains_key(key));
        for key in keys {
            let bytes = stored.get(&key);
            let update = decode(&bytes, &mut self.verbatim).map_err(damaged)?;
            self.doc.transact_mut().apply_update(update).map_err(damaged)?;
            self.applied.insert(key, bytes.len());
        }
        // If waiting updates build on each other, yrs can miss the arrival of the one that they wait for.
        let mut txn = self.doc.transact_mut();
        if let Some(waiting) = txn.prune_pending() {
            txn.apply_update(waiting).map_err(damaged)?;
        }
        drop(txn);
        Ok(self)
    }

    fn keep(self) {
        // An empty document would fit every entity, and hide better ones.
        if self.applied.is_empty() {
            return;
        }
        CACHE.with_borrow_mut(|cache| {
            cache.truncate(CACHED_DOCUMENTS_MAX - 1);
            let mut bytes = self.bytes();
            cache.retain(|other| {
                bytes += other.bytes();
                bytes <= DOCUMENT_BYTES_MAX
            });
            cache.push_front(self);
        });
    }

    /// Stores an update that `doc` has already.
    fn store(
        &mut self,
        stored: &mut impl Updates,
        update: &[u8],
        grows: bool,
    ) -> Result<(), Rejection> {
        let last = self.applied.keys().next_back().map_or(0, |key| updates::rank(key));
        let key = updates::key(last.saturating_add(1), update);
        self.applied.insert(key.clone(), update.len());
        let bytes = self.bytes();
        if grows && bytes > DOCUMENT_BYTES_MAX && self.snapshot().len() > DOCUMENT_BYTES_MAX {
            let sentence = format!(
                "the document would exceed its limit of {DOCUMENT_BYTES_MAX} bytes; delete some of it first"
            );
            return Err(Rejection::new(Code::ResourceExhausted, sentence));
        }
        // Every node and editor gets the snapshot, so a larger document is compacted more rarely.
        let memory = bytes + self.applied.len() * UPDATE_OVERHEAD_BYTES;
        let largest = self.applied.values().copied().max().unwrap_or_default();
        let is_due = memory - largest > UNCOMPACTED_BYTES_MIN.max(largest / 2);
        let is_chosen = key.last().is_some_and(|hash| hash.is_multiple_of(COMPACTS_ONE_IN));
        if (is_due && is_chosen) || memory > 2 * DOCUMENT_BYTES_MAX {
            return self.compact(stored);
        }
        // yrs can write some hostile content in a form that it cannot read.
        decode(update, &mut self.verbatim).map_err(malformed)?;
        stored.insert(&key, update);
        Ok(())
    }

    /// Replaces the stored updates by one, which lacks deleted content.
    pub fn compact(&mut self, stored: &mut impl Updates) -> Result<(), Rejection> {
        let snapshot = self.snapshot();
        self.verbatim = Verbatim::default();
        decode(&snapshot, &mut self.verbatim).map_err(malformed)?;
        let key = updates::key(0, &snapshot);
        stored.clear();
        stored.insert(&key, &snapshot);
        self.applied = BTreeMap::from([(key, snapshot.len())]);
        Ok(())
    }

    fn snapshot(&self) -> Vec<u8> {
        let whole = self.doc.transact().encode_state_as_update_v1(&StateVector::default());
        self.verbatim.for_editors(whole)
    }

    fn bytes(&self) -> usize {
        self.applied.values().sum()
    }
}

fn decode(update: &[u8], verbatim: &mut Verbatim) -> Result<Update, impl Error + use<>> {
    Update::decode_v1(&verbatim.for_yrs(update))
}

fn changes(txn: &TransactionMut<'_>) -> Option<Vec<u8>> {
    let has_changed = !txn.insert_set().is_empty() || !txn.delete_set().is_empty();
    has_changed.then(|| txn.encode_update_v1())
}

fn malformed(error: impl Error) -> Rejection {
    Rejection::new(Code::InvalidArgument, format!("the update is not a Yjs update (v1): {error}"))
}

fn damaged(error: impl Error) -> Rejection {
    Rejection::new(Code::DataLoss, format!("a stored Yjs update cannot be applied: {error}"))
}
