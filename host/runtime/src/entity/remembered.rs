//! Answers of methods that depend on nothing but their request and the entity's state
//! (`(stead.cacheable)`). The host gives them again, without the guest, until the entity changes.
//!
//! There are two generations of answers, as in a copying collector. Once the younger one is full it
//! becomes the older one, and what was in that is forgotten. An answer that is used moves to the younger.

use std::collections::HashMap;
use std::hash::BuildHasher as _;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use foldhash::quality::RandomState;
use parking_lot::Mutex;

use crate::limits;
use crate::request::{Consistency, Request, SentBy};
use stead_common::{Address, Fence, Status};
use stead_journal::{ChangeWatch, ChangeWatchers, Journal, OwnedShards};
use stead_registry::Method;

const PARTS: usize = 64;

pub(crate) struct RememberedAnswers {
    owned_shards: OwnedShards,
    changes: ChangeWatchers,
    /// Need not withstand attacks: a collision only replaces an answer, and a part has some hundred at most.
    hasher: RandomState,
    /// Divided by the hash of the request, so that few wait for the same lock.
    parts: [Mutex<AnswerGenerations>; PARTS],
}

#[derive(Default)]
struct AnswerGenerations {
    young: HashMap<u64, Arc<RememberedAnswer>, RandomState>,
    young_bytes: usize,
    old: HashMap<u64, Arc<RememberedAnswer>, RandomState>,
}

/// The reply of a cacheable method to one request.
pub struct RememberedAnswer {
    method: Arc<str>,
    payload: Bytes,
    /// In protobuf's binary encoding.
    pub reply: Bytes,
    json: OnceLock<Bytes>,
    /// What must not have changed since.
    seen: SeenState,
}

/// The state that an answer is made from.
pub(super) struct SeenState {
    changes: ChangeWatch,
    count: u64,
    fence: Fence,
    revision: u64,
}

impl RememberedAnswers {
    pub(super) fn new(journal: &Journal) -> Self {
        let (owned_shards, changes) =
            (journal.owned_shards().clone(), journal.change_watchers().clone());
        let parts = std::array::from_fn(|_| Mutex::default());
        Self { owned_shards, changes, hasher: RandomState::default(), parts }
    }

    /// Whether the answer to a request may come from here, and go here.
    pub(super) fn concerns(request: &Request) -> bool {
        request.method.is_cacheable
            && request.idempotency_key.is_none()
            && request.live.is_none()
            && request.consistency == Consistency::Leased
            && matches!(request.sent_by, SentBy::Client | SentBy::Function)
    }

    /// The answer, if it holds. `revision` is the generation of the live modules.
    pub(crate) fn find(
        &self,
        method: &Method,
        payload: &[u8],
        revision: u64,
    ) -> Option<Arc<RememberedAnswer>> {
        let method = &method.path;
        let hash = self.hash(method, payload);
        let mut part = self.parts[hash as usize % PARTS].lock();
        let answer = match part.young.get(&hash) {
            Some(answer) => answer.clone(),
            None => {
                let answer = part.old.remove(&hash)?;
                part.insert(hash, answer.clone());
                answer
            }
        };
        drop(part);
        let is_same = answer.method == *method && answer.payload == payload;
        (is_same && self.holds(&answer.seen, revision)).then_some(answer)
    }

    /// Drops the answers of an entity, which no longer hold anyway.
    pub(super) fn forget(&self, address: &Address) {
        let stays =
            |_: &u64, answer: &mut Arc<RememberedAnswer>| answer.seen.changes.address() != address;
        for part in &self.parts {
            let mut part = part.lock();
            part.young.retain(stays);
            part.old.retain(stays);
        }
    }

    fn hash(&self, method: &str, payload: &[u8]) -> u64 {
        self.hasher.hash_one((method, payload))
    }

    /// Call it before the method runs. None if the node does not serve the entity.
    pub(super) fn look(&self, address: &Address, revision: u64) -> Option<SeenState> {
        let shard = self.owned_shards.shard_of(address);
        let fence = Fence { shard, epoch: self.owned_shards.served(shard)? };
        let changes = self.changes.watch(address.clone());
        Some(SeenState { count: changes.count(), changes, fence, revision })
    }

    pub(super) fn remember(&self, method: &Method, payload: &[u8], seen: SeenState, reply: &Bytes) {
        let method = method.path.clone();
        if payload.len() + reply.len() > limits::REMEMBERED_ANSWER_BYTES_MAX
            || !self.holds(&seen, seen.revision)
        {
            return;
        }
        let hash = self.hash(&method, payload);
        // A clone would keep the whole buffer of the connection.
        let payload = Bytes::copy_from_slice(payload);
        let (reply, json) = (reply.clone(), OnceLock::new());
        let answer = RememberedAnswer { method, payload, reply, json, seen };
        self.parts[hash as usize % PARTS].lock().insert(hash, Arc::new(answer));
    }

    /// Whether an answer that was made from this state is still the right one.
    fn holds(&self, seen: &SeenState, revision: u64) -> bool {
        seen.changes.count() == seen.count
            && seen.revision == revision
            && self.owned_shards.served(seen.fence.shard) == Some(seen.fence.epoch)
            && self.owned_shards.lease_holds()
    }
}

impl AnswerGenerations {
    fn insert(&mut self, hash: u64, answer: Arc<RememberedAnswer>) {
        if self.young_bytes + answer.bytes() > limits::REMEMBERED_BYTES_MAX / PARTS / 2 {
            self.old = std::mem::take(&mut self.young);
            self.young_bytes = 0;
        }
        self.young_bytes += answer.bytes();
        if let Some(replaced) = self.young.insert(hash, answer) {
            self.young_bytes -= replaced.bytes();
        }
    }
}

impl RememberedAnswer {
    /// The reply as JSON. The result of `convert` is kept, unless it is unusually large.
    pub fn json(
        &self,
        convert: impl FnOnce(Bytes) -> Result<Vec<u8>, Status>,
    ) -> Result<Bytes, Status> {
        if let Some(json) = self.json.get() {
            return Ok(json.clone());
        }
        let json = convert(self.reply.clone())?;
        Ok(match json.len() <= self.json_bytes_max() {
            true => self.json.get_or_init(|| json.into_boxed_slice().into()).clone(),
            false => json.into(),
        })
    }

    fn json_bytes_max(&self) -> usize {
        limits::REMEMBERED_JSON_FACTOR * self.reply.len().max(limits::REMEMBERED_REPLY_BYTES_MIN)
    }

    fn bytes(&self) -> usize {
        let messages = self.payload.len() + self.reply.len() + self.json_bytes_max();
        limits::REMEMBERED_ANSWER_OVERHEAD + messages
    }
}
