//! `stead sql`: the tables of views, and the rows of a query over them.

mod export_file;
mod query_text;

use std::path::Path;

use serde_json::{Value, json};
use stead_proto::admin::v1 as api;
use stead_proto::admin::v1::run_query_request::Format as RowFormat;

use crate::admin::{AdminApi, AdminConnection};
use crate::args::SqlArgs;
use crate::failed::Failed;
use crate::limits::{LIST_PAGE_DEFAULT, LIST_PAGE_MAX};
use crate::output::{Format, Printer};
use crate::units::counted;
pub use export_file::ExportFile;
use query_text::QueryText;
use stead_common::signals::Signals;

pub async fn run(args: SqlArgs, out: &Printer) -> Result<(), Failed> {
    let export = export_format(out.format(), args.out.as_deref())?;
    let Some(query) = QueryText::read(&args)? else {
        if export.is_some() {
            return Err(Failed::usage(
                "an export needs a query; the list of tables has --format text or json",
            ));
        }
        return list_tables(&args, out).await;
    };
    if export.is_some() && args.page_token.is_some() {
        return Err(Failed::usage("an export begins with the first row; leave --page-token out"));
    }
    let usual = if export.is_some() { usize::MAX } else { LIST_PAGE_DEFAULT };
    let pages = QueryPages {
        admin: AdminConnection::connect(&args.port).await?,
        query,
        format: export.unwrap_or(RowFormat::JsonLines),
        token: Some(args.page_token.unwrap_or_default()),
        left: args.limit.map_or(usual, |limit| limit as usize),
    };
    match args.out {
        Some(path) => save(pages, &path, out).await,
        None if export.is_some() => print(pages, out).await,
        None => show(pages, out).await,
    }
}

/// None if the rows are only shown.
fn export_format(format: Format, file: Option<&Path>) -> Result<Option<RowFormat>, Failed> {
    let ending = file.and_then(Path::extension).map(|it| it.to_ascii_lowercase());
    match (format, file, ending.as_ref().and_then(|it| it.to_str())) {
        (Format::Csv, ..) | (Format::Text | Format::Json, _, Some("csv")) => {
            Ok(Some(RowFormat::Csv))
        }
        (Format::Jsonl, ..) | (_, _, Some("jsonl" | "ndjson")) => Ok(Some(RowFormat::JsonLines)),
        (_, None, _) => Ok(None),
        (_, Some(file), _) => Err(Failed::usage(format!(
            "{} ends in neither .csv nor .jsonl; pass --format csv or --format jsonl",
            file.display()
        ))),
    }
}

struct QueryPages {
    admin: AdminConnection,
    query: QueryText,
    format: RowFormat,
    /// None after the last page.
    token: Option<String>,
    /// The rows that are still wanted.
    left: usize,
}

impl QueryPages {
    async fn next(&mut self, out: &Printer) -> Result<Option<api::RunQueryResponse>, Failed> {
        let Some(page_token) = self.token.clone().filter(|_| self.left > 0) else {
            return Ok(None);
        };
        let request = api::RunQueryRequest {
            query: self.query.text.clone(),
            format: self.format.into(),
            page_size: self.left.min(LIST_PAGE_MAX) as i32,
            page_token,
            fresh: false,
        };
        let page = self.admin.call(AdminApi::run_query, request).await;
        let page = page.map_err(|failed| self.query.located(failed, !out.is_json()))?;
        page.warnings.iter().for_each(|warning| out.warn(warning));
        self.left = self.left.saturating_sub(page.row_count as usize);
        self.token = Some(page.next_page_token.clone()).filter(|it| !it.is_empty());
        Ok(Some(page))
    }
}

async fn show(mut pages: QueryPages, out: &Printer) -> Result<(), Failed> {
    let (mut columns, mut lines) = (Vec::new(), String::new());
    while let Some(page) = pages.next(out).await? {
        columns = page.columns;
        lines += &page.text;
    }
    if out.is_json() {
        // The lines stay text, so that their columns keep their order.
        let rows = lines.lines().collect::<Vec<_>>().join(",");
        let (columns, token) = (rendered(&columns), json!(pages.token.unwrap_or_default()));
        out.print(&format!(r#"{{"columns":{columns},"rows":[{rows}],"next_page_token":{token}}}"#));
        return Ok(());
    }
    let rows: Result<Vec<Value>, _> = lines.lines().map(serde_json::from_str).collect();
    let rows =
        rows.map_err(|error| Failed::local(format!("the host has sent a malformed row: {error}")))?;
    let names = || columns.iter().map(|it| it.name.as_str());
    out.table_of(names(), rows.iter().map(|row| names().map(move |name| cell(&row[name]))));
    let count = counted(rows.len() as u64, "row");
    out.say(&match pages.token {
        Some(_) => format!("{count}, and there are more; raise --limit, or export all with --out"),
        None => count,
    });
    Ok(())
}

fn cell(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

async fn print(mut pages: QueryPages, out: &Printer) -> Result<(), Failed> {
    while !out.has_lost_its_reader()
        && let Some(page) = pages.next(out).await?
    {
        out.export(&page.text);
    }
    Ok(())
}

async fn save(mut pages: QueryPages, path: &Path, out: &Printer) -> Result<(), Failed> {
    // A signal would otherwise leave the unfinished file behind.
    let mut signals = Signals::listen()
        .map_err(|error| Failed::local(format!("cannot listen for signals: {error}")))?;
    let (mut file, mut rows) = (ExportFile::begin(path)?, 0);
    let name = path.display().to_string();
    loop {
        let page = tokio::select! {
            page = pages.next(out) => page?,
            signal = signals.next() => {
                return Err(Failed::local(format!("{signal} ended the export; {name} is unchanged")));
            }
        };
        let Some(page) = page else { break };
        file.write(&page.text)?;
        rows += u64::from(page.row_count);
    }
    file.finish()?;
    out.json(&json!({ "file": name, "rows": rows }));
    out.say(&format!("{name} has {}", counted(rows, "row")));
    Ok(())
}

async fn list_tables(args: &SqlArgs, out: &Printer) -> Result<(), Failed> {
    let mut admin = AdminConnection::connect(&args.port).await?;
    let tables = admin.call(AdminApi::list_tables, api::ListTablesRequest {}).await?.tables;
    let table = |it: &api::QueryTable| json!({ "name": it.name, "service": it.service, "columns": rendered(&it.columns) });
    out.json(&json!({ "tables": tables.iter().map(table).collect::<Value>() }));
    let mut rows = Vec::new();
    for table in tables {
        rows.extend(table.columns.into_iter().map(|it| [table.name.clone(), it.name, it.r#type]));
    }
    out.list(["TABLE", "COLUMN", "TYPE"], rows.into_iter(), "no tables, because no view is live");
    Ok(())
}

fn rendered(columns: &[api::QueryColumn]) -> Value {
    columns.iter().map(|it| json!({ "name": it.name, "type": it.r#type })).collect()
}
