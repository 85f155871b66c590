//! The crates of the Rust SDK, with manifests that need no workspace around them.

use anyhow::Context;
use toml::{Table, Value};

use crate::sdk::Sdks;

pub const SDK: &str = "stead-sdk";

/// Their names, and their folders in the repository.
pub const CRATES: [(&str, &str); 4] = [
    (SDK, "guest-sdk"),
    ("stead-build", "guest-sdk/build"),
    ("stead-document", "guest-sdk/document"),
    ("stead-sdk-macros", "guest-sdk/macros"),
];

/// The manifest is written anew. The folders are other crates and SDKs.
const LEFT_OUT: [&str; 8] =
    ["Cargo.toml", "README.md", "build", "document", "go", "macros", "python", "typescript"];

/// Each crate is in a folder with its name.
pub fn files(sdks: &Sdks) -> anyhow::Result<Vec<(String, Vec<u8>)>> {
    let root: Table = sdks.text("Cargo.toml")?.parse()?;
    let workspace = root.get("workspace").context("the manifest of Stead has no workspace")?;
    let mut files = Vec::new();
    for (name, folder) in CRATES {
        let mut manifest: Table = sdks.text(&format!("{folder}/Cargo.toml"))?.parse()?;
        stand_alone(&mut manifest, workspace);
        files.push((format!("{name}/Cargo.toml"), toml::to_string(&manifest)?.into_bytes()));
        for (path, bytes) in sdks.below(folder) {
            if !LEFT_OUT.contains(&path.split('/').next().unwrap_or_default()) {
                files.push((format!("{name}/{path}"), bytes.to_vec()));
            }
        }
    }
    Ok(files)
}

/// For a manifest, or its table for one target.
fn stand_alone(manifest: &mut Table, workspace: &Value) {
    manifest.remove("lints");
    manifest.remove("dev-dependencies");
    for (section, entries) in manifest.iter_mut() {
        for (name, entry) in entries.as_table_mut().into_iter().flatten() {
            match (section.as_str(), entry) {
                ("target", Value::Table(target)) => stand_alone(target, workspace),
                ("package", entry) => inherit(name, entry, workspace.get("package")),
                (_, entry) => inherit(name, entry, workspace.get("dependencies")),
            }
        }
    }
}

/// Replaces `NAME.workspace = true`.
fn inherit(name: &str, entry: &mut Value, shared: Option<&Value>) {
    let Some(own) = entry.as_table_mut() else { return };
    let Some(shared) = own.remove("workspace").and_then(|_| shared?.get(name)) else { return };
    let Value::Table(shared) = shared else {
        if own.is_empty() {
            *entry = shared.clone();
        } else {
            own.insert("version".into(), shared.clone());
        }
        return;
    };
    for (key, value) in shared {
        match (own.get_mut(key), value) {
            (Some(Value::Array(features)), Value::Array(more)) => features.extend(more.clone()),
            _ if key == "path" => drop(own.insert(key.clone(), format!("../{name}").into())),
            _ => drop(own.insert(key.clone(), value.clone())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_manifest_gets_what_it_inherits() {
        let workspace = r#"package = { version = "1.2.3" }
            [dependencies]
            prost = "0.14"
            serde = { version = "1", features = ["rc"] }
            stead-build = { path = "guest-sdk/build" }"#;
        let member = r#"package = { version = { workspace = true } }
            lints = { workspace = true }
            dev-dependencies = { tempfile = { workspace = true } }
            build-dependencies = { stead-build = { workspace = true } }
            dependencies = { prost = { workspace = true, optional = true } }
            target.unix.dependencies.serde = { workspace = true, features = ["std"] }"#;
        let alone = r#"package = { version = "1.2.3" }
            build-dependencies = { stead-build = { path = "../stead-build" } }
            dependencies = { prost = { version = "0.14", optional = true } }
            target.unix.dependencies.serde = { version = "1", features = ["std", "rc"] }"#;
        let mut manifest: Table = member.parse().unwrap();
        stand_alone(&mut manifest, &Value::Table(workspace.parse().unwrap()));
        assert_eq!(manifest, alone.parse::<Table>().unwrap());
    }
}
