//! Runs one turn on an entity's instance, and acts on its outcome: answers from memory, stores or holds a write, or
//! reports a crash. Nothing here waits.

use crate::entity::actor::TurnGuard;
use crate::entity::answer::{AfterCommit, PendingAnswer, TurnResult};
use crate::entity::change::{EntityChange, TurnOutcome, TurnRole, WriteTime};
use crate::entity::connections::dispatch::ConnectionDispatch;
use crate::entity::connections::hub::TurnProof;
use crate::entity::instance::LiveInstance;
use crate::entity::runner::reports::{note_end, turn_end};
use crate::entity::runner::{Runner, no_instance};
use crate::entity::turn::Turn;
use crate::request::{CallError, Request};
use stead_common::Status;
use stead_common::clock::{self, Instant};
use stead_common::trace::{Span, SpanKind, Trace};
use stead_registry::Kind;
use stead_wasm::{Answer, CallStart, Failure};

impl Runner {
    /// Runs a command on the instance. Afterwards there may be no instance.
    ///
    /// None if it failed only because the instance is shared or nearly full, or because a check needed a snapshot of a
    /// large state. It has changed nothing then, and is to run again. Each happens once, because the entity is loaded
    /// into an instance of its own, with a reserve, or without checks.
    pub(super) fn turn(
        &self,
        guard: &mut TurnGuard,
        request: &Request,
        further_key: Option<String>,
        role: TurnRole,
    ) -> Option<TurnResult> {
        let now = clock::now();
        *guard.actor.used_at.lock() = now;
        if now >= request.deadline {
            let late = "the deadline passed while the command waited for its turn; it was not run";
            return Some(Status::deadline_exceeded(late).into());
        }
        let Some(mut live) = guard.live.take() else { return Some(no_instance().into()) };
        // No answer has to wait for a durable write, or to look at it again.
        live.last_write.take_if(|write| matches!(write.outcome(), Some(Ok(()))));
        let shadow = self.shadow.get();
        let mut span = request.span(SpanKind::Internal, "turn ");
        let was_new = live.life.is_new;
        let turn = Turn {
            trace: span.trace(),
            request,
            address: &guard.actor.address,
            instance: &mut live.instance,
            service: &live.service,
            seq: live.seq,
            life: &mut live.life,
            purge_after: self.endings.purge_after,
            fence: live.fence,
            ids: &self.ids,
            now_ms: role.now_ms(),
            next_snapshot: &mut live.next_snapshot,
            shadow: shadow.as_deref(),
            further_key,
            is_participant: matches!(role, TurnRole::Participant { .. }),
            roster: live.connections.as_mut().map(|loaded| &mut loaded.roster),
            connections: None,
            notice_budget: &self.activator.hubs.budget,
        };
        let start = CallStart::now();
        let mut outcome = turn.run();
        live.complete_write(&mut outcome);
        let took = clock::now() - now;
        request.service.call_ended(start, took);
        self.note_costs(guard, request, &outcome, now, took);
        if span.is_recorded() {
            span.text("stead.entity", &guard.actor.address.to_string());
            note_end(&mut span, &outcome);
        }
        if self.must_run_again(&guard.actor, &live, request, &outcome) {
            return None;
        }
        if let Some(answer) = self.apply_origin(&live, request, &mut outcome, role) {
            return Some(answer.into());
        }
        if request.chain.origin_ms().is_some() || request.chain.repeater().is_some() {
            self.report_reuse(&live, request, &outcome, was_new);
        }
        if let Some(canary) = &live.canary {
            // The first command after loading is slower than the others.
            let took = (live.turns > 1).then_some(took);
            canary.note(&guard.actor.address, turn_end(request, &outcome, took));
        }
        let keeps_instance = outcome.keeps_instance(request);
        let result = self.end_turn(guard, &mut live, request, outcome, role, &span);
        if keeps_instance {
            self.keep_instance(guard, live, request, now);
        }
        Some(result)
    }

