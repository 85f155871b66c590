//! `stead deploy`, `revisions` and `rollback`.

use std::collections::BTreeSet;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};

use indicatif::ProgressBar;
use serde_json::{Value, json};
use stead_proto::admin::v1 as api;
use stead_proto::admin::v1::upload_module_request::Part;
use stead_proto::admin::v1::verify_modules_request::Scope;

use crate::admin::{AdminApi, AdminConnection, pages};
use crate::args::{DeployArgs, DeployTerms, RevisionsArgs, RollbackArgs, Verify};
use crate::build::{self, BuildOptions};
use crate::confirm::confirm;
use crate::examples::{self, CallTarget};
use crate::failed::Failed;
use crate::limits;
use crate::module_file::ModuleFile;
use crate::output::Printer;
use crate::project::Project;
use crate::units::short;
use crate::{
    canary, render, served_paths, shadow, stage, status, units, verification, wasi_handler,
};
use stead_common::{Code, Digest, ModuleGrants};
use stead_registry::compatibility::{Break, Rename, Rule};
use stead_registry::static_folder;

pub async fn run(args: DeployArgs, out: &Printer) -> Result<(), Failed> {
    if args.status {
        return status::run(&args.port, out).await;
    }
    if args.next {
        return canary::next(&args.port, out).await;
    }
    let (files, grants) = staged_modules(&args.files, &args.terms, out).await?;
    let mut admin = AdminConnection::connect(&args.port).await?;
    let before = admin.services().await?;
    match deploy(&mut admin, &args, &files, &grants, &before.services, out).await {
        Ok(()) => Ok(()),
        Err(failed) => {
            let failed = with_live(&mut admin, failed, before.revision).await;
            Err(stage::with_file_hint(failed, &grants))
        }
    }
}

/// The modules of a deployment, and what each gets from its project's file and `--setting`.
pub async fn staged_modules(
    paths: &[PathBuf],
    terms: &DeployTerms,
    out: &Printer,
) -> Result<(Vec<ModuleFile>, Vec<ModuleGrants>), Failed> {
    let paths = if paths.is_empty() { &[default_project(terms)?] } else { paths };
    let grants = stage::of_modules(paths, &terms.staged, out)?;
    terms.allow.iter().filter_map(|it| mistyped_rule(it)).for_each(|text| out.warn(&text));
    let mut files = modules(paths, out).await?;
    wasi_handler::declare(&mut files, terms)?;
    Ok((files, grants))
}

/// The folder of a command that names no file.
fn default_project(terms: &DeployTerms) -> Result<PathBuf, Failed> {
    if let Some(dir) = &terms.staged.project {
        return Ok(dir.clone());
    }
    let here = PathBuf::from(".");
    if !Project::has_manifest(&here) {
        return Err(Failed::usage(
            "this folder is no project, because it has no Cargo.toml, package.json, pyproject.toml or go.mod; go to the \
             project's folder, or name that folder or a component",
        ));
    }
    Ok(here)
}

/// The request for the plan of a deployment.
pub fn plan_request(
    modules: Vec<String>,
    grants: &[ModuleGrants],
    terms: &DeployTerms,
) -> api::DeployRequest {
    // Older hosts know only grants for all modules.
    let common = grants.first().filter(|first| grants.iter().all(|it| it == *first));
    let mut allow = allowed(&terms.allow, &terms.secret);
    allow.extend(common.into_iter().flat_map(ModuleGrants::texts));
    allow.extend(topics(&terms.topic));
    api::DeployRequest {
        grants: if common.is_some() { Vec::new() } else { stage::of_each(&modules, grants) },
        modules,
        plan: true,
        force: terms.force,
        allow,
        asked_by: verification::asker(),
        ..Default::default()
    }
}

/// Adds what is live to a failure, unless the host has done so.
async fn with_live(admin: &mut AdminConnection, mut failed: Failed, before: u64) -> Failed {
    if failed.detail_types.iter().any(|name| name == api::LiveRevision::TYPE_NAME) {
        return failed;
    }
    let asked = tokio::time::timeout(limits::CLIENT_CONNECT_TIMEOUT, admin.services()).await;
    let live = match asked.ok().and_then(Result::ok).map(|live| live.revision) {
        Some(0) => "the host still serves nothing".to_owned(),
        Some(revision) if revision == before => {
            format!("the host still serves revision {revision}")
        }
        Some(revision) => format!("the host has gone from revision {before} to {revision}"),
        None => format!(
            "the host does not say what is live now; before, it was revision {before}: look with `stead revisions`"
        ),
    };
    failed.message = format!("{}\n{live}", failed.message);
    failed
}

