//! Builds the examples and the test guests into `target/guests/<name>.wasm`, with `stead build`, as
//! users do.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context;

use crate::languages::{LANGUAGES, Language, python, without_sdk};
use crate::sources::{self, is_below};
use crate::{cargo, steps, tools};

pub const CART: &str = "shopping-cart";
/// The carts that benchmarks compare.
pub const CARTS: &[&str] = &[CART, "many-carts", "shopping-cart-ts", "shopping-cart-py"];
/// The guests of most other benchmarks.
pub const FOR_LOADS: &[&str] = &[
    CART,
    "tck-model",
    "tck-every-kind",
    "chat",
    "checkout",
    "sessions",
    "votes",
    "cart-totals",
    "hot-items",
    "endings",
    "replicated-model",
    "misbehaving",
    "misbehaving-neighbour",
];

/// The folders with guests. Those in another language than Rust are in a folder with the language's name.
pub const PARENTS: [&str; 2] = ["examples", "tests/guests"];

/// The variants that a host is meant to refuse begin like this.
const REFUSED: &str = "misbehaving-";

/// Every guest is built again if one of these changes.
const BUILD_SOURCE: &[&str] = &[
    "Cargo.",
    "rust-toolchain.toml",
    "wit/",
    "guest-sdk/build/",
    "host/cli/src/build",
    "host/cli/src/project",
    "host/wasm/src/comments.rs",
];
const RUST_SOURCE: &[&str] = &[
    "guest-sdk/Cargo.toml",
    "guest-sdk/build.rs",
    "guest-sdk/src/",
    "guest-sdk/macros/",
    "guest-sdk/document/",
    // `many-carts` includes it.
    "examples/shopping-cart/src/lib.rs",
];

pub struct Guest {
    pub name: String,
    /// From the root, with a slash at its end.
    folder: String,
    recipe: Recipe,
}

enum Recipe {
    Rust {
        feature: Option<String>,
    },
    /// With cargo alone: the target wasm32-wasip2 produces a component.
    Wasi,
    Script(&'static Language),
    Make,
}

pub fn dir() -> PathBuf {
    tools::target_dir().join("guests")
}

/// Where the hosts of tests keep their compiled modules.
pub fn compiled_dir() -> PathBuf {
    tools::target_dir().join("test-compiled")
}

pub fn run() -> anyhow::Result<()> {
    steps::title("Guests of Stead");
    tools::ensure_toolchain()?;
    let stead = steps::long("host", "building the host", "the host is built", cargo::build_host)?;
    let (rust, others): (Vec<_>, Vec<_>) = all()?.into_iter().partition(Guest::is_rust);
    let build = |guests: &[Guest]| guests.iter().try_for_each(|guest| guest.build(&stead));
    steps::both(|| build(&rust), || build(&others))
}

pub fn build(stead: &Path, names: &[&str]) -> anyhow::Result<()> {
    names.iter().try_for_each(|name| named(name)?.build(stead))
}

pub fn named(name: &str) -> anyhow::Result<Guest> {
    let found = all()?.into_iter().find(|guest| guest.name == name);
    found.with_context(|| format!("neither examples/ nor tests/guests/ has a guest {name}"))
}

/// Each package is a guest, and so is each of its features.
pub fn all() -> anyhow::Result<Vec<Guest>> {
    let mut all = Vec::new();
    let mut add =
        |name, folder: &str, recipe| all.push(Guest { name, folder: folder.into(), recipe });
    for (name, folder) in projects("", "Cargo.toml")? {
        add(name.clone(), &folder, Recipe::Rust { feature: None });
        for feature in features(&folder) {
            let name = format!("{}-{feature}", name.trim_end_matches("-model"));
            add(name, &folder, Recipe::Rust { feature: Some(feature) });
        }
    }
    add(format!("{CART}-wasip2"), &format!("examples/{CART}/"), Recipe::Wasi);
    for language in LANGUAGES {
        for (name, folder) in projects(language.folder, "proto")? {
            if folder != python::EXAMPLE_WITH_PACKAGES {
                add(format!("{name}-{}", language.ending), &folder, Recipe::Script(language));
            }
        }
    }
    for language in without_sdk::LANGUAGES {
        add(format!("{CART}-{language}"), &format!("examples/{language}/{CART}/"), Recipe::Make);
    }
    Ok(all)
}

/// The names and folders of the projects in a language's folders: those that have this file.
pub fn projects(language: &str, file: &str) -> anyhow::Result<Vec<(String, String)>> {
    let mut projects = Vec::new();
    for parent in PARENTS {
        let parent = Path::new(parent).join(language);
        for entry in fs::read_dir(tools::root().join(&parent))? {
            let entry = entry?;
            if entry.path().join(file).exists() {
                let name = entry.file_name().to_string_lossy().into_owned();
                let folder = format!("{}/", parent.join(&name).display());
                projects.push((name, folder));
            }
        }
    }
    projects.sort();
    Ok(projects)
}

/// A file of an example or a test guest in another language than Rust.
pub struct ProjectFile<'a> {
    pub language: &'a str,
    pub project: &'a str,
    /// The project's folder, from the root.
    pub folder: &'a str,
    /// The file's path in that folder.
    pub path: &'a str,
}

