//! Keeps a row and its tombstone at one entity. A row finds its entity by its data, and a tombstone has only its key.
//!
//! Earlier releases made an id of the whole key, such as `"a"` with its quotes, unless the row's data had one. A tombstone
//! does not show which of the two its row has got. So in a subscription that keeps such ids, the store decides.

use crate::request::Request;
use crate::topic::entity_key::{self, MESSAGE_KEY};
use crate::topic::framing::KeyReading;
use crate::topic::handler::Subscribers;
use crate::topic::message::ReceivedMessage;
use stead_common::{EntityId, Seq, Status};
use stead_journal::{Journal, StoreError};
use stead_registry::Kind;

/// Messages with the same lane keep their order. Both ids that a tombstone may get have one lane.
pub fn lane(subscribers: &Subscribers, message: &ReceivedMessage, id: EntityId) -> EntityId {
    if !is_older_id(message, &id) {
        return id;
    }
    entity_of_key(subscribers, message).unwrap_or(id)
}

/// The reason for a dead letter, if the row's tombstone would reach another entity.
pub fn mismatch(
    subscribers: &Subscribers,
    row: &ReceivedMessage,
    own: &EntityId,
) -> Option<Status> {
    let of_key = entity_of_key(subscribers, row)?;
    if *own == of_key || is_older_id(row, own) {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topic::false_rows;
    use crate::topic::key_doubts::KeyDoubts;
    use crate::topic::record::PositionRecord;
    use crate::topic::shown_keys::ShownKeys;
    use crate::topic::stray_keys::StrayKeys;
    use stead_common::broker::{BrokerTopic, Delivery};
    use stead_common::telemetry::Metrics;
    use stead_common::{Address, Fence, Message};
    use stead_journal::memory::MemoryStore;
    use stead_journal::{EntityWrite, OwnedShards};
    use stead_registry::testing::{component, describe};
    use stead_registry::{DeployRequest, Registry};

    const SERVICE: &str = r#"syntax = "proto3"; import "stead/options.proto";
        message R { string id = 1 [(stead.entity_key) = true]; int32 n = 2; }
        service S { rpc Put(R) returns (R) { option (stead.subscribe) = {topic: "t"}; }
                    rpc Remove(R) returns (R) { option (stead.subscribe) = {topic: "t", type: "stead.Tombstone"}; } }"#;

    async fn subscribers(journal: &Journal, source: &'static str) -> Subscribers {
        let registry =
            Registry::open(stead_wasm::fixtures::engine(), journal.clone()).await.unwrap();
        let module = component(&describe(source, &[("S", "s")]));
        let upload = registry.upload("test.wasm", module).await.unwrap();
        let mut request = DeployRequest {
            modules: vec![upload.record.digest],
            plan: false,
            force: false,
            note: String::new(),
            allow: Default::default(),
            allow_each: Default::default(),
            allow_breaks: Vec::new(),
            canary: None,
        };
        let topic = BrokerTopic { connection: "default".into(), name: "t".into() };
        request.allow.topics.insert("t".into(), topic);
        registry.deploy(request).await.unwrap();
        Subscribers::of(&registry.live(), "topic:t/S")
    }

    async fn with_stored(source: &'static str, id: &str) -> (Journal, Subscribers) {
        let journal =
            Journal::start(MemoryStore::default(), OwnedShards::alone(), Metrics::default());
        let subscribers = subscribers(&journal, source).await;
        let address = Address::new("s", id);
        let shard = journal.owned_shards().shard_of(&address);
        let fence = Fence { shard, epoch: journal.owned_shards().served(shard).unwrap() };
        let mut write = EntityWrite::new(address, fence, Seq::ZERO, 1);
        write.events.push(Message::new("R", ""));
        journal.append(write).wait().await.unwrap();
        (journal, subscribers)
    }

    fn received(
        reading: KeyReading,
        key: &'static str,
        data: Option<&'static str>,
    ) -> ReceivedMessage {
        let mut delivery =
            Delivery { key: Some(key.into()), data: data.map(Into::into), ..Delivery::default() };
        ReceivedMessage::of("g", reading, &mut delivery)
    }

    #[tokio::test]
    async fn the_tombstone_of_a_row_for_another_entity_is_refused_by_later_readings() {
        let (journal, subscribers) = with_stored(SERVICE, "a").await;
        for reading in [KeyReading::Unwrapped, KeyReading::Decoded] {
            for (key, data, is_refused) in [
                ("a", Some(r#"{"id":"b"}"#), reading == KeyReading::Unwrapped),
                ("a", None, true),
                ("b", None, false),
                ("a", Some(r#"{"id":"a"}"#), false),
                ("a", None, false),
            ] {
                let record = PositionRecord::read(&journal, "g").await.unwrap();
                let strays = StrayKeys::new(&record.value);
                let message = received(reading, key, data);
                let request = subscribers.request(&message).unwrap().unwrap();
                let verdict = strays.judge(&subscribers, &message, &request);
                assert_eq!(verdict.refusal.is_some(), is_refused, "{reading:?} {key} {data:?}");
                if verdict.needs_store {
                    strays.store(&journal, "g").await.unwrap();
                }
            }
        }
    }

    #[tokio::test]
    async fn an_unreadable_row_holds_back_its_tombstone_unless_it_is_for_the_keys_entity() {
        use KeyReading::{Decoded, Unwrapped};
        let (_, subscribers) = with_stored(SERVICE, "a").await;
        for (reading, data, is_refused) in [
            (Unwrapped, r#"{"id":"b","n":"x"}"#, true),
            (Unwrapped, r#"{"id":"a","n":"x"}"#, false),
            (Unwrapped, r#"{"n":"x"}"#, false),
            (Unwrapped, r#"{"after":{"id":"b"}}"#, true),
            (Unwrapped, "{", true),
            (Decoded, r#"{"id":"b","n":"x"}"#, true),
            (Decoded, "{", false),
        ] {
            let strays = StrayKeys::new(&PositionRecord::default());
            let row = received(reading, "a", Some(data));
            assert_eq!(
                strays.judge_unreadable(&subscribers, &row).needs_store,
                is_refused,
                "{data}"
            );
            let tombstone = received(reading, "a", None);
            let request = subscribers.request(&tombstone).unwrap().unwrap();
            let verdict = strays.judge(&subscribers, &tombstone, &request);
            assert_eq!(verdict.refusal.is_some(), is_refused, "{reading:?} {data}");
        }
    }

    #[tokio::test]
    async fn only_the_last_row_with_an_ambiguous_key_shows_its_reading() {
        let (_, subscribers) = with_stored(SERVICE, "a").await;
        let shown = ShownKeys::default();
        for (key, data, wanted) in [
            ("\0\0\0\0\x01\x0411", r#"{"id":"11"}"#, Some("11")),
            ("\0\0\0\0\x01\x0411", r#"{"id":"12"}"#, None),
            ("\0\0\0\0\x01\0\x08\x0c", r#"{"id":"12"}"#, Some("12")),
            ("\0\0\0\0\x01\x02D", r#"{"id":"34"}"#, Some("34")),
            ("\0\0\0\0\x01\x02D", "{}", None),
        ] {
            let row = received(KeyReading::Unwrapped, key, Some(data));
            shown.note_row(&subscribers, &row, subscribers.request(&row).ok().flatten().as_ref());
            let mut tombstone = received(KeyReading::Unwrapped, key, None);
            shown.name_tombstone(&mut tombstone);
            let request = subscribers.request(&tombstone).ok().flatten();
            let id = request.map(|request| request.address().unwrap().id.to_string());
            assert_eq!(id.as_deref(), wanted, "{key:?} {data}");
        }
    }

    #[tokio::test]
    async fn empty_values_and_debeziums_deletions_are_no_rows() {
        let (_, subscribers) = with_stored(SERVICE, "a").await;
        for (header, data, wanted) in [
            (("other", ""), "", Some("is empty")),
            (("content-type", "application/json"), "", Some("is empty")),
            (("content-type", "application/protobuf"), "", None),
            (("ce-type", "R"), "", None),
            (("other", ""), "{}", None),
            (("other", ""), r#"{"n":1,"__deleted":"false"}"#, None),
            (
                ("other", ""),
                r#"{"schema":{},"payload":{"n":1,"__deleted":true}}"#,
                Some("live row"),
            ),
            (("other", ""), r#"{"before":null,"after":{},"op":"c"}"#, Some("unwrap")),
            (("other", ""), r#"{"n":1,"after":{},"op":"c"}"#, Some("unwrap")),
        ] {
            let mut row = received(KeyReading::Unwrapped, "a", Some(data));
            row.content.headers.push((header.0.into(), header.1.into()));
            let cause = match subscribers.request(&row) {
                Ok(request) => {
                    false_rows::find(&request.unwrap().method, &row.content).map(String::from)
                }
                Err(status) => Some(status.message),
            };
            assert_eq!(cause.is_some(), wanted.is_some(), "{header:?} {data}: {cause:?}");
            assert!(cause.unwrap_or_default().contains(wanted.unwrap_or_default()), "{data}");
        }
    }

    #[tokio::test]
    async fn a_message_that_may_reach_the_wrong_entity_has_a_warning() {
        use KeyReading::{Decoded, Unwrapped, Verbatim};
        let routed = r#"{"id":"a","__dbz__physicalTableIdentifier":"db.t1"}"#;
        for (id_type, stored, reading, key, data, wanted) in [
            ("string", "\"a\"", Unwrapped, "\"a\"", Some("{}"), Some("another entity is stored")),
            ("string", "a", Unwrapped, "\"a\"", Some("{}"), None),
            ("string", "a", Decoded, "\"a\"", None, Some("another entity is stored")),
            ("string", "a", Unwrapped, routed, Some("{}"), Some("two tables")),
            ("int64", "1", Verbatim, "7", Some("{}"), Some("counts as 0")),
            ("int64", "1", Decoded, "", Some(""), Some("counts as 0")),
            ("int64", "1", Decoded, "0", Some(""), None),
        ] {
            let (journal, subscribers) =
                with_stored(SERVICE.replace("string", id_type).leak(), stored).await;
            let message = received(reading, key, data);
            let request = subscribers.request(&message).unwrap().unwrap();
            let doubt = KeyDoubts::default().find(&journal, &message, &request).await.unwrap();
            assert_eq!(doubt.is_some(), wanted.is_some(), "{reading:?} {key}: {doubt:?}");
            assert!(doubt.unwrap_or_default().contains(wanted.unwrap_or_default()), "{doubt:?}");
        }
    }

    #[tokio::test]
    async fn unseen_rows_and_texts_that_may_be_binary_have_a_warning() {
        use KeyReading::{Decoded, Unwrapped};
        let (_, subscribers) = with_stored(SERVICE, "a").await;
        let doubts = KeyDoubts::default();
        for (reading, key, data, wanted) in [
            (Unwrapped, "a", None, None),
            (Decoded, "a", None, Some("an earlier release may have")),
            (Decoded, "a", Some("{}"), None),
            (Decoded, "a", None, None),
            (Decoded, "\0\0\0\0\x01\x02D", Some("{}"), Some("registry's prefix")),
            (Unwrapped, "1234", Some("{}"), None),
            (Unwrapped, "123\0", Some("{}"), Some("same length")),
            (Unwrapped, "1235", Some("{}"), Some("same length")),
            (Unwrapped, "H6f9619ff-8b86-d011-b42d-00c04fc964ff", None, Some("Avro")),
        ] {
            let message = received(reading, key, data);
            let doubt = doubts.note(&message, &subscribers.request(&message).unwrap().unwrap());
            assert_eq!(doubt.is_some(), wanted.is_some(), "{reading:?} {key}: {doubt:?}");
            assert!(doubt.unwrap_or_default().contains(wanted.unwrap_or_default()), "{doubt:?}");
        }
    }

    #[tokio::test]
    async fn a_tombstone_keeps_its_older_id_only_if_that_entity_is_stored() {
        let (journal, subscribers) = with_stored(SERVICE, "\"a\"").await;
        for (key, unwrapped, misses) in
            [("\"a\"", "a", false), ("\"b\"", "b", true), ("c", "c", false)]
        {
            let message = received(KeyReading::Decoded, key, None);
            let request = subscribers.request(&message).unwrap().unwrap();
            let found = misses_its_row(&journal, &subscribers, &message, &request).await;
            assert_eq!(found.unwrap(), misses, "{key}");
            assert_eq!(lane(&subscribers, &message, key.into()).as_str(), unwrapped);
        }
    }
}
