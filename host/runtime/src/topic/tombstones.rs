//! Keeps a row and its tombstone at one entity. A row finds its entity by its data, and a tombstone has only its key.
//!
//! Earlier releases made an id of the whole key, such as `"a"` with its quotes, unless the row's data had one. A tombstone
//! does not show which of the two its row has got. So in a subscription that keeps such ids, the store decides.

use crate::request::Request;
use crate::topic::entity_key::{self, MESSAGE_KEY};
use crate::topic::framing::KeyReading;
use crate::topic::handler::Subscribers;
use crate::topic::message::ReceivedMessage;
use stead_common::broker::Delivery;
use stead_common::{EntityId, Seq, Status};
use stead_journal::{Journal, StoreError};
use stead_registry::{Kind, TOMBSTONE};

const EVENT_WITHOUT_DATA: &str = "a CloudEvent without a value counts as a tombstone, whatever its type is; if it is no \
    deletion, send it with the data {} or in structured mode";

/// In binary mode, a CloudEvent without data has no value. But a real tombstone may have the headers of its row.
pub fn doubt_of_event(delivery: &Delivery) -> Option<&'static str> {
    let is_event = delivery.data.is_none()
        && delivery.headers.iter().any(|(name, value)| name == "ce-type" && value != TOMBSTONE);
    is_event.then_some(EVENT_WITHOUT_DATA)
}

/// Messages with the same lane keep their order. Both ids that a tombstone may get have one lane.
pub fn lane(subscribers: &Subscribers, message: &ReceivedMessage, id: EntityId) -> EntityId {
    if !is_older_id(message, &id) {
        return id;
    }
    entity_of_key(subscribers, message).unwrap_or(id)
}

/// The reason for a dead letter, if the row's tombstone would reach another entity.
pub fn mismatch(row: &ReceivedMessage, own: &EntityId, of_key: &EntityId) -> Option<Status> {
    if own == of_key || is_older_id(row, own) {
        return None;
    }
    Some(Status::failed_precondition(format!(
        "the message is for the entity {:?}, but a tombstone with its Kafka key would remove {:?}; publish with the \
         entity's id as the key",
        own.as_str(),
        of_key.as_str()
    )))
}

/// Whether the message is a tombstone whose older id no row has reached.
pub async fn misses_its_row(
    journal: &Journal,
    subscribers: &Subscribers,
    message: &ReceivedMessage,
    request: &Request,
) -> Result<bool, StoreError> {
    // The store learns of a replicated entity late, or never.
    if !entity_key::is_tombstone(&message.content) || request.service.kind == Kind::Replicated {
        return Ok(false);
    }
    let Ok(address) = request.address() else { return Ok(false) };
    let has_two_readings = is_older_id(message, &address.id)
        && entity_of_key(subscribers, message).as_ref() != Some(&address.id);
    Ok(has_two_readings && journal.load(&address, Some(Seq::ZERO)).await?.seq == Seq::ZERO)
}

fn is_older_id(message: &ReceivedMessage, id: &EntityId) -> bool {
    message.keys.reading != KeyReading::Unwrapped
        && message.content.header(MESSAGE_KEY) == Some(id.as_str())
}

/// None if no entity would get a tombstone with the message's key.
pub fn entity_of_key(subscribers: &Subscribers, message: &ReceivedMessage) -> Option<EntityId> {
    if subscribers.skip_tombstones() {
        return None;
    }
    let request = subscribers.request(&message.tombstone()?).ok()??;
    request.method.key.as_ref()?.read(&request.payload).ok()
}
