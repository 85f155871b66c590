//! Arguments of `stead sql`.

use std::path::PathBuf;

use clap::Args;

use super::AdminPort;

const SQL_HELP: &str = "\
A query is one SELECT over the tables of live views, with JOIN, WHERE, GROUP BY, HAVING, ORDER BY and LIMIT. It cannot \
change anything. Without a query, also on stdin, the command lists the tables.

--format jsonl and --format csv export all rows. The host reads them a page at a time, so an export is no snapshot. In CSV, \
a text that a spreadsheet would take for a formula has an apostrophe before it. In JSON, an integer is a string from 2^53 on.

Examples:
  stead sql
  stead sql \"SELECT name, quantity FROM hot_items ORDER BY quantity DESC LIMIT 10\"
  stead sql --file report.sql --out report.csv
  stead sql --format jsonl < report.sql | jq .name

JSON: {columns: [{name, type}], rows: [{COLUMN: value}], next_page_token}
With --out: {file, rows}
Without a query: {tables: [{name, service, columns: [{name, type}]}]}";

#[derive(Debug, Args)]
#[command(after_help = SQL_HELP)]
pub struct SqlArgs {
    /// The query, or - for stdin.
    pub query: Option<String>,

    /// Read the query from this file.
    #[arg(long, short, value_name = "FILE", conflicts_with = "query")]
    pub file: Option<PathBuf>,

    /// List the tables, with their columns and types.
    #[arg(long, conflicts_with_all = ["query", "file", "out", "limit", "page_token"])]
    pub tables: bool,

    /// Export to this file, which is replaced only when all rows are there. Its ending, .csv or .jsonl, gives the format
    /// unless --format does.
    #[arg(long, short, value_name = "FILE")]
    pub out: Option<PathBuf>,

    /// Maximum number of rows [default: 100, and all for an export]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    pub limit: Option<u32>,

    /// Continue after the rows that the same query has shown; not for an export.
    #[arg(long, value_name = "TOKEN", allow_hyphen_values = true)]
    pub page_token: Option<String>,

    #[command(flatten)]
    pub port: AdminPort,
}
