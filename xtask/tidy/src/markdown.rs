//! Splits a Markdown page into prose and fenced code.

/// A line of prose, or a fenced block with its fences.
pub enum Part<'a> {
    Prose(&'a str),
    Code { open: &'a str, body: Vec<&'a str>, close: &'a str },
}

/// The parts of a page, each with the number of its first line.
pub fn parts(page: &str) -> Vec<(usize, Part<'_>)> {
    let mut parts = Vec::new();
    let mut lines = (1..).zip(page.lines());
    while let Some((number, open)) = lines.next() {
        let Some(fence) = fence(open) else {
            parts.push((number, Part::Prose(open)));
            continue;
        };
        let (mut body, mut close) = (Vec::new(), "");
        for (_, line) in lines.by_ref() {
            if line.trim().starts_with(fence) && self::fence(line) == Some(line.trim()) {
                close = line;
                break;
            }
            body.push(line);
        }
        parts.push((number, Part::Code { open, body, close }));
    }
    parts
}

/// The language that an opening fence names.
pub fn language(open: &str) -> &str {
    let info = open.trim_start().trim_start_matches(['`', '~']).trim_start();
    info.split([' ', ',']).next().unwrap_or_default()
}

/// The backticks or tildes with which a line opens or closes a block.
fn fence(line: &str) -> Option<&str> {
    let line = line.trim_start();
    let mark = line.chars().next().filter(|mark| ['`', '~'].contains(mark))?;
    let rest = line.trim_start_matches(mark);
    let fence = &line[..line.len() - rest.len()];
    (fence.len() >= 3 && !rest.contains('`')).then_some(fence)
}
