//! The SDKs that the binary carries, and the copy of one that a project holds in its folder `sdk`.
//!
//! The manifest names the copy by a relative path, so the project builds on any machine without a registry's package of
//! Stead. The name of a package's file has a digest of its contents, because installers skip a file whose name they know.

mod carried;
mod crates;
pub mod go_module;
mod npm;
mod wheel;

use std::fs;
use std::path::Path;

use anyhow::{Context, bail, ensure};

use crate::build::ToolMessages;
use crate::project::{Language, Project};

pub use carried::{Sdks, VERSION, compiled_dir, write};

/// Not `vendor`, which `cargo vendor` empties.
pub const SDK_FOLDER: &str = "sdk";

/// The SDK of one language as a project holds it.
pub struct SdkCopy {
    /// The file or folder in `sdk` that the manifest names.
    pub name: String,
    /// By their paths in `sdk`.
    files: Vec<(String, Vec<u8>)>,
}

impl SdkCopy {
    pub async fn of(
        sdks: &Sdks,
        language: Language,
        messages: ToolMessages,
        progress: &dyn Fn(&str),
    ) -> anyhow::Result<Self> {
        ensure!(
            !sdks.source.is_empty(),
            "this binary was built from packaged crates, so it has no SDKs; pass `stead new` the folder of the \
             packages with --packages, or run `cargo xtask install` in a clone"
        );
        let (name, bytes) = match language {
            Language::Rust => {
                return Ok(Self { name: crates::SDK.into(), files: crates::files(sdks)? });
            }
            Language::Go => {
                return Ok(Self { name: go_module::SDK.into(), files: go_module::files(sdks) });
            }
            Language::TypeScript => npm::package(sdks, messages, progress).await?,
            Language::Python => wheel::package(sdks)?,
        };
        Ok(Self { name: name.clone(), files: vec![(name, bytes)] })
    }

    pub fn write_into(&self, project: &Path) -> anyhow::Result<()> {
        let held = project.join(SDK_FOLDER);
        self.files.iter().try_for_each(|(path, bytes)| write(&held.join(path), bytes))
    }
}

/// The name of the copy that a project's manifest names. The copy itself may be missing. An SDK in another folder, such
/// as `../sdk`, is an ordinary dependency.
pub fn held_by(project: &Project) -> Option<String> {
    let is_sdk = |name: &&str| match project.language {
        Language::Rust => *name == crates::SDK,
        Language::Go => *name == go_module::SDK,
        Language::TypeScript => name.starts_with("stead-sdk-") && name.ends_with(".tgz"),
        Language::Python => name.starts_with("stead-") && name.ends_with(".whl"),
    };
    // Not parsed, so that a manifest with a syntax error gets the message of its own tool.
    let manifest = project.manifest_text();
    if project.language == Language::Go {
        let mut names = go_module::replacements(&manifest).filter_map(name_in_sdk_folder);
        return names.find(is_sdk).map(str::to_owned);
    }
    let lines = manifest.lines().filter(|line| !line.trim_start().starts_with('#'));
    let strings = lines.flat_map(|line| line.split(['"', '\'']).skip(1).step_by(2));
    strings.filter_map(name_in_sdk_folder).find(is_sdk).map(str::to_owned)
}

/// `NAME`, if a dependency's path leads to `sdk/NAME` in the project itself.
fn name_in_sdk_folder(dependency: &str) -> Option<&str> {
    // Python has `PACKAGE @ URL`.
    let mut path = dependency.split_once('@').map_or(dependency, |(_, url)| url).trim();
    for project_itself in ["{root:uri}/", "file:///${PROJECT_ROOT}/", "file:", "./"] {
        path = path.strip_prefix(project_itself).unwrap_or(path);
    }
    let name = path.strip_prefix(SDK_FOLDER)?.strip_prefix('/')?.trim_end_matches('/');
    (!name.contains('/')).then_some(name)
}

