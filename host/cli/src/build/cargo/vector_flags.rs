//! Turns on vector instructions for all crates of a module, and keeps the user's own flags.
//!
//! Cargo takes its flags for rustc from only one source: a variable, else the tables of the target, else `[build]`. Flags
//! in a source that the user has left empty would hide those of the later ones. So ours join each source that is in use, and
//! the last one. Cargo then chooses as it would without them.

use std::path::{Path, PathBuf};

use tokio::process::Command;
use toml::{Table, Value};

const FEATURE: &str = "simd128";
const PLAIN: &str = "-Ctarget-feature=+simd128";
const RELAXED: &str = "-Ctarget-feature=+simd128,+relaxed-simd";
/// With this in their flags, users do without vector instructions.
const TURNED_OFF: &str = "-simd128";

/// The settings of the user from which cargo takes flags.
pub struct CargoSettings {
    variables: Vec<(String, String)>,
    files: Vec<Table>,
}

impl CargoSettings {
    /// The settings for a cargo that runs in `dir`. Cargo itself reports a file that cannot be read.
    pub fn read(dir: &Path) -> Self {
        let home = std::env::var_os("CARGO_HOME").map(PathBuf::from);
        let home = home.or_else(|| Some(std::env::home_dir()?.join(".cargo")));
        let mut files = Vec::new();
        for folder in dir.ancestors().map(|folder| folder.join(".cargo")).chain(home) {
            let read = |name: &str| std::fs::read_to_string(folder.join(name));
            if let Ok(text) = read("config").or_else(|_| read("config.toml"))
                && let Ok(file) = text.parse::<Table>()
            {
                files.push(file);
            }
        }
        let variables = std::env::vars_os().filter_map(|(name, value)| {
            Some((name.into_string().ok()?, value.into_string().ok()?))
        });
        Self { variables: variables.collect(), files }
    }

    /// A module that computes also gets the relaxed instructions.
    pub fn add_vector_flags(&self, cargo: &mut Command, target: &str, computes: bool) {
        let flag = if computes { RELAXED } else { PLAIN };
        for (name, separator) in [("CARGO_ENCODED_RUSTFLAGS", '\x1f'), ("RUSTFLAGS", ' ')] {
            if self.variable(name).is_some() {
                self.prepend(cargo, name, flag, separator);
                return;
            }
        }
        let tables = self.target_flags();
        if self.is_in_files(target, TURNED_OFF) {
            return;
        }
        // Cargo adds these two variables to the flags of its files.
        self.prepend(cargo, "CARGO_BUILD_RUSTFLAGS", flag, ' ');
        let name = format!("CARGO_TARGET_{}_RUSTFLAGS", target.to_uppercase().replace('-', "_"));
        let has_variable = self.variable(&name).is_some_and(|flags| !flags.trim().is_empty());
        if has_variable || tables.iter().any(|(key, _)| *key == target) {
            self.prepend(cargo, &name, flag, ' ');
        }
        for (key, _) in &tables {
            // The same condition in other words, because cargo cannot merge our list with a string of the user.
            if let Some(condition) = key.strip_prefix("cfg(") {
                let key = Value::from(format!("cfg(all({condition})"));
                cargo.arg("--config").arg(format!("target.{key}.rustflags=['{flag}']"));
            }
        }
    }

    /// Whether the user's own flags turn vector instructions on or off.
    pub fn has_chosen(&self, target: &str) -> bool {
        let mut variables = self.variables.iter();
        variables.any(|(name, flags)| name.ends_with("RUSTFLAGS") && flags.contains(FEATURE))
            || self.is_in_files(target, FEATURE)
    }

    fn is_in_files(&self, target: &str, text: &str) -> bool {
        let tables = self.target_flags().into_iter();
        let of_build = self.files.iter().filter_map(|file| flags_of(file.get("build")?));
        let of_target = tables.filter(|(key, _)| *key == target || key.starts_with("cfg("));
        of_build.chain(of_target.map(|(_, flags)| flags)).any(|flags| flags.contains(text))
    }

