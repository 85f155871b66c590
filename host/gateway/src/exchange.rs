//! A request that is being answered, and the steps that all protocols share.

use std::net::IpAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http::Method;
use http::request::Parts;
use http_body::Body as _;
use http_body_util::BodyExt;
use tokio::sync::SemaphorePermit;

use crate::backend::{Backend, CallContext};
use crate::connections::ConnectionNumber;
use crate::conversions::Conversions;
use crate::edge::Edge;
use crate::edge_span::EdgeSpan;
use crate::head::Head;
use crate::incoming::RequestContent;
use crate::limits;
use crate::protocol::Protocol;
use crate::remote::RemoteEnd;
use crate::route::{Callee, Endpoint, Routes};
use crate::{answer_metadata, asked_headers, write_tokens};
use stead_codec::frame;
use stead_common::budget::{Budget, Reservation};
use stead_common::clock::{self, Instant};
use stead_common::{Code, Status};
use stead_registry::EdgeOptions;
use stead_runtime::entity::RememberedAnswer;
use stead_runtime::request::KnownWrites;

pub struct Exchange<'a> {
    pub backend: &'a dyn Backend,
    pub routes: &'a Routes,
    pub parts: &'a Parts,
    /// `https` if the port has TLS. Requests of HTTP/1.1 do not say that.
    pub scheme: &'static str,
    pub connection: ConnectionNumber,
    pub remote: &'a RemoteEnd,
    pub head: Head<'a>,
    pub request_id: Arc<str>,
    pub span: EdgeSpan,
    pub arrived: Instant,
    pub body_read_timeout: Duration,
    /// The port's budget for request bodies, and the part that this request holds.
    pub bodies: &'a Arc<Budget>,
    pub held: Reservation<&'a Budget>,
    /// The port's permits to convert large messages, and the one that this request has. It is returned before the
    /// call, or with the answer.
    pub conversions: &'a Conversions,
    pub converting: Option<SemaphorePermit<'a>>,
    /// The headers and trailers that the function adds to its answer, once it is called.
    pub answer_metadata: answer_metadata::Slot,
    /// The write tokens of the call, once it is made.
    pub writes: Option<Arc<KnownWrites>>,
    /// Where a reader of the feed has begun, if that was `now`.
    pub feed_position: Option<http::HeaderValue>,
}

/// Such a call compiles and verifies, which on a busy node takes longer than the default deadline of calls.
fn changes_revision(endpoint: &Endpoint) -> bool {
    matches!(endpoint.callee, Callee::Admin)
        && matches!(&*endpoint.method, "Deploy" | "RollBack" | "TakeCanaryStep")
}

impl<'a> Exchange<'a> {
    /// It has no span yet.
    #[inline]
    pub fn new(
        edge: &'a Edge,
        routes: &'a Routes,
        parts: &'a Parts,
        connection: ConnectionNumber,
        remote: &'a RemoteEnd,
        head: Head<'a>,
        request_id: Arc<str>,
    ) -> Self {
        let bodies = edge.bodies.of(remote.client_address(&parts.headers));
        Self {
            backend: &*edge.backend,
            routes,
            remote,
            parts,
            scheme: edge.options.scheme(),
            connection,
            head,
            request_id,
            span: EdgeSpan::default(),
            arrived: clock::now(),
            body_read_timeout: edge.options.body_read_timeout,
            bodies,
            held: bodies.reserve(),
            conversions: &edge.conversions,
            converting: None,
            answer_metadata: None,
            writes: None,
            feed_position: None,
        }
    }

    /// Behind a trusted proxy, it is that of the proxy's client.
    pub fn client_address(&self) -> IpAddr {
        self.remote.client_address(&self.parts.headers)
    }

    /// Checks the headers, and returns until when the caller waits.
    pub fn deadline(&mut self) -> Result<Instant, Status> {
        match self.head.fault.take() {
            Some(fault) => Err(fault),
            None => Ok(self.arrived + self.head.timeout()?),
        }
    }

    /// The same for a streamed call, which by default may take a day.
    pub fn stream_deadline(&mut self) -> Result<Instant, Status> {
        match self.head.fault.take() {
            Some(fault) => Err(fault),
            None => Ok(self.arrived + self.head.stream_timeout()?),
        }
    }

