//! The Durable Streams protocol, at the routes of methods that reply a `stead.stream.v1.Stream`.
//!
//! Every request is a call of the method, so the rules for callers and the entity's own code decide about it. The reply
//! names the newest event, which is durable by then. This node reads the events up to it from the store.
//!
//! So moves of shards and deployments need no rules of their own either. An offset identifies its event by more than
//! the number, because numbers repeat in a restored store.

mod events;
mod extent;
mod position;
mod reader;

use bytes::Bytes;
use futures_util::stream;
use http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, LOCATION, X_CONTENT_TYPE_OPTIONS,
};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, Response, StatusCode};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::backend::CallContext;
use crate::body::Body;
use crate::durable_stream::extent::StreamExtent;
use crate::durable_stream::position::{ReadMode, ReadQuery, ReadStart, StreamOffset};
use crate::durable_stream::reader::StreamReader;
use crate::etag::AnswerTag;
use crate::exchange::Exchange;
use crate::limits;
use crate::route::Endpoint;
use crate::{connect, error};
use stead_common::trace::Trace;
use stead_common::{Status, clock};
use stead_runtime::request::Consistency;

/// The metadata by which a function tells the first call of a GET from HEAD, and from the calls for a reader that waits.
const READ: &str = "stead-stream-read";
const FORK_OFFSET: &str = "stream-fork-offset";
const TRUE: HeaderValue = HeaderValue::from_static("true");

pub async fn serve(
    exchange: &mut Exchange<'_>,
    endpoint: &Endpoint,
    payload: Bytes,
) -> Response<Body> {
    let answer = match exchange.parts.method {
        Method::GET => read(exchange, endpoint, payload).await,
        _ => command(exchange, endpoint, payload).await,
    };
    let mut response = answer.unwrap_or_else(|status| error::json(&status));
    let headers = response.headers_mut();
    headers.entry(CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
    // The bytes and their type may be a stranger's, so browsers must not run them.
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static("sandbox"));
    headers.insert("cross-origin-resource-policy", HeaderValue::from_static("same-origin"));
    response
}

/// HEAD, or a write. The answer says where the stream ends.
async fn command(
    exchange: &mut Exchange<'_>,
    endpoint: &Endpoint,
    payload: Bytes,
) -> Result<Response<Body>, Status> {
    let deadline = exchange.deadline()?;
    // Functions compute with the position.
    for (name, value) in &mut exchange.head.metadata {
        if name == FORK_OFFSET
            && let Some(offset) = StreamOffset::parse(value)
        {
            *value = StreamOffset { mark: None, ..offset }.to_string();
        }
    }
    let journal = exchange.backend.journal_pages().cloned().zip(endpoint.address(&payload));
    let extent = StreamExtent::of(exchange.call(endpoint, payload, deadline).await)?;
    let mark = async {
        let (pages, address) = journal?;
        extent.mark_at(extent.last, &address, &pages).await.ok()?
    };
    // The write is stored, so it must not fail for want of a mark.
    let mark = tokio::time::timeout_at(deadline, mark).await.ok().flatten();
    let mut response = Response::new(Body::empty());
    match exchange.parts.method {
        // With an empty body the answer would say that GET has no bytes.
        Method::HEAD => *response.body_mut() = Body::new(stream::empty()),
        _ => *response.status_mut() = extent.write_status,
    }
    let is_created = response.status() == StatusCode::CREATED;
    let headers = response.headers_mut();
    if is_created && let Some(url) = url(exchange.parts, exchange.scheme) {
        headers.insert(LOCATION, url);
    }
    // Clients take the content type of an error for that of its body.
    if extent.write_status.is_success() {
        headers.insert(CONTENT_TYPE, extent.content_type);
    }
    name_end(headers, StreamOffset { position: extent.last, mark }, extent.is_closed);
    Ok(response)
}

