//! Reads declarations from formatted source text.

/// The identifier with which a text begins.
pub fn word(text: &str) -> &str {
    text.split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap_or_default()
}

/// Splits a text that begins with a bracket into what the bracket holds, divided at its commas, and the rest.
pub fn bracket(text: &str) -> (Vec<&str>, &str) {
    let (mut parts, mut depth, mut start) = (Vec::new(), 0, 1);
    for (at, c) in text.char_indices() {
        let is_arrow = text[..at].ends_with(['-', '=']);
        match c {
            '(' | '[' | '{' | '<' => depth += 1,
            '>' if is_arrow => {}
            ')' | ']' | '}' | '>' => depth -= 1,
            _ => {}
        }
        if depth == 0 || depth == 1 && c == ',' {
            parts.extend(Some(text[start..at].trim()).filter(|part| !part.is_empty()));
            start = at + 1;
        }
        if depth == 0 {
            return (parts, &text[start..]);
        }
    }
    panic!("a bracket is not closed: {text}")
}

/// What follows the generic parameters with which a text may begin.
pub fn after_generics(text: &str) -> &str {
    if text.starts_with('<') { bracket(text).1 } else { text }
}

/// The lines that begin with exactly this many spaces, each with all the text from there on.
pub fn at_indent(text: &str, indent: usize) -> impl Iterator<Item = (&str, &str)> {
    let mut at = 0;
    text.split_inclusive('\n').filter_map(move |line| {
        let rest = &text[at..];
        at += line.len();
        let code = line.trim_start_matches(' ');
        let is_it = line.len() - code.len() == indent && !code.trim().is_empty();
        is_it.then(|| (code.trim_end(), &rest[indent..]))
    })
}

/// The lines inside of the declaration at the margin with which a text begins.
pub fn body(text: &str) -> &str {
    let (first, rest) = text.split_once('\n').unwrap_or((text, ""));
    if first.ends_with([';', '}']) {
        return "";
    }
    &rest[..rest.find("\n}").unwrap_or(rest.len())]
}

pub fn on_one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// The text without the lines that are comments.
pub fn without_comments(text: &str) -> String {
    let is_comment =
        |line: &str| ["//", "/*", "* ", "*/"].iter().any(|it| line.starts_with(it)) || line == "*";
    text.split_inclusive('\n').filter(|line| !is_comment(line.trim())).collect()
}
