//! One page of a query's rows, and the token for the next.

use std::collections::BTreeSet;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use prost::Message as _;

use crate::decimal::SqlDecimal;
use crate::dialect::SqlDialect;
use crate::input::QueryInput;
use crate::interval::EARLIEST_MICROS;
use crate::layout::ViewLayout;
use crate::limits::{
    LIST_PAGE_DEFAULT, LIST_PAGE_MAX, QUERY_OFFSET_ROWS_MAX, QUERY_TOKEN_AHEAD_MS_MAX,
};
use crate::live_key::LiveKey;
use crate::outdated::OutdatedCells;
use crate::sql::{self, PageStart, SqlStatement};
use crate::tree::{Constant, SelectQuery};
use crate::value::{SqlType, SqlValue};
use stead_common::{Code, Status};

/// What a statement has returned.
#[derive(Clone, Debug, Default)]
pub struct QueryRows {
    pub rows: Vec<Vec<SqlValue>>,
    /// Further rows were not read, because these have too many bytes.
    pub is_cut: bool,
}

pub struct PageRead {
    query: Arc<SelectQuery>,
    input: QueryInput,
    size: usize,
    start: PageStart,
    /// The rows that LIMIT leaves for this page and those after it.
    left: Option<u64>,
}

/// Where the page before ended. A caller who forges one only chooses another place among the rows that are theirs to see.
#[derive(Clone, PartialEq, prost::Message)]
struct PageEnd {
    /// A token is only valid for the same query with the same values.
    #[prost(fixed64, tag = "1")]
    query: u64,
    /// Each is empty for null, and otherwise has a byte before the value.
    #[prost(bytes = "bytes", repeated, tag = "2")]
    values: Vec<Bytes>,
    #[prost(uint64, optional, tag = "3")]
    left: Option<u64>,
    /// The time of the first page, if the order depends on it.
    #[prost(uint64, optional, tag = "4")]
    now_ms: Option<u64>,
    #[prost(message, optional, tag = "5")]
    live: Option<LivePlace>,
}

/// Live pages count their rows from one place, so that a row which leaves one page enters the next.
#[derive(Clone, PartialEq, prost::Message)]
struct LivePlace {
    #[prost(bytes = "bytes", repeated, tag = "1")]
    after: Vec<Bytes>,
    #[prost(uint64, tag = "2")]
    skipped: u64,
}

impl PageRead {
    /// `token` is empty for the first page.
    pub(crate) fn new(
        query: Arc<SelectQuery>,
        input: QueryInput,
        size: usize,
        token: &str,
    ) -> Result<Self, Status> {
        let limit = query.limit.as_ref().map(|it| input.value(it, SqlType::Wide)).transpose()?;
        let left = limit.map(|limit| match limit.as_int().unwrap_or(0) {
            0 => Ok(LIST_PAGE_DEFAULT as u64),
            limit => u64::try_from(limit).map_err(|_| {
                Status::invalid_argument(format!("the limit is {limit}; it must not be negative"))
            }),
        });
        let start = first_page(&query, &input)?;
        let mut read = Self { query, input, size, start, left: left.transpose()? };
        if !token.is_empty() {
            read.resume(token)?;
        }
        read.size = read.left.map_or(size, |left| left.min(size as u64) as usize);
        Ok(read)
    }

    pub fn query(&self) -> &SelectQuery {
        &self.query
    }

    /// Whether rows of a view that are stored like this have all that the query reads once its parameters are filled in.
    pub fn can_read(&self, service: &str, layout: &ViewLayout) -> bool {
        let missing = self.query.missing_names(service, layout);
        if missing.is_empty() {
            return true;
        }
        let ids: Vec<u64> = (0..self.query.sources.len() as u64).collect();
        // A request that has no statement gets its error without waiting.
        let Ok(statement) = self.statement(SqlDialect::Sqlite, &ids) else { return true };
        missing.iter().all(|name| !statement.text.contains(name))
    }

