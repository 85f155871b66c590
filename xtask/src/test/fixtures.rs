//! The fixtures of tests: the host, programs, guests, clients and packages. Each is prepared once in a run, when it is
//! first asked for. A test asks with `xtask prepare NAME`, through the crate `stead-test-fixtures`.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Context, ensure};

use super::skips;
use crate::guests::{self, Purpose};
use crate::languages::{TYPESCRIPT, go, python, typescript};
use crate::tools::programs::{self, Program};
use crate::{cargo, clients, dist, embedder, releases, steps, tools};

pub const HOST: &str = "host";
/// Among the needs of a suite: the guests in Rust that the default suites use.
pub const RUST_GUESTS: &str = "rust-guests";
/// Among the needs of a suite: a host that carries the built TypeScript SDK, for `stead new`.
pub const HOST_WITH_SDK: &str = "host-with-sdk";
/// No default suite uses these. They are built if a suite names them, or when a test asks.
const RARE_GUESTS: [&str; 17] = [
    "calendars",
    "cart-totals",
    "crossing",
    "jobs",
    "lots",
    "lots-without-view",
    "many-carts",
    "matrices",
    "readings",
    "sessions",
    "shared-document",
    "shopping-cart-wasip2",
    "ticket-router",
    "tck-workflow",
    "tenants",
    "together",
    "topics",
];

/// The folder of a run, with its programs and a file for each fixture: empty, or with the error.
pub struct Fixtures {
    pub dir: PathBuf,
    is_owner: bool,
}

/// Prepares a fixture for a test. Under plain `cargo test` there is no run, so this is a run of its own.
pub fn prepare_for_test(name: &str) -> anyhow::Result<()> {
    let fixtures = match stead_test_fixtures::run_dir() {
        Some(dir) => {
            skips::resume();
            Fixtures { dir, is_owner: false }
        }
        None => Fixtures::begin()?,
    };
    fixtures.prepare(name)
}

/// The programs that a fixture is, or is made with.
pub fn programs_of(name: &str) -> anyhow::Result<Vec<&'static Program>> {
    if let Some(program) = programs::named(name) {
        return Ok(vec![program]);
    }
    Ok(match name {
        RUST_GUESTS | "release" => Vec::new(),
        // Without a package of the server, Go builds it, and Go comes from PyPI.
        "nats" | "nats-oldest" => vec![&programs::PYTHON_VENV],
        embedder::NAME => vec![&programs::PYTHON_VENV],
        "go" | "staticcheck" => vec![&programs::PYTHON_VENV],
        "clients" => vec![&programs::NODE, &programs::PYTHON_VENV],
        "kafka" | "kafka-oldest" => vec![&programs::JAVA, &programs::MAVEN],
        "packages" | "python" | "python-packages" => vec![&programs::PYTHON_VENV],
        HOST_WITH_SDK | "typescript" => TYPESCRIPT.programs.to_vec(),
        "typescript-frameworks" => vec![&programs::NODE],
        "typescript-packages" => vec![&programs::NODE, &programs::ADDON_TOOLS],
        guest => guests::named(guest)?.programs().to_vec(),
    })
}

impl Fixtures {
    pub fn begin() -> anyhow::Result<Self> {
        // Under plain `cargo test`, the runner's own tests begin several runs in one process.
        static RUNS: AtomicUsize = AtomicUsize::new(0);
        let run = RUNS.fetch_add(1, Ordering::Relaxed);
        let dir = tools::target_dir().join(format!("test-runs/{}-{run}", std::process::id()));
        let _ = fs::remove_dir_all(&dir);
        fs::create_dir_all(dir.join("prepared"))?;
        let fixtures = Self { dir, is_owner: true };
        fixtures.keep(&std::env::current_exe()?)?;
        Ok(fixtures)
    }

    /// Links a program into the run, so that a build beside the run does not replace it.
    pub fn keep(&self, program: &Path) -> anyhow::Result<PathBuf> {
        let kept = self.dir.join(program.file_name().unwrap_or_default());
        // A copy would write through an earlier link.
        let _ = fs::remove_file(&kept);
        let linked = fs::hard_link(program, &kept).or_else(|_| fs::copy(program, &kept).map(drop));
        linked.with_context(|| format!("cannot copy {}", program.display()))?;
        Ok(kept)
    }

