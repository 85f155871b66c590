//! `stead new`: begins a project from a template.

mod language;
mod names;
mod packages;
mod templates;

use std::fs;
use std::path::Path;

use serde_json::json;

use crate::args::NewArgs;
use crate::build;
use crate::failed::Failed;
use crate::new::names::ProjectNames;
use crate::new::packages::SdkPackages;
use crate::output::Printer;
use crate::project::{Language, Project};
use crate::sdk::{self, SdkCopy, Sdks};

pub async fn run(args: &NewArgs, sdks: &Sdks, out: &Printer) -> Result<(), Failed> {
    let dir = &args.name;
    let shown = dir.display();
    let name = folder_name(dir)?;
    ProjectNames::of(&name, args.lang).map_err(Failed::usage)?;
    check_unused(dir)?;
    let language = match args.lang {
        Some(language) => language,
        None => language::ask()?,
    };
    let names = ProjectNames::of(&name, Some(language)).map_err(Failed::usage)?;
    let mut copy = None;
    let packages = match &args.packages {
        Some(dir) => SdkPackages::of_folder(dir, language)?,
        None if sdks.are_published && language != Language::Go => SdkPackages::of_registry(),
        None => {
            let made =
                SdkCopy::of(sdks, language, build::messages(out), &|step| out.say(step)).await?;
            SdkPackages::of_copy(&copy.insert(made).name, language)
        }
    };
    let written = templates::files(language).iter().try_for_each(|(path, text)| {
        let text = packages.name_in(&names.put_into(text));
        sdk::write(&dir.join(names.put_into(path)), text.as_bytes())
    });
    written
        .and_then(|()| copy.map_or(Ok(()), |copy| copy.write_into(dir)))
        .map_err(|error| Failed::local(format!("{shown} cannot be created: {error:#}")))?;
    if language == Language::Go {
        // So that `go test` and editors work at once.
        out.say("generating the types");
        if let Err(error) = build::go::generate(&Project::find(dir)?, build::messages(out)).await {
            out.warn(&format!(
                "the project has no types until `stead generate` succeeds: {error:#}"
            ));
        }
    }
    out.json(&json!({ "dir": dir.to_string_lossy() }));
    if dir == Path::new(".") {
        out.say(&format!("created {name} in this folder\n\n  stead dev"));
        return Ok(());
    }
    let folder = dir.to_string_lossy();
    let folder = stead_common::text::shell_word(&folder);
    out.say(&format!("created {shown}\n\n  cd {folder}\n  stead dev"));
    Ok(())
}

/// Also for `.` and `..`.
fn folder_name(dir: &Path) -> Result<String, Failed> {
    let named = match dir.file_name() {
        Some(_) => dir.to_owned(),
        None => fs::canonicalize(dir).map_err(|error| {
            Failed::usage(format!("{} cannot be found: {error}", dir.display()))
        })?,
    };
    Ok(named.file_name().unwrap_or_default().to_string_lossy().into_owned())
}

/// The folder may exist if it has nothing but the records of git.
fn check_unused(dir: &Path) -> Result<(), Failed> {
    if fs::symlink_metadata(dir).is_err() {
        return Ok(());
    }
    let Ok(entries) = fs::read_dir(dir) else {
        return Err(Failed::usage(format!(
            "{} exists already; choose another name",
            dir.display()
        )));
    };
    let mut names = entries.flatten().map(|entry| entry.file_name());
    match names.find(|name| name != ".git") {
        Some(name) => Err(Failed::usage(format!(
            "{} exists already; name an empty folder or a new one",
            dir.join(name).display()
        ))),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::Format;

    fn create(dir: &Path, lang: Language) -> Result<(), Failed> {
        let args = NewArgs { name: dir.into(), lang: Some(lang), packages: None };
        let sdks = Sdks { are_published: true, typescript_package: None, source: &[] };
        crate::on_runtime(run(&args, &sdks, &Printer::new(Format::Text)))
    }

    #[test]
    fn a_project_has_its_own_name_everywhere() {
        let parent = tempfile::tempdir().unwrap();
        for lang in [Language::TypeScript, Language::Python, Language::Rust] {
            let dir = parent.path().join(format!("tea-shop-{lang:?}").to_lowercase());
            create(&dir, lang).unwrap();
            let mut folders = vec![dir.clone()];
            while let Some(folder) = folders.pop() {
                for entry in fs::read_dir(folder).unwrap().flatten() {
                    let path = entry.path();
                    assert!(!path.display().to_string().to_lowercase().contains("sample"));
                    if path.is_dir() {
                        folders.push(path);
                        continue;
                    }
                    let text = fs::read_to_string(&path).unwrap().to_lowercase();
                    assert!(!text.contains("sample") && !text.contains("0.0.0"), "{path:?}");
                }
            }
            assert!(!dir.join(sdk::SDK_FOLDER).exists(), "a published SDK is not copied");
            assert!(dir.join(".gitignore").is_file() && dir.join("README.md").is_file());
        }
    }

    #[test]
    fn what_exists_is_not_touched() {
        let dir = tempfile::tempdir().unwrap();
        let project = dir.path().join("cart");
        sdk::write(&project.join("notes"), b"mine").unwrap();
        let failed = create(&project, Language::Rust).unwrap_err();
        assert!(failed.message.contains("cart/notes exists already; name an empty"), "{failed}");
        let failed = create(&project.join("notes"), Language::Rust).unwrap_err();
        assert!(failed.message.ends_with("exists already; choose another name"), "{failed}");
        assert_eq!(fs::read_dir(&project).unwrap().count(), 1);
    }

    #[test]
    fn an_empty_folder_takes_a_project_and_gives_it_its_name() {
        let dir = tempfile::tempdir().unwrap();
        let project = dir.path().join("shop");
        fs::create_dir_all(project.join(".git")).unwrap();
        create(&project.join(".git/.."), Language::Rust).unwrap();
        assert!(project.join("proto/shop.proto").is_file());
    }
}