async fn deploy(
    admin: &mut AdminConnection,
    args: &DeployArgs,
    files: &[ModuleFile],
    grants: &[ModuleGrants],
    before: &[api::Service],
    out: &Printer,
) -> Result<(), Failed> {
    let modules = upload_all(admin, files, out).await?;
    let own = stage::of_each(&digests(&modules), grants);
    let request = api::DeployRequest {
        note: args.note.clone(),
        verify: Scope::from(args.verify).into(),
        canary: canary::steps(args),
        ..plan_request(digests(&modules), grants, &args.terms)
    };
    let digests = request.modules.clone();
    let mut answer = admin.call(AdminApi::deploy, request.clone()).await?;
    if !request.grants.iter().all(|grant| answer.grants.contains(grant)) {
        return Err(Failed::refused(
            "this host cannot give each module grants of its own; update it, or deploy one project at a time",
        ));
    }
    if !args.plan {
        confirm_removals(&answer.changes, args.terms.yes)?;
        confirm_renames(&renames(&answer), args.terms.yes)?;
        if args.verify != Verify::None {
            let verified =
                verification::verify(admin, digests.clone(), args.verify, None, out).await?;
            verification::readable(&verified.report)?;
        }
    }
    if let Some(length) = args.shadow {
        let settings = own.into_iter().filter(|it| it.allow.starts_with("setting=")).collect();
        let compared =
            shadow::compare(admin, &request.modules, settings, length, &args.ignore, out);
        shadow::print(&compared.await?, out)?;
    }
    if !args.plan {
        answer =
            admin.call(AdminApi::deploy, api::DeployRequest { plan: false, ..request }).await?;
    }
    let mut live = admin.services().await?;
    let added = methods_without(&live.services, before);
    let removed = methods_without(before, &live.services);
    if out.is_json() {
        let modules: Vec<Value> =
            files.iter().zip(&modules).map(|(file, module)| uploaded(file, module)).collect();
        out.json(&json!({
            "revision": answer.revision,
            "plan": args.plan,
            "modules": modules,
            "changes": render::changes(&answer.changes),
            "methods_added": added,
            "methods_removed": removed,
            "grants": render::grants(&answer.grants),
            "notes": answer.notes,
            "warnings": warnings(files, Some(&answer)),
        }));
        return canary::wait(admin, args, &digests, out).await;
    }
    print_changes(&answer.changes, out);
    print_methods(&added, &removed, before, out);
    print_grants(&answer.grants, out);
    print_notes(&answer, out);
    if args.plan {
        out.say("\na plan does not read what is stored; `stead verify` does");
        out.say(&format!("this would become revision {}; nothing was deployed", answer.revision));
        return Ok(());
    }
    if !args.canary.is_empty() {
        canary::begun(admin, out).await?;
        return canary::wait(admin, args, &digests, out).await;
    }
    out.say(&format!("\nrevision {} is live", answer.revision));
    let target = CallTarget::of(admin, &args.port, &args.services).await;
    live.services
        .retain(|service| answer.changes.iter().any(|change| change.service == service.name));
    live.static_folders.retain(|folder| digests.contains(&folder.module_digest));
    served_paths::sentences(&live, &target.url).iter().for_each(|it| out.say(it));
    let changed: Vec<api::Service> =
        live.services.into_iter().map(|service| with_new_methods(service, &added)).collect();
    let calls = examples::calls(admin, &changed, &target, examples::first_call).await;
    if !calls.is_empty() {
        out.say(&format!("try it:\n  {}", calls.join("\n  ")));
    }
    Ok(())
}

/// `SERVICE/METHOD` of those that the other services do not have.
fn methods_without(services: &[api::Service], others: &[api::Service]) -> Vec<String> {
    let others: BTreeSet<String> = others.iter().flat_map(method_names).collect();
    services.iter().flat_map(method_names).filter(|name| !others.contains(name)).collect()
}

fn method_names(service: &api::Service) -> impl Iterator<Item = String> {
    service.methods.iter().map(|method| format!("{}/{}", service.name, method.name))
}

/// With only those methods that were added, if there are any: they are what somebody wants to try.
fn with_new_methods(mut service: api::Service, added: &[String]) -> api::Service {
    let is_added =
        |method: &api::Method| added.contains(&format!("{}/{}", service.name, method.name));
    let methods: Vec<_> = service
        .methods
        .iter()
        .filter(|it| is_added(it) && examples::is_for_clients(it))
        .cloned()
        .collect();
    if !methods.is_empty() {
        service.methods = methods;
    }
    service
}

