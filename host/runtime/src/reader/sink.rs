//! What the reader needs of a consumer or a view.

use std::time::Duration;

use futures_util::future::BoxFuture;

use crate::limits;
use crate::reader::entity_events::EntityEvents;
use crate::reader::shard_position::ShardPosition;
use crate::reader::step_error::StepError;
use crate::reader::subscription::Subscription;
use stead_common::trace::{self, Span, SpanKind};
use stead_common::{Address, Seq, Shard};
use stead_journal::StoreError;
use stead_tables::{RowWrite, TableStep};

/// Where the events of one group go. The subscription has the code of the present step.
pub trait EventSink: Send + Sync {
    fn pace(&self, subscription: &Subscription) -> StepPace;

    /// MUST consume the events of one entity in order. `is_careful` says that one entity may have failed a whole step.
    fn consume<'a>(
        &'a self,
        subscription: &'a Subscription,
        entities: Vec<EntityEvents>,
        is_careful: bool,
    ) -> BoxFuture<'a, Result<Vec<ConsumeResult>, StepError>>;

    /// MUST store all that changes in a shard in one transaction, and only if the stored position is the one that was read.
    fn store<'a>(
        &'a self,
        subscription: &'a Subscription,
        steps: &'a [ShardStep<'_>],
    ) -> BoxFuture<'a, Result<(), StepError>>;

    /// The longest pause while its database or its broker is away.
    fn backoff_max(&self, subscription: &Subscription) -> Duration;

    /// These steps are stored, and the node's queries can find that out.
    fn note_stored(
        &self,
        _subscription: &Subscription,
        _steps: Vec<(Shard, u64)>,
        _rows: &[RowWrite],
    ) {
    }

    /// A step has failed, or the positions cannot be read.
    fn note_failure(&self) {}

    /// Comes before an operator's skip is stored.
    fn note_skip<'a>(
        &'a self,
        _subscription: &'a Subscription,
    ) -> BoxFuture<'a, Result<(), StoreError>> {
        Box::pin(async { Ok(()) })
    }
}

/// How large and how frequent the steps of a group are.
#[derive(Clone, Copy)]
pub struct StepPace {
    pub steps_at_once: usize,
    /// About the events that a step asks of all its feeds.
    pub events_max: usize,
    /// A step may take long. So shards share one only if there are more of them than steps.
    pub waits_for_calls: bool,
    /// The time between two steps, and between two in one shard, unless the group is behind.
    pub step_every: Duration,
    pub shard_rest: Duration,
    /// How often it stores that it has passed the events of other journals.
    pub passed_stored_every: Duration,
}

/// What a step changes in one shard.
pub struct ShardStep<'p> {
    pub position: &'p mut ShardPosition,
    pub change: TableStep,
    pub rows: Vec<RowWrite>,
    /// Each entity that has one, with its event after it.
    pub gaps: Vec<(Address, Seq)>,
    /// The notifier's count, if the step reaches the end of the feed.
    pub reaches: Option<u64>,
    /// The offsets that its page has covered, and the group's events among them.
    pub offsets: usize,
    pub events: usize,
}

impl<'p> ShardStep<'p> {
    pub fn new(position: &'p mut ShardPosition) -> Self {
        let change =
            TableStep { position: position.at, laggards: Vec::new(), caught_up: Vec::new() };
        Self {
            position,
            change,
            rows: Vec::new(),
            gaps: Vec::new(),
            reaches: None,
            offsets: 0,
            events: 0,
        }
    }
}

/// How far the events of one entity were consumed.
pub struct ConsumeResult {
    pub address: Address,
    /// The next event to consume.
    pub next: Seq,
    /// How many of the given events were not consumed.
    pub left: usize,
    /// Why the next event failed.
    pub fault: Option<String>,
    /// How long its consumer wants to be left alone.
    pub retry_after: Option<Duration>,
    pub row: Option<RowWrite>,
    /// About the size of the rows that were read and computed.
    pub bytes: usize,
    /// The entity was deleted, and its row stays.
    pub keeps_row: bool,
    /// It was blocked before, and nothing has changed.
    pub stays_blocked: bool,
}

impl ConsumeResult {
    /// No event is consumed. The row of an earlier life goes all the same, or a skip could pass it on to the next.
    pub fn before(entity: &EntityEvents, fault: Option<String>) -> Self {
        let row = entity.begins_life.then(|| RowWrite::deletion(entity.address.id.to_string()));
        Self {
            address: entity.address.clone(),
            next: entity.next,
            left: entity.events.len(),
            fault,
            retry_after: None,
            row,
            bytes: 0,
            keeps_row: false,
            stays_blocked: false,
        }
    }
}

/// Begins the trace of some events that are consumed, with links to the turns that stored them.
pub fn consumer_span(group: &str, address: &Address, first: Seq, last: Seq) -> Span {
    let Some(tracer) = trace::tracer() else { return Span::default() };
    let mut links = Vec::new();
    for seq in first.0..=last.0 {
        if let Some(link) = tracer.events.of(address, Seq(seq))
            && links.last() != Some(&link)
            && links.len() < limits::SPAN_LINKS_MAX
        {
            links.push(link);
        }
    }
    let trace = tracer.begin(links);
    let mut span = trace.span(SpanKind::Consumer, format_args!("process {}", address.journal));
    if span.is_recorded() {
        span.text("messaging.system", "stead");
        span.text("messaging.operation.type", "process");
        span.text("messaging.operation.name", "process");
        span.text("messaging.destination.name", address.journal.as_str());
        span.text("messaging.consumer.group.name", group);
        if first == last {
            span.text("messaging.message.id", &format!("{address}/{first}"));
        } else {
            span.number("messaging.batch.message_count", last.0 + 1 - first.0);
        }
    }
    span
}
