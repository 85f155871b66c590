//! The rows of a CSV file.
//!
//! Only titles, empty rows and repetitions of the header are left out. A line above the header that could be data is
//! refused, and so are a row of totals and a second header with other columns.

use std::collections::HashSet;

use prost_reflect::DynamicMessage;

use crate::args::DecimalMark;
use crate::bulk::cells::{CellFault, CellOrigin};
use crate::bulk::column::{self, CellValue, FieldColumn};
use crate::bulk::column_names::loose;
use crate::bulk::csv::{self, CsvCell, CsvRecord};
use crate::bulk::dialect::CsvDialect;
use crate::bulk::form::{ADDED_COLUMNS, InputLine, RequestForm};
use crate::bulk::header::{self, ANOTHER_HEADER};
use crate::bulk::numbers;
use crate::bulk::text_lines::TextLines;
use crate::bulk::totals::{self, RowRole, RunningTotals};
use crate::failed::Failed;
use stead_common::text::clip;

pub struct Sheet {
    pub lines: TextLines,
    /// That of the file of rejected lines, where a comma implies decimal points, and a tab possible escapes.
    pub written_separator: &'static str,
    dialect: CsvDialect,
    header: CsvRecord,
    names: Vec<String>,
    columns: Vec<Option<FieldColumn>>,
    keys: Vec<usize>,
    /// Up to the last column that has a name.
    width: usize,
    /// The number of cells in the shortest row.
    cells_min: usize,
    has_short_rows: bool,
    has_repeated_header: bool,
}

impl Sheet {
    pub fn open(mut lines: TextLines, form: &RequestForm) -> Result<Self, Failed> {
        let export = header::of_export(&mut lines)?;
        let is_export = export.is_some();
        let (separator, header) = match export {
            Some(header) => (',', header),
            None => header::find(&mut lines, form)?,
        };
        let dialect = CsvDialect::new(separator, &header, is_export, &form.spelling);
        let name = |cell: &CsvCell| {
            let text = dialect.text(cell);
            if cell.is_quoted { text.to_owned() } else { text.trim().to_owned() }
        };
        let names: Vec<String> = header.cells.iter().map(name).collect();
        let columns = form.checked_columns(&names, &mut lines.warnings);
        let columns = columns.map_err(|what| lines.fault(header.line, what))?;
        let is_key =
            |at: &usize| columns[*at].as_ref().is_some_and(|column| form.is_key(&column.path));
        let keys = (0..columns.len()).filter(is_key).collect();
        let width = names.iter().rposition(|name| !name.is_empty()).map_or(0, |last| last + 1);
        let mut sheet = Self {
            lines,
            written_separator: ";",
            dialect,
            header,
            names,
            columns,
            keys,
            width,
            cells_min: usize::MAX,
            has_short_rows: false,
            has_repeated_header: false,
        };
        sheet.check_titles(form)?;
        sheet.survey(form)?;
        sheet.lines.warnings.extend(sheet.dialect.warning_of_escapes());
        sheet.warn_of_base64();
        sheet.settle(form);
        sheet.rewind()?;
        Ok(sheet)
    }

    fn is_exact(&self) -> bool {
        self.dialect.origin != CellOrigin::Unknown
    }

    /// Sorting a sheet can move its header among the rows.
    fn check_titles(&mut self, form: &RequestForm) -> Result<(), Failed> {
        let line = self.header.line;
        if line == 1 || form.spelling.skip_titles {
            return Ok(());
        }
        let mut suspect = None;
        self.lines.rewind()?;
        while self.lines.number + 1 < line {
            // A title need not follow the rules for quotes.
            let Ok(row) = csv::record(&mut self.lines, self.dialect.syntax) else { continue };
            let Some(row) = row else { break };
            if row.is_empty() {
                // Sorting puts empty rows last, so a single cell above one is a title.
                suspect = None;
            } else if self.is_exact() || self.could_be_data(&row, form) {
                suspect = suspect.or(Some(row.line));
                if self.is_exact() || self.width == 1 || filled_cells(&row) > 1 {
                    break;
                }
            }
        }
        if let Some(suspect) = suspect {
            let what = format!(
                "this could be data, but the header is line {line}; move it below the header, or pass --skip-titles to leave it out"
            );
            return Err(self.lines.fault(suspect, what));
        }
        let warning = format!("line {line} is the header, and the lines above it are left out");
        self.lines.warnings.push(warning);
        Ok(())
    }

