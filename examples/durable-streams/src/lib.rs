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

mod fork;
mod request;

use std::collections::{BTreeMap, BTreeSet};

use stead_sdk::durable_stream::{Chunk, Stream};
use stead_sdk::{Context, EventSourced, Events, Outcome, Rejection, reject};
use streams::{
    Audit, Created, Deleted, Fork, Lent, Loan, Name, Producer, Released, Streams, StreamsClient,
    Touched, Write, Written,
};

/// Short, because the conformance suite waits for the end of several long-polls.
const LONG_POLL_MS: u32 = 3_000;

#[derive(Default)]
pub struct Log {
    /// The number of events in the journal, those of deleted streams included.
    events: u64,
    created: Option<Created>,
    is_deleted: bool,
    first_event: u64,
    last_chunk: u64,
    /// The bytes or JSON values of each chunk, by the number of its event.
    chunk_sizes: BTreeMap<u64, u32>,
    used_at_ms: u64,
    last_write: Written,
    seq: Option<String>,
    producers: BTreeMap<String, Producer>,
    /// One for each fork that reads this stream.
    loans: BTreeSet<String>,
}

#[derive(Events)]
pub enum Event {
    Created(Created),
    Chunk(Chunk),
    Written(Written),
    Touched(Touched),
    Deleted(Deleted),
    Lent(Lent),
    Released(Released),
}

impl Streams for Log {
    fn create(&self, ctx: &mut Context<Self>, write: Write) -> Outcome<Self, Stream> {
        let body = write.body.unwrap_or_default();
        let (mut created, written) = (request::created(ctx, &body)?, request::written(ctx)?);
        self.check_name_is_free_of_loans(ctx)?;
        if self.unexpired(ctx).is_some() {
            if !self.is_as_asked(ctx, &created, &written)? {
                reject!(AlreadyExists, "the stream exists with other settings");
            }
            return answer(ctx, 200);
        }
        if body.data.len() > request::BYTES_MAX {
            return answer(ctx, 413);
        }
        let Some(name) = created.origin.as_ref().map(|origin| origin.source.clone()) else {
            return self.begin(ctx, created, written, &body.data);
        };
        created.loan = Some(Loan { id: self.next_loan_id(ctx), ..Loan::default() });
        let (created, written, data) = (Some(created), Some(written), body.data);
        ctx.forward(StreamsClient::lend(Fork {
            name,
            fork: write.name,
            created,
            written,
            data,
            bound: None,
        }))
    }

    fn append(&self, ctx: &mut Context<Self>, write: Write) -> Outcome<Self, Stream> {
        let (created, mut written) = (self.open(ctx)?, request::written(ctx)?);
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
            if !body.data.is_empty() && body.content_type.is_empty() {
                reject!(InvalidArgument, "send the content-type {}", created.content_type);
            }
            if !body.data.is_empty() && request::media_type(&body) != created.content_type {
                reject!(Aborted, "the content-type of this stream is {}", created.content_type);
            }
            let Some((chunk, size)) = request::chunk(&created.content_type, &body.data)? else {
                reject!(InvalidArgument, "the body has nothing to append");
            };
            ctx.emit(chunk);
            written.size = size;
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
        if self.loans.is_empty() {
            self.release_source(ctx);
        }
        answer(ctx, 204)
    }

