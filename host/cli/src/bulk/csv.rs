//! The records of a CSV file, or of a file in the text format of PostgreSQL and MySQL.
//!
//! The crate `csv` takes the rest of a file for one cell if a quote is not closed, and does not say which cells had quotes.

use crate::bulk::database::ends_in_escape;
use crate::bulk::text_lines::TextLines;
use crate::failed::Failed;
use crate::limits::{BULK_COLUMNS_MAX, BULK_LINE_BYTES_MAX};

pub const SEPARATORS: [char; 4] = [',', ';', '\t', '|'];
/// A spreadsheet computes a cell that begins with one of these, even in quotes.
const FORMULA_SIGNS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];
const QUOTES: &str = "put the whole cell in quotes and double each quote in it, \
    or pass --exact=text for the text format of PostgreSQL or MySQL";

/// The signs that end a cell and a record.
#[derive(Clone, Copy)]
pub struct CsvSyntax {
    pub separator: char,
    pub has_quotes: bool,
    /// Set if backslashes escape. Only this line end then ends a record, because MySQL escapes no other.
    pub escaped_line_end: Option<&'static str>,
}

pub struct CsvRecord {
    /// Where it begins.
    pub line: i64,
    pub cells: Vec<CsvCell>,
    /// Whether a byte order mark stands before it.
    pub has_mark: bool,
    /// Empty at the end of the file.
    pub end: &'static str,
}

/// A cell without its quotes, but with its spaces and backslashes.
#[derive(Clone, Default)]
pub struct CsvCell {
    pub text: String,
    pub is_quoted: bool,
}

impl CsvSyntax {
    pub fn plain(separator: char) -> Self {
        Self { separator, has_quotes: true, escaped_line_end: None }
    }

    fn find(self, sign: char, text: &str, from: usize) -> Option<usize> {
        let mut places = text[from..].match_indices(sign).map(|(at, _)| from + at);
        places.find(|at| self.escaped_line_end.is_none() || !ends_in_escape(&text[..*at]))
    }
}

impl CsvRecord {
    pub fn trimmed(&self) -> Vec<&str> {
        self.cells.iter().map(CsvCell::trimmed).collect()
    }

    pub fn is_empty(&self) -> bool {
        self.cells.iter().all(|cell| cell.trimmed().is_empty())
    }
}

impl CsvCell {
    /// Keeps white space only within quotes.
    pub fn trimmed(&self) -> &str {
        if self.is_quoted { &self.text } else { self.text.trim() }
    }
}

pub fn record(lines: &mut TextLines, syntax: CsvSyntax) -> Result<Option<CsvRecord>, Failed> {
    let Some(mut text) = lines.next()? else { return Ok(None) };
    let line = lines.number;
    let has_mark = lines.had_mark;
    while let Some(end) = syntax.escaped_line_end {
        if let Some(rest) = lines.end.strip_suffix(end)
            && !ends_in_escape(&text)
        {
            text += rest;
            break;
        }
        if text.len() > BULK_LINE_BYTES_MAX {
            return Err(lines.fault(
                line,
                format!("it is longer than the limit of {BULK_LINE_BYTES_MAX} bytes"),
            ));
        }
        if !lines.append_next(&mut text)? {
            break;
        }
    }
    let cells = cells(text, line, lines, syntax)?;
    Ok(Some(CsvRecord { line, cells, has_mark, end: lines.end }))
}

fn cells(
    mut text: String,
    line: i64,
    lines: &mut TextLines,
    syntax: CsvSyntax,
) -> Result<Vec<CsvCell>, Failed> {
    let mut cells = Vec::new();
    let mut at = 0;
    let end_from = |text: &str, at| syntax.find(syntax.separator, text, at).unwrap_or(text.len());
    while at <= text.len() {
        if cells.len() == BULK_COLUMNS_MAX {
            return Err(lines
                .fault(line, format!("it has more than the limit of {BULK_COLUMNS_MAX} cells")));
        }
        let mut end = end_from(&text, at);
        if let Some(quoted) = text[at..end].trim_start().strip_prefix('"')
            && syntax.has_quotes
        {
            let start = end - quoted.len();
            let Some(close) = closing_quote(&mut text, start, lines, syntax)? else {
                return Err(lines.fault(line, format!("a quote is not closed; {QUOTES}")));
            };
            end = end_from(&text, close);
            if !text[close + 1..end].trim().is_empty() {
                return Err(lines.fault(line, format!("a cell goes on after its quotes; {QUOTES}")));
            }
            cells.push(CsvCell { text: text[start..close].replace("\"\"", "\""), is_quoted: true });
        } else {
            cells.push(CsvCell { text: text[at..end].into(), is_quoted: false });
        }
        at = end + syntax.separator.len_utf8();
    }
    Ok(cells)
}

/// Appends lines to `text` until it has that quote.
fn closing_quote(
    text: &mut String,
    mut at: usize,
    lines: &mut TextLines,
    syntax: CsvSyntax,
) -> Result<Option<usize>, Failed> {
    while text.len() <= BULK_LINE_BYTES_MAX {
        match syntax.find('"', text, at) {
            Some(quote) if text[quote + 1..].starts_with('"') => at = quote + 2,
            Some(quote) => return Ok(Some(quote)),
            None => {
                at = text.len();
                if !lines.append_next(text)? {
                    break;
                }
            }
        }
    }
    Ok(None)
}

/// A cell for a file of rejected lines, which a spreadsheet leaves as it is.
pub fn text_cell(text: &str) -> String {
    let guard = if needs_guard(text) { "'" } else { "" };
    ["\"", guard, &text.replace('"', "\"\""), "\""].concat()
}

/// The same, but without quotes where that is safe. Quotes would turn a mark for null into a text.
pub fn bare_cell(text: &str) -> String {
    if text.contains(SEPARATORS) || text.contains(['"', '\r', '\n']) {
        return text_cell(text);
    }
    if needs_guard(text) { format!("'{text}") } else { text.into() }
}

/// Whether a spreadsheet would compute it, apart from its apostrophes. An export guards exactly these texts.
pub fn is_formula(text: &str) -> bool {
    visible(text).starts_with(FORMULA_SIGNS)
        || text.trim_start_matches('\'').starts_with(['\t', '\r', '\n'])
}

/// Whether a spreadsheet would make a formula, a number or a date of it.
pub fn needs_guard(text: &str) -> bool {
    let visible = visible(text);
    is_formula(text)
        || visible.starts_with(|sign: char| sign.is_ascii_digit())
            && visible.bytes().all(|sign| matches!(sign, b'+'..=b':' | b' ' | b'%' | b'e' | b'E'))
}

fn visible(text: &str) -> &str {
    text.trim_start_matches('\'')
        .trim_start_matches(|sign: char| sign.is_whitespace() || sign.is_control())
}
