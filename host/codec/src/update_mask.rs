//! The `update_mask` of a PATCH, which names the fields that its JSON body has. Protobuf cannot tell a null, a zero or an
//! empty list from a field that was left out.

use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, Value};
use serde_json::{Map, Value as Json};

use crate::json_write::SpecialForm;
use crate::limits::UPDATE_MASK_BYTES_MAX;
use crate::transcode;
use stead_common::Status;

/// `json` has been read into the field `resource`. A mask that the client has sent stays.
pub fn fill(
    request: &mut DynamicMessage,
    mask: &FieldDescriptor,
    resource: &FieldDescriptor,
    json: &[u8],
) -> Result<(), Status> {
    let Some(resource) = with_fields(resource) else { return Ok(()) };
    let mask = request.get_field_mut(mask).as_message_mut();
    let Some(mask) = mask.filter(|it| !it.has_field_by_name("paths")) else { return Ok(()) };
    let text = transcode::text_of(json)?;
    if text.trim_ascii().is_empty() {
        return Ok(());
    }
    let members = serde_json::from_str(&text).map_err(|error| {
        Status::invalid_argument(format!("the body of a PATCH must be a JSON object: {error}"))
    })?;
    let (mut paths, mut room) = (Vec::new(), UPDATE_MASK_BYTES_MAX);
    collect(&resource, &members, "", &mut paths, &mut room).ok_or_else(|| {
        Status::invalid_argument(format!(
            "the update_mask of this body would have more than {UPDATE_MASK_BYTES_MAX} bytes; send one in the query"
        ))
    })?;
    // A retry may order its members differently, and is the same request.
    paths.sort_unstable();
    paths.dedup();
    mask.try_set_field_by_name("paths", Value::List(paths.into_iter().map(Value::String).collect()))
        .map_err(|_| Status::internal("the module's google.protobuf.FieldMask has no paths"))
}

/// None if the paths take more bytes than there is `room` for. The JSON parser has bounded the depth.
fn collect(
    message: &MessageDescriptor,
    members: &Map<String, Json>,
    prefix: &str,
    paths: &mut Vec<String>,
    room: &mut usize,
) -> Option<()> {
    for (name, value) in members {
        let field =
            message.get_field_by_json_name(name).or_else(|| message.get_field_by_name(name));
        let Some(field) = field else { continue };
        let path = format!("{prefix}{}", field.name());
        match (with_fields(&field), value) {
            (Some(inner), Json::Object(members)) if !members.is_empty() => {
                collect(&inner, members, &format!("{path}."), paths, room)?;
            }
            _ => {
                *room = room.checked_sub(path.len())?;
                paths.push(path);
            }
        }
    }
    Some(())
}

/// The field's message, unless the field is replaced as a whole.
fn with_fields(field: &FieldDescriptor) -> Option<MessageDescriptor> {
    let Kind::Message(message) = field.kind() else { return None };
    (!field.is_list() && !field.is_map() && SpecialForm::of(&message).is_none()).then_some(message)
}
