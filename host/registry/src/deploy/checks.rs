//! The rules that the modules of the next revision must keep, compared with the live ones.

use std::sync::Arc;

use super::deployer::DeployRequest;
use super::endings;
use super::handler_options;
use super::loaded_revision::LoadedRevision;
use super::topics;
use crate::compatibility::{self, Rename, Schema, SchemaComparison};
use crate::error::DeployError;
use crate::limits::FAULTS_TOLD_MAX;
use crate::modules::{LoadedModule, Modules};
use crate::rule::{Allowed, Break, Rule};
use crate::{EdgeOptions, bodyless_routes, consume, needs, plan, schema_history, view_queries};
use stead_common::ModuleGrants;
use stead_journal::{Journal, ModuleRecord, NodeLevel};

/// What the operator should know and confirm of a deploy that may go ahead.
pub struct DeployRemarks {
    pub notes: Vec<String>,
    pub warnings: Vec<String>,
    pub renames: Vec<Rename>,
}

/// `stored` lists the store's modules.
pub async fn check_deploy(
    journal: &Journal,
    uploads: &Modules,
    stored: &[ModuleRecord],
    current: &LoadedRevision,
    new: &[Arc<LoadedModule>],
    request: &DeployRequest,
) -> Result<DeployRemarks, DeployError> {
    let modules: Vec<&LoadedModule> = new.iter().map(|it| &**it).collect();
    needs::check_usable(&modules, &request.allow)?;
    topics::check_named(&modules, &request.allow)?;
    for loaded in new {
        let Some(mut own) = request.allow_each.0.get(&loaded.module.digest).cloned() else {
            continue;
        };
        own.origins.retain(|it| !request.allow.origins.contains(it));
        own.secrets.retain(|it| !request.allow.secrets.contains(it));
        own.topics.retain(|name, _| !request.allow.topics.contains_key(name));
        needs::check_usable(&[loaded], &own)?;
        topics::check_named(&[loaded], &own)?;
    }
    let outlines: Vec<_> = new.iter().map(|loaded| loaded.outline.clone()).collect();
    let (staying, leaving): (Vec<_>, Vec<_>) =
        current.loaded().partition(|old| plan::stays(&old.outline, &outlines));
    let (mut found, mut notes, mut warnings) =
        (SchemaComparison::default(), Vec::new(), Vec::new());
    // Of a module in another project, only what is misread matters.
    let (mut beside, mut meanwhile) = (SchemaComparison::default(), SchemaComparison::default());
    let all_new = new;
    for new in all_new {
        let replaced = leaving.iter().filter(|old| new.outline.clash(&old.outline).is_some());
        let digests = replaced.clone().map(|old| old.module.digest);
        let grants: Vec<_> = digests.map(|old| (old, current.grants.of(&old))).collect();
        let allow = request.granted(&new.module.digest);
        found
            .breaks
            .extend(needs::unmet(uploads, new, &grants, allow, &mut notes, &mut warnings).await?);
        found.breaks.extend(topics::unmet(new, grants.iter().map(|it| &it.1), allow, &mut notes)?);
        if grants.iter().any(|(old, _)| *old == new.module.digest) {
            continue;
        }
        for old in replaced.clone() {
            found.modules(old, new);
            found.breaks.extend(handler_options::dropped(uploads, old, new).await?);
            // The old consumers run until the last step. Rows that an old view gets wrong are rebuilt then.
            for reader in
                old.services.iter().filter(|it| request.canary.is_some() && it.view().is_none())
            {
                meanwhile.events(new, reader);
            }
        }
        let live: Vec<_> = replaced.map(|old| Schema::of(&old.module)).collect();
        let earlier = schema_history::of(journal, stored, new).await?;
        found.breaks.extend(compatibility::changed_on_return(
            &earlier,
            &live,
            &Schema::of(&new.module),
        ));
        for other in staying.iter().copied().chain(all_new).filter(|it| !Arc::ptr_eq(it, new)) {
            for (reader, writer) in [(new, other), (other, new)] {
                reader.services.iter().for_each(|reader| beside.events(writer, reader));
            }
        }
    }
    for (misread, reader) in [
        (beside, "for a view or consumer in another module than its events"),
        (meanwhile, "for the consumers that stay live during the canary"),
    ] {
        let misread = misread.breaks.into_iter().filter(|it| misreads(it.rule));
        found
            .breaks
            .extend(misread.map(|it| Break::new(it.rule, format!("{reader}, {}", it.what))));
    }
    let after: Vec<_> = staying.iter().map(|it| &***it).chain(modules.iter().copied()).collect();
    found.breaks.extend(compatibility::changed_reach(&serving(current), &after));
    warnings.extend(compatibility::covered_paths(&serving(current), &after));
    warnings.extend(of_static_files(current, &modules));
    let stay = staying.iter().map(|it| (&***it, current.grants.of(&it.module.digest)));
    let come = modules.iter().map(|it| (*it, request.granted(&it.module.digest).clone()));
    found.breaks.extend(topics::changed_groups(with_grants(current), stay.chain(come)));
    found.breaks.extend(endings::breaks(journal, current, all_new).await?);
    found.breaks.extend(outdated_nodes(journal, &modules).await?);
    request.allowed().check(found.breaks.clone())?;
    notes.extend(found.breaks.iter().map(Break::note));
    notes.extend(found.notes);
    notes.extend(found.renames.iter().map(Rename::note));
    notes.sort();
    notes.dedup();
    let views = new.iter().flat_map(|new| &new.services).filter_map(|it| it.view());
    for view in views.clone() {
        let mut before = current.loaded().flat_map(|old| &old.services).filter_map(|it| it.view());
        let before = before.find(|it| it.tables.service == view.tables.service);
        notes.extend(before.and_then(|before| view_queries::new_table(before, view)));
    }
    warnings.extend(views.clone().flat_map(view_queries::doubts).take(FAULTS_TOLD_MAX));
    notes.extend(views.clone().flat_map(view_queries::scans));
    notes.extend(views.flat_map(view_queries::unkeyed));
    let methods = new.iter().flat_map(|new| &new.services).flat_map(|it| it.methods.values());
    let bodyless = methods.clone().flat_map(|method| bodyless_routes::warnings(&method.descriptor));
    warnings.extend(bodyless.take(FAULTS_TOLD_MAX));
    for method in methods.clone() {
        let Some(limit) = &method.limit else { continue };
        warnings.extend(limit.idle_concurrency(&method.descriptor));
    }
    let unfed = methods.clone().filter(|method| method.consume().is_none());
    let ignored = unfed.filter_map(|method| consume::ignored_option(&method.descriptor));
    warnings.extend(ignored.take(FAULTS_TOLD_MAX));
    notes.extend(methods.filter_map(|it| EdgeOptions::unfilled_mask(&it.descriptor)));
    notes.truncate(FAULTS_TOLD_MAX);
    let renames = found.renames.into_iter().take(FAULTS_TOLD_MAX).collect();
    Ok(DeployRemarks { notes, warnings, renames })
}

