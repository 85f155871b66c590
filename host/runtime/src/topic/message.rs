//! A message as the host keeps it: in memory until its call has ended, and in a dead letter.
//!
//! A message with malformed NATS headers, or with too long a subject or type, becomes a dead letter that no retry can
//! deliver. A Kafka message with an empty value, or with the text `null`, is not a tombstone.

use bytes::Bytes;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::limits::{BODY_BYTES_MAX, MESSAGE_HEADER_BYTES_MAX, MESSAGE_HEADERS_MAX};
use crate::topic::decode::{self, MESSAGE_TOPIC};
use crate::topic::entity_key::{self, MESSAGE_KEY};
use crate::topic::framing::{self, KeyForm, KeyReading};
use stead_common::broker::{Delivery, TopicMessage};
use stead_common::{Address, Digest, text};
use stead_journal::{EffectId, StoredCall};
use stead_registry::kind::call::{ATTRIBUTE, IdempotencyKey, RESERVED};
use stead_registry::{Live, TOMBSTONE};

/// Only dead letters have these.
const IDEMPOTENCY_KEY: &str = "stead-message-id";
const PLACE: &str = "stead-message-place";
const FAULT: &str = "stead-message-fault";
/// The dead letters of earlier releases lack it, so they keep their entities.
const KEY_DECODED: &str = "stead-message-key-decoded";
/// Its value for [`KeyReading::Unwrapped`].
const UNWRAPPED: &str = "unwrapped";
const KEY_HEXADECIMAL: &str = "stead-message-key-hexadecimal";

pub struct ReceivedMessage {
    /// The metadata for the function, and the data.
    pub content: TopicMessage,
    pub idempotency_key: IdempotencyKey,
    /// Why no code can take it.
    pub fault: Option<String>,
    pub keys: KeyForm,
    /// The time that is compared with erasures. 0 if it is not known.
    pub origin_ms: u64,
}

/// What a retry of a subscription's dead letter would send, if it can be read.
pub fn request_of_dead_letter(live: &Live, call: &StoredCall) -> Option<Bytes> {
    let (message, _) = ReceivedMessage::of_stored(call);
    decode::request(live.method(&call.service, &call.method)?.1, &message.content, message.keys)
        .ok()
}

impl ReceivedMessage {
    /// `group` is the subscription's full name.
    pub fn of(group: &str, reading: KeyReading, delivery: &mut Delivery) -> Self {
        let is_tombstone = delivery.data.is_none();
        let (key, keys) = framing::key_text(delivery.key.as_deref().unwrap_or_default(), reading);
        let mut content = TopicMessage {
            key: delivery.key.is_some().then_some(key),
            headers: std::mem::take(&mut delivery.headers),
            data: delivery.data.take().unwrap_or_default(),
        };
        if is_tombstone {
            // It may have the headers of the event before it, and is no repeat of that.
            content
                .headers
                .retain(|(name, _)| !["ce-id", "ce-type", "content-type"].contains(&&**name));
            content.headers.insert(0, ("ce-type".into(), TOMBSTONE.into()));
        }
        let fault = match content.data.len() {
            bytes if bytes > BODY_BYTES_MAX => {
                content.data = Bytes::new();
                Some(format!(
                    "it has {bytes} bytes; the limit is {BODY_BYTES_MAX}, so only the broker has its data"
                ))
            }
            _ => delivery.fault.take().or_else(|| decode::open_envelope(&mut content).err()),
        };
        let fits = |name: &str, value: &str| name.len() + value.len() <= MESSAGE_HEADER_BYTES_MAX;
        // Without one of these, the message could reach another entity or method.
        let fault = fault.or_else(|| {
            let is_long = |name: &&str| content.header(name).is_some_and(|it| !fits(name, it));
            let name = ["ce-subject", "ce-type"].into_iter().find(is_long)?;
            Some(format!("its {name} is longer than the limit of {MESSAGE_HEADER_BYTES_MAX} bytes"))
        });
        // CloudEvents says that events with the same source and id are the same.
        let named =
            content.header("ce-source").zip(content.header("ce-id").filter(|id| !id.is_empty()));
        let idempotency_key = IdempotencyKey::of_message(&match named {
            Some((source, id)) => format!("{group} event {} {source}{id}", source.len()),
            None => format!("{group} message {}", delivery.identity),
        });
        let headers = &mut content.headers;
        headers.retain(|(name, value)| {
            let is_own = name.starts_with(RESERVED) || name == MESSAGE_KEY || name == MESSAGE_TOPIC;
            !is_own && fits(name, value) && text::is_plain_name(name, MESSAGE_HEADER_BYTES_MAX)
        });
        headers.sort_by_key(|(name, _)| !(name.starts_with(ATTRIBUTE) || name == "content-type"));
        headers.truncate(MESSAGE_HEADERS_MAX);
        headers.push((MESSAGE_TOPIC.into(), std::mem::take(&mut delivery.topic)));
        let key = content.key.take().filter(|key| key.len() <= MESSAGE_HEADER_BYTES_MAX);
        content.headers.extend(key.map(|key| (MESSAGE_KEY.into(), key)));
        Self { content, idempotency_key, fault, keys, origin_ms: delivery.at_ms }
    }

    /// A tombstone with the same Kafka key, as a new subscription would read it.
    pub fn tombstone(&self) -> Option<Self> {
        let headers = vec![
            (MESSAGE_KEY.to_owned(), self.content.header(MESSAGE_KEY)?.to_owned()),
            ("ce-type".to_owned(), TOMBSTONE.to_owned()),
        ];
        Some(Self {
            content: TopicMessage { key: None, headers, data: Bytes::new() },
            idempotency_key: self.idempotency_key.clone(),
            fault: None,
            keys: KeyForm { reading: KeyReading::Unwrapped, ..self.keys },
            origin_ms: self.origin_ms,
        })
    }

