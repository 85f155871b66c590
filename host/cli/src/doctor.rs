//! `stead doctor`: checks this machine and the host, and suggests fixes.

mod host;
mod machine;

use serde_json::{Value, json};

use crate::args::DoctorArgs;
use crate::failed::Failed;
use crate::output::{Printer, Tone, printable};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckResult {
    Ok,
    Warn,
    Fail,
}

impl CheckResult {
    fn name(self) -> &'static str {
        match self {
            CheckResult::Ok => "ok",
            CheckResult::Warn => "warn",
            CheckResult::Fail => "fail",
        }
    }

    fn tone(self) -> Tone {
        match self {
            CheckResult::Ok => Tone::Good,
            CheckResult::Warn => Tone::Warn,
            CheckResult::Fail => Tone::Fail,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Check {
    /// Stable, for programs.
    pub name: &'static str,
    pub outcome: CheckResult,
    pub message: String,
}

impl Check {
    pub fn ok(name: &'static str, message: impl Into<String>) -> Self {
        Self { name, outcome: CheckResult::Ok, message: message.into() }
    }

    pub fn warn(name: &'static str, message: impl Into<String>) -> Self {
        Self { name, outcome: CheckResult::Warn, message: message.into() }
    }

    pub fn fail(name: &'static str, message: impl Into<String>) -> Self {
        Self { name, outcome: CheckResult::Fail, message: message.into() }
    }
}

pub async fn run(args: DoctorArgs, out: &Printer) -> Result<(), Failed> {
    let mut checks = vec![machine::toolchain().await];
    checks.extend(machine::data_directory(&args.data));
    checks.extend(machine::limits());
    checks.push(machine::clock());
    checks.extend(host::ports(&args).await);
    print(&checks, out);
    let failures = checks.iter().filter(|check| check.outcome == CheckResult::Fail).count();
    match failures {
        0 => Ok(()),
        1 => Err(Failed::local("one check failed")),
        more => Err(Failed::local(format!("{more} checks failed"))),
    }
}

fn print(checks: &[Check], out: &Printer) {
    let check = |check: &Check| {
        json!({
            "name": check.name,
            "result": check.outcome.name(),
            "message": check.message,
        })
    };
    out.json(&json!({ "checks": checks.iter().map(check).collect::<Value>() }));
    let width = checks.iter().map(|check| check.name.len()).max().unwrap_or_default();
    for check in checks {
        let outcome = out.paint(check.outcome.tone(), &format!("{:<4}", check.outcome.name()));
        out.text(&format!("{outcome}  {:<width$}  {}", check.name, printable(&check.message)));
    }
}
