//! Files of a crate that use each other in a circle: none can be understood, or moved, without the others.

use std::collections::{BTreeMap, BTreeSet};

use crate::imports::{Import, Path, imports, paths_from};
use crate::{Source, code_lines};

/// More modules than any re-export here goes through.
const HOPS_MAX: usize = 8;

/// The module of each file, by its path in the crate: `["entity", "turn"]`, `[]` for the root.
type Modules = BTreeMap<Path, Module>;

struct Module {
    file: String,
    code: String,
    imports: Vec<Import>,
}

/// The circles among the files of one crate, the largest first. `src` is the crate's source directory.
pub fn circles(src: &str, files: &[Source]) -> Vec<Vec<String>> {
    let modules: Modules = files
        .iter()
        .map(|file| {
            let code: Vec<_> = code_lines(file.before_tests()).map(|(_, code)| code).collect();
            let code = code.join("\n");
            let imports = imports(&code);
            (module_path(src, &file.path), Module { file: file.path.clone(), code, imports })
        })
        .collect();
    let uses: BTreeMap<&Path, BTreeSet<Path>> =
        modules.iter().map(|(path, module)| (path, used(&modules, path, module))).collect();
    let reach: BTreeMap<&Path, BTreeSet<&Path>> =
        uses.keys().map(|path| (*path, reachable(&uses, path))).collect();
    let mut circles: Vec<Vec<String>> = Vec::new();
    let mut placed = BTreeSet::new();
    for (path, reached) in &reach {
        if !reached.contains(path) || placed.contains(path) {
            continue;
        }
        let circle: Vec<_> = reached.iter().filter(|other| reach[*other].contains(path)).collect();
        placed.extend(circle.iter().map(|path| **path));
        circles.push(circle.iter().map(|path| modules[**path].file.clone()).collect());
    }
    circles.sort_by_key(|circle| std::cmp::Reverse(circle.len()));
    circles
}

fn module_path(src: &str, file: &str) -> Path {
    let inside = file.strip_prefix(src).unwrap_or(file).trim_start_matches('/');
    let module = inside.trim_end_matches(".rs");
    if ["lib", "main"].contains(&module) {
        return Path::new();
    }
    module.split('/').map(str::to_owned).collect()
}

/// The other files that this one needs. What it only passes on to its users does not count.
fn used(modules: &Modules, path: &Path, module: &Module) -> BTreeSet<Path> {
    let mut heads: BTreeSet<String> = ["crate", "super", "self"].map(str::to_owned).into();
    let children =
        modules.keys().filter(|child| child.split_last().is_some_and(|(_, p)| p == path));
    heads.extend(children.filter_map(|child| child.last().cloned()));
    let private = module.imports.iter().filter(|import| !import.is_public);
    let mut names: BTreeSet<Path> = private.map(|import| import.path.clone()).collect();
    let code: String = module
        .code
        .split_inclusive(';')
        .filter(|statement| {
            let statement = statement.trim_start();
            !(statement.starts_with("use ")
                || statement.starts_with("pub") && statement.contains(" use "))
        })
        .collect();
    names.extend(paths_from(&code, &heads));
    let mut used: BTreeSet<Path> =
        names.iter().filter_map(|name| resolve(modules, path, name, HOPS_MAX)).collect();
    used.remove(path);
    used
}

/// The module that has what is written as `name` in the module at `path`; none for other crates.
fn resolve(modules: &Modules, path: &Path, name: &Path, hops: usize) -> Option<Path> {
    let mut at = path.clone();
    let mut rest = name.as_slice();
    match rest.first()?.as_str() {
        "crate" => {
            at.clear();
            rest = &rest[1..];
        }
        "self" => rest = &rest[1..],
        "super" => {}
        child => {
            at.push(child.to_owned());
            modules.get(&at)?;
            rest = &rest[1..];
        }
    }
    while rest.first().is_some_and(|segment| segment == "super") {
        at.pop();
        rest = &rest[1..];
    }
    while let Some(segment) = rest.first() {
        at.push(segment.clone());
        if !modules.contains_key(&at) {
            at.pop();
            break;
        }
        rest = &rest[1..];
    }
    let Some(item) = rest.first() else { return Some(at) };
    // The item may come from elsewhere: then that is where the file leads.
    let passed_on =
        modules[&at].imports.iter().find(|import| import.is_public && import.name == *item);
    match passed_on {
        Some(import) if hops > 0 => resolve(modules, &at, &import.path, hops - 1).or(Some(at)),
        _ => Some(at),
    }
}

fn reachable<'a>(uses: &'a BTreeMap<&Path, BTreeSet<Path>>, from: &Path) -> BTreeSet<&'a Path> {
    let mut reached = BTreeSet::new();
    let mut next: Vec<&Path> = uses[from].iter().collect();
    while let Some(path) = next.pop() {
        if reached.insert(path) {
            next.extend(&uses[path]);
        }
    }
    reached
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(files: &[(&str, &str)]) -> Vec<Vec<String>> {
        let file = |&(path, text): &(&str, &str)| Source { path: path.into(), text: text.into() };
        circles("src", &files.iter().map(file).collect::<Vec<_>>())
    }

    #[test]
    fn files_that_use_each_other_are_a_circle() {
        let files = [
            ("src/lib.rs", "mod a;\nmod b;\npub use b::B;\n"),
            ("src/a.rs", "use crate::B;\nstruct A;\n"),
            ("src/b.rs", "struct B;\nfn a() { super::a::run() }\n"),
        ];
        assert_eq!(found(&files), [["src/a.rs", "src/b.rs"]]);
    }

    #[test]
    fn passing_something_on_is_no_use_of_it() {
        let files = [
            ("src/lib.rs", "mod a;\nmod b;\npub use b::B;\npub struct Root;\n"),
            ("src/a.rs", "use crate::{B, Root};\n"),
            ("src/b.rs", "use crate::Root;\nuse std::a;\n"),
        ];
        assert!(found(&files).is_empty());
    }

    #[test]
    fn tests_of_a_file_do_not_count() {
        let files = [
            ("src/lib.rs", "mod a;\nmod b;\n"),
            ("src/a.rs", "use crate::b;\n"),
            ("src/b.rs", "struct B;\n#[cfg(test)]\nmod tests {\n    use crate::a;\n}\n"),
        ];
        assert!(found(&files).is_empty());
    }
}
