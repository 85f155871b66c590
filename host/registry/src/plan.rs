//! Works out what a deploy changes: pure code over the entity types of modules.

use std::collections::{BTreeMap, BTreeSet};

use crate::compatibility::Rename;
use crate::function_kind::Kind;
use crate::limits::{CONSUMER_GROUPS_MAX, FAULTS_TOLD_MAX};
use crate::live::Service;
use crate::path_prefix::PathPrefix;
use stead_common::{Digest, Grants, JournalName, Revision, ServiceName};

/// The changes of a deploy, made or only planned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeployPlan {
    pub revision: Revision,
    /// Ordered by service.
    pub changes: Vec<ServiceChange>,
    /// The origins that each module of the revision may reach.
    pub grants: Grants,
    /// What the operator should know, although it is no reason to refuse.
    pub notes: Vec<String>,
    /// Likely mistakes, and checks that were cut short.
    pub warnings: Vec<String>,
    /// What a person should confirm.
    pub renames: Vec<Rename>,
}

/// A change of one service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServiceChange {
    pub kind: ChangeKind,
    /// The type after the deploy; for a removed service, before it.
    pub entity_type: TypeName,
    /// The module that serves it after the deploy; for a removed service, before it.
    pub module: Digest,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeKind {
    Added,
    /// Another module serves it now.
    Replaced,
    Removed,
    Unchanged,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TypeName {
    pub service: ServiceName,
    pub kind: Kind,
    pub journal: JournalName,
}

impl TypeName {
    pub fn of(service: &Service) -> Self {
        let (service, kind, journal) = (&service.name, service.kind, &service.journal);
        Self { service: service.clone(), kind, journal: journal.clone() }
    }
}

/// A module as planning sees it.
#[derive(Clone, Debug)]
pub struct Outline {
    pub digest: Digest,
    pub name: String,
    pub types: Vec<TypeName>,
    /// The consumer groups of its services, as `JOURNAL/GROUP`, each once for a service.
    pub groups: Vec<(String, ServiceName)>,
    /// The HTTP routes of its services, as `GET /carts/*`.
    pub routes: Vec<(String, ServiceName)>,
    /// Each with its HTTP handler, or with none for the static files.
    pub prefixes: Vec<(PathPrefix, Option<ServiceName>)>,
}

/// A journal that its service would lose by the deploy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Orphan {
    pub journal: JournalName,
    /// Another service would have it. That matters even if it has no entities yet.
    pub is_taken: bool,
    /// That service is of the same kind, so the entities go on.
    pub is_continued: bool,
    /// What the new revision does, as the end of a sentence.
    pub change: String,
}

impl Outline {
    /// The service or journal name that both have, so that they cannot be live together.
    pub fn clash(&self, other: &Outline) -> Option<String> {
        for own in &self.types {
            for theirs in &other.types {
                if own.service == theirs.service {
                    return Some(format!("the service {}", own.service));
                }
                if own.journal == theirs.journal {
                    return Some(format!("the journal name {}", own.journal));
                }
            }
        }
        None
    }

    /// Which of its methods would take requests from another module's prefix, as the end of a sentence.
    fn hiding(&self, prefix: &PathPrefix) -> Option<String> {
        // Under a longer prefix of this module, the other one gets no requests anyway.
        let is_in_own_part = |route: &str| {
            let path = route.split_once(' ').map_or("", |(_, path)| path);
            self.prefixes
                .iter()
                .any(|(own, _)| prefix.strip(own.as_str()).is_some() && own.strip(path).is_some())
        };
        let mut routes = self.routes.iter();
        if let Some((route, service)) =
            routes.find(|(it, _)| prefix.is_hidden_by(it) && !is_in_own_part(it))
        {
            return Some(format!("{service} of {} has the HTTP route {route}", self.title()));
        }
        let first = prefix.segments().next()?;
        let service = &self.types.iter().find(|it| it.service.as_str() == first)?.service;
        let is_handler = self.prefixes.iter().any(|(_, it)| it.as_ref() == Some(service));
        (!is_handler).then(|| format!("{service} of {} has its methods", self.title()))
    }

