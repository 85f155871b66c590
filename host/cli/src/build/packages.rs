//! Installs the packages that a project needs, with the project's own package manager.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use serde_json::Value;

use crate::build::script::has_sdk;
use crate::build::tools::{self, ToolMessages, stdout_to_stderr, tool};
use crate::project::{Language, Project};
use crate::sdk;
use stead_common::Digest;
use stead_common::text_file::TextEncoding;

/// The files by which a folder shows its package manager.
const MANAGERS: [(&str, &str); 6] = [
    ("pnpm-lock.yaml", "pnpm"),
    ("pnpm-workspace.yaml", "pnpm"),
    ("yarn.lock", "yarn"),
    ("bun.lock", "bun"),
    ("bun.lockb", "bun"),
    ("package-lock.json", "npm"),
];

pub struct Packages<'a> {
    pub project: &'a Project,
    pub messages: ToolMessages,
    pub progress: &'a dyn Fn(&str),
}

impl Packages<'_> {
    /// Installs the packages if they are missing, or if the manifest or a lock file has changed since. Cargo and Go do that themselves.
    pub async fn install(&self) -> anyhow::Result<()> {
        let project = self.project;
        if matches!(project.language, Language::Rust | Language::Go) {
            return Ok(());
        }
        let path = project.manifest();
        let manifest =
            fs::read(&path).with_context(|| format!("{} cannot be read", path.display()))?;
        let wanted = || digest(&project.dir, &manifest);
        // The files at the last installation, in an earlier run perhaps.
        let record = project.private_dir()?.join("installed");
        let installed = fs::read_to_string(&record).ok();
        let is_recorded = installed.as_ref() == Some(&wanted());
        let is_ready = match project.language {
            // Asking Python takes time.
            Language::Python if project.dir.join(".venv").exists() => {
                is_recorded || installed.is_none() && has_sdk(project).await
            }
            // The active environment may have another SDK than the project holds.
            Language::Python if sdk::held_by(project).is_some() => false,
            Language::Python if std::env::var_os("VIRTUAL_ENV").is_none() => false,
            _ => (is_recorded || installed.is_none()) && has_sdk(project).await,
        };
        if !is_ready {
            match project.language {
                Language::Python => self.install_for_python(&manifest).await?,
                _ => self.install_for_node().await?,
            }
        }
        if !is_ready || !is_recorded {
            // The installation may have written a lock file.
            let _ = fs::write(&record, wanted());
        }
        Ok(())
    }

    /// Has the next [`Self::install`] install, whatever it finds.
    pub fn forget(project: &Project) -> anyhow::Result<()> {
        sdk::write(&project.private_dir()?.join("installed"), b"")
    }

    async fn install_for_node(&self) -> anyhow::Result<()> {
        let manager = node_manager(&self.project.dir);
        // It may be run through npx or an alias, and have done the work already.
        if manager != "npm" && !tools::has(manager) && has_dependencies(self.project) {
            (self.progress)(&format!("{manager} was not found; using the installed packages"));
            return Ok(());
        }
        let flags: &[&str] = match manager {
            "npm" => &["--no-audit", "--no-fund", "--loglevel=error"],
            _ => &[],
        };
        self.run(manager, &[&["install"], flags].concat()).await
    }

    /// Into the project's own environment, which is created.
    async fn install_for_python(&self, manifest: &[u8]) -> anyhow::Result<()> {
        let project = self.project;
        ensure!(
            TextEncoding::of(manifest) != TextEncoding::MarkedUtf8,
            "{} begins with a byte order mark, which pip cannot read; save it as UTF-8 without the mark",
            project.manifest().display()
        );
        // Templates list pytest there.
        let has_dev = project.manifest_text().parse::<toml::Table>().is_ok_and(|manifest| {
            let extras = manifest.get("project").and_then(|it| it.get("optional-dependencies"));
            extras.is_some_and(|extras| extras.get("dev").is_some())
        });
        if uv_root(&project.dir).is_some() {
            let extras: &[&str] = if has_dev { &["--extra", "dev"] } else { &[] };
            return self.run("uv", &[&["sync", "--inexact"], extras].concat()).await;
        }
        if project.dir.join("poetry.lock").is_file() {
            if !tools::has("poetry") && project.dir.join(".venv").exists() && has_sdk(project).await
            {
                (self.progress)("poetry was not found; using the installed packages");
                return Ok(());
            }
            let extras: &[&str] = if has_dev { &["--extras", "dev"] } else { &[] };
            return self.run("poetry", &[&["install"], extras].concat()).await;
        }
        let (python, what) = (".venv/bin/python", if has_dev { ".[dev]" } else { "." });
        let settings = fs::read_to_string(project.dir.join(".venv/pyvenv.cfg")).unwrap_or_default();
        // The environments of uv have no pip.
        if settings.lines().any(|line| line.starts_with("uv = ")) {
            return self
                .run("uv", &["pip", "install", "--python", python, "--editable", what])
                .await;
        }
        if !project.dir.join(".venv/bin/pip").exists() {
            tools::require_python(&project.dir).await?;
            self.run("python3", &["-m", "venv", ".venv"]).await?;
        }
        let install = ["-m", "pip", "install", "--disable-pip-version-check", "--editable", what];
        self.run(python, &install).await
    }

    async fn run(&self, program: &str, arguments: &[&str]) -> anyhow::Result<()> {
        let typed = format!("{program} {}", arguments.join(" "));
        (self.progress)(&typed);
        let program = match program.contains('/') {
            true => self.project.dir.join(program),
            false => program.into(),
        };
        let mut command = tool(&self.project.dir, program);
        // The build looks for the environment in the project.
        command.args(arguments).env("POETRY_VIRTUALENVS_IN_PROJECT", "true");
        if self.messages == ToolMessages::Kept {
            let failed = || format!("`{typed}` failed");
            return tools::run(&mut command, self.messages, failed).await.map(drop);
        }
        let failed = format!("`{typed}` failed, for the reason above");
        tools::run_tool(command.stdout(stdout_to_stderr()), &failed).await
    }
}

