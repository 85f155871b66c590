//! The page with all results. Each run replaces its own section and keeps the others.

use std::path::Path;

/// Replaces the section that has the same first line as `text`, or adds one.
pub fn write(file: &Path, text: &str) -> anyhow::Result<()> {
    let page = std::fs::read_to_string(file).unwrap_or_default();
    std::fs::write(file, replace(&page, text))?;
    println!("written to {}", file.display());
    Ok(())
}

fn replace(page: &str, text: &str) -> String {
    let mut sections = Vec::new();
    let mut rest = page;
    while !rest.is_empty() {
        let (section, later) = rest.split_at(rest.find("\n## ").map_or(rest.len(), |at| at + 1));
        sections.push(section.trim());
        rest = later;
    }
    match sections.iter_mut().find(|section| section.lines().next() == text.lines().next()) {
        Some(section) => *section = text.trim(),
        None => sections.push(text.trim()),
    }
    sections.join("\n\n") + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_replaces_its_own_section() {
        let page = replace("# Benchmarks\n", "## One\nold\n### Method\nold");
        let page = replace(&page, "## Two\nkept\n");
        let page = replace(&page, "## One\nnew");
        assert_eq!(page, "# Benchmarks\n\n## One\nnew\n\n## Two\nkept\n");
    }
}