    fn could_be_data(&self, row: &CsvRecord, form: &RequestForm) -> bool {
        let mut cells = row.cells.clone();
        if cells.len() < self.width && self.may_end_early(row) {
            cells.resize(self.width, CsvCell::default());
        }
        let is_request = !matches!(self.message(&cells, form), Err(CellFault::Invalid(_)));
        !header::is_remark(&row.trimmed()) && (is_request || 2 * filled_cells(row) > self.width)
    }

    fn rewind(&mut self) -> Result<(), Failed> {
        self.lines.rewind()?;
        while self.lines.number + 1 < self.header.line && self.lines.next()?.is_some() {}
        csv::record(&mut self.lines, self.dialect.syntax).map(drop)
    }

    fn row(&mut self) -> Result<Option<CsvRecord>, Failed> {
        while let Some(row) = csv::record(&mut self.lines, self.dialect.syntax)? {
            // A program writes empty cells for a row of nulls.
            let is_blank =
                row.is_empty() && (!self.is_exact() || row.cells.len() == 1 && self.width > 1);
            if is_blank {
                continue;
            }
            if !self.repeats_header(&row) {
                return Ok(Some(row));
            }
            if !std::mem::replace(&mut self.has_repeated_header, true) {
                let line = row.line;
                let warning = format!("repetitions of the header, first line {line}, are left out");
                self.lines.warnings.push(warning);
            }
        }
        Ok(None)
    }

    /// Files that were joined have the header several times. In Stead's exports, each has a byte order mark.
    fn repeats_header(&self, row: &CsvRecord) -> bool {
        let may_be_header =
            row.has_mark || self.width > 1 && self.dialect.origin != CellOrigin::Export;
        let names = self.header.cells.iter().map(CsvCell::trimmed);
        may_be_header && row.cells.iter().map(CsvCell::trimmed).eq(names)
    }

    /// Learns how the file writes its values, and refuses rows that are no data.
    fn survey(&mut self, form: &RequestForm) -> Result<(), Failed> {
        self.rewind()?;
        let mut known: HashSet<String> = self.names.iter().map(|name| loose(name)).collect();
        known.extend(form.message.fields().map(|field| loose(field.name())));
        known.retain(|name| name.contains(char::is_alphabetic));
        let may_have_totals =
            !self.is_exact() && !self.dialect.has_rejected_lines && !form.spelling.allow_totals;
        let mut sums = RunningTotals::new(self.width, self.keys.clone());
        let mut suspect = None;
        let mut footer = None;
        let mut inner_doubt = None;
        let mut last_doubt = None;
        let mut apostrophes = None;
        while let Some(row) = self.row()? {
            self.cells_min = self.cells_min.min(row.cells.len());
            if !row.is_empty() {
                footer = self.footer_fault(&row);
            }
            for (column, cell) in self.columns.iter_mut().zip(&row.cells) {
                self.dialect.survey(cell);
                if let Some(column) = column
                    && let Ok(CellValue::Text(text)) = self.dialect.value(cell, &column.reader.of)
                {
                    column.survey(&text);
                }
            }
            apostrophes = apostrophes.or_else(|| self.warning_of_apostrophes(&row));
            self.check_is_no_header(&row, &known)?;
            if !may_have_totals || footer.is_some() {
                continue;
            }
            let cells = row.trimmed();
            match sums.add(&cells) {
                RowRole::Totals => return Err(self.totals_fault(&row)),
                RowRole::TotalsIfLast => {
                    suspect = Some(self.totals_fault(&row));
                    inner_doubt.get_or_insert_with(|| warning_of_totals(&row));
                }
                // A note may follow the totals.
                RowRole::Data | RowRole::DoubtfulIfLast
                    if self.width > 1 && cells[1..].iter().all(|cell| cell.is_empty()) => {}
                RowRole::DoubtfulIfLast => {
                    suspect = None;
                    last_doubt = Some(warning_of_totals(&row));
                }
                RowRole::Data => {
                    suspect = None;
                    last_doubt = None;
                }
            }
        }
        self.lines.warnings.extend([apostrophes, inner_doubt, last_doubt].into_iter().flatten());
        footer.or(suspect).map_or(Ok(()), Err)
    }

