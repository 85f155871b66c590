//! The definition of a view, as far as its descriptors and settings say it. What its code does is compared by running
//! it (`view/comparison.rs`).

use std::collections::{BTreeMap, HashSet};

use prost_reflect::Kind;
use xxhash_rust::xxh3::xxh3_64;

use stead_common::JournalName;
use stead_query::ViewTables;

/// Stored. Rows of which nothing is known have an empty one.
#[derive(Clone, PartialEq, prost::Message)]
pub struct ViewDefinition {
    #[prost(string, tag = "1")]
    pub journal: String,
    #[prost(uint32, tag = "2")]
    pub version: u32,
    /// The type of the rows.
    #[prost(string, tag = "3")]
    pub row: String,
    /// Hashes of the names and numbers in a row, each with a hash of what it stands for.
    #[prost(btree_map = "fixed64, fixed64", tag = "5")]
    meanings: BTreeMap<u64, u64>,
    /// The numbers of the fields whose elements are added to child tables.
    #[prost(uint32, repeated, tag = "6")]
    pub appended: Vec<u32>,
}

impl ViewDefinition {
    pub fn of(view: &ViewTables, journal: &JournalName, version: u32) -> Self {
        let mut meanings = BTreeMap::new();
        let mut means = |what: String, meaning: &str| {
            meanings.insert(xxh3_64(what.as_bytes()), xxh3_64(meaning.as_bytes()));
        };
        let mut seen = HashSet::new();
        // The row's own name is left out, so that a row of another type is compared with it.
        let mut messages = vec![(String::new(), view.row.clone())];
        while let Some((scope, message)) = messages.pop() {
            for field in message.fields() {
                let kind = match field.kind() {
                    Kind::Message(inner) => {
                        let name = inner.full_name().to_owned();
                        if seen.insert(name.clone()) {
                            messages.push((name.clone(), inner));
                        }
                        name
                    }
                    Kind::Enum(kind) => {
                        for value in kind.values() {
                            means(value.full_name().into(), &value.number().to_string());
                        }
                        kind.full_name().to_owned()
                    }
                    scalar => format!("{scalar:?}"),
                };
                let (name, number) = (field.name(), field.number());
                means(format!("{scope}.{name}"), &number.to_string());
                means(format!("{scope}#{number}"), &format!("{} {kind}", field.is_list()));
            }
        }
        Self {
            journal: journal.to_string(),
            version,
            row: view.row.full_name().into(),
            meanings,
            appended: view.appended().map(|field| field.number()).collect(),
        }
    }

    /// Whether the bytes of these rows mean the same to a reader with the other definition.
    pub fn can_be_read_as(&self, other: &Self) -> bool {
        let is_same = |(what, meaning)| other.meanings.get(what).is_none_or(|it| it == meaning);
        self.meanings.iter().all(is_same)
    }

    /// Whether rows of this definition are also rows of the other, provided that the code agrees.
    pub fn covers(&self, other: &Self) -> bool {
        (&self.journal, self.version, &self.row) == (&other.journal, other.version, &other.row)
            && self.appended == other.appended
            && self.can_be_read_as(other)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ViewSchema, descriptor, testing};

    fn definition(row: &str) -> ViewDefinition {
        let source = format!(
            r#"syntax = "proto3"; import "stead/options.proto"; message Row {{ {row} }}
            message Query {{}} message Rows {{ repeated Row rows = 1; }}
            service V {{ rpc List(Query) returns (Rows); }}"#
        );
        let pool = descriptor::read(&testing::compile(source.leak())).unwrap();
        let service = pool.get_service_by_name("V").unwrap();
        (*ViewSchema::of(&service, "j".into(), 1).unwrap().definition).clone()
    }

    #[test]
    fn rows_stay_for_a_new_field_or_index_but_not_for_another_journal_or_appended_rows() {
        let (plain, indexed) = ("string a = 1;", "string a = 1 [(stead.indexed) = true];");
        assert!(definition(plain).covers(&definition("string a = 1; Row b = 2;")));
        assert!(definition(indexed).covers(&definition(plain)));
        assert!(definition(plain).covers(&definition(indexed)));
        let list =
            |mode| definition(&format!("repeated Row b = 2 [(stead.child_table) = {mode}];"));
        assert!(definition("repeated Row b = 2;").covers(&list("REPLACE")));
        assert!(!list("REPLACE").covers(&list("APPEND")));
        let elsewhere = ViewDefinition { journal: "k".into(), ..definition(plain) };
        assert!(!definition(plain).covers(&elsewhere));
    }

    #[test]
    fn rows_cannot_be_read_with_another_type_or_number() {
        for (old, new) in [
            ("int32 a = 1;", "string a = 1;"),
            ("int32 a = 1; int32 b = 2;", "int32 a = 2; int32 b = 1;"),
            ("message I { int64 n = 1; } I a = 1;", "message I { int32 n = 1; } I a = 1;"),
            ("enum E { X = 0; Y = 1; } E a = 1;", "enum E { X = 0; Y = 2; } E a = 1;"),
        ] {
            assert!(!definition(old).can_be_read_as(&definition(new)), "{new}");
        }
    }
}