    fn title(&self) -> String {
        format!("{} ({})", self.name, self.digest.short())
    }
}

/// One sentence for each two modules of one deploy that cannot be live together.
pub fn conflicts(modules: &[Outline]) -> Vec<String> {
    let mut found = Vec::new();
    for (index, one) in modules.iter().enumerate() {
        for other in &modules[index + 1..] {
            if let Some(what) = one.clash(other) {
                let (one, other) = (one.title(), other.title());
                found.push(format!("{what} is in both {one} and {other}; deploy one of them"));
            }
        }
    }
    found
}

/// One sentence for each thing that two services claim and only one can have: a consumer group, of which an
/// event that one of them consumed would never reach the other, or an HTTP route. And one if there are more
/// groups than a node reads: others would consume nothing.
pub fn shared_claims(modules: &[&Outline]) -> Vec<String> {
    let groups = shared(modules.iter().flat_map(|module| &module.groups)).map(|(group, one, other)| {
        format!(
            "{one} and {other} both consume as the group {group}, which one service can do; name another \
             group in one of them, or deploy a module without it"
        )
    });
    let routes = shared(modules.iter().flat_map(|module| &module.routes)).map(|(route, one, other)| {
        format!(
            "{one} and {other} both have the HTTP route {route}, which one service can have; change it in \
             one of them, or deploy a module without it"
        )
    });
    let all: BTreeSet<&str> =
        modules.iter().flat_map(|module| &module.groups).map(|(group, _)| group.as_str()).collect();
    let types = modules.iter().flat_map(|module| &module.types);
    let count = all.len() + types.filter(|found| found.kind == Kind::View).count();
    let too_many = (count > CONSUMER_GROUPS_MAX).then(|| {
        format!(
            "there would be {count} consumer groups and views; the limit is {CONSUMER_GROUPS_MAX} for all \
             live modules; give methods of a service the same group, or deploy a module without them"
        )
    });
    groups.chain(routes).chain(shared_paths(modules)).chain(too_many).collect()
}

/// One sentence for each prefix that is claimed twice, or under which a method of another module takes requests.
fn shared_paths(modules: &[&Outline]) -> Vec<String> {
    let title = |module: &Outline, handler: &Option<ServiceName>| match handler {
        Some(name) => format!("the HTTP handler {name} of {}", module.title()),
        None => format!("the static folder of {}", module.title()),
    };
    let (mut owners, mut found) = (BTreeMap::new(), Vec::new());
    for &module in modules {
        for (prefix, handler) in &module.prefixes {
            let own = title(module, handler);
            let (first, its_handler) = *owners.entry(prefix).or_insert((module, handler));
            let are_two_handlers =
                handler.is_some() && its_handler.is_some() && handler != its_handler;
            if first.digest != module.digest || are_two_handlers {
                let first = title(first, its_handler);
                found.push(format!("{first} and {own} both claim the path {prefix}; give one of them another prefix"));
            }
            let mut others = modules.iter().filter(|other| other.digest != module.digest);
            found.extend(others.find_map(|other| other.hiding(prefix)).map(|other| {
                format!("{own} claims the path {prefix}, where {other}; change one of the two, or put both into one module")
            }));
        }
    }
    found.truncate(FAULTS_TOLD_MAX);
    found
}

/// What is claimed by two services, and their names in order.
fn shared<'a>(
    claims: impl Iterator<Item = &'a (String, ServiceName)>,
) -> impl Iterator<Item = (&'a str, &'a ServiceName, &'a ServiceName)> {
    let mut owners: BTreeMap<&str, &ServiceName> = BTreeMap::new();
    claims.filter_map(move |(claim, service)| {
        let owner = *owners.entry(claim).or_insert(service);
        (owner != service).then(|| (&**claim, owner.min(service), owner.max(service)))
    })
}

