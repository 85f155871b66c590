//! The queries of views: the columns of a row, a subset of SQL over them, and its statements for each database.
//!
//! A query is read into a tree whose names and types are checked. Statements are written from that tree alone, and every
//! value is a parameter of theirs. So no text of a module or a caller reaches a database as SQL. Does no I/O.
//!
//! Tables and columns are named by numbers for the same reason.

#![forbid(unsafe_code)]

mod ad_hoc;
mod answer;
mod bucket;
mod column;
mod decimal;
mod dialect;
mod export;
mod indexes;
mod input;
mod interval;
mod json_names;
mod layout;
mod letter_case;
mod limits;
mod list;
mod live_key;
mod method;
mod options;
mod outdated;
mod page;
mod parse;
mod schema;
mod sql;
#[cfg(test)]
mod tests;
mod tree;
mod value;
mod words;

pub use ad_hoc::{AdHocPage, AdHocQuery};
pub use bucket::TimeUnit;
pub use column::RowColumn;
pub use decimal::SqlDecimal;
pub use dialect::SqlDialect;
pub use indexes::{IndexPart, TableIndex};
pub use input::QueryInput;
pub use interval::SqlInterval;
pub use layout::{
    APPENDED, ENTITY_ID, POSITION, ROW, RowCells, StoredColumn, TableLayout, ViewLayout,
    table_name, words_name,
};
pub use letter_case::LetterCase;
pub use list::ListShape;
pub use live_key::LiveKey;
pub use method::QueryMethod;
pub use options::{ChildMode, TableOption, declared_query};
pub use page::{PageRead, QueryRows};
pub use schema::{TableSchema, ViewTables};
pub use sql::SqlStatement;
pub use tree::{Arithmetic, SelectQuery};
pub use value::{SqlType, SqlValue};
pub use words::WordRules;