/// Replaces the copy that a project holds with this binary's.
pub async fn update(
    sdks: &Sdks,
    project: &Project,
    messages: ToolMessages,
    progress: &dyn Fn(&str),
) -> anyhow::Result<()> {
    let Some(old) = held_by(project) else {
        bail!(
            "{} names no SDK in {SDK_FOLDER}/, so there is none to replace; change its version in that file",
            project.manifest().display()
        );
    };
    let copy = SdkCopy::of(sdks, project.language, messages, progress).await?;
    let held = project.dir.join(SDK_FOLDER);
    let cannot = |path: &Path| format!("{} cannot be replaced", path.display());
    let folders = match project.language {
        Language::Rust => crates::CRATES.iter().map(|(name, _)| held.join(name)).collect(),
        Language::Go => vec![held.join(go_module::SDK)],
        Language::TypeScript | Language::Python => Vec::new(),
    };
    for folder in folders.iter().filter(|folder| folder.exists()) {
        fs::remove_dir_all(folder).with_context(|| cannot(folder))?;
    }
    copy.write_into(&project.dir)?;
    if old != copy.name {
        write(&project.manifest(), project.manifest_text().replace(&old, &copy.name).as_bytes())?;
        let old = held.join(&old);
        if old.exists() {
            fs::remove_file(&old).with_context(|| cannot(&old))?;
        }
    }
    progress(&format!("{SDK_FOLDER}/{} is the SDK of this Stead, {VERSION}", copy.name));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn release(source: &'static [(&'static str, &'static [u8])]) -> Sdks {
        Sdks { are_published: false, typescript_package: Some(source[0].1), source }
    }

    #[test]
    fn a_project_holds_only_the_sdk_in_its_own_folder() {
        let wheel = "stead-1.0-py3-none-any.whl";
        for (file, manifest, name) in [
            ("package.json", r#"{"dependencies": {"@stead/sdk": "file:PATH"}}"#, "stead-sdk-1.tgz"),
            ("pyproject.toml", r#"project.dependencies = ["stead @ {root:uri}/PATH"]"#, wheel),
            ("pyproject.toml", "tool.uv.sources.stead = { path = 'PATH' }", wheel),
            ("Cargo.toml", r#"dependencies.stead-sdk = { path = "PATH" }"#, "stead-sdk"),
        ] {
            let held = |manifest: &str, folder: &str| {
                let dir = tempfile::tempdir().unwrap();
                let manifest = manifest.replace("PATH", &format!("{folder}/{name}"));
                write(&dir.path().join(file), manifest.as_bytes()).unwrap();
                held_by(&Project::find(dir.path()).unwrap())
            };
            for own in ["sdk", "./sdk"] {
                assert_eq!(held(manifest, own).as_deref(), Some(name), "{manifest} {own}");
            }
            for other in ["../sdk", "/opt/sdk", "vendor/sdk", "shared-sdk", "sdk/old"] {
                assert_eq!(held(manifest, other), None, "{manifest} {other}");
            }
            assert_eq!(held(&format!("# {manifest}"), "sdk"), None);
        }
    }

    #[tokio::test]
    async fn a_project_moves_to_the_sdk_of_a_later_release() {
        let dir = tempfile::tempdir().unwrap();
        let first = release(&[("guest-sdk/typescript/src/index.ts", b"1")]);
        let later = release(&[("guest-sdk/typescript/src/index.ts", b"2")]);
        let old =
            SdkCopy::of(&first, Language::TypeScript, ToolMessages::Kept, &|_| ()).await.unwrap();
        old.write_into(dir.path()).unwrap();
        write(&dir.path().join("sdk/mine.tgz"), b"mine").unwrap();
        write(&dir.path().join("package.json"), b"{}").unwrap();
        let project = Project::find(dir.path()).unwrap();
        let refused = update(&later, &project, ToolMessages::Kept, &|_| ()).await.unwrap_err();
        assert!(refused.to_string().contains("names no SDK in sdk/"), "{refused}");

        let manifest = format!(r#"{{"dependencies":{{"@stead/sdk":"file:sdk/{}"}}}}"#, old.name);
        write(&project.manifest(), manifest.as_bytes()).unwrap();
        update(&later, &project, ToolMessages::Kept, &|_| ()).await.unwrap();
        assert_ne!(held_by(&project).unwrap(), old.name);
        assert!(!dir.path().join(SDK_FOLDER).join(old.name).exists());
        assert!(dir.path().join("sdk/mine.tgz").exists());

        fs::remove_dir_all(dir.path().join(SDK_FOLDER)).unwrap();
        update(&first, &project, ToolMessages::Kept, &|_| ()).await.unwrap();
        assert!(dir.path().join(SDK_FOLDER).join(held_by(&project).unwrap()).exists());
    }
}