    /// Only its form says that Stead has written a file, and another program can have the same.
    fn warning_of_apostrophes(&self, row: &CsvRecord) -> Option<String> {
        if self.dialect.origin != CellOrigin::Export || self.dialect.has_rejected_lines {
            return None;
        }
        let guarded = row.cells.iter().find(|cell| self.dialect.text(cell) != cell.text)?;
        Some(format!(
            "the file looks like an export of `stead sql`, so cells such as {:?} in line {} lose their first apostrophe; if another program wrote it, pass --exact=csv",
            clip(&guarded.text, 60),
            row.line
        ))
    }

    /// MySQL writes a blob as it is, and `test` is valid base64.
    fn warn_of_base64(&mut self) {
        if self.dialect.origin == CellOrigin::Export {
            return;
        }
        for column in self.columns.iter().flatten() {
            self.lines.warnings.extend(column.warning_of_hex());
        }
        for column in self.columns.iter().flatten().filter(|column| column.reader.base64_cells > 0)
        {
            self.lines.warnings.push(format!(
                "the column {:?} is decoded as base64; if it has raw bytes, export it as base64, or as hexadecimal after \\x",
                column.name
            ));
        }
    }

    fn settle(&mut self, form: &RequestForm) {
        let separator = self.dialect.syntax.separator;
        // Where commas are decimal marks, spreadsheets separate with semicolons.
        let expects_points = (self.is_exact() || separator == ',' && self.width > 1)
            && form.spelling.decimal != Some(DecimalMark::Comma);
        let has_points = column::settle(&mut self.columns, self.dialect.origin, expects_points);
        if separator == '\t' && self.dialect.has_backslashes {
            self.written_separator = "\t";
        } else if has_points {
            self.written_separator = ",";
        }
    }

    fn footer_fault(&self, row: &CsvRecord) -> Option<Failed> {
        let [only] = &row.cells[..] else { return None };
        if only.is_quoted || !totals::is_row_count(only.trimmed()) {
            return None;
        }
        let what = "this looks like psql's count of rows; delete it, or export with `psql --csv`";
        Some(self.lines.fault(row.line, what))
    }

    fn totals_fault(&self, row: &CsvRecord) -> Failed {
        let label = clip(totals::label(&row.trimmed()), 60);
        let what = format!(
            "{label:?} looks like a row of totals; delete it, or pass --allow-totals if it is data, or --exact if a program wrote the file"
        );
        self.lines.fault(row.line, what)
    }

    /// `known` has the loose names of the columns and fields.
    fn check_is_no_header(&self, row: &CsvRecord, known: &HashSet<String>) -> Result<(), Failed> {
        if self.dialect.origin == CellOrigin::Export || self.dialect.has_rejected_lines {
            return if row.has_mark {
                Err(self.lines.fault(row.line, ANOTHER_HEADER))
            } else {
                Ok(())
            };
        }
        let cells = match &row.cells[..] {
            [only] if !only.is_quoted => only.text.split(csv::SEPARATORS).collect(),
            _ => row.trimmed(),
        };
        let named: HashSet<_> = cells.iter().filter_map(|cell| known.get(&loose(cell))).collect();
        let filled = cells.iter().filter(|cell| !cell.is_empty()).count();
        let used = self.columns.iter().flatten().count();
        let names_keys = || self.keys.iter().any(|at| named.contains(&loose(&self.names[*at])));
        let is_mostly_names = 2 * named.len() > filled.min(used);
        if named.len() > 1
            && is_mostly_names
            && (named.len() == filled || names_keys() || !self.is_exact())
        {
            return Err(self.lines.fault(row.line, ANOTHER_HEADER));
        }
        let has_own_name =
            |at: &usize| row.cells.get(*at).is_some_and(|cell| cell.trimmed() == self.names[*at]);
        if !self.is_exact() && self.keys.iter().any(has_own_name) {
            let what = "this looks like another header; move its rows to a file of their own, or pass --exact if it is data";
            return Err(self.lines.fault(row.line, what));
        }
        Ok(())
    }