    pub fn stead(&self) -> PathBuf {
        self.dir.join("stead")
    }

    /// Links the host again, with the TypeScript SDK in it. Call it before any test runs.
    pub fn put_sdk_into_host(&self) -> anyhow::Result<()> {
        self.prepare("typescript")?;
        dist::prepare()?;
        self.keep(&cargo::build_host()?).map(drop)
    }

    /// A failure is reported by the tests that need the fixture, and the others still run.
    pub fn prepare_ahead(&self, needs: &[&str]) -> anyhow::Result<()> {
        let guests = guests::all()?;
        let rust = guests.iter().filter(|it| it.is_rust()).map(|guest| guest.name.as_str());
        let is_needed = |name: &&str| {
            needs.contains(name) || needs.contains(&RUST_GUESTS) && !RARE_GUESTS.contains(name)
        };
        let rust: Vec<_> = rust.filter(is_needed).collect();
        // The packages contain the host with the SDK, which is linked after the tests are built.
        let not_ahead = [RUST_GUESTS, HOST_WITH_SDK, "packages"];
        let is_other = |name: &&str| !not_ahead.contains(name) && !rust.contains(name);
        let others: Vec<_> = needs.iter().copied().filter(is_other).collect();
        let prepare = |names: &[&str]| {
            names.iter().for_each(|name| drop(self.prepare(name)));
            Ok(())
        };
        steps::both(|| prepare(&rust), || prepare(&others))
    }

    pub fn prepare(&self, name: &str) -> anyhow::Result<()> {
        let _lock = tools::lock(&format!("fixture-{name}"))?;
        let file = self.dir.join("prepared").join(name);
        if !file.exists() {
            let error = self.make(name).err().map(|error| format!("{error:#}"));
            let partial = file.with_extension("partial");
            fs::write(&partial, error.unwrap_or_default())?;
            fs::rename(partial, &file)?;
        }
        let error = fs::read_to_string(file)?;
        ensure!(error.is_empty(), "{name} could not be prepared: {error}");
        Ok(())
    }

    fn make(&self, name: &str) -> anyhow::Result<()> {
        if let Some(program) = programs::named(name) {
            return programs::require(&[program]);
        }
        match name {
            HOST => self.keep(&cargo::build_host()?).map(drop),
            "clients" => clients::install(),
            embedder::NAME => {
                self.prepare(HOST)?;
                embedder::build(&self.stead())
            }
            "go" => go::install(),
            "staticcheck" => go::install_staticcheck(),
            "kafka" => tools::kafka::install(tools::kafka::CURRENT),
            "kafka-oldest" => tools::kafka::install(tools::kafka::OLDEST),
            "nats" => tools::nats::install(&tools::nats::CURRENT),
            "nats-oldest" => tools::nats::install(&tools::nats::OLDEST),
            "packages" => self.pack(),
            "python" => python::install(),
            "python-packages" => python::install_packages(),
            "release" => link_newest_release(),
            "typescript" => typescript::install(),
            "typescript-frameworks" => typescript::install_frameworks(),
            "typescript-packages" => typescript::install_tested_packages(),
            guest => {
                let guest = guests::named(guest)?;
                self.prepare(HOST)?;
                guest.build(&self.stead(), Purpose::Tests)
            }
        }
    }

    fn pack(&self) -> anyhow::Result<()> {
        // A run has done so, if it has selected a suite that needs the packages.
        if self.is_owner && !self.stead().exists() {
            self.put_sdk_into_host()?;
        }
        dist::build(&self.stead())
    }
}

fn link_newest_release() -> anyhow::Result<()> {
    let binary = releases::newest_binary()?;
    let link = tools::target_dir().join("releases/newest");
    let _ = fs::remove_file(&link);
    Ok(std::os::unix::fs::symlink(binary, link)?)
}

impl Drop for Fixtures {
    fn drop(&mut self) {
        if self.is_owner {
            let _ = fs::remove_dir_all(&self.dir);
        }
    }
}
