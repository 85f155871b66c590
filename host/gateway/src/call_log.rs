//! Logs every call of a function: in the access log, and at level debug for developers. The target has a name of its
//! own, so that these lines can be had without others: `stead dev` shows them.

use std::sync::Arc;

use http::StatusCode;
use http::request::Parts;
use prost_reflect::DynamicMessage;
use tracing::Level;

use crate::backend::CallContext;
use crate::route::{Callee, Endpoint};
use stead_admin::AdminMethod;
use stead_common::clock::{self, Instant};
use stead_common::trace::Trace;
use stead_common::{CLAIM, Code, Status, text};
use stead_otlp::access_log::{self, AccessRecord};

const TARGET: &str = "stead_calls";

/// A call that runs. If it is dropped before it ends, its caller has left.
///
/// Empty if no log wants the call. Boxed, because it is part of every call's future.
#[derive(Default)]
pub struct LoggedCall(Option<Box<CallEntry>>);

struct CallEntry {
    method: Arc<str>,
    /// For developers; none for calls of operators. Empty for calls that are not for an entity.
    entity_id: Option<String>,
    begin: Instant,
    access: Option<AccessRecord>,
}

impl LoggedCall {
    /// Whether any log wants calls.
    pub fn is_wanted() -> bool {
        access_log::is_on() || tracing::enabled!(target: TARGET, Level::DEBUG)
    }

    pub fn begin(endpoint: &Endpoint, payload: &[u8], context: &CallContext) -> Self {
        if !Self::is_wanted() {
            return Self(None);
        }
        let (entity, entity_id) = match &endpoint.callee {
            Callee::Function { service, method } => {
                let id = method.key.as_ref().and_then(|key| key.read(payload).ok());
                let entity = id.as_ref().filter(|_| service.kind.has_entities());
                let entity = entity.map(|id| format!("{}/{id}", service.journal));
                (entity, Some(id.map(|id| id.to_string()).unwrap_or_default()))
            }
            Callee::Admin if AdminMethod::named(&endpoint.method).is_ok_and(|it| it.is_logged) => {
                (named_by_operator(endpoint, payload), None)
            }
            Callee::Admin | Callee::Host => return Self(None),
        };
        let access = access_log::is_on().then(|| {
            let user = subject(&context.metadata);
            let entity = entity.unwrap_or_default();
            let mut record =
                AccessRecord::begin(&entity, user, &context.request_id, &context.trace);
            record.text("stead.admin.role", context.role.map_or("", |role| role.name()));
            record
        });
        let (method, begin) = (endpoint.path.clone(), clock::now());
        Self(Some(Box::new(CallEntry { method, entity_id, begin, access })))
    }

    /// For an HTTP handler or a static file. The query is left out, because it may have secrets.
    pub fn of_request(parts: &Parts, request_id: &str, trace: &Trace) -> Self {
        Self(Self::is_wanted().then(|| {
            Box::new(CallEntry {
                method: text::printable(&format!("{} {}", parts.method, parts.uri.path()), 200)
                    .into(),
                entity_id: Some(String::new()),
                begin: clock::now(),
                access: access_log::is_on().then(|| AccessRecord::begin("", "", request_id, trace)),
            })
        }))
    }

    pub fn name_user(&mut self, metadata: &[(String, String)]) {
        self.add("user.id", subject(metadata));
    }

    /// Ends such a request. `reason` is that of the host's own error.
    pub fn responded(mut self, status: StatusCode, reason: &str) {
        self.add("http.response.status_code", status.as_str());
        let code = if status.is_server_error() { Code::Internal } else { Code::Ok };
        self.log_as(code, status.as_str(), reason);
    }

    fn add(&mut self, name: &str, value: &str) {
        if let Some(record) = self.0.as_mut().and_then(|entry| entry.access.as_mut()) {
            record.text(name, value);
        }
    }

    /// Passes the answer on.
    pub fn end<T>(mut self, answer: Result<T, Status>) -> Result<T, Status> {
        match &answer {
            Ok(_) => self.log(Code::Ok, ""),
            Err(status) => self.log(status.code, &status.message),
        }
        answer
    }

    fn log(&mut self, code: Code, reason: &str) {
        if self.0.is_some() {
            self.log_as(code, code.name(), reason);
        }
    }

    fn log_as(&mut self, code: Code, shown: &str, reason: &str) {
        let Some(entry) = self.0.take() else { return };
        let (method, took) = (entry.method.trim_start_matches('/'), entry.begin.elapsed());
        if let Some(record) = entry.access {
            record.end(method, code, took);
        }
        if let Some(entity) = entry.entity_id.as_deref() {
            let took_us = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
            tracing::debug!(target: TARGET, method, entity, took_us, code = shown, reason, "called");
        }
    }
}

impl Drop for LoggedCall {
    fn drop(&mut self) {
        self.log(Code::Cancelled, "the caller left, or its deadline has passed");
    }
}

fn subject(metadata: &[(String, String)]) -> &str {
    let subject = metadata.iter().find(|(name, _)| name.strip_prefix(CLAIM) == Some("sub"));
    subject.map_or("", |(_, user)| user)
}

/// The entity type and the id in a request of the admin API, as far as it has them.
fn named_by_operator(endpoint: &Endpoint, payload: &[u8]) -> Option<String> {
    let request = DynamicMessage::decode(endpoint.input.clone(), payload).ok()?;
    let text = |name| Some(request.get_field_by_name(name)?.as_str()?.to_owned());
    let parts = ["entity_type", "journal", "id", "entity_id"].into_iter().filter_map(text);
    Some(parts.filter(|part| !part.is_empty()).collect::<Vec<_>>().join("/"))
}
