//! `stead services --proto`: writes the .proto files of the live services.

use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::path::{Component, Path};

use prost_reflect::DescriptorPool;
use prost_reflect::prost_types::{DescriptorProto, EnumDescriptorProto, FileDescriptorProto};
use serde_json::json;
use stead_proto::admin::v1 as api;

use crate::admin::{AdminApi, AdminConnection};
use crate::args::ServicesArgs;
use crate::failed::Failed;
use crate::output::{Printer, printable};
use crate::services::proto_text::proto_text;

/// The first line of every file, by which the command knows its own.
const MARK: &str = "// Written by `stead services --proto` from what is deployed.\n";

/// These files come with every compiler.
const KNOWN: &str = "google/protobuf/";

pub async fn write(
    admin: &mut AdminConnection,
    services: &[api::Service],
    dir: &Path,
    args: &ServicesArgs,
    out: &Printer,
) -> Result<(), Failed> {
    let service = match (&args.service, services) {
        (Some(_), [service]) => service.name.clone(),
        _ => String::new(),
    };
    let modules = admin
        .call(AdminApi::get_descriptors, api::GetDescriptorsRequest { service })
        .await?
        .modules;
    let ProtoFiles { texts: files, conflict } = files(&modules, services)?;
    if let Some(file) = conflict {
        let file = printable(&file);
        out.warn(&format!(
            "modules have versions of {file} that contradict each other, so each module gets a folder; generate \
             clients from each folder apart"
        ));
    }
    if files.is_empty() {
        return Err(Failed::refused(match services {
            [] => "no service is live; deploy a module with `stead deploy FILE`",
            _ => "an HTTP handler has no .proto file",
        }));
    }
    for (name, text) in &files {
        check(&dir.join(name), text, args.force)?;
    }
    for (name, text) in &files {
        let path = dir.join(name);
        let written = path.parent().map_or(Ok(()), fs::create_dir_all);
        written.and_then(|()| fs::write(&path, text)).map_err(|error| cannot(&path, &error))?;
    }
    out.json(&json!({ "dir": dir.to_string_lossy(), "files": files.keys().collect::<Vec<_>>() }));
    files.keys().for_each(|name| out.text(&printable(&dir.join(name).to_string_lossy())));
    Ok(())
}

fn cannot(path: &Path, error: &std::io::Error) -> Failed {
    Failed::local(format!("{} cannot be written: {error}", path.display()))
}

/// Refuses to replace what somebody else has written.
fn check(path: &Path, text: &str, force: bool) -> Result<(), Failed> {
    let is_own = |found: &[u8]| {
        stead_common::text_file::decode(found)
            .is_ok_and(|found| found == text || found.starts_with(MARK))
    };
    match fs::read(path) {
        Ok(found) if force || is_own(&found) => Ok(()),
        Ok(_) => Err(Failed::local(format!(
            "{} was not written by this command; choose another directory, or overwrite it with --force",
            path.display()
        ))),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) => Err(cannot(path, &error)),
    }
}

struct ProtoFile<'a> {
    module: &'a api::ModuleDescriptors,
    text: String,
    /// Without comments.
    described: FileDescriptorProto,
}

#[derive(Debug)]
struct ProtoFiles {
    /// By their paths.
    texts: BTreeMap<String, String>,
    /// A file of which no version serves all modules. Then each module has a folder.
    conflict: Option<String>,
}

fn files(
    modules: &[api::ModuleDescriptors],
    services: &[api::Service],
) -> Result<ProtoFiles, Failed> {
    let is_served = |service: &str, method: &str| {
        let service = services.iter().find(|known| known.name == service);
        let mut methods = service.iter().flat_map(|service| &service.methods);
        methods.any(|known| known.name == method && !known.internal)
    };
    let mut files: BTreeMap<String, Vec<ProtoFile<'_>>> = BTreeMap::new();
    for module in modules {
        let name = &module.module_name;
        let pool = DescriptorPool::decode(&*module.file_descriptor_set).map_err(|error| {
            Failed::refused(format!("the descriptors of {name} cannot be read: {error}"))
        })?;
        for file in pool.files().filter(|file| !file.name().starts_with(KNOWN)) {
            let is_inside = |part| matches!(part, Component::Normal(_));
            if !Path::new(file.name()).components().all(is_inside) {
                let file = printable(file.name());
                return Err(Failed::refused(format!(
                    "{name} has a file outside of its folder: {file}"
                )));
            }
            let text = format!("{MARK}{}", proto_text(&file, &is_served));
            let mut described = file.file_descriptor_proto().clone();
            described.source_code_info = None;
            let versions = files.entry(file.name().to_owned()).or_default();
            versions.push(ProtoFile { module, text, described });
        }
    }
    let shared = files.iter().map(|(name, versions)| match fullest(versions) {
        Some(file) => Ok((name.clone(), file.text.clone())),
        None => Err(name.clone()),
    });
    let conflict = match shared.collect() {
        Ok(texts) => return Ok(ProtoFiles { texts, conflict: None }),
        Err(name) => Some(name),
    };
    let mut texts = BTreeMap::new();
    for (name, versions) in files {
        for file in versions {
            texts.insert(format!("{}/{name}", folder(file.module, modules)), file.text);
        }
    }
    Ok(ProtoFiles { texts, conflict })
}

