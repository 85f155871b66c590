//! Consumes events: by calls of an action, or as changes of a view's rows.

use std::sync::Arc;

use futures_util::StreamExt;
use stead_proto::time::timestamp;

use crate::consumer::entity_events::EntityEvents;
use crate::consumer::subscription::{ConsumerMethods, EventTarget, Subscription};
use crate::history::{self, History, HistoryStep};
use crate::output::OutputEntry;
use crate::registry::{Method, Service};
use crate::request::{Caller, Request};
use crate::verification::rows;
use stead_common::trace::{self, Span, SpanKind};
use stead_common::{Address, Message, Seq, clock, limits};
use stead_journal::{Journal, NewRow, RowChange, StoreError, StoredEvent};
use stead_wasm::{PoolError, StateChange};

const HELD_BACK: &str =
    "new code gives another row, so the event waits until the old and the new code are compared";

/// How far the events of one entity were consumed.
pub struct ConsumeResult {
    pub address: Address,
    /// The next event to consume.
    pub next: Seq,
    /// How many of the given events were not consumed.
    pub left: usize,
    /// Why the next event failed.
    pub fault: Option<String>,
    pub row: Option<RowChange>,
}

/// Consumes the events of several entities at once, those of one entity in order.
pub async fn consume(
    subscription: &Subscription,
    caller: &Arc<dyn Caller>,
    journal: &Journal,
    entities: Vec<EntityEvents>,
) -> Vec<ConsumeResult> {
    let Subscription { group, service, .. } = subscription;
    let results = futures_util::stream::iter(entities).map(|entity| async move {
        match &subscription.target {
            EventTarget::Action(methods) => call(service, methods, caller, group, entity).await,
            EventTarget::View { author } => {
                let seqs = entity.events.first().zip(entity.events.last());
                let mut span = seqs.map_or_else(Span::default, |(first, last)| {
                    consumer_span(group, &entity.address, first.seq, last.seq)
                });
                let projection = Projection { service, author: author.as_deref() };
                let result = fold(&projection, group, journal, entity).await;
                if let Some(fault) = &result.fault {
                    span.fail("update", fault);
                }
                result
            }
        }
    });
    results.buffer_unordered(limits::CONSUMED_AT_ONCE_MAX).collect().await
}

async fn call(
    service: &Arc<Service>,
    methods: &ConsumerMethods,
    caller: &Arc<dyn Caller>,
    group: &Arc<str>,
    entity: EntityEvents,
) -> ConsumeResult {
    let EntityEvents { address, next, events } = entity;
    let mut result = ConsumeResult { next, left: events.len(), fault: None, row: None, address };
    for event in events {
        let seq = event.seq;
        if let Some((method, message)) = methods.of(&event.event) {
            let event = StoredEvent { event: message, ..event };
            let mut span = consumer_span(group, &result.address, seq, seq);
            let mut request = request(service, method, group, &result.address, event);
            request.trace = span.trace();
            let called = caller.call(request).await;
            span.answered(&called);
            if let Err(status) = called {
                result.next = seq;
                result.fault = Some(format!("{}: {}", status.code.name(), status.message));
                return result;
            }
        }
        result.next = seq.plus(1);
        result.left -= 1;
    }
    result
}

/// Begins the trace of some events that are consumed, with links to the turns that stored them.
fn consumer_span(group: &str, address: &Address, first: Seq, last: Seq) -> Span {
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
        match first == last {
            true => span.text("messaging.message.id", &format!("{address}/{first}")),
            false => span.number("messaging.batch.message_count", last.0 + 1 - first.0),
        }
    }
    span
}

fn request(
    service: &Arc<Service>,
    method: &Arc<Method>,
    group: &Arc<str>,
    address: &Address,
    event: StoredEvent,
) -> Request {
    let StoredEvent { seq, at_ms, event } = event;
    let metadata = cloud_event(address, seq, at_ms, &event);
    let payload = match &method.consume {
        Some(consume) if consume.event_type.is_none() => any(&event),
        _ => event.data,
    };
    Request {
        metadata,
        idempotency_key: Some(format!("{group}/{}/{seq}", address.id)),
        deadline: clock::now() + limits::CONSUME_CALL_MAX,
        request_id: format!("{group}-{seq}").into(),
        ..Request::new(service.clone(), method.clone(), payload)
    }
}

/// The attributes of CloudEvents 1.0, as metadata.
pub fn cloud_event(
    address: &Address,
    seq: Seq,
    at_ms: u64,
    event: &Message,
) -> Vec<(String, String)> {
    let entry = |name: &str, value: String| (name.to_owned(), value);
    vec![
        entry("ce-specversion", "1.0".into()),
        entry("ce-id", format!("{}/{}/{seq}", address.journal, address.id)),
        entry("ce-source", format!("/{}", address.journal)),
        entry("ce-type", event.type_name.to_string()),
        entry("ce-time", timestamp(at_ms).to_string()),
        entry("ce-subject", address.id.to_string()),
        entry("ce-sequence", seq.to_string()),
        entry("ce-datacontenttype", "application/protobuf".into()),
    ]
}

/// The event as a `google.protobuf.Any`.
fn any(event: &Message) -> bytes::Bytes {
    use prost::Message as _;
    let any = prost_types::Any {
        type_url: format!("type.googleapis.com/{}", event.type_name),
        value: event.data.to_vec(),
    };
    any.encode_to_vec().into()
}

