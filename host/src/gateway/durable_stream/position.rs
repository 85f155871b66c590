//! Offsets and cursors, and the query in which a reader sends them.

use crate::gateway::query;
use stead_common::{Status, clock, text};

const OFFSET_DIGITS: usize = 20;

/// The protocol counts cursors in intervals since 2024-10-09.
const CURSOR_EPOCH_MS: u64 = 1_728_432_000_000;
const CURSOR_INTERVAL_MS: u64 = 20_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadStart {
    Beginning,
    Now,
    /// After this offset.
    After(u64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadMode {
    CatchUp,
    LongPoll,
    Events,
}

pub struct ReadQuery {
    pub start: ReadStart,
    pub mode: ReadMode,
    cursor: u64,
}

/// Offsets sort as texts. Unless the stream is a fork, the offset after an event is its number.
pub fn offset(seq: u64) -> String {
    format!("{seq:0OFFSET_DIGITS$}")
}

impl ReadQuery {
    /// Ignores unknown parameters, as the protocol demands.
    pub fn parse(text: &str) -> Result<Self, Status> {
        let (mut start, mut mode, mut cursor) = (None, ReadMode::CatchUp, 0);
        for pair in query::pairs(text) {
            let (name, value) = pair?;
            let wrong = |advice: &str| {
                let shown = text::printable(&value, 100);
                Status::invalid_argument(format!("{name} is {shown:?}; {advice}"))
            };
            match (&*name, &*value) {
                ("offset", _) if start.is_some() => return Err(wrong("send only one offset")),
                ("offset", "-1") => start = Some(ReadStart::Beginning),
                ("offset", "now") => start = Some(ReadStart::Now),
                ("offset", digits) => {
                    let seq = digits.parse().ok().filter(|seq| offset(*seq) == digits);
                    let advice = "send -1, now, or the stream-next-offset of an earlier answer";
                    start = Some(ReadStart::After(seq.ok_or_else(|| wrong(advice))?));
                }
                ("live", "long-poll") => mode = ReadMode::LongPoll,
                ("live", "sse") => mode = ReadMode::Events,
                ("live", _) => return Err(wrong("send long-poll or sse")),
                ("cursor", digits) => cursor = digits.parse().unwrap_or_default(),
                _ => {}
            }
        }
        if start.is_none() && mode != ReadMode::CatchUp {
            return Err(Status::invalid_argument(
                "a live read needs an offset; begin with offset=-1 or offset=now",
            ));
        }
        Ok(Self { start: start.unwrap_or(ReadStart::Beginning), mode, cursor })
    }

    /// Greater than the reader's cursor, so that no cache has an answer to its next request.
    pub fn next_cursor(&self) -> u64 {
        let interval = clock::unix_ms().saturating_sub(CURSOR_EPOCH_MS) / CURSOR_INTERVAL_MS;
        interval.max(self.cursor.saturating_add(1))
    }
}
