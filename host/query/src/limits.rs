//! The limits of this crate. A name ends with its unit.

pub use stead_common::limits::*;

// Consumers and views.
/// The part of an answer that is reserved for the token of the next page: values and a key.
pub const VIEW_TOKEN_BYTES_MAX: usize = 8 * KIB;

// Tables and queries.
/// The part of a text by which rows are ordered and indexed.
pub const VIEW_VALUE_BYTES_MAX: usize = KIB;
/// A row of PostgreSQL must fit into a page, also if every column is text.
pub const VIEW_COLUMNS_MAX: usize = 150;
/// A field that lies deeper in messages is part of a column of JSON.
pub const VIEW_COLUMN_DEPTH_MAX: usize = 3;
pub const VIEW_CHILD_TABLES_MAX: usize = 8;
/// Leaves room for the name of a child table's field in PostgreSQL's 63 bytes.
pub const VIEW_TABLE_NAME_BYTES_MAX: usize = 48;
pub const VIEW_INDEX_COLUMNS_MAX: usize = 16;
/// Columns of text or bytes in one index. An entry of PostgreSQL's has at most 2,704 bytes.
pub const VIEW_INDEX_LONG_COLUMNS_MAX: usize = 2;
/// The different words in a column that is searched, and the part of a word that counts.
pub const VIEW_WORDS_MAX: usize = 20_000;
pub const VIEW_WORD_BYTES_MAX: usize = 64;
/// In scripts without spaces, so many characters are stored from each place of a text.
pub const VIEW_PHRASE_CHARACTERS_MAX: usize = 8;
pub const QUERY_BYTES_MAX: usize = 16 * KIB;
pub const QUERY_TOKENS_MAX: usize = 2_000;
/// The parser may try several readings at each level.
pub const QUERY_NESTING_MAX: usize = 20;
pub const QUERY_DEPTH_MAX: usize = 32;
pub const QUERY_PARSER_STACK_BYTES: usize = 64 * MIB;
/// BETWEEN and CASE repeat their operands, so a query can have more expressions than tokens.
pub const QUERY_EXPRESSIONS_MAX: usize = 4 * QUERY_TOKENS_MAX;
/// In one FROM.
pub const QUERY_TABLES_MAX: usize = 6;
pub const QUERY_SUBQUERIES_MAX: usize = 8;
/// The database reads each row that it skips.
pub const QUERY_OFFSET_ROWS_MAX: usize = 10_000;
/// On each side of the point.
pub const QUERY_DECIMAL_DIGITS_MAX: usize = 1_000;
/// How far the time in a page token may be ahead, because another node's clock has given it.
pub const QUERY_TOKEN_AHEAD_MS_MAX: u64 = 10_000;
pub const QUERY_ORDER_TERMS_MAX: usize = 8;
pub const QUERY_AD_HOC_COLUMNS_MAX: usize = 500;
/// The values of a repeated field for IN, and all values together.
pub const QUERY_LIST_VALUES_MAX: usize = 1_000;
pub const QUERY_PARAMETERS_MAX: usize = 10_000;
pub const QUERY_SEARCH_WORDS_MAX: usize = 32;
pub const QUERY_SEARCH_BYTES_MAX: usize = KIB;
/// Of the expressions in a statement that repeat their operands. In PostgreSQL, a bucket of time also has the rules of its
/// zone, about 15 KiB.
pub const QUERY_EXPANDED_BYTES_MAX: usize = 4 * MIB;
/// The keys that a live query watches for each of its tables. An IN or an OR that would make more is left out of them.
pub const LIVE_KEYS_MAX: usize = 64;
