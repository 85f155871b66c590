//! Reads the data of a message as the request of a method. Errors are sentences about the message.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use parking_lot::Mutex;
use prost::Message as _;
use prost_reflect::{DynamicMessage, Kind, MessageDescriptor};
use serde::de::IgnoredAny;

use crate::limits;
use crate::topic::entity_key;
use crate::topic::framing::{self, KeyForm};
use stead_codec::json_members::{self, KnownJson};
use stead_codec::transcode;
use stead_common::broker::TopicMessage;
use stead_common::text_file::{self, TextEncoding};
use stead_common::{LogThrottle, clock, text};
use stead_registry::{Method, TOMBSTONE, key};

pub const ANY: &str = "google.protobuf.Any";
/// What a function learns besides the headers and the key.
pub const MESSAGE_TOPIC: &str = "message-topic";

/// The requests and paths of the ignored fields that the log has named.
static LOGGED_FIELDS: Mutex<BTreeSet<(String, String)>> = Mutex::new(BTreeSet::new());
static UNKNOWN_FIELDS: LazyLock<LogThrottle<String>> = LazyLock::new(LogThrottle::default);

pub fn content_type(message: &TopicMessage) -> Option<String> {
    let given = message.header("ce-datacontenttype").or(message.header("content-type"))?;
    Some(given.split(';').next()?.trim().to_ascii_lowercase())
}

/// Reads the encodings that a body may have over HTTP.
fn json_text(data: &[u8]) -> Result<Cow<'_, str>, String> {
    let plain =
        || std::str::from_utf8(data).ok().filter(|_| TextEncoding::of(data) == TextEncoding::Utf8);
    match framing::json_after_schema_id(data).or_else(plain) {
        Some(text) => Ok(text.into()),
        None => text_file::decode(data)
            .map(Cow::Owned)
            .map_err(|error| format!("it is no text: {error}")),
    }
}

/// Keeps every character, because a text may be signed. A string cannot hold UTF-16, so that is converted.
fn plain_text(data: &[u8]) -> Option<String> {
    let (units, unit): (_, fn([u8; 2]) -> u16) = match data {
        [0xff, 0xfe, units @ ..] => (units, u16::from_le_bytes),
        [0xfe, 0xff, units @ ..] => (units, u16::from_be_bytes),
        _ => return String::from_utf8(data.into()).ok(),
    };
    let (pairs, []) = units.as_chunks::<2>() else { return None };
    char::decode_utf16(pairs.iter().copied().map(unit)).collect::<Result<_, _>>().ok()
}

/// Turns a CloudEvent in structured mode into one in binary mode, and leaves other messages as they are.
pub fn open_envelope(message: &mut TopicMessage) -> Result<(), String> {
    let declared = message.header("content-type").map(str::to_ascii_lowercase);
    let declared = declared.filter(|it| it.starts_with("application/cloudevents"));
    if let Some(other) =
        declared.as_ref().filter(|it| !it.starts_with("application/cloudevents+json"))
    {
        return Err(format!(
            "it is {other}; send each CloudEvent alone, as JSON or in binary mode"
        ));
    }
    let may_be = message.header("ce-specversion").is_none()
        && memchr::memmem::find(&message.data, b"\"specversion\"").is_some();
    if declared.is_none() && !may_be {
        return Ok(());
    }
    let whole = message.data.clone();
    let whole = json_text(&whole).unwrap_or_default();
    let fields = json_members::of(&whole).map(BTreeMap::from_iter);
    let fields = fields.filter(|it| {
        ["specversion", "id", "source", "type"].iter().all(|name| it.contains_key(*name))
    });
    let Some(mut fields) = fields else {
        return declared.map_or(Ok(()), |_| {
            Err("it is no CloudEvent with specversion, id, source and type".into())
        });
    };
    fields.retain(|_, value| *value != "null");
    let text = |value: &str| serde_json::from_str::<String>(value).unwrap_or_else(|_| value.into());
    let kind = fields.remove("datacontenttype").map(text);
    let is_json = kind.as_ref().is_none_or(|it| it.to_ascii_lowercase().contains("json"));
    let (data, kind) = match (fields.remove("data_base64"), fields.remove("data")) {
        (Some(encoded), _) => (
            STANDARD.decode(text(encoded)).map_err(|_| "its data_base64 is not Base64")?.into(),
            kind,
        ),
        (None, Some(data)) if is_json => (data.to_owned().into(), Some("application/json".into())),
        (None, Some(data)) => (text(data).into(), kind),
        (None, None) => (Bytes::new(), None),
    };
    message.headers.retain(|(name, _)| name != "content-type" && !name.starts_with("ce-"));
    for (name, value) in fields {
        if name.starts_with("trace") && message.header(&name).is_none() {
            message.headers.push((name.clone(), text(value)));
        }
        message.headers.push((format!("ce-{name}"), text(value)));
    }
    message.headers.extend(kind.map(|kind| ("content-type".into(), kind)));
    message.data = data;
    Ok(())
}

