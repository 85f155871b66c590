//! A turn: one command on one instance, from the request to what is to be stored. Does no I/O.
//!
//! This file calls the guest. `checks` compares its state with a twin's, `decision` works out what its response means,
//! and `write` makes the write of that.
//!
//! A turn is synchronous, and runs on the caller's task if the entity is idle. That saves a read from memory two
//! switches between tasks, and an idle entity needs no task, channel or fiber. Only an action that can wait runs on a
//! fiber.

mod checks;
mod connections;
mod decision;
mod write;

use std::sync::Arc;
use std::time::Duration;

use crate::entity::change::TurnOutcome;
use crate::entity::connections::roster::Roster;
use crate::entity::ids::Ids;
use crate::entity::life::Life;
use crate::entity::twin::GuestResponse;
use crate::request::{Request, SentBy};
use stead_common::clock::Instant;
use stead_common::trace::Trace;
use stead_common::{Address, FairBudget, Fence, ModuleSettings, Seq};
use stead_registry::Service;
use stead_registry::kind::call::IdempotencyKey;
use stead_registry::verification::shadow::Shadow;
use stead_wasm::connection_calls::ConnectionView;
use stead_wasm::{AnswerMetadata, Command, Failure, Instance, Outcome};

/// A command, and the entity as it finds it.
pub(super) struct Turn<'a> {
    pub(super) request: &'a Request,
    /// The parent span of the guest's call.
    pub(super) trace: Trace,
    pub(super) address: &'a Address,
    pub(super) instance: &'a mut Instance,
    pub(super) service: &'a Arc<Service>,
    pub(super) seq: Seq,
    pub(super) life: &'a mut Life,
    /// The node's, for a type that has none.
    pub(super) purge_after: Duration,
    /// The shard, and the epoch under which the entity was loaded.
    pub(super) fence: Fence,
    pub(super) ids: &'a Ids,
    /// Milliseconds since 1970.
    pub(super) now_ms: u64,
    /// When the entity may give its next snapshot.
    pub(super) next_snapshot: &'a mut Instant,
    /// Newer code that gets the same command.
    pub(super) shadow: Option<&'a Shadow>,
    /// Replaces the command's idempotency key, which another caller has used at this entity.
    pub(super) further_key: Option<String>,
    /// Another entity's atomic command decides whether the turn counts.
    pub(super) is_participant: bool,
    /// Only if the service has connections.
    pub(super) roster: Option<&'a mut Roster>,
    /// The roster as the guest sees it, from the start of the turn on.
    pub(super) connections: Option<Arc<ConnectionView>>,
    pub(super) notice_budget: &'a Arc<FairBudget>,
}

impl Turn<'_> {
    pub(super) fn run(mut self) -> TurnOutcome {
        if let SentBy::Effect(_, fence) = self.request.sent_by
            && fence != self.fence
        {
            return TurnOutcome::Outdated;
        }
        if let Err(outcome) = self.view_connections() {
            return *outcome;
        }
        let check = match self.plan_check() {
            Ok(check) => check,
            Err(failure) => return TurnOutcome::Crashed(failure),
        };
        let command = self.command();
        let handled = match self.call_guest(&command) {
            // The command runs again, and only the headers and the output of that run count.
            Err(failure) if failure.comes_from_sharing() => return TurnOutcome::Crashed(failure),
            handled => handled,
        };
        let atomic_headers = self.pass_headers_on(&handled);
        self.request.add_output(self.address.id.as_str(), self.instance.take_output());
        if let Ok(response) = &handled
            && let Err(failure) = self.check_state(&check, &command, response)
        {
            return TurnOutcome::Crashed(failure);
        }
        // It shares the table of the roster, which the conclusion may change.
        drop(command);
        self.conclude(handled, atomic_headers)
    }

    /// Has the function answer, with these settings in place of those of its module.
    pub(super) fn handle(&mut self, settings: &ModuleSettings) -> Result<GuestResponse, Failure> {
        let mut command = self.command();
        if self.service.kind.has_settings() {
            settings.put_into(&mut command.metadata);
        }
        self.call_guest(&command)
    }

    fn command(&self) -> Command {
        let request = self.request;
        let mut metadata = request.metadata_for_function(&self.trace);
        self.add_claims_of_close(&mut metadata);
        Command {
            method: request.method.name.clone(),
            payload: request.payload.clone(),
            metadata,
            id: self.command_id(),
            now_ms: self.now_ms,
            seed: self.ids.random(),
            trace: Trace::default(),
            connections: self.connections.clone(),
        }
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

    fn key(&self) -> Option<&str> {
        self.further_key.as_deref().or(self.request.idempotency_key.as_deref())
    }

    fn call_guest(&mut self, command: &Command) -> Result<GuestResponse, Failure> {
        let handled = self.instance.handle_unless_full(command);
        if let Some(shadow) = self.shadow
            && !self.instance.is_displaced()
            && !self.instance.uses_reserve()
        {
            let method = &self.request.method;
            shadow.take(self.service, self.address, self.seq, method, command, &handled);
        }
        handled
    }

    /// Gives the guest's headers to the caller. Those of an atomic command are returned instead, because it may run again.
    fn pass_headers_on(
        &mut self,
        handled: &Result<GuestResponse, Failure>,
    ) -> Option<Box<AnswerMetadata>> {
        let headers = self.instance.take_answer_metadata()?;
        if matches!(handled, Ok(Ok(Outcome { together: Some(_), .. }))) {
            return Some(headers);
        }
        self.request.add_answer_metadata(Some(headers));
        None
    }
}