    /// The rows of a view whose changes can change the answer. `source` is a place among the query's services.
    pub fn live_keys(&self, source: usize, layout: &ViewLayout) -> BTreeSet<LiveKey> {
        self.query.live_keys(&self.input, source, layout)
    }

    /// For a read that has waited, or is repeated.
    pub fn set_time(&mut self, now_ms: u64) {
        self.input.now_ms = now_ms;
    }

    /// Adapts the read to how the tables are stored, one for each of the query's services.
    pub fn adapt_to(&mut self, layouts: &[&ViewLayout]) {
        self.input.outdated = OutdatedCells::of(&self.query, layouts);
    }

    /// `ids` name the tables, one for each of the query's [`services`](SelectQuery::services).
    pub fn statement(&self, dialect: SqlDialect, ids: &[u64]) -> Result<SqlStatement, Status> {
        sql::statement(&self.query, (dialect, ids), &self.input, &self.start, self.size + 1)
    }

    /// Removes the columns of the total from the rows, and returns it. Call it before [`Self::take`].
    pub(crate) fn take_total(&self, read: &mut QueryRows) -> Option<SqlValue> {
        let mut total = None;
        if self.query.has_total {
            read.rows.retain_mut(|row| {
                total = row.pop();
                row.pop() == Some(SqlValue::Bool(true))
            });
        }
        total
    }

    /// Hands out the outputs of each row until `take` has no room. Returns the token if more rows follow.
    pub(crate) fn take(
        &self,
        read: QueryRows,
        mut take: impl FnMut(Vec<SqlValue>) -> Result<bool, Status>,
    ) -> Result<Option<String>, Status> {
        let (count, mut taken, mut last) = (read.rows.len(), 0, Vec::new());
        for mut row in read.rows.into_iter().take(self.size) {
            let keys = row.split_off(self.query.outputs.len().min(row.len()));
            self.input.outdated.restore(&self.query, &mut row);
            if !take(row)? {
                break;
            }
            (taken, last) = (taken + 1, keys);
        }
        let left = self.left.map(|left| left - taken as u64);
        if left == Some(0) || taken == count && !read.is_cut {
            return Ok(None);
        }
        let now_ms = match self.start.now_ms {
            None if !self.input.is_live && sql::is_ordered_by_clock(&self.query, &self.input)? => {
                Some(self.input.now_ms)
            }
            first => first,
        };
        let live = self.input.is_live.then(|| LivePlace {
            after: self.start.after.iter().map(encode).collect(),
            skipped: (self.start.offset + taken) as u64,
        });
        let values = last.iter().map(encode).collect();
        let end = PageEnd { query: self.identity()?, values, left, now_ms, live };
        Ok(Some(URL_SAFE_NO_PAD.encode(end.encode_to_vec())))
    }

    fn identity(&self) -> Result<u64, Status> {
        let timeless =
            QueryInput { now_ms: 0, outdated: OutdatedCells::default(), ..self.input.clone() };
        let start = first_page(&self.query, &timeless)?;
        let first = sql::statement(&self.query, (SqlDialect::Sqlite, &[]), &timeless, &start, 0)?;
        let services: Vec<_> = self.query.services().collect();
        Ok(xxhash_rust::xxh3::xxh3_64(format!("{services:?}{first:?}").as_bytes()))
    }

