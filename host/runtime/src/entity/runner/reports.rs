//! What metrics, logs, traces and canaries are told of a turn.

use std::time::Duration;

use crate::entity::actor::TurnGuard;
use crate::entity::change::TurnOutcome;
use crate::entity::crash::CrashReport;
use crate::entity::heavy::TurnCosts;
use crate::entity::instance::LiveInstance;
use crate::entity::runner::Runner;
use crate::request::Request;
use stead_common::Code;
use stead_common::clock::{self, Instant};
use stead_common::telemetry::CrashLabels;
use stead_common::trace::Span;
use stead_registry::canary::TurnEnd;
use stead_wasm::{Answer, Failure};

impl Runner {
    /// Counts what a turn took, for its method and its entity.
    pub(super) fn note_costs(
        &self,
        guard: &TurnGuard,
        request: &Request,
        outcome: &TurnOutcome,
        now: Instant,
        took: Duration,
    ) {
        let written_bytes = match outcome {
            TurnOutcome::Changed(change) => change.write.bytes() as u64,
            TurnOutcome::Answered(_)
            | TurnOutcome::Sent(..)
            | TurnOutcome::Crashed(_)
            | TurnOutcome::Outdated => 0,
        };
        request.method.metrics_of(&request.service.name, &self.metrics).ran(took, written_bytes);
        let costs = TurnCosts { calls: 1, nanos: took.as_nanos() as u64, written_bytes };
        self.heavy.note(&guard.actor.address, now, costs);
    }

    pub(super) fn record_crash(
        &self,
        live: &LiveInstance,
        guard: &TurnGuard,
        request: &Request,
        failure: &Failure,
        during: String,
    ) {
        let address = &guard.actor.address;
        let service = live.service.name.to_arc();
        let report = CrashReport::of(failure, during);
        report.add_output(&live.service, address.id.as_str(), request.request_id.clone());
        if let Some(left_out) = self.crashes.warnings.admit(&service, clock::now()) {
            tracing::warn!(
                %address, what = report.what, during = report.during, reason = report.reason,
                request_id = &*request.request_id, left_out, "entity crashed"
            );
        }
        let labels = CrashLabels { service, what: report.what };
        self.metrics.crashes.get_or_create(&labels).inc();
        self.crashes.record(address, report);
    }
}

pub(super) fn note_end(span: &mut Span, outcome: &TurnOutcome) {
    match outcome {
        TurnOutcome::Answered(answer) => span.answered(answer),
        TurnOutcome::Sent(..) => span.answered(&Ok(())),
        TurnOutcome::Changed(change) => {
            span.number("stead.events", change.write.events.len() as u64);
            span.number("stead.effects", change.write.effects.len() as u64);
        }
        TurnOutcome::Crashed(failure) => span.fail(failure.label(), &failure.to_string()),
        TurnOutcome::Outdated => span.fail("outdated", "the step runs once more"),
    }
}

pub(super) fn turn_end(
    request: &Request,
    outcome: &TurnOutcome,
    took: Option<Duration>,
) -> TurnEnd {
    match outcome {
        TurnOutcome::Changed(_)
        | TurnOutcome::Sent(..)
        | TurnOutcome::Answered(Ok(Answer::Forward(_)))
            if request.may_only_read() =>
        {
            TurnEnd::Rejected(Code::FailedPrecondition)
        }
        TurnOutcome::Crashed(_) => TurnEnd::Crashed,
        TurnOutcome::Answered(Err(status)) => TurnEnd::Rejected(status.code),
        TurnOutcome::Answered(Ok(_))
        | TurnOutcome::Sent(..)
        | TurnOutcome::Changed(_)
        | TurnOutcome::Outdated => TurnEnd::Answered(took),
    }
}
