//! Whether consumers and views take the events that entities emit, and new code the events of the old. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::declarations::DeclaredEvents;
use crate::{Break, Rule, Service, Start};
use stead_common::names;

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
    let (mut breaks, mut notes) = missing_journals(before, after);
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
    before.iter().any(|service| match service.view() {
        Some(view) => {
            service.name.as_str() == gap.reader
                && DeclaredEvents::of(service).is_some()
                && entity(before, view.journal.as_str()).and_then(DeclaredEvents::of).is_some()
        }
        None => groups(service).contains_key(&gap.reader),
    })
}

/// A reader of a journal that does not exist may wait for its entity's deploy. It is a fault if it has got events so far.
fn missing_journals(before: &[Arc<Service>], after: &[Arc<Service>]) -> (Vec<Break>, Vec<String>) {
    let (mut breaks, mut notes) = (Vec::new(), Vec::new());
    for service in after {
        let (name, read) = (&service.name, journals(service));
        let old = before.iter().find(|old| old.name == *name).map(|old| journals(old));
        let is_fed = |journal: &String| read.contains(journal) && entity(after, journal).is_some();
        let has_lost = old.iter().flatten().any(|it| entity(before, it).is_some() && !is_fed(it));
        for journal in read.iter().filter(|journal| entity(after, journal).is_none()) {
            let mut what = format!("{name} reads the journal {journal}, which no live entity has");
            let entities = after.iter().filter(|other| other.kind.has_entities());
            let written = entities.map(|other| other.journal.as_str());
            if let Some(meant) = names::meant(journal, written).filter(|meant| meant != journal) {
                what.push_str(&format!("; did you mean {meant}?"));
            }
            match has_lost {
                true => breaks.push(Break::new(Rule::ConsumerStarved, what)),
                false => notes.push(what),
            }
        }
    }
    (breaks, notes)
}

/// Those that a service reads.
fn journals(service: &Service) -> BTreeSet<String> {
    let view = service.view().into_iter().map(|view| view.journal.to_string());
    view.chain(groups(service).into_values().map(|(journal, _)| journal)).collect()
}

/// Consumers get their new code with the last step of a canary. Until then they skip the events that only the canary's
/// entities emit, and never come back to them. Nor does a new group that begins `from: NOW`.
pub fn check_canary(before: &[Arc<Service>], after: &[Arc<Service>]) -> Vec<Break> {
    let mut live: BTreeMap<_, _> = before.iter().flat_map(|service| groups(service)).collect();
    for consume in after.iter().flat_map(|service| service.consumes()) {
        if consume.start == Start::Now {
            live.entry(consume.full_group()).or_default();
        }
    }
    let takes = |taken: &[Option<String>], name: &String| {
        taken.iter().any(|it| it.as_ref().is_none_or(|it| it == name))
    };
    let mut breaks = Vec::new();
    for (group, (journal, taken)) in after.iter().flat_map(|service| groups(service)) {
        let emitted =
            |services: &[Arc<Service>]| entity(services, &journal).and_then(DeclaredEvents::of);
        let is_added = entity(before, &journal).is_none();
        let old = if is_added { Some(DeclaredEvents::default()) } else { emitted(before) };
        let (Some((_, taken_before)), Some(old), Some(new)) =
            (live.get(&group), old, emitted(after))
        else {
            continue;
        };
        for name in new.current.difference(&old.current) {
            if takes(&taken, name) && !takes(taken_before, name) {
                let what = format!(
                    "until the canary's last step, the consumer {group} would skip {name}; deploy its method first"
                );
                breaks.push(Break::new(Rule::ConsumerStarved, what));
            }
        }
    }
    breaks
}

/// The event types that new code of an entity no longer reads. Only a fold of all journals shows that none is stored.
pub fn removed(old: &Service, new: &Service) -> Vec<Break> {
    let Some((was, is)) = DeclaredEvents::of(old).zip(DeclaredEvents::of(new)) else {
        return Vec::new();
    };
    let gone = was.all().filter(|name| !is.has(name));
    let what = |name| {
        format!(
            "{} no longer reads {name}, which a journal that was not verified may have; pass --verify all",
            new.name
        )
    };
    gone.map(|name| Break::new(Rule::EventRemoved, what(name))).collect()
}

fn gaps(services: &[Arc<Service>]) -> Vec<EventGap> {
    let mut gaps = Vec::new();
    for service in services {
        let name = &service.name;
        if let Some(view) = service.view()
            && let Some(read) = DeclaredEvents::of(service)
            && let Some(emitted) =
                entity(services, view.journal.as_str()).and_then(DeclaredEvents::of)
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
            let Some(emitted) = entity(services, &journal).and_then(DeclaredEvents::of) else {
                continue;
            };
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
    for consume in service.methods.values().filter_map(|method| method.consume()) {
        let group = groups.entry(consume.full_group());
        let (_, taken) = group.or_insert_with(|| (consume.journal.clone(), Vec::new()));
        taken.push(consume.event_type.clone());
    }
    groups
}

#[cfg(test)]
mod tests {
    use super::*;

    fn starving(taken: &[&str]) -> Vec<(String, String)> {
        let lines =
            ["t.A AddedV2", "t.A Removed", "t.A Added -> AddedV2", "t.A Noted ->", "t.B Added"];
        let taken: Vec<_> = taken.iter().map(|it| (*it != "*").then(|| it.to_string())).collect();
        starved(&DeclaredEvents::parse(&lines.join("\n"), "t.A").unwrap(), &taken)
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
