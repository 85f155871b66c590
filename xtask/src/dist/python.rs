//! The package for PyPI: the Python SDK with the host's binary.

use std::path::PathBuf;

use anyhow::Context;

use crate::dist::{Contents, dir};
use crate::languages::python;
use crate::tools;

pub fn wheel(contents: &Contents) -> anyhow::Result<PathBuf> {
    python::install()?;
    let sdk = tools::root().join("guest-sdk/python");
    let pure = contents.work.join("python");
    let mut pip = python::interpreter();
    pip.args(["-m", "pip", "wheel", "--quiet", "--disable-pip-version-check", "--no-deps"]);
    tools::output(pip.arg("--wheel-dir").arg(&pure).arg(sdk))?;
    let wheel = only_file(&pure)?;
    let tag = contents.platform.python(&std::fs::read(&contents.binary)?)?;
    let mut add = python::interpreter();
    add.arg(tools::root().join("deploy/packages/wheel.py")).arg(wheel).arg(&contents.binary);
    tools::output(add.arg(&tag).arg(dir()))?;
    let name = format!("stead-{}-py3-none-{tag}.whl", super::VERSION);
    Ok(dir().join(name))
}

fn only_file(dir: &PathBuf) -> anyhow::Result<PathBuf> {
    let entry = std::fs::read_dir(dir)?.next().context("the Python SDK made no wheel")?;
    Ok(entry?.path())
}
