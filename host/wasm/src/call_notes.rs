//! What an action has met, by which the host tells a fault that it passes on from its own rejection.
//!
//! The contract has one type for both. So the host remembers the faults that it gave the guest, which works for every
//! language and for modules of every release.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use http::{HeaderMap, StatusCode};
use parking_lot::Mutex;

use crate::bindings::stead::function::types;
use crate::contract::Rejection;
use crate::convert::lower_rejection;
use crate::limits;
use stead_common::clock::{self, Instant};
use stead_common::{Code, FailureOrigin, Status, text};

/// Those of one instance. Cheap to clone.
#[derive(Clone, Default)]
pub struct CallNotes(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// The newest last. They outlast their call, because code may cache a failure and throw it again.
    faults: VecDeque<Status>,
    call: NotesOfCall,
}

#[derive(Default)]
struct NotesOfCall {
    faults: usize,
    /// Faults that had no room, without their messages.
    crowded_out: Vec<Status>,
    has_reached_out: bool,
    lacks_grant: bool,
    /// Until then a server wants to be left alone.
    retry_at: Option<Instant>,
}

impl CallNotes {
    pub fn begin_call(&self) {
        let mut state = self.0.lock();
        state.call = NotesOfCall::default();
        state.faults.retain(|fault| !fault.is_rejection());
    }

    /// The action makes a call or a request, which may change something.
    pub fn reaches_out(&self) {
        self.0.lock().call.has_reached_out = true;
    }

    pub fn has_reached_out(&self) -> bool {
        self.0.lock().call.has_reached_out
    }

    pub fn lacks_grant(&self) -> bool {
        self.0.lock().call.lacks_grant
    }

    pub fn responded(&self, status: StatusCode, headers: &HeaderMap) {
        let throttled = (status == StatusCode::TOO_MANY_REQUESTS).then_some(Duration::ZERO);
        if (status.is_client_error() || status.is_server_error())
            && let Some(delay) = stead_outgoing::retry_after(headers).or(throttled)
        {
            let call = &mut self.0.lock().call;
            call.retry_at =
                call.retry_at.max(Some(clock::now() + delay.min(limits::RETRY_AFTER_MAX)));
        }
    }

    /// Notes a fault of the host on its way to the guest.
    pub fn fault(&self, fault: Rejection) -> types::Rejection {
        self.0.lock().call.lacks_grant |= fault.code == Code::PermissionDenied;
        self.failed(Status::new(fault.code, fault.message))
    }

    /// Likewise for the failure of a call.
    pub fn failed(&self, status: Status) -> types::Rejection {
        self.note(&status);
        let Status { code, message, details, .. } = status;
        lower_rejection(Rejection { code, message, details })
    }

    /// All SDKs make INTERNAL of a sentence of the host.
    pub fn sentence(&self, sentence: &str) {
        self.note(&Status::new(Code::Internal, sentence));
    }

    fn note(&self, status: &Status) {
        let &Status { code, follows_change, .. } = status;
        if status.is_rejection() && !follows_change {
            return;
        }
        let message = text::clip(&status.message, limits::FAULT_NOTED_BYTES_MAX);
        // No other origin makes a difference to a function that fails with it.
        let origin =
            if status.is_rejection() { FailureOrigin::Rejection } else { FailureOrigin::Host };
        let fault = Status { origin, follows_change, ..Status::new(code, message) };
        let State { faults, call } = &mut *self.0.lock();
        faults.retain(|known| *known != fault);
        faults.push_back(fault);
        call.faults += 1;
        if faults.len() > limits::FAULTS_NOTED_MAX
            && let Some(oldest) = faults.pop_front()
            && call.faults > limits::FAULTS_NOTED_MAX
        {
            let oldest = Status { message: String::new(), ..oldest };
            if !call.crowded_out.contains(&oldest) {
                call.crowded_out.push(oldest);
            }
        }
    }

    /// Completes the error with which the call has ended.
    pub fn explain(&self, mut status: Status) -> Status {
        let State { faults, call } = &*self.0.lock();
        // Code may have put words of its own around the message.
        let is_same =
            |fault: &&Status| fault.code == status.code && status.message.contains(&fault.message);
        if let Some(fault) = faults.iter().rev().chain(&call.crowded_out).find(is_same) {
            if !(status.is_rejection() && fault.is_rejection()) {
                status.origin = FailureOrigin::PassedOn;
            }
            status.follows_change = fault.follows_change;
        }
        // After a server has said "later", this code does not mean "sold out".
        let is_for_now = status.may_pass() || status.code == Code::ResourceExhausted;
        match call.retry_at.map(|at| at.saturating_duration_since(clock::now())) {
            Some(delay) if is_for_now && status.retry_after().is_none() => {
                status.with_retry_after(delay)
            }
            _ => status,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_is_known_among_many_and_in_a_later_call() {
        let notes = CallNotes::default();
        let is_own = |code, message: &str| {
            notes.explain(Status::of_function(code, message.into(), Vec::new())).is_rejection()
        };
        (0..1_000).for_each(|number| notes.sentence(&format!("fault {number}.")));
        assert!(!is_own(Code::Internal, "fault 0."));
        assert!(is_own(Code::NotFound, "fault 999."));
        notes.begin_call();
        assert!(!is_own(Code::Internal, "not sent: fault 999."));
        assert!(is_own(Code::Internal, "no"));
    }
}
