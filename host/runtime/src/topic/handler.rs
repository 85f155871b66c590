//! One message: the call of its method, the publishing of the response, and its dead letter.

use std::sync::Arc;

use bytes::Bytes;

use crate::entity::endings::erasures::{begins_with_erasure, is_erased_after, last_logged};
use crate::entity::store_errors::unreadable;
use crate::limits;
use crate::request::{Caller, MessageCaller, ReplyFuture, Request};
use crate::topic::backlog::TopicBacklog;
use crate::topic::decode::{self, ANY};
use crate::topic::false_rows;
use crate::topic::gate::ReadingGates;
use crate::topic::message::ReceivedMessage;
use crate::topic::publisher::{PublishedEvent, TopicPublisher};
use stead_common::account::{self, DropReason, DroppedWork, OwedWork};
use stead_common::broker::{BrokerError, BrokerTopic, DeliveryTicket, TopicMessage};
use stead_common::log::OPERATOR;
use stead_common::trace::{self, SpanKind};
use stead_common::{Address, EntityId, Fence, Message, Repeater, Seq, Status, clock, text};
use stead_journal::{
    EffectId, EntityWrite, Journal, NewEffect, ShardChange, ShardWrite, StoreError, StoredCall,
};
use stead_registry::kind::value::DELETED;
use stead_registry::{Live, Method, Registry, SUBSCRIPTIONS_JOURNAL, Service, TOMBSTONE};

pub struct MessageHandler {
    pub registry: Registry,
    pub journal: Journal,
    pub caller: Arc<dyn Caller>,
    pub publisher: TopicPublisher,
    pub attempts_max: u32,
    pub backlog: Arc<TopicBacklog>,
    pub gates: ReadingGates,
}

/// Where a subscription is stored. So it belongs to one shard, and has one owner.
pub fn subscription_address(group: &str) -> Address {
    Address::new(SUBSCRIPTIONS_JOURNAL, group)
}

/// The methods of a subscription in one revision.
pub struct Subscribers {
    pub generation: u64,
    methods: Vec<(Arc<Service>, Arc<Method>)>,
}

impl Subscribers {
    pub fn of(live: &Live, group: &str) -> Self {
        let all = live
            .services
            .values()
            .flat_map(|service| service.methods.values().map(move |it| (service, it)));
        let own =
            all.filter(|(_, method)| method.subscribe().is_some_and(|it| it.full_group() == group));
        let methods = own.map(|(service, method)| (service.clone(), method.clone())).collect();
        Self { generation: live.generation, methods }
    }

    /// None for a message of a type that no method takes.
    pub fn request(&self, message: &ReceivedMessage) -> Result<Option<Request>, Status> {
        let unreadable = |reason: &str| {
            Status::invalid_argument(format!("the message cannot be read: {reason}"))
        };
        if self.methods.is_empty() {
            return Err(Status::unimplemented("no deployed method has this subscription"));
        }
        if let Some(fault) = &message.fault {
            return Err(unreadable(fault));
        }
        let kind = message.content.header("ce-type");
        let (service, method) = match (self.taker(kind), kind) {
            (Some(taker), _) => taker,
            (None, Some(TOMBSTONE)) => return Ok(None),
            (None, None) if !self.take_rows() => return Ok(None),
            (None, Some(kind)) if self.only().is_some_and(|(_, it)| !is_known(it, kind)) => {
                return Err(unreadable(&format!(
                    "its type {kind} looks like another message than the request; name the type that the method takes in \
                     (stead.subscribe).type"
                )));
            }
            (None, Some(_)) => return Ok(None),
            (None, None) => {
                return Err(unreadable("it has no CloudEvents type, by which its method is found"));
            }
        };
        let payload = decode::request(method, &message.content, message.keys).map_err(|fault| {
            match false_rows::find(method, &message.content) {
                Some(cause) => unreadable(&format!("{fault}; {cause}")),
                None => unreadable(&fault),
            }
        })?;
        Ok(Some(Request {
            metadata: message.content.headers.clone(),
            idempotency_key: Some(message.idempotency_key.clone()),
            request_id: format!("message-{}", message.id()).into(),
            ..Request::new(service.clone(), method.clone(), payload)
        }))
    }

