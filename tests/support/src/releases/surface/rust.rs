//! The public items of the Rust SDK's crates, and the members of their types.

use std::path::Path;

use super::Surface;
use super::declarations::{
    after_generics, at_indent, body, bracket, on_one_line, without_comments, word,
};
use crate::releases::Build;

const CRATES: [(&str, &str); 3] = [
    ("stead_sdk", "guest-sdk/src"),
    ("stead_build", "guest-sdk/build/src"),
    ("stead_document", "guest-sdk/document/src"),
];
/// Only generated code uses what has this attribute, unless it is another name of an item.
const HIDDEN: &str = "#[doc(hidden)]";

pub fn names(build: &Build) -> Surface {
    let mut names = Surface::new();
    for (name, folder) in CRATES {
        let files = build.files(folder, "rs");
        let all: String = files.iter().map(|(_, text)| without_comments(text) + "\n").collect();
        let folder = build.source.join(folder);
        module(&folder.join("lib.rs"), &folder, name, &all, &mut names);
        for (line, rest) in visible(&all, 0) {
            let declared = rest.strip_prefix("#[macro_export]\nmacro_rules! ").map(word);
            if let Some(declared) =
                declared.filter(|it| line.starts_with('#') && !it.starts_with('_'))
            {
                names.insert(format!("rust {name}::{declared}!"));
            }
        }
    }
    names
}

fn visible(text: &str, indent: usize) -> impl Iterator<Item = (&str, &str)> {
    let mut before = "";
    at_indent(text, indent).filter(move |(line, _)| {
        std::mem::replace(&mut before, line) != HIDDEN || line.starts_with("pub use ")
    })
}

/// Lists a public module. `all` is the source of its crate.
fn module(file: &Path, folder: &Path, path: &str, all: &str, names: &mut Surface) {
    let text = without_comments(&std::fs::read_to_string(file).unwrap_or_default());
    for (line, rest) in visible(&text, 0) {
        let Some((keyword, item)) = line.strip_prefix("pub ").and_then(|it| it.split_once(' '))
        else {
            continue;
        };
        let items = match keyword {
            "use" => imports(&rest["pub use ".len()..]),
            _ => {
                let name = word(item.trim_start_matches("fn "));
                vec![(name, name)]
            }
        };
        for (declared, name) in items {
            let path = format!("{path}::{name}");
            names.insert(format!("rust {path}"));
            if keyword == "mod" {
                module(&folder.join(format!("{name}.rs")), &folder.join(name), &path, all, names);
            } else {
                // A type that a module of the crate declares itself may share its name with another.
                let source = if keyword == "use" && declared == name { all } else { &text };
                let mut found = members(source, declared);
                if found.is_empty() || declared != name {
                    found = members(all, declared);
                }
                names.extend(found.iter().map(|member| format!("rust {path}{member}")));
            }
        }
    }
}

/// The declared and the public name of each item of a `use`.
fn imports(text: &str) -> Vec<(&str, &str)> {
    let text = &text[..text.find(';').expect("an end")];
    let items = text.find('{').map_or(vec![text], |at| bracket(&text[at..]).0);
    let last = items.into_iter().filter_map(|item| item.rsplit("::").next());
    last.map(|item| item.split_once(" as ").unwrap_or((item, item))).collect()
}

/// The signature of the function with this name, or the fields, variants and functions of the type.
fn members(source: &str, name: &str) -> Vec<String> {
    let mut found = Vec::new();
    for (line, rest) in visible(source, 0) {
        let declares = |keyword| line.strip_prefix(keyword).is_some_and(|it| word(it) == name);
        let target = line.strip_prefix("impl").map(|_| after_generics(&rest[4..]).trim_start());
        let is_impl = target.is_some_and(|it| word(it) == name) && !line.contains(" for ");
        if declares("pub fn ") {
            found.push(signature(&rest["pub fn ".len() + name.len()..]));
        }
        let is_all_public = declares("pub trait ") || declares("pub enum ");
        if !(is_all_public || is_impl || declares("pub struct ")) {
            continue;
        }
        for member in declarations_in(body(rest), source) {
            let Some(member) = member.strip_prefix("pub ").or(is_all_public.then_some(member))
            else {
                continue;
            };
            let member =
                ["const ", "async ", "type "].iter().fold(member, |it, k| it.trim_start_matches(k));
            match member.strip_prefix("fn ") {
                Some(it) => {
                    found.push(format!("::{}{}", word(it), signature(&it[word(it).len()..])))
                }
                None if ["", "where"].contains(&word(member)) => {}
                None => found.push(format!("::{}", word(member))),
            }
        }
    }
    found
}

/// The text from each declaration in a body on. A macro without arguments stands for the declarations that it has.
fn declarations_in<'a>(block: &'a str, source: &'a str) -> Vec<&'a str> {
    let mut found = Vec::new();
    for (line, rest) in visible(block, 4) {
        let called = line.strip_suffix("!();");
        match called.and_then(|name| source.find(&format!("macro_rules! {name} {{"))) {
            Some(start) => found.extend(visible(body(&source[start..]), 8).map(|(_, rest)| rest)),
            None => found.push(rest),
        }
    }
    found
}

/// The types of a function's arguments and of its result, from the text after its name.
fn signature(text: &str) -> String {
    let (arguments, rest) = bracket(after_generics(text));
    let types = arguments.iter().map(|argument| match argument.split_once(": ") {
        Some((_, kind)) => kind,
        None => argument.trim_start_matches("mut "),
    });
    let result = rest.split(['{', ';']).next().and_then(|it| it.split("where").next());
    let types = types.collect::<Vec<_>>().join(", ");
    on_one_line(&format!("({types}) {}", result.unwrap_or_default()))
}
