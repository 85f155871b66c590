//! The programs that commands and tests need. As root on Debian, a missing one is installed. Otherwise one error names
//! all that are missing, and the command that installs them.

use std::fmt;
use std::process::Command;

use stead_test_fixtures::{MISSING, find, find_faketime};

use crate::tools::{debian, output, runs};

const NODE_MAJOR_MIN: u32 = 20;
const JAVA_MAJOR_MIN: u32 = 17;

pub struct Program {
    /// A test asks for the fixture with this name.
    pub name: &'static str,
    /// Its packages in Debian 12. Empty if that has none that is new enough.
    packages: &'static [&'static str],
    /// How to get it without these packages, if the name does not say it.
    elsewhere: &'static str,
    /// For a program that is not simply a file of its name in PATH.
    probe: Option<fn() -> bool>,
}

const fn in_path(name: &'static str, packages: &'static [&'static str]) -> Program {
    Program { name, packages, elsewhere: "", probe: None }
}

pub const CHROMIUM: Program = in_path("chromium", &["chromium"]);
pub const CLANG_TIDY: Program = in_path("clang-tidy", &["clang-tidy"]);
pub const CURL: Program = in_path("curl", &["curl"]);
pub const DEBOOTSTRAP: Program = in_path("debootstrap", &["debootstrap"]);
pub const GIT: Program = in_path("git", &["git"]);
pub const IP: Program = in_path("ip", &["iproute2"]);
pub const MAVEN: Program = in_path("mvn", &["maven"]);
pub const NFT: Program = in_path("nft", &["nftables"]);
pub const NGINX: Program = in_path("nginx", &["nginx-light"]);
pub const OPENSSL: Program = in_path("openssl", &["openssl"]);
pub const PGBOUNCER: Program = in_path("pgbouncer", &["pgbouncer"]);
pub const PROMTOOL: Program = in_path("promtool", &["prometheus"]);
pub const PYTHON: Program = in_path("python3", &["python3"]);
pub const SYSTEMD: Program = in_path("systemd-analyze", &["systemd"]);
pub const VALGRIND: Program = in_path("valgrind", &["valgrind"]);

pub const FAKETIME: Program = Program {
    name: "faketime",
    packages: &["libfaketime"],
    elsewhere: "`dnf install libfaketime`",
    probe: Some(|| find_faketime().is_some()),
};

pub const POSTGRESQL: Program = Program {
    name: "postgresql",
    packages: &["postgresql"],
    elsewhere: "`dnf install postgresql-server` or `brew install postgresql`",
    probe: Some(|| stead_test_postgres::find_programs().is_some()),
};

/// Python with virtual environments, for packages from PyPI.
pub const PYTHON_VENV: Program = Program {
    name: "python3-venv",
    packages: &["python3", "python3-venv"],
    elsewhere: "Python 3.11 or newer, with pip",
    probe: Some(|| succeeds("python3", &["-c", "import ensurepip"])),
};

pub const NODE: Program = Program {
    name: "node",
    packages: &[],
    elsewhere: "Node.js 20 or newer with npm, from https://nodejs.org; Debian 12's is too old",
    probe: Some(has_node),
};

/// npm compiles the addon of `argon2` where its prebuilt one does not run, as in Node.js 20.
pub const ADDON_TOOLS: Program = Program {
    name: "addon-tools",
    packages: &["g++", "make", "python3"],
    elsewhere: "a C++ compiler, make and Python",
    probe: Some(|| ["c++", "make", "python3"].into_iter().all(|tool| find(tool).is_some())),
};

/// Compiles QuickJS for the TypeScript SDK.
pub const CLANG: Program = Program {
    name: "clang",
    packages: &["clang"],
    elsewhere: "one that compiles to WebAssembly, by `dnf install clang` or `brew install llvm`",
    probe: Some(|| {
        succeeds("clang", &["--target=wasm32", "-c", "-xc", "/dev/null", "-o", "/dev/null"])
    }),
};

/// Builds the cart in C.
pub const WASI_TOOLS: Program = Program {
    name: "wasi-tools",
    packages: &[
        "make",
        "clang",
        "lld",
        "wasi-libc",
        "libclang-rt-dev-wasm32",
        "protobuf-compiler",
        "libprotobuf-dev",
    ],
    elsewhere: "make, protoc, and clang with a C library for WebAssembly",
    probe: Some(has_wasi_tools),
};

pub const JAVA: Program = Program {
    name: "java",
    packages: &["default-jre-headless"],
    elsewhere: "Java 17 or newer",
    probe: Some(has_java),
};

pub const JDK: Program = Program {
    name: "javac",
    packages: &["default-jdk-headless"],
    elsewhere: "a JDK 17 or newer, by `dnf install java-devel`",
    probe: Some(|| has_java() && runs("javac", "--version")),
};

/// Those that tests ask for.
const FIXTURES: [&Program; 13] = [
    &CHROMIUM,
    &CURL,
    &DEBOOTSTRAP,
    &FAKETIME,
    &IP,
    &NFT,
    &NGINX,
    &NODE,
    &OPENSSL,
    &PGBOUNCER,
    &POSTGRESQL,
    &PYTHON,
    &VALGRIND,
];

pub fn named(name: &str) -> Option<&'static Program> {
    FIXTURES.into_iter().find(|program| program.name == name)
}

