//! A folder with the source of functions, in a language that has an SDK.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use serde_json::Value;

use crate::limits::TEXT_FILE_BYTES_MAX;
use stead_common::text_file::{self, TextEncoding};

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Language {
    #[value(name = "ts", alias = "typescript", alias = "js", alias = "javascript")]
    TypeScript,
    #[value(alias = "py")]
    Python,
    #[value(alias = "rs")]
    Rust,
    #[value(alias = "golang")]
    Go,
}

const LANGUAGES: [Language; 4] =
    [Language::Rust, Language::TypeScript, Language::Python, Language::Go];

impl Language {
    pub fn name(self) -> &'static str {
        match self {
            Language::Rust => "Rust",
            Language::TypeScript => "TypeScript",
            Language::Python => "Python",
            Language::Go => "Go",
        }
    }

    pub fn manifest(self) -> &'static str {
        match self {
            Language::Rust => "Cargo.toml",
            Language::TypeScript => "package.json",
            Language::Python => "pyproject.toml",
            Language::Go => "go.mod",
        }
    }

    /// The name of the SDK's package, as manifests have it.
    fn sdk(self) -> &'static str {
        match self {
            Language::Rust => "stead-sdk",
            Language::TypeScript => "@stead/sdk",
            Language::Python | Language::Go => "stead",
        }
    }

    /// A go.mod without the SDK may belong to a client, beside functions in another language.
    fn has_manifest_in(self, dir: &Path) -> bool {
        let manifest = dir.join(self.manifest());
        if !manifest.is_file() {
            return false;
        }
        if self != Language::Go {
            return true;
        }
        let text = text_file::read(&manifest, TEXT_FILE_BYTES_MAX).unwrap_or_default();
        text.lines().any(|line| {
            let mut words = line.split_whitespace();
            words.find(|word| !matches!(*word, "require" | "replace")) == Some(self.sdk())
        })
    }
}

#[derive(Clone, Debug)]
pub struct Project {
    /// An absolute path.
    pub dir: PathBuf,
    pub language: Language,
}

impl Project {
    /// Finds out by the manifest which language a folder holds. If there are several manifests, the one that names an
    /// SDK of Stead counts.
    pub fn find(dir: &Path) -> anyhow::Result<Self> {
        let is_here = dir == Path::new(".");
        let shown = if is_here { "this folder".to_owned() } else { dir.display().to_string() };
        let found = fs::canonicalize(dir).with_context(|| format!("there is no folder {shown}"))?;
        if !found.is_dir() {
            bail!("{shown} is a file; name the folder of a project");
        }
        let has = |language: &Language| language.has_manifest_in(&found);
        let mut languages: Vec<_> = LANGUAGES.into_iter().filter(has).collect();
        if languages.len() > 1 {
            languages.retain(|language| {
                let manifest =
                    text_file::read(&found.join(language.manifest()), TEXT_FILE_BYTES_MAX);
                // The reason why it cannot be read is told below.
                manifest.map_or(true, |text| text.contains(language.sdk()))
            });
        }
        for language in &languages {
            check_encoding(&found.join(language.manifest()))?;
        }
        match languages[..] {
            [language] => Ok(Self { dir: found, language }),
            [] => bail!(
                "{shown} has no Cargo.toml, package.json, pyproject.toml or go.mod that uses Stead; name the folder of a \
                 project, or begin one with `stead new NAME`"
            ),
            [first, second, ..] => bail!(
                "{shown} has functions in {} and in {}; give each language a folder of its own",
                first.name(),
                second.name()
            ),
        }
    }

    pub fn has_manifest(dir: &Path) -> bool {
        LANGUAGES.iter().any(|language| language.has_manifest_in(dir))
    }

    pub fn manifest(&self) -> PathBuf {
        self.dir.join(self.language.manifest())
    }

    /// Empty if it cannot be read.
    pub fn manifest_text(&self) -> String {
        text_file::read(&self.manifest(), TEXT_FILE_BYTES_MAX).unwrap_or_default()
    }

    /// The name in the manifest of a script, or else that of the folder.
    pub fn name(&self) -> String {
        let text = self.manifest_text();
        let named = match self.language {
            Language::TypeScript => {
                serde_json::from_str(&text).ok().and_then(|json: Value| named(&json))
            }
            Language::Python => {
                toml::from_str(&text).ok().and_then(|toml: Value| named(&toml["project"]))
            }
            Language::Go => go_module_name(&text),
            Language::Rust => None,
        };
        let folder = || self.dir.file_name().map(|name| name.to_string_lossy().into_owned());
        named.or_else(folder).unwrap_or_else(|| "functions".into())
    }

    /// Creates the folder for what Stead keeps beside the source. Git ignores it.
    pub fn private_dir(&self) -> anyhow::Result<PathBuf> {
        let dir = self.dir.join(".stead");
        let ignore = dir.join(".gitignore");
        if !ignore.exists() {
            fs::create_dir_all(&dir)
                .and_then(|()| fs::write(&ignore, "*\n"))
                .with_context(|| format!("{} cannot be created", dir.display()))?;
        }
        Ok(dir)
    }
}

