//! How the SQL of the databases differs.

use crate::value::SqlType;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SqlDialect {
    Sqlite,
    Postgres,
    /// For a database whose encoding lacks characters: text is stored as bytes.
    PostgresBytes,
}

impl SqlDialect {
    /// The type of a column in the database.
    pub fn type_name(self, kind: SqlType) -> &'static str {
        match (self, kind) {
            (Self::Sqlite, SqlType::Bool | SqlType::Int | SqlType::Time) => "INTEGER",
            // SQLite would round the digits of a large integer in a column of numbers.
            (Self::Sqlite, SqlType::Wide | SqlType::Bytes) => "BLOB",
            (Self::Sqlite, SqlType::Float) => "REAL",
            (Self::Sqlite, SqlType::Text | SqlType::Json | SqlType::Decimal) => "TEXT",
            (Self::Postgres, SqlType::Text | SqlType::Json) => "text",
            (_, SqlType::Text | SqlType::Json | SqlType::Bytes) => "bytea",
            (_, SqlType::Bool) => "boolean",
            (_, SqlType::Int) => "bigint",
            (_, SqlType::Wide | SqlType::Decimal) => "numeric",
            (_, SqlType::Float) => "float8",
            (_, SqlType::Time) => "timestamptz",
        }
    }

    /// The parameter with this number, from 1.
    pub fn parameter(self, number: usize) -> String {
        format!("{}{number}", if self == Self::Sqlite { '?' } else { '$' })
    }

    /// A column in which null counts as zero.
    pub fn defaulted(self, column: &str, kind: SqlType) -> String {
        let zero = match (self, kind) {
            (Self::Sqlite, SqlType::Bytes) => "x''",
            (_, SqlType::Text | SqlType::Bytes | SqlType::Json) => "''",
            (Self::Sqlite, _)
            | (_, SqlType::Int | SqlType::Wide | SqlType::Float | SqlType::Decimal) => "0",
            (_, SqlType::Bool) => "false",
            (_, SqlType::Time) => "'epoch'",
        };
        format!("coalesce({column}, {zero})")
    }

    /// What follows an expression in an order or an index. Null is the least value.
    pub fn direction(self, is_descending: bool, is_nullable: bool) -> &'static str {
        match (is_descending, is_nullable && self != Self::Sqlite) {
            (false, false) => "",
            (true, false) => " DESC",
            (false, true) => " NULLS FIRST",
            (true, true) => " DESC NULLS LAST",
        }
    }

    /// A value from its head and its rest.
    pub fn joined(self, head: &str, rest: &str, kind: SqlType) -> String {
        match (self, kind) {
            (Self::Sqlite, SqlType::Bytes) => format!("CAST({head} || {rest} AS BLOB)"),
            _ => format!("({head} || {rest})"),
        }
    }
}