/// Of services that were there before; the methods of new ones are all new.
fn print_methods(added: &[String], removed: &[String], before: &[api::Service], out: &Printer) {
    let is_old = |name: &&String| {
        before
            .iter()
            .any(|service| name.strip_prefix(&service.name).is_some_and(|it| it.starts_with('/')))
    };
    for (what, names) in [("added", added), ("removed", removed)] {
        for name in names.iter().filter(is_old) {
            out.say(&format!("{what} the method {name}"));
        }
    }
}

fn uploaded(file: &ModuleFile, module: &api::UploadModuleResponse) -> Value {
    json!({
        "file": file.path,
        "name": module.name,
        "digest": module.digest,
        "bytes": module.bytes,
        "sdk": module.sdk,
        "already_present": module.already_present,
    })
}

/// Reads components, and builds projects.
pub async fn modules(paths: &[PathBuf], out: &Printer) -> Result<Vec<ModuleFile>, Failed> {
    let mut files = Vec::new();
    for path in paths {
        let file = if path.is_dir() { built(path, out).await? } else { ModuleFile::read(path)? };
        files.push(file);
    }
    Ok(files)
}

/// Builds a project. The host checks the component.
async fn built(dir: &Path, out: &Printer) -> Result<ModuleFile, Failed> {
    let project = Project::find(dir)?;
    let options = BuildOptions { messages: build::messages(out), ..Default::default() };
    let (path, build_warnings) =
        build::component_with_warnings(&project, &options, &|step| out.say(step)).await?;
    Ok(ModuleFile { build_warnings, ..ModuleFile::read(&path)? })
}

/// Uploads one module after the other, and shows the progress.
pub async fn upload_all(
    admin: &mut AdminConnection,
    files: &[ModuleFile],
    out: &Printer,
) -> Result<Vec<api::UploadModuleResponse>, Failed> {
    let mut modules = Vec::new();
    for file in files {
        let bar = out.progress(
            file.bytes.len() as u64,
            "{spinner} {prefix} [{bar:30}] {bytes}/{total_bytes} {msg} {elapsed}",
            &format!("uploading {}, then compiling it", file.name),
        );
        bar.set_prefix(file.name.clone());
        bar.set_message("uploading");
        let answer = upload(admin, file, &bar).await;
        bar.finish_and_clear();
        let module = answer?;
        let (digest, size) = (short(&module.digest), units::size(module.bytes));
        let before = if module.already_present { " (already uploaded)" } else { "" };
        out.say(&format!("uploaded {} as {digest}, {size}{before}", file.name));
        modules.push(module);
    }
    Ok(modules)
}

pub fn digests(modules: &[api::UploadModuleResponse]) -> Vec<String> {
    modules.iter().map(|module| module.digest.clone()).collect()
}

/// Uploads a module, which the host then compiles.
pub async fn upload(
    admin: &mut AdminConnection,
    file: &ModuleFile,
    bar: &ProgressBar,
) -> Result<api::UploadModuleResponse, Failed> {
    let header = api::UploadModuleHeader {
        name: file.name.clone(),
        digest: Digest::of(&file.bytes).to_string(),
        bytes: file.bytes.len() as u64,
    };
    let mut parts = vec![Part::Header(header)];
    let mut rest = file.bytes.clone();
    while !rest.is_empty() {
        let length = rest.len().min(limits::CLIENT_UPLOAD_CHUNK_BYTES);
        parts.push(Part::Data(rest.split_to(length).into()));
    }
    let sent = bar.clone();
    let stream = tokio_stream::iter(parts.into_iter().map(move |part| {
        if let Part::Data(data) = &part {
            sent.inc(data.len() as u64);
            if sent.position() == sent.length().unwrap_or_default() {
                sent.set_message("compiling");
            }
        }
        api::UploadModuleRequest { part: Some(part) }
    }));
    let answer = admin.client.generated().upload_module(stream).await.map_err(|status| {
        let failed = admin.failed(status);
        Failed { message: format!("{}: {}", file.path, failed.message), ..failed }
    });
    let answer = answer?.into_inner();
    // A host of an earlier release ignores the section.
    if !answer.has_static_files && static_folder::has_section(&file.bytes) {
        let sentence = format!(
            "{} has static files, which this host cannot serve; update the host",
            file.path
        );
        return Err(Failed::refused(sentence));
    }
    Ok(answer)
}

