use proptest::prelude::*;
use prost::Message as _;
use prost::encoding::{WireType, encode_key, encode_varint};
use serde_json::{Value, json};

use super::message;
use crate::json_direct::JsonWriter;
use crate::json_write::EnumFormat;
use crate::transcode;

fn delimited(number: u32, content: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    prost::encoding::bytes::encode(number, &content.to_vec(), &mut out);
    out
}

/// A field of `edge.Plain` with the right wire type, or an unknown one.
fn field(number: u32, value: u64, inner: &[u8]) -> Vec<u8> {
    let known = message("edge.Plain").get_field(number);
    let wire_type = known.map_or(WireType::Varint, |field| field.kind().wire_type());
    let mut out = Vec::new();
    encode_key(number, wire_type, &mut out);
    match wire_type {
        WireType::Varint => encode_varint(value, &mut out),
        WireType::ThirtyTwoBit => out.extend((value as u32).to_le_bytes()),
        WireType::SixtyFourBit => out.extend(value.to_le_bytes()),
        _ if number >= 20 => return delimited(number, inner),
        _ => return delimited(number, format!("\"{value},").as_bytes()),
    }
    out
}

fn encoded(inner: impl Strategy<Value = Vec<u8>>) -> impl Strategy<Value = Vec<u8>> {
    let value = prop_oneof![0..3_u64, any::<u64>(), Just(1 << 63), Just(1 << 31)];
    let fields = prop::collection::vec((1..25_u32, value, inner), 0..5);
    (fields, prop::bool::weighted(0.9)).prop_map(|(mut fields, is_sorted)| {
        if is_sorted {
            fields.sort();
        }
        fields.iter().flat_map(|(number, value, inner)| field(*number, *value, inner)).collect()
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn the_text_and_the_errors_are_those_of_the_decoded_message(
        mut bytes in encoded(encoded(Just(Vec::new()))),
        damage in prop::option::weighted(0.2, (0..20_usize, any::<u8>())),
        enums in prop_oneof![Just(EnumFormat::Names), Just(EnumFormat::Numbers)],
    ) {
        if let Some((at, byte)) = damage.filter(|(at, _)| *at < bytes.len()) {
            bytes[at] = byte;
        }
        let plain = message("edge.Plain");
        let decoded = transcode::to_json_with(&plain, bytes.clone().into(), enums);
        let direct = JsonWriter::new(plain).write(bytes.into(), enums);
        prop_assert_eq!(direct.map(String::from_utf8), decoded.map(String::from_utf8));
    }
}

#[test]
fn each_byte_of_a_text_is_written_or_refused_as_in_the_decoded_message() {
    let plain = message("edge.Plain");
    let (number, writer) =
        (plain.get_field_by_name("text").unwrap().number(), JsonWriter::new(plain.clone()));
    for byte in 0..=u8::MAX {
        let bytes = delimited(number, &[b'a', byte, b'z']);
        let decoded = transcode::to_json(&plain, bytes.clone().into());
        assert_eq!(writer.direct(&bytes, EnumFormat::Names), decoded.ok(), "{byte}");
    }
}

#[test]
fn the_encoding_of_a_library_needs_no_decoding() {
    let given = json!({
        "text": "a", "s64": "-5", "perhaps": 0, "numbers": [-1, 2], "twoWords": ["a", "b"],
        "at": "2026-11-21T19:00:00Z",
    });
    let plain = message("edge.Plain");
    let nested = json!({ "many": [{}, given] }).to_string();
    let bytes = transcode::from_json(&plain, nested.as_bytes()).unwrap().encode_to_vec();
    let json = JsonWriter::new(plain).direct(&bytes, EnumFormat::Names).unwrap();
    let json: Value = serde_json::from_slice(&json).unwrap();
    for (name, value) in given.as_object().unwrap() {
        assert_eq!(&json["many"][1][name], value);
    }
}

#[test]
fn a_message_in_thousands_of_others_is_refused() {
    let bytes = (0..20_000).fold(Vec::new(), |inner, _| delimited(20, &inner));
    let writer = JsonWriter::new(message("edge.Plain"));
    assert!(writer.write(bytes.into(), EnumFormat::Names).is_err());
}
