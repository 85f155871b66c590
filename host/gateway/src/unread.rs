//! Large answers that clients have not read yet.
//!
//! HTTP gets them in small pieces, and the rest stays here. Many clients that do not read must not keep answers from
//! those who do: if there is no room for another answer, the connection that holds the most gives up its slow ones.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;

use crate::connections::ConnectionNumber;
use crate::limits;
use stead_common::Status;
use stead_common::budget::too_many_answers;
use stead_common::clock::{self, Instant};

pub struct UnreadAnswers {
    bytes_max: usize,
    held: Mutex<HeldAnswers>,
}

#[derive(Default)]
struct HeldAnswers {
    bytes: usize,
    newest: u64,
    by_number: HashMap<u64, HeldAnswer>,
}

struct HeldAnswer {
    connection: ConnectionNumber,
    bytes: Bytes,
    taken: usize,
    since: Instant,
}

impl HeldAnswer {
    fn is_slow(&self, now: Instant) -> bool {
        let age = now.saturating_duration_since(self.since);
        let expected = age.as_secs_f64() * limits::ANSWER_BYTES_PER_SECOND_MIN as f64;
        age >= limits::ANSWER_SLOW_START && (self.taken as f64) < expected
    }
}

/// The rest of an answer. Dropping it drops the answer.
pub struct UnreadAnswer {
    answers: Arc<UnreadAnswers>,
    number: u64,
    /// Bytes that HTTP has not taken yet.
    pub left: usize,
}

impl UnreadAnswers {
    pub fn new(bytes_max: usize) -> Self {
        Self { bytes_max, held: Mutex::default() }
    }

    /// Holds an answer, or refuses it if there is no room.
    pub fn hold(
        self: &Arc<Self>,
        connection: ConnectionNumber,
        bytes: Bytes,
    ) -> Result<UnreadAnswer, Status> {
        let (left, since) = (bytes.len(), clock::now());
        let mut held = self.held.lock();
        if !held.make_room(left, self.bytes_max, since) {
            return Err(too_many_answers());
        }
        held.bytes += left;
        held.newest += 1;
        let number = held.newest;
        held.by_number.insert(number, HeldAnswer { connection, bytes, taken: 0, since });
        Ok(UnreadAnswer { answers: self.clone(), number, left })
    }
}

impl HeldAnswers {
    fn make_room(&mut self, bytes: usize, bytes_max: usize, now: Instant) -> bool {
        while self.bytes + bytes > bytes_max {
            let mut connections = HashMap::<ConnectionNumber, (usize, Vec<u64>)>::new();
            for (number, answer) in &self.by_number {
                let (bytes, slow) = connections.entry(answer.connection).or_default();
                *bytes += answer.bytes.len();
                if answer.is_slow(now) {
                    slow.push(*number);
                }
            }
            let with_slow = connections.into_values().filter(|(_, slow)| !slow.is_empty());
            let Some((_, mut slow)) = with_slow.max_by_key(|(bytes, _)| *bytes) else {
                return false;
            };
            // The numbers are in the order of age.
            slow.sort_unstable();
            for number in slow {
                if self.bytes + bytes > bytes_max {
                    self.remove(number);
                }
            }
        }
        true
    }

    fn remove(&mut self, number: u64) {
        if let Some(answer) = self.by_number.remove(&number) {
            self.bytes -= answer.bytes.len();
        }
    }
}

impl UnreadAnswer {
    /// The next bytes. They are a copy, because a part would keep the whole answer in memory. Fails if the answer had to
    /// make room for others.
    pub fn take_piece(&mut self) -> Result<Bytes, Status> {
        let mut held = self.answers.held.lock();
        let Some(answer) = held.by_number.get_mut(&self.number) else {
            return Err(Status::unavailable(
                "the answer was read too slowly, and made room for others",
            ));
        };
        let rest = &answer.bytes[answer.taken..];
        let piece = Bytes::copy_from_slice(&rest[..rest.len().min(limits::ANSWER_PIECE_BYTES)]);
        answer.taken += piece.len();
        self.left = answer.bytes.len() - answer.taken;
        if self.left == 0 {
            held.remove(self.number);
        }
        Ok(piece)
    }
}

impl Drop for UnreadAnswer {
    fn drop(&mut self) {
        if self.left > 0 {
            self.answers.held.lock().remove(self.number);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const PIECE: usize = limits::ANSWER_PIECE_BYTES;

    fn answer(pieces: usize) -> Bytes {
        Bytes::from(vec![7; pieces * PIECE])
    }

    #[test]
    fn an_answer_counts_until_it_is_read_or_dropped() {
        let answers = Arc::new(UnreadAnswers::new(4 * PIECE));
        let mut first = answers.hold(1, answer(3)).unwrap();
        assert_eq!(answers.hold(2, answer(2)).err().unwrap().http_status(), 503);
        assert_eq!(first.take_piece().unwrap().len(), PIECE);
        assert_eq!(first.left, 2 * PIECE);
        assert!(answers.hold(2, answer(2)).is_err(), "the whole is still in memory");
        drop(first);
        let mut second = answers.hold(2, answer(4)).unwrap();
        (0..4).for_each(|_| assert!(second.take_piece().is_ok()));
        assert_eq!((second.left, answers.held.lock().bytes), (0, 0));
    }

    #[tokio::test(start_paused = true)]
    async fn the_connection_that_holds_the_most_gives_up_what_it_does_not_read() {
        let answers = Arc::new(UnreadAnswers::new(8 * PIECE));
        let mut greedy: Vec<_> = (0..3).map(|_| answers.hold(1, answer(2)).unwrap()).collect();
        let mut modest = answers.hold(2, answer(2)).unwrap();
        assert!(answers.hold(3, answer(1)).is_err(), "nobody is slow yet");
        tokio::time::advance(Duration::from_secs(2)).await;
        let _third = answers.hold(3, answer(3)).unwrap();
        assert!(greedy[0].take_piece().is_err() && greedy[1].take_piece().is_err());
        assert!(greedy[2].take_piece().is_ok() && modest.take_piece().is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn an_answer_that_is_being_read_is_kept() {
        let answers = Arc::new(UnreadAnswers::new(100 * PIECE));
        let mut read = answers.hold(1, answer(100)).unwrap();
        for _ in 0..10 {
            tokio::time::advance(Duration::from_secs(1)).await;
            let pieces = limits::ANSWER_BYTES_PER_SECOND_MIN / PIECE;
            (0..pieces).for_each(|_| assert!(read.take_piece().is_ok()));
            assert!(answers.hold(2, answer(1)).is_err());
        }
    }
}
