//! Checks an entity's `Stream` reply, and maps the offsets of its stream to events in journals.
//!
//! A reply may name parts of other journals of its type, so a fork copies nothing.
//!
//! Reading such an inherited part gives 410 if its source was purged or trimmed, or was deleted and used again. The
//! stream of an id that was deleted and used again has only the events since the deletion.

use std::time::Duration;

use bytes::Bytes;
use http::{HeaderValue, StatusCode};
use prost::Message as _;
use stead_proto::stream::v1::{Inherited, Stream};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::error;
use crate::journal_pages::{JournalPages, PageFormat, WantedPage};
use crate::limits;
use stead_common::{Address, Code, EntityId, Seq, Status};

/// The reply of the entity, checked and with its defaults.
pub struct StreamExtent {
    /// The offsets of the stream's beginning and of its end.
    pub before: u64,
    pub last: u64,
    inherited: Vec<StreamPart>,
    own: StreamPart,
    /// The newest event of the entity's journal.
    pub newest: u64,
    pub is_closed: bool,
    pub content_type: HeaderValue,
    pub format: PageFormat,
    pub long_poll: Duration,
    pub write_status: StatusCode,
}

/// Consecutive events of one journal.
#[derive(PartialEq, Eq)]
struct StreamPart {
    /// None for the stream's own entity.
    entity: Option<EntityId>,
    /// The part has the events after `after`, up to `last`.
    after: u64,
    last: u64,
    cut: u32,
    /// The offset after the last event.
    end: u64,
}

impl StreamPart {
    /// `start` is the offset at which the part before has ended. None if the offsets overflow.
    fn new(start: Option<u64>, events: &Inherited) -> Option<Self> {
        let last = events.last_event;
        let after = events.first_event.saturating_sub(1).min(last);
        let end = start.unwrap_or(after).checked_add(last - after)?;
        let entity = Some(&*events.entity_id).filter(|id| !id.is_empty()).map(EntityId::from);
        Some(Self { entity, after, last, cut: events.cut, end })
    }

    fn start(&self) -> u64 {
        self.end - (self.last - self.after)
    }
}

