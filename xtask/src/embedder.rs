//! The embedder of the example `ticket-router`. It needs a model from Hugging Face and takes minutes to compile, so
//! only the suite `embeddings` and `bench --inference` build it.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::{cargo, clients, guests, sources, steps, tools};

pub const NAME: &str = "embedder";
const FOLDER: &str = "examples/ticket-router/embedder";

/// Builds it among the other guests, and installs onnxruntime as its reference.
pub fn build(stead: &Path) -> anyhow::Result<()> {
    let dir = tools::target_dir().join(NAME);
    let list = tools::root().join("tests/support/embeddings/requirements.txt");
    let done = "installed onnxruntime and Hugging Face's clients from PyPI";
    let python = clients::python(NAME, done, &list, &dir.join("python"))?;

    let script = format!("{FOLDER}/prepare.py");
    let digest = tools::root().join(FOLDER).join("model/digest.txt");
    let prepare = || tools::run(Command::new(python).arg(tools::root().join(&script)));
    sources::build_if_changed(NAME, &digest, &[], |file| file == script, prepare)?;

    tools::ensure_target(tools::GUEST_TARGET)?;
    fs::create_dir_all(guests::dir())?;
    let mut build = cargo::plugin(stead);
    build.args(["build", FOLDER, "--out"]).arg(guests::dir().join(format!("{NAME}.wasm")));
    build.env("CARGO_TARGET_DIR", dir).env("STEAD_CACHE", guests::compiled_dir());
    // Clippy needs the model and all dependencies, so it is the compiler of this build.
    build.env("RUSTC_WORKSPACE_WRAPPER", "clippy-driver").env("CLIPPY_ARGS", "--deny=warnings");
    steps::run(NAME, "building the embedder", "the embedder is built", &mut build)
}

pub fn check_format() -> anyhow::Result<()> {
    let mut format = cargo::cargo(&["fmt", "--check"]);
    tools::run(format.current_dir(tools::root().join(FOLDER)))
}