    pub fn next(&mut self, form: &RequestForm) -> Result<Option<InputLine>, Failed> {
        let Some(mut row) = self.row()? else { return Ok(None) };
        let line = row.line;
        if row.cells.len() < self.width && self.may_end_early(&row) {
            row.cells.resize(self.width, CsvCell::default());
            if !std::mem::replace(&mut self.has_short_rows, true) {
                self.lines.warnings.push(format!("some lines, first line {line}, are shorter than the header; their last cells count as empty"));
            }
        }
        let message = self
            .dialect
            .check_bounds(&row, &self.header)
            .and_then(|()| self.message(&row.cells, form));
        let read = form.line(line, self.written(&row.cells), message);
        read.map(Some).map_err(|what| self.lines.fault(line, what))
    }

    /// Excel can leave out empty cells at the end. But a single cell may be a note, and a line without its end was cut off.
    /// Only such lines are short in a file of rejected ones.
    fn may_end_early(&self, row: &CsvRecord) -> bool {
        let lacks_no_field = self.columns[row.cells.len()..].iter().all(Option::is_none);
        let is_whole =
            row.cells.len() > 1 && !row.end.is_empty() && !self.dialect.has_rejected_lines;
        !self.is_exact() && (lacks_no_field || is_whole)
    }

    fn message(&self, cells: &[CsvCell], form: &RequestForm) -> Result<DynamicMessage, CellFault> {
        let mut surplus = cells.iter().skip(self.columns.len());
        if cells.len() < self.width
            || surplus.any(|cell| self.is_exact() || !cell.trimmed().is_empty())
        {
            let what =
                format!("the header has {} cells, and this line {}", self.width, cells.len());
            return Err(CellFault::Invalid(what));
        }
        // Merely rejecting such lines would gather them in a file where all rows have the surplus.
        if cells.len() > self.columns.len().max(self.cells_min) {
            let what = format!(
                "this line has {} cells, more than the header and other lines; put quotes around a cell that contains the separator, or delete the empty cells at the end",
                cells.len()
            );
            return Err(CellFault::Ambiguous(what));
        }
        let mut values = Vec::with_capacity(cells.len());
        for (at, (column, cell)) in self.columns.iter().zip(cells).enumerate() {
            if let Some(column) = column {
                let told =
                    |fault: CellFault| fault.about(&cell.text).after(&format!("{}:", column.name));
                values.push((column, self.dialect.value(cell, &column.reader.of).map_err(told)?));
            } else if self.names[at].is_empty()
                && !cell.trimmed().is_empty()
                && !form.ignores_nameless()
            {
                let what = format!(
                    "column {} has a value but no name; name it, or pass --ignore ''",
                    at + 1
                );
                return Err(CellFault::Ambiguous(what));
            }
        }
        form.read(&values)
    }

    /// Quotes around the names show that those around an empty cell mean nothing.
    pub fn written_header(&self) -> String {
        let write = if self.dialect.has_empty_texts { csv::bare_cell } else { csv::text_cell };
        let names = self.names.iter().filter(|name| !ADDED_COLUMNS.contains(&name.as_str()));
        names.map(|name| write(name)).collect::<Vec<_>>().join(self.written_separator)
    }

    fn written(&self, cells: &[CsvCell]) -> String {
        let mut written = Vec::with_capacity(cells.len());
        for (at, cell) in cells.iter().enumerate() {
            if self.names.get(at).is_some_and(|name| ADDED_COLUMNS.contains(&name.as_str())) {
                continue;
            }
            let text = self.dialect.text(cell);
            let digits = text.strip_prefix('-').unwrap_or(text);
            let is_number =
                matches!(self.columns.get(at), Some(Some(column)) if column.reader.is_number());
            let is_short =
                digits.len() < numbers::SHORTENED_FROM_DIGITS && numbers::is_digits(digits);
            written.push(if is_number && is_short {
                text.into()
            } else if self.dialect.must_stay_bare(cell) {
                csv::bare_cell(text)
            } else {
                csv::text_cell(text)
            });
        }
        written.join(self.written_separator)
    }
}

fn filled_cells(row: &CsvRecord) -> usize {
    row.cells.iter().filter(|cell| !cell.trimmed().is_empty()).count()
}

fn warning_of_totals(row: &CsvRecord) -> String {
    let label = clip(totals::label(&row.trimmed()), 60);
    format!(
        "line {}, {label:?}, is sent as data, but may be a row of totals; if it is data, pass --allow-totals",
        row.line
    )
}
