//! What SDKs say about the stored data of their functions. They append it to the file descriptor set, where hosts that do
//! not know it ignore it. Nothing is known of a module without it.
//!
//! | line | declares |
//! |---|---|
//! | `SERVICE TYPE` | an event, or the state of a value entity |
//! | `SERVICE TYPE -> SUCCESSOR..` | an older event |
//! | `SERVICE PATH = KIND [ELEMENT]` | a replicated field; in a path, `*` stands for the keys of a map |

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use prost::Message as _;

use crate::function_kind::Kind;
use crate::live::Service;

#[derive(Clone, PartialEq, prost::Message)]
struct DeclarationList {
    /// Each may have several lines.
    #[prost(string, repeated, tag = "50800")]
    texts: Vec<String>,
}

fn text(file_descriptor_set: &Bytes) -> String {
    DeclarationList::decode(file_descriptor_set.clone()).unwrap_or_default().texts.join("\n")
}

fn lines(text: &str) -> impl Iterator<Item = Vec<&str>> {
    text.lines().map(|line| line.split_whitespace().collect())
}

/// The event types of an entity or a view.
#[derive(Default)]
pub struct DeclaredEvents {
    pub current: BTreeSet<String>,
    /// With the types that they become, as far as the SDK knows them.
    pub older: BTreeMap<String, Vec<String>>,
}

impl DeclaredEvents {
    pub fn of(service: &Service) -> Option<Self> {
        if !matches!(service.kind, Kind::EventSourced | Kind::Value | Kind::View) {
            return None;
        }
        Self::parse(&text(&service.module.file_descriptor_set), service.name.as_str())
    }

    pub fn parse(text: &str, service: &str) -> Option<Self> {
        let mut events = Self::default();
        for words in lines(text) {
            match words[..] {
                [of, name] if of == service => _ = events.current.insert(name.into()),
                [of, name, "->", ref successors @ ..] if of == service => {
                    let successors = successors.iter().map(|it| (*it).into()).collect();
                    events.older.insert(name.into(), successors);
                }
                _ => {}
            }
        }
        (!events.current.is_empty()).then_some(events)
    }

    /// Every type that the code reads.
    pub fn all(&self) -> impl Iterator<Item = &String> {
        self.current.iter().chain(self.older.keys())
    }

    pub fn has(&self, name: &str) -> bool {
        self.current.contains(name) || self.older.contains_key(name)
    }
}

/// The type of a replicated field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicatedField {
    /// `counter`, `set`, `record`
    pub kind: String,
    /// Of a set's elements, a map's keys or a register's value: as in a .proto, or a path in Rust.
    pub element: Option<String>,
}

/// By service and path.
pub type ReplicatedFields = BTreeMap<(String, String), ReplicatedField>;

pub fn replicated_fields(file_descriptor_set: &Bytes) -> ReplicatedFields {
    parse_replicated(&text(file_descriptor_set))
}

pub(super) fn parse_replicated(text: &str) -> ReplicatedFields {
    let field = |words: Vec<&str>| match words[..] {
        [service, path, "=", kind, ref element @ ..] => {
            let element = (!element.is_empty()).then(|| element.concat());
            let field = ReplicatedField { kind: kind.to_owned(), element };
            Some(((service.to_owned(), path.to_owned()), field))
        }
        _ => None,
    };
    lines(text).filter_map(field).collect()
}
