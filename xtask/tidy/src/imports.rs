//! Which paths a file names: those of its `use` statements, and those in its code.

use std::collections::BTreeSet;

/// A path as it is written, in segments. The last one is `*` for everything in a module.
pub type Path = Vec<String>;

/// An import under the name that it has afterwards.
#[derive(Debug, PartialEq, Eq)]
pub struct Import {
    pub path: Path,
    pub name: String,
    /// Whether others see it here too.
    pub is_public: bool,
}

/// Every import of a file, groups taken apart.
pub fn imports(code: &str) -> Vec<Import> {
    let mut found = Vec::new();
    let mut rest = code;
    while let Some(at) = next_use(rest) {
        let line = rest[..at].rsplit('\n').next().unwrap_or_default();
        let is_public = line.trim_start().starts_with("pub");
        let statement = &rest[at + "use ".len()..];
        let end = statement.find(';').unwrap_or(statement.len());
        let tree: String = statement[..end].split_whitespace().collect::<Vec<_>>().join(" ");
        flatten(&tree, &[], is_public, &mut found);
        rest = &statement[end..];
    }
    found
}

/// Where the next statement begins: `use` stands first on its line, or after its visibility.
fn next_use(code: &str) -> Option<usize> {
    code.match_indices("use ").map(|(at, _)| at).find(|&at| {
        let before = code[..at].rsplit('\n').next().unwrap_or_default().trim();
        before.is_empty() || before == "pub" || before.starts_with("pub(") && before.ends_with(')')
    })
}

fn flatten(tree: &str, before: &[String], is_public: bool, found: &mut Vec<Import>) {
    let tree = tree.trim();
    if let Some((head, group)) = tree.split_once('{') {
        let mut path = before.to_vec();
        path.extend(segments(head));
        let group = group.trim_end().strip_suffix('}').unwrap_or(group);
        for part in split_group(group) {
            flatten(part, &path, is_public, found);
        }
        return;
    }
    if tree.is_empty() {
        return;
    }
    let (written, alias) = match tree.split_once(" as ") {
        Some((written, alias)) => (written, Some(alias.trim().to_owned())),
        None => (tree, None),
    };
    let mut path = before.to_vec();
    path.extend(segments(written));
    if path.len() > 1 && path.last().is_some_and(|segment| segment == "self") {
        path.pop();
    }
    let Some(last) = path.last().cloned() else { return };
    found.push(Import { path, name: alias.unwrap_or(last), is_public });
}

/// At the commas that are in no inner group.
fn split_group(group: &str) -> Vec<&str> {
    let mut parts = Vec::new();
    let mut depth = 0;
    let mut start = 0;
    for (at, c) in group.char_indices() {
        match c {
            '{' => depth += 1,
            '}' => depth -= 1,
            ',' if depth == 0 => {
                parts.push(&group[start..at]);
                start = at + 1;
            }
            _ => {}
        }
    }
    parts.push(&group[start..]);
    parts
}

fn segments(path: &str) -> Path {
    path.split("::")
        .map(str::trim)
        .filter(|segment| !segment.is_empty())
        .map(str::to_owned)
        .collect()
}

/// Paths in the code that begin with one of these names, `crate` and `super` for example.
pub fn paths_from(code: &str, heads: &BTreeSet<String>) -> BTreeSet<Path> {
    let is_name = |c: char| c.is_alphanumeric() || c == '_';
    let mut found = BTreeSet::new();
    let mut rest = code;
    while let Some(at) = rest.find(is_name) {
        let before = &rest[..at];
        let tail = &rest[at..];
        let end = tail.find(|c: char| !is_name(c) && c != ':').unwrap_or(tail.len());
        let path = segments(&tail[..end]);
        let is_whole = !before.ends_with("::") && !before.ends_with('.') && !before.ends_with('$');
        if is_whole && tail[..end].contains("::") && heads.contains(&path[0]) {
            found.insert(path);
        }
        rest = &tail[end.max(1)..];
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_are_taken_apart() {
        let code = "pub use a::{b::C, d::{self, E as F}};\n    use super::*;\nlet used = 1;\n";
        let found: Vec<_> = imports(code)
            .into_iter()
            .map(|import| (import.path.join("::"), import.name, import.is_public))
            .collect();
        let expected = [
            ("a::b::C", "C", true),
            ("a::d", "d", true),
            ("a::d::E", "F", true),
            ("super::*", "*", false),
        ];
        assert_eq!(found, expected.map(|(path, name, public)| (path.into(), name.into(), public)));
    }

    #[test]
    fn paths_are_found_in_code() {
        let heads = BTreeSet::from(["crate".to_owned(), "turn".to_owned()]);
        let code = "let x = crate::a::B::new(&turn::run(y.turn), other::turn::z, $crate::no);";
        let found: Vec<_> = paths_from(code, &heads).iter().map(|path| path.join("::")).collect();
        assert_eq!(found, ["crate::a::B::new", "turn::run"]);
    }
}
