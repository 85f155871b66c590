//! What a new module breaks for clients and for stored data: pure code over two descriptor pools.
//!
//! Any message may be stored: as an event, a state or a row, in a timer, an effect or a receipt, or inside an `Any`.
//! So all messages are compared.

mod messages;

use prost_reflect::{FieldDescriptor, MessageDescriptor, MethodDescriptor};

use crate::registry::key::key_paths;
use crate::registry::modules::LoadedModule;
pub use crate::registry::rule::{Break, Rule};

pub use messages::{SchemaComparison, reused_numbers};

impl SchemaComparison {
    /// What `new` breaks that `old` promised to its callers. Both have a service or a journal in common.
    pub fn services(&mut self, old: &LoadedModule, new: &LoadedModule) {
        for was in &old.services {
            let Some(is) = new.services.iter().find(|is| is.name == was.name) else { continue };
            for (name, method) in &was.methods {
                match is.methods.get(name) {
                    Some(now) => self.methods(&method.descriptor, &now.descriptor),
                    None => self.broken(
                        Rule::MethodRemoved,
                        format!("the method {name} of {} is gone", was.name),
                    ),
                }
            }
        }
    }

    fn methods(&mut self, was: &MethodDescriptor, is: &MethodDescriptor) {
        let method = was.full_name();
        let streams = |method: &MethodDescriptor| {
            (method.is_client_streaming(), method.is_server_streaming())
        };
        if streams(was) != streams(is) {
            let what = format!("{method} streams other messages than before");
            self.broken(Rule::MethodStreams, what);
        }
        let (old_key, new_key) = (key(&was.input()), key(&is.input()));
        if old_key != new_key {
            let what = format!(
                "{method} finds its entity by {}, and did by {}",
                new_key.join(" and "),
                old_key.join(" and ")
            );
            self.broken(Rule::KeyMoved, what);
        }
        // Messages of the same name are compared anyway.
        for (was, is) in [(was.input(), is.input()), (was.output(), is.output())] {
            if was.full_name() != is.full_name() {
                self.replaced_message(method, &was, &is);
            }
        }
    }
}

/// Whether a view or a consumer of `reader` gets events that `writer` stores.
pub fn reads_events_of(reader: &LoadedModule, writer: &LoadedModule) -> bool {
    let mut journals = reader.services.iter().flat_map(|service| {
        let consumed = service.methods.values().filter_map(|method| method.consume.as_ref());
        let viewed = service.view.iter().map(|view| view.journal.as_str());
        consumed.map(|consume| consume.journal.as_str()).chain(viewed)
    });
    journals.any(|journal| writer.services.iter().any(|it| it.journal.as_str() == journal))
}

fn key(message: &MessageDescriptor) -> Vec<String> {
    let shown = |path: Vec<FieldDescriptor>| {
        let numbers: Vec<_> = path.iter().map(|field| field.number().to_string()).collect();
        format!("field {}", numbers.join("."))
    };
    key_paths(message).into_iter().map(shown).collect()
}

#[cfg(test)]
mod tests;
