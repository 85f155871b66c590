//! `stead build` and `stead generate`: from a project to a component that can be deployed.

mod cargo;
pub mod go;
mod packages;
mod script;
mod tools;

use std::path::{Path, PathBuf};

use anyhow::Context;
use serde_json::json;

use crate::args::{BuildArgs, GenerateArgs};
use crate::check;
use crate::failed::Failed;
use crate::module_file::ModuleFile;
use crate::output::Printer;
use crate::project::{Language, Project};
use crate::sdk::{self, Sdks};
use crate::{static_files, units};
use stead_common::Digest;
use stead_registry::static_folder;

pub use packages::Packages;
pub use script::StandbyBuilder;
pub use tools::{ToolMessages, output, require_node, require_target, run as run_for_output, tool};

#[derive(Clone, Debug, Default)]
pub struct BuildOptions {
    /// The file to write. By default, `target/stead/PACKAGE.wasm` for Rust, and else `.stead/NAME.wasm`.
    pub out: Option<PathBuf>,
    /// Features of a Rust package to enable.
    pub features: Vec<String>,
    pub messages: ToolMessages,
}

pub async fn run(args: BuildArgs, sdks: &Sdks, out: &Printer) -> Result<(), Failed> {
    let project = Project::find(&args.dir)?;
    if !args.features.is_empty() && project.language != Language::Rust {
        return Err(Failed::usage("--features is for Rust packages; leave it out"));
    }
    let messages = messages(out);
    if args.update_sdk {
        sdk::update(sdks, &project, messages, &|step| out.say(step)).await?;
        Packages::forget(&project)?;
    }
    let options = BuildOptions { out: args.out, features: args.features, messages };
    let (path, mut warnings) =
        component_with_warnings(&project, &options, &|step| out.say(step)).await?;
    let file = ModuleFile::read(&path)?;
    for warning in static_folder::build_warnings(&file.bytes) {
        out.warn(&warning);
        warnings.push(warning);
    }
    if !args.no_check {
        check::load(&check::caching_engine()?, &file).await?;
    }
    out.say(&format!("{} ({})", file.path, units::size(file.bytes.len() as u64)));
    out.json(&json!({
        "file": path.to_string_lossy(),
        "bytes": file.bytes.len(),
        "digest": Digest::of(&file.bytes).to_string(),
        "warnings": warnings,
    }));
    out.text(&file.path);
    Ok(())
}

pub async fn generate(args: GenerateArgs, out: &Printer) -> Result<(), Failed> {
    let project = Project::find(&args.dir)?;
    if project.language == Language::Rust {
        return Err(Failed::usage(
            "a Rust package generates its types itself, in build.rs; `cargo check` runs it",
        ));
    }
    install_held_sdk(&project, messages(out), &|step| out.say(step)).await?;
    if project.language == Language::Go {
        return Ok(go::generate(&project, messages(out)).await?);
    }
    Ok(script::generate(&project, messages(out)).await?)
}

/// For programs, stderr has one line at most.
pub fn messages(out: &Printer) -> ToolMessages {
    if out.is_json() { ToolMessages::Kept } else { ToolMessages::Shown }
}

/// Builds the component and returns its path. This takes a moment or minutes. `progress` gets the steps.
///
/// # Errors
///
/// Says what is missing or wrong. The file of an earlier build is unchanged.
pub async fn component(
    project: &Project,
    options: &BuildOptions,
    progress: &dyn Fn(&str),
) -> anyhow::Result<PathBuf> {
    let (path, _) = component_with_warnings(project, options, progress).await?;
    Ok(path)
}

/// Also returns the warnings of the SDK's builder that were not shown.
pub async fn component_with_warnings(
    project: &Project,
    options: &BuildOptions,
    progress: &dyn Fn(&str),
) -> anyhow::Result<(PathBuf, Vec<String>)> {
    if project.language == Language::Rust {
        return Ok((cargo::build(project, options, progress).await?, Vec::new()));
    }
    install_held_sdk(project, options.messages, progress).await?;
    let name = project.name();
    progress(&format!("building {name}"));
    let partial = project.private_dir()?.join(format!("{name}.wasm.partial"));
    let warnings = if project.language == Language::Go {
        go::build(project, &partial, options.messages).await?
    } else {
        script::build(project, &partial, options.messages).await?
    };
    let out = match &options.out {
        Some(out) => out.clone(),
        None => project.private_dir()?.join(format!("{name}.wasm")),
    };
    script::append(&partial, &static_files::section(project, &out).await?)?;
    create_parent(&out)?;
    let moved = std::fs::rename(&partial, &out).or_else(|_| {
        // Another disk.
        std::fs::copy(&partial, &out).and_then(|_| std::fs::remove_file(&partial))
    });
    moved.with_context(|| format!("{} cannot be written", out.display()))?;
    Ok((out, warnings))
}

/// Writes a component again, with its code as it is and the project's static files as they are now.
pub async fn with_new_files(project: &Project, built: &ModuleFile) -> anyhow::Result<PathBuf> {
    let out = PathBuf::from(&built.path);
    let files = static_files::section(project, &out).await?;
    write(&out, &static_folder::without_section(&built.bytes), &files)?;
    Ok(out)
}

fn write(out: &Path, code: &[u8], files: &[u8]) -> anyhow::Result<()> {
    create_parent(out)?;
    std::fs::write(out, [code, files].concat())
        .with_context(|| format!("{} cannot be written", out.display()))
}

/// So a new project, or a fresh clone of one, needs no other command first.
async fn install_held_sdk(
    project: &Project,
    messages: ToolMessages,
    progress: &dyn Fn(&str),
) -> anyhow::Result<()> {
    match sdk::held_by(project) {
        Some(name) if !project.dir.join(sdk::SDK_FOLDER).join(&name).exists() => anyhow::bail!(
            "{}/{name} is missing; restore it from git, or run `stead build --update-sdk`",
            sdk::SDK_FOLDER
        ),
        Some(_) => Packages { project, messages, progress }.install().await,
        None => Ok(()),
    }
}

fn create_parent(file: &Path) -> anyhow::Result<()> {
    let Some(folder) = file.parent() else { return Ok(()) };
    std::fs::create_dir_all(folder)
        .with_context(|| format!("the directory {} cannot be created", folder.display()))
}
