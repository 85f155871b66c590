//! Where a new project gets the SDK from.

use std::fs;
use std::path::{Path, PathBuf};

use crate::failed::Failed;
use crate::project::Language;
use crate::sdk::{SDK_FOLDER, VERSION};

/// Texts of the manifest, and what replaces them.
pub struct SdkPackages(Vec<(&'static str, String)>);

impl SdkPackages {
    /// The public registry of the language, in the version of this binary.
    pub fn of_registry() -> Self {
        Self(vec![("0.0.0", VERSION.into())])
    }

    /// The copy in the project's folder `sdk`.
    pub fn of_copy(name: &str, language: Language) -> Self {
        let path = format!("{SDK_FOLDER}/{name}");
        Self(match language {
            Language::Rust => vec![
                ("stead-sdk = \"0.0.0\"", format!("stead-sdk = {{ path = {path:?} }}")),
                (
                    "stead-build = \"0.0.0\"",
                    format!("stead-build = {{ path = \"{SDK_FOLDER}/stead-build\" }}"),
                ),
            ],
            Language::TypeScript => {
                vec![("\"@stead/sdk\": \"0.0.0\"", format!("\"@stead/sdk\": \"file:{path}\""))]
            }
            // The template names the copy, because no registry has this SDK.
            Language::Go => Vec::new(),
            // pip has no relative paths, so hatchling fills in the folder. uv would lock the filled-in path.
            Language::Python => vec![
                ("stead==0.0.0", format!("stead @ {{root:uri}}/{path}")),
                (
                    "[build-system]",
                    format!("[tool.uv.sources]\nstead = {{ path = {path:?} }}\n\n[build-system]"),
                ),
            ],
        })
    }

    /// Finds the SDK of a language in a folder.
    pub fn of_folder(dir: &Path, language: Language) -> Result<Self, Failed> {
        let dir = fs::canonicalize(dir).map_err(|error| {
            Failed::usage(format!("the packages in {} cannot be read: {error}", dir.display()))
        })?;
        let found = |path: PathBuf| match path.exists() {
            true => Ok(path.display().to_string()),
            false => Err(Failed::usage(format!(
                "there is no {}; `cargo xtask dist` makes it",
                path.display()
            ))),
        };
        Ok(Self(match language {
            Language::Rust if dir.join("Cargo.toml").exists() => {
                let sdk = dir.display().to_string();
                vec![
                    ("stead-sdk = \"0.0.0\"", format!("stead-sdk = {{ path = {sdk:?} }}")),
                    (
                        "stead-build = \"0.0.0\"",
                        format!("stead-build = {{ path = {:?} }}", format!("{sdk}/build")),
                    ),
                ]
            }
            // Packaged crates name each other by version, so a path alone would send cargo to crates.io.
            Language::Rust => {
                let mut patch = String::from("[patch.crates-io]");
                for name in ["stead-build", "stead-sdk", "stead-sdk-macros"] {
                    let path = found(dir.join(format!("crates/{name}-{VERSION}")))?;
                    patch += &format!("\n{name} = {{ path = {path:?} }}");
                }
                vec![
                    ("stead-sdk = \"0.0.0\"", format!("stead-sdk = \"{VERSION}\"")),
                    ("stead-build = \"0.0.0\"", format!("stead-build = \"{VERSION}\"\n\n{patch}")),
                ]
            }
            Language::TypeScript if dir.join("typescript/package.json").exists() => {
                let folder = dir.join("typescript");
                let sdk = folder.display().to_string();
                if !folder.join("dist/engine.wasm").exists() {
                    return Err(Failed::usage(format!(
                        "the SDK in {sdk} is not built; run `npm ci && npm run build` there"
                    )));
                }
                vec![("\"@stead/sdk\": \"0.0.0\"", format!("\"@stead/sdk\": \"file:{sdk}\""))]
            }
            Language::TypeScript => {
                let sdk = found(dir.join(format!("stead-sdk-{VERSION}.tgz")))?;
                vec![("\"@stead/sdk\": \"0.0.0\"", format!("\"@stead/sdk\": \"file:{sdk}\""))]
            }
            Language::Go => {
                let sdk = found(dir.join("go"))?;
                vec![("./sdk/stead-go", format!("{sdk:?}"))]
            }
            Language::Python if dir.join("python/pyproject.toml").exists() => {
                let sdk = file_url(&dir.join("python").display().to_string());
                vec![("stead==0.0.0", format!("stead @ {sdk}"))]
            }
            Language::Python => {
                let start = format!("stead-{VERSION}-");
                let is_wheel = |name: &str| name.starts_with(&start) && name.ends_with(".whl");
                let names = fs::read_dir(&dir).into_iter().flatten().flatten();
                let mut names = names.map(|entry| entry.file_name().to_string_lossy().into_owned());
                let wheel = names.find(|name| is_wheel(name));
                let wheel = found(dir.join(wheel.unwrap_or(format!("{start}*.whl"))))?;
                vec![("stead==0.0.0", format!("stead @ {}", file_url(&wheel)))]
            }
        }))
    }

    /// Names the packages in the text of a template.
    pub fn name_in(&self, text: &str) -> String {
        self.0.iter().fold(text.to_owned(), |text, (from, to)| text.replace(from, to))
    }
}

fn file_url(path: &str) -> String {
    format!("file://{}", path.replace('%', "%25").replace(' ', "%20").replace('#', "%23"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packages_of_the_registry_have_the_version_of_this_binary() {
        let named = SdkPackages::of_registry().name_in("stead==0.0.0");
        assert_eq!(named, format!("stead=={VERSION}"));
    }

    #[test]
    fn packages_in_a_folder_are_named_by_their_files() {
        let dir = tempfile::tempdir().unwrap();
        let missing = SdkPackages::of_folder(dir.path(), Language::Python).err().unwrap();
        assert!(missing.message.ends_with(".whl; `cargo xtask dist` makes it"), "{missing}");
        let wheel = format!("stead-{VERSION}-py3-none-any.whl");
        fs::write(dir.path().join(&wheel), "").unwrap();
        let packages = SdkPackages::of_folder(dir.path(), Language::Python).unwrap();
        let named = packages.name_in("\"stead==0.0.0\"");
        assert!(
            named.starts_with("\"stead @ file:///") && named.ends_with(&format!("{wheel}\"")),
            "{named}"
        );
    }

    #[test]
    fn typescript_and_python_take_the_sdks_of_a_clone() {
        let dir = tempfile::tempdir().unwrap();
        let root = fs::canonicalize(dir.path()).unwrap();
        let create = |path: &str| {
            fs::create_dir_all(root.join(path).parent().unwrap()).unwrap();
            fs::write(root.join(path), "").unwrap();
        };
        let named = |language: Language, text: &str| {
            SdkPackages::of_folder(&root, language).map(|packages| packages.name_in(text))
        };
        let dependency = "\"@stead/sdk\": \"0.0.0\"";
        create("typescript/package.json");
        let unbuilt = named(Language::TypeScript, dependency).unwrap_err();
        assert!(unbuilt.message.contains("npm run build"), "{unbuilt}");
        create("typescript/dist/engine.wasm");
        let expected = format!("\"@stead/sdk\": \"file:{}/typescript\"", root.display());
        assert_eq!(named(Language::TypeScript, dependency).unwrap(), expected);
        create("python/pyproject.toml");
        let expected = format!("stead @ file://{}/python", root.display());
        assert_eq!(named(Language::Python, "stead==0.0.0").unwrap(), expected);
    }

    #[test]
    fn rust_takes_the_packaged_crates_or_the_sdk_of_a_clone() {
        let dir = tempfile::tempdir().unwrap();
        let named = || {
            let packages = SdkPackages::of_folder(dir.path(), Language::Rust);
            packages.map(|packages| packages.name_in("stead-build = \"0.0.0\""))
        };
        let missing = named().unwrap_err();
        assert!(missing.message.ends_with("; `cargo xtask dist` makes it"), "{missing}");
        for name in ["stead-build", "stead-sdk", "stead-sdk-macros"] {
            fs::create_dir_all(dir.path().join(format!("crates/{name}-{VERSION}"))).unwrap();
        }
        assert!(named().unwrap().contains("\n[patch.crates-io]\nstead-build = { path = "));
        fs::write(dir.path().join("Cargo.toml"), "").unwrap();
        assert!(named().unwrap().starts_with("stead-build = { path = "));
    }
}