/// Prints all that the host has remarked on a deployment.
pub fn print_notes(answer: &api::DeployResponse, out: &Printer) {
    for note in &answer.notes {
        if is_warning(answer, note) {
            out.warn(note);
        } else {
            out.say(note);
        }
    }
}

/// The warnings of the builds and of the host, for the output in JSON.
pub fn warnings(files: &[ModuleFile], answer: Option<&api::DeployResponse>) -> Vec<String> {
    let mut warnings: Vec<String> =
        files.iter().flat_map(|file| file.build_warnings.clone()).collect();
    if let Some(answer) = answer {
        warnings.extend(answer.notes.iter().filter(|note| is_warning(answer, note)).cloned());
    }
    warnings
}

/// A broken rule is a warning, although it was allowed.
fn is_warning(answer: &api::DeployResponse, note: &str) -> bool {
    answer.warnings.iter().any(|warning| warning == note) || Break::is_note(note)
}

/// For commands that do not ask, as `stead deploy` would.
pub fn warn_of_removals(changes: &[api::Change], out: &Printer) {
    let removed = removed_services(changes).join(", ");
    if !removed.is_empty() {
        out.warn(&format!("a deploy removes {removed}, so it asks first, or needs --yes"));
    }
}

fn removed_services(changes: &[api::Change]) -> Vec<&str> {
    let removed = changes.iter().filter(|change| render::action(change) == "removed");
    removed.map(|change| change.service.as_str()).collect()
}

fn confirm_removals(changes: &[api::Change], yes: bool) -> Result<(), Failed> {
    let removed = removed_services(changes);
    if removed.is_empty() || yes {
        return Ok(());
    }
    let removed = removed.join(", ");
    confirm(&format!("this deployment removes {removed}"), "look at the changes with --plan")
}

/// A sentence for each. A host of an earlier release has them only among its notes.
fn renames(answer: &api::DeployResponse) -> Vec<String> {
    if answer.renames.is_empty() {
        let notes = answer.notes.iter().filter(|note| note.starts_with("what was stored as "));
        return notes.cloned().collect();
    }
    let note = |api::Rename { stored_as, read_as }| Rename { stored_as, read_as }.note();
    answer.renames.iter().cloned().map(note).collect()
}

/// A new name for a number is a rename, or another field in its place. Only a person can tell, so a script is not asked.
fn confirm_renames(renames: &[String], yes: bool) -> Result<(), Failed> {
    if renames.is_empty()
        || yes
        || !std::io::stdin().is_terminal()
        || !std::io::stderr().is_terminal()
    {
        return Ok(());
    }
    let what = format!("{}. A field with another meaning needs a new number", renames.join("; "));
    confirm(&what, "look at the changes with --plan")
}

/// What is allowed, as the host takes it: rules by their names, and origins, before which `http=` may be written.
pub fn allowed(given: &[String], secrets: &[String]) -> Vec<String> {
    let given = given.iter().map(|text| match Rule::parse(text) {
        Some(rule) => format!("change={}", rule.name()),
        None => format!("http={}", text.trim_start_matches("http=")),
    });
    given.chain(secrets.iter().map(|name| format!("secret={name}"))).collect()
}

/// Of several grants for one name, the last counts.
pub fn topics(given: &[String]) -> impl Iterator<Item = String> {
    given.iter().map(|topic| format!("topic={topic}"))
}

/// `--allow` takes an unknown word for an origin. This only warns, because a host name may look like a rule.
pub fn mistyped_rule(given: &str) -> Option<String> {
    let is_bare = given.contains(['-', '_']) && !given.contains(['.', ':', '=']);
    let rules = Rule::ALL.into_iter().map(Rule::name);
    let meant = stead_common::names::meant(given, rules).filter(|it| is_bare && *it != given)?;
    Some(format!("--allow {given} is no rule, so it counts as an origin; did you mean {meant}?"))
}

/// Says what the host made of the grants.
fn print_grants(grants: &[api::Grant], out: &Printer) {
    for grant in grants {
        let module = short(&grant.module_digest);
        if let Some(setting) = grant.allow.strip_prefix("setting=") {
            out.say(&format!("{module} has the setting {setting}"));
            continue;
        }
        if let Some((name, place)) =
            grant.allow.strip_prefix("topic=").and_then(|it| it.split_once('='))
        {
            out.say(&format!("the topic {name} of {module} is {place}"));
            continue;
        }
        let may = match grant.allow.split_once('=') {
            Some(("http", origin)) => format!("send HTTP requests to {origin}"),
            Some(("secret", name)) => format!("read the secret {name}"),
            _ => format!("use {}", grant.allow),
        };
        out.say(&format!("the actions of {module} may {may}"));
    }
}