/// Whether a live module stays when `new` ones come: one that shares a service or a journal name
/// with a new one is replaced by it as a whole.
pub fn stays(module: &Outline, new: &[Outline]) -> bool {
    new.iter().all(|new| new.digest != module.digest && new.clash(module).is_none())
}

/// The change of every service, ordered by service.
pub fn changes(before: &[&Outline], after: &[&Outline]) -> Vec<ServiceChange> {
    let (before, after) = (by_service(before), by_service(after));
    let mut changes = Vec::with_capacity(after.len());
    for (service, &(entity_type, module)) in &after {
        let kind = match before.get(service) {
            None => ChangeKind::Added,
            Some(&(was, from)) if was == entity_type && from == module => ChangeKind::Unchanged,
            Some(_) => ChangeKind::Replaced,
        };
        changes.push(ServiceChange { kind, entity_type: entity_type.clone(), module });
    }
    for (service, &(entity_type, module)) in &before {
        if !after.contains_key(service) {
            let entity_type = entity_type.clone();
            changes.push(ServiceChange { kind: ChangeKind::Removed, entity_type, module });
        }
    }
    changes.sort_by(|one, other| one.entity_type.service.cmp(&other.entity_type.service));
    changes
}

/// The journals that are orphaned if they have entities, and those that another service takes. It may
/// be the same service under a new name, which the plan cannot know.
pub fn orphans(before: &[&Outline], after: &[&Outline]) -> Vec<Orphan> {
    let mut orphans = Vec::new();
    for was in before.iter().flat_map(|module| &module.types) {
        let mut types = after.iter().flat_map(|module| &module.types);
        let is = types.find(|is| is.journal == was.journal);
        let is_taken = is.is_some_and(|is| is.service != was.service);
        let change = match is {
            Some(is) if is_taken => format!("gives it from {} to {}", was.service, is.service),
            Some(is) if is.kind == was.kind => continue,
            Some(is) => format!("changes its kind from {} to {}", was.kind, is.kind),
            None => match by_service(after).get(&was.service) {
                Some((is, _)) => format!("moves {} to the journal {}", was.service, is.journal),
                None => format!("removes its service {}", was.service),
            },
        };
        let is_continued = is.is_some_and(|is| is.kind == was.kind);
        orphans.push(Orphan { journal: was.journal.clone(), is_taken, is_continued, change });
    }
    orphans
}

