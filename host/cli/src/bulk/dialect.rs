//! The meaning of a CSV file's quotes, spaces, backslashes and apostrophes, which depends on the file's maker.
//!
//! Stead knows its own files by their form. In any other file, a cell that two makers would mean differently is
//! rejected, until an option says which is meant.

use std::borrow::Cow;

use crate::args::{ExactFormat, SpellingArgs};
use crate::bulk::cells::{CellFault, CellOrigin, CellType};
use crate::bulk::column::CellValue;
use crate::bulk::csv::{self, CsvCell, CsvRecord, CsvSyntax};
use crate::bulk::database::{self, NULL_ESCAPE};
use crate::bulk::form::ADDED_COLUMNS;

const USUAL_NULLS: [&str; 7] =
    [NULL_ESCAPE, "NULL", "null", "(null)", "(NULL)", "<null>", "[NULL]"];
const NAME_THE_FORMAT: &str =
    "pass --exact=text for the text format of PostgreSQL or MySQL, or else --exact=csv";

pub struct CsvDialect {
    pub syntax: CsvSyntax,
    pub origin: CellOrigin,
    /// A file of rejected lines is always CSV, but its cells keep the escapes and marks of the original.
    pub has_rejected_lines: bool,
    /// Whether `""` differs from a cell with nothing in it.
    pub has_empty_texts: bool,
    pub has_backslashes: bool,
    /// A backslash that is no escape rules out the text format.
    has_plain_backslashes: bool,
    has_null_escapes: bool,
    /// If every cell has quotes, they do not tell a text from a mark for null.
    has_only_quotes: bool,
    has_padding: bool,
    format: Option<ExactFormat>,
    nulls: Vec<String>,
}

impl CsvDialect {
    pub fn new(
        separator: char,
        header: &CsvRecord,
        is_export: bool,
        spelling: &SpellingArgs,
    ) -> Self {
        let origin = match spelling.exact {
            None | Some(None) if is_export => CellOrigin::Export,
            None => CellOrigin::Unknown,
            Some(_) => CellOrigin::Program,
        };
        let has_null_escapes = spelling.null.iter().any(|mark| mark == NULL_ESCAPE);
        let format = match spelling.exact {
            Some(Some(format)) => Some(format),
            Some(None) if separator == '\t' && has_null_escapes => Some(ExactFormat::Text),
            _ => is_export.then_some(ExactFormat::Csv),
        };
        let has_rejected_lines =
            header.cells.iter().any(|cell| ADDED_COLUMNS.contains(&&*cell.text));
        let has_quoted_names = header.cells.iter().any(|cell| cell.is_quoted);
        let mut syntax = CsvSyntax::plain(separator);
        if format == Some(ExactFormat::Text) && !has_rejected_lines {
            syntax.escaped_line_end = Some(header.end);
            syntax.has_quotes = has_quoted_names || matches!(separator, ',' | ';');
        }
        // No database writes any of these by default.
        let is_from_a_person = header.has_mark
            || header.line > 1
            || separator == ';'
            || header.cells.iter().any(|cell| cell.trimmed() != cell.text);
        Self {
            syntax,
            origin,
            has_rejected_lines,
            has_empty_texts: origin != CellOrigin::Unknown || !has_quoted_names,
            has_backslashes: false,
            has_plain_backslashes: false,
            has_null_escapes,
            has_only_quotes: has_quoted_names
                && (!is_export || !spelling.null.is_empty())
                && format != Some(ExactFormat::Text),
            has_padding: origin == CellOrigin::Unknown && is_from_a_person && !has_rejected_lines,
            format,
            nulls: spelling.null.clone(),
        }
    }

    pub fn survey(&mut self, cell: &CsvCell) {
        if cell.text.contains('\\') {
            self.has_backslashes = true;
            self.has_plain_backslashes |= database::unescaped(&cell.text).is_none();
        }
        self.has_null_escapes |=
            self.nulls.is_empty() && !cell.is_quoted && cell.text == NULL_ESCAPE;
        self.has_only_quotes &= cell.is_quoted;
    }

    /// Nothing but its backslashes suggests that MySQL wrote the file, so they stay as they are.
    pub fn warning_of_escapes(&self) -> Option<String> {
        let has_only_escapes = self.has_backslashes && !self.has_plain_backslashes;
        let is_open = self.format.is_none() && !self.may_have_escapes();
        (has_only_escapes && is_open).then(|| {
            format!("the backslashes are kept, but all of them could be escapes; {NAME_THE_FORMAT}")
        })
    }

    fn may_have_escapes(&self) -> bool {
        self.format.is_none() && (self.syntax.separator == '\t' || self.has_null_escapes)
    }