    /// The entity of a row that gives no request, if its key fields can be read.
    pub fn entity_of_undelivered(&self, row: &ReceivedMessage) -> Option<EntityId> {
        let key_members =
            |method: &Method| decode::key_members(&method.descriptor.input(), &row.content);
        let entity = |method: &Method, headers: Vec<(String, String)>, data: String| {
            let content = TopicMessage { key: None, headers, data: data.into() };
            let payload = decode::request(method, &content, row.keys).ok()?;
            method.key.as_ref()?.read(&payload).ok()
        };
        if let Some((_, method)) = self.taker(row.content.header("ce-type")) {
            return entity(method, row.content.headers.clone(), key_members(method)?);
        }
        // The key of another type may be the id of anything, so only the data and the subject count.
        let of_data = self.methods.iter().find_map(|(_, method)| {
            let data = key_members(method).filter(|data| data != "{}")?;
            entity(method, Vec::new(), data)
        });
        of_data.or_else(|| {
            let (_, method) = self.taker(Some(TOMBSTONE))?;
            let headers = vec![
                ("ce-type".to_owned(), TOMBSTONE.to_owned()),
                ("ce-subject".to_owned(), row.content.header("ce-subject")?.to_owned()),
            ];
            entity(method, headers, String::new())
        })
    }

    /// None if the message is for an action, or cannot be read.
    fn entity(&self, message: &ReceivedMessage) -> Option<Address> {
        self.request(message).ok()??.address().ok()
    }

    pub fn feed_entities(&self) -> bool {
        self.methods.iter().any(|(_, method)| method.key.is_some())
    }

    pub fn take_rows(&self) -> bool {
        self.for_data().next().is_some()
    }

    pub fn take_type_of(&self, row: &ReceivedMessage) -> bool {
        self.taker(row.content.header("ce-type")).is_some()
    }

    pub fn skip_tombstones(&self) -> bool {
        !self.methods.is_empty() && self.for_data().count() == self.methods.len()
    }

    fn for_data(&self) -> impl Iterator<Item = &(Arc<Service>, Arc<Method>)> {
        self.methods
            .iter()
            .filter(|(_, it)| !it.subscribe().is_some_and(|it| it.takes_tombstones()))
    }

    /// The method, if it is alone and names no type.
    fn only(&self) -> Option<&(Arc<Service>, Arc<Method>)> {
        let only = self.for_data().next().filter(|_| self.for_data().count() == 1)?;
        only.1.subscribe().filter(|it| it.message_type.is_none()).map(|_| only)
    }

    fn taker(&self, kind: Option<&str>) -> Option<&(Arc<Service>, Arc<Method>)> {
        let takes = |method: &Method, wanted: Option<&str>| {
            let request = method.descriptor.input();
            wanted.is_some()
                && method.subscribe().map(|it| it.type_of(request.full_name())) == wanted
        };
        let find = |wanted| self.methods.iter().find(|(_, method)| takes(method, wanted));
        if kind == Some(TOMBSTONE) {
            return find(kind);
        }
        let only =
            self.only().filter(|(_, it)| !kind.is_some_and(|kind| is_other_message(it, kind)));
        find(kind).or_else(|| find(Some(ANY))).or(only)
    }
}

/// Its data might be read as the request, with another meaning.
fn is_other_message(method: &Method, kind: &str) -> bool {
    let request = method.descriptor.input();
    let is_beside =
        kind.rsplit_once('.').is_some_and(|(package, _)| package == request.package_name());
    request.package_name() != "google.protobuf" && (is_beside || is_known(method, kind))
}

fn is_known(method: &Method, kind: &str) -> bool {
    kind == DELETED || method.descriptor.parent_pool().get_message_by_name(kind).is_some()
}

impl MessageHandler {
    pub async fn behind(&self, topic: &BrokerTopic, group: &str) -> Result<u64, String> {
        let behind = self.publisher.brokers.behind(topic, group);
        let behind = tokio::time::timeout(limits::SUBSCRIPTION_REPORTS_EVERY, behind).await;
        behind.map_err(|_| "the broker does not respond")?.map_err(|error| error.to_string())
    }