    fn end_turn(
        &self,
        guard: &mut TurnGuard,
        live: &mut LiveInstance,
        request: &Request,
        outcome: TurnOutcome,
        role: TurnRole,
        span: &Span,
    ) -> TurnResult {
        match outcome {
            TurnOutcome::Answered(answer) => self.answered(guard, live, request, answer).into(),
            TurnOutcome::Sent(answer, dispatch) => {
                Self::sent(live, request, answer, dispatch).into()
            }
            TurnOutcome::Changed(change) => {
                self.changed(guard, live, request, change, role, span.trace())
            }
            TurnOutcome::Crashed(failure) => self.crashed(guard, live, request, &failure).into(),
            TurnOutcome::Outdated => CallError::NotHere.into(),
        }
    }

    fn answered(
        &self,
        guard: &TurnGuard,
        live: &LiveInstance,
        request: &Request,
        mut answer: Result<Answer, Status>,
    ) -> PendingAnswer {
        if matches!(answer, Ok(Answer::Forward(_))) && request.may_only_read() {
            answer = Err(request.must_only_read());
        }
        if live.service.kind == Kind::Workflow
            && let Ok(Answer::Reply(reply)) = &mut answer
            && let Err(refusal) = self.workflow_replied(guard, live, request, reply)
        {
            answer = Err(refusal);
        }
        live.answer(answer)
    }

    fn sent(
        live: &LiveInstance,
        request: &Request,
        answer: Answer,
        dispatch: Box<ConnectionDispatch>,
    ) -> PendingAnswer {
        if request.may_only_read() {
            return request.must_only_read().into();
        }
        if let Some(connections) = &live.connections {
            connections.hub.dispatch(dispatch, TurnProof::FromMemory(live.last_write.clone()));
        }
        PendingAnswer {
            after_commit: AfterCommit::ConfirmSender(live.fence),
            ..live.answer(Ok(answer))
        }
    }

    fn changed(
        &self,
        guard: &mut TurnGuard,
        live: &mut LiveInstance,
        request: &Request,
        mut change: Box<EntityChange>,
        role: TurnRole,
        trace: Trace,
    ) -> TurnResult {
        if request.may_only_read() {
            return request.must_only_read().into();
        }
        let time = WriteTime::of(&change, role, &request.sent_by, &mut live.calendars);
        let snapshot_crash = change.snapshot_crash.take();
        let result = match time {
            WriteTime::Now if live.service.kind == Kind::Workflow => {
                self.store_workflow(guard, live, *change, request, &trace).into()
            }
            WriteTime::Now => self.store(guard, live, *change, &trace).into(),
            WriteTime::Held(held_for) => guard.hold(*change, held_for, trace),
        };
        if let Some(failure) = snapshot_crash {
            self.record_crash(live, guard, request, &failure, "snapshot".into());
        }
        result
    }

    #[cold]
    fn crashed(
        &self,
        guard: &mut TurnGuard,
        live: &mut LiveInstance,
        request: &Request,
        failure: &Failure,
    ) -> PendingAnswer {
        let method = &request.method.name;
        self.record_crash(live, guard, request, failure, format!("handle {method}"));
        let status = failure.to_status(|| {
if matches!(failure, Failure::Memory { .. }) {
return format!(
                    "the entity crashed while it handled {method}, because it ran out of memory; nothing was changed. \
                     Divide its data among entities, or deploy it with a higher memory_max_mib"
);
}
            format!(
                "the entity crashed while it handled {method}; nothing was changed, and `stead entity get` shows why"
            )
        });
        if matches!(failure, Failure::NoRoom { .. }) {
            guard.no_room = Some(status.clone());
        } else if live.service.kind == Kind::Workflow {
            self.workflow_crashed(guard, live, request);
        }
        live.answer(Err(status))
    }

    /// Gives the instance back to the guard, for the next turn. `began` is the start of this one.
    fn keep_instance(
        &self,
        guard: &mut TurnGuard,
        mut live: Box<LiveInstance>,
        request: &Request,
        began: Instant,
    ) {
        let is_first_turn = live.turns == 1;
        let memory_bytes = live.count_memory();
        if (is_first_turn || memory_bytes > guard.actor.memory_bytes()) && live.is_alone() {
            self.note_growth(&guard.actor.address, request, memory_bytes);
        }
        guard.actor.note_size(live.seq, &live.life, memory_bytes);
        if !live.instance.is_displaced()
            && let Some(reason) = live.member.as_mut().and_then(|member| member.had_turn(began))
        {
            self.move_out(&guard.actor, &live.service, reason);
        }
        guard.live = Some(live);
    }
}
