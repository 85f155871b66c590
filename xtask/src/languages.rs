//! The languages beside Rust in which functions can be written.

pub mod go;
pub mod python;
pub mod typescript;
pub mod without_sdk;

use std::process::Command;

use crate::tools::programs::{self, Program};

/// A language with an SDK in `guest-sdk` and examples in `examples/<folder>`.
pub struct Language {
    pub folder: &'static str,
    /// The names of its guests end with it: `tck-model-ts`.
    pub ending: &'static str,
    pub programs: &'static [&'static Program],
    /// Installs the SDK, and what the project in this folder needs.
    pub install: fn(&str) -> anyhow::Result<()>,
    /// Lets a command find what was installed.
    pub prepare: fn(&mut Command),
}

impl Language {
    /// Whether a build with the SDK may read this file. Examples use the packages that the SDK's tests list.
    pub fn is_sdk_source(&self, file: &str) -> bool {
        let inside = file.strip_prefix("guest-sdk/").and_then(|it| it.strip_prefix(self.folder));
        inside.is_some_and(|it| !it.starts_with("/tests/") || it.ends_with("/package.json"))
    }
}

pub const LANGUAGES: &[Language] = &[TYPESCRIPT, PYTHON, GO];

pub const TYPESCRIPT: Language = Language {
    folder: "typescript",
    ending: "ts",
    programs: &[&programs::CLANG, &programs::NODE],
    install: typescript::install_for,
    prepare: |_| (),
};

const PYTHON: Language = Language {
    folder: "python",
    ending: "py",
    programs: &[&programs::PYTHON_VENV],
    install: |_| python::install(),
    prepare: python::prepare,
};

const GO: Language = Language {
    folder: "go",
    ending: "go",
    programs: &[&programs::PYTHON_VENV],
    install: |_| go::install(),
    prepare: go::prepare,
};
