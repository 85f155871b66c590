//! A field of the request that must equal a claim of the caller: `equals_field` of `(stead.allow)`. The `by` of a
//! `(stead.limit)` is read in the same way.
//!
//! The field is read by the reader of entity keys, so the rule and the router cannot take a request differently. What a
//! key must not be, such as a member of a oneof, this field must not be either.

use std::hash::{Hash, Hasher};

use prost_reflect::{FieldDescriptor, Kind, MethodDescriptor};

use crate::key::{KeyReader, key_paths};
use crate::wire;

#[derive(Clone, Debug)]
pub struct ClaimedField {
    /// Of the fields that lead to it, and its own.
    pub(crate) numbers: Vec<u32>,
    kind: Kind,
    reader: KeyReader,
}

impl ClaimedField {
    /// `name` has dots between nested fields. The error is half a sentence for the author of the service.
    pub fn new(method: &MethodDescriptor, name: &str) -> Result<Self, String> {
        let may_be_connection =
            || method.is_server_streaming() && !key_paths(&method.input()).is_empty();
        if method.is_client_streaming() && !may_be_connection() {
            return Err("its request streams".into());
        }
        let mut path: Vec<FieldDescriptor> = Vec::new();
        let mut kind = Kind::Message(method.input());
        for part in name.split('.') {
            let Kind::Message(message) = &kind else {
                let outer = path.last().map_or("", FieldDescriptor::name);
                return Err(format!("{outer} is no message"));
            };
            let Some(field) = message.get_field_by_name(part) else {
                return Err(format!("{} has no field {part:?}", message.full_name()));
            };
            if field.is_list() || field.is_map() {
                return Err(format!("{part} is repeated"));
            }
            if field.containing_oneof().is_some_and(|oneof| !oneof.is_synthetic()) {
                return Err(format!("{part} is in a oneof"));
            }
            if field.is_group() {
                return Err(format!("{part} is encoded as a group"));
            }
            kind = field.kind();
            path.push(field);
        }
        let reader = KeyReader::of_field(&method.input(), &path)
            .ok_or_else(|| format!("{name} is no string, integer, bool or enum"))?;
        Ok(Self { numbers: path.iter().map(FieldDescriptor::number).collect(), kind, reader })
    }

    /// The value, as a claim would have it. None if the field is missing, empty or zero, or the request is malformed.
    pub fn read(&self, payload: &[u8]) -> Option<String> {
        // The reader passes over the rest of a malformed message, in which a guest might find another value.
        let mut pieces = vec![payload];
        for number in self.numbers.split_last()?.1 {
            if pieces.iter().any(|piece| wire::fields(piece).any(|field| field.is_err())) {
                return None;
            }
            pieces = pieces.into_iter().flat_map(|piece| wire::parts(piece, *number)).collect();
        }
        let value = self.reader.read(payload).ok()?;
        match (&self.kind, value.as_str()) {
            (Kind::String, text) => Some(text.into()),
            (_, "0") => None,
            (Kind::Bool, _) => Some("true".into()),
            (Kind::Enum(values), number) => {
                Some(values.get_value(number.parse().ok()?)?.name().into())
            }
            (_, number) => Some(number.into()),
        }
    }
}

/// A field may be renamed.
impl PartialEq for ClaimedField {
    fn eq(&self, other: &Self) -> bool {
        self.numbers == other.numbers
    }
}

impl Eq for ClaimedField {}

impl Hash for ClaimedField {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.numbers.hash(state);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::descriptor;
    use crate::testing::compile;

    fn field(method: usize, name: &str) -> Result<ClaimedField, String> {
        let source = r#"syntax = "proto2";
            enum Plan { FREE = 0; GOLD = 1; }
            message M {
              optional string user = 1 [default = "ada"]; optional sint64 number = 2 [default = 5]; optional M inner = 3;
              optional bool flag = 4; optional Plan plan = 5; optional bytes data = 6; repeated string list = 7;
              oneof choice { string one = 8; M other = 9; }
              optional group Old = 10 { optional string user = 1; }
            }
            service S { rpc Get(M) returns (M); rpc Send(stream M) returns (M); }"#;
        let service = descriptor::read(&compile(source)).unwrap().get_service_by_name("S").unwrap();
        ClaimedField::new(&service.methods().nth(method).unwrap(), name)
    }

    #[test]
    fn the_last_value_counts_and_an_empty_one_is_none() {
        for (name, payload, value) in [
            ("user", &b"\n\x01a\n\x01b"[..], Some("b")),
            ("user", b"\n\x010", Some("0")),
            ("user", b"\n\x01a\n\0", None),
            ("user", b"", None),
            ("user", b"\n\x01a\x08\x01", None),
            ("number", b"\x10\x03", Some("-2")),
            ("number", b"\x10\0", None),
            ("number", b"", None),
            ("flag", b"\x20\x02", Some("true")),
            ("plan", b"\x28\x01", Some("GOLD")),
            ("plan", b"\x28\x07", None),
            ("inner.user", b"\x1a\x03\n\x01a\x1a\x03\n\x01b\x1a\0", Some("b")),
            ("inner.user", b"\n\x01a", None),
            ("inner.user", b"\x1a\x03\n\x01a\x0c\x1a\x03\n\x01b", None),
        ] {
            assert_eq!(field(0, name).unwrap().read(payload).as_deref(), value, "{payload:?}");
        }
    }

    #[test]
    fn a_field_without_one_plain_value_is_refused() {
        for (name, fault) in [
            ("nobody", "M has no field \"nobody\""),
            ("inner.", "M has no field \"\""),
            ("user.name", "user is no message"),
            ("inner", "inner is no string, integer, bool or enum"),
            ("data", "data is no string, integer, bool or enum"),
            ("list", "list is repeated"),
            ("one", "one is in a oneof"),
            ("other.user", "other is in a oneof"),
            ("old.user", "old is encoded as a group"),
        ] {
            assert_eq!(field(0, name).unwrap_err(), fault);
        }
        assert_eq!(field(1, "user").unwrap_err(), "its request streams");
    }
}
