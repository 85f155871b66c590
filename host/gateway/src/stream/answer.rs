//! A streamed answer as an HTTP body. If the client disconnects, the body is dropped, which cancels the call.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream;
use http::HeaderValue;
use http_body::Frame;
use prost::Message as _;
use prost_reflect::MessageDescriptor;
use stead_proto::google::api::HttpBody;

use crate::body::Body;
use crate::exchange::{Exchange, log_failure};
use crate::limits;
use crate::route::Endpoint;
use crate::stream::format::StreamFormat;
use crate::stream::keep_alive;
use crate::stream::source::{AnswerSource, SentMessage};
use crate::{answer_metadata, error, raw_body, write_tokens};
use stead_common::{Code, Status};
use stead_runtime::request::KnownWrites;

pub struct StreamedAnswer {
    format: StreamFormat,
    output: MessageDescriptor,
    source: AnswerSource,
    /// A message that was received before the answer began.
    first: Option<SentMessage>,
    /// The `id` line with the position at which the feed has begun, until a message is sent.
    start_id: Option<String>,
    request_id: Arc<str>,
    path: Arc<str>,
    answer_metadata: answer_metadata::Slot,
    writes: Option<Arc<KnownWrites>>,
    ended: bool,
}

impl StreamedAnswer {
    pub fn new(
        format: StreamFormat,
        source: AnswerSource,
        endpoint: &Endpoint,
        exchange: &Exchange<'_>,
    ) -> Self {
        Self {
            format,
            output: endpoint.output.clone(),
            source,
            first: None,
            start_id: None,
            request_id: exchange.request_id.clone(),
            path: endpoint.path.clone(),
            answer_metadata: exchange.answer_metadata.clone(),
            writes: exchange.writes.clone(),
            ended: false,
        }
    }

    /// Lets a client of server-sent events connect again at this position.
    pub fn beginning_at(mut self, position: &str) -> Self {
        if self.format == StreamFormat::Events {
            self.start_id = Some(format!("id: {position}\n"));
        }
        self
    }

    /// Waits for the first message, for an error in its place, or for the end.
    pub async fn with_first(mut self, within: Duration) -> Result<Self, Status> {
        // A live answer may be what the client has.
        let is_raw_connection =
            self.format == StreamFormat::Raw && matches!(self.source, AnswerSource::Connection(_));
        let within =
            if self.source.is_live() && !is_raw_connection { Duration::ZERO } else { within };
        let first = poll_fn(|cx| self.source.poll_next(cx));
        if let Ok(first) = tokio::time::timeout(within, first).await {
            self.first =
                first.inspect_err(|status| log_failure(status, &self.request_id, &self.path))?;
        }
        Ok(self)
    }

    /// Waits for the first `google.api.HttpBody`, which says what all of them are.
    pub async fn with_content_type(self) -> Result<(HeaderValue, Self), Status> {
        let answer = match self.first {
            Some(_) => self,
            None => self.with_first(limits::STREAM_DEADLINE_MAX).await?,
        };
        let first = answer.first.as_ref().map(|first| first.reply().clone()).unwrap_or_default();
        let body = HttpBody::decode(first).unwrap_or_default();
        Ok((raw_body::content_type(&body), answer))
    }

    fn poll_message(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<Bytes>, Status>> {
        let message = match self.first.take() {
            Some(first) => Some(first),
            None => ready!(self.source.poll_next(cx))?,
        };
        let (format, output) = (self.format, &self.output);
        Poll::Ready(message.map(|message| message.encode(format, output)).transpose())
    }

    fn end(&mut self, status: Option<&Status>) -> Option<Frame<Bytes>> {
        self.ended = true;
        if let Some(status) = status {
            log_failure(status, &self.request_id, &self.path);
        }
        let mut trailers = answer_metadata::trailers(&self.answer_metadata);
        if let Some(writes) = &self.writes {
            write_tokens::write(writes, &mut trailers);
        }
        if let StreamFormat::Grpc { .. } = self.format {
            let ok = Status::new(Code::Ok, "");
            error::grpc_trailers(status.unwrap_or(&ok), &mut trailers);
            return Some(Frame::trailers(trailers));
        }
        let mut end = self.format.end_of(&self.output, status, &trailers);
        // Not at the opening, because some libraries turn a lone id into an empty message, on which their readers fail.
        if let Some(id) = self.start_id.take() {
            end = [id.as_bytes(), &end].concat().into();
        }
        (!end.is_empty()).then(|| Frame::data(end))
    }

    pub fn into_body(mut self) -> Body {
        // A space before the end of an action's stream would be a line without JSON.
        let may_fill = self.source.is_live() || !matches!(self.format, StreamFormat::Lines);
        let filler = self.format.filler().filter(|_| may_fill);
        let frames = stream::poll_fn(move |cx| self.poll_frame(cx));
        match filler {
            Some(filler) => keep_alive::with_filler(frames, filler),
            None => Body::new(frames),
        }
    }

    fn poll_frame(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        if self.ended {
            return Poll::Ready(None);
        }
        let frame = match ready!(self.poll_message(cx)) {
            Ok(Some(message)) => {
                self.start_id = None;
                Some(Frame::data(message))
            }
            Ok(None) => self.end(None),
            Err(status) => {
                self.source.abort();
                let end = self.end(Some(&status));
                if self.format == StreamFormat::Raw {
                    return Poll::Ready(Some(Err(status)));
                }
                end
            }
        };
        Poll::Ready(frame.map(Ok))
    }
}
