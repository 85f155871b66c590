//! The messages of a service's requests, as a form needs them.

use std::collections::{BTreeMap, btree_map::Entry};

use prost_reflect::{EnumDescriptor, FieldDescriptor, Kind, MessageDescriptor, MethodDescriptor};
use stead_proto::admin::v1 as api;

use crate::Admin;
use stead_common::{Status, names};
use stead_registry::comments::Comments;
use stead_registry::descriptor::is_entity_key;
use stead_registry::{Access, ViewMethod, ViewSchema};

impl Admin {
    pub(crate) async fn list_messages(
        &self,
        request: api::ListMessagesRequest,
    ) -> Result<api::ListMessagesResponse, Status> {
        let live = self.registry.live();
        let Some(service) = live.services.get(&*request.service) else {
            let what = format!("the host has no service {}", request.service);
            let known = live.services.keys().map(|name| name.as_str());
            return Err(Status::not_found(names::unknown(&what, &request.service, known)));
        };
        let comments = Comments::of(&service.module);
        let methods = || service.methods.values().map(|method| &method.descriptor);
        let mut answer = reachable(methods().map(|method| method.input()).collect(), &comments);
        for method in methods() {
            let (service, file) = (method.parent_service(), method.parent_file());
            answer.comment = comments.text(file.name(), service.path());
            let comment = comments.text(file.name(), method.path());
            answer.method_comments.insert(method.name().into(), comment);
        }
        answer.table = service.view().and_then(|view| methods().find_map(|it| table(view, it)));
        Ok(answer)
    }
}

/// None unless clients can list the rows with this method.
fn table(view: &ViewSchema, method: &MethodDescriptor) -> Option<api::ViewTable> {
    let ViewMethod::List(list) = view.methods.get(method.name())? else { return None };
    if method.is_server_streaming() || Access::of(method).is_internal {
        return None;
    }
    let column = |field: FieldDescriptor| {
        let index = view.indexes.iter().find(|index| &*index.name == field.name());
        let index = index.map(|index| index.name.to_string()).unwrap_or_default();
        api::view_table::Column { name: field.json_name().into(), index }
    };
    Some(api::ViewTable {
        method: method.name().into(),
        request_type: method.input().full_name().into(),
        rows_field: method.output().get_field(list.rows)?.json_name().into(),
        columns: view.row.fields().map(column).collect(),
    })
}

/// These messages, and those in their fields.
fn reachable(mut open: Vec<MessageDescriptor>, comments: &Comments) -> api::ListMessagesResponse {
    let (mut messages, mut enums) = (BTreeMap::new(), BTreeMap::new());
    while let Some(message) = open.pop() {
        let Entry::Vacant(new) = messages.entry(message.full_name().to_owned()) else { continue };
        for field in message.fields() {
            match value_kind(&field) {
                Kind::Message(inner) => open.push(inner),
                Kind::Enum(inner) => {
                    enums.entry(inner.full_name().to_owned()).or_insert_with(|| enum_type(&inner));
                }
                _ => {}
            }
        }
        new.insert(api::MessageType {
            name: message.full_name().into(),
            fields: message.fields().map(|field| described(&field, comments)).collect(),
        });
    }
    api::ListMessagesResponse {
        messages: messages.into_values().collect(),
        enums: enums.into_values().collect(),
        ..Default::default()
    }
}

fn enum_type(kind: &EnumDescriptor) -> api::EnumType {
    api::EnumType {
        name: kind.full_name().into(),
        values: kind.values().map(|value| value.name().into()).collect(),
    }
}

fn described(field: &FieldDescriptor, comments: &Comments) -> api::MessageField {
    let oneof = field.containing_oneof().filter(|oneof| !oneof.is_synthetic());
    api::MessageField {
        name: field.json_name().into(),
        r#type: type_name(&value_kind(field)),
        repeated: field.is_list(),
        map_key: map_entry(field)
            .map(|entry| type_name(&entry.map_entry_key_field().kind()))
            .unwrap_or_default(),
        oneof: oneof.map(|oneof| oneof.name().into()).unwrap_or_default(),
        entity_key: is_entity_key(field),
        comment: comments.text(field.parent_file().name(), field.path()),
    }
}

fn map_entry(field: &FieldDescriptor) -> Option<MessageDescriptor> {
    match field.kind() {
        Kind::Message(entry) if field.is_map() => Some(entry),
        _ => None,
    }
}

/// For a map, that of its values.
fn value_kind(field: &FieldDescriptor) -> Kind {
    match map_entry(field) {
        Some(entry) => entry.map_entry_value_field().kind(),
        None => field.kind(),
    }
}

fn type_name(kind: &Kind) -> String {
    match kind {
        Kind::Message(message) => message.full_name().into(),
        Kind::Enum(kind) => kind.full_name().into(),
        kind => format!("{kind:?}"),
    }
}

#[cfg(test)]
mod tests {
    use prost_reflect::DescriptorPool;

    use super::*;

    #[test]
    fn messages_are_listed_with_those_in_their_fields() {
        let pool = DescriptorPool::decode(stead_proto::DESCRIPTORS).unwrap();
        let deploy = pool.get_message_by_name("stead.admin.v1.DeployRequest").unwrap();
        let found = reachable(vec![deploy], &Comments::default());
        let names: Vec<_> = found.messages.iter().map(|message| &*message.name).collect();
        assert_eq!(
            names,
            [
                "google.protobuf.Duration",
                "stead.admin.v1.CanarySteps",
                "stead.admin.v1.DeployRequest",
                "stead.admin.v1.Grant"
            ]
        );
        let field = |name: &str| {
            let mut fields = found.messages[2].fields.iter();
            fields.find(|field| field.name == name).unwrap()
        };
        assert_eq!((&*field("modules").r#type, field("modules").repeated), ("string", true));
        assert_eq!(field("plan").r#type, "bool");
        assert_eq!(field("verify").r#type, found.enums[0].name);
        assert_eq!(found.enums[0].values[1], "NEWEST");
    }

    #[test]
    fn a_message_inside_itself_is_listed_once_and_a_map_by_its_values() {
        let pool = DescriptorPool::decode(stead_proto::DESCRIPTORS).unwrap();
        let found = reachable(
            vec![pool.get_message_by_name("google.protobuf.Struct").unwrap()],
            &Comments::default(),
        );
        let names: Vec<_> = found.messages.iter().map(|message| &*message.name).collect();
        let all = ["ListValue", "Struct", "Value"].map(|name| format!("google.protobuf.{name}"));
        assert_eq!(names, all);
        let fields = &found.messages[1].fields[0];
        assert_eq!((&*fields.map_key, &*fields.r#type), ("string", "google.protobuf.Value"));
        assert!(!fields.repeated);
        assert_eq!(found.messages[2].fields[0].oneof, "kind");
    }
}
