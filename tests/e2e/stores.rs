//! Deletion, queries, schedules and backups, on SQLite and in clusters.

pub mod atomic;
mod backups;
mod boards;
mod clocks;
mod endings;
mod queries;
mod query_database;
mod schedules;
mod sql;
mod store_copy;
mod write_tokens;
