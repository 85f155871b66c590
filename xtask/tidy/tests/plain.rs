//! New Rust files are written plainly.

use std::collections::BTreeSet;

use stead_tidy::dense::{DenseForm, dense_forms};
use stead_tidy::{Source, all_sources, root};

const EXEMPT: &str = "xtask/lint/dense.txt";

#[test]
fn new_files_have_no_dense_forms() {
    let list = std::fs::read_to_string(root().join(EXEMPT)).expect("the list of exempt files");
    let faults = faults(&all_sources(), &list);
    assert!(faults.is_empty(), "\n{}", faults.join("\n"));
}

fn faults(files: &[Source], list: &str) -> Vec<String> {
    let mut exempt: BTreeSet<_> = list.lines().filter(|line| !line.starts_with('#')).collect();
    let mut faults = Vec::new();
    for Source { path, text } in files {
        if exempt.remove(path.as_str()) {
            continue;
        }
        match dense_forms(text) {
            Ok(forms) => {
                for (line, form) in forms {
                    faults.push(format!("{path}:{line}: {}", form.advice()));
                }
            }
            Err(error) => faults.push(format!("{path}:{}: {error}", error.span().start().line)),
        }
    }
    // Otherwise a new file of that name would not be checked.
    for path in exempt {
        faults.push(format!("{EXEMPT} lists {path}, which is gone; remove that line"));
    }
    faults
}

#[test]
fn only_listed_files_are_exempt_and_they_must_exist() {
    let dense = |path: &str| Source { path: path.into(), text: "\nconst F: F = |it| it;".into() };
    let broken = Source { path: "broken.rs".into(), text: "struct;".into() };
    let files = [dense("old.rs"), dense("new.rs"), broken];
    assert_eq!(
        faults(&files, "# A comment.\ngone.rs\nold.rs\n"),
        [
            "new.rs:2: name the closure's argument after the thing, not `it`",
            "broken.rs:1: expected identifier",
            "xtask/lint/dense.txt lists gone.rs, which is gone; remove that line",
        ]
    );
}

/// Checks each piece of code as the body of a function.
#[track_caller]
fn check(expected: &[DenseForm], bodies: &[&str]) {
    for body in bodies {
        let found = dense_forms(&format!("fn f() {{ {body} }}")).expect("Rust");
        let forms: Vec<_> = found.into_iter().map(|(_, form)| form).collect();
        assert_eq!(forms, expected, "{body}");
    }
}

#[test]
fn a_tuple_that_is_taken_apart_at_once_is_dense() {
    let dense = ["let (a, mut b) = (x, y);", "let (a, b): (u8, u8) = (1, 2);", "(a, b) = (x, y);"];
    check(&[DenseForm::TupleAssignment], &dense);
    check(&[], &["let (a, b) = channel();", "let pair = (x, y);", "(a, b) = split(x);"]);
    check(&[], &["let (Some(a), Some(b)) = (x, y) else { return };", "if let (1, b) = (x, y) {}"]);
}

#[test]
fn a_match_on_a_boolean_is_dense() {
    let dense = ["match a { true => 1, false => 2 }", "match a { false if b => 1, _ => 2 }"];
    check(&[DenseForm::MatchOnBoolean], &dense);
    check(&[], &["match a { Some(true) => 1, _ => 2 }", "match a { 1 => true, _ => false }"]);
}

#[test]
fn a_filter_that_ignores_its_item_is_dense() {
    check(&[DenseForm::FilterAsCondition], &["a.filter(|_| b)", "a.filter(move |_: &u8| b)"]);
    check(&[], &["a.filter(|(_, b)| *b)", "a.filter(is_due)", "a.map(|_| b)"]);
}

#[test]
fn a_string_as_an_error_is_dense_unless_a_trait_asks_for_it() {
    let dense = [
        "fn g() -> Result<Vec<(u8, u8)>, String> {}",
        "type R<T> = std::result::Result<T, std::string::String>;",
        "a.collect::<Result<Vec<_>, String>>()",
        "trait T { fn g() -> Result<(), String>; }",
        "impl S { fn g() -> Result<(), String> {} }",
        "impl T for S { fn g() { let a: Result<(), String>; } }",
    ];
    check(&[DenseForm::StringAsError], &dense);
    check(&[], &["let a: Result<String, E>;", "let a: Result<BTreeMap<u8, String>>;"]);
    check(&[], &["impl T for S { fn g() -> Result<(), String> {} }"]);
}

#[test]
fn a_closure_argument_named_it_is_dense() {
    let dense = ["a.map(|it| it.b)", "a.map(|(_, &it)| it)", "a.fold(0, async |b, it: u8| b)"];
    check(&[DenseForm::ArgumentNamedIt], &dense);
    check(&[], &["a.map(|item| item.b)", "a | it | b"]);
}

#[test]
fn macros_are_searched_but_not_texts_and_comments() {
    let in_macros = [
        "assert!(a.any(|it| it), \"no\");",
        "let a = vec![b.map(|it| it); 2];",
        "select! { a = b => { c.map(|it| it); } }",
    ];
    check(&[DenseForm::ArgumentNamedIt], &in_macros);
    check(&[], &["println!(\"let (a, b) = (x, y);\");", "/* a.filter(|_| b) */"]);
}