impl StreamExtent {
    /// A function says with OUT_OF_RANGE that its stream is gone.
    pub fn of(reply: Result<Bytes, Status>) -> Result<Self, Status> {
        let reply = reply.map_err(|status| match status.code {
            Code::OutOfRange => status.with_http(410),
            _ => status,
        })?;
        let wrong =
            |what: &str| Status::internal(format!("the function's stead.stream.v1.Stream {what}"));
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
            given => given
                .as_bytes()
                .try_into()
                .map_err(|_| wrong("has a content_type that is no header"))?,
        };
        let write_status = match stream.write_status {
            0 => Some(StatusCode::NO_CONTENT),
            status @ 200..500 => StatusCode::from_u16(status as u16).ok(),
            _ => None,
        };
        let newest = stream.newest_event;
        if stream.inherited.len() > limits::DURABLE_STREAM_INHERITED_MAX {
            let most = limits::DURABLE_STREAM_INHERITED_MAX;
            return Err(wrong(&format!("inherits more than {most} parts")));
        }
        let ids = 1..=limits::ENTITY_ID_BYTES_MAX;
        if !stream.inherited.iter().all(|part| ids.contains(&part.entity_id.len())) {
            return Err(wrong("inherits a part without a valid entity_id"));
        }
        let mut end = None;
        let mut next = |events: &Inherited| {
            let part = StreamPart::new(end, events).ok_or_else(|| wrong("has too many events"))?;
            end = Some(part.end);
            Ok::<_, Status>(part)
        };
        let inherited = stream.inherited.iter().map(&mut next).collect::<Result<Vec<_>, _>>()?;
        let own = next(&Inherited {
            first_event: stream.first_event,
            last_event: stream.last_event.map_or(newest, |last| last.min(newest)),
            ..Inherited::default()
        })?;
        Ok(Self {
            before: inherited.first().unwrap_or(&own).start(),
            last: own.end,
            inherited,
            own,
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

    /// The next events for a reader at `position`, all from one journal. `own` is the stream's entity.
    pub fn page_after(&self, position: u64, own: &Address) -> WantedPage {
        let part = self.inherited.iter().find(|part| position < part.end).unwrap_or(&self.own);
        self.page_of(part, position, own)
    }

    /// The mark of the offset at `position`. Only the position 0 has none.
    pub async fn mark_at(
        &self,
        position: u64,
        own: &Address,
        pages: &JournalPages,
    ) -> Result<Option<u64>, Status> {
        if position == 0 {
            return Ok(None);
        }
        let wanted = self.page_before(position, own);
        if let Some(mark) = pages.mark(wanted.clone()).await? {
            return Ok(Some(mark));
        }
        // Nothing is left of the event, so offsets with its mark cannot be told from those of another history. New
        // offsets name its place, and the beginning of the stream's own events, which differs in each life.
        let place = format!("{}/{}", wanted.address.id, wanted.last);
        Ok(Some(xxh3_64_with_seed(place.as_bytes(), self.own.after)))
    }

    /// The one event that a reader at `position` has passed last. Only its mark is of use.
    fn page_before(&self, position: u64, own: &Address) -> WantedPage {
        let part = self.inherited.iter().find(|part| position <= part.end).unwrap_or(&self.own);
        let next = self.page_of(part, position, own);
        let (after, last) = (next.after.saturating_sub(1), next.after);
        WantedPage { after, last, format: PageFormat::Binary, ..next }
    }

    fn page_of(&self, part: &StreamPart, position: u64, own: &Address) -> WantedPage {
        let id = part.entity.as_ref().unwrap_or(&own.id).clone();
        WantedPage {
            address: Address { journal: own.journal.clone(), id },
            after: part.last - (part.end - position),
            last: part.last,
            cut: part.cut,
            newest: part.entity.is_none().then_some(Seq(self.newest)),
            format: self.format.clone(),
            is_gone: false,
        }
    }

    /// Checks that an offset which was valid for `earlier` still means the same.
    pub fn check_follows(&self, earlier: &Self, position: u64) -> Result<(), Status> {
        let is_moved = !self.inherited.is_empty() && self.own.after != earlier.own.after;
        if is_moved || self.inherited != earlier.inherited {
            let sentence = "another stream has replaced this one; begin again with offset=-1";
            return Err(Status::new(Code::OutOfRange, sentence).with_http(410));
        }
        self.check(position)
    }

    pub fn check(&self, position: u64) -> Result<(), Status> {
        let (place, status) = match position {
            _ if position < self.before => ("before the beginning", 410),
            _ if position > self.last => ("past the end", 400),
            _ => return Ok(()),
        };
        let sentence = format!("offset is {place} of the stream; begin again with offset=-1");
        Err(Status::new(Code::OutOfRange, sentence).with_http(status))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn part(id: &str, first_event: u64, last_event: u64) -> Inherited {
        Inherited { entity_id: id.into(), first_event, last_event, cut: 0 }
    }

    /// A stream whose own events are 2 to 4.
    fn fork(inherited: Vec<Inherited>) -> Result<StreamExtent, Status> {
        let stream = Stream { inherited, first_event: 2, newest_event: 4, ..Stream::default() };
        StreamExtent::of(Ok(stream.encode_to_vec().into()))
    }

    #[test]
    fn offsets_count_on_through_the_parts_of_a_fork() {
        let extent = fork(vec![part("a", 11, 12), part("empty", 8, 7), part("b", 5, 5)]).unwrap();
        assert_eq!((extent.before, extent.last), (10, 16));
        let own = Address::new("streams", "own");
        let pages = [10, 11, 12, 13, 16].map(|position| {
            let page = extent.page_after(position, &own);
            format!("{} {}..{}", page.address.id, page.after, page.last)
        });
        assert_eq!(pages, ["a 10..12", "a 11..12", "b 4..5", "own 1..4", "own 4..4"]);
    }

    #[test]
    fn a_reader_does_not_go_on_in_another_fork() {
        let [old, new] = ["a", "b"].map(|id| fork(vec![part(id, 1, 2)]).unwrap());
        old.check_follows(&old, 3).unwrap();
        assert_eq!(new.check_follows(&old, 3).unwrap_err().http_status(), 410);
    }

    #[test]
    fn parts_that_cannot_be_are_refused() {
        let many = vec![part("a", 1, 1); limits::DURABLE_STREAM_INHERITED_MAX + 1];
        for inherited in [many, vec![part("", 1, 1)], vec![part("a", 1, u64::MAX)]] {
            assert_eq!(fork(inherited).err().map(|status| status.code), Some(Code::Internal));
        }
    }
}
