//! The checks of rows and their tombstones, with a deployed subscription.

use prost::Message as _;
use serde_json::json;

use crate::topic::decode::ANY;
use crate::topic::framing::KeyReading;
use crate::topic::handler::Subscribers;
use crate::topic::key_doubts::KeyDoubts;
use crate::topic::message::ReceivedMessage;
use crate::topic::record::{PositionRecord, TopicPosition};
use crate::topic::shown_keys::ShownKeys;
use crate::topic::stray_keys::{KeyVerdict, StrayKeys};
use crate::topic::tombstones::{lane, misses_its_row};
use crate::topic::{false_rows, false_values};
use stead_common::broker::{BrokerTopic, Delivery, TopicMessage};
use stead_common::telemetry::Metrics;
use stead_common::{Address, Fence, Message, Seq};
use stead_journal::memory::MemoryStore;
use stead_journal::{EntityWrite, Journal, OwnedShards};
use stead_registry::testing::{component, describe};
use stead_registry::{DeployRequest, Registry};

const SERVICE: &str = r#"syntax = "proto3"; import "stead/options.proto";
    message R { string id = 1 [(stead.entity_key) = true]; int32 n = 2; }
    service S { rpc Put(R) returns (R) { option (stead.subscribe) = {topic: "t"}; }
                rpc Remove(R) returns (R) { option (stead.subscribe) = {topic: "t", type: "stead.Tombstone"}; } }"#;

async fn subscribers(journal: &Journal, source: &'static str) -> Subscribers {
    let registry = Registry::open(stead_wasm::fixtures::engine(), journal.clone()).await.unwrap();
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
    let journal = Journal::start(MemoryStore::default(), OwnedShards::alone(), Metrics::default());
    let subscribers = subscribers(&journal, source).await;
    let address = Address::new("s", id);
    let shard = journal.owned_shards().shard_of(&address);
    let fence = Fence { shard, epoch: journal.owned_shards().served(shard).unwrap() };
    let mut write = EntityWrite::new(address, fence, Seq::ZERO, 1);
    write.events.push(Message::new("R", ""));
    journal.append(write).wait().await.unwrap();
    (journal, subscribers)
}

fn received(reading: KeyReading, key: &'static str, data: Option<&'static str>) -> ReceivedMessage {
    let mut delivery =
        Delivery { key: Some(key.into()), data: data.map(Into::into), ..Delivery::default() };
    ReceivedMessage::of("g", reading, &mut delivery)
}

fn judge(strays: &StrayKeys, subscribers: &Subscribers, message: &ReceivedMessage) -> KeyVerdict {
    strays.judge(subscribers, message, subscribers.request(message).ok().flatten().as_ref())
}

/// The fate of a tombstone with the key `a`.
fn fate(strays: &StrayKeys, subscribers: &Subscribers, reading: KeyReading) -> &'static str {
    let verdict = judge(strays, subscribers, &received(reading, "a", None));
    match (verdict.refusal, verdict.warning) {
        (Some(_), _) => "held",
        (None, Some(_)) => "warned",
        (None, None) => "delivered",
    }
}

async fn restarted(journal: &Journal) -> StrayKeys {
    StrayKeys::new(&PositionRecord::read(journal, "g").await.unwrap().value)
}

