//! Builds releases from git in `target/releases`, and records them in `tests/releases`.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, ensure};

use crate::languages::go;
use crate::tools::programs;
use crate::{cargo, clients, steps, test, tools};

const RECORDINGS: &str = "tests/releases";
const TYPESCRIPT: &str = "guest-sdk/typescript";
const TYPESCRIPT_CART: &str = "examples/typescript/shopping-cart";
/// The recording gives this guest a static folder.
const SITE: &str = "tests/guests/interop";

/// The models of the SDKs. Releases up to 372af5cd have them among the examples.
const MODELS: [&str; 4] = [
    "tests/guests/tck-model",
    "tests/guests/typescript/tck-model",
    "tests/guests/python/tck-model",
    "tests/guests/go/tck-model",
];

/// The modules of a recording, if the release has them: name, folder and features.
const GUESTS: [(&str, &str, Option<&str>); 16] = [
    ("tck-every-kind", "examples/tck-model", Some("every-kind")),
    ("tck-every-kind", MODELS[0], Some("every-kind")),
    ("checkout", "examples/checkout", None),
    ("votes", "examples/votes", None),
    ("shopping-cart-ts", TYPESCRIPT_CART, None),
    ("endings", "tests/guests/endings", None),
    ("queries", "tests/guests/queries", None),
    ("calendars", "tests/guests/calendars", None),
    ("topics", "tests/guests/topics", None),
    ("http-bridge", "examples/http-bridge", None),
    ("together", "tests/guests/together", None),
    ("interop", SITE, None),
    ("sagas", "tests/guests/sagas", None),
    ("rates", "tests/guests/rates", None),
    ("rooms", "tests/guests/rooms", None),
    ("shopping-cart-go", "examples/go/shopping-cart", None),
];

pub fn record(commit: &str) -> anyhow::Result<()> {
    steps::title(&format!("Recording of the release {commit}"));
    let release = Release::of(commit)?;
    let recording = tools::root().join(RECORDINGS).join(commit);
    ensure!(!recording.exists(), "{RECORDINGS}/{commit} exists, and a recording never changes");
    programs::require(&[&programs::FAKETIME, &programs::POSTGRESQL, &programs::PYTHON])?;
    tools::ensure_toolchain()?;
    tools::nats::install(&tools::nats::CURRENT)?;
    go::install()?;
    let binary = release.binary()?;
    let guests = steps::long("guests", "building its guests", "its guests are built", || {
        release.guests(&binary)
    })?;
    steps::long("record", "recording its stores and names", "the release is recorded", || {
        cargo::build(&mut test::build())?;
        let mut record = Command::new(cargo::host_binary("debug").with_file_name("record"));
        tools::run(record.args([&release.source(), &binary, &guests, &recording]))?;
        let mut examples = git(&["archive", "--format=tar.gz", "--output"]);
        examples.arg(recording.join("examples.tar.gz")).args([commit, "examples"]);
        examples.args(MODELS.iter().filter(|model| release.source().join(model).exists()));
        tools::run(&mut examples)
    })
}

/// The host of the newest recorded release.
pub fn newest_binary() -> anyhow::Result<PathBuf> {
    let mut releases = Vec::new();
    for entry in std::fs::read_dir(tools::root().join(RECORDINGS))? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            releases.push(Release::of(&entry.file_name().to_string_lossy())?);
        }
    }
    let newest = releases.into_iter().max_by_key(|release| release.committed_at);
    newest.with_context(|| format!("{RECORDINGS} has no release"))?.binary()
}

struct Release {
    commit: String,
    committed_at: u64,
    dir: PathBuf,
}

impl Release {
    fn of(commit: &str) -> anyhow::Result<Self> {
        let is_plain = commit.starts_with(|c: char| c.is_ascii_alphanumeric())
            && commit.chars().all(|c| c.is_ascii_alphanumeric() || ".-_".contains(c));
        ensure!(is_plain, "{commit:?} cannot name a folder; give the hash or the tag of a commit");
        let time = tools::output(&mut git(&["log", "-1", "--format=%ct", commit, "--"]))
            .with_context(|| {
                format!("git does not know {commit}; a shallow clone needs `git fetch --unshallow`")
            })?;
        let dir = tools::target_dir().join("releases").join(commit);
        std::fs::create_dir_all(&dir)?;
        // Compilers see paths without links.
        let dir = dir.canonicalize()?;
        Ok(Self { commit: commit.into(), committed_at: time.trim().parse()?, dir })
    }