    fn resume(&mut self, token: &str) -> Result<(), Status> {
        let foreign = || {
            Status::invalid_argument(
                "page_token is not from an answer to the same request; begin again without it",
            )
        };
        let bytes = URL_SAFE_NO_PAD.decode(token).map_err(|_| foreign())?;
        let end = PageEnd::decode(Bytes::from(bytes)).map_err(|_| foreign())?;
        if end.query != self.identity()? {
            return Err(foreign());
        }
        let (values, offset) = match end.live.filter(|_| self.input.is_live) {
            Some(LivePlace { after, skipped }) => (after, skipped as usize),
            None => (end.values, 0),
        };
        let has_place = values.len() == self.query.order.len() || values.is_empty() && offset > 0;
        if !has_place || end.now_ms > Some(self.input.now_ms + QUERY_TOKEN_AHEAD_MS_MAX) {
            return Err(foreign());
        }
        if offset > QUERY_OFFSET_ROWS_MAX {
            let fault = format!(
                "a live page begins at most {QUERY_OFFSET_ROWS_MAX} rows into its list; read further pages with a method \
                 that does not stream"
            );
            return Err(Status::new(Code::OutOfRange, fault));
        }
        let kinds = self.query.order.iter().map(|key| key.term.kind);
        let after = values
            .iter()
            .zip(kinds)
            .map(|(bytes, kind)| decode(bytes, kind).filter(|it| is_key(it, kind)));
        let after = after.collect::<Option<_>>().ok_or_else(foreign)?;
        self.start = PageStart { after, offset, now_ms: end.now_ms };
        self.left = self.left.map(|limit| end.left.unwrap_or(0).min(limit));
        Ok(())
    }
}

fn first_page(query: &SelectQuery, input: &QueryInput) -> Result<PageStart, Status> {
    let Some(offset) = &query.offset else { return Ok(PageStart::default()) };
    let rows = input.value(offset, SqlType::Wide)?.as_int().unwrap_or(0);
    let name = if let Constant::Field(field) = offset { &field.name } else { "OFFSET" };
    match usize::try_from(rows) {
        Ok(offset @ ..=QUERY_OFFSET_ROWS_MAX) => Ok(PageStart { offset, ..PageStart::default() }),
        _ => Err(Status::invalid_argument(format!(
            "{name} is {rows}; it must be from 0 to {QUERY_OFFSET_ROWS_MAX}, so reach later rows by a filter or a page token"
        ))),
    }
}

/// The size of a page for `page_size`.
pub(crate) fn page_size(requested: i128) -> Result<usize, Status> {
    match usize::try_from(requested) {
        Ok(0) => Ok(LIST_PAGE_DEFAULT),
        Ok(size) => Ok(size.min(LIST_PAGE_MAX)),
        Err(_) => Err(Status::invalid_argument(format!(
            "page_size is {requested}; it must be 0, for {LIST_PAGE_DEFAULT}, or a number up to {LIST_PAGE_MAX}"
        ))),
    }
}

fn is_key(value: &SqlValue, kind: SqlType) -> bool {
    value.fits(kind) || matches!(value, SqlValue::Time(EARLIEST_MICROS..))
}

fn encode(value: &SqlValue) -> Bytes {
    let marked = |bytes: &[u8]| Bytes::from([&[1], bytes].concat());
    match value {
        SqlValue::Null => Bytes::new(),
        SqlValue::Bool(value) => marked(&[u8::from(*value)]),
        SqlValue::Int(value) => marked(value.to_string().as_bytes()),
        SqlValue::Decimal(value) => marked(value.to_string().as_bytes()),
        SqlValue::Float(value) => marked(&value.to_le_bytes()),
        SqlValue::Text(value) => marked(value.as_bytes()),
        SqlValue::Bytes(value) => marked(value),
        SqlValue::Time(value) => marked(&value.to_le_bytes()),
    }
}

fn decode(bytes: &Bytes, kind: SqlType) -> Option<SqlValue> {
    let Some(value) = bytes.get(1..) else { return Some(SqlValue::Null) };
    Some(match kind {
        SqlType::Bool => SqlValue::Bool(value == [1]),
        SqlType::Int | SqlType::Wide => SqlValue::Int(str::from_utf8(value).ok()?.parse().ok()?),
        SqlType::Decimal => SqlValue::decimal(SqlDecimal::parse(str::from_utf8(value).ok()?)?),
        SqlType::Float => SqlValue::float(f64::from_le_bytes(value.try_into().ok()?)),
        SqlType::Text | SqlType::Json => SqlValue::Text(str::from_utf8(value).ok()?.into()),
        SqlType::Bytes => SqlValue::Bytes(bytes.slice(1..)),
        SqlType::Time => SqlValue::Time(i64::from_le_bytes(value.try_into().ok()?)),
    })
}