impl Program {
    pub fn is_there(&self) -> bool {
        match self.probe {
            Some(probe) => probe(),
            None => find(self.name).is_some(),
        }
    }
}

/// Installs those that are missing, with one call of apt.
///
/// # Errors
///
/// [`MissingPrograms`] if some cannot be installed here, and apt's error if it fails.
pub fn require(programs: &[&'static Program]) -> anyhow::Result<()> {
    let mut programs = programs.to_vec();
    programs.sort_by_key(|program| program.name);
    programs.dedup_by_key(|program| program.name);
    programs.retain(|program| !program.is_there());
    if debian::can_install() {
        debian::install(&packages(&programs))?;
        programs.retain(|program| !program.is_there());
    }
    if programs.is_empty() {
        return Ok(());
    }
    Err(MissingPrograms { programs, has_apt: debian::has_apt() }.into())
}

fn packages(programs: &[&Program]) -> Vec<&'static str> {
    let mut packages: Vec<_> = programs.iter().flat_map(|program| program.packages).collect();
    packages.sort();
    packages.dedup();
    packages.into_iter().copied().collect()
}

/// Programs that this user cannot install. Its text says how to get all of them.
pub struct MissingPrograms {
    programs: Vec<&'static Program>,
    has_apt: bool,
}

impl fmt::Display for MissingPrograms {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<_> = self.programs.iter().map(|program| program.name).collect();
        write!(out, "{MISSING}{}.", names.join(", "))?;
        let packages = packages(&self.programs);
        if self.has_apt && !packages.is_empty() {
            let install = format!("apt-get {} {}", debian::INSTALL.join(" "), packages.join(" "));
            write!(out, " As root, run `apt-get update && {install}`.")?;
        }
        for program in &self.programs {
            let is_in_command = self.has_apt && !program.packages.is_empty();
            if !is_in_command && !program.elsewhere.is_empty() {
                write!(out, " For {}: {}.", program.name, program.elsewhere)?;
            }
        }
        Ok(())
    }
}

impl fmt::Debug for MissingPrograms {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, out)
    }
}

impl std::error::Error for MissingPrograms {}

fn succeeds(program: &str, arguments: &[&str]) -> bool {
    output(Command::new(program).args(arguments)).is_ok()
}

/// The first number in what a program says about its version.
fn major_version(program: &str) -> Option<u32> {
    let version = output(Command::new(program).arg("--version")).ok()?;
    version.split(|c: char| !c.is_ascii_digit()).find_map(|number| number.parse().ok())
}

fn has_node() -> bool {
    major_version("node") >= Some(NODE_MAJOR_MIN) && find("npm").is_some()
}

fn has_java() -> bool {
    major_version("java") >= Some(JAVA_MAJOR_MIN)
}

/// Compiles nothing, but with all that belongs to the compilers.
fn has_wasi_tools() -> bool {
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
    runs("make", "--version") && succeeds("clang", &CLANG) && succeeds("protoc", &PROTOC)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_command_installs_all_that_debian_has() {
        let programs = vec![&NODE, &POSTGRESQL, &PYTHON, &PYTHON_VENV];
        assert_eq!(
            MissingPrograms { programs, has_apt: true }.to_string(),
            "this machine lacks node, postgresql, python3, python3-venv. As root, run `apt-get update && \
             apt-get install -y --no-install-recommends postgresql python3 python3-venv`. For node: Node.js 20 or \
             newer with npm, from https://nodejs.org; Debian 12's is too old."
        );
    }

    #[test]
    fn other_systems_are_not_sent_to_apt() {
        let missing = MissingPrograms { programs: vec![&GIT, &FAKETIME], has_apt: false };
        assert_eq!(
            missing.to_string(),
            "this machine lacks git, faketime. For faketime: `dnf install libfaketime`."
        );
    }
}