impl<'a> ProjectFile<'a> {
    pub fn of(file: &'a str) -> Option<Self> {
        let below = PARENTS.iter().find_map(|parent| file.strip_prefix(parent))?;
        let (language, below) = below.strip_prefix('/')?.split_once('/')?;
        let (project, path) = below.split_once('/')?;
        let folder = file.strip_suffix(path)?.trim_end_matches('/');
        Some(Self { language, project, folder, path })
    }
}

fn features(folder: &str) -> Vec<String> {
    let manifest = sources::text(&format!("{folder}Cargo.toml"));
    let table = manifest.lines().skip_while(|line| *line != "[features]").skip(1);
    let entries =
        table.take_while(|line| !line.starts_with('[')).filter_map(|line| line.split_once(" = ["));
    entries.map(|(name, _)| name.to_owned()).filter(|name| name != "default").collect()
}

impl Guest {
    pub fn path(&self) -> PathBuf {
        dir().join(format!("{}.wasm", self.name))
    }

    /// Cargo builds only one of these at a time.
    pub fn is_rust(&self) -> bool {
        matches!(self.recipe, Recipe::Rust { .. } | Recipe::Wasi)
    }

    /// Does nothing if its source is unchanged.
    pub fn build(&self, stead: &Path) -> anyhow::Result<()> {
        let build = || self.build_anew(stead);
        sources::build_if_changed(&self.name, &self.path(), |file| self.reads(file), build)
    }

    fn build_anew(&self, stead: &Path) -> anyhow::Result<()> {
        fs::create_dir_all(dir())?;
        let mut command = cargo::plugin(stead);
        command.args(["build", &self.folder, "--out"]).arg(self.path());
        match self.name.starts_with(REFUSED) {
            true => command.arg("--no-check"),
            // The check leaves the machine code in the cache. Otherwise several tests would compile it at once.
            false => command.env("STEAD_CACHE", compiled_dir()),
        };
        match &self.recipe {
            Recipe::Rust { feature } => {
                command.args(feature.iter().flat_map(|feature| ["--features", feature]));
                // Cargo writes every feature of a package to the same file.
                let _lock = tools::lock("rust-guests")?;
                self.make(|| tools::output(&mut command))
            }
            Recipe::Wasi => self.make(|| self.build_for_wasi()),
            Recipe::Script(language) => {
                (language.install)()?;
                (language.prepare)(&mut command);
                self.make(|| tools::output(&mut command))
            }
            Recipe::Make => match without_sdk::make(&self.folder, &self.path())? {
                Some(mut make) => self.make(|| tools::output(&mut make)),
                // Tests skip a guest that is missing, but would use a stale one.
                None if self.path().exists() => Ok(fs::remove_file(self.path())?),
                None => Ok(()),
            },
        }
    }

    fn reads(&self, file: &str) -> bool {
        let is_of_language = match self.recipe {
            Recipe::Rust { .. } | Recipe::Wasi => is_below(file, RUST_SOURCE),
            Recipe::Script(language) => language.is_sdk_source(file),
            Recipe::Make => file == without_sdk::TOOLS,
        };
        let is_own = file.strip_prefix(&self.folder).is_some_and(|it| !it.starts_with("tests/"));
        is_own || is_of_language || is_below(file, BUILD_SOURCE) || file.ends_with(".proto")
    }

    /// Runs a build, and shows the size of what it made.
    fn make<T>(&self, build: impl FnOnce() -> anyhow::Result<T>) -> anyhow::Result<()> {
        steps::short("guest", &self.name, |text| {
            build()?;
            let made =
                fs::metadata(self.path()).with_context(|| format!("{text} was not written"))?;
            *text = format!("target/guests/{text}.wasm, {} KiB", made.len().div_ceil(1024));
            Ok(())
        })
    }

    fn build_for_wasi(&self) -> anyhow::Result<u64> {
        const TARGET: &str = "wasm32-wasip2";
        let mut command = cargo::cargo(&["build", "--release", "--lib", "--target", TARGET]);
        // With other settings than those of `stead build`, cargo would compile all build dependencies again.
        for (name, value) in [("PANIC", "abort"), ("STRIP", "debuginfo"), ("CODEGEN_UNITS", "1")] {
            command.env(format!("CARGO_PROFILE_RELEASE_{name}"), value);
        }
        tools::output(command.args(["--package", CART]))?;
        let built = tools::target_dir().join(TARGET).join("release/shopping_cart.wasm");
        fs::copy(&built, self.path()).with_context(|| format!("cargo built no {}", built.display()))
    }
}