pub fn request(method: &Method, message: &TopicMessage, keys: KeyForm) -> Result<Bytes, String> {
    let input = method.descriptor.input();
    let payload = match input.full_name() {
        _ if message.header("ce-type") == Some(TOMBSTONE) => Bytes::new(),
        "google.protobuf.BytesValue" => message.data.encode_to_vec().into(),
        "google.protobuf.StringValue" => {
            let text = plain_text(&message.data)
                .ok_or("it is no text in UTF-8; a BytesValue takes any data")?;
            text.encode_to_vec().into()
        }
        ANY => {
            let name = message
                .header("ce-type")
                .ok_or("it has no CloudEvents type, which an Any needs")?;
            let value = match input.parent_pool().get_message_by_name(name) {
                Some(kind) => as_protobuf(&kind, message)?,
                None if is_json(message) => {
                    return Err(format!(
                        "it is JSON, and the module does not know its type {name}"
                    ));
                }
                None => unframed(message).unwrap_or_else(|_| message.data.clone()),
            };
            let type_url = format!("type.googleapis.com/{name}");
            prost_types::Any { type_url, value: value.into() }.encode_to_vec().into()
        }
        _ => as_protobuf(&input, message)?,
    };
    entity_key::complete(method, message, keys, payload, || json(message))
        .map_err(|fault| fault.to_string())
}

/// The text of the data, if that is JSON.
pub fn json(message: &TopicMessage) -> Option<String> {
    if !is_json(message) {
        return None;
    }
    json_text(&message.data).ok().map(Cow::into_owned)
}

/// The data without the members that are no part of the entity key. None unless it is JSON with a field of the request.
pub fn key_members(input: &MessageDescriptor, message: &TopicMessage) -> Option<String> {
    let text = json(message)?;
    let members = json_members::of(framing::connect_payload(&text).unwrap_or(&text))?;
    let paths = key::key_paths(input);
    let mut has_field = false;
    let mut kept = Vec::new();
    for (name, value) in members {
        let field = input.fields().find(|field| json_members::resembles(field, &name));
        let Some(field) = field else { continue };
        has_field = true;
        if paths.iter().any(|path| path.first() == Some(&field)) {
            kept.push(format!("\"{}\":{value}", field.name()));
        }
    }
    has_field.then(|| format!("{{{}}}", kept.join(",")))
}

/// Protobuf may begin like JSON, with a line break and a brace. But no field begins with a brace.
fn is_json(message: &TopicMessage) -> bool {
    match content_type(message) {
        Some(kind) if kind.contains("json") => true,
        Some(kind) if kind.contains("proto") => false,
        _ => {
            let is_object = |text: Cow<'_, str>| {
                text.trim_ascii_start().starts_with('{')
                    && serde_json::from_str::<IgnoredAny>(&text).is_ok()
            };
            message.data.starts_with(b"{")
                || framing::after_schema_id(&message.data).is_some_and(|it| it.starts_with(b"{"))
                || message.data.contains(&b'{') && json_text(&message.data).is_ok_and(is_object)
        }
    }
}

