//! The programs that the commands need. A missing one is installed, or the error names the command
//! that installs it.

mod debian;
pub mod java;
pub mod kafka;
pub mod nats;

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, bail, ensure};

use crate::steps;

pub const WASM_TARGETS: [&str; 2] = ["wasm32-unknown-unknown", "wasm32-wasip2"];

/// The root of the repository.
pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("xtask has a parent").to_owned()
}

/// Where cargo builds.
pub fn target_dir() -> PathBuf {
    match std::env::var_os("CARGO_TARGET_DIR") {
        Some(dir) => root().join(dir),
        None => root().join("target"),
    }
}

/// Checks that there is a C compiler, and adds the WebAssembly targets to the toolchain.
pub fn ensure_toolchain() -> anyhow::Result<()> {
    steps::short("tools", "", |text| {
        if !runs("cc", "--version") {
            bail!(
                "`cc` was not found; SQLite needs a C compiler. Install one with \
                 `apt-get install build-essential`, `dnf install gcc` or \
                 `xcode-select --install`"
            );
        }
        let version = output(Command::new("rustc").arg("--version"))?;
        for target in WASM_TARGETS {
            ensure_target(target)?;
        }
        *text = format!(
            "{}, {}",
            version.split_whitespace().take(2).collect::<Vec<_>>().join(" "),
            WASM_TARGETS.join(", ")
        );
        Ok(())
    })
}

/// Waits while another command of this checkout installs something: neither rustup nor apt can run twice at once.
pub fn lock_installations() -> anyhow::Result<File> {
    lock("installations")
}

/// Waits until no other thread or command of this checkout holds the lock with this name.
pub fn lock(name: &str) -> anyhow::Result<File> {
    let dir = root().join("target/locks");
    std::fs::create_dir_all(&dir)?;
    let file = File::create(dir.join(name))?;
    file.lock().with_context(|| format!("cannot lock target/locks/{name}"))?;
    Ok(file)
}

pub fn ensure_target(target: &str) -> anyhow::Result<()> {
    let _lock = lock_installations()?;
    let sysroot = output(Command::new("rustc").args(["--print", "sysroot"]))?;
    if Path::new(sysroot.trim()).join("lib/rustlib").join(target).join("lib").exists() {
        return Ok(());
    }
    if !runs("rustup", "--version") {
        bail!(
            "the Rust target {target} is missing, and rustup, which could add it, was not found; \
             install rustup from https://rustup.rs, or the target with your package manager"
        );
    }
    steps::detail(&format!("rustup target add {target}"));
    run(Command::new("rustup").args(["target", "add", target]).current_dir(root()))
}

pub fn ensure_python() -> anyhow::Result<()> {
    if !runs("python3", "--version") {
        bail!(
            "`python3` was not found; the tests use packages from PyPI. Install it with \
             `apt-get install python3 python3-venv`"
        );
    }
    Ok(())
}

/// Checks for node and npm, which run clients of the tests and build functions in TypeScript.
pub fn ensure_node() -> anyhow::Result<()> {
    for (tool, install) in [("node", "apt-get install nodejs npm"), ("npm", "apt-get install npm")]
    {
        if !runs(tool, "--version") {
            bail!(
                "`{tool}` was not found; clients of the tests and functions in TypeScript need it. \
                 Install it with `{install}`"
            );
        }
    }
    let version = output(Command::new("node").arg("--version"))?;
    let major = version.trim().trim_start_matches('v').split('.').next().unwrap_or_default();
    if major.parse::<u32>().is_ok_and(|major| major < 20) {
        bail!("node {} is too old: version 20 or newer is needed", version.trim());
    }
    Ok(())
}

/// Checks for the PostgreSQL server programs, and installs them if apt and root are there.
pub fn ensure_postgres() -> anyhow::Result<()> {
    ensure!(
        find_or_install(
            has_postgres,
            &["postgresql"],
            "for the PostgreSQL servers that tests start"
        )?,
        "PostgreSQL's `initdb` was not found; clusters for tests and demos need a private server. \
         Install it with `apt-get install postgresql`, `dnf install postgresql-server` or \
         `brew install postgresql`"
    );
    Ok(())
}

/// Checks for valgrind, and installs it if apt and root are there.
pub fn ensure_valgrind() -> anyhow::Result<()> {
    let has_valgrind = || runs("valgrind", "--version");
    ensure!(
        find_or_install(has_valgrind, &["valgrind"], "to count the instructions of the host")?,
        "`valgrind` was not found; it counts the instructions of the host. Install it with \
         `apt-get install valgrind` or `dnf install valgrind`"
    );
    Ok(())
}

/// Installs the programs that tests start, if apt and root are there. A test that lacks one says so.
pub fn install_test_programs() {
    const PROGRAMS: [(&str, &str); 7] = [
        ("chromium", "chromium"),
        ("faketime", "faketime"),
        ("ip", "iproute2"),
        ("nft", "nftables"),
        ("nginx", "nginx-light"),
        ("openssl", "openssl"),
        ("pgbouncer", "pgbouncer"),
    ];
    install_missing(&PROGRAMS, "for the tests");
}

