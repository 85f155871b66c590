//! Timers: commands that the host sends to an entity when they are due.
//!
//! An entity's open connections are rows of the same table that are never due. So they are written with a command, and
//! copied, deleted and erased with their entity.

use async_trait::async_trait;
use bytes::Bytes;

use crate::error::StoreError;
use crate::store::attempt::AttemptError;
use stead_common::trace::CONTEXT_BYTES;
use stead_common::{Address, Shard};

/// The name of a connection's row is this and its id.
pub const CONNECTION_ROW: &str = "stead.connection/";
/// Marks the row of a connection. No timer and no clock reaches this time.
pub const CONNECTION_DUE_MS: u64 = 1 << 52;

/// A change to one of an entity's named timers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimerUpdate {
    pub name: String,
    /// None cancels it.
    pub set: Option<StoredTimer>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredTimer {
    /// Milliseconds since 1970.
    pub due_ms: u64,
    /// The interval of a timer that repeats.
    pub every_ms: Option<u64>,
    /// The times of a timer that repeats without an interval.
    pub calendar: Option<TimerCalendar>,
    pub method: String,
    pub payload: Bytes,
    pub trace: Option<TimerTrace>,
    pub token: TimerToken,
}

/// The context of the span that has set a timer.
pub type TimerTrace = [u8; CONTEXT_BYTES];

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TimerCalendar {
    pub expression: String,
    pub zone: String,
}

impl TimerCalendar {
    /// Reads `METHOD` or `METHOD|EXPRESSION|ZONE`, as guests and stores have it.
    pub fn split_method(text: String) -> (String, Option<Self>) {
        let Some((method, rest)) = text.split_once('|') else { return (text, None) };
        let (expression, zone) = rest.rsplit_once('|').unwrap_or((rest, ""));
        (method.into(), Some(Self { expression: expression.into(), zone: zone.into() }))
    }
}

/// New each time a timer is set or repeated, so it tells the timer from a later one of the same name.
///
/// Its bytes begin with the origin, as those of a UUID may begin with a time. Nodes of earlier releases read it there, and
/// SQLite's index of due timers covers it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TimerToken {
    bytes: [u8; 16],
    origin: Option<TimerOrigin>,
}

/// When and how a timer was set. With it a timer keeps its duration when the clock is set back, and a repeating one returns
/// to its times after failures.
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
    pub fn token(self, random: u64) -> TimerToken {
        let mut token = [0; 16];
        let wait_ms = self.wait_ms.min(WAIT_MASK);
        token[..2].copy_from_slice(if self.is_relative { &RELATIVE } else { &ABSOLUTE });
        token[2..8].copy_from_slice(&self.set_ms.to_be_bytes()[8 - TIME_BYTES..]);
        token[8..13].copy_from_slice(&wait_ms.to_be_bytes()[8 - WAIT_BYTES..]);
        let mut token = TimerToken::from(token);
        token.mark(random);
        token
    }

    /// All timers of this kind that were set at `set_ms` or later have a token from the first to the second one.
    pub(crate) fn tokens_since(set_ms: u64, is_relative: bool) -> [Vec<u8>; 2] {
        let token =
            |set_ms, rest| Self { set_ms, wait_ms: rest, is_relative }.token(rest).bytes.to_vec();
        [token(set_ms, 0), token(u64::MAX, u64::MAX)]
    }
}

impl TimerToken {
    pub fn bytes(&self) -> &[u8; 16] {
        &self.bytes
    }

    /// None for a timer of the first release.
    pub fn origin(&self) -> Option<TimerOrigin> {
        self.origin
    }

    /// Tells the timer from others with the same origin.
    pub fn mark(&mut self, random: u64) {
        self.bytes[13..].copy_from_slice(&random.to_be_bytes()[5..]);
    }
}

impl From<[u8; 16]> for TimerToken {
    fn from(bytes: [u8; 16]) -> Self {
        let number =
            |bytes: &[u8]| bytes.iter().fold(0, |so_far, byte| so_far << 8 | u64::from(*byte));
        let is_relative = bytes[..2] == RELATIVE;
        let origin = (is_relative || bytes[..2] == ABSOLUTE).then(|| TimerOrigin {
            set_ms: number(&bytes[2..8]),
            wait_ms: number(&bytes[8..13]),
            is_relative,
        });
        Self { bytes, origin }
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
    pub error: AttemptError,
}

/// The part of a timer that stays in memory until it is due. The rest is read when the timer fires.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DueTimer {
    pub shard: Shard,
    pub address: Address,
    pub name: String,
    pub due_ms: u64,
    pub token: TimerToken,
}

impl TimerUpdate {
    /// The bytes that count against limits.
    pub fn size(&self) -> usize {
        let Some(set) = &self.set else { return self.name.len() };
        let calendar = set.calendar.as_ref().map_or(0, |it| it.expression.len() + it.zone.len());
        let trace = set.trace.map_or(0, |trace| trace.len());
        self.name.len() + set.method.len() + calendar + set.payload.len() + trace + 40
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

    /// How many timers all shards have, without connections, or `limit` if they have more.
    async fn count_timers(&self, limit: usize) -> Result<usize, StoreError>;

    /// Timers of these shards that wait longer than they should, perhaps: they failed, or they have a duration or repeat,
    /// and the clock was later than `now_ms` when they were set. At most `limit`.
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

    /// The entities of these shards that have rows of connections, in no order.
    async fn connected_entities(&self, shards: &[Shard]) -> Result<Vec<Address>, StoreError>;

    /// The rows of an entity's connections whose names follow `after`, ordered by name: at most `limit`.
    async fn connections_of(
        &self,
        address: &Address,
        after: &str,
        limit: usize,
    ) -> Result<Vec<TimerRow>, StoreError>;

    /// Timers of an entity, without its connections, ordered by name (bytewise): at most `limit`.
    async fn timers_of(&self, address: &Address, limit: usize)
    -> Result<Vec<TimerRow>, StoreError>;

    async fn timer(&self, address: &Address, name: &str) -> Result<Option<TimerRow>, StoreError>;

    /// The name of a timer of the entity that is due by `until_ms`, or that was due and has failed.
    async fn timer_due_by(
        &self,
        address: &Address,
        until_ms: u64,
    ) -> Result<Option<String>, StoreError>;

    /// Timers of all entities, ordered by journal name, id and timer name (bytewise): at most
    /// `limit`, beginning after `after`.
    async fn list_timers(
        &self,
        after: Option<(&Address, &str)>,
        limit: usize,
    ) -> Result<Vec<TimerRow>, StoreError>;
}
