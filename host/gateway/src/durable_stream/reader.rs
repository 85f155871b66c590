//! One reader of a stream. It waits for events as the caller of a live method does, so it notices nothing of shards that
//! move and of nodes that die.

use std::sync::LazyLock;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt as _, TryFutureExt as _};

use crate::durable_stream::extent::StreamExtent;
use crate::durable_stream::position::{ReadStart, StreamOffset};
use crate::journal_pages::JournalPages;
use crate::limits;
use stead_common::clock::{self, Instant};
use stead_common::{Address, Code, JournalName, LogThrottle, Status};
use stead_runtime::live_query::LiveCaller;

pub struct StreamReader {
    pages: JournalPages,
    address: Address,
    pub extent: StreamExtent,
    /// The offset after the last event that was read.
    pub position: u64,
    mark: Option<u64>,
    /// The store's timeline when the reader began.
    timeline: Option<String>,
    /// The live call begins when the reader first waits.
    changes: BoxStream<'static, Result<StreamExtent, Status>>,
}

impl StreamReader {
    pub async fn new(
        pages: JournalPages,
        address: Address,
        extent: StreamExtent,
        start: ReadStart,
        live: BoxFuture<'static, Result<LiveCaller, Status>>,
    ) -> Result<Self, Status> {
        let (position, mark) = match start {
            ReadStart::Beginning => (extent.before, None),
            ReadStart::Now => (extent.last, None),
            ReadStart::After(offset) => (offset.position, offset.mark),
        };
        if mark.is_some() && position > extent.last {
            return Err(other_history());
        }
        extent.check(position)?;
        if matches!(start, ReadStart::After(_)) && position > 0 && mark.is_none() {
            warn_of_unmarked_offset(&address.journal);
        }
        let answers =
            live.map_ok(|mut caller| stream::poll_fn(move |cx| caller.poll_next(cx).map(Some)));
        let changes = answers
            .try_flatten_stream()
            .map(|answer| StreamExtent::of(answer.map(|answer| answer.reply.clone())));
        let changes = changes.boxed();
        let timeline = pages.timeline();
        let mut reader = Self { pages, address, extent, position, mark, timeline, changes };
        if mark.is_some() || reader.is_up_to_date() {
            reader.check_mark().await?;
        }
        Ok(reader)
    }

    /// Fails unless the position follows the event that the reader has had, in the same life.
    async fn check_mark(&mut self) -> Result<(), Status> {
        let found = self.extent.mark_at(self.position, &self.address, &self.pages).await?;
        if self.mark.is_some() && self.mark != found {
            return Err(other_history());
        }
        self.mark = found;
        Ok(())
    }

    pub fn offset(&self) -> StreamOffset {
        StreamOffset { position: self.position, mark: self.mark }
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
                extent.check_follows(&self.extent, self.position)?;
                self.extent = extent;
            }
        }
        Ok(())
    }

    /// None if the page has nothing for the client.
    pub async fn next_page(&mut self) -> Result<Option<Bytes>, Status> {
        let (mut position, mut pieces, mut bytes) = (self.position, Vec::new(), 0);
        loop {
            let wanted = self.extent.page_after(position, &self.address);
            let (after, last) = (wanted.after, wanted.last);
            let page = self.pages.read(wanted).await?;
            let has_failed_over = self.pages.timeline() != self.timeline;
            if (page.has_lives || has_failed_over) && self.mark.is_some() {
                self.check_mark().await?;
            }
            position += page.end - after;
            bytes += page.data.as_ref().map_or(0, Bytes::len);
            pieces.extend(page.data);
            // A page that has room left goes on in the next part of a fork.
            let is_full = page.end < last
                || bytes >= limits::DURABLE_STREAM_PAGE_BYTES
                || position - self.position >= limits::DURABLE_STREAM_PAGE_EVENTS as u64;
            if is_full || position == self.extent.last {
                (self.position, self.mark) = (position, page.mark.or(self.mark));
                return Ok(self.extent.format.concat(pieces));
            }
        }
    }
}

/// Such an offset is not refused, because earlier releases gave it, and so does a write whose mark cannot be read.
fn warn_of_unmarked_offset(journal: &JournalName) {
    static WARNINGS: LazyLock<LogThrottle<JournalName>> =
        LazyLock::new(|| LogThrottle::new(1, limits::UNMARKED_OFFSETS_WARNED_EVERY));
    if let Some(left_out) = WARNINGS.admit(journal, clock::now()) {
        tracing::warn!(
            %journal,
            left_out,
            "a reader of a durable stream has sent an offset that cannot be checked, because it is only a number; \
             if a backup was restored or the id was used again since, the reader must begin again with offset=-1"
        );
    }
}

fn other_history() -> Status {
    let sentence = "offset is of another history of this stream, as after a restore, or its event is no longer kept; begin again with offset=-1";
    Status::new(Code::OutOfRange, sentence).with_http(410)
}
