//! Write tokens, by which a caller has a query wait for its commands.
//!
//! A token has no position. It is made once a write is durable, so the write lies before the end that its feed has
//! when a node first sees the token, and `view/freshness.rs` waits for that end. So a commit need not report
//! offsets, a receipt need not keep them, and no token can name a position that never comes.

use std::fmt;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_64;

use crate::limits;
use stead_common::{Address, JournalName, Shard, Status};

/// The header of requests and responses.
pub const WRITE_TOKEN: &str = "stead-write-token";
const ALL: &str = "all";

/// Written as `SCOPE.NONCE`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct WriteToken {
    /// None stands for the writes of all entities.
    pub entity: Option<WrittenEntity>,
    /// Nodes remember the tokens that a view has reached. Nobody can guess this, and have it remembered too early.
    nonce: u64,
}

/// Hashes, because ids are long, and a caller need not learn those of the entities behind a forward.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct WrittenEntity {
    pub shard: Shard,
    journal: u32,
    id: u32,
}

impl WrittenEntity {
    pub fn is_in(&self, journal: &JournalName) -> bool {
        self.journal == hash(journal.as_str())
    }

    pub fn is_at(&self, address: &Address) -> bool {
        self.is_in(&address.journal) && self.id == hash(address.id.as_str())
    }
}

fn hash(text: &str) -> u32 {
    xxh3_64(text.as_bytes()) as u32
}

impl WriteToken {
    /// For the durable writes of an entity so far.
    pub fn of(address: &Address, shard: Shard) -> Self {
        let (journal, id) = (hash(address.journal.as_str()), hash(address.id.as_str()));
        Self::new(Some(WrittenEntity { shard, journal, id }))
    }

    /// For the durable writes of all entities so far.
    pub fn of_all() -> Self {
        Self::new(None)
    }

    fn new(entity: Option<WrittenEntity>) -> Self {
        static KEY: LazyLock<RandomState> = LazyLock::new(RandomState::new);
        static COUNT: AtomicU64 = AtomicU64::new(0);
        Self { entity, nonce: KEY.hash_one(COUNT.fetch_add(1, Ordering::Relaxed)) }
    }

    fn parse(text: &str) -> Option<Self> {
        if text == ALL {
            return Some(Self::new(None));
        }
        let (scope, nonce) = text.split_once('.')?;
        let nonce = u64::from_be_bytes(from_hex(nonce)?);
        if scope == ALL {
            return Some(Self { entity: None, nonce });
        }
        let part = |at| from_hex(scope.get(at..at + 8)?).map(u32::from_be_bytes);
        let entity = WrittenEntity { journal: part(0)?, shard: Shard(part(8)?), id: part(16)? };
        (scope.len() == 24).then_some(Self { entity: Some(entity), nonce })
    }
}

fn from_hex<const N: usize>(text: &str) -> Option<[u8; N]> {
    let mut bytes = [0; N];
    hex::decode_to_slice(text, &mut bytes).ok().map(|()| bytes)
}

impl fmt::Display for WriteToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.entity {
            Some(WrittenEntity { journal, shard: Shard(shard), id }) => {
                write!(f, "{journal:08x}{shard:08x}{id:08x}.{:016x}", self.nonce)
            }
            None => write!(f, "{ALL}.{:016x}", self.nonce),
        }
    }
}

/// The writes that a call knows of. The calls that it makes share the value.
#[derive(Debug, Default)]
pub struct KnownWrites {
    /// The caller's header. Only a view reads it, so a command does not pay for that.
    given: String,
    /// Of the commands that the call has run, oldest first.
    made: Mutex<Vec<WriteToken>>,
}

impl KnownWrites {
    pub fn new(given: String) -> Self {
        Self { given, made: Mutex::default() }
    }

    pub fn is_empty(&self) -> bool {
        self.given.is_empty() && self.made.lock().is_empty()
    }

    /// A token replaces one of the same scope. One for all entities takes the place of too many others.
    pub fn add(&self, token: WriteToken) {
        let mut made = self.made.lock();
        made.retain(|old| old.entity != token.entity);
        made.push(token);
        if made.len() > limits::WRITE_TOKENS_SENT_MAX {
            made.retain(|old| old.entity.is_some());
            let too_many = (made.len() + 1).saturating_sub(limits::WRITE_TOKENS_SENT_MAX);
            made.splice(..too_many, [WriteToken::new(None)]);
        }
    }

    /// Adds the tokens with which another node has responded.
    pub fn add_list(&self, list: &str) {
        items(list).filter_map(WriteToken::parse).for_each(|token| self.add(token));
    }

    /// The header of the response. None if nothing was written.
    pub fn for_response(&self) -> Option<String> {
        let made = self.made.lock();
        (!made.is_empty())
            .then(|| made.iter().map(ToString::to_string).collect::<Vec<_>>().join(","))
    }

    /// The list for another node, at which the call goes on.
    pub fn for_node(&self) -> String {
        match self.for_response() {
            Some(made) => format!("{},{made}", self.given),
            None => self.given.clone(),
        }
    }

    /// What a query has to wait for. INVALID_ARGUMENT for a header that no host has written.
    pub fn tokens(&self) -> Result<Vec<WriteToken>, Status> {
        let mut tokens = self.made.lock().clone();
        for (count, item) in (1..).zip(items(&self.given)) {
            if count > limits::WRITE_TOKENS_MAX {
                return Err(Status::invalid_argument(format!(
                    "header {WRITE_TOKEN} has more than {} tokens; send `{ALL}` in place of the oldest",
                    limits::WRITE_TOKENS_MAX
                )));
            }
            tokens.push(WriteToken::parse(item).ok_or_else(|| {
                Status::invalid_argument(format!(
                    "item {count} of header {WRITE_TOKEN} is no write token; send those of responses unchanged, \
                     with commas between them, or `{ALL}`"
                ))
            })?);
        }
        Ok(tokens)
    }
}

fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|item| !item.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn token(id: usize) -> WriteToken {
        WriteToken::of(&Address::new("cart", id.to_string()), Shard(7))
    }

    #[test]
    fn the_tokens_of_a_response_are_read_from_a_request() {
        let (writes, tokens) = (KnownWrites::default(), [token(1), token(2)]);
        assert_eq!(writes.for_response(), None);
        [token(1), tokens[0], tokens[1]].into_iter().for_each(|token| writes.add(token));
        assert_eq!(KnownWrites::new(writes.for_node()).tokens().unwrap(), tokens);
        let entity = tokens[0].entity.unwrap();
        assert!(entity.is_at(&Address::new("cart", "1")) && !entity.is_in(&"order".into()));
    }

    #[test]
    fn a_new_token_for_all_entities_replaces_the_oldest_of_too_many() {
        let (writes, mut before) = (KnownWrites::default(), None);
        for id in 0..3 * limits::WRITE_TOKENS_SENT_MAX {
            writes.add(token(id));
            let tokens = writes.tokens().unwrap();
            if id >= limits::WRITE_TOKENS_SENT_MAX {
                assert_eq!((tokens.len(), tokens[0].entity), (limits::WRITE_TOKENS_SENT_MAX, None));
                assert_ne!(before.replace(tokens[0]), Some(tokens[0]));
            }
        }
    }

    #[test]
    fn other_text_is_refused() {
        let good = token(1).to_string();
        for bad in
            [".", "all.", "all.1", "é.é", &good[1..], &format!("0{good}"), &format!("{good}0")]
        {
            assert!(KnownWrites::new(bad.into()).tokens().is_err(), "{bad}");
        }
    }
}