    /// The flags of each table `[target.KEY]` that has some.
    fn target_flags(&self) -> Vec<(&str, String)> {
        let tables = self.files.iter().filter_map(|file| file.get("target")?.as_table()).flatten();
        tables.filter_map(|(key, table)| Some((key.as_str(), flags_of(table)?))).collect()
    }

    fn variable(&self, name: &str) -> Option<&str> {
        let (_, value) = self.variables.iter().find(|(other, _)| other == name)?;
        Some(value.as_str())
    }

    /// The user's flags come last, so they prevail.
    fn prepend(&self, cargo: &mut Command, name: &str, flag: &str, separator: char) {
        match self.variable(name) {
            None | Some("") => cargo.env(name, flag),
            Some(own) => cargo.env(name, format!("{flag}{separator}{own}")),
        };
    }
}

/// None if the table has no flags.
fn flags_of(table: &Value) -> Option<String> {
    let flags = match table.get("rustflags")? {
        Value::Array(flags) => flags.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(" "),
        other => other.as_str()?.to_owned(),
    };
    (!flags.trim().is_empty()).then_some(flags)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::build::cargo::TARGET;
    use crate::build::tools::tool;

    /// The lines in which the real cargo says how it calls rustc.
    async fn calls_of_rustc(file: &str, variables: &[(&str, &str)], computes: bool) -> String {
        let dir = tempfile::tempdir().unwrap();
        let manifest =
            "[package]\nname = 'p'\nedition = '2024'\n[lib]\npath = 'lib.rs'\n[workspace]";
        fs::create_dir(dir.path().join(".cargo")).unwrap();
        for (name, text) in [("Cargo.toml", manifest), ("lib.rs", ""), (".cargo/config.toml", file)]
        {
            fs::write(dir.path().join(name), text).unwrap();
        }
        let mut cargo = tool(dir.path(), "cargo");
        cargo.args(["check", "--verbose", "--offline", "--target-dir=target", "--target", TARGET]);
        cargo.env_remove("RUSTFLAGS").env_remove("CARGO_ENCODED_RUSTFLAGS");
        cargo.envs(variables.iter().copied());
        let variables = variables.iter().map(|&(name, value)| (name.into(), value.into()));
        let settings =
            CargoSettings { variables: variables.collect(), ..CargoSettings::read(dir.path()) };
        settings.add_vector_flags(&mut cargo, TARGET, computes);
        let printed = String::from_utf8(cargo.output().await.unwrap().stderr).unwrap();
        assert!(printed.contains("Running"), "{printed}");
        printed.lines().filter(|line| line.contains("Running")).collect()
    }

    #[tokio::test]
    async fn the_flags_of_a_configuration_file_stay() {
        for file in [
            "build.rustflags = '--cfg=mine'",
            "target.wasm32-unknown-unknown.rustflags = ['--cfg=mine']",
            "target.'cfg(target_arch = \"wasm32\")'.rustflags = '--cfg=mine'",
            "build.rustflags = ['--cfg=mine']\ntarget.'cfg(unix)'.rustflags = ['--cfg=other']",
        ] {
            let calls = calls_of_rustc(file, &[], false).await;
            assert!(calls.contains("--cfg=mine") && calls.contains(PLAIN), "{file}: {calls}");
            assert!(!calls.contains(RELAXED), "{calls}");
        }
    }

    #[tokio::test]
    async fn the_flags_of_a_variable_stay() {
        for name in [
            "CARGO_ENCODED_RUSTFLAGS",
            "RUSTFLAGS",
            "CARGO_TARGET_WASM32_UNKNOWN_UNKNOWN_RUSTFLAGS",
            "CARGO_BUILD_RUSTFLAGS",
        ] {
            let calls = calls_of_rustc("", &[(name, "--cfg=mine")], true).await;
            assert!(calls.contains("--cfg=mine") && calls.contains(RELAXED), "{name}: {calls}");
        }
    }

    #[tokio::test]
    async fn a_project_can_do_without_vector_instructions() {
        let file = "target.wasm32-unknown-unknown.rustflags = ['-Ctarget-feature=-simd128']";
        assert!(!calls_of_rustc(file, &[], false).await.contains(PLAIN));
    }
}
