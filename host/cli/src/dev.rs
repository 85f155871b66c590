//! `stead dev`: runs a project, and builds and deploys it after every change.
//!
//! The host is a child process, so its log can be shown in a form for developers.

mod config_file;
mod forced;
mod go_inputs;
mod host;
mod installed;
pub mod lines;
mod reset;
mod settings;
pub mod source;
mod stored;

use std::path::Path;

use anyhow::Context;
use clap::ArgMatches;
use indicatif::ProgressBar;
use stead_proto::admin::v1 as api;

use crate::admin::{AdminApi, AdminConnection};
use crate::args::{AdminPort, DevArgs, TrustedCertificates};
use crate::build::{self, BuildOptions, Packages, StandbyBuilder, ToolMessages};
use crate::dev::config_file::WatchedConfig;
use crate::dev::forced::ForcedDeploy;
use crate::dev::host::DevHost;
use crate::dev::settings::DevSettings;
use crate::dev::source::SourceFiles;
use crate::examples::{CallTarget, ExampleTokens};
use crate::failed::Failed;
use crate::limits;
use crate::module_file::ModuleFile;
use crate::output::Printer;
use crate::project::Project;
use crate::project_file::{DEV_STAGE, PROJECT_FILE};
use crate::stage::StageChoice;
use crate::token_signer::TokenSigner;
use crate::{check, deploy, examples, served_paths, stage};
use stead_common::signals::Signals;
use stead_common::{ModuleGrants, clock};
use stead_wasm::Engine;

pub async fn run(mut args: DevArgs, typed: &ArgMatches, out: &Printer) -> Result<(), Failed> {
    if out.is_json() {
        return Err(Failed::usage("`stead dev` is for people; leave out --format json"));
    }
    let project = Project::find(&args.dir)?;
    // A wrong flag ends the command. Later, a mistake in the file waits for its correction.
    staged(&project, &args)?;
    args.allow.iter().filter_map(|it| deploy::mistyped_rule(it)).for_each(|text| out.warn(&text));
    let settings = DevSettings::new(&project, &args, typed, out)?;
    let mut config = WatchedConfig::new(settings.config.clone());
    let mut signals = Signals::listen().context("signals cannot be received")?;
    loop {
        if let Some(data) = settings.own_data.as_ref().filter(|_| args.reset) {
            delete(data)?;
        }
        let mut host = DevHost::start(&settings, out).await?;
        if let Some(export) = examples::export(&host.services, &host.admin) {
            out.say(&format!("other stead commands reach this host after: {export}"));
        }
        let session = DevSession {
            project: &project,
            admin: admin_port(host.admin.clone()),
            settings: &settings,
            services: host.services.clone(),
            args: &args,
            engine: check::engine(Some(settings.cache.clone()))?,
            built: None,
            paths: Vec::new(),
            live: None,
            reads_stored: true,
            out,
        };
        let wants_reset = tokio::select! {
            failed = host.show_lines(out) => Err(failed),
            never = config.warn_of_changes(out) => match never {},
            () = session.until_reset() => Ok(true),
            _ = signals.next() => Ok(false),
        };
        tokio::select! {
            () = host.stop(out) => {}
            _ = signals.next() => return wants_reset.map(drop),
        }
        if !wants_reset? {
            return Ok(());
        }
        out.say("starting again without the data");
        args.reset = true;
    }
}

/// With the token and the certificates that other commands would take.
fn admin_port(admin_url: String) -> AdminPort {
    let ca = std::env::var_os("STEAD_CA")
        .unwrap_or_else(|| stead_common::os::TRUSTED_CERTIFICATES.into())
        .into();
    let admin_token = std::env::var("STEAD_ADMIN_TOKEN").ok();
    AdminPort { admin_url, admin_token, trusted: TrustedCertificates { ca } }
}

/// What the project's file and `--setting` give to the module now.
fn staged(project: &Project, args: &DevArgs) -> Result<ModuleGrants, Failed> {
    let choice = args.stage.as_deref().map_or(StageChoice::Usual(DEV_STAGE), StageChoice::Named);
    let files = [stage::read(&project.dir)?];
    Ok(stage::grants(&files, choice, &stage::settings(&args.setting)?)?.pop().unwrap_or_default())
}

fn delete(data: &Path) -> Result<(), Failed> {
    match std::fs::remove_dir_all(data) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(Failed::local(format!("{} cannot be deleted: {error}", data.display())))
        }
        _ => Ok(()),
    }
}

struct DevSession<'a> {
    project: &'a Project,
    admin: AdminPort,
    /// URL of the services port.
    services: String,
    args: &'a DevArgs,
    settings: &'a DevSettings,
    /// Loads the modules that the host has compiled.
    engine: Engine,
    /// The last build, and the stamp of its code.
    built: Option<(ModuleFile, String)>,
    /// What was last said about handlers and static files.
    paths: Vec<String>,
    /// The digest of the module that was deployed last, and what it was given.
    live: Option<(String, Vec<String>)>,
    /// Whether that module can read what is stored.
    reads_stored: bool,
    out: &'a Printer,
}