/// Cargo, npm, pip and Go read a manifest too. They take only UTF-8, and their errors do not say so.
fn check_encoding(manifest: &Path) -> anyhow::Result<()> {
    let cannot = || format!("{} cannot be read", manifest.display());
    let bytes = fs::read(manifest).with_context(cannot)?;
    if matches!(TextEncoding::of(&bytes), TextEncoding::Utf16Le | TextEncoding::Utf16Be) {
        bail!(
            "{} is saved as UTF-16, which Cargo, npm, pip and Go cannot read; save it as UTF-8",
            manifest.display()
        );
    }
    if manifest.ends_with("go.mod") && matches!(TextEncoding::of(&bytes), TextEncoding::MarkedUtf8)
    {
        bail!(
            "{} begins with a byte order mark, which Go cannot read; save it as UTF-8 without one",
            manifest.display()
        );
    }
    text_file::decode(&bytes).map(drop).with_context(cannot)
}

/// `cart` of `{"name": "@acme/cart"}`.
fn named(manifest: &Value) -> Option<String> {
    let name = manifest["name"].as_str()?.rsplit('/').next()?;
    (!name.is_empty() && !name.starts_with('.')).then(|| name.to_owned())
}

/// `cart` of `module example.com/acme/cart/v2`.
fn go_module_name(manifest: &str) -> Option<String> {
    let line = manifest.lines().find_map(|line| line.trim_start().strip_prefix("module "))?;
    let path = line.split_whitespace().next()?.trim_matches('"');
    let is_version =
        |part: &str| part.strip_prefix('v').is_some_and(|major| major.parse::<u32>().is_ok());
    let name = path.rsplit('/').find(|part| !is_version(part))?;
    (!name.is_empty() && !name.starts_with('.')).then(|| name.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn folder(files: &[(&str, &str)]) -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        for (name, text) in files {
            fs::write(dir.path().join(name), text).unwrap();
        }
        dir
    }

    fn found(files: &[(&str, &str)]) -> Result<(Language, String), String> {
        let dir = folder(files);
        let project = Project::find(dir.path()).map_err(|error| format!("{error:#}"))?;
        Ok((project.language, project.name()))
    }

    #[test]
    fn the_manifest_tells_the_language_and_the_name() {
        let typescript = found(&[("package.json", r#"{"name": "@acme/cart"}"#)]).unwrap();
        assert_eq!(typescript, (Language::TypeScript, "cart".into()));
        let python = found(&[("pyproject.toml", "[project]\nname = \"cart\"")]).unwrap();
        assert_eq!(python, (Language::Python, "cart".into()));
        assert_eq!(found(&[("Cargo.toml", "")]).unwrap().0, Language::Rust);
    }

    #[test]
    fn of_several_manifests_the_one_with_the_sdk_counts() {
        let tools = ("package.json", r#"{"devDependencies": {"prettier": "3"}}"#);
        let python = ("pyproject.toml", "[project]\nname = \"cart\"\ndependencies = [\"stead\"]");
        assert_eq!(found(&[tools, python]).unwrap().0, Language::Python);
        let typescript = ("package.json", r#"{"dependencies": {"@stead/sdk": "1"}}"#);
        let error = found(&[typescript, python]).unwrap_err();
        assert!(error.contains("functions in TypeScript and in Python"), "{error}");
    }

    #[test]
    fn a_folder_without_a_project_says_how_to_begin() {
        let error = found(&[("notes.txt", "")]).unwrap_err();
        assert!(error.contains("no Cargo.toml, package.json, pyproject.toml or go.mod"), "{error}");
        assert!(error.contains("stead new"), "{error}");
        let dir = folder(&[("notes.txt", "")]);
        let file = Project::find(&dir.path().join("notes.txt")).unwrap_err().to_string();
        assert!(file.ends_with("is a file; name the folder of a project"), "{file}");
        let absent = Project::find(&dir.path().join("cart")).unwrap_err().to_string();
        assert!(absent.starts_with("there is no folder"), "{absent}");
    }

    #[test]
    fn a_go_module_counts_only_if_it_uses_the_sdk() {
        let functions = "module example.com/cart/v2\r\nrequire (\r\n\tstead v0.0.0\r\n)\r\n";
        assert_eq!(found(&[("go.mod", functions)]).unwrap(), (Language::Go, "cart".into()));
        let client = ("go.mod", "module example.com/stead-client");
        assert_eq!(found(&[client, ("package.json", "{}")]).unwrap().0, Language::TypeScript);
        let marked = found(&[("go.mod", &format!("\u{feff}{functions}"))]).unwrap_err();
        assert!(marked.contains("go.mod begins with a byte order mark"), "{marked}");
    }

    #[test]
    fn git_ignores_what_stead_keeps() {
        let dir = folder(&[("package.json", "{}")]);
        let private = Project::find(dir.path()).unwrap().private_dir().unwrap();
        assert_eq!(fs::read_to_string(private.join(".gitignore")).unwrap(), "*\n");
    }

    #[test]
    fn a_manifest_may_have_a_byte_order_mark_and_utf_16_is_named() {
        for (file, text) in [
            ("package.json", "\u{feff}{\r\n\"name\": \"cart\"}"),
            ("pyproject.toml", "\u{feff}[project]\r\nname = \"cart\""),
        ] {
            let dir = folder(&[(file, text)]);
            assert_eq!(Project::find(dir.path()).unwrap().name(), "cart");
            let utf16: Vec<_> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
            fs::write(dir.path().join(file), utf16).unwrap();
            let error = Project::find(dir.path()).unwrap_err().to_string();
            assert!(error.contains(&format!("{file} is saved as UTF-16")), "{error}");
        }
    }
}
