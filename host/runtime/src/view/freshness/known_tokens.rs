//! The write tokens that this node has seen, and how far each table is with them.

use std::collections::HashMap;

use crate::limits;
use crate::request::WriteToken;
use stead_common::clock::{self, Instant};

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum TokenState {
    /// The write is before this offset of its feed.
    Before(u64),
    Reached,
}

/// By table and token, in two generations. A token that was forgotten only costs its reads again.
pub struct KnownTokens {
    new: HashMap<(u64, WriteToken), TokenState>,
    old: HashMap<(u64, WriteToken), TokenState>,
    /// When `new` began.
    since: Instant,
}

impl KnownTokens {
    pub fn new() -> Self {
        Self { new: HashMap::new(), old: HashMap::new(), since: clock::now() }
    }

    /// Removes the tokens that the group has reached.
    pub fn keep_open(&mut self, id: u64, tokens: &mut Vec<WriteToken>) {
        let age = self.since.elapsed();
        if age >= limits::WRITE_TOKEN_KNOWN_FOR * 2 {
            self.new.clear();
        }
        if age >= limits::WRITE_TOKEN_KNOWN_FOR {
            self.next_generation();
        }
        tokens.retain(|token| self.get(id, *token) != Some(TokenState::Reached));
    }

    pub fn get(&self, id: u64, token: WriteToken) -> Option<TokenState> {
        let key = (id, token);
        self.new.get(&key).or_else(|| self.old.get(&key)).copied()
    }

    pub fn set(&mut self, id: u64, token: WriteToken, state: TokenState) {
        if self.new.len() >= limits::WRITE_TOKENS_KNOWN_MAX / 2 {
            self.next_generation();
        }
        self.new.insert((id, token), state);
    }

    fn next_generation(&mut self) {
        self.old = std::mem::take(&mut self.new);
        self.since = clock::now();
    }
}
