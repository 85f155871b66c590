//! Builds the examples and the test guests into `target/guests/<name>.wasm`, with `stead build`, as
//! users do.

use std::fs;
use std::path::{Component, Path, PathBuf};

use anyhow::{Context, ensure};

use crate::languages::{LANGUAGES, Language, python, without_sdk};
use crate::sources::{self, is_below};
use crate::tools::programs::Program;
use crate::tools::{GUEST_TARGET, WASI_TARGET};
use crate::{cargo, steps, tools};

pub const CART: &str = "shopping-cart";
/// The carts that benchmarks compare.
pub const CARTS: &[&str] = &[CART, "many-carts", "shopping-cart-ts", "shopping-cart-py"];
/// The guests of most other benchmarks.
pub const FOR_LOADS: &[&str] =
    &[CART, "tck-model", "tck-every-kind", "checkout", "sessions", "cart-totals", "hot-items"];

/// The folders with guests. Those in another language than Rust are in a folder with the language's name.
pub const PARENTS: [&str; 2] = ["examples", "tests/guests"];

/// Tests count the instructions of these or need their vector loops, so they are always built as users build them.
const ALWAYS_OPTIMISED: [&str; 3] = [CART, "tck-every-kind", "ticket-router"];
/// With other settings than those of `stead build`, cargo would compile all build dependencies again.
const RELEASE_PROFILE: [(&str, &str); 5] = [
    ("CARGO_BUILD_RUSTFLAGS", "-Ctarget-feature=+simd128"),
    ("CARGO_PROFILE_RELEASE_LTO", "fat"),
    ("CARGO_PROFILE_RELEASE_PANIC", "abort"),
    ("CARGO_PROFILE_RELEASE_STRIP", "debuginfo"),
    ("CARGO_PROFILE_RELEASE_CODEGEN_UNITS", "1"),
];
/// Saves a third of a guest's build. Another setting of LTO would have cargo compile all build dependencies again.
const QUICK_PROFILE: [(&str, &str); 1] = [("CARGO_PROFILE_RELEASE_OPT_LEVEL", "1")];

/// The guest `misbehaving-NAME` is a copy of this one, with NAME in its selector.
const MISBEHAVING: &str = "misbehaving";
const SELECTOR: &str = "variant:................................";

/// Every guest is built again if one of these changes.
const BUILD_SOURCE: &[&str] = &[
    "Cargo.",
    "rust-toolchain.toml",
    "wit/",
    "proto/cloudstate/",
    "proto/google/",
    "proto/stead/",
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
];

pub struct Guest {
    pub name: String,
    /// From the root, with a slash at its end.
    folder: String,
    recipe: Recipe,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Purpose {
    Tests,
    Benchmarks,
}

enum Recipe {
    Rust {
        feature: Option<String>,
    },
    /// With cargo alone: the target wasm32-wasip2 produces a component.
    Wasi,
    Script(&'static Language),
    Make,
    /// Of the guest `misbehaving`.
    Variant(String),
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
    let build =
        |guests: &[Guest]| guests.iter().try_for_each(|guest| guest.build(&stead, Purpose::Tests));
    steps::both(|| build(&rust), || build(&others))
}

/// Builds guests for benchmarks.
pub fn build(stead: &Path, names: &[&str]) -> anyhow::Result<()> {
    names.iter().try_for_each(|name| named(name)?.build(stead, Purpose::Benchmarks))
}

pub fn named(name: &str) -> anyhow::Result<Guest> {
    if let Some(variant) = name.strip_prefix(MISBEHAVING).and_then(|rest| rest.strip_prefix('-')) {
        let recipe = Recipe::Variant(variant.into());
        return Ok(Guest { name: name.into(), recipe, ..named(MISBEHAVING)? });
    }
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

    pub fn programs(&self) -> &'static [&'static Program] {
        match self.recipe {
            Recipe::Rust { .. } | Recipe::Wasi | Recipe::Variant(_) => &[],
            Recipe::Script(language) => language.programs,
            Recipe::Make => &without_sdk::PROGRAMS,
        }
    }

    /// Does nothing if its source is unchanged.
    pub fn build(&self, stead: &Path, purpose: Purpose) -> anyhow::Result<()> {
        let is_quick = purpose == Purpose::Tests
            && self.is_rust()
            && !ALWAYS_OPTIMISED.contains(&self.name.as_str());
        let profile: &[_] = if is_quick { &QUICK_PROFILE } else { &[] };
        let folders = self.folders_read();
        let is_input = |file: &str| self.reads(file, &folders);
        let build = || self.build_anew(stead, purpose, profile);
        sources::build_if_changed(&self.name, &self.path(), profile, is_input, build)
    }

