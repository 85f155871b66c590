//! A query that an operator has typed. Its rows are JSON.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost_reflect::Kind;
use serde_json::Value as Json;

use crate::input::QueryInput;
use crate::limits::{QUERY_AD_HOC_COLUMNS_MAX, REPLY_BYTES_MAX};
use crate::page::{PageRead, QueryRows, page_size};
use crate::parse::{ParsedQuery, Selected, in_editions, parse};
use crate::schema::ViewTables;
use crate::tree::{QuerySource, SelectQuery, Term};
use crate::value::{MICROS_PER_SECOND, SqlType, SqlValue};
use stead_common::{Code, Status, clock};

type AdHocColumns = Vec<(String, &'static str)>;

pub struct AdHocQuery {
    pub read: PageRead,
    /// The name and the type of each column. No two have the same name.
    pub columns: AdHocColumns,
}

pub struct AdHocPage {
    /// Each value is JSON.
    pub rows: Vec<Vec<String>>,
    pub next_page_token: Option<String>,
}

impl AdHocQuery {
    pub fn new(
        text: &str,
        views: &[Arc<ViewTables>],
        size: u32,
        token: &str,
    ) -> Result<Self, Status> {
        let read = in_editions(|edition| {
            let parsed = parse(text, views, &[], edition)?;
            if let Some(doubt) = parsed.uses.doubts.first() {
                return Err(doubt.clone());
            }
            with_outputs(parsed)
        });
        let (query, columns) = read.map_err(Status::invalid_argument)?;
        let input = QueryInput { now_ms: clock::unix_ms(), ..QueryInput::default() };
        Ok(Self {
            read: PageRead::new(Arc::new(query), input, page_size(size.into())?, token)?,
            columns,
        })
    }

    /// The name and the type of each column that `SELECT *` has for a view's table of this number.
    pub fn columns_of(view: &Arc<ViewTables>, table: usize) -> AdHocColumns {
        let source = QuerySource::new(view.clone(), table, String::new());
        all_columns(&source, 0).map(|(name, term)| (name, type_name(&term))).collect()
    }

    pub fn page(&self, mut read: QueryRows) -> Result<AdHocPage, Status> {
        self.read.take_total(&mut read);
        let (mut rows, mut bytes) = (Vec::new(), 0);
        // JSON lines repeat the names in each row.
        let names: usize = self.columns.iter().map(|(name, _)| name.len() + r#""":,"#.len()).sum();
        let next_page_token = self.read.take(read, |values| {
            let values = values.into_iter().zip(&self.read.query().outputs);
            let row: Vec<String> = values.map(|(value, term)| json(value, term)).collect();
            bytes += names + row.iter().map(String::len).sum::<usize>();
            if rows.is_empty() && bytes > REPLY_BYTES_MAX {
                return Err(Status::new(
                    Code::OutOfRange,
                    format!(
                        "a row has {bytes} bytes, and the limit is {REPLY_BYTES_MAX}; select fewer columns"
                    ),
                ));
            }
            let has_room = rows.is_empty() || bytes < REPLY_BYTES_MAX / 2;
            rows.extend(has_room.then_some(row));
            Ok(has_room)
        })?;
        Ok(AdHocPage { rows, next_page_token })
    }
}

fn with_outputs(
    ParsedQuery { mut query, selected, uses }: ParsedQuery,
) -> Result<(SelectQuery, AdHocColumns), String> {
    if !uses.claims.is_empty() {
        return Err("only the query of a method has a caller; write the claim's value".into());
    }
    let mut named: Vec<(String, Term)> = Vec::new();
    for item in selected {
        match item {
            Selected::Named(name, term) => named.push((name, term)),
            Selected::All(at) => named.extend(all_columns(&query.sources[at], at)),
        }
    }
    if named.len() > QUERY_AD_HOC_COLUMNS_MAX {
        return Err(format!("a query selects at most {QUERY_AD_HOC_COLUMNS_MAX} columns"));
    }
    let mut columns: Vec<(String, &str)> = Vec::new();
    for (mut name, term) in named {
        while columns.iter().any(|(taken, _)| *taken == name) {
            name.push('_');
        }
        columns.push((name, type_name(&term)));
        query.outputs.push(term);
    }
    Ok((query, columns))
}

fn all_columns(source: &QuerySource, at: usize) -> impl Iterator<Item = (String, Term)> {
    let table = source.schema();
    let own = source.key().iter().map(move |it| (table.own_name(it), source.own(at, it)));
    own.chain(table.columns.iter().map(move |it| (it.name.clone(), source.column(at, it))))
}

fn type_name(term: &Term) -> &'static str {
    match term.kind {
        _ if term.enumeration.is_some() => "enum",
        // Clients know one type for numbers with a fraction.
        SqlType::Decimal => SqlType::Float.name(),
        kind => kind.name(),
    }
}

/// As in protobuf's JSON, except that an integer is a string only if a double would round it.
fn json(value: SqlValue, term: &Term) -> String {
    let text = |text: String| Json::String(text).to_string();
    match value {
        SqlValue::Null => "null".into(),
        SqlValue::Bool(value) => value.to_string(),
        SqlValue::Int(number) => {
            let named = term.enumeration.clone().map(Kind::Enum).zip(i32::try_from(number).ok());
            match named.and_then(|(kind, number)| kind.as_enum()?.get_value(number)) {
                Some(value) => text(value.name().into()),
                None if number.unsigned_abs() < 1 << f64::MANTISSA_DIGITS => number.to_string(),
                None => text(number.to_string()),
            }
        }
        SqlValue::Decimal(number) => {
            let digits = number.to_string();
            match (digits.strip_suffix('.'), digits.trim_end_matches('0')) {
                (Some(whole), _) => whole.into(),
                (None, short) if short.ends_with('.') => format!("{short}0"),
                (None, short) => short.into(),
            }
        }
        SqlValue::Float(number) if number.is_finite() => Json::from(number).to_string(),
        SqlValue::Float(number) => text(number.to_string().replace("inf", "Infinity")),
        SqlValue::Text(json) if term.kind == SqlType::Json => json,
        value @ SqlValue::Text(_) => text(value.into_text().unwrap_or_default()),
        SqlValue::Bytes(bytes) => text(STANDARD.encode(bytes)),
        SqlValue::Time(micros) => {
            let (seconds, rest) =
                (micros.div_euclid(MICROS_PER_SECOND), micros.rem_euclid(MICROS_PER_SECOND));
            text(
                prost_reflect::prost_types::Timestamp { seconds, nanos: rest as i32 * 1_000 }
                    .to_string(),
            )
        }
    }
}
