//! Whether consumers and views take the events that entities emit. Pure.
//!
//! SDKs list the event types of their functions at the end of the file descriptor set, where hosts that do not know the
//! list ignore it. Nothing is known of a module without one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use prost::Message as _;

use crate::registry::{Break, Kind, Rule, Service};

#[derive(Clone, PartialEq, prost::Message)]
struct EventTypeList {
    /// A line for each type: `SERVICE TYPE`, or for an older one `SERVICE TYPE -> SUCCESSOR..`.
    #[prost(string, repeated, tag = "50800")]
    lines: Vec<String>,
}

/// The event types of an entity or a view.
#[derive(Default)]
struct DeclaredEvents {
    current: BTreeSet<String>,
    /// With the types that they become, as far as the SDK knows them.
    older: BTreeMap<String, Vec<String>>,
}

/// A consumer or a view that misses the events of a type.
struct EventGap {
    rule: Rule,
    /// The group, or the view's service.
    reader: String,
    event_type: String,
    what: String,
}

/// What a deployment does to the readers of journals: what it breaks for live ones, and warnings about the others.
pub fn check(before: &[Arc<Service>], after: &[Arc<Service>]) -> (Vec<Break>, Vec<String>) {
    let old = gaps(before);
    let (mut breaks, mut notes) = (Vec::new(), missing_journals(after));
    for gap in gaps(after) {
        let is_old =
            old.iter().any(|it| it.reader == gap.reader && it.event_type == gap.event_type);
        match !is_old && was_sound(before, &gap) {
            true => breaks.push(Break::new(gap.rule, gap.what)),
            false => notes.push(gap.what),
        }
    }
    (breaks, notes)
}

/// Whether the reader is live, and would have had the gap found.
fn was_sound(before: &[Arc<Service>], gap: &EventGap) -> bool {
    before.iter().any(|service| match &service.view {
        Some(view) => {
            service.name.as_str() == gap.reader
                && declared(service).is_some()
                && entity(before, view.journal.as_str()).and_then(declared).is_some()
        }
        None => groups(service).contains_key(&gap.reader),
    })
}

fn missing_journals(services: &[Arc<Service>]) -> Vec<String> {
    let mut notes = BTreeSet::new();
    for service in services {
        let view = service.view.iter().map(|view| view.journal.to_string());
        for journal in view.chain(groups(service).into_values().map(|(journal, _)| journal)) {
            if entity(services, &journal).is_none() {
                let name = &service.name;
                notes.insert(format!(
                    "{name} reads the journal {journal}, which no live entity has"
                ));
            }
        }
    }
    notes.into_iter().collect()
}

fn gaps(services: &[Arc<Service>]) -> Vec<EventGap> {
    let mut gaps = Vec::new();
    for service in services {
        let name = &service.name;
        if let Some(view) = &service.view
            && let Some(read) = declared(service)
            && let Some(emitted) = entity(services, view.journal.as_str()).and_then(declared)
        {
            let unknown = emitted.current.difference(&read.current);
            gaps.extend(unknown.filter(|it| !read.older.contains_key(*it)).map(|it| EventGap {
                rule: Rule::ViewFails,
                reader: name.to_string(),
                event_type: it.clone(),
                what: format!(
                    "the view {name} would fail on {it}, an event of {}; add it to the view's events",
                    view.journal
                ),
            }));
        }
        for (group, (journal, taken)) in groups(service) {
            let Some(emitted) = entity(services, &journal).and_then(declared) else { continue };
            gaps.extend(starved(&emitted, &taken).into_iter().map(|(event_type, advice)| EventGap {
                rule: Rule::ConsumerStarved,
                reader: group.clone(),
                what: format!(
                    "the consumer {group} of {name} takes {event_type}, which {journal} does not emit; {advice}"
                ),
                event_type,
            }));
        }
    }
    gaps
}

