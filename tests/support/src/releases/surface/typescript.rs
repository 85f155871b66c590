//! What the TypeScript SDK exports, and the members of the types that it exports or returns.

use std::collections::BTreeSet;

use serde_json::Value;

use super::Surface;
use super::declarations::{after_generics, at_indent, body, bracket, without_comments, word};
use crate::releases::Build;

const SDK: &str = "guest-sdk/typescript";
/// Only the build imports these.
const INTERNAL: &str = "./guest";

pub fn names(build: &Build) -> Surface {
    let package: Value =
        serde_json::from_str(&build.read(&format!("{SDK}/package.json"))).unwrap_or_default();
    let files = build.files(&format!("{SDK}/src"), "ts");
    let public =
        files.iter().filter(|(path, _)| !path.parent().is_some_and(|it| it.ends_with("build")));
    let all: String = public.map(|(_, text)| without_comments(text)).collect();
    let (mut names, mut waiting) = (Surface::new(), Vec::new());
    for (entry, file) in package["exports"].as_object().into_iter().flatten() {
        let file = file.as_str().and_then(|file| file.strip_prefix("./dist/")?.strip_suffix(".js"));
        let Some(file) = file.filter(|_| !entry.starts_with(INTERNAL)) else { continue };
        for name in exports(&build.read(&format!("{SDK}/src/{file}.ts"))) {
            names.insert(format!("typescript @stead/sdk{} {name}", &entry[1..]));
            waiting.push(name.to_owned());
        }
    }
    let mut seen = BTreeSet::new();
    while let Some(name) = waiting.pop() {
        if seen.insert(name.clone()) {
            let members = members(&all, &name, &mut waiting);
            names.extend(members.iter().map(|member| format!("typescript {name}{member}")));
        }
    }
    names
}

fn exports(text: &str) -> Vec<&str> {
    let mut names = Vec::new();
    for (_, rest) in at_indent(text, 0) {
        let Some(rest) = rest.strip_prefix("export ") else { continue };
        match rest.trim_start_matches("type ") {
            list if list.starts_with('{') => {
                names.extend(bracket(list).0.into_iter().filter_map(|it| it.rsplit(' ').next()));
            }
            _ => names.push(word(declared(rest).1)),
        }
    }
    names
}

/// The keyword of a declaration, and the text from its name on.
fn declared(text: &str) -> (&str, &str) {
    let text = text.trim_start_matches("abstract ").trim_start_matches("async ");
    text.split_once(' ').unwrap_or_default()
}

/// The ways to call the function with this name, or the members of the type. Adds the types that they
/// return to `returned`.
fn members(source: &str, name: &str, returned: &mut Vec<String>) -> Vec<String> {
    let mut found = Vec::new();
    for (line, rest) in at_indent(source, 0) {
        let (keyword, rest) = declared(rest.trim_start_matches("export "));
        if word(rest) != name {
            continue;
        }
        let rest = &rest[name.len()..];
        if keyword == "function" {
            found.extend(calls(rest, returned));
        } else if ["class", "interface"].contains(&keyword) {
            if let Some(base) = after_generics(rest).strip_prefix(" extends ") {
                found.extend(members(source, word(base), returned));
            }
            let body = if line.ends_with('}') { "" } else { body(rest) };
            for (_, member) in at_indent(body, 2) {
                let modifiers =
                    ["abstract ", "override ", "static ", "readonly ", "async ", "get ", "*"];
                let member = modifiers.iter().fold(member, |it, word| it.trim_start_matches(word));
                let own = word(member);
                if ["", "private", "protected", "constructor"].contains(&own) || own.ends_with('_')
                {
                    continue;
                }
                found.push(format!(".{own}"));
                let calls = calls(&member[own.len()..], returned);
                found.extend(calls.iter().map(|call| format!(".{own}{call}")));
            }
        }
    }
    found
}

/// `(1)` and `(2)` for a function that takes one or two arguments, from the text after its name.
fn calls(text: &str, returned: &mut Vec<String>) -> Vec<String> {
    let text = after_generics(text);
    if !text.starts_with('(') {
        return Vec::new();
    }
    let (arguments, rest) = bracket(text);
    returned
        .extend(rest.strip_prefix(": ").map(word).filter(|it| !it.is_empty()).map(str::to_owned));
    let is_needed = |argument: &&&str| {
        let is_optional = argument[word(argument).len()..].starts_with('?');
        !(is_optional || argument.starts_with("...") || argument.contains(" = "))
    };
    let needed = arguments.iter().filter(is_needed).count();
    (needed..=arguments.len()).map(|count| format!("({count})")).collect()
}