    /// One attempt. Returns once the call is durable and its response is published.
    pub async fn call(
        &self,
        group: &Arc<str>,
        message: &ReceivedMessage,
        mut request: Request,
    ) -> Result<(), Status> {
        let trace = trace::tracer()
            .map(|it| it.enter(|name| message.content.header(name)))
            .unwrap_or_default();
        let mut span = trace.span(SpanKind::Consumer, format_args!("process {}", message.topic()));
        span.text("messaging.operation.type", "process");
        span.text("messaging.destination.name", message.topic());
        span.text("messaging.consumer.group.name", group);
        if let Some(tracer) = trace::tracer().filter(|_| !trace.is_recorded()) {
            tracer.leave_out(&mut request.metadata);
        }
        (request.trace, request.deadline) = (span.trace(), clock::now() + limits::CONSUME_CALL_MAX);
        let effect = message.dead_letter_id(0).random();
        request.chain = request
            .chain
            .repeated_by(Some(Repeater::Message { group: Repeater::group(group), effect }))
            .with_origin(message.origin_ms);
        let (service, method) = (request.service.clone(), request.method.clone());
        let entity = method.publish().and_then(|_| request.address().ok());
        let reply = self.caller.call(request).await;
        span.answered(&reply);
        // A dead letter would keep the erased data.
        if reply.as_ref().is_err_and(Status::is_overtaken_by_erasure) {
            return Ok(());
        }
        let reply = reply?;
        let Some(publish) = method.publish().filter(|_| !reply.is_empty()) else {
            return Ok(());
        };
        let event = PublishedEvent {
            id: message.response_id(entity.as_ref()),
            source: format!("/{}", service.name),
            subject: entity.map(|it| it.id.to_string()).or(message.subject().map(Into::into)),
            at_ms: clock::unix_ms(),
            seq: None,
        };
        let data = Message::new(method.descriptor.output().full_name(), reply);
        let sent = self
            .publisher
            .publish((group, &span.trace()), (&service.module, publish), event, data)
            .await;
        sent.map_err(|error| match error {
            BrokerError::Away(reason) => Status::unavailable(reason),
            BrokerError::Refused(reason) => Status::failed_precondition(format!(
                "the call has succeeded, but its response is not published: {reason}"
            )),
        })
    }

    /// Drops a failed message if it is older than the erasure of its entity, because its dead letter would keep the data.
    pub async fn drop_if_erased(
        &self,
        group: &str,
        message: &ReceivedMessage,
    ) -> Result<bool, Status> {
        let is_erased = self.is_erased(group, message).await.map_err(unreadable)?;
        if is_erased {
            self.note_dropped(group, DropReason::Erasure, 1);
        }
        Ok(is_erased)
    }

    async fn is_erased(&self, group: &str, message: &ReceivedMessage) -> Result<bool, StoreError> {
        let entity = Subscribers::of(&self.registry.live(), group).entity(message);
        let Some(entity) = entity else { return Ok(false) };
        if message.origin_ms == 0 {
            return Ok(false);
        }
        is_erased_after(&self.journal, &entity, message.origin_ms).await
    }

    /// An erasure looks for stored messages after it has written its log, and this reads the log after the message is
    /// stored. So at least one of them sees the other. Returns whether the message is gone.
    async fn drop_stored_if_erased(
        &self,
        group: &str,
        id: EffectId,
        message: &ReceivedMessage,
    ) -> Result<bool, StoreError> {
        if !self.is_erased(group, message).await? {
            self.warn_if_once_erased(group, message).await?;
            return Ok(false);
        }
        if let Some(row) = self.journal.effect(id).await? {
            self.journal.erase_effect(row.shard, id).await?;
            self.note_dropped(group, DropReason::Erasure, 1);
            self.journal.overwrite_deleted().await?;
        }
        Ok(true)
    }

