//! The entity that a message reaches, by its key and its data.

use bytes::Bytes;

use crate::topic::decode;
use crate::topic::framing::KeyReading::{self, Decoded, Unwrapped, Verbatim};
use crate::topic::message::ReceivedMessage;
use stead_common::broker::Delivery;
use stead_registry::validate::CheckedDescription;
use stead_registry::{testing, validate};

const SERVICE: &str = r#"syntax = "proto3"; import "stead/options.proto";
    message T { string id = 1 [(stead.entity_key) = true]; int32 n = 3; }
    message N { int64 id = 1 [(stead.entity_key) = true]; int32 n = 3; }
    message P { string id = 1 [(stead.entity_key) = true]; int32 line = 2 [(stead.entity_key) = true]; int32 n = 3; }
    message C { N after = 1; string op = 2; }
    service S { rpc Text(T) returns (T); rpc Number(N) returns (N); rpc Pair(P) returns (P); rpc Change(C) returns (C); }"#;
const JSON: &[u8] = br#"{"n": 1}"#;
const PROTOBUF: &[u8] = b"\x18\x01";
const DECIMAL: &str = r#"{"payload":{"id":"A+k="},
    "schema":{"fields":[{"field":"id","type":"bytes","name":"org.apache.kafka.connect.data.Decimal"}]}}"#;

fn service() -> CheckedDescription {
    validate::check(&testing::describe_as("value", SERVICE, &[("S", "s")])).unwrap()
}

/// None for a dead letter. The message is stored as one first, so that its retry is known to read it alike.
fn entity(
    service: &CheckedDescription,
    method: &str,
    reading: KeyReading,
    key: &[u8],
    data: Option<&[u8]>,
) -> Option<String> {
    let mut delivery = Delivery {
        key: (!key.is_empty()).then(|| Bytes::copy_from_slice(key)),
        data: data.map(Bytes::copy_from_slice),
        ..Delivery::default()
    };
    let stored = ReceivedMessage::of("g", reading, &mut delivery).to_stored("here");
    let (message, _) = ReceivedMessage::of_stored(&stored);
    let method = &service.entity_types[0].methods[method];
    let request = decode::request(method, &message.content, message.keys).ok()?;
    Some(method.key.as_ref().unwrap().read(&request).unwrap().to_string())
}

