//! The services behind a port.
//!
//! A backend is a trait object. That costs a call one allocation; generic code would be compiled
//! for each port.

use std::future::ready;
use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::{Request, Response};

use crate::body::Body;
use crate::client_rates::ClientRates;
use crate::connections::ConnectionNumber;
use crate::head::Head;
use crate::incoming::RequestContent;
use crate::journal_pages::JournalPages;
use crate::route::{Endpoint, Routes};
use crate::stream::connection::ConnectionOpener;
use stead_common::Status;
use stead_common::clock::Instant;
use stead_common::config::AdminRole;
use stead_common::trace::Trace;
use stead_registry::DocumentMethod;
use stead_runtime::action::{Actions, Input, Replies};
use stead_runtime::document::DocumentSession;
use stead_runtime::entity::RememberedAnswer;
use stead_runtime::live_query::LiveCaller;
use stead_runtime::request::{AnswerId, AnswerMetadataSlot, Consistency, KnownWrites};

/// Everything of a call but its payload.
#[derive(Clone, Debug)]
pub struct CallContext {
    /// Without the transport's headers (`grpc-*`, `content-*`, `te`, `host`, ..) and credentials.
    pub metadata: Vec<(String, String)>,
    pub idempotency_key: Option<String>,
    pub deadline: Instant,
    pub request_id: Arc<str>,
    pub trace: Trace,
    /// Whether the caller has set the deadline.
    pub has_timeout: bool,
    /// Where a function's headers and trailers go.
    pub answer_metadata: Option<Arc<AnswerMetadataSlot>>,
    /// The caller's write tokens, and where new ones go.
    pub writes: Option<Arc<KnownWrites>>,
    /// As the caller asks for it; none leaves it to the method.
    pub consistency: Option<Consistency>,
    pub connection: ConnectionNumber,
    /// Only a caller of the admin port has one.
    pub role: Option<AdminRole>,
}

/// A call whose request, answer or both are streams.
pub struct Streamed {
    /// Empty if the request streams.
    pub payload: Bytes,
    pub input: Option<Input>,
    pub replies: Option<Replies>,
}

/// The deployed services, or the admin API.
pub trait Backend: Send + Sync + 'static {
    /// The methods that can be called now. Cheap: called for every request.
    fn routes(&self) -> Arc<Routes>;

    /// A unary call; request and response in protobuf's binary encoding.
    fn call<'a>(
        &'a self,
        endpoint: &'a Endpoint,
        payload: Bytes,
        context: CallContext,
    ) -> BoxFuture<'a, Result<Bytes, Status>>;

    /// The answer of a cacheable method, if it is at hand. Otherwise `call` gives it, or the error.
    /// `generation` is that of the endpoint's [`Routes`].
    fn remembered(
        &self,
        _endpoint: &Endpoint,
        _payload: &[u8],
        _head: &Head<'_>,
        _generation: u64,
        _arrived: Instant,
    ) -> Option<Arc<RememberedAnswer>> {
        None
    }

    /// The reply goes to `call.replies`, if they are there; else it is returned. Dropping the future, or the
    /// receiving end of the replies, cancels the call.
    fn stream(
        &self,
        endpoint: &Endpoint,
        call: Streamed,
        context: CallContext,
    ) -> BoxFuture<'static, Result<Bytes, Status>>;

    /// Begins to answer a call of a live method ([`Endpoint::is_live`]). The caller has the answer `seen`.
    fn live(
        &self,
        endpoint: &Endpoint,
        _payload: Bytes,
        _context: CallContext,
        _seen: Option<AnswerId>,
    ) -> BoxFuture<'static, Result<LiveCaller, Status>> {
        let sentence = format!("{} is not live", endpoint.path);
        Box::pin(ready(Err(Status::internal(sentence))))
    }

    /// Prepares a call of a connection ([`Endpoint::is_connection`]). An operator has no `address`.
    fn connect(
        &self,
        endpoint: &Endpoint,
        _context: CallContext,
        _address: Option<IpAddr>,
    ) -> Result<ConnectionOpener, Status> {
        Err(Status::internal(format!("{} is no connection", endpoint.path)))
    }

    /// Checks the access of a Yjs editor. The future connects it to its document.
    fn document(
        &self,
        endpoint: &Endpoint,
        _document: DocumentMethod,
        _payload: Bytes,
        _context: CallContext,
    ) -> Result<BoxFuture<'static, Result<DocumentSession, Status>>, Status> {
        Err(Status::internal(format!("{} has no document", endpoint.path)))
    }

    /// They run the HTTP handlers of [`Routes::mounts`].
    fn actions(&self) -> Option<&Actions> {
        None
    }

    fn client_rates(&self) -> Option<&ClientRates> {
        None
    }

    /// The journals behind methods that are durable streams ([`Endpoint::is_durable_stream`]).
    fn journal_pages(&self) -> Option<&JournalPages> {
        None
    }

    /// Whether requests to this path go to `intercept` first. Called for every request.
    fn wants(&self, _path: &str) -> bool {
        false
    }

    /// Requests that are not calls (probes, pages, uploads): an answer, or the request back.
    fn intercept(
        &self,
        request: Request<RequestContent>,
    ) -> BoxFuture<'_, Result<Response<Body>, Request<RequestContent>>> {
        Box::pin(ready(Err(request)))
    }
}