/// The project's folder, and the workspaces above it. A stray lock file in another folder means nothing.
fn with_workspaces(project: &Path) -> impl Iterator<Item = &Path> {
    project.ancestors().filter(move |dir| {
        let says =
            |file, words| fs::read_to_string(dir.join(file)).is_ok_and(|it| it.contains(words));
        *dir == project
            || dir.join("pnpm-workspace.yaml").exists()
            || says("package.json", "\"workspaces\"")
            || says("pyproject.toml", "tool.uv.workspace")
    })
}

/// The folder with the project's `uv.lock`.
pub fn uv_root(project: &Path) -> Option<PathBuf> {
    with_workspaces(project).find(|dir| dir.join("uv.lock").is_file()).map(Path::to_owned)
}

/// Changes with the manifest and the lock files.
fn digest(project: &Path, manifest: &[u8]) -> String {
    let mut all = manifest.to_vec();
    for dir in with_workspaces(project) {
        for name in MANAGERS.iter().map(|(file, _)| *file).chain(["uv.lock", "poetry.lock"]) {
            all.extend(fs::read(dir.join(name)).unwrap_or_default());
        }
    }
    Digest::of(&all).to_string()
}

/// The nearest folder that names one decides: the project may be a member of a workspace.
pub fn node_manager(dir: &Path) -> &'static str {
    let named_in = |dir: &Path| {
        let manifest = fs::read_to_string(dir.join("package.json")).unwrap_or_default();
        let manifest: Value =
            serde_json::from_str(manifest.trim_start_matches('\u{feff}')).unwrap_or_default();
        let named = manifest["packageManager"].as_str().and_then(|named| named.split('@').next());
        let by_name = MANAGERS.iter().find(|(_, manager)| Some(*manager) == named);
        by_name.or_else(|| MANAGERS.iter().find(|(file, _)| dir.join(file).exists()))
    };
    with_workspaces(dir).find_map(named_in).map_or("npm", |(_, manager)| manager)
}

fn has_dependencies(project: &Project) -> bool {
    let manifest: Value = serde_json::from_str(&project.manifest_text()).unwrap_or_default();
    let lists = ["dependencies", "devDependencies"].map(|list| manifest[list].as_object());
    lists.into_iter().flatten().flatten().all(|(name, _)| {
        project.dir.ancestors().any(|dir| dir.join("node_modules").join(name).exists())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_lock_file_asks_for_an_installation() {
        let dir = tempfile::tempdir().unwrap();
        let with = |lock: &[u8]| {
            sdk::write(&dir.path().join("uv.lock"), lock).unwrap();
            digest(dir.path(), b"manifest")
        };
        assert_ne!(with(b"1"), with(b"2"));
        assert_eq!(uv_root(&dir.path().join("no-member")), None);
    }

    #[test]
    fn the_nearest_sign_of_a_package_manager_counts() {
        let workspace = tempfile::tempdir().unwrap();
        let app = workspace.path().join("app");
        sdk::write(&workspace.path().join("yarn.lock"), b"stray").unwrap();
        assert_eq!(node_manager(&app), "npm");
        sdk::write(&workspace.path().join("pnpm-workspace.yaml"), b"").unwrap();
        assert_eq!(node_manager(&app), "pnpm");
        sdk::write(&app.join("package-lock.json"), b"").unwrap();
        assert_eq!(node_manager(&app), "npm");
        sdk::write(&app.join("package.json"), br#"{"packageManager": "yarn@4.1.0"}"#).unwrap();
        assert_eq!(node_manager(&app), "yarn");
    }
}
