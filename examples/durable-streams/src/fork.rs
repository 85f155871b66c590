//! Forks. A fork copies nothing: it names parts of the journals of other streams, and the host reads them.
//!
//! The new stream forwards its PUT to the source, which lends its bytes and forwards the request back. A stream that has
//! lent bytes keeps its name after it is deleted, until its forks are gone too.

use std::time::Duration;

use stead_sdk::durable_stream::{Inherited, Stream};
use stead_sdk::{Context, Outcome, Rejection, reject};

use crate::streams::{Audit, Created, Fork, Lent, Loan, Name, Released, StreamsClient};
use crate::{Log, request};

/// The host's limit.
const PARTS_MAX: usize = 32;
/// Later than the deadline of any forward.
const AUDIT_AFTER: Duration = Duration::from_secs(3_600);
const EXPIRY_CHECKED_EVERY: Duration = Duration::from_secs(24 * 3_600);

impl Log {
    /// At the source, or at the stream from which the source has inherited the offset.
    pub fn lend_to(&self, ctx: &mut Context<Self>, mut fork: Fork) -> Outcome<Self, Stream> {
        let mut created = fork.created.take().unwrap_or_default();
        match &fork.bound {
            None => self.pass_settings_on(ctx, &mut created)?,
            Some(part) if part.first_event == self.first_event => {}
            Some(_) => reject!(Aborted, "the source has ended"),
        }
        request::chunk(&created.content_type, &fork.data)?;
        let mut parts = self.created.clone().unwrap_or_default().inherited;
        let (entity_id, first_event) = (ctx.entity_id().into(), self.first_event);
        parts.push(Inherited { entity_id, first_event, last_event: self.last_chunk, cut: 0 });
        let origin = created.origin.clone().unwrap_or_default();
        let Some((index, event)) = place_of(origin.offset, &parts) else {
            reject!(InvalidArgument, "stream-fork-offset is not an offset of the source");
        };
        if index + 1 < parts.len() {
            let part = parts.swap_remove(index);
            let (name, created) = (part.entity_id.clone(), Some(created));
            return ctx.forward(StreamsClient::lend(Fork {
                name,
                created,
                bound: Some(part),
                ..fork
            }));
        }
        if parts.len() > PARTS_MAX {
            reject!(FailedPrecondition, "a fork can have at most {PARTS_MAX} ancestors");
        }
        parts[index].cut = origin.sub_offset;
        parts[index].last_event = match origin.sub_offset {
            0 => event,
            cut => self.chunk_to_cut(event, cut, fork.bound.take())?,
        };
        let loan = Loan { name: fork.name.clone(), ..created.loan.take().unwrap_or_default() };
        ctx.emit(Lent { id: loan.id.clone() });
        // The forward is lost if the host is killed.
        let audit = Audit { name: fork.name, fork: fork.fork.clone(), loan: Some(loan.clone()) };
        let timer = ctx.timer(format!("audit-{}", self.events));
        timer.after(AUDIT_AFTER).command(StreamsClient::audit_loan(audit));
        let created = Created { inherited: parts, loan: Some(loan), ..created };
        let name = fork.fork.clone();
        ctx.forward(StreamsClient::adopt(Fork { name, created: Some(created), ..fork }))
    }

    fn pass_settings_on(&self, ctx: &Context<Self>, fork: &mut Created) -> Result<(), Rejection> {
        self.check_name_is_free_of_loans(ctx)?;
        let source = self.open(ctx)?;
        if fork.content_type.is_empty() {
            fork.content_type = source.content_type.clone();
        } else if fork.content_type != source.content_type {
            reject!(Aborted, "the content-type of the source is {}", source.content_type);
        }
        if fork.ttl_seconds.is_none() && fork.expires_at.is_none() {
            (fork.ttl_seconds, fork.expires_at) = (source.ttl_seconds, source.expires_at.clone());
        }
        Ok(())
    }

    /// The first chunk after an event, if it has at least `cut` bytes or values within `bound`.
    fn chunk_to_cut(
        &self,
        event: u64,
        cut: u32,
        bound: Option<Inherited>,
    ) -> Result<u64, Rejection> {
        let size = |(&chunk, &size): (&u64, &u32)| match &bound {
            Some(bound) if chunk > bound.last_event => (chunk, 0),
            Some(bound) if chunk == bound.last_event && bound.cut > 0 => (chunk, bound.cut),
            _ => (chunk, size),
        };
        match self.chunk_sizes.range(event + 1..).next().map(size) {
            Some((chunk, size)) if cut <= size => Ok(chunk),
            _ => reject!(
                InvalidArgument,
                "stream-fork-sub-offset is beyond the next write of the source"
            ),
        }
    }

    /// A stream that has ended stays as it is while forks read it.
    pub fn check_name_is_free_of_loans(&self, ctx: &Context<Self>) -> Result<(), Rejection> {
        if self.unexpired(ctx).is_none() && !self.loans.is_empty() {
            reject!(Aborted, "the stream has ended, and its forks still read it");
        }
        Ok(())
    }

    /// The id of the loan with which this stream can begin now. A later stream of this name has another, so neither a late
    /// release nor a late forward can mix the two up.
    pub fn next_loan_id(&self, ctx: &Context<Self>) -> String {
        format!("{}@{}", ctx.entity_id(), self.events)
    }

    /// Releases a loan that this stream does not hold.
    pub fn decline(&self, ctx: &mut Context<Self>, loan: Option<Loan>) {
        let own = self.created.as_ref().and_then(|own| own.loan.as_ref());
        if let Some(loan) = loan.filter(|loan| Some(loan) != own) {
            ctx.effect(StreamsClient::release(loan));
        }
    }

    pub fn take_back(&self, ctx: &mut Context<Self>, id: String) {
        if self.loans.contains(&id) {
            if self.loans.len() == 1 && self.unexpired(ctx).is_none() {
                // A timer begins a new chain of calls. Effects alone would reach only 16 ancestors.
                watch_expiry(ctx, 0);
            }
            ctx.emit(Released { id });
        }
    }

    /// Call it when neither this stream nor a fork of it can be read any more.
    pub fn release_source(&self, ctx: &mut Context<Self>) {
        if let Some(loan) = self.created.as_ref().and_then(|created| created.loan.clone()) {
            ctx.effect(StreamsClient::release(loan));
        }
    }
}

/// Sets a timer that releases the fork's loan when the fork has ended.
pub fn watch_expiry(ctx: &mut Context<Log>, end_ms: u64) {
    let left = Duration::from_millis(end_ms.saturating_sub(ctx.now_ms()));
    let expire = StreamsClient::expire(Name { name: ctx.entity_id().into() });
    ctx.timer("expiry").after(left.min(EXPIRY_CHECKED_EVERY)).command(expire);
}

/// The part that has the events after an offset, and the number of the event before them. 0 means the beginning, and
/// `None` the end.
fn place_of(offset: Option<u64>, parts: &[Inherited]) -> Option<(usize, u64)> {
    let Some(offset) = offset else { return Some((parts.len() - 1, parts.last()?.last_event)) };
    let mut skipped = if offset == 0 { 0 } else { offset.checked_sub(parts[0].first_event - 1)? };
    for (index, part) in parts.iter().enumerate() {
        let events = part.last_event + 1 - part.first_event;
        if skipped < events || skipped == events && index + 1 == parts.len() {
            return Some((index, part.first_event - 1 + skipped));
        }
        skipped = skipped.checked_sub(events)?;
    }
    None
}