#[test]
fn a_row_and_its_tombstone_reach_one_entity_or_none() {
    let service = service();
    for (method, key, wanted) in [
        ("Text", &b"a"[..], Some("a")),
        ("Text", br#""a\u0062""#, Some("ab")),
        ("Text", br#"{"schema":{"type":"string"},"payload":"a"}"#, Some("a")),
        ("Text", br#"{"schema":null,"payload":7}"#, Some("7")),
        ("Text", br#"{"ID":"a","__dbz__physicalTableIdentifier":"t"}"#, Some("a")),
        ("Text", b"Struct{id=a,b}", Some("a,b")),
        ("Text", b"Struct{id=a,__dbz__sourceIdentifier=t}", Some("a")),
        ("Text", b"{id=a}", Some("a")),
        ("Text", b"{6F9619FF}", Some("{6F9619FF}")),
        ("Text", b"\0\0\0\0\x07\x06abc", Some("abc")),
        ("Text", b"\0\0\0\0\x07\0\x0a\x01e", Some("e")),
        ("Text", b"\0\0\0\0\x07\"abc\"", Some("abc")),
        ("Text", b"\0\0\0\0\0\0\0\x7f", Some("000000000000007f")),
        ("Text", b"\0\0\0\0\x07\x02a\x02b", None),
        ("Text", br#"{"order_id":"a"}"#, None),
        ("Text", br#"{"id":null}"#, None),
        ("Text", br#"{"schema":{},"payload":null}"#, None),
        ("Text", b"null", None),
        ("Text", b"\n$6f9619ff-8b86-d011-b42d-00c04fc964ff", None),
        ("Text", b"Struct{id=a,line=1}", None),
        ("Text", b"Struct{id=[B@1b6d3586}", None),
        ("Text", b"Struct{}", None),
        ("Number", b"0", Some("0")),
        ("Number", b"10000001", Some("10000001")),
        ("Number", b"\x10\0\0\x01", Some("268435457")),
        ("Number", b"\xff\xff\xff\xff\xff\xff\xff\xfe", Some("-2")),
        ("Number", b"\0\0\0\0\0\0\x08\x07", Some("2055")),
        ("Number", b"\0\0\0\0\x07\x0e", Some("7")),
        ("Number", b"\0\0\0\0\x07\0\x08\xe9\x07", Some("1001")),
        ("Number", b"\0\0\0\0\x07\0\x08\x07", None),
        ("Number", b"\0\0\0\0\x074", None),
        ("Number", b"\x10\x01", None),
        ("Number", b"\0\0\0\0\x01\x31\x2d\0", Some("20000000")),
        ("Number", b"007", None),
        ("Number", b"000", None),
        ("Number", b"", None),
        ("Pair", b"Struct{line=2,id=a}", Some("a/2")),
        ("Pair", b"a", None),
    ] {
        for data in [Some(JSON), Some(PROTOBUF), None] {
            let found = entity(&service, method, Unwrapped, key, data);
            assert_eq!(found.as_deref(), wanted, "{} {data:?}", key.escape_ascii());
        }
    }
}

#[test]
fn only_a_zero_that_is_meant_is_a_key() {
    let service = service();
    for (method, key, data, wanted) in [
        ("Number", "", &br#"{"id": 0}"#[..], Some("0")),
        ("Number", "7", b"\x08\0", Some("0")),
        ("Number", "", br#"{"id": null, "n": 1}"#, None),
        ("Number", "", b"", None),
        ("Change", "", br#"{"after": null, "op": "t"}"#, None),
        ("Change", "7", br#"{"after": null, "op": "d"}"#, Some("7")),
        ("Pair", "", br#"{"id": "a"}"#, None),
        ("Pair", "a/0", br#"{"id": "a"}"#, Some("a/0")),
        ("Pair", "", b"\x0a\x01a", Some("a/0")),
    ] {
        let found = entity(&service, method, Unwrapped, key.as_bytes(), Some(data));
        assert_eq!(found.as_deref(), wanted, "{key} {}", data.escape_ascii());
    }
}

#[test]
fn subscriptions_of_earlier_releases_keep_their_entities() {
    let service = service();
    for (method, reading, key, data, wanted) in [
        ("Text", Verbatim, r#"{"id":4}"#, JSON, Some(r#"{"id":4}"#)),
        ("Text", Verbatim, "a\x01", JSON, Some("a\x01")),
        ("Text", Decoded, r#"{"id":4}"#, JSON, Some("4")),
        ("Text", Decoded, r#"{"other":4}"#, JSON, Some(r#"{"other":4}"#)),
        ("Text", Decoded, r#""b7""#, JSON, Some(r#""b7""#)),
        ("Text", Decoded, "\0\0\0\0\x07\x02a", JSON, Some("00000000070261")),
        ("Text", Decoded, "\n\tabcdefghi", JSON, Some("\n\tabcdefghi")),
        ("Text", Decoded, DECIMAL, JSON, Some("A+k=")),
        ("Number", Verbatim, "7", JSON, Some("0")),
        ("Number", Decoded, "7", PROTOBUF, Some("0")),
        ("Number", Decoded, "", JSON, None),
        ("Number", Decoded, "\x10\0\0\x01", JSON, None),
    ] {
        let found = entity(&service, method, reading, key.as_bytes(), Some(data));
        assert_eq!(found.as_deref(), wanted, "{reading:?} {key:?}");
    }
}

#[test]
fn a_key_that_names_no_entity_is_refused_with_its_cause() {
    let service = service();
    for (method, key, cause) in [
        ("Number", "\0\0\0\0\x01\x0442", "a record of the schema registry"),
        ("Number", "\0\0\0\0\x01\x02\x04\x06", "a record of the schema registry"),
        ("Text", "\0\0\0\0\x01\0\x08\x0d", "a record of the schema registry"),
        ("Text", "\0\0\0\0\x01\x08acme\x0aalice", "a record of the schema registry"),
        ("Text", "\0\0\0\0\x01\x02D", r#""34" or "D""#),
        ("Text", DECIMAL, "decimal.format=NUMERIC"),
        ("Number", "CUST0001", "of the type int64"),
        ("Number", r#"{"id":null}"#, "has null"),
        ("Pair", r#"{"id":1}"#, "lacks the column line"),
        ("Pair", "a-1", "is a single value"),
    ] {
        let mut delivery = Delivery { key: Some(key.into()), ..Delivery::default() };
        let message = ReceivedMessage::of("g", Unwrapped, &mut delivery);
        let method = &service.entity_types[0].methods[method];
        let fault = decode::request(method, &message.content, message.keys).unwrap_err();
        assert!(fault.contains(cause), "{key:?}: {fault}");
    }
    let numeric = DECIMAL.replace(r#""A+k=""#, "1001");
    assert_eq!(entity(&service, "Text", Unwrapped, numeric.as_bytes(), None).unwrap(), "1001");
}
