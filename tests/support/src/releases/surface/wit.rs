//! The contract. Its types are structural, so any change of a declaration is a new name.

use super::Surface;
use super::declarations::{at_indent, body, on_one_line, without_comments};
use crate::releases::Build;

pub fn names(build: &Build) -> Surface {
    let text = without_comments(&build.read("wit/function.wit"));
    let mut names = Surface::new();
    for (head, rest) in at_indent(&text, 0).filter(|(head, _)| *head != "}") {
        let head = head.trim_end_matches([' ', '{', ';']);
        names.insert(format!("wit {head}"));
        for (line, rest) in at_indent(body(rest), 4) {
            let end = match line {
                _ if line.starts_with(['}', ')']) || line.starts_with("use ") => continue,
                _ if line.ends_with('{') => rest.find("\n    }"),
                _ => rest.find(';'),
            };
            names.insert(format!("wit {head}: {}", on_one_line(&rest[..end.expect("an end")])));
        }
    }
    names
}