fn print_changes(changes: &[api::Change], out: &Printer) {
    let rows = changes.iter().map(|change| {
        [
            render::action(change).to_string(),
            change.service.clone(),
            change.kind.clone(),
            change.journal.clone(),
            short(&change.module_digest),
        ]
    });
    out.table(["CHANGE", "SERVICE", "KIND", "JOURNAL", "MODULE"], rows);
}

pub async fn revisions(args: RevisionsArgs, out: &Printer) -> Result<(), Failed> {
    let mut admin = AdminConnection::connect(&args.port).await?;
    let page = async |page_size, page_token| {
        let request = api::ListRevisionsRequest { page_size, page_token };
        let page = admin.call(AdminApi::list_revisions, request).await?;
        Ok((page.revisions, page.next_page_token))
    };
    let (revisions, _) = pages(args.limit, String::new(), page).await?;
    out.json(&json!({ "revisions": revisions.iter().map(render::revision).collect::<Value>() }));
    let none = "nothing has been deployed yet; deploy a module with `stead deploy FILE`";
    let rows = revisions.iter().map(revision_row);
    out.list(["REVISION", "", "CREATED", "MODULES", "NOTE"], rows, none);
    Ok(())
}

fn revision_row(revision: &api::Revision) -> [String; 5] {
    let module = |module: &api::Module| {
        let size = units::size(module.bytes);
        let mut text = format!("{} {} ({size})", module.name, short(&module.digest));
        for grant in revision.grants.iter().filter(|grant| grant.module_digest == module.digest) {
            text.push_str(&format!(" +{}", grant.allow));
        }
        text
    };
    let mut modules: Vec<String> = revision.modules.iter().map(module).collect();
    let canary = revision.canary_modules.iter();
    modules.extend(canary.map(|new| format!("{}% {}", revision.canary_percent, module(new))));
    let live = if revision.live { "live" } else { "" };
    [
        revision.revision.to_string(),
        live.into(),
        render::time(revision.create_time.as_ref()).unwrap_or_default(),
        modules.join(", "),
        revision.note.clone(),
    ]
}

pub async fn roll_back(args: RollbackArgs, out: &Printer) -> Result<(), Failed> {
    let mut admin = AdminConnection::connect(&args.port).await?;
    let request = api::RollBackRequest {
        revision: args.revision.unwrap_or_default(),
        force: args.force,
        allow: args.allow.iter().map(|rule| rule.name().to_owned()).collect(),
        asked_by: verification::asker(),
    };
    let answer = admin.client.roll_back(request).await.map_err(|status| {
        if args.revision.is_none() && status.code() == tonic::Code::NotFound {
            return Failed::status(Code::NotFound, "there is no earlier revision to go back to");
        }
        admin.failed(status)
    });
    let answer = answer?.into_inner();
    out.json(&json!({ "revision": answer.revision, "changes": render::changes(&answer.changes), "notes": answer.notes }));
    print_changes(&answer.changes, out);
    answer.notes.iter().for_each(|note| out.say(note));
    out.say(&format!("\nrevision {} is live", answer.revision));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(action: api::change::Action) -> api::Change {
        api::Change { action: action.into(), service: "shop.Cart".into(), ..Default::default() }
    }

    #[test]
    fn the_live_revision_is_marked_in_plain_text() {
        let row = revision_row(&api::Revision { revision: 2, live: true, ..Default::default() });
        assert_eq!(row[..2], ["2", "live"]);
    }

    #[test]
    fn a_mistyped_rule_is_told_from_an_origin() {
        assert!(mistyped_rule("entity-expire").unwrap().ends_with("did you mean entities-expire?"));
        for meant in ["entities-expire", "entities-expire.test", "localhost", "pay-gateway"] {
            assert_eq!(mistyped_rule(meant), None);
        }
    }

    #[test]
    fn grants_name_their_kind() {
        let of = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>();
        let given = of(&["api.test", "http=https://b.test", "method-removed"]);
        let found = allowed(&given, &of(&["KEY"]));
        let grants =
            ["http=api.test", "http=https://b.test", "change=method-removed", "secret=KEY"];
        assert_eq!(found, grants);
    }

    #[test]
    fn only_removals_need_a_yes() {
        let harmless = [change(api::change::Action::Added), change(api::change::Action::Replaced)];
        assert_eq!(confirm_removals(&harmless, false), Ok(()));
        assert_eq!(confirm_removals(&[change(api::change::Action::Removed)], true), Ok(()));
    }
}
