//! The pages with the results. A run replaces its own table, and keeps the text around it.

use std::path::Path;

const END: &str = "<!-- bench: end -->\n";

/// Replaces what stands between `<!-- bench: NAME -->` and the next [`END`], or appends all three.
pub fn write(file: &Path, name: &str, table: &str) -> anyhow::Result<()> {
    let page = std::fs::read_to_string(file).unwrap_or_default();
    std::fs::write(file, replace(&page, name, table))?;
    println!("written to {}", file.display());
    Ok(())
}

fn replace(page: &str, name: &str, table: &str) -> String {
    let start = format!("<!-- bench: {name} -->\n");
    let (before, rest) = page.split_once(&start).unwrap_or((page, ""));
    let after = rest.split_once(END).map_or(rest, |(_, after)| after);
    format!("{before}{start}\n{table}\n{END}{after}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_replaces_its_own_table() {
        let page = replace("# Benchmarks\n", "one", "old\n") + "Method\n";
        let page = replace(&page, "two", "kept\n");
        let page = replace(&page, "one", "new\n");
        let tables = ["<!-- bench: one -->\n\nnew\n\n", "<!-- bench: two -->\n\nkept\n\n"];
        assert_eq!(page, format!("# Benchmarks\n{}{END}Method\n{}{END}", tables[0], tables[1]));
    }
}
