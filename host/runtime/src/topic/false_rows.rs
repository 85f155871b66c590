//! Finds the data that decodes as a request, but is no row: a call with it would blank an entity, or keep a deleted one.

use prost_reflect::MessageDescriptor;

use crate::topic::{decode, entity_key, framing};
use stead_codec::json_members;
use stead_common::broker::TopicMessage;
use stead_registry::{Method, key};

const EMPTY: &str = "the message is empty but no tombstone, so the request's fields have their defaults; to delete, send a \
    null value, and if the defaults are meant, send {} or the content type application/protobuf";
const CHANGE_EVENT: &str = "the message is a change event of Debezium, whose row is in \"after\"; unwrap it with the \
    transform io.debezium.transforms.ExtractNewRecordState, or give the request the fields after and op";
const DELETED_ROW: &str = "the row is marked as __deleted, but the request has no such field, so it looks like a live row; \
    set Debezium's delete.tombstone.handling.mode=tombstone, or add a field with the json_name __deleted";
const DELETION: &str = "the message is Debezium's change event for a deletion, but the request would look like a live row \
    with defaults; give the request the field before, or unwrap the event with io.debezium.transforms.ExtractNewRecordState";

/// Says what the message is instead, and what to do.
pub fn find(method: &Method, message: &TopicMessage) -> Option<&'static str> {
    let input = method.descriptor.input();
    if entity_key::is_tombstone(message) || input.package_name() == "google.protobuf" {
        return None;
    }
    if message.data.trim_ascii().is_empty() {
        return (!may_be_empty(method, message)).then_some(EMPTY);
    }
    of_debezium(&input, message)
}

/// Protobuf writes no bytes for defaults, and a CloudEvent's type may say all that there is to say.
fn may_be_empty(method: &Method, message: &TopicMessage) -> bool {
    let input = method.descriptor.input();
    let paths = key::key_paths(&input);
    let has_only_keys =
        input.fields().len() == paths.len() && paths.iter().all(|path| path.len() == 1);
    if has_only_keys {
        return true;
    }
    if let Some(content_type) = decode::content_type(message) {
        return content_type.contains("proto");
    }
    let own_type = method.subscribe().map(|option| option.type_of(input.full_name()));
    message.header("ce-type") == own_type
}

fn of_debezium(input: &MessageDescriptor, message: &TopicMessage) -> Option<&'static str> {
    let mentions = |name: &[u8]| memchr::memmem::find(&message.data, name).is_some();
    if !mentions(b"\"__deleted\"") && !mentions(b"\"after\"") {
        return None;
    }
    let takes = |name: &str| input.fields().any(|field| json_members::resembles(&field, name));
    let text = decode::json(message)?;
    let payload = if takes("payload") { None } else { framing::connect_payload(&text) };
    let members = json_members::of(payload.unwrap_or(&text))?;
    let ignored = |wanted: &str| {
        let member = members.iter().find(|(name, _)| name == wanted && !takes(wanted));
        member.map(|(_, value)| *value)
    };
    if matches!(ignored("__deleted"), Some("true" | "\"true\"")) {
        return Some(DELETED_ROW);
    }
    // Debezium's converter for CloudEvents moves the operation into an attribute.
    let operation = ignored("op").or(message.header("ce-iodebeziumop"))?;
    if takes("before") {
        return None;
    }
    if ignored("after").is_some() {
        return Some(CHANGE_EVENT);
    }
    // The Kafka key would fill the missing row, so the function could not see that it is missing.
    let paths = key::key_paths(input);
    let has_key_in_row = paths
        .iter()
        .filter_map(|path| path.first())
        .any(|field| json_members::resembles(field, "after"));
    (has_key_in_row && operation.trim_matches('"') == "d").then_some(DELETION)
}
