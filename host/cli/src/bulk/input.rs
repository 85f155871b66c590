//! Where the lines of a run come from: a file, a query, or the list of entities.

use std::path::Path;

use prost_reflect::{DynamicMessage, FieldDescriptor, Kind};
use serde_json::{Value, json};
use stead_proto::admin::v1 as api;

use crate::admin::{AdminApi, AdminConnection};
use crate::args::BulkArgs;
use crate::bulk::cells::{CellFault, CellOrigin};
use crate::bulk::column::{self, FieldColumn};
use crate::bulk::form::{InputLine, RequestForm};
use crate::bulk::json_line::{self, JsonLinesFile};
use crate::bulk::sheet::Sheet;
use crate::bulk::text_lines::TextLines;
use crate::failed::Failed;
use crate::limits::{BULK_BATCH_BYTES_MAX, LIST_PAGE_MAX};
use stead_codec::json_members;
use stead_registry::key::key_paths;

pub enum BulkInput {
    Csv(Box<Sheet>),
    JsonLines(Box<JsonLinesFile>),
    Query(String, HostRows),
    Entities(String, HostRows),
}

#[derive(Default)]
pub struct HostRows {
    token: String,
    has_ended: bool,
    count: i64,
    warnings: Vec<String>,
}

impl BulkInput {
    pub fn of_file(path: &Path, args: &BulkArgs, form: &RequestForm) -> Result<Self, Failed> {
        let mut lines = TextLines::open(path, args.encoding)?;
        let first = loop {
            match lines.next()? {
                Some(line) if line.trim().is_empty() => {}
                Some(line) => break line.trim().to_owned(),
                None => return Err(Failed::usage(format!("{} is empty", lines.name))),
            }
        };
        let ending = path.extension().unwrap_or_default().to_string_lossy().to_lowercase();
        let is_json = ending.contains("json") || first.starts_with('{') || first.starts_with("[{");
        let fault = match &*first {
            "{" => "an object must be on one line; convert the file with jq -c .",
            _ if is_json && first.starts_with('[') => {
                "this is one JSON array, not an object a line; convert it with jq -c '.[]'"
            }
            _ if first.starts_with("```") => {
                "this is a code fence; delete it, and the one at the end"
            }
            _ if is_json => {
                return Ok(Self::JsonLines(Box::new(JsonLinesFile::open(lines, form)?)));
            }
            _ => return Ok(Self::Csv(Box::new(Sheet::open(lines, form)?))),
        };
        Err(lines.fault(lines.number, fault))
    }

    pub fn warnings(&self) -> &[String] {
        match self {
            Self::Csv(sheet) => &sheet.lines.warnings,
            Self::JsonLines(file) => &file.lines.warnings,
            Self::Query(_, rows) | Self::Entities(_, rows) => &rows.warnings,
        }
    }

    /// The next lines; none at the end.
    pub async fn page(
        &mut self,
        form: &RequestForm,
        admin: &mut AdminConnection,
    ) -> Result<Vec<InputLine>, Failed> {
        let (mut page, mut bytes) = (Vec::new(), 0);
        while page.len() < LIST_PAGE_MAX && bytes < BULK_BATCH_BYTES_MAX {
            let line = match self {
                Self::Query(query, rows) => return rows.of_query(query, form, admin).await,
                Self::Entities(of, rows) => return rows.of_entities(of, form, admin).await,
                Self::Csv(sheet) => sheet.next(form)?,
                Self::JsonLines(file) => file.next(form)?,
            };
            let Some(line) = line else { break };
            bytes += line.text.len();
            page.push(line);
        }
        Ok(page)
    }
}

