//! A server of the Durable Streams protocol. Each stream is an entity, and the protocol's writes are
//! its commands. The entity keeps no bytes: the host serves readers from the journal.

mod streams {
    stead_sdk::include_proto!("streams");
}
#[allow(dead_code)]
mod google {
    pub mod api {
        stead_sdk::include_proto!("google.api");
    }
}

mod request;

use std::collections::BTreeMap;

use stead_sdk::durable_stream::{Chunk, Stream};
use stead_sdk::{Context, EventSourced, Events, Outcome, Rejection, reject};
use streams::{Created, Deleted, Name, Producer, Streams, Write, Written};

/// Short, because the conformance suite waits for the end of several long-polls.
const LONG_POLL_MS: u32 = 3_000;

#[derive(Default)]
pub struct Log {
    /// The number of events in the journal, those of deleted streams included.
    events: u64,
    created: Option<Created>,
    first_event: u64,
    last_chunk: u64,
    last_write: Written,
    seq: Option<String>,
    producers: BTreeMap<String, Producer>,
}

#[derive(Events)]
pub enum Event {
    Created(Created),
    Chunk(Chunk),
    Written(Written),
    Deleted(Deleted),
}

impl Streams for Log {
    fn create(&self, ctx: &mut Context<Self>, write: Write) -> Outcome<Self, Stream> {
        let body = write.body.unwrap_or_default();
        let (created, written) = (request::created(ctx, &body)?, request::written(ctx)?);
        if self.unexpired(ctx).is_some() {
            if *self.open(ctx)? != created || self.last_write.closes != written.closes {
                reject!(AlreadyExists, "the stream exists with other settings");
            }
            return answer(ctx, 200);
        }
        if body.data.len() > request::BYTES_MAX {
            return answer(ctx, 413);
        }
        ctx.emit(created);
        if let Some(chunk) = request::chunk(&body)? {
            ctx.emit(chunk);
        }
        ctx.emit(written);
        answer(ctx, 201)
    }

    fn append(&self, ctx: &mut Context<Self>, write: Write) -> Outcome<Self, Stream> {
        let (created, written) = (self.open(ctx)?, request::written(ctx)?);
        let body = write.body.unwrap_or_default();
        let only_closes = written.closes && body.data.is_empty();
        if self.last_write.closes {
            match &written.producer {
                None if only_closes => return answer(ctx, 204),
                Some(_) if written.producer == self.last_write.producer => {}
                _ => return answer(ctx, 409),
            }
        }
        if let Some(producer) = &written.producer
            && let Some(status) = self.out_of_turn(ctx, producer)?
        {
            return answer(ctx, status);
        }
        if written.seq.is_some() && written.seq <= self.seq {
            reject!(Aborted, "stream-seq must be greater than that of the last write");
        }
        if body.data.len() > request::BYTES_MAX {
            return answer(ctx, 413);
        }
        if !only_closes {
            if !body.data.is_empty() && request::media_type(&body) != created.content_type {
                reject!(Aborted, "the content-type of this stream is {}", created.content_type);
            }
            let Some(chunk) = request::chunk(&body)? else {
                reject!(InvalidArgument, "the body has nothing to append");
            };
            ctx.emit(chunk);
        }
        if let Some(producer) = &written.producer {
            confirm(ctx, producer)?;
        }
        let status = if written.producer.is_some() && !only_closes { 200 } else { 204 };
        ctx.emit(written);
        answer(ctx, status)
    }

    fn delete(&self, ctx: &mut Context<Self>, _: Name) -> Outcome<Self, Stream> {
        self.open(ctx)?;
        ctx.emit(Deleted {});
        answer(ctx, 204)
    }

    fn read(&self, ctx: &mut Context<Self>, _: Name) -> Outcome<Self, Stream> {
        let created = self.open(ctx)?;
        if let Some(seconds) = created.ttl_seconds {
            ctx.header("stream-ttl", &seconds.to_string())?;
        }
        if let Some(time) = &created.expires_at {
            ctx.header("stream-expires-at", time)?;
        }
        answer(ctx, 200)
    }

    fn history(&self, ctx: &mut Context<Self>, _: Name) -> Outcome<Self, Stream> {
        self.open(ctx)?;
        let event_types = vec!["streams.Created".into(), "streams.Deleted".into()];
        ctx.reply(Stream { event_types, ..Stream::default() })
    }
}

impl Log {
    fn unexpired(&self, ctx: &Context<Self>) -> Option<&Created> {
        let created = self.created.as_ref()?;
        let idle = created.ttl_seconds.map(|seconds| self.last_write.at_ms + seconds * 1_000);
        let end = idle.or_else(|| request::unix_ms(created.expires_at.as_ref()?));
        end.is_none_or(|end| ctx.now_ms() < end).then_some(created)
    }

    fn open(&self, ctx: &Context<Self>) -> Result<&Created, Rejection> {
        let Some(created) = self.unexpired(ctx) else {
            reject!(NotFound, "there is no such stream")
        };
        if created.owner.as_deref() != ctx.caller() {
            reject!(PermissionDenied, "the stream belongs to another caller");
        }
        Ok(created)
    }

    /// The status for a write that is not the next one of its producer.
    fn out_of_turn(
        &self,
        ctx: &mut Context<Self>,
        sent: &Producer,
    ) -> Result<Option<u32>, Rejection> {
        let expected = match self.producers.get(&sent.id) {
            Some(known) if (sent.epoch, sent.seq) <= (known.epoch, known.seq) => {
                confirm(ctx, known)?;
                return Ok(Some(if sent.epoch < known.epoch { 403 } else { 204 }));
            }
            Some(known) if sent.epoch == known.epoch => known.seq + 1,
            Some(_) if sent.seq > 0 => {
                reject!(InvalidArgument, "a new epoch begins with producer-seq 0")
            }
            _ => 0,
        };
        if sent.seq == expected {
            return Ok(None);
        }
        ctx.header("producer-expected-seq", &expected.to_string())?;
        ctx.header("producer-received-seq", &sent.seq.to_string())?;
        Ok(Some(409))
    }
}

fn confirm(ctx: &mut Context<Log>, producer: &Producer) -> Result<(), Rejection> {
    ctx.header("producer-epoch", &producer.epoch.to_string())?;
    ctx.header("producer-seq", &producer.seq.to_string())
}

/// Describes the stream as it is after the command.
fn answer(ctx: &Context<Log>, write_status: u32) -> Outcome<Log, Stream> {
    ctx.reply_with(move |log| Stream {
        content_type: log.created.clone().unwrap_or_default().content_type,
        first_event: log.first_event,
        last_event: Some(log.last_chunk),
        closed: log.last_write.closes,
        long_poll_ms: LONG_POLL_MS,
        write_status,
        ..Stream::default()
    })
}

impl EventSourced for Log {
    type Event = Event;
    type Snapshot = ();

    fn apply(&mut self, event: Event) {
        self.events += 1;
        let events = self.events;
        match event {
            Event::Created(created) => {
                let (created, first_event) = (Some(created), events + 1);
                *self =
                    Self { events, created, first_event, last_chunk: events, ..Self::default() };
            }
            Event::Chunk(_) => self.last_chunk = events,
            Event::Written(written) => {
                self.seq = written.seq.clone().or(self.seq.take());
                self.producers.extend(written.producer.clone().map(|it| (it.id.clone(), it)));
                self.last_write = written;
            }
            Event::Deleted(_) => self.created = None,
        }
    }
}

stead_sdk::export! {
    Log: Streams, journal = "durable-stream";
}
