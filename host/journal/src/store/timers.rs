//! Timers: commands that the host sends to an entity when they are due.
//!
//! A timer's token says when it was set and for how long. So a timer keeps its duration when the
//! clock is set, and a repeating one returns to its schedule after failures, without further
//! columns.

use async_trait::async_trait;
use bytes::Bytes;

use crate::error::StoreError;
use stead_common::{Address, Shard};

/// A change to one of an entity's named timers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimerUpdate {
    pub name: String,
    /// None cancels it.
    pub set: Option<StoredTimer>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredTimer {
    /// Milliseconds since 1970.
    pub due_ms: u64,
    /// The interval of a timer that repeats.
    pub every_ms: Option<u64>,
    pub method: String,
    pub payload: Bytes,
    /// New each time the timer is set or repeated: tells it from a later timer of the same name.
    /// Says how it was set, as [`TimerOrigin`] reads it.
    pub token: [u8; 16],
}

/// When and how a timer was set. The token has it, so the index by which due timers are found has
/// it too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimerOrigin {
    /// Milliseconds since 1970.
    pub set_ms: u64,
    pub wait_ms: u64,
    /// It was told how long to wait, not a time of day.
    pub is_relative: bool,
}

/// The first bytes of tokens. Those of version 0.1 were random, and say nothing.
const RELATIVE: [u8; 2] = [0xf1, 0x5e];
const ABSOLUTE: [u8; 2] = [0xf1, 0x5f];
const TIME_BYTES: usize = 6;
const WAIT_BYTES: usize = 5;
const WAIT_MASK: u64 = (1 << (8 * WAIT_BYTES)) - 1;

impl TimerOrigin {
    /// Of a timer whose token must give its time back exactly, even if that has passed or is further away than a token's wait.
    pub fn until(due_ms: u64, now_ms: u64) -> Self {
        let wait_ms = due_ms.saturating_sub(now_ms).min(WAIT_MASK);
        Self { set_ms: due_ms - wait_ms, wait_ms, is_relative: false }
    }

    /// A token with this origin and some random bits.
    pub fn token(self, random: u64) -> [u8; 16] {
        let mut token = [0; 16];
        let wait_ms = self.wait_ms.min(WAIT_MASK);
        token[..2].copy_from_slice(if self.is_relative { &RELATIVE } else { &ABSOLUTE });
        token[2..8].copy_from_slice(&self.set_ms.to_be_bytes()[8 - TIME_BYTES..]);
        token[8..13].copy_from_slice(&wait_ms.to_be_bytes()[8 - WAIT_BYTES..]);
        token[13..].copy_from_slice(&random.to_be_bytes()[5..]);
        token
    }

    pub fn of(token: &[u8; 16]) -> Option<Self> {
        let number =
            |bytes: &[u8]| bytes.iter().fold(0, |so_far, byte| so_far << 8 | u64::from(*byte));
        let is_relative = token[..2] == RELATIVE;
        (is_relative || token[..2] == ABSOLUTE).then(|| Self {
            set_ms: number(&token[2..8]),
            wait_ms: number(&token[8..13]),
            is_relative,
        })
    }

    /// All relative timers that were set at `set_ms` or later have a token from the first to the
    /// second one.
    pub fn tokens_since(set_ms: u64) -> [[u8; 16]; 2] {
        let first = Self { set_ms, wait_ms: 0, is_relative: true }.token(0);
        let mut last = [0xff; 16];
        last[..2].copy_from_slice(&RELATIVE);
        [first, last]
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimerRow {
    pub shard: Shard,
    pub address: Address,
    pub name: String,
    pub timer: StoredTimer,
    /// Failed tries to fire the timer since it was set.
    pub tries: u32,
    /// The error of the last try; empty if none failed.
    pub error: String,
}

/// The part of a timer that stays in memory until it is due. The rest is read when the timer fires.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DueTimer {
    pub shard: Shard,
    pub address: Address,
    pub name: String,
    pub due_ms: u64,
    pub token: [u8; 16],
}

impl TimerUpdate {
    /// The bytes that count against limits.
    pub fn size(&self) -> usize {
        let timer = self.set.as_ref().map_or(0, |set| set.method.len() + set.payload.len() + 40);
        self.name.len() + timer
    }
}

#[async_trait]
pub trait TimerStore {
    /// Timers of these shards that are due by `until_ms`, earliest first: at most `limit`.
    async fn timers(
        &self,
        shards: &[Shard],
        until_ms: u64,
        limit: usize,
    ) -> Result<Vec<DueTimer>, StoreError>;

    /// Timers of these shards that wait longer than they should, perhaps: they failed, or the wall
    /// clock was later than `now_ms` when they were set. At most `limit`.
    async fn timers_put_off(
        &self,
        shards: &[Shard],
        now_ms: u64,
        limit: usize,
    ) -> Result<Vec<DueTimer>, StoreError>;

    /// Timers of one journal in these shards, in no order: at most `limit`. Reads no rows of other journals.
    async fn timers_of_journal(
        &self,
        shards: &[Shard],
        journal: &str,
        limit: usize,
    ) -> Result<Vec<DueTimer>, StoreError>;

    /// Timers of an entity, ordered by name (bytewise): at most `limit`.
    async fn timers_of(&self, address: &Address, limit: usize)
    -> Result<Vec<TimerRow>, StoreError>;

    async fn timer(&self, address: &Address, name: &str) -> Result<Option<TimerRow>, StoreError>;

    /// Timers of all entities, ordered by journal name, id and timer name (bytewise): at most
    /// `limit`, beginning after `after`.
    async fn list_timers(
        &self,
        after: Option<(&Address, &str)>,
        limit: usize,
    ) -> Result<Vec<TimerRow>, StoreError>;
}
