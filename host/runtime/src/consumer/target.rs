//! Consumes events: by calls of an action, as messages of a topic, or as changes of a view's rows.

use std::sync::Arc;

use futures_util::future::try_join_all;
use futures_util::{StreamExt, TryStreamExt};
use stead_proto::time::timestamp;

use crate::limits;
use crate::limits::VIEW_LIVES_READ_AT_ONCE;
use crate::reader::entity_events::EntityEvents;
use crate::reader::gaps;
use crate::reader::notes::GroupNotes;
use crate::reader::step_error::StepError;
use crate::reader::stores::GroupStores;
use crate::reader::subscription::{EventTarget, Subscription};
use crate::request::{Caller, Request};
use crate::topic::{PublishedEvent, TopicPublisher};
use crate::view::projection::{ConsumeResult, Projection, STEP_IS_FULL};
use stead_common::broker::BrokerError;
use stead_common::trace::{self, Span, SpanKind};
use stead_common::{Address, CallChain, Message, Repeater, Seq, Status, clock};
use stead_journal::{Journal, StoreError, StoredEvent};
use stead_registry::kind::ending;
use stead_registry::{Method, Service};
use stead_tables::ReadKind;

/// Where events leave a group that is no view. Cheap to clone.
#[derive(Clone)]
pub struct EventOutlets {
    pub caller: Arc<dyn Caller>,
    pub publisher: TopicPublisher,
}

/// Consumes the events of several entities, those of one entity in order. `is_careful` has each row of a view tried
/// alone, so that one which the database refuses holds up no other.
pub async fn consume(
    subscription: &Subscription,
    outlets: &EventOutlets,
    stores: &GroupStores,
    notes: &GroupNotes,
    mut entities: Vec<EntityEvents>,
    is_careful: bool,
) -> Result<Vec<ConsumeResult>, StepError> {
    let Subscription { service, target, .. } = subscription;
    match (target, service.view()) {
        (EventTarget::Action(_) | EventTarget::Topic(_), _) => {
            let read_at = clock::now();
            let calls = futures_util::stream::iter(entities)
                .map(|entity| pass_on(subscription, outlets, &stores.journal, entity, read_at));
            calls.buffer_unordered(limits::CONSUMED_AT_ONCE_MAX).try_collect().await
        }
        (EventTarget::View { author, table, gets_deletions }, Some(view)) => {
            // The entity's own module may be undeployed.
            let gets_deletions = *gets_deletions || notes.keeps_rows();
            entities.iter_mut().for_each(|it| it.keep_present_life(gets_deletions));
            if notes.keeps_rows() || gets_deletions && notes.is_inherited() {
                Box::pin(find_new_lives(&stores.journal, &mut entities)).await?;
            }
            let projection = Projection {
                service,
                view,
                author: author.as_deref(),
                table,
                journal: &stores.journal,
            };
            let results = project(&projection, stores, notes, entities, is_careful).await?;
            if results.iter().any(|it| it.keeps_row) {
                notes.note_kept_row().await?;
            }
            Ok(results)
        }
        (EventTarget::View { .. }, None) => {
            Err(StepError::Away(format!("{} is no view", service.name)))
        }
    }
}

/// A row that has outlived its entity does not show that. The journal does: it keeps the event before an unread one.
async fn find_new_lives(
    journal: &Journal,
    entities: &mut [EntityEvents],
) -> Result<(), StoreError> {
    if entities.iter().all(|it| it.begins_life) {
        return Ok(());
    }
    let addresses: Vec<Address> = entities.iter().map(|it| it.address.clone()).collect();
    let all_remains = journal.remains(&addresses).await?;
    let mut reads = Vec::new();
    for (entity, remains) in entities.iter_mut().zip(all_remains) {
        // A tombstone has a task at least until it is the oldest event.
        if remains.numbered_tasks > 0
            || remains.first > Seq(1) && remains.first.plus(1) == entity.next
        {
            reads.push(find_new_life(journal, entity));
        }
        if reads.len() == VIEW_LIVES_READ_AT_ONCE {
            try_join_all(std::mem::take(&mut reads)).await?;
        }
    }
    try_join_all(reads).await.map(drop)
}

async fn find_new_life(journal: &Journal, entity: &mut EntityEvents) -> Result<(), StoreError> {
    if let Some(first) = entity.events.first().map(|it| it.seq).filter(|_| !entity.begins_life) {
        let before = gaps::event_before(journal, &entity.address, first).await?;
        if before.is_some_and(|event| ending::reason(&event).is_some()) {
            entity.begin_life_at(first);
        }
    }
    Ok(())
}