    /// The endpoint with the request's path as its full name.
    pub fn endpoint(&self) -> Result<Arc<Endpoint>, Status> {
        match self.routes.by_path.get(self.parts.uri.path()) {
            Some(endpoint) => Ok(endpoint.clone()),
            None => self.endpoint_by_short_name(),
        }
    }

    /// Accepts a name without its package if the client sent `stead-short-names`.
    pub fn endpoint_by_short_name(&self) -> Result<Arc<Endpoint>, Status> {
        match self.head.short_names {
            true => self.routes.by_short_name(self.parts.uri.path()),
            false => Err(self.unknown_path()),
        }
    }

    /// Why there is nothing at the request's path.
    pub fn unknown_path(&self) -> Status {
        let shown: String = self.parts.uri.path().chars().take(200).collect();
        let mut sentence = format!("nothing is served at {shown}");
        if self.parts.method == Method::POST && shown.matches('/').count() == 2 {
            match self.routes.by_short_name(&shown) {
                Ok(meant) => sentence.push_str(&format!("; did you mean {}?", meant.path)),
                Err(status) => sentence = status.message,
            }
        } else if let Some(elsewhere) = self.routes.elsewhere {
            sentence = format!("{sentence}: {elsewhere}");
        }
        Status::unimplemented(sentence).with_http(404)
    }

    /// An unknown path is `unimplemented` to clients of an RPC protocol, and `not_found` to all others.
    pub fn not_found(&self, mut status: Status) -> Status {
        let is_connect = self.head.connect_version.is_some()
            || self.head.content_type == Some("application/proto")
            || self.parts.uri.query().is_some_and(|query| query.contains("connect=v1"));
        if status.code == Code::Unimplemented && !is_connect {
            status.code = Code::NotFound;
        }
        status
    }

    /// The answer of a cacheable method, if it can be had without a call.
    pub fn remembered(&self, endpoint: &Endpoint, payload: &[u8]) -> Option<Arc<RememberedAnswer>> {
        let is_plain = endpoint.is_cacheable()
            && endpoint.edge().is_none_or(|it| it.limits.is_empty())
            && !self.span.trace().is_recorded();
        let Self { backend, head, routes, arrived, .. } = self;
        is_plain
            .then(|| backend.remembered(endpoint, payload, head, routes.generation, *arrived))?
    }

    pub async fn call(
        &mut self,
        endpoint: &Endpoint,
        payload: Bytes,
        mut deadline: Instant,
    ) -> Result<Bytes, Status> {
        if changes_revision(endpoint) {
            deadline = self.stream_deadline()?;
        }
        // A client with a key may retry, so it has to learn of a forward that failed.
        if self.head.idempotency_key.is_some()
            && matches!(Protocol::of(self.head.content_type), Protocol::Http(_))
        {
            self.answer_metadata = Some(Arc::default());
        }
        let context = self.context(endpoint, deadline)?;
        let mut call = self.backend.call(endpoint, payload, context);
        let answer = clock::until(deadline, Pin::new(&mut call)).await;
        drop(call);
        let answer = answer.unwrap_or_else(|| {
            Err(Status::deadline_exceeded("the call took longer than its deadline allows"))
        });
        if let Err(status) = &answer {
            log_failure(status, &self.request_id, &endpoint.path);
        }
        self.span.answered(&answer);
        if let Ok(reply) = &answer
            && reply.len() >= limits::LARGE_MESSAGE_BYTES
        {
            self.converting = self.conversions.for_reply(reply.len()).await?;
        }
        answer
    }

    /// Counts the call for its client, and adds the headers that its method asks for.
    #[inline(never)]
    fn admit(&mut self, options: &EdgeOptions) -> Result<(), Status> {
        let client = self.client_address();
        if let Some(rates) = self.backend.client_rates() {
            let admitted = rates.admit(&options.limits, &self.head.metadata, client);
            admitted.inspect_err(|status| self.span.answered(&Err::<Bytes, _>(status.clone())))?;
        }
        asked_headers::add(options, self.parts, client, &mut self.head.metadata);
        asked_headers::vary(options, self.parts, &mut self.answer_metadata);
        Ok(())
    }

