//! Every relative link in Markdown, and every page of the manual that another file names, exists.

use std::collections::BTreeSet;
use std::path::Path;

use stead_tidy::markdown::{Part, parts};
use stead_tidy::{root, text_files};

/// Recordings keep the names of their release, and this file has broken links on purpose.
const EXEMPT: &[&str] = &["tests/releases/", "xtask/tidy/tests/links.rs"];

#[test]
fn links_and_named_pages_exist() {
    let files = text_files(&Path::new(env!("CARGO_TARGET_TMPDIR")).join("links.git"));
    assert!(files.iter().any(|file| file.path == "README.md"), "no pages were found");
    let mut faults = Vec::new();
    for file in files.iter().filter(|file| !EXEMPT.iter().any(|it| file.path.starts_with(it))) {
        let mut targets = named_pages(&file.text);
        if file.path.ends_with(".md") {
            targets.extend(links(&file.path, &file.text));
        }
        for (line, target) in BTreeSet::from_iter(targets) {
            if !exists(&target) {
                faults.push(format!("{}:{line}: there is no {target}", file.path));
            }
        }
    }
    assert!(faults.is_empty(), "\n{}", faults.join("\n"));
}

/// `target` is a path from the root, perhaps with an anchor.
fn exists(target: &str) -> bool {
    match target.split_once('#') {
        Some((path, anchor)) if path.ends_with(".md") => std::fs::read_to_string(root().join(path))
            .is_ok_and(|page| anchors(&page).contains(anchor)),
        Some((path, _)) => root().join(path).exists(),
        None => root().join(target).exists(),
    }
}

fn prose(page: &str) -> impl Iterator<Item = (usize, &str)> {
    parts(page).into_iter().filter_map(|(number, part)| match part {
        Part::Prose(line) => Some((number, line)),
        Part::Code { .. } => None,
    })
}

/// The targets of a page's relative links and images, from the root, with their lines.
fn links(path: &str, page: &str) -> Vec<(usize, String)> {
    let folder = &path[..path.rfind('/').map_or(0, |slash| slash + 1)];
    let mut links = Vec::new();
    for (number, line) in prose(page) {
        let line: String = line.split('`').step_by(2).collect();
        let inline = ["](", "src=\"", "href=\""].map(|start| line.split(start).skip(1));
        let defined = line.strip_prefix('[').and_then(|line| line.split_once("]: "));
        for rest in inline.into_iter().flatten().chain(defined.map(|(_, rest)| rest)) {
            let target = rest.split([')', ' ', '"']).next().unwrap_or_default();
            match target.chars().next() {
                _ if target.contains(':') => {}
                Some('#') => links.push((number, format!("{path}{target}"))),
                Some('/') => links.push((number, target[1..].to_owned())),
                _ => links.push((number, format!("{folder}{target}"))),
            }
        }
    }
    links
}

/// The words of the form `docs/PAGE.md`, with their lines. Those of other projects are in URLs.
fn named_pages(text: &str) -> Vec<(usize, String)> {
    let is_in_path = |c: char| c.is_ascii_alphanumeric() || "/._-#".contains(c);
    let mut pages = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        for word in line.split(|c| !is_in_path(c)) {
            let word = word.trim_start_matches(['.', '/']).trim_end_matches('.');
            if word.starts_with("docs/") && (word.ends_with(".md") || word.contains(".md#")) {
                pages.push((number, word.to_owned()));
            }
        }
    }
    pages
}

/// The anchors that GitHub gives to the headings of a page.
fn anchors(page: &str) -> BTreeSet<String> {
    let mut anchors = BTreeSet::new();
    for (_, line) in prose(page).filter(|(_, line)| line.starts_with('#')) {
        let Some(heading) = line.trim_start_matches('#').strip_prefix(' ') else { continue };
        let mut pieces = heading.trim().split("](");
        let first = pieces.next().unwrap_or_default();
        let after_links = pieces.map(|piece| piece.split_once(')').map_or(piece, |(_, rest)| rest));
        let mut name = [first].into_iter().chain(after_links).collect::<String>().to_lowercase();
        name.retain(|c| c.is_alphanumeric() || " -_".contains(c));
        let name = name.replace(' ', "-");
        let (mut anchor, mut repeats) = (name.clone(), 0);
        while !anchors.insert(anchor) {
            repeats += 1;
            anchor = format!("{name}-{repeats}");
        }
    }
    anchors
}

#[test]
fn links_are_found_outside_of_code() {
    let page = "[`a`](a.md#b) [up](../c) [web](https://d.example) `[e](f)`\n```\n[g](h)\n```\n![i](#j)\n[k]: l.md";
    let found = [(1, "x/a.md#b"), (1, "x/../c"), (5, "x/y.md#j"), (6, "x/l.md")];
    assert_eq!(links("x/y.md", page), found.map(|(line, target)| (line, target.to_owned())));
}

#[test]
fn pages_are_found_in_comments_and_not_in_urls() {
    let text = "// See docs/a/b.md.\n\"../docs/c.md#d\" https://e.example/docs/f.md";
    assert_eq!(named_pages(text), [(1, "docs/a/b.md".into()), (2, "docs/c.md#d".into())]);
}

#[test]
fn anchors_are_those_of_github() {
    let page = "# Tokens, in `five_x` [minutes](a.md)\n## Limits\n```\n# code\n```\n### Limits\n";
    assert_eq!(Vec::from_iter(anchors(page)), ["limits", "limits-1", "tokens-in-five_x-minutes"]);
}

#[test]
fn a_missing_file_or_anchor_does_not_exist() {
    assert!(exists("xtask/tidy") && exists("CONTRIBUTING.md#contributing"));
    assert!(!exists("docs/none.md") && !exists("CONTRIBUTING.md#none"));
}
