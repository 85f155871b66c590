//! Stored messages as `google.protobuf.Value`.

use bytes::Bytes;
use prost_reflect::{DescriptorPool, DynamicMessage, MessageDescriptor};
use prost_types::value::Kind;
use prost_types::{ListValue, Struct, Value};
use stead_proto::admin::v1 as api;

use stead_codec::json_write::{self, EnumFormat};
use stead_common::Message;

/// A message in protobuf's JSON mapping, or why it has none. `pool` has the types of the live module of the
/// entity, if there is one.
pub fn decode(pool: Option<&DescriptorPool>, message: &Message) -> Result<Value, String> {
    let Some(pool) = pool else {
        return Err("no live module knows this journal; deploy one to see its data decoded".into());
    };
    let (name, message) = (&message.type_name, dynamic(pool, message)?);
    let mut json = Vec::new();
    json_write::message(&mut json, &message, EnumFormat::Names.into())
        .and_then(|()| serde_json::from_slice(&json).map_err(|error| error.to_string()))
        .map(from_json)
        .map_err(|error| format!("this {name} has no JSON form: {error}"))
}

/// A message with its JSON, or a note that says why it has none.
pub fn decoded_message(of: &MessageDescriptor, data: Bytes) -> api::DecodedMessage {
    let message = Message::new(of.full_name(), data);
    let (json, note) = match decode(Some(of.parent_pool()), &message) {
        Ok(json) => (Some(json), String::new()),
        Err(note) => (None, note),
    };
    api::DecodedMessage { r#type: of.full_name().into(), json, data: message.data.into(), note }
}

/// The fields of a message, or why the types of the live module do not tell them.
pub fn dynamic(pool: &DescriptorPool, message: &Message) -> Result<DynamicMessage, String> {
    let name = &*message.type_name;
    let Some(descriptor) = pool.get_message_by_name(name) else {
        return Err(format!("the live module does not know the type {name}"));
    };
    DynamicMessage::decode(descriptor, Bytes::clone(&message.data))
        .map_err(|error| format!("the bytes are not a valid {name}: {error}"))
}

pub fn from_json(json: serde_json::Value) -> Value {
    let kind = match json {
        serde_json::Value::Null => Kind::NullValue(0),
        serde_json::Value::Bool(value) => Kind::BoolValue(value),
        serde_json::Value::Number(value) => Kind::NumberValue(value.as_f64().unwrap_or(f64::NAN)),
        serde_json::Value::String(value) => Kind::StringValue(value),
        serde_json::Value::Array(values) => {
            Kind::ListValue(ListValue { values: values.into_iter().map(from_json).collect() })
        }
        serde_json::Value::Object(fields) => Kind::StructValue(Struct {
            fields: fields.into_iter().map(|(name, value)| (name, from_json(value))).collect(),
        }),
    };
    Value { kind: Some(kind) }
}

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use stead_proto::admin::v1::Module;

    use super::*;
    use stead_codec::transcode;

    fn pool() -> DescriptorPool {
        DescriptorPool::decode(stead_proto::DESCRIPTORS).unwrap()
    }

    #[test]
    fn a_known_type_is_decoded_with_its_descriptor() {
        let module = Module { name: "cart.wasm".into(), bytes: 7, ..Module::default() };
        let message = Message::new("stead.admin.v1.Module", module.encode_to_vec());
        let json = serde_json::json!({"bytes": "7", "digest": "", "name": "cart.wasm"});
        assert_eq!(decode(Some(&pool()), &message), Ok(from_json(json)));
    }

    #[test]
    fn says_why_something_cannot_be_decoded() {
        let unknown = Message::new("shop.ItemAdded", vec![]);
        assert!(decode(Some(&pool()), &unknown).unwrap_err().contains("shop.ItemAdded"));
        assert!(decode(None, &unknown).unwrap_err().contains("no live module"));
        let garbage = Message::new("stead.admin.v1.Module", vec![0xff; 3]);
        assert!(decode(Some(&pool()), &garbage).unwrap_err().contains("not a valid"));
    }

    #[test]
    fn whole_numbers_are_served_without_a_point() {
        let json = serde_json::json!({"quantity": 2, "price": 2.5});
        let event =
            stead_proto::admin::v1::Event { json: Some(from_json(json)), ..Default::default() };
        let descriptor = pool().get_message_by_name("stead.admin.v1.Event").unwrap();
        let text = transcode::to_json(&descriptor, event.encode_to_vec().into()).unwrap();
        let text = String::from_utf8(text).unwrap();
        assert!(text.contains(r#""json":{"price":2.5,"quantity":2}"#), "{text}");
    }
}