#[tokio::test]
async fn the_tombstone_of_a_skipped_row_is_not_delivered_in_silence() {
    use KeyReading::{Decoded, Unwrapped};
    let typed = SERVICE.replace(r#""t"}"#, r#""t", type: "row"}"#);
    let (_, typed) = with_stored(typed.leak(), "a").await;
    let alone = SERVICE.replace(r#"option (stead.subscribe) = {topic: "t"};"#, "");
    let (_, alone) = with_stored(alone.leak(), "a").await;
    for (subscribers, reading, subject, data, wanted) in [
        (&typed, Unwrapped, None, r#"{"id":"b"}"#, "held"),
        (&typed, Unwrapped, None, r#"{"order":"a","n":1}"#, "held"),
        (&typed, Unwrapped, None, r#"{"id":"a"}"#, "warned"),
        (&typed, Unwrapped, Some("a"), "binary", "warned"),
        (&typed, Decoded, Some("b"), "binary", "held"),
        (&typed, Decoded, None, r#"{"id":"b"}"#, "held"),
        (&typed, Decoded, None, "binary", "warned"),
        (&alone, Unwrapped, None, r#"{"id":"b"}"#, "held"),
        (&alone, Unwrapped, None, r#"{"id":"a"}"#, "delivered"),
        (&alone, Unwrapped, None, "binary", "warned"),
    ] {
        let strays = StrayKeys::new(&PositionRecord::default());
        let mut earlier = received(reading, "a", Some(r#"{"id":"a"}"#));
        earlier.content.headers.push(("ce-type".into(), "row".into()));
        judge(&strays, subscribers, &earlier);
        assert_eq!(fate(&strays, subscribers, reading), "delivered");

        let mut row = received(reading, "a", Some(data));
        row.content.headers.push(("ce-type".into(), "other".into()));
        row.content.headers.extend(subject.map(|id| ("ce-subject".to_owned(), id.to_owned())));
        assert!(subscribers.request(&row).unwrap().is_none());
        judge(&strays, subscribers, &row);
        assert_eq!(fate(&strays, subscribers, reading), wanted, "{reading:?} {subject:?} {data}");
    }
}

#[tokio::test]
async fn a_tombstone_has_a_warning_after_rows_that_were_not_compared() {
    use KeyReading::{Decoded, Unwrapped};
    let (journal, subscribers) = with_stored(SERVICE, "a").await;
    for (next, is_moved, wanted) in
        [(4, false, "delivered"), (5, false, "warned"), (4, true, "warned")]
    {
        let mut record = PositionRecord::default();
        let start =
            TopicPosition { next: [(0, next)].into(), is_moved, ..TopicPosition::default() };
        record.note_unread_rows(&[(0, 4)].into(), &start);
        assert_eq!(fate(&StrayKeys::new(&record), &subscribers, Unwrapped), wanted);
    }

    let strays = restarted(&journal).await;
    assert_eq!(fate(&strays, &subscribers, Decoded), "warned");
    let (_, for_rows) = with_stored(SERVICE.replace("stead.Tombstone", "row").leak(), "a").await;
    let mut row = received(Unwrapped, "a", Some(r#"{"id":"b"}"#));
    row.content.headers.push(("ce-type".into(), "row".into()));
    strays.store(&journal, "g", &mut judge(&strays, &for_rows, &row)).await.unwrap();
    assert_eq!(fate(&restarted(&journal).await, &subscribers, Unwrapped), "warned");

    judge(&strays, &subscribers, &received(Unwrapped, "a", Some("{}")));
    assert_eq!(fate(&strays, &subscribers, Unwrapped), "delivered");
    strays.note_gap();
    assert_eq!(fate(&strays, &subscribers, Unwrapped), "warned");
}

#[tokio::test]
async fn a_key_stays_stray_despite_an_empty_subject_a_waiting_row_and_a_fenced_reading() {
    use KeyReading::Unwrapped;
    let (journal, subscribers) = with_stored(SERVICE, "a").await;
    let row = |key| received(Unwrapped, key, Some(r#"{"id":"b"}"#));
    let strays = restarted(&journal).await;
    let mut stray = judge(&strays, &subscribers, &row("a"));
    let mut tombstone = received(Unwrapped, "a", None);
    tombstone.content.headers.push(("ce-subject".into(), String::new()));
    assert!(judge(&strays, &subscribers, &tombstone).refusal.is_some());

    let mut waiting = judge(&strays, &subscribers, &received(Unwrapped, "a", Some("{}")));
    strays.store(&journal, "g", &mut stray).await.unwrap();
    let fenced = StrayKeys::new(&PositionRecord { turn: 7, ..PositionRecord::default() });
    fenced.store(&journal, "g", &mut judge(&fenced, &subscribers, &row("c"))).await.unwrap();
    assert_eq!(fate(&restarted(&journal).await, &subscribers, Unwrapped), "held");
    strays.store(&journal, "g", &mut waiting).await.unwrap();
    assert_eq!(fate(&restarted(&journal).await, &subscribers, Unwrapped), "delivered");
}

#[tokio::test]
async fn a_deletion_is_no_row_for_a_request_that_takes_only_after() {
    let source = SERVICE.replace("Put(R)", "Put(C)") + " message C { R after = 1; }";
    let (_, subscribers) = with_stored(source.leak(), "a").await;
    for (header, data, is_false) in [
        ("other", r#"{"before":{"id":"a"},"after":null,"op":"d"}"#, true),
        ("ce-iodebeziumop", r#"{"before":{"id":"a"},"after":null}"#, true),
        ("other", r#"{"before":null,"after":{"id":"a"},"op":"c"}"#, false),
    ] {
        let mut row = received(KeyReading::Unwrapped, "a", Some(data));
        row.content.headers.push((header.into(), "d".into()));
        let request = subscribers.request(&row).unwrap().unwrap();
        assert_eq!(false_rows::find(&request.method, &row.content).is_some(), is_false, "{data}");
    }
}

#[tokio::test]
async fn decimals_in_base64_and_placeholders_are_found_in_the_fields_that_get_them() {
    let fields = "string text = 3; bytes raw = 4; repeated Part parts = 5; message Part { string value = 1; } int32";
    let (_, subscribers) = with_stored(SERVICE.replace("int32", fields).leak(), "a").await;
    let decimal =
        |name: &str| json!({"field": name, "name": "org.apache.kafka.connect.data.Decimal"});
    let parts =
        json!({"field": "parts", "items": {"name": "io.debezium.data.VariableScaleDecimal"}});
    let schema = json!({"fields": [{"field": "id"}, decimal("n"), decimal("text"), decimal("raw"), decimal("other"), parts]});
    let wrapped = |payload: serde_json::Value| json!({"schema": schema, "payload": payload});
    for (data, wanted) in [
        (wrapped(json!({"text": "AYag"})), Some("text")),
        (wrapped(json!({"n": "1234"})), Some("n")),
        (wrapped(json!({"parts": [{"scale": 2, "value": "AYag"}]})), Some("value")),
        (
            wrapped(json!({"id": "B9A=", "n": 1, "text": null, "raw": "B9A=", "other": "B9A="})),
            None,
        ),
        (json!({"text": "B9A="}), Some("text")),
        (json!({"text": "x=", "raw": "B9A="}), None),
        (json!({"text": "__debezium_unavailable_value"}), Some("text")),
    ] {
        let text: &'static str = data.to_string().leak();
        let row = received(KeyReading::Unwrapped, "a", Some(text));
        let request = subscribers.request(&row).unwrap().unwrap();
        let found =
            false_values::find(&request.method.descriptor.input(), &row.content, &request.payload);
        assert_eq!(found.first().map(|value| value.field.name()), wanted, "{data}");
    }
    for (protobuf, wanted) in [
        ("\x1a\x1c__debezium_unavailable_value", Some("text")),
        ("\x22\x1c__debezium_unavailable_value", Some("raw")),
        ("\x2a\x1e\x0a\x1c__debezium_unavailable_value", Some("value")),
        ("\x1a\x1d__debezium_unavailable_value?", None),
    ] {
        let row = received(KeyReading::Unwrapped, "a", Some(protobuf));
        let request = subscribers.request(&row).unwrap().unwrap();
        let found =
            false_values::find(&request.method.descriptor.input(), &row.content, &request.payload);
        assert_eq!(found.first().map(|value| value.field.name()), wanted, "{protobuf:?}");
    }
}

#[test]
fn values_in_base64_are_found_in_a_request_that_is_a_struct() {
    let pool = prost_reflect::DescriptorPool::global();
    let input = pool.get_message_by_name("google.protobuf.Struct").unwrap();
    for (value, count) in
        [("X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==", 1), ("B9A=", 1), ("a b=", 0)]
    {
        let data = json!({"after": {"price": value}}).to_string().into_bytes();
        let message = TopicMessage { key: None, headers: Vec::new(), data: data.into() };
        assert_eq!(false_values::find(&input, &message, &[]).len(), count, "{value}");
    }
}

fn packed(kind: &str, value: &[u8]) -> Vec<u8> {
    let type_url = format!("type.googleapis.com/{kind}");
    prost_types::Any { type_url, value: value.to_vec() }.encode_to_vec()
}

#[test]
fn placeholders_are_found_inside_an_any() {
    let source = r#"syntax = "proto3"; import "google/protobuf/any.proto";
        message Row { string text = 1; } message Change { google.protobuf.Any after = 1; }"#;
    let descriptors = describe(source, &[]).file_descriptor_set;
    let pool = prost_reflect::DescriptorPool::decode(&descriptors[..]).unwrap();
    let field = |input: &str, data: &[u8], payload: &[u8]| {
        let input = pool.get_message_by_name(input).unwrap();
        let message = TopicMessage { key: None, headers: Vec::new(), data: data.to_vec().into() };
        let found = false_values::find(&input, &message, payload);
        found.first().map(|value| value.field.name().to_owned())
    };
    let row = b"\x0a\x1c__debezium_unavailable_value";
    let longer = b"\x0a\x1d__debezium_unavailable_value?";
    let deep = (0..1_000).fold(packed("Row", row), |inner, _| packed(ANY, &inner));
    for (kind, data, as_request, as_field) in [
        ("Row", &row[..], Some("text"), Some("after")),
        ("Unknown", &row[..], Some("value"), Some("after")),
        (ANY, &deep[..], Some("value"), Some("after")),
        ("Row", &longer[..], None, None),
    ] {
        let any = packed(kind, data);
        assert_eq!(field(ANY, data, &any).as_deref(), as_request, "{kind}");
        // Prost encodes bytes as a message that has them in field 1.
        let change = any.encode_to_vec();
        assert_eq!(field("Change", &change, &change).as_deref(), as_field, "{kind}");
    }
    let any = packed("Row", row);
    let json = br#"{"text": "__debezium_unavailable_value"}"#;
    assert_eq!(field(ANY, json, &any).as_deref(), Some("text"));
    let json = br#"{"after": {"@type": "type.googleapis.com/Row", "text": "__debezium_unavailable_value"}}"#;
    assert_eq!(field("Change", json, &any.encode_to_vec()).as_deref(), Some("after"));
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
            let mut verdict = judge(&strays, &subscribers, &message);
            assert_eq!(verdict.refusal.is_some(), is_refused, "{reading:?} {key} {data:?}");
            strays.store(&journal, "g", &mut verdict).await.unwrap();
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
        judge(&strays, &subscribers, &row);
        let verdict = judge(&strays, &subscribers, &received(reading, "a", None));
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
        (("other", ""), r#"{"schema":{},"payload":{"n":1,"__deleted":true}}"#, Some("live row")),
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
async fn texts_that_may_be_binary_have_a_warning() {
    use KeyReading::{Decoded, Unwrapped};
    let (_, subscribers) = with_stored(SERVICE, "a").await;
    let doubts = KeyDoubts::default();
    for (reading, key, data, wanted) in [
        (Unwrapped, "a", None, None),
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
    for (key, unwrapped, misses) in [("\"a\"", "a", false), ("\"b\"", "b", true), ("c", "c", false)]
    {
        let message = received(KeyReading::Decoded, key, None);
        let request = subscribers.request(&message).unwrap().unwrap();
        let found = misses_its_row(&journal, &subscribers, &message, &request).await;
        assert_eq!(found.unwrap(), misses, "{key}");
        assert_eq!(lane(&subscribers, &message, key.into()).as_str(), unwrapped);
    }
}
