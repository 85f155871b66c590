//! Works out what the guest's response means, by the rules of its kind, and whether anything is to be stored.
//!
//! A response that breaks a rule, or a reply that does not decode, counts as a crash of the guest.

use bytes::Bytes;

use crate::entity::change::{AtomicTurn, TurnOutcome};
use crate::entity::turn::Turn;
use crate::entity::twin::GuestResponse;
use crate::request::SentBy;
use crate::timers::due_timer;
use stead_common::Status;
use stead_registry::kind::call::KeyKind;
use stead_registry::kind::{self, Before, Decision, Violation, durable_stream};
use stead_wasm::{Answer, AnswerMetadata, Failure, Outcome, Rejection, Together};

impl Turn<'_> {
    pub(in crate::entity) fn conclude(
        mut self,
        handled: Result<GuestResponse, Failure>,
        atomic_headers: Option<Box<AnswerMetadata>>,
    ) -> TurnOutcome {
        let mut outcome = match handled {
            Ok(Ok(outcome)) => outcome,
            Ok(Err(rejection)) => return self.rejected(rejection),
            Err(failure) => return TurnOutcome::Crashed(failure),
        };
        let calls = outcome.connection_calls.take();
        let together = outcome.together.take();
        let atomic = together.map(|together| self.atomic_turn(*together, atomic_headers));
        let mut decision = match self.decide(outcome) {
            Ok(decision) => decision,
            Err(violation) => {
                return TurnOutcome::Crashed(malformed(format!("it asked for {violation}")));
            }
        };
        if let Err(failure) = self.complete_answer(&mut decision) {
            return TurnOutcome::Crashed(failure);
        }
        let mut dispatch = None;
        if self.connections.is_some() || calls.is_some() {
            let calls = calls.map(|calls| *calls).unwrap_or_default();
            dispatch = match self.decide_connections(&mut decision, calls) {
                Ok(dispatch) => dispatch,
                Err(outcome) => return *outcome,
            };
        }
        // A receipt keeps a repeated command from sending again, and a participant's messages wait for the home.
        let sends_with_write = dispatch.is_some() && (self.key().is_some() || self.is_participant);
        if decision.changes_something()
            || atomic.is_some()
            || sends_with_write
            || self.must_store_that_it_ran()
        {
            let mut change = self.change(decision, atomic);
            change.dispatch = dispatch;
            TurnOutcome::Changed(change)
        } else if let Some(dispatch) = dispatch {
            TurnOutcome::Sent(decision.answer, dispatch)
        } else {
            TurnOutcome::Answered(Ok(decision.answer))
        }
    }

    /// A rejected command stores nothing. But a timer whose command is rejected for good has fired.
    fn rejected(&mut self, rejection: Rejection) -> TurnOutcome {
        let status = Status::from(rejection);
        if let SentBy::Timer(row) = &self.request.sent_by
            && due_timer::report_rejection(self.request, self.address, &row.name, &status)
        {
            return TurnOutcome::Changed(self.change(Decision::nothing(self.seq), None));
        }
        TurnOutcome::Answered(Err(status))
    }

    fn atomic_turn(
        &self,
        together: Together,
        headers: Option<Box<AnswerMetadata>>,
    ) -> Box<AtomicTurn> {
        Box::new(AtomicTurn {
            together,
            request: self.request.clone(),
            headers,
            fired: self.fired_timer().into_iter().collect(),
            seen_write: None,
        })
    }

    fn decide(&self, outcome: Outcome) -> Result<Decision, Violation> {
        let service = self.service;
        let before = Before {
            kind: service.kind,
            seq: self.seq,
            is_new: self.life.is_new,
            snapshot_every: service.snapshot_every,
            history: service.history(),
            now_ms: self.now_ms,
            has_method: &|name| {
                service.methods.get(name).is_some_and(|method| !method.is_connection())
            },
        };
        kind::decide(outcome, &before)
    }

    /// Checks the guest's answer, and makes of it the one that the caller gets.
    fn complete_answer(&self, decision: &mut Decision) -> Result<(), Failure> {
        self.check_reply(&decision.answer)?;
        let method = &self.request.method;
        durable_stream::name_events(decision, method, self.life.began, self.life.first_shown)
            .map_err(|error| malformed(error.to_string()))?;
        if matches!(self.request.sent_by, SentBy::Timer(_) | SentBy::Effect(..)) {
            decision.answer_nobody();
        }
        Ok(())
    }

    fn check_reply(&self, answer: &Answer) -> Result<(), Failure> {
        // The method that takes the results of effects has no reply type of its own.
        if matches!(self.request.sent_by, SentBy::Effect(..)) {
            return Ok(());
        }
        let response = &self.request.method.response;
        match answer {
            Answer::Reply(reply) => response.check(reply).map_err(malformed),
            Answer::None if self.request.method.is_connection() => Ok(()),
            Answer::None => response.check(&Bytes::new()).map_err(malformed),
            // The target's reply has the target's type.
            Answer::Forward(_) => Ok(()),
        }
    }

    /// Otherwise a timer would fire again, and a broker's message could run again after later ones.
    fn must_store_that_it_ran(&self) -> bool {
        let request = self.request;
        if matches!(request.sent_by, SentBy::Timer(_)) {
            return true;
        }
        let key = request.idempotency_key.as_ref();
        let is_message = key.is_some_and(|key| key.kind() == KeyKind::Message);
        is_message && !request.may_only_read()
    }
}

fn malformed(reason: String) -> Failure {
    Failure::Malformed { reason }
}
