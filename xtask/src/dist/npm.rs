//! The packages for npm: `stead`, which runs the binary; the binary of this platform; and `@stead/sdk`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::SystemTime;

use anyhow::Context;
use serde_json::{Value, json};

use crate::dist::{Contents, VERSION, crates, dir};
use crate::languages::typescript;
use crate::platform::Platform;
use crate::tools;

/// Returns the package with the binary.
pub fn host(contents: &Contents) -> anyhow::Result<PathBuf> {
    let source = tools::root().join("deploy/packages/npm");
    let about = |name: &str, more: Value| {
        let mut package = json!({
            "name": name,
            "version": VERSION,
            "description": "A host for stateful functions in WebAssembly",
            "license": "Apache-2.0",
        });
        for (field, value) in more.as_object().into_iter().flatten() {
            package[field] = value.clone();
        }
        package
    };

    let package = contents.work.join("npm/stead");
    fs::create_dir_all(&package)?;
    for file in ["stead", "README.md"] {
        fs::copy(source.join(file), package.join(file))?;
    }
    let binaries =
        Platform::ALL.map(|platform| (format!("@stead/{}", platform.npm()), json!(VERSION)));
    // npm would ask its registry for them.
    let are_published = crates::are_published()?;
    let binaries = binaries.into_iter().filter(|_| are_published);
    let more = json!({
        "bin": { "stead": "stead" },
        "engines": { "node": ">=20" },
        "optionalDependencies": binaries.collect::<serde_json::Map<_, _>>(),
    });
    pack(&package, Some(&about("stead", more)), &dir())?;

    let platform = contents.platform.npm();
    let name = format!("@stead/{platform}");
    let package = contents.work.join("npm").join(&platform);
    fs::create_dir_all(package.join("bin"))?;
    fs::copy(&contents.binary, package.join("bin/stead"))?;
    let (os, cpu) = platform.split_once('-').context("a platform has two parts")?;
    let mut needs = json!({ "os": [os], "cpu": [cpu] });
    if !contents.platform.is_macos() {
        needs["libc"] = json!(["glibc"]);
    }
    pack(&package, Some(&about(&name, needs)), &dir())
}

/// Returns a file that is only written if the SDK has changed, because cargo then compiles the host again.
pub fn build_sdk() -> anyhow::Result<PathBuf> {
    typescript::install()?;
    let kept = built_sdk()?;
    let packed = pack(&typescript::sdk(), None, &tools::target_dir().join("sdk"))?;
    if fs::read(&kept).ok() != Some(fs::read(&packed)?) {
        fs::rename(packed, &kept)?;
        // A build that has read the file before must see that it is newer.
        fs::File::open(&kept)?.set_modified(SystemTime::now())?;
    }
    Ok(kept)
}

/// Where [`build_sdk`] keeps the package.
fn built_sdk() -> anyhow::Result<PathBuf> {
    let folder = tools::target_dir().join("sdk");
    fs::create_dir_all(&folder)?;
    Ok(folder.join("typescript.tgz"))
}

pub fn sdk() -> anyhow::Result<PathBuf> {
    let path = dir().join(format!("stead-sdk-{VERSION}.tgz"));
    fs::copy(built_sdk()?, &path).context("the SDK was not built")?;
    Ok(path)
}

/// Writes the package.json, if there is one to write, and packs the folder.
fn pack(package: &Path, about: Option<&Value>, to: &Path) -> anyhow::Result<PathBuf> {
    if let Some(about) = about {
        fs::write(package.join("package.json"), format!("{about:#}\n"))?;
    }
    let mut npm = Command::new("npm");
    npm.args(["pack", "--json", "--ignore-scripts", "--pack-destination"]).arg(to);
    let packed: Value = serde_json::from_str(&tools::output(npm.current_dir(package))?)?;
    let file = packed[0]["filename"].as_str().context("npm names no file")?;
    // Some versions of npm write the name of the package instead of that of the file.
    Ok(to.join(file.trim_start_matches('@').replace('/', "-")))
}
