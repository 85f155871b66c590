//! `stead.project.toml`: the origins, secrets, topics and settings that a project needs in each stage, and its static files.
//!
//! No error repeats a value of the file, because that may be a secret which was written there by mistake.

mod leaks;
mod static_section;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use toml::{Table, Value};

use crate::limits::{GRANTS_MAX, PROJECT_FILE_BYTES_MAX, SETTING_NAME_BYTES_MAX};
use stead_common::{ModuleGrants, check_secret_name, names, text, text_file};

pub use static_section::StaticSection;

pub const PROJECT_FILE: &str = "stead.project.toml";
/// The stage of `stead dev`, and that of test hosts.
pub const DEV_STAGE: &str = "dev";
pub const TEST_STAGE: &str = "test";

const KEYS: [&str; 5] = ["allow", "secrets", "topics", "settings", "stages"];
/// Unlike the other keys, it may also be the name of a stage or a setting.
const STATIC: &str = "static";

#[derive(Debug)]
pub struct ProjectFile {
    pub path: PathBuf,
    /// What stands outside the stages.
    pub common: ModuleGrants,
    /// Each with what is common.
    pub stages: BTreeMap<String, ModuleGrants>,
    pub static_files: Option<StaticSection>,
}

impl ProjectFile {
    /// None if the folder has no such file. The error is a sentence that names the file.
    pub fn read(dir: &Path) -> Result<Option<Self>, String> {
        let path = dir.join(PROJECT_FILE);
        let shown = path.display();
        let text = match text_file::read(&path, PROJECT_FILE_BYTES_MAX) {
            Ok(text) => text,
            // A link that leads nowhere was meant to be the file.
            Err(_) if path.symlink_metadata().is_err() => return check_absent(dir).map(|()| None),
            Err(error) => return Err(format!("{shown} cannot be read: {error}")),
        };
        parse(&path, &text).map(Some).map_err(|fault| format!("{shown}: {fault}"))
    }

    /// The names of the settings of all stages.
    pub fn setting_names(&self) -> Vec<&str> {
        let all = self.stages.values().chain([&self.common]);
        let mut names: Vec<_> = all.flat_map(|grants| grants.settings.names()).collect();
        names.sort_unstable();
        names.dedup();
        names
    }
}

/// Refuses a file that was meant to be this one.
fn check_absent(dir: &Path) -> Result<(), String> {
    for name in ["stead.toml", "stead-project.toml", "stead_project.toml", "stead.project.toml.txt"]
    {
        let path = dir.join(name);
        let text = text_file::read(&path, PROJECT_FILE_BYTES_MAX).unwrap_or_default();
        if text
            .parse::<Table>()
            .is_ok_and(|table| KEYS.iter().chain([&STATIC]).any(|key| table.contains_key(*key)))
        {
            return Err(format!(
                "{} has grants, settings, stages or static files; they belong in {PROJECT_FILE}",
                path.display()
            ));
        }
    }
    Ok(())
}

fn parse(path: &Path, text: &str) -> Result<ProjectFile, String> {
    let mut table: Table = text.parse().map_err(|error: toml::de::Error| {
        let before = text::clip(text, error.span().map_or(0, |span| span.start));
        format!("line {} is not TOML: {}", before.matches('\n').count() + 1, error.message())
    })?;
    let sections = match table.remove("stages") {
        None => Table::new(),
        Some(Value::Table(sections)) => sections,
        Some(_) => return Err("each stage is a section, as in [stages.production]".into()),
    };
    let static_files = table.remove(STATIC).as_ref().map(StaticSection::parse).transpose()?;
    let common = section(&table, "", &[&KEYS[..], &[STATIC]].concat(), ModuleGrants::default())?;
    let mut stages = BTreeMap::new();
    for (name, value) in sections {
        let table = value.as_table().filter(|_| name == "topics" || !KEYS.contains(&name.as_str()));
        let Some(table) = table.filter(|_| text::is_plain_name(&name, SETTING_NAME_BYTES_MAX))
        else {
            return Err(format!(
                "stages.{} is no stage; each is a section with a plain name, as in [stages.production]",
                shown(&name)
            ));
        };
        let grants = section(table, &format!("stages.{name}."), &KEYS[..4], common.clone())?;
        stages.insert(name, grants);
    }
    check_same_settings(&stages)?;
    Ok(ProjectFile { path: path.to_owned(), common, stages, static_files })
}