fn by_service<'a>(modules: &[&'a Outline]) -> BTreeMap<&'a ServiceName, (&'a TypeName, Digest)> {
    let types = modules.iter().flat_map(|module| {
        module.types.iter().map(|entity_type| (&entity_type.service, (entity_type, module.digest)))
    });
    types.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A module from `service/journal` pairs.
    fn module(name: &str, types: &[&str]) -> Outline {
        let entity_type = |text: &&str| {
            let (service, journal) = text.split_once('/').unwrap();
            TypeName { service: service.into(), kind: Kind::EventSourced, journal: journal.into() }
        };
        Outline {
            digest: Digest::of(name.as_bytes()),
            name: name.to_owned(),
            types: types.iter().map(entity_type).collect(),
            groups: Vec::new(),
            routes: Vec::new(),
            prefixes: Vec::new(),
        }
    }

    fn consuming(name: &str, groups: &[(&str, &str)]) -> Outline {
        let groups = groups.iter().map(|(group, service)| ((*group).to_owned(), (*service).into()));
        Outline { groups: groups.collect(), ..module(name, &[]) }
    }

    fn summary(changes: &[ServiceChange]) -> Vec<String> {
        changes.iter().map(|c| format!("{:?} {}", c.kind, c.entity_type.service)).collect()
    }

    #[test]
    fn a_module_that_shares_a_service_or_a_journal_is_replaced_as_a_whole() {
        let current = [module("a", &["A/a", "B/b"]), module("c", &["C/c"]), module("d", &["D/d"])];
        let new = [module("a2", &["A/x", "E/e"]), module("c2", &["C2/c"])];
        let kept: Vec<_> = current.iter().filter(|module| stays(module, &new)).collect();
        assert_eq!(kept.iter().map(|module| &*module.name).collect::<Vec<_>>(), ["d"]);

        let before: Vec<_> = current.iter().collect();
        let after: Vec<_> = kept.into_iter().chain(&new).collect();
        assert_eq!(
            summary(&changes(&before, &after)),
            ["Replaced A", "Removed B", "Removed C", "Added C2", "Unchanged D", "Added E"]
        );
        let orphans = orphans(&before, &after);
        let orphans: Vec<_> =
            orphans.iter().map(|o| format!("{}: {}", o.journal, o.change)).collect();
        assert_eq!(
            orphans,
            ["a: moves A to the journal x", "b: removes its service B", "c: gives it from C to C2"]
        );
    }

    #[test]
    fn the_same_module_again_changes_nothing() {
        let current = [module("a", &["A/a"]), module("b", &["B/b"])];
        let again = [module("a", &["A/a"])];
        let kept = current.iter().filter(|module| stays(module, &again));
        let after: Vec<_> = kept.chain(&again).collect();
        let before: Vec<_> = current.iter().collect();
        assert_eq!(summary(&changes(&before, &after)), ["Unchanged A", "Unchanged B"]);
        assert!(orphans(&before, &after).is_empty());
    }

    #[test]
    fn services_that_share_a_group_are_both_named() {
        let modules = [
            consuming("a", &[("cart/hot", "B"), ("cart/mail", "B"), ("stock/hot", "C")]),
            consuming("b", &[("cart/hot", "A")]),
        ];
        let [fault] = &shared_claims(&modules.iter().collect::<Vec<_>>())[..] else {
            panic!("one fault");
        };
        assert!(fault.starts_with("A and B both consume as the group cart/hot, "), "{fault}");
        assert_eq!(shared_claims(&[&modules[0]]), [""; 0]);
    }

    #[test]
    fn one_module_cannot_take_the_groups_of_all() {
        let groups = (0..CONSUMER_GROUPS_MAX).map(|n| (format!("cart/{n}"), "A".into()));
        let greedy = Outline { groups: groups.collect(), ..module("a", &[]) };
        assert_eq!(shared_claims(&[&greedy]), [""; 0]);
        let other = consuming("b", &[("cart/mail", "B")]);
        let [fault] = &shared_claims(&[&greedy, &other])[..] else { panic!("one fault") };
        assert!(fault.contains("257 consumer groups and views; the limit is 256"), "{fault}");
    }

    #[test]
    fn services_that_share_an_http_route_are_both_named() {
        let serving = |name: &str, service: &str| Outline {
            routes: vec![("GET /things/*".to_owned(), service.into())],
            ..module(name, &[])
        };
        let (a, b) = (serving("a", "Zebra"), serving("b", "Aardvark"));
        let [fault] = &shared_claims(&[&a, &b])[..] else { panic!("one fault") };
        assert!(fault.starts_with("Aardvark and Zebra both have the HTTP route GET /things/*, "));
        assert_eq!(shared_claims(&[&a]), [""; 0]);
    }

    #[test]
    fn two_new_modules_with_the_same_service_or_journal_conflict() {
        let modules = [module("a", &["A/a"]), module("b", &["A/b", "C/c"]), module("c", &["D/c"])];
        let title = |name: &str| format!("{name} ({})", Digest::of(name.as_bytes()).short());
        let (a, b, c) = (title("a"), title("b"), title("c"));
        assert_eq!(
            conflicts(&modules),
            [
                format!("the service A is in both {a} and {b}; deploy one of them"),
                format!("the journal name c is in both {b} and {c}; deploy one of them"),
            ]
        );
    }
}