    /// A message counts as newer than an erasure if its time is missing or wrong. It may really be newer, so it stays.
    async fn warn_if_once_erased(
        &self,
        group: &str,
        message: &ReceivedMessage,
    ) -> Result<(), StoreError> {
        let entity = Subscribers::of(&self.registry.live(), group).entity(message);
        let Some(address) = entity else { return Ok(()) };
        let was_erased = if message.origin_ms == 0 {
            last_logged(&self.journal, &address, 0).await?.is_some()
        } else {
            begins_with_erasure(&self.journal, &address).await?
        };
        if was_erased {
            tracing::warn!(
                target: OPERATOR, group, %address,
                "a failed message for an erased id is kept; if it is from before the erasure, drop its dead letter"
            );
        }
        Ok(())
    }

    pub fn note_dropped(&self, group: &str, reason: DropReason, count: u64) {
        let dropped = DroppedWork { work: OwedWork::Message, reason, count, owner: group };
        account::note_dropped(&self.publisher.metrics, dropped);
    }

    /// Stores a message as an effect, and makes that a dead letter. After a crash in between, the effect is an attempt more.
    pub async fn give_up(
        &self,
        (group, fence): (&str, Fence),
        (id, ticket): (EffectId, DeliveryTicket),
        message: &ReceivedMessage,
        (attempts, status): (u32, &Status),
    ) -> Result<(), Status> {
        let unstored = |error: &dyn std::fmt::Display| {
            Status::unavailable(format!("its dead letter is not stored: {error}"))
        };
        let subscribers = Subscribers::of(&self.registry.live(), group);
        let target = subscribers.entity(message);
        let entity = target.as_ref().map(|target| format!(", for {target}")).unwrap_or_default();
        let (place, now_ms) =
            (format!("{ticket} of {}{entity}", message.topic()), clock::unix_ms());
        if self.journal.effect(id).await.map_err(|it| unstored(&it))?.is_none() {
            let taker = subscribers
                .taker(message.content.header("ce-type"))
                .or(subscribers.methods.first());
            let call = StoredCall {
                service: taker.map(|(service, _)| service.name.to_string()).unwrap_or_default(),
                method: taker.map(|(_, method)| method.name.to_string()).unwrap_or_default(),
                timeout_ms: limits::CONSUME_CALL_MAX.as_millis() as u64,
                request_id: format!("message-{}", message.id()),
                created_ms: now_ms,
                target: target.map(Arc::new),
                ..message.to_stored(&place)
            };
            let mut write = EntityWrite::new(subscription_address(group), fence, Seq::ZERO, now_ms);
            write.effects.push(NewEffect { id, call });
            self.journal.append(write).wait().await.map_err(|it| unstored(&it))?;
        }
        // This comes first, because only an effect is looked at again after a crash.
        match self.drop_stored_if_erased(group, id, message).await {
            Ok(true) => return Ok(()),
            Ok(false) => {}
            Err(error) => {
                tracing::warn!(group, %id, %error, "cannot tell whether the entity of a dead letter was erased; if so, drop the dead letter");
            }
        }
        let error = format!("{place}: {status}");
        let error = text::clip(&error, limits::EFFECT_ERROR_BYTES_MAX).to_owned();
        let change = ShardChange::EffectDeadLetter { id, tries: attempts, error: error.into() };
        self.journal
            .shard_write(ShardWrite { fence, change })
            .wait()
            .await
            .map_err(|error| unstored(&error))?;
        Ok(())
    }
}

impl MessageCaller for MessageHandler {
    fn call_again(self: Arc<Self>, group: Arc<str>, stored: &StoredCall) -> ReplyFuture {
        let (message, place) = ReceivedMessage::of_stored(stored);
        let again = async move {
            let request = Subscribers::of(&self.registry.live(), &group).request(&message)?;
            let untaken = || Status::failed_precondition("no method takes the type of the message");
            let result = self.call(&group, &message, request.ok_or_else(untaken)?).await;
            if result.is_err() {
                if self.drop_if_erased(&group, &message).await? {
                    return Ok(());
                }
                self.warn_if_once_erased(&group, &message).await.map_err(unreadable)?;
            }
            result
        };
        Box::pin(async move {
            let placed = |status: Status| Status {
                message: format!("{} ({place})", status.message),
                ..status
            };
            again.await.map(|()| Bytes::new()).map_err(placed)
        })
    }
}