/// Adds a section to `grants`. `place` is what stands before its keys.
fn section(
    table: &Table,
    place: &str,
    keys: &[&str],
    mut grants: ModuleGrants,
) -> Result<ModuleGrants, String> {
    for (key, value) in table {
        let added = match key.as_str() {
            "allow" => add_origins(value, &mut grants),
            "secrets" => add_secrets(value, &mut grants),
            "topics" => add_topics(value, &mut grants),
            "settings" => add_settings(value, &mut grants),
            STATIC => Err("a stage has no files of its own; write one section [static]".into()),
            _ => {
                let what = format!("there is no key {place}{}", shown(key));
                return Err(names::unknown(&what, key, keys.iter().copied()));
            }
        };
        added.map_err(|fault| format!("in {place}{key}, {fault}"))?;
    }
    match grants.secrets.iter().find(|name| grants.settings.has(name)) {
        Some(name) => Err(format!("{name} is a secret and a setting; {}", leaks::advice(name))),
        None => Ok(grants),
    }
}

/// A list of texts, or a single one. Commas separate items, as in a flag.
fn texts(value: &Value) -> Option<Vec<&str>> {
    let values = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
    let mut items = Vec::new();
    for value in values {
        items.extend(value.as_str()?.split(',').map(str::trim));
    }
    (items.len() <= GRANTS_MAX).then_some(items)
}

fn add_origins(value: &Value, grants: &mut ModuleGrants) -> Result<(), String> {
    let origins = texts(value).ok_or_else(|| {
        format!("write a list of at most {GRANTS_MAX} origins, as in [\"https://api.example.com\"]")
    })?;
    origins.into_iter().try_for_each(|origin| grants.add(&format!("http={origin}")))
}

fn add_topics(value: &Value, grants: &mut ModuleGrants) -> Result<(), String> {
    let topics = texts(value).ok_or_else(|| {
        format!("write a list of at most {GRANTS_MAX} topics, as in [\"readings\", \"alerts=main/plant.alerts\"]")
    })?;
    topics.into_iter().try_for_each(|topic| grants.add(&format!("topic={topic}")))
}

fn add_secrets(value: &Value, grants: &mut ModuleGrants) -> Result<(), String> {
    let only_names = || {
        format!(
            "write only a list of at most {GRANTS_MAX} names, as in secrets = [\"STRIPE_KEY\"]; {}",
            leaks::advice("NAME")
        )
    };
    for name in texts(value).ok_or_else(only_names)? {
        if check_secret_name(name).is_err() || leaks::is_key(name) {
            return Err(only_names());
        }
        grants.add(&format!("secret={name}"))?;
    }
    Ok(())
}

fn add_settings(value: &Value, grants: &mut ModuleGrants) -> Result<(), String> {
    let table = value.as_table().ok_or("write a section with a line NAME = \"value\" for each")?;
    for (name, value) in table {
        // TOML puts a key into the section above it.
        if KEYS.contains(&name.as_str()) && (name != "topics" || value.is_array()) {
            return Err(format!(
                "{name} is no setting; move that line above the section's heading"
            ));
        }
        let value = match value {
            Value::String(text) => text.clone(),
            Value::Integer(number) => number.to_string(),
            Value::Boolean(flag) => flag.to_string(),
            Value::Table(_) => {
                return Err(format!(
                    "{} is a section; put a name with a dot in quotes, and write a stage as [stages.NAME.settings]",
                    shown(name)
                ));
            }
            _ => return Err(format!("{} is no text; put its value in quotes", shown(name))),
        };
        grants.settings.set(name, &value)?;
        if leaks::is_secret(name, &value) {
            return Err(format!("{name} looks like a secret; {}", leaks::advice(name)));
        }
    }
    Ok(())
}

/// A setting that only some stages have is misspelt or forgotten. Tests may bring their own.
fn check_same_settings(stages: &BTreeMap<String, ModuleGrants>) -> Result<(), String> {
    for (stage, grants) in stages.iter().filter(|(stage, _)| *stage != TEST_STAGE) {
        for (other, of_other) in stages {
            let Some(name) = of_other.settings.names().find(|it| !grants.settings.has(it)) else {
                continue;
            };
            let own: Vec<_> =
                grants.settings.names().filter(|it| !of_other.settings.has(it)).collect();
            let instead = match own.is_empty() {
                true => String::new(),
                false => format!(" but {}", names::listed(own.into_iter())),
            };
            return Err(format!(
                "the stage {other} has the setting {name}, and {stage} has not{instead}; correct the name, or give it \
                 a value in each stage or in [settings]"
            ));
        }
    }
    Ok(())
}

fn shown(name: &str) -> String {
    text::printable(name, SETTING_NAME_BYTES_MAX).replace('\n', " ")
}
