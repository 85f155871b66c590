//! A turn: one command on one instance, from the request to what is to be stored. Does no I/O.
//!
//! A reply that does not decode counts as a crash of the guest, before anything is stored.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use crate::entity::ids::Ids;
use crate::entity::life::{self, Life};
use crate::entity::receipts;
use crate::entity::twin::{Checked, GuestResponse, HandledByLive, PlannedCheck, Twin};
use crate::limits;
use crate::request::{Request, SentBy};
use stead_common::clock::{self, Instant};
use stead_common::trace::{Trace, context_to_bytes};
use stead_common::{Address, Fence, Message, ModuleSettings, Seq, Status};
use stead_journal::{Commit, EffectId, EntityWrite, NewEffect, StoredCall, TimerUpdate};
use stead_registry::calendar::PLANNED;
use stead_registry::kind::call::{IdempotencyKey, KeyKind};
use stead_registry::kind::{self, Before, Decision, PlannedEffect, Violation, ending};
use stead_registry::verification::shadow::Shadow;
use stead_registry::{Kind, Service};
use stead_wasm::{
    Answer, AnswerMetadata, Command, Failure, Instance, Outcome, Rejection, StateChange, Together,
    Trail,
};

/// What a turn leads to.
pub(crate) enum TurnOutcome {
    /// Nothing is to be stored.
    Answered(Result<Answer, Status>),
    Changed(Box<EntityChange>),
    /// The instance is spent; nothing is to be stored.
    Crashed(Failure),
    /// The result of a workflow's step under an old epoch. The step runs once more, and that result
    /// counts.
    Outdated,
}

/// The write of a turn, and the answer that leaves once the write is durable.
pub(crate) struct EntityChange {
    pub(crate) write: EntityWrite,
    pub(crate) answer: Answer,
    /// The answer waits until these effects of the write have been tried once.
    pub(crate) synchronous: Vec<EffectId>,
    /// The instance crashed when it gave its snapshot, or that was not its twin's. That costs the
    /// command nothing.
    pub(crate) snapshot_crash: Option<Failure>,
    /// The write erases the entity, which something may forbid.
    pub(crate) erases: bool,
    pub(crate) atomic: Option<Box<AtomicTurn>>,
}

/// What a command that uses `together` needs after its turn.
pub(crate) struct AtomicTurn {
    pub(crate) together: Together,
    pub(crate) request: Request,
    /// The caller gets them only if this turn is stored.
    pub(crate) headers: Option<Box<AnswerMetadata>>,
    /// What the command of a timer stores if a participant rejects it.
    pub(crate) fired: Vec<TimerUpdate>,
    /// The newest write that the turn could have seen.
    pub(crate) seen_write: Option<Commit>,
}

/// A command, and the entity as it finds it.
pub(crate) struct Turn<'a> {
    pub(crate) request: &'a Request,
    /// The place of what the function does.
    pub(crate) trace: Trace,
    pub(crate) address: &'a Address,
    pub(crate) instance: &'a mut Instance,
    pub(crate) service: &'a Arc<Service>,
    pub(crate) seq: Seq,
    pub(crate) life: &'a mut Life,
    /// The node's, for a type that has none.
    pub(crate) purge_after: Duration,
    /// The shard, and the epoch under which the entity was loaded.
    pub(crate) fence: Fence,
    pub(crate) ids: &'a Ids,
    /// Milliseconds since 1970.
    pub(crate) now_ms: u64,
    /// When the entity may give its next snapshot.
    pub(crate) next_snapshot: &'a mut Instant,
    /// Newer code that gets the same command.
    pub(crate) shadow: Option<&'a Shadow>,
    /// Replaces the command's idempotency key, which another caller has used at this entity.
    pub(crate) further_key: Option<String>,
}