    /// Refuses a row whose cells would end elsewhere in the text format, because that puts other rows in doubt too.
    pub fn check_bounds(&self, row: &CsvRecord, header: &CsvRecord) -> Result<(), CellFault> {
        if !self.may_have_escapes()
            || self.has_rejected_lines
            || self.has_padding && !self.has_null_escapes
        {
            return Ok(());
        }
        let doubt = |what: &str| CellFault::Ambiguous(format!("{what}; {NAME_THE_FORMAT}"));
        if row.end == "\r" && header.end != "\r" {
            return Err(doubt("a carriage return can end the line or belong to a cell"));
        }
        let may_lack_quotes =
            self.syntax.separator == '\t' && !header.cells.iter().any(|cell| cell.is_quoted);
        for CsvCell { text, is_quoted } in &row.cells {
            let needs_quotes = text.is_empty() || text.contains(['"', ',', ';', '\t', '\r', '\n']);
            if *is_quoted && may_lack_quotes && (self.has_null_escapes || !needs_quotes) {
                return Err(doubt("has quotes that may belong to its text").about(text));
            }
            if !is_quoted && text.strip_suffix('\\').and_then(database::unescaped).is_some() {
                return Err(doubt("may go on after its last backslash").about(text));
            }
        }
        Ok(())
    }

    /// The cell without its padding, and without the apostrophe that Stead has put before it.
    pub fn text<'a>(&self, cell: &'a CsvCell) -> &'a str {
        match cell.text.strip_prefix('\'') {
            Some(rest) if self.has_rejected_lines && csv::needs_guard(rest) => rest,
            Some(rest) if self.origin == CellOrigin::Export && csv::is_formula(rest) => rest,
            _ if self.has_padding => cell.trimmed(),
            _ => &cell.text,
        }
    }

    /// Whether quotes in the file of rejected lines would change the cell's meaning, or hide its doubt.
    pub fn must_stay_bare(&self, cell: &CsvCell) -> bool {
        let text = self.text(cell);
        let is_doubtful = !cell.is_quoted && text.trim() != text || self.may_be_null(cell);
        self.is_null(cell) || is_doubtful
    }

    fn may_be_null(&self, cell: &CsvCell) -> bool {
        let has_known_null = !self.nulls.is_empty()
            || self.format == Some(ExactFormat::Text) && self.has_null_escapes;
        (!cell.is_quoted || self.has_only_quotes)
            && !has_known_null
            && USUAL_NULLS.contains(&self.text(cell))
    }

    fn is_null_mark(&self, text: &str) -> bool {
        self.nulls.iter().any(|mark| mark == text)
    }

    fn is_null(&self, cell: &CsvCell) -> bool {
        let text = self.text(cell);
        if cell.is_quoted {
            return text.is_empty() && !self.has_empty_texts
                || self.has_only_quotes && self.is_null_mark(text);
        }
        if self.is_null_mark(text) {
            return true;
        }
        if self.format == Some(ExactFormat::Text) {
            return text == NULL_ESCAPE;
        }
        text.is_empty() && (self.nulls.is_empty() || self.origin != CellOrigin::Program)
    }

    /// A fault is the rest of a sentence that begins with the cell.
    pub fn value<'a>(&self, cell: &'a CsvCell, of: &CellType) -> Result<CellValue<'a>, CellFault> {
        let mut text = self.text(cell);
        // MySQL puts quotes around its date 0000-00-00.
        if self.is_null(cell) || *of == CellType::Time && self.is_null_mark(text) {
            return Ok(CellValue::Null);
        }
        let is_value =
            matches!(of, CellType::Enum(values) if values.get_value_by_name(text).is_some());
        if self.may_be_null(cell) && !is_value {
            return Err(CellFault::Invalid(format!(
                "may stand for null; pass --null '{text}' if it does, or else --null ''"
            )));
        }
        if text.contains('\\') {
            let unescaped = database::unescaped(text);
            if self.format == Some(ExactFormat::Text) {
                let fault = || {
                    CellFault::Invalid("has a backslash that is no escape; pass --exact=csv".into())
                };
                return unescaped.map(|text| CellValue::Text(text.into())).ok_or_else(fault);
            }
            if self.may_have_escapes() && unescaped.is_some() {
                return Err(CellFault::Invalid(format!("may have escapes; {NAME_THE_FORMAT}")));
            }
        }
        if self.origin == CellOrigin::Unknown {
            text = self.repaired(text, cell.is_quoted, of)?;
        }
        Ok(CellValue::Text(Cow::Borrowed(text)))
    }

    /// Spaces and guards mean nothing around a number or a date, but may belong to a text.
    fn repaired<'a>(
        &self,
        text: &'a str,
        is_quoted: bool,
        of: &CellType,
    ) -> Result<&'a str, CellFault> {
        let after_apostrophe = text.strip_prefix('\'').filter(|rest| csv::needs_guard(rest));
        let guarded = after_apostrophe.or_else(|| text.strip_prefix("=\"")?.strip_suffix('"'));
        if *of != CellType::Text {
            return Ok(guarded.unwrap_or(text).trim());
        }
        let what = if guarded.is_some() && !self.has_rejected_lines {
            "begins with a sign that may only be meant for a spreadsheet; remove it, or pass --exact to keep it"
        } else if !is_quoted && text.trim() != text {
            "begins or ends with white space; remove it, or pass --exact to keep it"
        } else {
            return Ok(text);
        };
        Err(CellFault::Invalid(what.into()))
    }
}