/// The protobuf of a message, without the prefix of a schema registry.
fn unframed(message: &TopicMessage) -> Result<Bytes, String> {
    let Some(rest) = framing::after_schema_id(&message.data) else {
        return Ok(message.data.clone());
    };
    // A single string in Avro can look like a list of indexes with nothing after it.
    let data = framing::after_message_indexes(rest).filter(|it| !it.is_empty() || rest.len() <= 2);
    let data = data.filter(|_| !content_type(message).is_some_and(|it| it.contains("avro")));
    data.map(|it| message.data.slice_ref(it)).ok_or_else(|| "it has no message indexes".into())
}

/// Publishers add fields, so unknown ones are ignored. But a message with only those is more likely of another type.
fn as_protobuf(kind: &MessageDescriptor, message: &TopicMessage) -> Result<Bytes, String> {
    if is_json(message) {
        return from_json(kind, message);
    }
    let unreadable = |error: &dyn std::fmt::Display| {
        let hint = framing::after_schema_id(&message.data)
            .map_or("", |_| "; it has the prefix of a schema registry, and if it is Avro, only a BytesValue takes it");
        format!("it is neither a JSON object nor a {} as protobuf: {error}{hint}", kind.full_name())
    };
    let data = unframed(message).map_err(|it| unreadable(&it))?;
    let read = DynamicMessage::decode(kind.clone(), data.clone()).map_err(|it| unreadable(&it))?;
    refuse_foreign(kind, read.fields().next().is_none() && read.unknown_fields().next().is_some())?;
    Ok(data)
}

fn refuse_foreign(kind: &MessageDescriptor, has_only_unknown: bool) -> Result<(), String> {
    match has_only_unknown && kind.fields().len() > 0 {
        true => Err(format!("it has none of the fields of {}", kind.full_name())),
        false => Ok(()),
    }
}

/// Apart from its unknown fields, the text goes to the reader of HTTP's bodies.
fn from_json(kind: &MessageDescriptor, message: &TopicMessage) -> Result<Bytes, String> {
    let text = &*json_text(&message.data)?;
    let (name, mut known) = (kind.full_name(), KnownJson::of(kind, text));
    if known.text == "{}"
        && let Some(payload) = framing::connect_payload(text)
    {
        known = KnownJson::of(kind, payload);
    }
    // The field's default would take effect in place of its value. Only an entity key has another source.
    for (field, given) in &known.misspelt {
        let is_key = key::key_paths(kind).iter().any(|path| path.last() == Some(field));
        if !is_key || field.kind() != Kind::String {
            return Err(format!(
                "it is not a {name} as JSON: write {} for {given}, or give the field that json_name",
                field.json_name()
            ));
        }
    }
    if let Some(field) = &known.ignored {
        refuse_foreign(kind, known.text == "{}")?;
        log_ignored(name, field, message.header(MESSAGE_TOPIC));
    }
    transcode::to_proto(kind, known.text.as_bytes())
        .map_err(|status| format!("it is not a {name} as JSON: {}", status.message))
}