    fn source(&self) -> PathBuf {
        self.dir.join("source")
    }

    /// Writes the files of the commit, with today's profiles: those of a release may optimise much more.
    fn unpack(&self) -> anyhow::Result<()> {
        if self.source().exists() {
            return Ok(());
        }
        let (archive, partial) = (self.dir.join("source.tar"), self.dir.join("partial"));
        std::fs::create_dir_all(&partial)?;
        tools::run(git(&["archive", "--output"]).arg(&archive).arg(&self.commit))?;
        tools::run(Command::new("tar").arg("-xf").arg(&archive).current_dir(&partial))?;
        let read = |root: &Path| std::fs::read_to_string(root.join("Cargo.toml"));
        let (own, today) = (read(&partial)?, read(&tools::root())?);
        let profiles = |manifest: &str| manifest.find("\n[profile.").unwrap_or(manifest.len());
        let manifest = [&own[..profiles(&own)], &today[profiles(&today)..]].concat();
        std::fs::write(partial.join("Cargo.toml"), manifest)?;
        std::fs::remove_file(archive)?;
        Ok(std::fs::rename(partial, self.source())?)
    }

    /// Builds the host, unless that was done before.
    fn binary(&self) -> anyhow::Result<PathBuf> {
        self.unpack()?;
        let binary = self.dir.join("stead");
        if !binary.exists() {
            let doing = format!("building the host of {}", self.commit);
            steps::long("release", &doing, "the host of the release is built", || {
                cargo::build(&mut self.host_build()?)?;
                Ok(std::fs::rename(self.source().join("target/debug/stead"), &binary)?)
            })?;
        }
        Ok(binary)
    }

    /// Shares the compiled dependencies with the tests. Only the binary goes to the release's own target directory.
    fn host_build(&self) -> anyhow::Result<Command> {
        let mut build = cargo::cargo(&["build", "--locked", "--bin=stead"]);
        // The selection of `cargo xtask test`, with which dependencies get the same features.
        build.args(["--package=stead", "--package=stead-build", "--examples"]);
        if self.source().join("guest-sdk/document").exists() {
            build.arg("--package=stead-document");
        }
        // Cargo would confuse the crates of two workspaces that have the same version, unless their wrappers differ.
        let wrapper = self.dir.join("rustc-wrapper");
        std::fs::write(&wrapper, "#!/bin/sh\nexec \"$@\"\n")?;
        std::fs::set_permissions(&wrapper, Permissions::from_mode(0o755))?;
        build.env("RUSTC_WORKSPACE_WRAPPER", wrapper).env("CARGO_INCREMENTAL", "0");
        build.env("CARGO_BUILD_BUILD_DIR", tools::target_dir());
        build.env("CARGO_TARGET_DIR", self.source().join("target"));
        build.env_remove("STEAD_TYPESCRIPT_PACKAGE").current_dir(self.source());
        Ok(build)
    }

    /// Builds the guests with the release's own `stead build` and SDKs, and returns their folder.
    fn guests(&self, binary: &Path) -> anyhow::Result<PathBuf> {
        let dir = self.dir.join("guests");
        std::fs::create_dir_all(&dir)?;
        if self.source().join(TYPESCRIPT).exists() {
            self.install_typescript()?;
        }
        if self.source().join(SITE).exists() {
            self.add_static_folder()?;
        }
        for (name, folder, features) in GUESTS {
            let module = dir.join(format!("{name}.wasm"));
            if self.source().join(folder).exists() {
                let mut build = Command::new(binary);
                build.args(["build", folder, "--out"]).arg(&module);
                build.args(features.iter().flat_map(|features| ["--features", features]));
                go::prepare(&mut build);
                tools::output(self.without_paths(build.current_dir(self.source()))?)?;
                mask_registries(&module)?;
            }
        }
        Ok(dir)
    }

