//! Offsets and cursors, and the query in which a reader sends them.

use std::fmt;

use crate::query;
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
    After(StreamOffset),
}

/// Offsets sort as texts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamOffset {
    /// Unless the stream is a fork, the position after an event is its number.
    pub position: u64,
    /// Of that event, since positions repeat in a restored store. Earlier releases gave none.
    pub mark: Option<u64>,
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

impl StreamOffset {
    pub fn parse(text: &str) -> Option<Self> {
        let (digits, mark) = text.split_once('_').unwrap_or((text, ""));
        let offset =
            Self { position: digits.parse().ok()?, mark: u64::from_str_radix(mark, 16).ok() };
        (offset.to_string() == text).then_some(offset)
    }
}

impl fmt::Display for StreamOffset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:0OFFSET_DIGITS$}", self.position)?;
        self.mark.map_or(Ok(()), |mark| write!(f, "_{mark:016x}"))
    }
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
                ("offset", text) => {
                    let offset = StreamOffset::parse(text);
                    let advice = "send -1, now, or the stream-next-offset of an earlier answer";
                    start = Some(ReadStart::After(offset.ok_or_else(|| wrong(advice))?));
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
