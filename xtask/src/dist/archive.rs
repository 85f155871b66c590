//! The tarball and the Debian package.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::dist::{Contents, VERSION, dir};
use crate::tools;

pub fn tar(contents: &Contents) -> anyhow::Result<PathBuf> {
    let name = format!("stead-{VERSION}-{}", contents.platform.archive());
    let folder = contents.work.join(&name);
    install(&contents.binary, &folder.join("stead"))?;
    for file in ["LICENSE", "README.md"] {
        install(&tools::root().join(file), &folder.join(file))?;
    }
    let path = dir().join(format!("{name}.tar.gz"));
    let mut tar = Command::new("tar");
    tar.args(["--owner=0", "--group=0", "-czf"]).arg(&path).arg("-C").arg(&contents.work);
    tools::output(tar.arg(name))?;
    Ok(path)
}

/// With the unit for systemd, which is not enabled, and completions.
pub fn deb(contents: &Contents, architecture: &str, release: bool) -> anyhow::Result<PathBuf> {
    let folder = contents.work.join("deb");
    install(&contents.binary, &folder.join("usr/bin/stead"))?;
    install(&tools::root().join("LICENSE"), &folder.join("usr/share/doc/stead/copyright"))?;
    let unit = fs::read_to_string(tools::root().join("deploy/systemd/stead.service"))?;
    // The head of the file says how to install it by hand.
    let unit = unit.split_once("\n\n").map_or(&*unit, |(_, unit)| unit);
    let unit = unit.replace("/usr/local/bin/stead", "/usr/bin/stead");
    write(&folder.join("usr/lib/systemd/system/stead.service"), &unit)?;
    let completions = Command::new(&contents.native).args(["completions", "bash"]).output()?;
    let completions = String::from_utf8_lossy(&completions.stdout).into_owned();
    write(&folder.join("usr/share/bash-completion/completions/stead"), &completions)?;
    let control = format!(
        "Package: stead\nVersion: {VERSION}\nArchitecture: {architecture}\nMaintainer: Stead\n\
         Depends: libc6 (>= 2.{}), libgcc-s1, ca-certificates\nSection: net\nPriority: optional\n\
         Description: host for stateful functions in WebAssembly\n",
        crate::platform::glibc_minor(&fs::read(&contents.binary)?)?
    );
    write(&folder.join("DEBIAN/control"), &control)?;
    let path = dir().join(format!("stead_{VERSION}_{architecture}.deb"));
    let mut build = Command::new("dpkg-deb");
    build.args(["--root-owner-group", "-Zgzip", if release { "-z9" } else { "-z1" }]);
    tools::output(build.arg("--build").arg(folder).arg(&path))?;
    Ok(path)
}

fn install(from: &Path, to: &Path) -> anyhow::Result<()> {
    fs::create_dir_all(to.parent().unwrap_or(to))?;
    fs::copy(from, to)?;
    Ok(())
}

fn write(path: &Path, text: &str) -> anyhow::Result<()> {
    fs::create_dir_all(path.parent().unwrap_or(path))?;
    fs::write(path, text)?;
    Ok(())
}