/// Installs the Debian package of each program that is missing, if apt and root are there.
pub fn install_missing(programs: &[(&str, &str)], what_for: &str) {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let places: Vec<_> = std::env::split_paths(&path).chain(["/usr/sbin".into()]).collect();
    let is_missing = |program: &str| !places.iter().any(|place| place.join(program).exists());
    let missing = programs.iter().filter(|(program, _)| is_missing(program));
    let packages: Vec<_> = missing.map(|(_, package)| *package).collect();
    if !packages.is_empty()
        && debian::can_install()
        && let Err(error) = debian::install(&packages, what_for)
    {
        steps::detail(&format!("{error:#}"));
    }
}

/// Checks for the compiler of QuickJS, and installs it if apt and root are there.
pub fn ensure_clang() -> anyhow::Result<()> {
    const NOTHING: [&str; 6] = ["--target=wasm32", "-c", "-xc", "/dev/null", "-o", "/dev/null"];
    let compiles = || output(Command::new("clang").args(NOTHING)).is_ok();
    ensure!(
        find_or_install(compiles, &["clang"], "for the engine of the TypeScript SDK")?,
        "the TypeScript SDK needs a clang that compiles to WebAssembly; install one with \
         `apt-get install clang`, `dnf install clang` or `brew install llvm`"
    );
    ensure_target("wasm32-unknown-unknown")
}

/// Checks for what compiles C to WebAssembly, and installs it if apt and root are there.
pub fn ensure_clang_for_wasm() -> anyhow::Result<()> {
    const PACKAGES: [&str; 7] = [
        "make",
        "clang",
        "lld",
        "wasi-libc",
        "libclang-rt-dev-wasm32",
        "protobuf-compiler",
        "libprotobuf-dev",
    ];
    ensure!(
        find_or_install(has_clang_for_wasm, &PACKAGES, "for the cart in C")?,
        "make, protoc, or clang with a C library for WebAssembly was not found; install them with \
         `apt-get install {}`",
        PACKAGES.join(" ")
    );
    Ok(())
}

/// Compiles nothing, but with all that belongs to the compilers.
fn has_clang_for_wasm() -> bool {
    const CLANG: [&str; 8] = [
        "--target=wasm32-wasi",
        "-mexec-model=reactor",
        "-include",
        "stdlib.h",
        "-xc",
        "/dev/null",
        "-o",
        "/dev/null",
    ];
    const PROTOC: [&str; 2] = ["--descriptor_set_out=/dev/null", "google/protobuf/empty.proto"];
    runs("make", "--version")
        && output(Command::new("clang").args(CLANG)).is_ok()
        && output(Command::new("protoc").args(PROTOC)).is_ok()
}

/// Whether a tool is there. If it is missing, installs its Debian packages if apt and root are there.
fn find_or_install(
    is_there: impl Fn() -> bool,
    packages: &[&str],
    what_for: &str,
) -> anyhow::Result<bool> {
    if is_there() {
        return Ok(true);
    }
    if !debian::can_install() {
        return Ok(false);
    }
    debian::install(packages, what_for)?;
    Ok(is_there())
}

/// Looks in Debian's directory too, which is not in PATH.
fn has_postgres() -> bool {
    let versions = std::fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let mut places: Vec<PathBuf> = versions.map(|version| version.path().join("bin")).collect();
    places.extend(std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default()));
    places.iter().any(|place| place.join("initdb").exists())
}

pub fn runs(tool: &str, argument: &str) -> bool {
    Command::new(tool)
        .arg(argument)
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status()
        .is_ok_and(|status| status.success())
}

/// Runs a command; its output goes to the terminal.
pub fn run(command: &mut Command) -> anyhow::Result<()> {
    let status = command.status().with_context(|| format!("cannot start {}", show(command)))?;
    if !status.success() {
        bail!("{} ended with {status}", show(command));
    }
    Ok(())
}

/// Runs a command and returns its standard output. If it fails, the error has its standard error.
pub fn output(command: &mut Command) -> anyhow::Result<String> {
    let done = command.output().with_context(|| format!("cannot start {}", show(command)))?;
    if !done.status.success() {
        bail!(
            "{} ended with {}\n{}",
            show(command),
            done.status,
            String::from_utf8_lossy(&done.stderr).trim_end()
        );
    }
    String::from_utf8(done.stdout).with_context(|| format!("{} did not write UTF-8", show(command)))
}

/// The command as a user would type it.
pub fn show(command: &Command) -> String {
    let program = Path::new(command.get_program()).file_name().unwrap_or_default();
    let arguments = command.get_args().map(|argument| match argument.to_string_lossy() {
        argument if argument.contains([' ', '"', '{']) => format!(" '{argument}'"),
        argument => format!(" {argument}"),
    });
    format!("`{}{}`", program.display(), arguments.collect::<String>())
}