/// A node that cannot load a module would fail the commands for all of its entities there.
async fn outdated_nodes(
    journal: &Journal,
    modules: &[&LoadedModule],
) -> Result<Option<Break>, DeployError> {
    let needs = modules.iter().filter_map(|loaded| Some((loaded, newest_feature(loaded)?)));
    let Some((loaded, (level, feature))) = needs.max_by_key(|(_, (level, _))| *level) else {
        return Ok(None);
    };
    let older = journal.require_level(level).await?;
    if older.is_empty() {
        return Ok(None);
    }
    let what = format!(
        "{} {feature}, so nodes of an earlier release cannot load it; update these first: {}",
        loaded.module.name,
        older.join(", ")
    );
    Ok(Some(Break::new(Rule::NodesOutdated, what)))
}

/// The level that nodes need for a module, and the reason.
fn newest_feature(loaded: &LoadedModule) -> Option<(NodeLevel, &'static str)> {
    let properties = loaded.module.component.declared_properties();
    properties
        .sees_event_time()
        .then_some((NodeLevel::EVENT_TIMES, "or its SDK asks for the times of events"))
}

/// Earlier code lacks the methods and the values that were added since. That is what a rollback is for, so it is only
/// refused if that code would misread or delete what is stored. Returns warnings of what else a deploy would refuse.
pub async fn check_rollback(
    journal: &Journal,
    uploads: &Modules,
    current: &LoadedRevision,
    next: &LoadedRevision,
    allowed: &Allowed,
) -> Result<Vec<String>, DeployError> {
    let mut found = SchemaComparison::default();
    for old in current.in_use() {
        let is_successor = |new: &&Arc<LoadedModule>| {
            new.module.digest != old.module.digest && new.outline.clash(&old.outline).is_some()
        };
        for new in next.loaded().filter(is_successor) {
            found.modules(old, new);
            found.breaks.extend(handler_options::dropped(uploads, old, new).await?);
        }
    }
    found.breaks.extend(changed_in_between(journal, uploads, current, next).await?);
    found
        .breaks
        .extend(endings::breaks(journal, current, next.loaded().collect::<Vec<_>>()).await?);
    found.breaks.extend(topics::changed_groups(with_grants(current), with_grants(next)));
    let (misread, mut changed): (Vec<Break>, Vec<Break>) =
        found.breaks.into_iter().partition(|broken| misreads(broken.rule));
    let mut warnings: Vec<String> = misread.iter().map(Break::note).collect();
    allowed.check(misread)?;
    changed.extend(compatibility::changed_reach(&serving(current), &serving(next)));
    warnings.extend(changed.iter().map(Break::to_string));
    warnings.extend(of_static_files(current, &serving(next)));
    warnings.extend(deleted_secrets(journal, next).await?);
    warnings.sort();
    warnings.dedup();
    warnings.truncate(FAULTS_TOLD_MAX);
    Ok(warnings)
}