/// One entity after the other: `update` only computes, and the node's other processors are for commands.
async fn project(
    projection: &Projection<'_>,
    stores: &GroupStores,
    notes: &GroupNotes,
    entities: Vec<EntityEvents>,
    is_careful: bool,
) -> Result<Vec<ConsumeResult>, StepError> {
    let table = projection.table;
    let ids: Vec<&str> = entities.iter().map(|it| it.address.id.as_str()).collect();
    let began = clock::now();
    let (stored, looked) = stores.database.rows(ReadKind::Own, table, &ids).await?;
    notes.pace.note_read(stored.len(), clock::now() - began);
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
            result = ConsumeResult {
                fault: Some(refusal.to_string()),
                keeps_row: result.keeps_row,
                ..unconsumed
            };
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

/// A broker that is away fails the whole step. Otherwise every entity would lag behind, each with its own backoff.
async fn pass_on(
    subscription: &Subscription,
    outlets: &EventOutlets,
    journal: &Journal,
    entity: EntityEvents,
    read_at: clock::Instant,
) -> Result<ConsumeResult, StepError> {
    let mut result = ConsumeResult::before(&entity, None);
    for event in entity.events {
        result.next = event.seq;
        let has_failed = entity.has_failed && event.seq == entity.next;
        if let Some(fault) = lost_method(subscription, journal, &event, has_failed).await? {
            return Ok(ConsumeResult { fault: Some(fault), ..result });
        }
        match pass_event(subscription, outlets, &result.address, event, read_at).await {
            Ok(()) => {}
            Err(PassError::Action(status)) if status.is_overtaken_by_erasure() => {}
            Err(PassError::Action(status)) => {
                let (fault, retry_after) = (Some(status.to_string()), status.retry_after());
                return Ok(ConsumeResult { fault, retry_after, ..result });
            }
            Err(PassError::Broker(BrokerError::Refused(fault))) => {
                return Ok(ConsumeResult { fault: Some(fault), ..result });
            }
            Err(PassError::Broker(BrokerError::Away(reason))) => {
                return Err(StepError::Away(reason));
            }
        }
        result.next = result.next.plus(1);
        result.left -= 1;
    }
    Ok(result)
}

/// Why the event must wait, if a change of the code has removed the method that it was stored for.
async fn lost_method(
    subscription: &Subscription,
    journal: &Journal,
    stored: &StoredEvent,
    has_failed: bool,
) -> Result<Option<String>, StoreError> {
    let EventTarget::Action(methods) = &subscription.target else { return Ok(None) };
    if methods.any.is_some() || methods.of(&stored.event).is_some() {
        return Ok(None);
    }
    let Some(event) = ending::for_consumers(stored.event.clone()) else { return Ok(None) };
    let type_name = &*event.type_name;
    // An event that has failed had a method, also if it was stored while the nodes were switching.
    let stored_ms = if has_failed { 0 } else { stored.at_ms };
    if !methods.removed.is_owed(journal, &subscription.group, type_name, stored_ms).await? {
        return Ok(None);
    }
    Ok(Some(format!(
        "the group no longer has a method for {type_name}; deploy one, or skip the event"
    )))
}

enum PassError {
    /// Even a rejection blocks the entity: its later events must not pass this one.
    Action(Status),
    Broker(BrokerError),
}

/// Sits out short waits for the method's limit, so that they block no entity.
async fn call(caller: &dyn Caller, request: impl Fn() -> Request) -> Result<bytes::Bytes, Status> {
    loop {
        match caller.call(request()).await {
            Err(wait)
                if wait.is_wait()
                    && !clock::stands_still()
                    && wait.retry_after() <= Some(limits::CONSUME_CALL_MAX) =>
            {
                let least = limits::EFFECT_BACKOFF_MIN;
                tokio::time::sleep(wait.retry_pause(1, least, least)).await;
            }
            reply => return reply,
        }
    }
}

async fn pass_event(
    Subscription { group, service, target, journal, .. }: &Subscription,
    outlets: &EventOutlets,
    address: &Address,
    StoredEvent { seq, at_ms, event }: StoredEvent,
    read_at: clock::Instant,
) -> Result<(), PassError> {
    let span = || consumer_span(group, address, seq, seq);
    let (span, publish, source, data) = match target {
        EventTarget::Topic(publish) => {
            let Some(event) = ending::for_consumers(event) else { return Ok(()) };
            (span(), publish, journal.as_str(), event)
        }
        EventTarget::Action(methods) => {
            // What a consumer does about a deletion must outlive the erasure.
            let cause = ending::reason(&event).is_none().then_some((address, read_at));
            let Some((method, event)) = methods.of(&event) else { return Ok(()) };
            let (mut span, event) = (span(), StoredEvent { seq, at_ms, event });
            let trace = span.trace();
            let request = || {
                let request = request(service, method, group, address, event.clone());
                Request { trace: trace.clone(), chain: request.chain.caused_by(cause), ..request }
            };
            let reply = call(&*outlets.caller, request).await;
            span.answered(&reply);
            let reply = reply.map_err(PassError::Action)?;
            let Some(publish) = method.publish().filter(|_| !reply.is_empty()) else {
                return Ok(());
            };
            (span, publish, &**group, Message::new(method.descriptor.output().full_name(), reply))
        }
        EventTarget::View { .. } => return Ok(()),
    };
    let (event, trace) = (PublishedEvent::of_event(source, address, seq, at_ms), span.trace());
    Box::pin(outlets.publisher.publish((group, &trace), (&service.module, publish), event, data))
        .await
        .map_err(PassError::Broker)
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
    let payload = match method.consume() {
        Some(consume) if consume.event_type.is_none() => any(&event),
        _ => event.data,
    };
    Request {
        metadata,
        idempotency_key: Some(format!("{group}/{}/{seq}", address.id).into()),
        chain: CallChain::default()
            .repeated_by(Some(Repeater::event(group, address, seq, at_ms)))
            .with_origin(at_ms),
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