impl Turn<'_> {
    pub(crate) fn run(mut self) -> TurnOutcome {
        let request = self.request;
        if let SentBy::Effect(_, fence) = request.sent_by
            && fence != self.fence
        {
            return TurnOutcome::Outdated;
        }
        let next_snapshot = *self.next_snapshot;
        let planned = match self.twin().prepare(&request.method.name, next_snapshot) {
            Ok(planned) => planned,
            Err(failure) => return TurnOutcome::Crashed(failure),
        };
        let command = self.command();
        let handled = match self.handle_command(&command) {
            // The command runs again, and only the headers and the output of that run count.
            Err(failure) if failure.comes_from_sharing() => return TurnOutcome::Crashed(failure),
            handled => handled,
        };
        let mut headers = self.instance.take_answer_metadata();
        if headers.is_some() && !matches!(handled, Ok(Ok(Outcome { together: Some(_), .. }))) {
            request.add_answer_metadata(headers.take());
        }
        request.add_output(self.address.id.as_str(), self.instance.take_output());
        match (&planned, &handled) {
            // The instance is dropped, whatever its state is.
            (_, Ok(Ok(Outcome { state_change: StateChange::Delete, .. }))) => {}
            (PlannedCheck::Strict(before), Ok(response)) => {
                let is_cacheable = request.method.is_cacheable;
                let handled = HandledByLive { before, command: &command, response, is_cacheable };
                if let Err(failure) = self.twin().strictly(&handled) {
                    return TurnOutcome::Crashed(failure);
                }
            }
            (PlannedCheck::FirstCall, Ok(response)) => {
                let reason = self.twin().after_first_call(&request.method.name, response);
                self.report(reason);
            }
            (PlannedCheck::None, Ok(Err(_))) => {
                let reason = self.twin().after_rejection();
                self.report(reason);
            }
            _ => {}
        }
        self.conclude(handled, headers)
    }

    fn twin(&mut self) -> Twin<'_> {
        Twin { service: self.service, address: self.address, live: self.instance }
    }

    /// Says why the entity is loaded again before its next command, if it is.
    fn report(&mut self, reason: Option<String>) {
        let Some(reason) = reason else { return };
        self.instance.retire();
        let method = &self.request.method.name;
        self.warn(&format!("the entity is loaded again after {method}: {reason}"));
    }

    fn warn(&mut self, reason: &str) {
        if self.twin().may_warn() {
            tracing::warn!(address = %self.address, reason, "the check of a state has failed");
            self.request.add_output(self.address.id.as_str(), Some(format!("{reason}\n")));
        }
    }

    /// Has the function answer, with these settings in place of those of its module.
    pub(crate) fn handle(&mut self, settings: &ModuleSettings) -> Result<GuestResponse, Failure> {
        let mut command = self.command();
        if self.service.kind.has_settings() {
            settings.put_into(&mut command.metadata);
        }
        self.handle_command(&command)
    }

    fn command(&self) -> Command {
        let request = self.request;
        Command {
            method: request.method.name.clone(),
            payload: request.payload.clone(),
            metadata: request.metadata_for_function(&self.trace),
            id: self.command_id(),
            now_ms: self.now_ms,
            seed: self.ids.random(),
            trace: Trace::default(),
        }
    }

    fn handle_command(&mut self, command: &Command) -> Result<GuestResponse, Failure> {
        let request = self.request;
        let handled = self.instance.handle(command);
        if let Some(shadow) = self.shadow.filter(|_| !self.instance.is_displaced()) {
            shadow.take(self.service, self.address, self.seq, &request.method, command, &handled);
        }
        handled
    }

    /// Works out the changes that the function's answer asks for.
    pub(crate) fn conclude(
        mut self,
        handled: Result<Result<Outcome, Rejection>, Failure>,
        headers: Option<Box<AnswerMetadata>>,
    ) -> TurnOutcome {
        let mut outcome = match handled {
            Ok(Ok(outcome)) => outcome,
            Ok(Err(rejection)) => return self.rejected(rejection),
            Err(failure) => return TurnOutcome::Crashed(failure),
        };
        let atomic = outcome.together.take().map(|together| {
            let (request, fired) = (self.request.clone(), self.timers(Vec::new(), false));
            Box::new(AtomicTurn { together: *together, request, headers, fired, seen_write: None })
        });
        let mut decision = match self.decide(outcome) {
            Ok(decision) => decision,
            Err(violation) => return malformed(format!("it asked for {violation}")),
        };
        if let Err(reason) = self.check_reply(&decision.answer) {
            return malformed(reason);
        }
        if self.request.method.is_durable_stream
            && let Err(reason) = decision.name_newest_event(self.request.method.grants_journal)
        {
            return malformed(reason.into());
        }
        if self.request.method.is_durable_stream && self.life.first_shown > Seq::ZERO {
            decision.name_first_event(self.life.began, self.life.first_shown);
        }
        // This write ends the timer or the effect, so nothing would repeat a forward that fails.
        if matches!(self.request.sent_by, SentBy::Timer(_) | SentBy::Effect(..))
            && let Answer::Forward(call) = std::mem::replace(&mut decision.answer, Answer::None)
        {
            let timeout_ms = limits::EFFECT_TIMEOUT_DEFAULT.as_millis() as u64;
            let call = StoredCall { timeout_ms, ..kind::call::to_stored(call) };
            decision.effects.push(PlannedEffect { call, synchronous: false });
        }
        let is_noted = matches!(self.request.sent_by, SentBy::Timer(_))
            || self
                .request
                .idempotency_key
                .as_ref()
                .is_some_and(|key| key.kind() == KeyKind::Message)
                && !self.request.may_only_read();
        if !decision.changes_something() && !is_noted && atomic.is_none() {
            return TurnOutcome::Answered(Ok(decision.answer));
        }
        self.change(decision, atomic)
    }

    fn key(&self) -> Option<&str> {
        self.further_key.as_deref().or(self.request.idempotency_key.as_deref())
    }

    /// The same for a command that is sent again.
    fn command_id(&self) -> String {
        if let SentBy::Timer(row) = &self.request.sent_by {
            return format!("timer-{}-{}", hex::encode(row.timer.token.bytes()), row.timer.due_ms);
        }
        match self.key() {
            Some(key) => IdempotencyKey::command_id(key),
            None => self.ids.command_id(),
        }
    }

    fn decide(&self, outcome: Outcome) -> Result<Decision, Violation> {
        let service = self.service;
        let before = Before {
            kind: service.kind,
            seq: self.seq,
            is_new: self.life.is_new,
            snapshot_every: service.snapshot_every,
            history: service.history,
            now_ms: self.now_ms,
            has_method: &|method| service.methods.contains_key(method),
        };
        kind::decide(outcome, &before)
    }

    fn check_reply(&self, answer: &Answer) -> Result<(), String> {
        let response = &self.request.method.response;
        match answer {
            _ if matches!(self.request.sent_by, SentBy::Effect(..)) => Ok(()),
            Answer::Reply(reply) => response.check(reply),
            Answer::None => response.check(&Bytes::new()),
            // The target's reply has the target's type.
            Answer::Forward(_) => Ok(()),
        }
    }

    /// A rejected command stores nothing. But a timer whose command is rejected for good has fired.
    fn rejected(&mut self, rejection: Rejection) -> TurnOutcome {
        let status = Status::from(rejection);
        let SentBy::Timer(row) = &self.request.sent_by else {
            return TurnOutcome::Answered(Err(status));
        };
        match report_rejected_timer(self.request, self.address, &row.name, &status) {
            true => self.change(Decision::nothing(self.seq), None),
            false => TurnOutcome::Answered(Err(status)),
        }
    }

    fn change(&mut self, decision: Decision, atomic: Option<Box<AtomicTurn>>) -> TurnOutcome {
        let (snapshot, snapshot_crash) = match decision.snapshot_due
            && clock::now() >= *self.next_snapshot
        {
            true => self.snapshot(),
            false if decision.deletes => (None, None),
            false if self.instance.trail().is_some_and(Trail::is_full) => (None, self.snapshot().1),
            false => (None, None),
        };
        let mut synchronous = Vec::new();
        let mut effects = Vec::with_capacity(decision.effects.len());
        for PlannedEffect { call, synchronous: is_synchronous } in decision.effects {
            let effect = self.effect(call);
            if is_synchronous {
                synchronous.push(effect.id);
            }
            effects.push(effect);
        }
        let result_of = match self.request.sent_by {
            SentBy::Effect(id, _) => Some(id),
            SentBy::Client | SentBy::Function | SentBy::Permitted | SentBy::Timer(_) => None,
        };
        let mut write = EntityWrite {
            events: decision.events,
            snapshot,
            receipt: self.key().map(|key| {
                receipts::issue(self.request, key, &decision.answer, atomic.is_some(), self.now_ms)
            }),
            effects,
            result_of,
            timers: self.timers(decision.timers, decision.deletes),
            ..EntityWrite::new(self.address.clone(), self.fence, self.seq, self.now_ms)
        };
        let (answer, erases, lifetime) =
            (decision.answer, decision.orders.erases, &self.service.lifetime);
        match decision.deletes {
            false => {
                self.life.add_tasks(&mut write, lifetime, decision.orders, decision.forget_before)
            }
            true if erases => ending::complete_erasure(&mut write),
            true => ending::complete_deletion(
                &mut write,
                life::purge_after(Some(lifetime), self.purge_after),
            ),
        }
        TurnOutcome::Changed(Box::new(EntityChange {
            write,
            answer,
            synchronous,
            snapshot_crash,
            erases,
            atomic,
        }))
    }

    fn effect(&self, mut call: StoredCall) -> NewEffect {
        self.trace.name_in(&mut call.metadata);
        // Its targets may still have the receipts of a deleted workflow with the same id.
        if self.service.kind == Kind::Workflow && self.life.began > Seq::ZERO {
            let keys = call.metadata.iter_mut().filter(|(name, _)| name == kind::call::KEY);
            keys.for_each(|(_, key)| *key = format!("{key}\0{}", self.life.began));
        }
        let chain = self.request.chain.through(&self.request.method.path);
        let call = StoredCall {
            hops: chain.hops(),
            through: chain.names().iter().map(|name| name.to_string()).collect(),
            request_id: self.request.request_id.to_string(),
            created_ms: self.now_ms,
            ..call
        };
        NewEffect { id: self.ids.effect_id(), call }
    }

    /// The changes that the handler asks for. The timer that fired is cancelled or set again,
    /// unless the handler has changed it or deleted the entity.
    fn timers(&self, mut changes: Vec<TimerUpdate>, deletes: bool) -> Vec<TimerUpdate> {
        for timer in changes.iter_mut().filter_map(|change| change.set.as_mut()) {
            timer.token.mark(self.ids.random());
            timer.trace = self.trace.context().as_ref().map(context_to_bytes);
        }
        if let SentBy::Timer(row) = &self.request.sent_by
            && !deletes
            && changes.iter().all(|change| change.name != row.name)
        {
            let mut again = match row.timer.every_ms {
                Some(every) => Some(kind::timer::repeated(&row.timer, every, self.now_ms)),
                None => self.planned_ms().and_then(|planned_ms| {
                    kind::timer::next_of_calendar(&row.timer, planned_ms, self.now_ms)
                }),
            };
            if let Some(again) = &mut again {
                // Entries in memory of the timer that fired must not match this one.
                again.token.mark(self.ids.random());
            }
            changes.push(TimerUpdate { name: row.name.clone(), set: again });
        }
        changes
    }

    /// What the handler was told. The next time follows this one, so none is lost while the command waits.
    fn planned_ms(&self) -> Option<u64> {
        self.request.metadata.iter().find(|(name, _)| name == PLANNED)?.1.parse().ok()
    }

    /// The snapshot that is due, and the crash if the instance was lost over it.
    fn snapshot(&mut self) -> (Option<Message>, Option<Failure>) {
        let start = clock::now();
        let Checked { snapshot, failure, doubt, warning } = self.twin().snapshot();
        self.report(doubt);
        if let Some(warning) = warning {
            self.warn(&warning);
        }
        if let Some(state) = &snapshot
            && state.size() > limits::LARGE_SNAPSHOT_BYTES
        {
            // It costs others time, and only makes activations shorter.
            *self.next_snapshot = start + start.elapsed() * limits::LARGE_SNAPSHOT_REST;
        }
        (snapshot, failure)
    }
}

/// Returns whether the rejection is for good, so that the timer has fired.
pub(crate) fn report_rejected_timer(
    request: &Request,
    address: &Address,
    timer: &str,
    status: &Status,
) -> bool {
    let has_fired = !status.may_pass();
    let fate = if has_fired { "was rejected" } else { "failed, and fires again" };
    let line = format!("the timer {timer:?} {fate}: {status}\n");
    request.add_output(address.id.as_str(), Some(line));
    if has_fired {
        tracing::warn!(
            %address, timer, method = &*request.method.name, %status,
            request_id = &*request.request_id, "the command of a timer was rejected"
        );
    }
    has_fired
}

fn malformed(reason: String) -> TurnOutcome {
    TurnOutcome::Crashed(Failure::Malformed { reason })
}
