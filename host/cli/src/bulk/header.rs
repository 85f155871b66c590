//! Finds the header of a CSV file. The names of the request's fields show it, and the separator.

use std::cmp::Reverse;

use crate::bulk::csv::{self, CsvCell, CsvRecord, CsvSyntax, SEPARATORS};
use crate::bulk::form::RequestForm;
use crate::bulk::text_lines::TextLines;
use crate::failed::Failed;
use crate::limits::BULK_TITLE_ROWS_MAX;
use stead_common::names;

pub const ANOTHER_HEADER: &str =
    "this is another header than the first; move its rows to a file of their own";

/// The header, if the whole file has the form in which `stead sql` exports: a byte order mark, CRLF, commas, and
/// quotes around every name and text.
pub fn of_export(lines: &mut TextLines) -> Result<Option<CsvRecord>, Failed> {
    let syntax = CsvSyntax::plain(',');
    lines.rewind()?;
    let Ok(Some(header)) = csv::record(lines, syntax) else { return Ok(None) };
    if !header.has_mark || header.end != "\r\n" || !header.cells.iter().all(|cell| cell.is_quoted) {
        return Ok(None);
    }
    let is_exported = |cell: &CsvCell| {
        let is_number = || cell.text.parse::<f64>().is_ok() && !cell.text.contains('E');
        cell.is_quoted || matches!(&*cell.text, "" | "true" | "false") || is_number()
    };
    loop {
        match csv::record(lines, syntax) {
            Ok(None) => return Ok(Some(header)),
            Ok(Some(row))
                if row.cells.len() == header.cells.len() && row.cells.iter().all(is_exported) => {}
            _ => return Ok(None),
        }
    }
}

/// The first row that names the most fields, with its separator. Refuses it if an earlier row is a header too.
pub fn find(lines: &mut TextLines, form: &RequestForm) -> Result<(char, CsvRecord), Failed> {
    let mut best = None;
    let mut best_rank = (0, Reverse(0));
    let mut first_header = i64::MAX;
    for separator in SEPARATORS {
        lines.rewind()?;
        let mut rows = 0;
        while rows < BULK_TITLE_ROWS_MAX {
            let row = csv::record(lines, CsvSyntax::plain(separator));
            rows += usize::from(!matches!(&row, Ok(Some(row)) if row.is_empty()));
            // With the wrong separator, quotes are in the wrong places.
            let Ok(row) = row else { continue };
            let Some(row) = row else { break };
            let cells = row.trimmed();
            let is_one = |cell: &&&str| cells.len() > 1 || !cell.contains(SEPARATORS);
            let fields: Vec<_> =
                cells.iter().filter(is_one).filter_map(|cell| form.likely_field(cell)).collect();
            let could_be_header = fields.len() > 1 || fields.iter().any(|path| form.is_key(path));
            if could_be_header && !is_remark(&cells) {
                first_header = first_header.min(row.line);
            }
            let rank = (fields.len(), Reverse(row.line));
            if rank > best_rank {
                best = Some((separator, row));
                best_rank = rank;
            }
        }
    }
    match best {
        Some((_, row)) if first_header < row.line => Err(lines.fault(
            row.line,
            format!("this is another header than line {first_header}; move its rows to a file of their own"),
        )),
        Some(best) => Ok(best),
        None => {
            let fields: Vec<_> = form.message.fields().collect();
            Err(Failed::usage(format!(
                "{} has no header that names a field of {} ({}); add one, or pass --column COLUMN=FIELD",
                lines.name,
                form.message.name(),
                names::listed(fields.iter().map(|field| field.name()))
            )))
        }
    }
}

/// As in `Printed:,2024-01-31` or `# a comment`.
pub fn is_remark(cells: &[&str]) -> bool {
    cells.first().is_some_and(|first| {
        first.ends_with(':') || first.starts_with("# ") || first.starts_with("sep=")
    })
}
