//! Connections: methods of event-sourced and value entities whose request and response are streams.
//!
//! Only the first message has to name the entity. The host puts the fields by which it routes, admits and limits a call
//! before each later message, so that each is a request like any other. In protobuf the last value of a field counts.

use prost::encoding;
use prost_reflect::{FieldDescriptor, MethodDescriptor};

use crate::access::Access;
use crate::claimed_field::ClaimedField;
use crate::function_kind::Kind;
use crate::key::key_paths;
use crate::wire;

pub(crate) fn is_connection(method: &MethodDescriptor, kind: Option<Kind>) -> bool {
    let may_have = matches!(kind, None | Some(Kind::EventSourced | Kind::Value));
    may_have && method.is_client_streaming() && method.is_server_streaming()
}

/// The fields of a connection's first message that hold for its later ones, each as the numbers that lead to it.
pub(crate) struct LastingFields(Vec<Vec<u32>>);

impl LastingFields {
    /// `limited_by` is the `by` of the method's limit.
    pub(crate) fn of(method: &MethodDescriptor, limited_by: Option<&str>) -> Self {
        let mut paths: Vec<Vec<u32>> = Vec::new();
        for path in key_paths(&method.input()) {
            paths.push(path.iter().map(FieldDescriptor::number).collect());
        }
        let access = Access::of(method);
        let claims = access.demanded_claims().unwrap_or_default();
        for name in claims.into_iter().map(|(_, _, field)| field).chain(limited_by) {
            paths.extend(ClaimedField::new(method, name).ok().map(|field| field.numbers));
        }
        paths.sort_unstable();
        paths.dedup();
        Self(paths)
    }

    /// A message that has only these fields of `first`.
    pub(crate) fn take_from(&self, first: &[u8]) -> Vec<u8> {
        self.0.iter().filter_map(|path| only_field(first, path)).flatten().collect()
    }
}

fn only_field(message: &[u8], path: &[u32]) -> Option<Vec<u8>> {
    let (number, within) = path.split_last()?;
    let mut pieces = vec![message];
    for outer in within {
        pieces = pieces.into_iter().flat_map(|piece| wire::parts(piece, *outer)).collect();
    }
    let fields = pieces.into_iter().flat_map(wire::fields).flatten();
    let mut encoded = fields.filter(|field| field.number == *number).last()?.raw.to_vec();
    for outer in within.iter().rev() {
        let inner = std::mem::take(&mut encoded);
        encoding::bytes::encode(*outer, &inner, &mut encoded);
    }
    Some(encoded)
}

/// The fault of an action's method that has the shape of a connection, and a rule that only a connection can keep.
pub(crate) fn fault_of_action(method: &MethodDescriptor, access: &Access) -> Option<String> {
    if !method.is_client_streaming() || access.is_internal || access.is_closed(true) {
        return None;
    }
    let mut claims = access.demanded_claims()?.into_iter();
    let (name, _, field) = claims.find(|(_, _, field)| ClaimedField::new(method, field).is_ok())?;
    Some(format!(
        "{}: its rule compares the claim {name} with the field {field}, but its request streams; give the method another (stead.allow)",
        method.full_name()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::descriptor;
    use crate::testing::compile;

    fn join() -> MethodDescriptor {
        let source = r#"syntax = "proto3"; import "stead/options.proto";
            message From { string user = 1; string mood = 2; }
            message M { string room = 1 [(stead.entity_key) = true]; From from = 2; string text = 3; }
            service S {
              rpc Join(stream M) returns (stream M) {
                option (stead.allow) = {claims: {name: "sub", equals_field: "from.user"}};
              }
            }"#;
        let service = descriptor::read(&compile(source)).unwrap().get_service_by_name("S").unwrap();
        service.methods().next().unwrap()
    }

    #[test]
    fn the_key_and_the_claimed_fields_last_and_no_others() {
        let first = b"\n\x01a\x12\x06\n\x01u\x12\x01m\x1a\x01t\n\x01b";
        assert_eq!(LastingFields::of(&join(), None).take_from(first), b"\n\x01b\x12\x03\n\x01u");
        assert!(LastingFields::of(&join(), Some("text")).take_from(first).ends_with(b"\x1a\x01t"));
    }

    #[test]
    fn other_kinds_have_no_connections_and_cannot_compare_a_field_of_a_stream() {
        for kind in [Kind::Workflow, Kind::Replicated, Kind::Action, Kind::View] {
            assert!(!is_connection(&join(), Some(kind)));
        }
        let fault = fault_of_action(&join(), &Access::of(&join())).unwrap();
        assert!(fault.contains("from.user, but its request streams"), "{fault}");
    }
}
