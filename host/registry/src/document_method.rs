//! Methods with `(stead.document)`, to which Yjs editors connect.

use prost::Message as _;
use prost_reflect::{Kind as FieldKind, MethodDescriptor};

use crate::function_kind::Kind;
use crate::wire;

/// The host's own replicated entities with the presence of editors.
pub const AWARENESS_JOURNAL: &str = "stead.awareness";

const DOCUMENT_OPTION: u32 = 50812;

#[derive(Debug, PartialEq)]
pub struct DocumentMethod {
    /// The name of the entity's field that is the document.
    pub field: Vec<u8>,
    /// The number of the request's field `update`.
    pub update: u32,
}

impl DocumentMethod {
    /// None without the option. An error is a sentence for the author of the service.
    pub fn of(method: &MethodDescriptor, kind: Kind) -> Result<Option<Self>, String> {
        let options = method.options().encode_to_vec();
        let Some(field) = wire::parts(&options, DOCUMENT_OPTION).next() else { return Ok(None) };
        if kind != Kind::Replicated || method.is_server_streaming() {
            return Err(
                "only a unary method of a replicated entity can have (stead.document)".into()
            );
        }
        let input = method.input();
        match input.get_field_by_name("update") {
            Some(update) if update.kind() == FieldKind::Bytes && !update.is_list() => {
                Ok(Some(Self { field: field.to_vec(), update: update.number() }))
            }
            _ => Err(format!("it has (stead.document); add `bytes update` to {}", input.name())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::descriptor;
    use crate::testing::compile;

    #[test]
    fn a_document_needs_a_unary_method_of_a_replicated_entity_with_an_update() {
        let source = r#"syntax = "proto3"; package t; import "stead/options.proto";
            message Good { bytes update = 7; } message Bad { string update = 1; }
            service S {
              rpc Edit(Good) returns (Good) { option (stead.document) = "body"; }
              rpc Plain(Good) returns (Good);
              rpc Text(Bad) returns (Good) { option (stead.document) = "body"; }
              rpc Live(Good) returns (stream Good) { option (stead.document) = "body"; }
            }"#;
        let pool = descriptor::read(&compile(source)).unwrap();
        let methods: Vec<_> = pool.get_service_by_name("t.S").unwrap().methods().collect();
        let of = |index: usize, kind| DocumentMethod::of(&methods[index], kind);
        let edit = DocumentMethod { field: b"body".into(), update: 7 };
        assert_eq!(of(0, Kind::Replicated), Ok(Some(edit)));
        assert!(of(0, Kind::Value).unwrap_err().contains("replicated entity"));
        assert_eq!(of(1, Kind::Replicated), Ok(None));
        assert!(of(2, Kind::Replicated).unwrap_err().contains("add `bytes update` to Bad"));
        assert!(of(3, Kind::Replicated).unwrap_err().contains("unary"));
    }
}
