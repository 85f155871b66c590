//! A file with a JSON object on each line. The members are the columns, and may differ from line to line.

use std::borrow::Cow;
use std::collections::HashMap;

use prost_reflect::DynamicMessage;
use serde_json::json;

use crate::args::ExactFormat;
use crate::bulk::cells::{CellFault, CellOrigin, CellType};
use crate::bulk::column::{self, CellValue};
use crate::bulk::database;
use crate::bulk::form::{ADDED_COLUMNS, InputLine, MatchedColumns, RequestForm};
use crate::bulk::text_lines::TextLines;
use crate::failed::Failed;
use crate::limits::BULK_COLUMNS_MAX;
use stead_codec::json_write::SpecialForm;
use stead_codec::{json_members, transcode};

pub struct JsonLinesFile {
    pub lines: TextLines,
    columns: MatchedColumns,
    /// The place of each name among the columns.
    places: HashMap<String, usize>,
    /// PostgreSQL's COPY doubles the backslashes of JSON too.
    has_escapes: bool,
}

impl JsonLinesFile {
    pub fn open(lines: TextLines, form: &RequestForm) -> Result<Self, Failed> {
        let has_escapes = form.spelling.exact == Some(Some(ExactFormat::Text));
        let mut file =
            Self { lines, columns: MatchedColumns::default(), places: HashMap::new(), has_escapes };
        if has_columns(form) {
            let names = file.names()?;
            let columns = form.columns(&names);
            file.columns =
                columns.map_err(|what| Failed::usage(format!("{}: {what}", file.lines.name)))?;
            file.survey()?;
            column::settle(&mut file.columns.fields, CellOrigin::Json, true);
        }
        file.lines.rewind()?;
        Ok(file)
    }

    /// An option must mean the same column in every line, so all names are read first.
    fn names(&mut self) -> Result<Vec<String>, Failed> {
        let mut names = Vec::new();
        let mut has_backslashes = false;
        let mut may_be_from_copy = !self.has_escapes;
        self.lines.rewind()?;
        while let Some(text) = self.next_text()? {
            let json = self.json(&text);
            let members = json_members::of(&json);
            let is_escaped =
                || database::unescaped(&json).is_some_and(|json| json_members::of(&json).is_some());
            if members.is_none() && !self.has_escapes && is_escaped() {
                let what =
                    "its backslashes are doubled, as by PostgreSQL's COPY; pass --exact=text";
                return Err(self.lines.fault(self.lines.number, what));
            }
            if may_be_from_copy && json.contains('\\') {
                has_backslashes = true;
                may_be_from_copy = !json.replace(r"\\", "").contains('\\') && is_escaped();
            }
            for (name, _) in members.into_iter().flatten() {
                self.places.entry(name).or_insert_with_key(|name| {
                    names.push(name.clone());
                    names.len() - 1
                });
            }
            if names.len() > BULK_COLUMNS_MAX {
                let what =
                    format!("the file has more than the limit of {BULK_COLUMNS_MAX} columns");
                return Err(self.lines.fault(self.lines.number, what));
            }
        }
        if has_backslashes && may_be_from_copy {
            let warning = "all backslashes are doubled; if PostgreSQL's COPY wrote the file, pass --exact=text";
            self.lines.warnings.push(warning.into());
        }
        Ok(names)
    }

    /// Learns how the file's strings write numbers, dates and bytes.
    fn survey(&mut self) -> Result<(), Failed> {
        self.lines.rewind()?;
        while let Some(text) = self.next_text()? {
            for (name, json) in json_members::of(&self.json(&text)).into_iter().flatten() {
                if let Some(at) = self.places.get(&name)
                    && let Some(column) = &mut self.columns.fields[*at]
                    && column.reader.of != CellType::Text
                {
                    column.survey_json(json);
                    if let CellValue::Text(text) = column.json_value(json) {
                        column.survey(&text);
                    }
                }
            }
        }
        for column in self.columns.fields.iter().flatten() {
            self.lines.warnings.extend(column.warning_of_hex());
        }
        Ok(())
    }

    fn next_text(&mut self) -> Result<Option<String>, Failed> {
        while let Some(text) = self.lines.next()? {
            if !text.trim().is_empty() {
                return Ok(Some(without_reason(text.trim())));
            }
        }
        Ok(None)
    }

    fn json<'a>(&self, text: &'a str) -> Cow<'a, str> {
        let unescaped = if self.has_escapes { database::unescaped(text) } else { None };
        unescaped.map_or(text.into(), Cow::Owned)
    }

    pub fn next(&mut self, form: &RequestForm) -> Result<Option<InputLine>, Failed> {
        let Some(text) = self.next_text()? else { return Ok(None) };
        let number = self.lines.number;
        let message = self.message(&self.json(&text), form);
        form.line(number, text, message).map(Some).map_err(|what| self.lines.fault(number, what))
    }

    fn message(&mut self, json: &str, form: &RequestForm) -> Result<DynamicMessage, CellFault> {
        if !has_columns(form) {
            return strict_message(json, form);
        }
        let Some(members) = json_members::of(json) else {
            // The strict reader says where the fault is.
            strict_message(json, form)?;
            return Err(CellFault::Invalid("the line is no JSON object".into()));
        };
        let mut present = Vec::new();
        let mut values = Vec::new();
        let mut extensions = Vec::new();
        for (name, json) in &members {
            if form.message.get_extension_by_json_name(name).is_some() {
                extensions.push(format!("{}:{json}", json!(name)));
            } else if let Some(at) = self.places.get(name) {
                present.push((*at, name.as_str()));
                let column = self.columns.fields[*at].as_ref();
                values.extend(column.map(|column| (column, column.json_value(json))));
            }
        }
        let checked = form.check(&self.columns, &present, &mut self.lines.warnings);
        checked.map_err(|what| CellFault::Invalid(what.to_string()))?;
        let mut message = form.read(&values)?;
        if !extensions.is_empty() {
            column::merge(
                &mut message,
                strict_message(&format!("{{{}}}", extensions.join(",")), form)?,
            )?;
        }
        Ok(message)
    }
}

/// The members of a request such as `google.protobuf.Struct` are not its fields.
fn has_columns(form: &RequestForm) -> bool {
    SpecialForm::of(&form.message).is_none()
}

pub fn strict_message(json: &str, form: &RequestForm) -> Result<DynamicMessage, CellFault> {
    transcode::from_json(&form.message, json.as_bytes())
        .map_err(|status| CellFault::Invalid(status.message))
}

/// The rest stays as it was typed, even if it is malformed.
pub fn with_reason(number: i64, reason: &str, text: &str) -> String {
    let [line, why] = ADDED_COLUMNS;
    let head = format!(r#"{{"{line}":{number},"{why}":{}"#, json!(reason));
    match text.strip_prefix('{').map(str::trim_start) {
        Some(rest) if rest.starts_with('}') => head + rest,
        Some(rest) => format!("{head},{rest}"),
        None => format!(r#"{head},"_malformed":{}}}"#, json!(text)),
    }
}

fn without_reason(text: &str) -> String {
    let rest = || {
        let rest = text.strip_prefix(r#"{"_line":"#)?.split_once(',')?.1;
        let rest = rest.strip_prefix(r#""_reason":"#)?;
        let mut reason = serde_json::Deserializer::from_str(rest).into_iter::<String>();
        reason.next()?.ok()?;
        Some(format!("{{{}", rest[reason.byte_offset()..].trim_start_matches(',')))
    };
    rest().unwrap_or_else(|| text.into())
}
