//! One reader of a stream. It waits for events as the caller of a live method does, so it notices nothing of shards that
//! move and of nodes that die.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt as _, TryFutureExt as _};
use http::{HeaderValue, StatusCode};
use prost::Message as _;
use stead_proto::stream::v1::Stream;

use crate::durable_stream::position::ReadStart;
use crate::error;
use crate::journal_pages::{JournalPages, PageFormat, WantedPage};
use stead_common::clock::Instant;
use stead_common::{Address, Code, Status, limits};
use stead_runtime::live_query::LiveCaller;

/// The reply of the entity, checked and with its defaults.
pub struct StreamExtent {
    /// The stream has the events after `before`, up to `last`.
    before: u64,
    pub last: u64,
    /// The newest event of the journal.
    newest: u64,
    pub is_closed: bool,
    pub content_type: HeaderValue,
    pub format: PageFormat,
    pub long_poll: Duration,
    pub write_status: StatusCode,
}

impl StreamExtent {
    pub fn of(reply: Bytes) -> Result<Self, Status> {
        let wrong =
            |what| Status::internal(format!("the function's stead.stream.v1.Stream {what}"));
        let stream = Stream::decode(reply).map_err(|_| wrong("cannot be read"))?;
        let media_type = stream.content_type.split(';').next().unwrap_or_default();
        let format = match &*media_type.trim().to_ascii_lowercase() {
            _ if stream.content_type.is_empty() => PageFormat::Events(stream.event_types),
            "application/json" => PageFormat::Json,
            name if name.starts_with("text/") => PageFormat::Text,
            _ => PageFormat::Binary,
        };
        let content_type = match &*stream.content_type {
            "" => error::JSON,
            given => given.try_into().map_err(|_| wrong("has a content_type that is no header"))?,
        };
        let write_status = match stream.write_status {
            0 => Some(StatusCode::NO_CONTENT),
            status @ 200..500 => StatusCode::from_u16(status as u16).ok(),
            _ => None,
        };
        let newest = stream.newest_event;
        let last = stream.last_event.map_or(newest, |last| last.min(newest));
        Ok(Self {
            before: stream.first_event.saturating_sub(1).min(last),
            last,
            newest,
            is_closed: stream.closed,
            content_type,
            format,
            long_poll: match stream.long_poll_ms {
                0 => limits::DURABLE_STREAM_LONG_POLL_MAX,
                ms => limits::DURABLE_STREAM_LONG_POLL_MAX.min(Duration::from_millis(ms.into())),
            },
            write_status: write_status
                .ok_or_else(|| wrong("needs a write_status from 200 to 499"))?,
        })
    }

    fn check(&self, position: u64) -> Result<(), Status> {
        let (place, status) = match position {
            _ if position < self.before => ("before the beginning", 410),
            _ if position > self.last => ("behind the end", 400),
            _ => return Ok(()),
        };
        let sentence = format!("offset is {place} of the stream; begin again with offset=-1");
        Err(Status::new(Code::OutOfRange, sentence).with_http(status))
    }
}

pub struct StreamReader {
    pages: JournalPages,
    address: Address,
    pub extent: StreamExtent,
    /// The number of the last event that was read.
    pub position: u64,
    /// The live call begins when the reader first waits.
    changes: BoxStream<'static, Result<StreamExtent, Status>>,
}

impl StreamReader {
    pub fn new(
        pages: JournalPages,
        address: Address,
        extent: StreamExtent,
        start: ReadStart,
        live: BoxFuture<'static, Result<LiveCaller, Status>>,
    ) -> Result<Self, Status> {
        let position = match start {
            ReadStart::Beginning => extent.before,
            ReadStart::Now => extent.last,
            ReadStart::After(seq) => seq,
        };
        extent.check(position)?;
        let answers =
            live.map_ok(|mut caller| stream::poll_fn(move |cx| caller.poll_next(cx).map(Some)));
        let changes =
            answers.try_flatten_stream().map(|answer| StreamExtent::of(answer?.reply.clone()));
        Ok(Self { pages, address, extent, position, changes: changes.boxed() })
    }

    pub fn is_up_to_date(&self) -> bool {
        self.position == self.extent.last
    }

    pub fn has_ended(&self) -> bool {
        self.is_up_to_date() && self.extent.is_closed
    }

    /// Returns when there are events to read, when the stream is closed, or at `until`.
    pub async fn wait(&mut self, until: Instant) -> Result<(), Status> {
        while self.is_up_to_date() && !self.extent.is_closed {
            let Ok(Some(extent)) = tokio::time::timeout_at(until, self.changes.next()).await else {
                break;
            };
            let extent = extent?;
            // Other readers share the live call, whose answer may be older than this reader's first.
            if extent.newest > self.extent.newest {
                extent.check(self.position)?;
                self.extent = extent;
            }
        }
        Ok(())
    }

    /// None if the page has nothing for the client.
    pub async fn next_page(&mut self) -> Result<Option<Bytes>, Status> {
        let wanted = WantedPage {
            address: self.address.clone(),
            after: self.position,
            last: self.extent.last,
            format: self.extent.format.clone(),
        };
        let page = self.pages.read(wanted).await?;
        self.position = page.end;
        Ok(page.data)
    }
}