    /// Every protocol begins its call here. Fails if the client is beyond a rate of the method.
    pub fn context(
        &mut self,
        endpoint: &Endpoint,
        deadline: Instant,
    ) -> Result<CallContext, Status> {
        self.converting = None;
        if self.routes.with_answer_metadata && matches!(endpoint.callee, Callee::Function { .. }) {
            self.answer_metadata = Some(Arc::default());
        }
        if self.routes.with_views {
            self.writes = Some(write_tokens::read(&self.parts.headers));
        }
        self.span.calls(endpoint, &self.request_id);
        if let Some(options) = endpoint.edge() {
            self.admit(options)?;
        }
        Ok(CallContext {
            trace: self.span.trace(),
            metadata: std::mem::take(&mut self.head.metadata),
            idempotency_key: self.head.idempotency_key.take(),
            deadline,
            request_id: self.request_id.clone(),
            has_timeout: self.head.has_timeout(),
            answer_metadata: self.answer_metadata.clone(),
            writes: self.writes.clone(),
            consistency: self.head.consistency,
            connection: self.connection,
            role: self.parts.extensions.get().copied(),
        })
    }

    /// The only message of a gRPC request, whose frame may be in base64.
    pub async fn read_message(
        &mut self,
        body: RequestContent,
        encoding: Option<&str>,
        is_text: bool,
    ) -> Result<Bytes, Status> {
        let mut body = self.read(body, !is_text).await?;
        if is_text {
            body = frame::from_text(&body)?;
        }
        frame::unframe(body, encoding, &mut self.held)
    }

    /// The whole body. A framed one (gRPC) is refused as soon as its frame announces too many bytes.
    pub async fn read(&mut self, mut body: RequestContent, framed: bool) -> Result<Bytes, Status> {
        let deadline = self.arrived + self.body_read_timeout;
        let read = clock::until(deadline, pin!(collect(&mut body, framed, &mut self.held))).await;
        let result = match read {
            Some(result) => result,
            None => {
                let sentence = "the request's body did not arrive in time";
                Err(Status::deadline_exceeded(sentence).with_http(408))
            }
        };
        if result.is_err() {
            self.held.release();
        }
        if let Ok(body) = &result
            && body.len() >= limits::LARGE_MESSAGE_BYTES
            && self.converting.is_none()
        {
            self.converting = self.conversions.for_request().await;
        }
        result
    }
}

/// Logs errors that the caller cannot have caused. The caller knows the request id, which leads to the log lines about
/// the cause.
pub fn log_failure(status: &Status, request_id: &str, path: &str) {
    if !status.is_rejection()
        && matches!(status.code, Code::Internal | Code::Unknown | Code::DataLoss)
    {
        let (code, reason) = (status.code.name(), &*status.message);
        tracing::warn!(request_id, path, code, reason, "a call failed");
    }
}

async fn collect(
    body: &mut RequestContent,
    framed: bool,
    held: &mut Reservation<&Budget>,
) -> Result<Bytes, Status> {
    let most = limits::BODY_BYTES_MAX + if framed { frame::PREFIX_BYTES } else { 0 };
    if body.is_end_stream() {
        return Ok(Bytes::new());
    }
    if body.size_hint().lower() > most as u64 {
        return Err(too_large());
    }
    // Most bodies arrive in one piece, which is then passed on without a copy.
    let mut first = Bytes::new();
    let mut all = BytesMut::new();
    let mut announced = !framed;
    while let Some(piece) = body.frame().await {
        let piece = piece.map_err(|_| Status::invalid_argument("the request's body broke off"))?;
        let Ok(data) = piece.into_data() else { continue };
        held.add(data.len())?;
        if first.is_empty() && all.is_empty() {
            first = data;
        } else {
            // Allocates only for bytes that have arrived, because announced ones may never come.
            if all.is_empty() {
                all.reserve(first.len() + data.len());
                all.extend_from_slice(&first);
            }
            all.extend_from_slice(&data);
        }
        let so_far: &[u8] = if all.is_empty() { &first } else { &all };
        if so_far.len() > most {
            return Err(too_large());
        }
        if !announced {
            announced = frame::announced(so_far)?.is_some();
        }
    }
    Ok(if all.is_empty() { first } else { all.freeze() })
}

fn too_large() -> Status {
    let sentence = format!("the request has more than {} bytes", limits::BODY_BYTES_MAX);
    Status::resource_exhausted(sentence).with_http(413)
}
