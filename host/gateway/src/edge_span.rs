//! The span of a request, from its head to the end of its answer.

use http::request::Parts;
use http::{Response, Version};

use crate::pages;
use crate::protocol::{Codec, Protocol};
use crate::route::{Callee, Endpoint};
use stead_codec::frame::GRPC_STATUS;
use stead_common::trace::{self, Span, SpanKind, Trace};
use stead_common::{Code, Status};

/// Empty if the request is not recorded.
#[derive(Default)]
pub struct EdgeSpan {
    span: Span,
    /// The name of the RPC system; none for plain HTTP.
    system: Option<&'static str>,
    is_over: bool,
}

impl EdgeSpan {
    /// Decides whether the request is recorded. `metadata` is what its function gets.
    pub fn begin(
        parts: &Parts,
        scheme: &str,
        protocol: Protocol,
        is_connect: bool,
        metadata: &mut [(String, String)],
    ) -> Self {
        let Some(tracer) = trace::tracer() else { return Self::default() };
        let headers = &parts.headers;
        let trace = tracer.enter(|name| headers.get(name)?.to_str().ok());
        if !trace.is_recorded() {
            tracer.leave_out(metadata);
            return Self::default();
        }
        let system = match protocol {
            Protocol::Grpc | Protocol::GrpcWeb { .. } | Protocol::UnknownGrpc => Some("grpc"),
            Protocol::Connect(_) | Protocol::Http(Some(Codec::Proto)) => Some("connectrpc"),
            Protocol::Http(_) => is_connect.then_some("connectrpc"),
        };
        let method = parts.method.as_str();
        let mut span = trace.span(SpanKind::Server, format_args!("{}", system.unwrap_or(method)));
        let header = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
        match system {
            Some(system) => span.text("rpc.system.name", system),
            None => {
                span.text("http.request.method", method);
                span.text("url.path", parts.uri.path());
                span.text("url.scheme", scheme);
            }
        }
        let host = parts.uri.host().or_else(|| header("host").map(pages::name_of));
        span.text("server.address", host.unwrap_or_default());
        span.text("network.protocol.name", "http");
        let version = if parts.version == Version::HTTP_2 { "2" } else { "1.1" };
        span.text("network.protocol.version", version);
        if let Some(agent) = header("user-agent") {
            span.text("user_agent.original", agent);
        }
        Self { span, system, is_over: false }
    }

    /// The place of the call.
    pub fn trace(&self) -> Trace {
        self.span.trace()
    }

    /// The method is known. Health checks and reflection are left out: they are many, and say nothing.
    pub fn calls(&mut self, endpoint: &Endpoint, request_id: &str) {
        if !self.span.is_recorded() {
            return;
        }
        if !matches!(endpoint.callee, Callee::Function { .. }) {
            return self.span.discard();
        }
        let path = endpoint.path.trim_start_matches('/');
        self.span.text("rpc.method", path);
        self.span.text("stead.request.id", request_id);
        if self.system.is_some() {
            self.span.rename(format_args!("{path}"));
        }
    }

    /// The HTTP template that led to the method, or its path.
    pub fn route(&mut self, method: &str, route: &str) {
        if self.system.is_none() {
            self.span.text("http.route", route);
            self.span.rename(format_args!("{method} {route}"));
        }
    }

    pub fn answered<T>(&mut self, answer: &Result<T, Status>) {
        self.is_over = true;
        if self.system.is_some() {
            self.span.answered(answer);
        }
    }

    /// The head of the answer is there. Errors that no function has given are only in it.
    pub fn responded<B>(&mut self, response: &Response<B>) {
        if !self.span.is_recorded() {
            return;
        }
        let status = response.status();
        if self.system.is_none() {
            self.span.number("http.response.status_code", status.as_u16().into());
            if status.is_server_error() {
                self.span.fail(status.as_str(), "");
            }
        } else if !self.is_over {
            let code = response
                .headers()
                .get(GRPC_STATUS)
                .and_then(|value| Code::from_u32(value.to_str().ok()?.parse().ok()?));
            let code = code.unwrap_or(if status.is_success() { Code::Ok } else { Code::Unknown });
            self.span.text("rpc.response.status_code", code.grpc_name());
        }
        self.is_over = true;
    }
}

impl Drop for EdgeSpan {
    fn drop(&mut self) {
        if !self.is_over {
            self.span.fail("CANCELLED", "the caller left, or its deadline has passed");
        }
    }
}
