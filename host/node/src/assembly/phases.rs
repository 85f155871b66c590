//! The times of a start.

use stead_common::clock::{self, Instant};

/// Logs how long each part of the start took.
pub struct Phases {
    began: Instant,
    last: Instant,
}

impl Phases {
    pub fn new() -> Self {
        let now = clock::now();
        Self { began: now, last: now }
    }

    pub fn done(&mut self, phase: &'static str) {
        let now = clock::now();
        tracing::debug!(phase, took = ?now - self.last, "start");
        self.last = now;
    }

    pub fn total(&self) {
        tracing::debug!(took = ?self.began.elapsed(), "ready");
    }
}