    fn add_static_folder(&self) -> anyhow::Result<()> {
        let site = self.source().join(SITE);
        let section =
            "[static]\nfolder = 'public'\nfallback = '/index.html'\nimmutable = ['assets']\n";
        std::fs::create_dir_all(site.join("public/assets"))?;
        std::fs::write(site.join("stead.project.toml"), section)?;
        std::fs::write(site.join("public/index.html"), "home")?;
        // Long enough to be stored compressed too.
        Ok(std::fs::write(site.join("public/assets/app.js"), "start();".repeat(500))?)
    }

    fn install_typescript(&self) -> anyhow::Result<()> {
        programs::require(&[&programs::CLANG, &programs::NODE])?;
        let sdk = self.source().join(TYPESCRIPT);
        if !sdk.join("node_modules").exists() {
            clients::npm_install(&sdk)?;
        }
        // The last thing that the build writes.
        if !sdk.join("dist/libraries").read_dir().is_ok_and(|mut files| files.next().is_some()) {
            let mut build = Command::new("npm");
            tools::output(self.without_paths(build.args(["run", "build"]).current_dir(&sdk))?)?;
        }
        let link = self.source().join(TYPESCRIPT_CART).join("node_modules/@stead/sdk");
        if !link.exists() {
            std::fs::create_dir_all(link.with_file_name(""))?;
            std::os::unix::fs::symlink(&sdk, link)?;
        }
        Ok(())
    }

    /// Has the compilers write neutral names in place of the folders of this machine.
    fn without_paths<'a>(&self, command: &'a mut Command) -> anyhow::Result<&'a mut Command> {
        let cargo_home = std::env::var_os("CARGO_HOME").map(PathBuf::from);
        let cargo_home = cargo_home.or_else(|| Some(std::env::home_dir()?.join(".cargo")));
        let registries = cargo_home.context("CARGO_HOME is not set")?.join("registry/src");
        let mut sysroot = Command::new("rustc");
        let sysroot =
            tools::output(sysroot.args(["--print", "sysroot"]).current_dir(self.source()))?;
        let mut folders = vec![(self.source(), "/stead"), (sysroot.trim().into(), "/rust")];
        for registry in std::fs::read_dir(registries)? {
            folders.push((registry?.path(), "/crates"));
        }
        let flags = |flag: &str| {
            let each = folders.iter().map(|(from, to)| format!("{flag}={}={to}", from.display()));
            each.collect::<Vec<_>>().join(" ")
        };
        // Cargo adds this variable to the flags of a configuration file. RUSTFLAGS would replace them.
        command.env("CARGO_TARGET_WASM32_UNKNOWN_UNKNOWN_RUSTFLAGS", flags("--remap-path-prefix"));
        command.env("TARGET_CFLAGS", flags("-ffile-prefix-map"));
        Ok(command.env_remove("RUSTFLAGS").env_remove("CARGO_TARGET_DIR"))
    }
}

/// The TypeScript SDK shortens paths in its own way, which leaves the registry's host in them. The mask keeps every
/// length, so the module stays valid.
fn mask_registries(module: &Path) -> anyhow::Result<()> {
    const REGISTRIES: &[u8] = b"registry/src/";
    let mut bytes = std::fs::read(module)?;
    for at in 0..bytes.len() {
        if bytes[at..].starts_with(REGISTRIES) {
            let is_name = |byte: &&u8| byte.is_ascii_alphanumeric() || b".-_".contains(byte);
            let host = bytes[at + REGISTRIES.len()..].iter().take_while(is_name).count();
            bytes[at..at + REGISTRIES.len() + host].fill(b'_');
        }
    }
    Ok(std::fs::write(module, bytes)?)
}

fn git(arguments: &[&str]) -> Command {
    let mut git = Command::new("git");
    git.args(arguments).current_dir(tools::root());
    git
}