impl DevSession<'_> {
    /// Follows the changes of the source. Returns if the developer wants to forget the data.
    async fn until_reset(mut self) {
        let mut source = SourceFiles::of(self.project);
        let mut standby = None;
        if let Ok(Some(file)) = stage::read(&self.project.dir)
            && self.args.stage.is_none()
            && !(file.stages.is_empty() || file.stages.contains_key(DEV_STAGE))
        {
            self.out.warn(&format!(
                "{PROJECT_FILE} has no stage {DEV_STAGE}, so none of its stages counts"
            ));
        }
        loop {
            // Before the attempt, so that a secret that is set meanwhile is not missed.
            let lacked_secrets = self.has_secrets().await == Some(false);
            let updated = self.update(&mut standby, &mut source).await;
            if let Err(failed) = &updated {
                self.out.fail(failed);
                self.out.say(match self.live {
                    Some(_) => "the code from before still serves; waiting for a change",
                    None => "waiting for a change",
                });
            }
            StandbyBuilder::renew(&mut standby, self.project).await;
            let changed = tokio::select! {
                changed = source.changed() => changed,
                () = self.until_secrets_are_set(), if lacked_secrets && updated.is_err() => "the secrets".into(),
                () = reset::accepted(self.out), if !self.reads_stored && self.settings.own_data.is_some() => return,
            };
            self.out.say(&format!("\n{} changed", changed.display()));
        }
    }

    /// Whether all secrets that are granted are set. None if the host does not say.
    async fn has_secrets(&self) -> Option<bool> {
        let mut secrets = staged(self.project, self.args).ok()?.secrets;
        secrets.extend_from_slice(&self.args.secret);
        if secrets.is_empty() {
            return Some(true);
        }
        let mut admin = AdminConnection::connect(&self.admin).await.ok()?;
        let set =
            admin.call(AdminApi::list_secrets, api::ListSecretsRequest {}).await.ok()?.secrets;
        Some(secrets.iter().all(|name| set.iter().any(|secret| secret.name == *name)))
    }

    async fn until_secrets_are_set(&self) {
        while self.has_secrets().await != Some(true) {
            tokio::time::sleep(limits::SOURCE_LOOKED_AT_EVERY).await;
        }
    }

    /// Builds the project and makes it live.
    async fn update(
        &mut self,
        standby: &mut Option<StandbyBuilder>,
        source: &mut SourceFiles,
    ) -> Result<(), Failed> {
        let (out, name) = (self.out, self.project.name());
        let grants = staged(self.project, self.args)?;
        let mut allow = deploy::allowed(&self.args.allow, &self.args.secret);
        allow.extend(grants.texts().chain(deploy::topics(&self.args.topic)));
        let progress = &|step: &str| out.say(step);
        let packages = Packages { project: self.project, messages: ToolMessages::Shown, progress };
        let installed = packages.install().await;
        source.note_packages();
        installed?;
        let begin = clock::now();
        let file = self.build(standby, source.code_stamp()).await?;
        let mut admin = AdminConnection::connect(&self.admin).await?;
        out.say(&format!("deploying {name}"));
        let module = deploy::upload(&mut admin, &file, &ProgressBar::hidden()).await?;
        let is_first = self.live.is_none();
        let next = (module.digest.clone(), allow.clone());
        if self.live.as_ref() == Some(&next) {
            out.say(&format!("{name} is the same as before"));
            return Ok(());
        }
        let deployed = forced::deploy(&mut admin, module.digest, allow, out).await;
        let ForcedDeploy { changes, report } =
            deployed.map_err(|failed| stage::with_file_hint(failed, &[grants]))?;
        self.live = Some(next);
        let took = begin.elapsed().as_secs_f64();
        out.say(&format!("{name} is live at {}, after {took:.1} s", self.services));
        let is_changed = |change: &api::Change| {
            matches!(change.action(), api::change::Action::Added | api::change::Action::Removed)
        };
        let live = admin.services().await?;
        let paths = served_paths::sentences(&live, &self.services);
        paths.iter().filter(|it| !self.paths.contains(it)).for_each(|it| out.say(it));
        self.paths = paths;
        if is_first || changes.iter().any(is_changed) {
            self.show_calls(&mut admin, &live.services).await;
        }
        self.reads_stored = stored::check(&self.engine, &file, &report, &mut admin, out).await?;
        Ok(())
    }

    /// Builds the code only if it has changed.
    async fn build(
        &mut self,
        standby: &mut Option<StandbyBuilder>,
        stamp: String,
    ) -> Result<ModuleFile, Failed> {
        let path = if let Some((built, _)) = self.built.as_ref().filter(|it| it.1 == stamp) {
            build::with_new_files(self.project, built).await?
        } else {
            self.out.say(&format!("building {}", self.project.name()));
            StandbyBuilder::renew(standby, self.project).await;
            match standby {
                Some(standby) => standby.build(self.project).await?,
                None => build::component(self.project, &BuildOptions::default(), &|_| ()).await?,
            }
        };
        let file = ModuleFile::read(&path)?;
        self.built = Some((file.clone(), stamp));
        Ok(file)
    }

    async fn show_calls(&self, admin: &mut AdminConnection, services: &[api::Service]) {
        let (tokens, hint) = match TokenSigner::read(&self.settings.token_secret) {
            Some(signer) => (
                ExampleTokens::Signed(signer),
                "`stead token NAME` prints a caller's token, for methods with a rule",
            ),
            None => (ExampleTokens::ForAll, "set TOKEN to a token of your provider"),
        };
        let target = CallTarget::from_any_shell(&self.services).with_tokens(tokens);
        let calls = examples::calls(admin, services, &target, examples::write_and_read).await;
        if !calls.is_empty() {
            self.out.say(&format!("\n  {}\n", calls.join("\n  ")));
            self.out.say(hint);
        }
        self.out.say(&format!("the console shows what happens: {}/", self.admin.admin_url));
        self.out.say("waiting for changes; Ctrl-C ends, and `stead dev --reset` forgets the data");
    }
}
