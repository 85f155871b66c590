//! A column of JSON has the names of fields and enum values in it, so a deploy that changes these outdates it.

use std::collections::{BTreeSet, HashSet};

use prost_reflect::{FieldDescriptor, Kind};

use crate::schema::TableSchema;
use crate::value::SqlType;

/// A hash of all that decides how a view's columns of JSON are written. 0 if it has none.
pub(crate) fn hash(tables: &[TableSchema]) -> u64 {
    let (mut facts, mut seen, mut open) = (BTreeSet::new(), HashSet::new(), Vec::new());
    for table in tables {
        for column in table.columns.iter().filter(|it| it.kind == SqlType::Json) {
            let Some(field) = column.path.last() else { continue };
            facts.insert(format!("{} {:?} {}", table.field(), column.numbers(), type_of(field)));
            open.push(field.kind());
        }
    }
    while let Some(kind) = open.pop() {
        match kind {
            Kind::Enum(kind) if seen.insert(kind.full_name().to_owned()) => {
                facts.extend(kind.values().map(|it| format!("{} {}", it.full_name(), it.number())));
            }
            Kind::Message(kind) if seen.insert(kind.full_name().to_owned()) => {
                if kind.full_name() == "google.protobuf.Any" {
                    open.extend(kind.parent_pool().all_messages().map(Kind::Message));
                }
                for field in kind.fields() {
                    let (name, number) = (field.full_name(), field.number());
                    facts.insert(format!("{name} {number} {}", type_of(&field)));
                    open.push(field.kind());
                }
            }
            _ => {}
        }
    }
    if facts.is_empty() {
        return 0;
    }
    xxhash_rust::xxh3::xxh3_64(Vec::from_iter(facts).join("\n").as_bytes()).max(1)
}

fn type_of(field: &FieldDescriptor) -> String {
    let declared = field.field_descriptor_proto();
    let (is_list, has_presence) = (field.is_list(), field.supports_presence());
    format!("{} {} {is_list} {has_presence}", declared.r#type() as i32, declared.type_name())
}
