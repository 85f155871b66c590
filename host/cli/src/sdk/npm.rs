//! The npm package of the TypeScript SDK. A binary that cargo alone has built has only its source, and builds the package once.

use std::fs::{self, File};
use std::path::Path;

use anyhow::{Context, ensure};

use crate::build::{ToolMessages, output, require_node, require_target, run_for_output, tool};
use crate::sdk::carried::{Sdks, VERSION, cache_dir, hex_of, write};
use stead_common::Digest;

const FOLDER: &str = "guest-sdk/typescript";

/// The name of the file, and its contents.
pub async fn package(
    sdks: &Sdks,
    messages: ToolMessages,
    progress: &dyn Fn(&str),
) -> anyhow::Result<(String, Vec<u8>)> {
    let name = format!("stead-sdk-{VERSION}-{}.tgz", sdks.mark(FOLDER));
    if let Some(built) = sdks.typescript_package {
        return Ok(named(built.to_vec()));
    }
    let cache = cache_dir().context("the SDK is built in ~/.cache; set HOME or XDG_CACHE_HOME")?;
    let cache = std::path::absolute(cache)?.join("typescript");
    let cannot = || format!("{} cannot be written", cache.display());
    fs::create_dir_all(&cache).with_context(cannot)?;
    // Another `stead new` may be building it.
    let lock = File::create(cache.join("lock")).with_context(cannot)?;
    lock.lock().with_context(cannot)?;
    let file = cache.join(&name);
    if !file.is_file() {
        require_tools(&cache).await?;
        progress("building the TypeScript SDK, once: a minute or two");
        let work = cache.join("work");
        let _ = fs::remove_dir_all(&work);
        let made = make(sdks, &work, &file, messages).await;
        let _ = fs::remove_dir_all(&work);
        made?;
    }
    Ok(named(fs::read(&file).with_context(|| format!("{} cannot be read", file.display()))?))
}

/// Other compilers make other bytes of the same source, and npm's lock file has their checksum.
fn named(bytes: Vec<u8>) -> (String, Vec<u8>) {
    (format!("stead-sdk-{VERSION}-{}.tgz", &hex_of(&Digest::of(&bytes))[..8]), bytes)
}

async fn require_tools(dir: &Path) -> anyhow::Result<()> {
    require_node(dir).await?;
    for program in ["npm", "cargo"] {
        output(tool(dir, program).arg("--version")).await?;
    }
    require_target(dir, "wasm32-unknown-unknown").await?;
    let targets = output(tool(dir, "clang").arg("--print-targets")).await?;
    ensure!(
        targets.contains("wasm32"),
        "this clang cannot compile to WebAssembly; run `brew install llvm`, and put its folder bin first in PATH"
    );
    Ok(())
}

async fn make(sdks: &Sdks, work: &Path, file: &Path, messages: ToolMessages) -> anyhow::Result<()> {
    for (path, bytes) in sdks.source.iter().filter(|(path, _)| *path != "Cargo.toml") {
        write(&work.join(path), bytes)?;
    }
    let dir = work.join(FOLDER);
    for arguments in [
        &["install", "--include=dev", "--no-package-lock", "--no-audit", "--no-fund"][..],
        &["run", "build"],
        &["pack", "--ignore-scripts"],
    ] {
        let mut npm = tool(&dir, "npm");
        npm.args(arguments).arg("--loglevel=error");
        let failed = || format!("the TypeScript SDK was not built: `npm {}` failed", arguments[0]);
        run_for_output(&mut npm, messages, failed).await?;
    }
    fs::rename(dir.join(format!("stead-sdk-{VERSION}.tgz")), file).context("npm made no package")
}
