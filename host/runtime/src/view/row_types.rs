//! Whether the stored rows of a view can answer for new code while they are rebuilt.
//!
//! A field that becomes `optional`, `uint64` or `bytes` gets a new column, which queries cannot use until the rebuild
//! ends. After any other widening, the old rows keep answering.

use std::collections::HashSet;

use prost_reflect::{Kind, MessageDescriptor};

/// Whether every value keeps its meaning, although fields may have got wider types, and types other names.
pub fn can_be_read_as(old: &MessageDescriptor, new: &MessageDescriptor) -> bool {
    let (mut open, mut seen) = (vec![(old.clone(), new.clone())], HashSet::new());
    while let Some((old, new)) = open.pop() {
        if !seen.insert((old.full_name().to_owned(), new.full_name().to_owned())) {
            continue;
        }
        for was in old.fields() {
            if new.get_field_by_name(was.name()).is_some_and(|it| it.number() != was.number()) {
                return false;
            }
            let Some(is) = new.get_field(was.number()) else { continue };
            let keeps_values = match (was.kind(), is.kind()) {
                (Kind::Message(was), Kind::Message(is)) => {
                    // Types that existed side by side mean different things.
                    let is_other = was.full_name() != is.full_name()
                        && was.parent_pool().get_message_by_name(is.full_name()).is_some();
                    open.push((was, is));
                    !is_other
                }
                (Kind::Enum(was), Kind::Enum(is)) => was.values().all(|value| {
                    let kept = is.get_value_by_name(value.name());
                    kept.map_or(was.name() == is.name(), |it| it.number() == value.number())
                }),
                (Kind::Int32 | Kind::Uint32, Kind::Int64)
                | (Kind::Uint32, Kind::Uint64)
                | (Kind::Sint32, Kind::Sint64)
                | (Kind::String, Kind::Bytes) => true,
                (was, is) => was == is,
            };
            let is_same_field = was.name() == is.name() || old.name() == new.name();
            if !keeps_values || !is_same_field || was.is_list() != is.is_list() {
                return false;
            }
        }
    }
    true
}