/// The fields that a rollback brings back, and that a revision in between has stored with another type.
async fn changed_in_between(
    journal: &Journal,
    uploads: &Modules,
    current: &LoadedRevision,
    next: &LoadedRevision,
) -> Result<Vec<Break>, DeployError> {
    let stored = uploads.records().await?;
    let mut breaks = Vec::new();
    for new in next.loaded() {
        if current.loaded().any(|old| old.module.digest == new.module.digest) {
            continue;
        }
        let earlier = schema_history::of(journal, &stored, new).await?;
        let replaced = current.loaded().filter(|old| new.outline.clash(&old.outline).is_some());
        let live: Vec<_> = replaced.map(|old| Schema::of(&old.module)).collect();
        breaks.extend(compatibility::changed_on_return(&earlier, &live, &Schema::of(&new.module)));
    }
    Ok(breaks)
}

fn of_static_files(current: &LoadedRevision, new: &[&LoadedModule]) -> Vec<String> {
    let live: Vec<_> = current.loaded().filter_map(|old| old.module.files.as_deref()).collect();
    let folders = new.iter().filter_map(|new| new.module.files.as_deref());
    folders.flat_map(|folder| folder.warnings(&live)).collect()
}

async fn deleted_secrets(
    journal: &Journal,
    next: &LoadedRevision,
) -> Result<Vec<String>, DeployError> {
    let known = journal.secrets().await?;
    let granted = next.grants.0.values().flat_map(|grants| &grants.secrets);
    let deleted = granted.filter(|name| known.iter().all(|record| record.name != **name));
    let warning = |name| format!("the secret {name} is granted, but was deleted; set it again");
    Ok(deleted.map(warning).collect())
}

/// The modules whose routes and rules hold. Those of a canary do only after its last step.
fn serving(revision: &LoadedRevision) -> Vec<&LoadedModule> {
    revision.loaded().map(|it| &**it).collect()
}

fn with_grants(revision: &LoadedRevision) -> impl Iterator<Item = (&LoadedModule, ModuleGrants)> {
    revision.loaded().map(|it| (&**it, revision.grants.of(&it.module.digest)))
}

/// An enum keeps a number that it has no name for.
fn misreads(rule: Rule) -> bool {
    !matches!(
        rule,
        Rule::EnumValueRemoved
            | Rule::MethodRemoved
            | Rule::MethodStreams
            | Rule::KeyMoved
            | Rule::OptionDropped
    )
}