impl HostRows {
    async fn of_query(
        &mut self,
        query: &str,
        form: &RequestForm,
        admin: &mut AdminConnection,
    ) -> Result<Vec<InputLine>, Failed> {
        let mut lines = Vec::new();
        while lines.is_empty() && !self.has_ended {
            let request = api::RunQueryRequest {
                query: query.into(),
                format: api::run_query_request::Format::JsonLines.into(),
                page_size: LIST_PAGE_MAX as i32,
                page_token: self.token.clone(),
                fresh: true,
            };
            let page = admin.call(AdminApi::run_query, request).await?;
            (self.has_ended, self.token) = (page.next_page_token.is_empty(), page.next_page_token);
            let names: Vec<_> = page.columns.into_iter().map(|it| it.name).collect();
            let mut warnings = page.warnings;
            let columns = form.checked_columns(&names, &mut warnings);
            let mut columns = columns.map_err(|what| Failed::usage(what.to_string()))?;
            column::settle(&mut columns, CellOrigin::Json, true);
            for row in page.text.lines() {
                lines.push(self.line(row.into(), of_row(row, &mut columns, form), form)?);
            }
            warnings.extend(columns.iter().flatten().filter_map(FieldColumn::warning_of_hex));
            warnings.retain(|warning| !self.warnings.contains(warning));
            self.warnings.extend(warnings);
        }
        Ok(lines)
    }

    async fn of_entities(
        &mut self,
        of: &str,
        form: &RequestForm,
        admin: &mut AdminConnection,
    ) -> Result<Vec<InputLine>, Failed> {
        let mut keys =
            form.renamed("entity_id").map_or_else(|| key_paths(&form.message), |it| vec![it]);
        keys.sort_by_key(|path| path.last().map(FieldDescriptor::number));
        if keys.is_empty() {
            return Err(Failed::usage(
                "the request has no entity key; name the field for the id with --column entity_id=FIELD",
            ));
        }
        let mut lines = Vec::new();
        while lines.is_empty() && !self.has_ended {
            let request = api::ListEntitiesRequest {
                entity_type: of.into(),
                page_size: LIST_PAGE_MAX as i32,
                page_token: self.token.clone(),
                ..Default::default()
            };
            let page = admin.call(AdminApi::list_entities, request).await?;
            (self.has_ended, self.token) = (page.next_page_token.is_empty(), page.next_page_token);
            // An id that somebody has only read is in memory too, and a call would create its entity.
            let stored = page.entities.iter().filter(|it| it.seq > 0);
            for entity in stored {
                let request = of_id(&entity.id, &keys);
                let text = request.as_ref().map_or_else(|_| entity.id.clone(), Value::to_string);
                let message = request.and_then(|_| json_line::strict_message(&text, form));
                lines.push(self.line(text, message, form)?);
            }
        }
        Ok(lines)
    }

    fn line(
        &mut self,
        text: String,
        message: Result<DynamicMessage, CellFault>,
        form: &RequestForm,
    ) -> Result<InputLine, Failed> {
        self.count += 1;
        let line = form.line(self.count, text, message);
        line.map_err(|what| Failed::usage(format!("row {}: {what}", self.count)))
    }
}

/// The members of a row have the order of its columns.
fn of_row(
    row: &str,
    columns: &mut [Option<FieldColumn>],
    form: &RequestForm,
) -> Result<DynamicMessage, CellFault> {
    let Some(members) = json_members::of(row) else {
        return Err(CellFault::Invalid("the host has sent a malformed row".into()));
    };
    let mut values = Vec::new();
    for (column, (_, json)) in columns.iter_mut().zip(members) {
        let Some(column) = column else { continue };
        column.survey_json(json);
        values.push((&*column, column.json_value(json)));
    }
    form.read(&values)
}

/// The reverse of [`stead_registry::KeyReader`].
fn of_id(id: &str, keys: &[Vec<FieldDescriptor>]) -> Result<Value, CellFault> {
    let parts: Vec<String> = match keys {
        [_] => vec![id.into()],
        _ => id.split('/').map(|part| part.replace("~1", "/").replace("~0", "~")).collect(),
    };
    if parts.len() != keys.len() {
        let what = format!("the id does not have the {} parts of the request's key", keys.len());
        return Err(CellFault::Invalid(what));
    }
    let mut request = json!({});
    for (part, path) in parts.into_iter().zip(keys) {
        let value = match (path.last().map(FieldDescriptor::kind), part.parse::<i32>()) {
            (Some(Kind::Bool), Ok(number)) => (number != 0).into(),
            (Some(Kind::Enum(_)), Ok(number)) => number.into(),
            _ => part.into(),
        };
        *path.iter().fold(&mut request, |outer, field| &mut outer[field.name()]) = value;
    }
    Ok(request)
}
