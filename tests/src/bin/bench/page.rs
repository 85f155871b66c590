//! The page with all results. Each run replaces its own part and keeps the others.

use std::path::Path;

use crate::{languages, observability, simulate};

#[derive(Clone, Copy)]
pub enum Part {
    /// The beginning, without a heading of its own.
    Nodes,
    Languages,
    Observability,
    Simulation,
}

pub fn write(file: &Path, part: Part, text: &str) -> anyhow::Result<()> {
    let page = std::fs::read_to_string(file).unwrap_or_default();
    std::fs::write(file, replace(&page, part, text))?;
    println!("written to {}", file.display());
    Ok(())
}

fn replace(page: &str, part: Part, text: &str) -> String {
    let (rest, simulation) = cut(page, simulate::HEADING);
    let (rest, observability) = cut(rest, observability::HEADING);
    let (nodes, languages) = cut(rest, languages::HEADING);
    let mut parts = [nodes, languages, observability, simulation];
    parts[part as usize] = text;
    let parts: Vec<_> = parts.iter().map(|part| part.trim()).filter(|p| !p.is_empty()).collect();
    parts.join("\n\n") + "\n"
}

fn cut<'a>(text: &'a str, heading: &str) -> (&'a str, &'a str) {
    text.split_at(text.find(heading).unwrap_or(text.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_replaces_its_own_part() {
        let simulation = format!("{}\nold", simulate::HEADING);
        let languages = format!("{}\nnew", languages::HEADING);
        let page = replace("", Part::Simulation, &simulation);
        let page = replace(&page, Part::Nodes, "# Benchmarks\n");
        assert_eq!(page, format!("# Benchmarks\n\n{simulation}\n"));
        let page = replace(&page, Part::Languages, &languages);
        assert_eq!(page, format!("# Benchmarks\n\n{languages}\n\n{simulation}\n"));
        let page = replace(&page, Part::Nodes, "# Others");
        assert_eq!(page, format!("# Others\n\n{languages}\n\n{simulation}\n"));
    }
}
