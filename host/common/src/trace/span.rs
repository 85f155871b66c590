//! One step of a recorded call.

use std::fmt;
use std::sync::Arc;

use opentelemetry::trace::{SpanContext, SpanId};
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::common::v1::{AnyValue, KeyValue};
use opentelemetry_proto::tonic::trace::v1 as otlp;
use opentelemetry_sdk::trace::{IdGenerator, RandomIdGenerator};

use crate::clock::{self, Instant};
use crate::limits::SPAN_TEXT_BYTES_MAX;
use crate::trace::{Trace, TracePlace};
use crate::{Code, Status, text};

pub use otlp::span::SpanKind;

/// A span ends when it is dropped. That of a call that is not recorded is empty, and its methods do nothing.
#[derive(Default)]
pub struct Span(Option<Box<OpenSpan>>);

struct OpenSpan {
    message: otlp::Span,
    began: Instant,
    /// The place of spans under this one.
    place: Arc<TracePlace>,
}

impl Span {
    pub(super) fn begin(above: &Arc<TracePlace>, kind: SpanKind, name: fmt::Arguments<'_>) -> Self {
        let span_id = RandomIdGenerator::default().new_span_id();
        let parent = &above.above;
        let (trace_id, flags) = (parent.trace_id(), parent.trace_flags());
        let state = parent.trace_state().clone();
        let message = otlp::Span {
            trace_id: trace_id.to_bytes().to_vec(),
            span_id: span_id.to_bytes().to_vec(),
            trace_state: state.header(),
            parent_span_id: match parent.span_id() {
                SpanId::INVALID => Vec::new(),
                span_id => span_id.to_bytes().to_vec(),
            },
            flags: flags_of(parent),
            name: text::clip(&name.to_string(), SPAN_TEXT_BYTES_MAX).to_owned(),
            kind: kind.into(),
            start_time_unix_nano: clock::unix_nanos(),
            links: above.links.iter().map(link).collect(),
            ..otlp::Span::default()
        };
        let place = TracePlace {
            tracer: above.tracer,
            above: SpanContext::new(trace_id, span_id, flags, false, state),
            links: Vec::new(),
        };
        Self(Some(Box::new(OpenSpan { message, began: clock::now(), place: Arc::new(place) })))
    }

    pub fn is_recorded(&self) -> bool {
        self.0.is_some()
    }

    /// The place of what happens within this span.
    pub fn trace(&self) -> Trace {
        Trace(self.0.as_ref().map(|open| open.place.clone()))
    }

    pub fn rename(&mut self, name: fmt::Arguments<'_>) {
        if let Some(open) = &mut self.0 {
            open.message.name = text::clip(&name.to_string(), SPAN_TEXT_BYTES_MAX).to_owned();
        }
    }

    /// Sets an attribute. Long texts are cut.
    pub fn text(&mut self, name: &str, value: &str) {
        self.set(name, || Value::StringValue(text::clip(value, SPAN_TEXT_BYTES_MAX).to_owned()));
    }

    pub fn number(&mut self, name: &str, value: u64) {
        self.set(name, || Value::IntValue(i64::try_from(value).unwrap_or(i64::MAX)));
    }

    fn set(&mut self, name: &str, value: impl FnOnce() -> Value) {
        if let Some(open) = &mut self.0 {
            open.message.attributes.push(attribute(name, value()));
        }
    }

    /// Notes the result of a call. Only some errors are the fault of who answers.
    pub fn answered<T>(&mut self, answer: &Result<T, Status>) {
        let Some(open) = &mut self.0 else { return };
        let is_caller = open.message.kind == i32::from(SpanKind::Client);
        let code = Code::of(answer);
        self.text("rpc.response.status_code", code.grpc_name());
        if let Err(status) = answer
            && (is_caller || is_fault(code))
        {
            self.fail(code.grpc_name(), &status.message);
        }
    }

    /// Marks the span as failed. `kind` is one of a few.
    pub fn fail(&mut self, kind: &str, reason: &str) {
        self.text("error.type", kind);
        if let Some(open) = &mut self.0 {
            let message = text::clip(reason, SPAN_TEXT_BYTES_MAX).to_owned();
            let code = otlp::status::StatusCode::Error.into();
            open.message.status = Some(otlp::Status { message, code });
        }
    }

    /// Leaves the span out after all.
    pub fn discard(&mut self) {
        self.0 = None;
    }
}

impl Drop for Span {
    fn drop(&mut self) {
        let Some(open) = self.0.take() else { return };
        let OpenSpan { mut message, began, place } = *open;
        // By the monotonic clock, because the other one may be set.
        let took = u64::try_from(began.elapsed().as_nanos()).unwrap_or(u64::MAX);
        message.end_time_unix_nano = message.start_time_unix_nano.saturating_add(took);
        place.tracer.take(message);
    }
}

pub fn attribute(name: &str, value: Value) -> KeyValue {
    let value = Some(AnyValue { value: Some(value) });
    KeyValue { key: name.to_owned(), value, ..KeyValue::default() }
}

fn link(to: &SpanContext) -> otlp::span::Link {
    otlp::span::Link {
        trace_id: to.trace_id().to_bytes().to_vec(),
        span_id: to.span_id().to_bytes().to_vec(),
        trace_state: to.trace_state().header(),
        flags: flags_of(to),
        ..otlp::span::Link::default()
    }
}

/// The flags of a span with this parent, or of a link.
fn flags_of(other: &SpanContext) -> u32 {
    let is_remote = match other.is_remote() {
        true => otlp::SpanFlags::ContextIsRemoteMask as u32,
        false => 0,
    };
    let says_so = otlp::SpanFlags::ContextHasIsRemoteMask as u32;
    u32::from(other.trace_flags().to_u8()) | says_so | is_remote
}

/// Whether an error is the fault of who answers, as the conventions of gRPC have it.
fn is_fault(code: Code) -> bool {
    matches!(
        code,
        Code::Unknown
            | Code::DeadlineExceeded
            | Code::Unimplemented
            | Code::Internal
            | Code::Unavailable
            | Code::DataLoss
    )
}