    fn build_anew(
        &self,
        stead: &Path,
        purpose: Purpose,
        profile: &[(&str, &str)],
    ) -> anyhow::Result<()> {
        fs::create_dir_all(dir())?;
        let mut command = cargo::plugin(stead);
        command.args(["build", &self.folder, "--out"]).arg(self.path());
        // The check leaves the machine code in the cache. Otherwise several tests would compile it at once.
        command.env("STEAD_CACHE", compiled_dir());
        match &self.recipe {
            Recipe::Rust { feature } => {
                let manifest = sources::text(&format!("{}Cargo.toml", self.folder));
                let is_for_wasi = manifest.contains(WASI_TARGET);
                tools::ensure_target(if is_for_wasi { WASI_TARGET } else { GUEST_TARGET })?;
                command.args(feature.iter().flat_map(|feature| ["--features", feature]));
                command.envs(profile.iter().copied());
                // Cargo writes every feature of a package to the same file.
                let _lock = tools::lock("rust-guests")?;
                self.make(|| tools::output(&mut command))
            }
            Recipe::Wasi => self.make(|| self.build_for_wasi()),
            Recipe::Script(language) => {
                (language.install)(&self.folder)?;
                (language.prepare)(&mut command);
                self.make(|| tools::output(&mut command))
            }
            Recipe::Make => {
                let mut make = without_sdk::make(&self.folder, &self.path())?;
                self.make(|| tools::output(&mut make))
            }
            Recipe::Variant(variant) => {
                let original = named(MISBEHAVING)?;
                original.build(stead, purpose)?;
                let mut module = fs::read(original.path())?;
                select(variant, &mut module)?;
                Ok(fs::write(self.path(), module)?)
            }
        }
    }

    /// Its own folder, and those of other guests that its build names, mostly for their .proto files.
    fn folders_read(&self) -> Vec<String> {
        let own = Path::new(&self.folder);
        let mut paths = Vec::from_iter(fs::read_link(tools::root().join(own).join("proto")));
        // A guest with .proto files of its own links only this folder.
        if let Ok(link) = fs::read_link(tools::root().join(own).join("proto/stead")) {
            paths.push(Path::new("proto").join(link));
        }
        for script in ["build.rs", "Makefile"] {
            let text = sources::text(&format!("{}{script}", self.folder));
            let words = text.split(['"', ' ', '\n']);
            paths.extend(words.filter(|word| word.starts_with("../")).map(PathBuf::from));
        }
        let others = paths.iter().map(|path| normalized(&own.join(path)));
        let others = others.filter(|folder| is_below(folder, &PARENTS));
        others.chain([self.folder.clone()]).collect()
    }

    fn reads(&self, file: &str, folders: &[String]) -> bool {
        let is_of_language = match self.recipe {
            Recipe::Rust { .. } | Recipe::Wasi | Recipe::Variant(_) => is_below(file, RUST_SOURCE),
            Recipe::Script(language) => language.is_sdk_source(file),
            Recipe::Make => file == without_sdk::TOOLS,
        };
        let is_in = |folder: &String| {
            file.strip_prefix(folder).is_some_and(|path| !path.starts_with("tests/"))
        };
        folders.iter().any(is_in) || is_of_language || is_below(file, BUILD_SOURCE)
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

    /// Compiles a guest in Rust as `stead build` will, without a host, so that little is left for that command.
    pub fn compile_ahead(&self) -> anyhow::Result<()> {
        let mut command = cargo::cargo(&["rustc", "--lib", "--crate-type=cdylib", "--release"]);
        command.args(["--target", GUEST_TARGET, "--package", &self.name]).envs(RELEASE_PROFILE);
        command.args(["--", "-C", "link-arg=-zstack-size=65536"]);
        tools::output(cargo::at_low_priority(&mut command)).map(drop)
    }

    fn build_for_wasi(&self) -> anyhow::Result<u64> {
        tools::ensure_target(WASI_TARGET)?;
        let mut command = cargo::cargo(&["build", "--release", "--lib", "--target", WASI_TARGET]);
        command.envs(RELEASE_PROFILE);
        tools::output(command.args(["--package", CART]))?;
        let built = tools::target_dir().join(WASI_TARGET).join("release/shopping_cart.wasm");
        fs::copy(&built, self.path()).with_context(|| format!("cargo built no {}", built.display()))
    }
}

/// A folder without `..`, and with a slash at its end.
fn normalized(folder: &Path) -> String {
    let mut path = PathBuf::new();
    for step in folder.components() {
        if step == Component::ParentDir {
            path.pop();
        } else {
            path.push(step);
        }
    }
    format!("{}/", path.display())
}

/// Writes the name of a variant over the dots of the selector.
fn select(variant: &str, module: &mut [u8]) -> anyhow::Result<()> {
    let dots = SELECTOR.matches('.').count();
    ensure!(variant.len() <= dots, "the name of the variant {variant} is too long");
    let found = module.windows(SELECTOR.len()).position(|bytes| bytes == SELECTOR.as_bytes());
    let start = found.context("the guest has no selector")? + SELECTOR.len() - dots;
    module[start..start + variant.len()].copy_from_slice(variant.as_bytes());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reads(guest: &str, file: &str) -> bool {
        let guest = named(guest).unwrap();
        guest.reads(file, &guest.folders_read())
    }

    #[test]
    fn a_proto_file_makes_only_the_guests_stale_that_read_it() {
        let of_cart = "examples/shopping-cart/proto/shoppingcart/shoppingcart.proto";
        for guest in [CART, "hot-items", "many-carts", "shopping-cart-ts", "shopping-cart-c"] {
            assert!(reads(guest, of_cart), "{guest}");
            assert!(reads(guest, "proto/stead/options.proto"), "{guest}");
            assert!(!reads(guest, "tests/guests/chat/proto/chat/chat.proto"), "{guest}");
        }
        assert!(!reads("chat", of_cart));
    }
}