/// The version that declares all that the others do. Some may have been built without comments.
fn fullest<'a>(versions: &'a [ProtoFile<'a>]) -> Option<&'a ProtoFile<'a>> {
    let serves_all = |file: &&ProtoFile<'_>| {
        versions.iter().all(|other| extends(&file.described, &other.described))
    };
    versions.iter().filter(serves_all).max_by_key(|file| file.text.len())
}

/// The name of the module, or its digest if the name cannot be that of a folder of its own.
fn folder(module: &api::ModuleDescriptors, all: &[api::ModuleDescriptors]) -> String {
    let plain = |text: &str| text.replace(|c: char| !c.is_ascii_alphanumeric(), "-").to_lowercase();
    let name =
        |module: &api::ModuleDescriptors| plain(module.module_name.trim_end_matches(".wasm"));
    let own = name(module);
    let is_unique = all.iter().filter(|other| name(other) == own).count() == 1;
    if is_unique && !own.is_empty() { own } else { plain(&module.module_digest) }
}

fn extends(new: &FileDescriptorProto, old: &FileDescriptorProto) -> bool {
    (&new.package, &new.syntax) == (&old.package, &old.syntax)
        && has_all(&new.message_type, &old.message_type, message_extends)
        && has_all(&new.enum_type, &old.enum_type, enum_extends)
        && has_all(&new.extension, &old.extension, PartialEq::eq)
        && has_all(&new.service, &old.service, |new, old| {
            new.name == old.name && has_all(&new.method, &old.method, PartialEq::eq)
        })
}

fn message_extends(new: &DescriptorProto, old: &DescriptorProto) -> bool {
    new.name == old.name
        && has_all(&new.field, &old.field, PartialEq::eq)
        && has_all(&new.nested_type, &old.nested_type, message_extends)
        && has_all(&new.enum_type, &old.enum_type, enum_extends)
        && has_all(&new.extension, &old.extension, PartialEq::eq)
}

fn enum_extends(new: &EnumDescriptorProto, old: &EnumDescriptorProto) -> bool {
    new.name == old.name && has_all(&new.value, &old.value, PartialEq::eq)
}

fn has_all<T>(new: &[T], old: &[T], extends: fn(&T, &T) -> bool) -> bool {
    old.iter().all(|old| new.iter().any(|new| extends(new, old)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_files_of_its_own_are_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("cart.proto");
        assert!(check(&path, "new", false).is_ok());
        fs::write(&path, format!("{MARK}old")).unwrap();
        assert!(check(&path, "new", false).is_ok());
        fs::write(&path, "mine").unwrap();
        assert!(check(&path, "new", false).unwrap_err().message.contains("--force"));
        assert!(check(&path, "new", true).is_ok());
    }

    fn module(name: &str, file: &str, fields: &[&str]) -> api::ModuleDescriptors {
        use prost_reflect::prost::Message as _;
        use prost_reflect::prost_types::field_descriptor_proto::Type;
        use prost_reflect::prost_types::{FieldDescriptorProto, FileDescriptorSet};
        let field = fields.iter().zip(1..).map(|(name, number)| FieldDescriptorProto {
            name: Some((*name).into()),
            number: Some(number),
            r#type: Some(Type::Bool.into()),
            ..Default::default()
        });
        let message = DescriptorProto {
            name: Some("M".into()),
            field: field.collect(),
            ..Default::default()
        };
        let file = FileDescriptorProto {
            name: Some(file.into()),
            message_type: vec![message],
            ..Default::default()
        };
        api::ModuleDescriptors {
            module_name: name.into(),
            module_digest: String::new(),
            file_descriptor_set: FileDescriptorSet { file: vec![file] }.encode_to_vec(),
        }
    }

    #[test]
    fn of_several_versions_the_one_that_has_everything_is_written() {
        let (old, new) =
            (module("a", "m.proto", &["old"]), module("b", "m.proto", &["old", "added"]));
        for modules in [[old.clone(), new.clone()], [new.clone(), new.clone()], [new, old]] {
            let ProtoFiles { texts, conflict } = files(&modules, &[]).unwrap();
            assert_eq!((texts.len(), conflict), (1, None));
            assert!(texts["m.proto"].contains("added"));
        }
    }

    #[test]
    fn versions_that_contradict_each_other_go_into_folders() {
        let modules = [module("a.wasm", "m.proto", &["one"]), module("../b", "m.proto", &["two"])];
        let ProtoFiles { texts, conflict } = files(&modules, &[]).unwrap();
        assert_eq!(conflict.as_deref(), Some("m.proto"));
        assert!(texts["a/m.proto"].contains("one") && texts["---b/m.proto"].contains("two"));
    }

    #[test]
    fn files_that_lie_outside_are_refused() {
        for outside in ["../m.proto", "/m.proto"] {
            let refused = files(&[module("a", outside, &[])], &[]).unwrap_err().message;
            assert!(refused.contains("outside of its folder"), "{refused}");
        }
    }
}