fn log_ignored(request: &str, field: &str, topic: Option<&str>) {
    let field = text::printable(field, limits::MESSAGE_HEADER_BYTES_MAX);
    let (named, mut logged) = ((request.to_owned(), field), LOGGED_FIELDS.lock());
    if !logged.contains(&named) && UNKNOWN_FIELDS.admit(&named.0, clock::now()).is_some() {
        tracing::warn!(request, field = named.1, topic, "a field of a message is ignored");
        if logged.len() < limits::IGNORED_FIELDS_REMEMBERED_MAX {
            logged.insert(named);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use stead_registry::{testing, validate};

    fn read(headers: &[(&str, &str)], data: &[u8]) -> Result<Vec<u8>, String> {
        let keys = KeyForm { reading: framing::KeyReading::Unwrapped, is_hexadecimal: false };
        let source = r#"syntax = "proto3"; import "stead/options.proto";
            message R { string id = 1 [(stead.entity_key) = true]; int64 total_n = 2; } service S { rpc On(R) returns (R); }"#;
        let checked =
            validate::check(&testing::describe_as("value", source, &[("S", "s")])).unwrap();
        let headers =
            headers.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
        let mut message = TopicMessage { key: None, headers, data: Bytes::copy_from_slice(data) };
        open_envelope(&mut message)?;
        request(&checked.entity_types[0].methods["On"], &message, keys).map(Vec::from)
    }

    const WANTED: &[u8] = b"\x0a\x01a\x10\x07";

    #[test]
    fn json_and_protobuf_are_read_with_and_without_cloudevents() {
        let event = r#"{"specversion": "1.0", "id": "1", "source": "s", "type": "t""#;
        for (headers, data) in [
            (&[][..], WANTED.to_vec()),
            (&[], br#"{"id": "a", "totalN": 7, "new": []}"#.to_vec()),
            (&[], b"\xef\xbb\xbf\r\n{\"id\": \"a\", \"total_n\": \"7\"}\r\n".to_vec()),
            (
                &[("content-type", "Application/JSON; charset=utf-8")],
                br#"{"id": "a", "totalN": 7}"#.to_vec(),
            ),
            (&[], format!(r#"{event}, "data": {{"id": "a", "totalN": 7}}}}"#).into()),
            (
                &[("content-type", "application/cloudevents+json")],
                format!(r#"{event}, "data_base64": "CgFhEAc="}}"#).into(),
            ),
        ] {
            assert_eq!(read(headers, &data).as_deref(), Ok(WANTED), "{}", data.escape_ascii());
        }
        let like_json = [&b"\n{"[..], &[b' '; 123]].concat();
        assert_eq!(read(&[], &like_json), Ok(like_json));
    }

    #[test]
    fn a_text_keeps_its_line_ends_and_marks() {
        for text in ["a\r\nb", "MSH|1\rPID|2", "\u{feff}a\n\u{feff}", "a\0b\0"] {
            assert_eq!(plain_text(text.as_bytes()).as_deref(), Some(text));
        }
        assert_eq!(plain_text(b"\xff\xfe\r\0\n\0").as_deref(), Some("\r\n"));
        assert_eq!(plain_text(b"caf\xe9"), None);
    }

    #[test]
    fn the_subject_names_an_entity_that_the_data_does_not() {
        assert_eq!(
            read(&[("ce-subject", "a")], br#"{"totalN": 7}"#).unwrap(),
            b"\x10\x07\x0a\x01a"
        );
        assert_eq!(read(&[("ce-subject", "b")], WANTED).unwrap(), WANTED);
    }

    #[test]
    fn what_is_no_request_is_refused_with_the_reason() {
        let subject = [("ce-subject", "a")];
        for (headers, data, reason) in [
            (&[][..], &b"hello"[..], "neither a JSON object nor"),
            (&[], b"{\"id\": ", "as JSON"),
            (&[], br#"{"id": "a", "totalN": "many"}"#, "as JSON"),
            (&[], br#"{"totalN": 7}"#, "must not be empty"),
            (&subject, br#"{"other": 7}"#, "none of the fields"),
            (&subject, b"\x38\x07", "none of the fields"),
            (&[("content-type", "application/cloudevents+json")], b"{}", "no CloudEvent"),
            (
                &[("content-type", "application/cloudevents-batch+json")],
                b"[]",
                "each CloudEvent alone",
            ),
        ] {
            let fault = read(headers, data).unwrap_err();
            assert!(fault.contains(reason), "{}: {fault}", data.escape_ascii());
        }
    }
}