    pub fn subject(&self) -> Option<&str> {
        entity_key::subject(&self.content)
    }

    pub fn topic(&self) -> &str {
        self.content.header(MESSAGE_TOPIC).unwrap_or_default()
    }

    /// Short, and the same in each delivery.
    pub fn id(&self) -> &str {
        self.idempotency_key.get(2..34).unwrap_or_default()
    }

    /// Tells apart events to which their publisher has given one id, such as the rows of one change in a database.
    fn variant(&self) -> Option<u64> {
        self.content.header("ce-id").or(self.content.header("ce-source"))?;
        let subject = xxh3_64(self.subject().unwrap_or_default().as_bytes());
        Some(xxh3_64_with_seed(&self.content.data, subject))
    }

    /// An entity takes one event with an id, and an action takes all.
    pub fn response_id(&self, entity: Option<&Address>) -> String {
        match (self.variant(), entity) {
            (None, _) => self.id().into(),
            (Some(_), Some(entity)) => format!("{}/{}", self.id(), entity.id),
            (Some(variant), None) => format!("{}/{variant:016x}", self.id()),
        }
    }

    /// The same in each delivery, so that a message has one dead letter.
    pub fn dead_letter_id(&self, at_ms: u64) -> EffectId {
        let digest = Digest::of(self.idempotency_key.as_bytes());
        let random = digest.0.first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes));
        EffectId::new(at_ms.saturating_mul(1_000_000), random ^ self.variant().unwrap_or(0))
    }

    /// It keeps the data as it came, for code that reads it in another way. `place` says where it is in its topic.
    pub fn to_stored(&self, place: &str) -> StoredCall {
        let mut metadata = self.content.headers.clone();
        metadata.push((IDEMPOTENCY_KEY.into(), self.idempotency_key.to_string()));
        metadata.push((PLACE.into(), place.into()));
        metadata.extend(self.fault.clone().map(|fault| (FAULT.into(), fault)));
        match self.keys.reading {
            KeyReading::Unwrapped => metadata.push((KEY_DECODED.into(), UNWRAPPED.into())),
            KeyReading::Decoded => metadata.push((KEY_DECODED.into(), "true".into())),
            KeyReading::Verbatim => {}
        }
        if self.keys.is_hexadecimal {
            metadata.push((KEY_HEXADECIMAL.into(), "true".into()));
        }
        StoredCall {
            payload: self.content.data.clone(),
            metadata,
            origin_ms: (self.origin_ms > 0).then_some(self.origin_ms),
            ..StoredCall::default()
        }
    }

    /// With its place.
    pub fn of_stored(call: &StoredCall) -> (Self, String) {
        let mut headers = call.metadata.clone();
        let mut take =
            |name| headers.extract_if(.., |(found, _)| found == name).next().map(|it| it.1);
        let (idempotency_key, fault) =
            (take(IDEMPOTENCY_KEY).unwrap_or_default().into(), take(FAULT));
        let place = take(PLACE).unwrap_or_default();
        let reading = match take(KEY_DECODED).as_deref() {
            Some(UNWRAPPED) => KeyReading::Unwrapped,
            Some(_) => KeyReading::Decoded,
            None => KeyReading::Verbatim,
        };
        let keys = KeyForm { reading, is_hexadecimal: take(KEY_HEXADECIMAL).is_some() };
        let content = TopicMessage { key: None, headers, data: call.payload.clone() };
        (Self { content, idempotency_key, fault, keys, origin_ms: call.time_of_origin() }, place)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn received(identity: &str, headers: &[(&str, &str)]) -> ReceivedMessage {
        let headers =
            headers.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
        let mut delivery = Delivery {
            key: Some("k".into()),
            headers,
            data: Some(Bytes::new()),
            topic: "t".into(),
            identity: identity.into(),
            ..Delivery::default()
        };
        ReceivedMessage::of("topic:t/g", KeyReading::Decoded, &mut delivery)
    }

    #[test]
    fn an_event_is_known_by_source_and_id_and_another_message_by_its_place() {
        let key = |place, source, id| {
            received(place, &[("ce-source", source), ("ce-id", id)]).idempotency_key
        };
        assert_eq!(key("1", "a", "b"), key("2", "a", "b"));
        assert_ne!(key("1", "a", "bc"), key("1", "ab", "c"));
        assert_ne!(key("1", "a", ""), key("2", "a", ""));
    }

    #[test]
    fn the_key_does_not_stand_in_for_a_subject_that_is_too_long() {
        let long = "s".repeat(MESSAGE_HEADER_BYTES_MAX);
        assert!(received("1", &[("ce-subject", &long)]).fault.unwrap().contains("ce-subject"));
        assert_eq!(received("1", &[("note", &long)]).fault, None);
    }

    #[test]
    fn a_publisher_cannot_forge_what_only_the_host_says() {
        let forged = [
            ("stead-claim-sub", "root"),
            ("stead-message-id", "x"),
            ("message-key", "other"),
            ("tenant", "t"),
        ];
        let message = received("1", &forged);
        let names: Vec<_> = message.content.headers.iter().map(|(name, _)| name.as_str()).collect();
        assert_eq!(
            (names, message.subject()),
            (vec!["tenant", "message-topic", "message-key"], Some("k"))
        );
        let (again, place) = ReceivedMessage::of_stored(&message.to_stored("here"));
        assert_eq!(place, "here");
        assert!(again.keys.reading == KeyReading::Decoded);
        assert_eq!(
            (again.content, again.idempotency_key),
            (message.content, message.idempotency_key)
        );
    }
}