/// Gives the view all events of the entity at once. If that fails, it gets them one by one, to find
/// the one that fails.
async fn fold(
    projection: &Projection<'_>,
    group: &Arc<str>,
    journal: &Journal,
    entity: EntityEvents,
) -> ConsumeResult {
    let EntityEvents { address, next, mut events } = entity;
    let after = events.last().map_or(next, |event| event.seq.plus(1));
    let key = address.id.as_str();
    let changed = events.iter().rposition(|stored| history::is_of_host(&stored.event));
    let changed = changed.and_then(|place| events.drain(..=place).next_back());
    let beginning = match &changed {
        Some(stored) => {
            let row = projection.begin_again(journal, &address, &stored.event).await;
            row.map(|row| (None, row))
        }
        None => stored_row(journal, group, key).await.map(|row| (row, RowUpdate::None)),
    };
    let (before, mut row) = match beginning {
        Ok(beginning) => beginning,
        Err(fault) => {
            let left = events.len() + usize::from(changed.is_some());
            let next = changed.map_or(next, |stored| stored.seq);
            return ConsumeResult { address, next, left, fault: Some(fault), row: None };
        }
    };
    let (seqs, events): (Vec<Seq>, Vec<Message>) =
        events.into_iter().map(|event| (event.seq, event.event)).unzip();
    if let Ok(update) = projection.update(key, row.now(before.as_ref()), &events).await {
        let row = row.then(update).into_change(group, key);
        return ConsumeResult { address, next: after, left: 0, fault: None, row };
    }
    let mut left = events.len();
    for (seq, event) in seqs.into_iter().zip(events) {
        match projection.update(key, row.now(before.as_ref()), &[event]).await {
            Ok(update) => row = row.then(update),
            Err(fault) => {
                let row = row.into_change(group, key);
                return ConsumeResult { address, next: seq, left, fault: Some(fault), row };
            }
        }
        left -= 1;
    }
    let row = row.into_change(group, key);
    ConsumeResult { address, next: after, left, fault: None, row }
}

/// Reads in a task of its own. This one would hold a connection of the store while it computes the rows of other entities.
async fn stored_row(
    journal: &Journal,
    group: &Arc<str>,
    key: &str,
) -> Result<Option<Message>, String> {
    let (journal, group, key) = (journal.clone(), group.clone(), key.to_owned());
    let read = stead_common::spawn(async move { journal.view_row(&group, &key).await });
    let row = read.await.map_err(|error| error.to_string())?.map_err(|error| error.to_string())?;
    Ok(row.map(|row| row.message))
}

enum RowUpdate {
    None,
    Put(NewRow),
    Delete,
}

impl RowUpdate {
    /// The row after the update, if it was `before`.
    fn now<'a>(&'a self, before: Option<&'a Message>) -> Option<&'a Message> {
        match self {
            RowUpdate::None => before,
            RowUpdate::Put(row) => Some(&row.message),
            RowUpdate::Delete => None,
        }
    }

    fn then(self, next: Self) -> Self {
        if let RowUpdate::None = next { self } else { next }
    }

    fn into_change(self, view: &str, key: &str) -> Option<RowChange> {
        let row = match self {
            RowUpdate::None => return None,
            RowUpdate::Put(row) => Some(row),
            RowUpdate::Delete => None,
        };
        Some(RowChange { view: view.to_owned(), key: key.to_owned(), row })
    }
}

/// The code of a view.
struct Projection<'a> {
    service: &'a Service,
    /// A change is stored only if this code agrees, so that no row is partly of the one code and partly of the other.
    author: Option<&'a Service>,
}

impl Projection<'_> {
    /// The row of an entity whose history an operator has changed, from the events that count since.
    async fn begin_again(
        &self,
        journal: &Journal,
        address: &Address,
        changed: &Message,
    ) -> Result<RowUpdate, String> {
        let history = History::after(journal, &address.journal, changed);
        let mut history = history.map_err(|error| error.to_string())?;
        let mut row = RowUpdate::Delete;
        loop {
            let step = match history.next().await {
                // The entity was erased since, and its tombstone follows.
                Err(StoreError::Purged { .. }) => return Ok(RowUpdate::Delete),
                step => step.map_err(|error| error.to_string())?,
            };
            let Some(step) = step else { break };
            let HistoryStep::Events(events) = step else {
                row = RowUpdate::Delete;
                continue;
            };
            let events: Vec<Message> = events.into_iter().map(|stored| stored.event).collect();
            let update = self.update(address.id.as_str(), row.now(None), &events).await?;
            row = row.then(update);
        }
        Ok(row)
    }

    /// An error says why the guest cannot apply the events.
    async fn update(
        &self,
        key: &str,
        row: Option<&Message>,
        events: &[Message],
    ) -> Result<RowUpdate, String> {
        let Some(view) = &self.service.view else { return Err("the service is no view".into()) };
        let entry = |text, crash| OutputEntry {
            service: self.service.name.to_arc(),
            entity_id: key.into(),
            during: "update".into(),
            text,
            crash,
            ..OutputEntry::default()
        };
        let output = &self.service.output;
        let printed = |text| output.add(entry(text, None));
        let change = rows::update(self.service, key, row, events, printed).await;
        if let Err(PoolError::Failed(failure)) = &change {
            output.add(entry(failure.to_string(), Some(failure.label())));
        }
        let change = change.map_err(|error| error.to_string())??;
        if let Some(author) = self.author
            && !Box::pin(rows::agrees(author, self.service, key, row, events, &change)).await
        {
            return Err(HELD_BACK.into());
        }
        match change {
            StateChange::None => Ok(RowUpdate::None),
            StateChange::Delete => Ok(RowUpdate::Delete),
            StateChange::Update(message) => {
                let index = view.index_of(&message)?;
                let index = index.into_iter().map(|(name, value)| (name.to_string(), value));
                Ok(RowUpdate::Put(NewRow { index: index.collect(), message }))
            }
        }
    }
}