async fn read(
    exchange: &mut Exchange<'_>,
    endpoint: &Endpoint,
    payload: Bytes,
) -> Result<Response<Body>, Status> {
    let query = ReadQuery::parse(exchange.parts.uri.query().unwrap_or_default())?;
    let deadline = exchange.deadline()?;
    let mut reader = open(exchange, endpoint, payload, query.start).await?;
    match query.mode {
        ReadMode::Events => return Ok(events::answer(reader, query.next_cursor())),
        ReadMode::LongPoll => {
            reader.wait(deadline.min(clock::now() + reader.extent.long_poll)).await?
        }
        ReadMode::CatchUp => {}
    }
    let has_waited_in_vain = query.mode == ReadMode::LongPoll && reader.is_up_to_date();
    let data = tokio::time::timeout_at(deadline, reader.next_page()).await;
    let data = data.map_err(|_| too_late())??;
    let mut response = Response::new(Body::empty());
    if has_waited_in_vain {
        *response.status_mut() = StatusCode::NO_CONTENT;
    } else {
        let nothing = if reader.extent.format.is_json() { "[]" } else { "" };
        let data = data.unwrap_or(Bytes::from(nothing));
        let end = (reader.position << 2)
            | (u64::from(reader.is_up_to_date()) << 1)
            | u64::from(reader.has_ended());
        let tag = AnswerTag::of_hash(xxh3_64_with_seed(&data, end));
        let tag = tag.filter(|_| query.start != ReadStart::Now);
        response = match tag.as_ref().and_then(|tag| tag.not_modified(&exchange.parts.headers)) {
            Some(known) => known,
            None => {
                connect::ok(data, reader.extent.content_type.clone(), exchange.head.accept_encoding)
            }
        };
        if let Some(tag) = tag {
            tag.describe(response.headers_mut());
        }
    }
    let headers = response.headers_mut();
    name_end(headers, reader.offset(), reader.has_ended());
    if reader.is_up_to_date() {
        headers.insert("stream-up-to-date", TRUE);
    }
    if query.mode == ReadMode::LongPoll && !reader.has_ended() {
        headers.insert("stream-cursor", query.next_cursor().into());
    }
    Ok(response)
}

/// Asks the entity whether the caller may read, and how far.
async fn open(
    exchange: &mut Exchange<'_>,
    endpoint: &Endpoint,
    payload: Bytes,
    start: ReadStart,
) -> Result<StreamReader, Status> {
    let deadline = exchange.deadline()?;
    let waiting = CallContext {
        metadata: exchange.head.metadata.clone(),
        idempotency_key: None,
        deadline: deadline + limits::DURABLE_STREAM_EVENTS_FOR,
        request_id: exchange.request_id.clone(),
        trace: Trace::default(),
        has_timeout: false,
        answer_metadata: None,
        writes: None,
        consistency: exchange.head.consistency,
        connection: exchange.connection,
        role: None,
    };
    // A stale read cannot store anything.
    if exchange.head.consistency.or(endpoint.consistency) != Some(Consistency::Stale) {
        exchange.head.metadata.push((READ.to_owned(), "true".to_owned()));
    }
    let extent = StreamExtent::of(exchange.call(endpoint, payload.clone(), deadline).await)?;
    // A reader that waits must not keep the permit for large replies.
    exchange.converting = None;
    let Some((pages, address)) = exchange.backend.journal_pages().zip(endpoint.address(&payload))
    else {
        return Err(Status::internal(format!("{} has no journal", endpoint.path)));
    };
    let changes = exchange.backend.live(endpoint, payload, waiting, None);
    let reader = StreamReader::new(pages.clone(), address, extent, start, changes);
    tokio::time::timeout_at(deadline, reader).await.map_err(|_| too_late())?
}

fn too_late() -> Status {
    Status::deadline_exceeded("the deadline passed before the events were read")
}

/// The URL of the request, as its client knows it.
fn url(parts: &Parts, scheme: &str) -> Option<HeaderValue> {
    let header = |name| parts.headers.get(name)?.to_str().ok();
    let scheme = header("x-forwarded-proto").unwrap_or(scheme);
    let host = parts.uri.authority().map(|authority| authority.as_str()).or(header("host"))?;
    HeaderValue::try_from(format!("{scheme}://{host}{}", parts.uri.path())).ok()
}

fn name_end(headers: &mut HeaderMap, offset: StreamOffset, is_closed: bool) {
    if let Ok(offset) = HeaderValue::try_from(offset.to_string()) {
        headers.insert("stream-next-offset", offset);
    }
    if is_closed {
        headers.insert("stream-closed", TRUE);
    }
}