    fn read(&self, ctx: &mut Context<Self>, _: Name) -> Outcome<Self, Stream> {
        let created = self.open(ctx)?;
        if let Some(seconds) = created.ttl_seconds {
            ctx.header("stream-ttl", &seconds.to_string())?;
            // At most 100 events in each TTL, however many read.
            let is_due = ctx.now_ms() >= self.used_at_ms + seconds * 10;
            if is_due && ctx.metadata().get("stead-stream-read").is_some() {
                ctx.emit(Touched { at_ms: ctx.now_ms() });
            }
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

    fn lend(&self, ctx: &mut Context<Self>, fork: Fork) -> Outcome<Self, Stream> {
        self.lend_to(ctx, fork)
    }

    fn adopt(&self, ctx: &mut Context<Self>, fork: Fork) -> Outcome<Self, Stream> {
        let (created, written) =
            (fork.created.unwrap_or_default(), fork.written.unwrap_or_default());
        if created.loan.as_ref().is_some_and(|loan| loan.id == self.next_loan_id(ctx)) {
            return self.begin(ctx, created, written, &fork.data);
        }
        // Another PUT was faster. If it forked the same stream, both have one loan.
        self.decline(ctx, created.loan.clone());
        match self.is_as_asked(ctx, &created, &written) {
            Ok(true) => answer(ctx, 200),
            // A rejection would drop the effect.
            _ => ctx.reply(Stream { write_status: 409, ..Stream::default() }),
        }
    }

    fn release(&self, ctx: &mut Context<Self>, loan: Loan) -> Outcome<Self, ()> {
        self.take_back(ctx, loan.id);
        ctx.reply(())
    }

    fn audit_loan(&self, ctx: &mut Context<Self>, audit: Audit) -> Outcome<Self, ()> {
        match audit.name == audit.fork {
            true => self.decline(ctx, audit.loan),
            false => {
                ctx.effect(StreamsClient::audit_loan(Audit { name: audit.fork.clone(), ..audit }))
            }
        }
        ctx.reply(())
    }

    fn expire(&self, ctx: &mut Context<Self>, _: Name) -> Outcome<Self, ()> {
        match self.unexpired(ctx).map(|created| end_ms(created, self.used_at_ms)) {
            Some(Some(end_ms)) => fork::watch_expiry(ctx, end_ms),
            None if self.loans.is_empty() => self.release_source(ctx),
            _ => {}
        }
        ctx.reply(())
    }
}

impl Log {
    /// Creates the stream, in the place of one that has ended.
    fn begin(
        &self,
        ctx: &mut Context<Self>,
        created: Created,
        mut written: Written,
        data: &[u8],
    ) -> Outcome<Self, Stream> {
        let chunk = request::chunk(&created.content_type, data)?;
        self.release_source(ctx);
        if let Some(end_ms) = end_ms(&created, written.at_ms).filter(|_| created.loan.is_some()) {
            fork::watch_expiry(ctx, end_ms);
        }
        ctx.emit(created);
        if let Some((chunk, size)) = chunk {
            ctx.emit(chunk);
            written.size = size;
        }
        ctx.emit(written);
        answer(ctx, 201)
    }

    /// Whether a PUT asks for the stream that exists. A fork need not name what it has inherited.
    fn is_as_asked(
        &self,
        ctx: &Context<Self>,
        asked: &Created,
        written: &Written,
    ) -> Result<bool, Rejection> {
        let created = self.open(ctx)?;
        let expiry = |created: &Created| (created.ttl_seconds, created.expires_at.clone());
        Ok(asked.origin == created.origin
            && (asked.content_type.is_empty() || asked.content_type == created.content_type)
            && (expiry(asked) == expiry(created)
                || asked.origin.is_some() && expiry(asked) == (None, None))
            && written.closes == self.last_write.closes)
    }

    fn unexpired(&self, ctx: &Context<Self>) -> Option<&Created> {
        let created = self.created.as_ref().filter(|_| !self.is_deleted)?;
        end_ms(created, self.used_at_ms).is_none_or(|end| ctx.now_ms() < end).then_some(created)
    }

    fn open(&self, ctx: &Context<Self>) -> Result<&Created, Rejection> {
        let Some(created) = self.unexpired(ctx) else {
            if !self.loans.is_empty() {
                reject!(OutOfRange, "the stream has ended; only its forks can be read");
            }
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

/// When a stream expires, if it is not used again.
fn end_ms(created: &Created, used_at_ms: u64) -> Option<u64> {
    let idle = created.ttl_seconds.map(|seconds| used_at_ms + seconds * 1_000);
    idle.or_else(|| request::unix_ms(created.expires_at.as_ref()?))
}

fn confirm(ctx: &mut Context<Log>, producer: &Producer) -> Result<(), Rejection> {
    ctx.header("producer-epoch", &producer.epoch.to_string())?;
    ctx.header("producer-seq", &producer.seq.to_string())
}

/// Describes the stream as it is after the command.
fn answer(ctx: &Context<Log>, write_status: u32) -> Outcome<Log, Stream> {
    ctx.reply_with(move |log| Stream {
        content_type: log.created.clone().unwrap_or_default().content_type,
        inherited: log.created.clone().unwrap_or_default().inherited,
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
                if written.size > 0 {
                    self.chunk_sizes.insert(self.last_chunk, written.size);
                }
                self.used_at_ms = written.at_ms;
                self.last_write = written;
            }
            Event::Touched(Touched { at_ms }) => self.used_at_ms = at_ms,
            Event::Deleted(_) => self.is_deleted = true,
            Event::Lent(Lent { id }) => _ = self.loans.insert(id),
            Event::Released(Released { id }) => _ = self.loans.remove(&id),
        }
    }
}

stead_sdk::export! {
    Log: Streams, journal = "durable-stream";
}
