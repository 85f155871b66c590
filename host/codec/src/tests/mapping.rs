use bytes::Bytes;
use proptest::prelude::*;
use prost_reflect::prost::Message as _;
use serde_json::{Value, json};

use super::message;
use crate::transcode;

fn round_trip(value: &Value) -> Value {
    let descriptor = message("edge.All");
    let read = transcode::from_json(&descriptor, value.to_string().as_bytes()).unwrap();
    let bytes = Bytes::from(read.encode_to_vec());
    serde_json::from_slice(&transcode::to_json(&descriptor, bytes).unwrap()).unwrap()
}

#[test]
fn defaults_are_printed_and_what_has_presence_is_not() {
    assert_eq!(
        round_trip(&json!({})),
        json!({
            "id": "", "flag": false, "small": 0, "large": "0", "usmall": 0, "ularge": "0",
            "single": 0, "ratio": 0, "data": "", "color": "RED", "tags": [], "numbers": [],
            "counts": {}, "many": [], "twoWords": "", "singles": [],
        })
    );
}

#[test]
fn every_kind_of_field_round_trips() {
    let value = json!({
        "id": "ada", "flag": true, "small": -1, "large": "-9223372036854775808", "usmall": 1,
        "ularge": "18446744073709551615", "single": 0.5, "ratio": "Infinity", "data": "+/8=",
        "color": "GREEN", "tags": ["a"], "numbers": [1, 2], "counts": { "a": 1 },
        "nested": { "name": "n", "inner": { "name": "" } }, "many": [{ "name": "m" }],
        "at": "2026-11-21T19:00:00.250Z", "wait": "1.500s", "wrapped": "5", "agreed": false,
        "perhaps": "", "text": "", "twoWords": "x", "half": "NaN", "singles": [0.5, "-Infinity"],
        "any": { "@type": "type.googleapis.com/edge.Nested", "name": "a", "inner": { "name": "" } },
    });
    assert_eq!(round_trip(&value), value);
}

#[test]
fn names_of_the_proto_and_numbers_for_names_are_understood() {
    let value = round_trip(&json!({ "two_words": "x", "color": 1, "large": 5, "data": "-_8" }));
    assert_eq!(value["twoWords"], "x");
    assert_eq!(value["color"], "GREEN");
    assert_eq!(value["large"], "5");
    assert_eq!(value["data"], "+/8=");
}

#[test]
fn fields_are_written_in_the_order_of_the_proto_and_maps_in_that_of_their_keys() {
    let descriptor = message("edge.All");
    let json = br#"{"any":{},"half":1,"counts":{"b":1,"a":2,"c":3}}"#;
    let read = transcode::from_json(&descriptor, json).unwrap();
    let text = transcode::to_json(&descriptor, read.encode_to_vec().into()).unwrap();
    let text = String::from_utf8(text).unwrap();
    assert!(text.contains(r#""counts":{"a":2,"b":1,"c":3}"#), "{text}");
    assert!(text.ends_with(r#""twoWords":"","half":1,"any":{},"singles":[]}"#), "{text}");
}

#[test]
fn an_any_may_hold_every_type_of_google_protobuf() {
    let type_url = |name: &str| format!("type.googleapis.com/google.protobuf.{name}");
    for (name, value) in [
        ("Duration", json!("1.500s")),
        ("Struct", json!({ "a": [1, null] })),
        ("Int64Value", json!("5")),
        ("Empty", json!({})),
        ("Any", json!({ "@type": type_url("BoolValue"), "value": true })),
    ] {
        let any = json!({ "@type": type_url(name), "value": value });
        assert_eq!(round_trip(&json!({ "any": any }))["any"], any);
    }
    // A client gets what it cannot read rather than an error after its command was stored.
    let late = prost_types::Timestamp { seconds: i64::MAX, nanos: 0 }.encode_to_vec();
    for (type_url, value, base64) in [
        (String::from("x/y.Z"), vec![1, 2], "AQI="),
        (type_url("Timestamp"), late, "CP//////////fw=="),
    ] {
        let any = prost_types::Any { type_url: type_url.clone(), value };
        let mut reply = vec![0xc2, 0x01, any.encoded_len() as u8];
        reply.extend(any.encode_to_vec());
        let json = transcode::to_json(&message("edge.All"), reply.into()).unwrap();
        let json: Value = serde_json::from_slice(&json).unwrap();
        assert_eq!(json["any"], json!({ "@type": type_url, "value": base64 }));
    }
}

#[test]
fn numbers_have_every_form_of_the_specification_and_no_other() {
    let read = |json: &str| transcode::from_json(&message("edge.All"), json.as_bytes()).is_ok();
    for json in [
        r#"{"small":"1e3"}"#,
        r#"{"small":1e3,"large":"-5.0","usmall":4294967295.0}"#,
        r#"{"single":3.4028235e38}"#,
        r#"{"single":"-3.4028235e38","ratio":"1E-3","half":"Infinity"}"#,
        r#"{"color":1,"wrapped":"7"}"#,
    ] {
        assert!(read(json), "{json}");
    }
    for json in [
        r#"{"small":"1.5"}"#,
        r#"{"small":" 1"}"#,
        r#"{"small":"+1"}"#,
        r#"{"small":"1e10"}"#,
        r#"{"ularge":18446744073709551616}"#,
        r#"{"single":3.5e38}"#,
        r#"{"ratio":"inf"}"#,
        r#"{"ratio":"1e999"}"#,
        r#"{"ratio":"nan"}"#,
        r#"{"nested":{"name":"a"},"nested":{}}"#,
        r#"{"any":{"name":"a"}}"#,
        r#"{"any":{"@type":"x/unknown.Type"}}"#,
        r#"{"tags":[null]}"#,
    ] {
        assert!(!read(json), "{json}");
    }
}

#[test]
fn null_is_absence() {
    assert_eq!(
        round_trip(&json!({ "id": null, "nested": null, "tags": null })),
        round_trip(&json!({}))
    );
}

proptest! {
    #[test]
    fn values_round_trip(
        id in ".*", small: i32, large: i64, ularge: u64,
        ratio in prop::num::f64::NORMAL | prop::num::f64::ZERO, flag: bool,
        tags in prop::collection::vec(".*", 0..4), data in prop::collection::vec(any::<u8>(), 0..9),
    ) {
        use base64::Engine as _;
        let data = base64::prelude::BASE64_STANDARD.encode(data);
        let value = json!({
            "id": id, "small": small, "large": large.to_string(), "ularge": ularge.to_string(),
            "ratio": ratio, "flag": flag, "tags": tags, "data": data,
        });
        let back = round_trip(&value);
        for (name, value) in value.as_object().unwrap() {
            // Whole doubles are written like integers.
            let same = back[name] == *value
                || value.is_f64() && back[name].as_f64() == value.as_f64();
            prop_assert!(same, "{name}: {} is not {value}", back[name]);
        }
    }

    #[test]
    fn no_text_makes_reading_panic(text in ".{0,60}") {
        let _ = transcode::from_json(&message("edge.All"), text.as_bytes());
    }

    #[test]
    fn no_bytes_make_writing_panic(bytes in prop::collection::vec(any::<u8>(), 0..60)) {
        let _ = transcode::to_json(&message("edge.All"), bytes.into());
    }
}
