//! The names on which programs and operators rely. Each is a line that begins with its kind, as in
//! `flag serve --data VALUE`.

mod command_line;
mod declarations;
mod proto;
mod running;
mod rust;
mod typescript;
mod wit;

use std::collections::BTreeSet;
use std::process::Command;

use super::Build;
use super::stores::output;
use crate::files;

pub use command_line::accepts;
pub use running::of_commands;
pub(super) use running::{metrics, of_host};

pub type Surface = BTreeSet<String>;

/// The file of a recording that lists them.
pub const FILE: &str = "surface.txt";

/// The names that can be found without a running host.
pub(super) async fn at_rest(build: &Build) -> Surface {
    let mut names = command_line::names(build).await;
    let parts =
        [proto::names, wit::names, rust::names, typescript::names, python, families, variables];
    names.extend(parts.into_iter().flat_map(|part| part(build)));
    names
}

fn python(build: &Build) -> Surface {
    let sdk = build.source.join("guest-sdk/python/src");
    if !sdk.exists() {
        return Surface::new();
    }
    let mut python = Command::new(files::program("python3"));
    python.arg("-B").arg(files::source("tests/releases/python_names.py")).env("PYTHONPATH", sdk);
    String::from_utf8_lossy(&output(&mut python)).lines().map(str::to_owned).collect()
}

/// Metrics with labels, which `/metrics` shows only once they have a value.
fn families(build: &Build) -> Surface {
    let files = build.files("host", "rs");
    let text = files.iter().find(|(path, _)| path.ends_with("telemetry.rs")).expect("the metrics");
    let mut names = Surface::new();
    let declared = text.1.split("pub struct CommandMetrics").next().unwrap_or_default();
    for line in declared.lines() {
        let Some((name, rest)) = line.split_once(": Family<") else { continue };
        let name = name.trim().trim_start_matches("pub ");
        let labels = format!("pub struct {} {{", declarations::word(rest));
        let fields = declared.lines().skip_while(|line| *line != labels).skip(1);
        for field in fields.take_while(|line| *line != "}") {
            if let Some(label) = field.trim().strip_prefix("pub ") {
                names.insert(format!("label stead_{name} {}", declarations::word(label)));
            }
        }
        names.insert(format!("metric stead_{name}"));
    }
    names
}

/// The variables that the source names in full. Those of settings follow from their keys.
fn variables(build: &Build) -> Surface {
    let mut names = Surface::new();
    for (_, text) in build.files("host", "rs") {
        for (at, _) in text.match_indices("\"STEAD_").chain(text.match_indices("\"OTEL_")) {
            let name = declarations::word(&text[at + 1..]);
            if text[at + 1 + name.len()..].starts_with('"') && !name.ends_with('_') {
                names.insert(format!("variable {name}"));
            }
        }
    }
    names
}
