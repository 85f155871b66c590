//! The languages beside Rust in which functions can be written. For each of them `cargo xtask guests` builds the
//! examples, and `cargo xtask test` runs the end-to-end tests of `tests/e2e/models.rs` with its guest `tck-model`.

pub mod python;
pub mod typescript;
pub mod without_sdk;

use std::process::Command;

/// A language with an SDK in `guest-sdk` and examples in `examples/<folder>`.
pub struct Language {
    pub name: &'static str,
    pub folder: &'static str,
    /// The names of its guests end with it: `tck-model-ts`.
    pub ending: &'static str,
    /// Installs the SDK, and what it needs, where the examples find it.
    pub install: fn() -> anyhow::Result<()>,
    /// Lets a command find what was installed.
    pub prepare: fn(&mut Command),
    /// Runs the tests of the SDK and the examples. Some start the host, which is built by then.
    pub test: fn() -> anyhow::Result<()>,
}

pub const LANGUAGES: &[Language] = &[
    Language {
        name: "TypeScript",
        folder: "typescript",
        ending: "ts",
        install: typescript::install,
        prepare: |_| (),
        test: typescript::test,
    },
    Language {
        name: "Python",
        folder: "python",
        ending: "py",
        install: python::install,
        prepare: python::prepare,
        test: python::test,
    },
];
