//! Whether a deploy grants the topics that its modules name, and keeps the groups that read them.

use std::collections::BTreeMap;

use crate::consume;
use crate::error::DeployError;
use crate::modules::LoadedModule;
use crate::rule::{Break, Rule};
use stead_common::broker::BrokerTopic;
use stead_common::{ModuleGrants, names};

/// A topic that no module names is more likely a mistake.
pub fn check_named(new: &[&LoadedModule], allow: &ModuleGrants) -> Result<(), DeployError> {
    let named: Vec<&str> = new.iter().flat_map(|it| it.topics()).collect();
    let unnamed = allow.topics.keys().filter(|topic| !named.contains(&topic.as_str()));
    let fault = |topic: &String| {
        let what =
            format!("the topic {topic} is granted, but no module subscribes or publishes to it");
        match named.is_empty() {
            true => what,
            false => names::unknown(&what, topic, named.iter().copied()),
        }
    };
    DeployError::if_any(unnamed.map(fault).collect())
}

/// What `allow` lacks for a new module. `before` are the grants of the modules whose place it takes.
pub fn unmet<'a>(
    new: &LoadedModule,
    before: impl Iterator<Item = &'a ModuleGrants> + Clone,
    allow: &ModuleGrants,
    notes: &mut Vec<String>,
) -> Result<Vec<Break>, DeployError> {
    let (name, mut found) = (&new.module.name, Vec::new());
    let methods = || new.services.iter().flat_map(|it| it.methods.values());
    let publishes = || new.services.iter().flat_map(|it| it.publishes());
    for topic in new.topics() {
        let is_published = publishes().any(|it| it.topic == topic);
        let old = before.clone().find_map(|it| it.topics.get(topic));
        let is_required = publishes().any(|it| it.topic == topic && !it.is_optional)
            || methods().filter_map(|it| it.subscribe()).any(|it| it.topic == topic);
        match (allow.topics.get(topic), old) {
            (Some(granted), _) if is_published && granted.name.contains(['*', '>']) => {
                return Err(DeployError::invalid(format!(
                    "{name} publishes to {topic}, so that cannot be granted as {granted}, which has a wildcard"
                )));
            }
            (Some(granted), _) if granted.name.contains(">.") => {
                return Err(DeployError::invalid(format!(
                    "{topic} cannot be granted as {granted}, because `>` must end a subject; `*` stands for one part"
                )));
            }
            (Some(granted), Some(old)) if granted != old && granted.overlaps(old) => notes.push(format!(
                "the topic {topic} of {name} changes from {old} to {granted}; subjects of both keep their position, and added \
                 ones begin as (stead.subscribe).from says"
            )),
            (Some(granted), Some(old)) if granted != old => notes.push(format!(
                "the topic {topic} of {name} moves from {old} to {granted}; what was published stays there, and so do unread messages"
            )),
            (Some(_), _) => {}
            (None, Some(old)) => found.push(Break::new(
                Rule::GrantDropped,
                format!("the live module has --topic '{topic}={old}', which {name} still names; pass it again"),
            )),
            (None, None) if is_required => found.push(Break::new(
                Rule::GrantMissing,
                format!(
                    "{name} names the topic {topic}; grant it with --topic {topic}, or with topics = [\"{topic}\"] in stead.project.toml"
                ),
            )),
            (None, None) => notes.push(format!(
                "{name}: (cloudstate.eventing).out publishes nothing to {topic}, unless --topic {topic} grants it"
            )),
        }
    }
    let unfed = methods()
        .filter(|it| it.publish().is_none() && consume::eventing(&it.descriptor).out.is_some());
    notes.extend(unfed.map(|method| {
        format!(
            "{}: (cloudstate.eventing).out publishes nothing; it needs an `in`, and a topic of A-Za-z0-9._-",
            method.descriptor.full_name()
        )
    }));
    Ok(found)
}

/// The subscriptions that take the place of one with another group, and so lose its position. Each module comes with
/// its grants.
pub fn changed_groups<'a>(
    live: impl Iterator<Item = (&'a LoadedModule, ModuleGrants)>,
    next: impl Iterator<Item = (&'a LoadedModule, ModuleGrants)>,
) -> Vec<Break> {
    let (live, next) = (groups(live), groups(next));
    let left = || live.iter().filter(|(key, topic)| next.get(*key) != Some(*topic));
    let changed = |(key, topic): (&(&str, &str), &BrokerTopic)| {
        if live.get(key) != Some(topic)
            && let Some(((twin, _), _)) =
                next.iter().find(|(other, it)| *other != key && other.1 == key.1 && *it == topic)
        {
            let what = format!(
                "the topics {} and {twin} would both read {topic} with the group {}, and take each other's messages; give \
                 one of them another group in (stead.subscribe)",
                key.0, key.1
            );
            return Some(Break::new(Rule::GroupChanged, what));
        }
        // The store has the position under the subscription's name, and the broker under the group and the topic.
        if live.get(key).is_some_and(|old| old.overlaps(topic))
            || left().any(|((_, group), old)| *group == key.1 && old == topic)
        {
            return None;
        }
        let ((name, old), _) = left().find(|(_, old)| old.overlaps(topic))?;
        let (field, new, old) =
            if *old == key.1 { ("topic", key.0, name) } else { ("group", key.1, old) };
        let what = format!(
            "the {field} {new} replaces {old} in the topic {topic}, so messages would take effect again or be skipped; to keep \
             the position, write {field}: \"{old}\" in (stead.subscribe)"
        );
        Some(Break::new(Rule::GroupChanged, what))
    };
    next.iter().filter_map(changed).collect()
}

/// The grant of each subscription, by the topic's name in the module and the group.
fn groups<'a>(
    modules: impl Iterator<Item = (&'a LoadedModule, ModuleGrants)>,
) -> BTreeMap<(&'a str, &'a str), BrokerTopic> {
    let mut groups = BTreeMap::new();
    for (loaded, grants) in modules {
        let methods = loaded.services.iter().flat_map(|it| it.methods.values());
        for subscribe in methods.filter_map(|it| it.subscribe()) {
            let key = (subscribe.topic.as_str(), subscribe.group.as_str());
            groups.extend(grants.topics.get(key.0).map(|topic| (key, topic.clone())));
        }
    }
    groups
}
