//! Passes the events of an entity on: by calls of an action, or as messages of a topic.

use std::sync::Arc;

use stead_proto::time::timestamp;

use crate::limits;
use crate::reader::entity_events::EntityEvents;
use crate::reader::sink::{ConsumeResult, consumer_span};
use crate::reader::step_error::StepError;
use crate::reader::subscription::{EventTarget, Subscription};
use crate::request::{Caller, Request};
use crate::topic::{PublishedEvent, TopicPublisher};
use stead_common::broker::BrokerError;
use stead_common::{Address, CallChain, Message, Repeater, Seq, Status, clock};
use stead_journal::{Journal, StoreError, StoredEvent};
use stead_registry::kind::ending;
use stead_registry::{Method, Service};

/// Where events leave a group that is no view. Cheap to clone.
#[derive(Clone)]
pub struct EventOutlets {
    pub caller: Arc<dyn Caller>,
    pub publisher: TopicPublisher,
}

/// A broker that is away fails the whole step. Otherwise every entity would lag behind, each with its own backoff.
pub async fn pass_on(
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
fn cloud_event(address: &Address, seq: Seq, at_ms: u64, event: &Message) -> Vec<(String, String)> {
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