/// The types that a group takes in vain, each with what to do. None among the `taken` stands for all types.
fn starved(emitted: &DeclaredEvents, taken: &[Option<String>]) -> Vec<(String, String)> {
    if taken.contains(&None) {
        return Vec::new();
    }
    let takes = |name: &String| taken.iter().flatten().any(|it| it == name);
    // The host stores the deletions of value entities.
    let is_emitted = |name: &String| emitted.current.contains(name) || name.starts_with("stead.");
    let mut starved = Vec::new();
    for name in taken.iter().flatten().filter(|name| !is_emitted(name)) {
        let successors = emitted.older.get(name).filter(|successors| !successors.is_empty());
        let wanted: Vec<&String> = match successors {
            Some(successors) => successors.iter().collect(),
            None => emitted.current.iter().collect(),
        };
        if !wanted.iter().copied().any(takes) {
            let wanted: Vec<&str> = wanted.into_iter().map(String::as_str).collect();
            starved.push((name.clone(), format!("give it a method for {}", wanted.join(" or "))));
        }
    }
    starved
}

fn entity<'a>(services: &'a [Arc<Service>], journal: &str) -> Option<&'a Service> {
    let has = |it: &&Arc<Service>| it.kind.has_entities() && it.journal.as_str() == journal;
    services.iter().find(has).map(|service| &**service)
}

/// By group: its journal, and the types that its methods take.
fn groups(service: &Service) -> BTreeMap<String, (String, Vec<Option<String>>)> {
    let mut groups = BTreeMap::new();
    for consume in service.methods.values().filter_map(|method| method.consume.as_ref()) {
        let group = groups.entry(consume.full_group());
        let (_, taken) = group.or_insert_with(|| (consume.journal.clone(), Vec::new()));
        taken.push(consume.event_type.clone());
    }
    groups
}

fn declared(service: &Service) -> Option<DeclaredEvents> {
    if !matches!(service.kind, Kind::EventSourced | Kind::Value | Kind::View) {
        return None;
    }
    let list = EventTypeList::decode(service.module.file_descriptor_set.clone()).ok()?;
    parse(list.lines.iter().flat_map(|lines| lines.lines()), service.name.as_str())
}

fn parse<'a>(lines: impl Iterator<Item = &'a str>, service: &str) -> Option<DeclaredEvents> {
    let mut events = DeclaredEvents::default();
    for line in lines {
        match line.split_whitespace().collect::<Vec<_>>()[..] {
            [of, name] if of == service => _ = events.current.insert(name.into()),
            [of, name, "->", ref successors @ ..] if of == service => {
                events
                    .older
                    .insert(name.into(), successors.iter().map(|it| (*it).into()).collect());
            }
            _ => {}
        }
    }
    (!events.current.is_empty()).then_some(events)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn starving(taken: &[&str]) -> Vec<(String, String)> {
        let lines =
            ["t.A AddedV2", "t.A Removed", "t.A Added -> AddedV2", "t.A Noted ->", "t.B Added"];
        let taken: Vec<_> = taken.iter().map(|it| (*it != "*").then(|| it.to_string())).collect();
        starved(&parse(lines.into_iter(), "t.A").unwrap(), &taken)
    }

    #[test]
    fn a_consumer_of_a_replaced_event_needs_its_successor() {
        let advice = [("Added".to_owned(), "give it a method for AddedV2".to_owned())];
        assert_eq!(starving(&["Added"]), advice);
        assert_eq!(starving(&["Added", "Removed"]), advice);
        assert_eq!(starving(&["Added", "AddedV2"]), []);
        assert_eq!(starving(&["Added", "*"]), []);
    }

    #[test]
    fn without_a_known_successor_any_emitted_type_will_do() {
        assert_eq!(starving(&["Noted"])[0].1, "give it a method for AddedV2 or Removed");
        assert_eq!(starving(&["Noted", "Removed"]), []);
        assert_eq!(starving(&["stead.Deleted"]), []);
    }
}
