//! Consumes events: by calls of an action, or as changes of a view's rows.

use std::sync::Arc;

use futures_util::StreamExt;
use stead_proto::time::timestamp;

use crate::consumer::entity_events::EntityEvents;
use crate::consumer::projection::{ConsumeResult, Projection, STEP_IS_FULL};
use crate::consumer::stores::GroupStores;
use crate::consumer::subscription::{ConsumerMethods, EventTarget, Subscription};
use crate::registry::{Method, Service};
use crate::request::{Caller, Request};
use stead_common::trace::{self, Span, SpanKind};
use stead_common::{Address, Message, Seq, clock, limits};
use stead_journal::StoredEvent;
use stead_tables::{ReadKind, TableError};

/// Consumes the events of several entities, those of one entity in order. `is_careful` has each row of a view tried
/// alone, so that one which the database refuses holds up no other.
pub async fn consume(
    subscription: &Subscription,
    caller: &Arc<dyn Caller>,
    stores: &GroupStores,
    entities: Vec<EntityEvents>,
    is_careful: bool,
) -> Result<Vec<ConsumeResult>, TableError> {
    let Subscription { group, service, target, .. } = subscription;
    match (target, &service.view) {
        (EventTarget::Action(methods), _) => {
            let calls = futures_util::stream::iter(entities)
                .map(|it| call(service, methods, caller, group, it));
            Ok(calls.buffer_unordered(limits::CONSUMED_AT_ONCE_MAX).collect().await)
        }
        (EventTarget::View { author, table }, Some(view)) => {
            let projection = Projection {
                service,
                view,
                author: author.as_deref(),
                table,
                journal: &stores.journal,
            };
            project(&projection, stores, entities, is_careful).await
        }
        (EventTarget::View { .. }, None) => {
            Err(TableError::Unavailable(format!("{} is no view", service.name)))
        }
    }
}

/// One entity after the other: `update` only computes, and the node's other processors are for commands.
async fn project(
    projection: &Projection<'_>,
    stores: &GroupStores,
    entities: Vec<EntityEvents>,
    is_careful: bool,
) -> Result<Vec<ConsumeResult>, TableError> {
    let table = projection.table;
    let ids: Vec<&str> = entities.iter().map(|it| it.address.id.as_str()).collect();
    let (stored, looked) = stores.database.rows(ReadKind::Own, table, &ids).await?;
    let (mut results, mut bytes) = (Vec::with_capacity(entities.len()), 0);
    for (at, entity) in entities.into_iter().enumerate() {
        let unconsumed = ConsumeResult::before(&entity, None);
        if at >= looked || bytes > limits::VIEW_STEP_ROW_BYTES_MAX {
            results.push(ConsumeResult { fault: Some(STEP_IS_FULL.into()), ..unconsumed });
            continue;
        }
        let seqs = entity.events.first().zip(entity.events.last());
        let mut span = seqs.map_or_else(Span::default, |(first, last)| {
            consumer_span(&table.group, &entity.address, first.seq, last.seq)
        });
        let row = stored.get(entity.address.id.as_str());
        let mut result = projection.fold(entity, row).await;
        if let Some(row) = result.row.as_ref().filter(|_| is_careful)
            && let Some(refusal) = stores.database.refusal(table, row).await?
        {
            result = ConsumeResult { fault: Some(refusal.to_string()), ..unconsumed };
        }
        if let Some(fault) = &result.fault {
            span.fail("update", fault);
        }
        bytes += result.bytes;
        results.push(result);
        tokio::task::coop::consume_budget().await;
    }
    Ok(results)
}

async fn call(
    service: &Arc<Service>,
    methods: &ConsumerMethods,
    caller: &Arc<dyn Caller>,
    group: &Arc<str>,
    entity: EntityEvents,
) -> ConsumeResult {
    let mut result = ConsumeResult::before(&entity, None);
    for event in entity.events {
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
