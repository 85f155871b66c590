//! Where the lines of a run come from: a file, a query, or the list of entities.

use std::path::Path;

use prost_reflect::{FieldDescriptor, Kind};
use serde_json::{Value, json};
use stead_proto::admin::v1 as api;

use crate::admin::{AdminApi, AdminConnection};
use crate::args::BulkArgs;
use crate::bulk::cells::CellType;
use crate::bulk::form::{FieldColumn, InputLine, RequestForm};
use crate::bulk::json_line;
use crate::bulk::sheet::Sheet;
use crate::bulk::text_lines::TextLines;
use crate::failed::Failed;
use crate::limits::{BULK_BATCH_BYTES_MAX, LIST_PAGE_MAX};
use stead_registry::key::key_paths;

pub enum BulkInput {
    Csv(Box<Sheet>),
    JsonLines(TextLines),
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
            _ if is_json => return lines.rewind().map(|()| Self::JsonLines(lines)),
            _ => return Ok(Self::Csv(Box::new(Sheet::open(lines, form)?))),
        };
        Err(lines.fault(lines.number, fault))
    }

    pub fn warnings(&self) -> &[String] {
        match self {
            Self::Csv(sheet) => &sheet.lines.warnings,
            Self::JsonLines(lines) => &lines.warnings,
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
                Self::JsonLines(lines) => match lines.next()? {
                    Some(text) if text.trim().is_empty() => continue,
                    text => text.map(|text| json_line::read(lines.number, &text, form)),
                },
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
            let columns = form.columns(&names, &mut warnings).map_err(Failed::usage)?;
            warnings.retain(|warning| !self.warnings.contains(warning));
            self.warnings.extend(warnings);
            let columns: Vec<_> =
                columns.into_iter().flatten().map(|it| (form.is_key(&it.path), it)).collect();
            lines.extend(page.text.lines().map(|row| self.line(of_row(row, &columns), row, form)));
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
            lines.extend(stored.map(|it| self.line(of_id(&it.id, &keys), &it.id, form)));
        }
        Ok(lines)
    }

    fn line(&mut self, request: Result<Value, String>, row: &str, form: &RequestForm) -> InputLine {
        self.count += 1;
        let text = request.as_ref().map_or_else(|_| row.into(), Value::to_string);
        let message = request.and_then(|_| json_line::message(&text, form));
        form.line(self.count, text, message)
    }
}

/// Each column comes with whether it is part of the key.
fn of_row(row: &str, columns: &[(bool, FieldColumn)]) -> Result<Value, String> {
    let row: Value = serde_json::from_str(row).map_err(|error| error.to_string())?;
    let mut request = json!({});
    for (is_key, column) in columns {
        let value = match &row[&column.name] {
            Value::Null if *is_key => {
                return Err(format!("{} is the entity's key and must not be null", column.name));
            }
            Value::Number(number) if column.reader.of == CellType::Text => {
                number.to_string().into()
            }
            value => value.clone(),
        };
        json_line::put(&mut request, &column.path, value)?;
    }
    Ok(request)
}

/// The reverse of [`stead_registry::KeyReader`].
fn of_id(id: &str, keys: &[Vec<FieldDescriptor>]) -> Result<Value, String> {
    let parts: Vec<String> = match keys {
        [_] => vec![id.into()],
        _ => id.split('/').map(|part| part.replace("~1", "/").replace("~0", "~")).collect(),
    };
    if parts.len() != keys.len() {
        return Err(format!("the id does not have the {} parts of the request's key", keys.len()));
    }
    let mut request = json!({});
    for (part, path) in parts.into_iter().zip(keys) {
        let value = match (path.last().map(FieldDescriptor::kind), part.parse::<i32>()) {
            (Some(Kind::Bool), Ok(number)) => (number != 0).into(),
            (Some(Kind::Enum(_)), Ok(number)) => number.into(),
            _ => part.into(),
        };
        json_line::put(&mut request, path, value)?;
    }
    Ok(request)
}
