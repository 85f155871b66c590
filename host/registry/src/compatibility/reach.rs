//! What clients can reach before and after a change of the live modules. Whole revisions are compared, because a route may
//! move to another service or module.

use std::collections::BTreeMap;

use crate::live::{Method, Service};
use crate::modules::LoadedModule;
use crate::rule::{Break, Rule};
use crate::validate::template;
use crate::{PathPrefix, descriptor, view_queries};
use stead_wasm::WasiHandlerOptions;

type ServedMethod<'a> = (&'a Service, &'a Method);

/// The methods that more callers reach, and the routes that are gone.
pub fn changed_reach(before: &[&LoadedModule], after: &[&LoadedModule]) -> Vec<Break> {
    let methods = services(after).flat_map(|it| it.methods.values().map(move |of| (it, &**of)));
    let served: BTreeMap<String, ServedMethod<'_>> =
        methods.flat_map(|it| routes(it.1).into_iter().map(move |route| (route, it))).collect();
    let (mut opened, mut gone) = (Vec::new(), Vec::new());
    for was in services(before) {
        let renamed =
            || services(after).find(|is| is.journal == was.journal && is.kind == was.kind);
        let is = services(after).find(|is| is.name == was.name).or_else(renamed);
        for (name, method) in &was.methods {
            let now = is.and_then(|is| Some((is, &**is.methods.get(name)?)));
            opened.extend(now.into_iter().flat_map(|now| loosened((was, method), now)));
            for route in routes(method) {
                let for_any_verb = || served.get(&format!("* {}", route.split_once(' ')?.1));
                match served.get(&route).or_else(for_any_verb) {
                    Some(heir) if now.is_some_and(|now| now.1.path == heir.1.path) => {}
                    Some(heir) => {
                        let lost = method.access.lost_in(&heir.1.access).into_iter();
                        opened.extend(lost.map(|lost| format!("the route {route} {lost}")));
                    }
                    // The rule `method-removed` covers the routes of its method.
                    None if is.is_some() && now.is_none() => {}
                    None => gone.push(format!("the route {route} of {}.{name} is gone", was.name)),
                }
            }
        }
    }
    gone.extend(before.iter().flat_map(|old| lost_prefixes(old, after)));
    let opened = opened.into_iter().map(|what| Break::new(Rule::AccessLoosened, what));
    opened.chain(gone.into_iter().map(|what| Break::new(Rule::RouteRemoved, what))).collect()
}

/// Names each new prefix that takes requests from another module, whose own paths the host does not know.
pub fn covered_paths(before: &[&LoadedModule], after: &[&LoadedModule]) -> Vec<String> {
    let mut notes = Vec::new();
    for new in after {
        for prefix in prefixes(new) {
            let claims = before.iter().flat_map(|old| prefixes(old).map(move |it| (it, *old)));
            let covering = claims.filter(|(it, _)| it.strip(prefix.as_str()).is_some());
            if let Some((outer, old)) = covering.max_by_key(|(it, _)| it.as_str().len())
                && outer != prefix
                && old.module.digest != new.module.digest
                && after.iter().any(|it| it.module.digest == old.module.digest)
            {
                let name = &old.module.name;
                notes.push(format!(
                    "requests under {prefix} no longer reach {name}, which serves {outer}"
                ));
            }
        }
    }
    notes
}

fn prefixes(loaded: &LoadedModule) -> impl Iterator<Item = &PathPrefix> {
    let of_files = loaded.module.files.iter().map(|files| &files.prefix);
    loaded.services.iter().filter_map(|it| prefix_of(it)).chain(of_files)
}

fn services<'a>(modules: &'a [&LoadedModule]) -> impl Iterator<Item = &'a Service> {
    modules.iter().flat_map(|it| &it.services).map(|it| &**it)
}

fn routes(method: &Method) -> Vec<String> {
    let rule = descriptor::http_rule(&method.descriptor).filter(|_| !method.access.is_internal);
    rule.map(|rule| template::routes(&rule)).unwrap_or_default()
}

fn loosened((was, old): ServedMethod<'_>, (is, new): ServedMethod<'_>) -> Vec<String> {
    let name = format!("{}.{}", is.name, new.name);
    let kept = view_queries::claims(is, &new.name);
    let mut claims = view_queries::claims(was, &old.name);
    let is_withdrawn = new.access.is_internal && !old.access.is_internal;
    claims.retain(|claim| !kept.contains(claim) && !is_withdrawn);
    let of_query =
        claims.iter().map(|it| format!("the query of {name} no longer uses the claim {it}"));
    let of_rule = old.access.lost_in(&new.access).into_iter().map(|lost| format!("{name} {lost}"));
    let needs_token = |service: &Service, method: &Method| {
        let query = service.view().and_then(|view| view.methods.get(&*method.name)?.query());
        query.is_some_and(|it| it.needs_token())
    };
    let is_guarded = is_withdrawn || new.access.demanded_claims().is_some();
    let is_opened =
        claims.is_empty() && needs_token(was, old) && !needs_token(is, new) && !is_guarded;
    let of_caller =
        is_opened.then(|| format!("the query of {name} no longer needs a caller with a token"));
    of_rule.chain(of_query).chain(of_caller).collect()
}

fn lost_prefixes(old: &LoadedModule, after: &[&LoadedModule]) -> Vec<String> {
    let mut gone = Vec::new();
    for was in &old.services {
        let Some(prefix) = prefix_of(was).map(PathPrefix::as_str) else { continue };
        if services(after).filter_map(prefix_of).any(|now| now.as_str() == prefix) {
            continue;
        }
        // A handler sees the whole path, so it still serves it under a shorter prefix.
        let now = services(after).find(|is| is.name == was.name).and_then(prefix_of);
        match now.filter(|now| now.strip(prefix).is_some()) {
            None => gone.push(format!("the handler {} no longer serves {prefix}", was.name)),
            Some(now) if now.is_root() && old.module.sdk == WasiHandlerOptions::SDK => gone.push(format!(
                "the handler {} moves from {prefix} to /; each deploy must repeat --prefix and --handler",
                was.name
            )),
            Some(_) => {}
        }
    }
    if let Some(prefix) = folder_of(old)
        && after.iter().all(|new| folder_of(new) != Some(prefix))
    {
        gone.push(format!("the static files of {} at {prefix} are gone", old.module.name));
    }
    gone
}

fn prefix_of(service: &Service) -> Option<&PathPrefix> {
    Some(&service.handler()?.prefix)
}

fn folder_of(loaded: &LoadedModule) -> Option<&str> {
    Some(loaded.module.files.as_ref()?.prefix.as_str())
}
