//! The meaning of PostgreSQL's errors for the journal.

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use sqlx::postgres::{PgDatabaseError, PgSeverity};

use crate::error::StoreError;

/// The outcome of a statement that was a transaction of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PgFault {
    /// A row with the same key exists. Nothing was stored.
    Duplicate,
    /// The database ended the statement in favour of another. Nothing was stored, and the statement
    /// may be sent again.
    Retry,
    Full,
    Damaged,
    /// The database accepts no writes at the moment. Nothing was stored.
    Unavailable,
    /// The connection broke. The statement may or may not have been carried out.
    Unknown,
}

pub const TAKES_NO_WRITES: &str =
    "takes no writes: it is a standby, or read-only; name the primary in the store's URL";

/// Why the node has no connection to a database. No statement was sent.
#[derive(Debug, thiserror::Error)]
#[error("the database {problem}")]
pub struct Unusable {
    /// Completes the sentence `the database NAME ...`.
    problem: String,
    is_passing: bool,
}

impl Unusable {
    pub fn passing(problem: impl Into<String>) -> sqlx::Error {
        sqlx::Error::config(Self { problem: problem.into(), is_passing: true })
    }

    pub fn lasting(problem: impl Into<String>) -> sqlx::Error {
        sqlx::Error::config(Self { problem: problem.into(), is_passing: false })
    }

    fn of(error: &sqlx::Error) -> Option<&Self> {
        let sqlx::Error::Configuration(cause) = error else { return None };
        cause.downcast_ref()
    }
}

/// Whether the server of an open connection has been made read-only. A new connection may find the next primary.
pub fn is_demotion(error: &sqlx::Error) -> bool {
    Unusable::of(error).is_some_and(|cause| !cause.is_passing && cause.problem == TAKES_NO_WRITES)
}

pub fn has_code(error: &sqlx::Error, code: &str) -> bool {
    error.as_database_error().and_then(|error| error.code()).is_some_and(|found| found == code)
}

/// Whether another attempt to open the store may succeed, for example because another node migrates
/// or the server is starting.
pub fn is_passing(error: &sqlx::Error) -> bool {
    let code = error.as_database_error().and_then(|error| error.code());
    match code.as_deref() {
        Some("57P01" | "57P02" | "57P03" | "40001" | "40P01" | "53300" | "08007") => true,
        // A migration was idle for too long with its locks.
        Some("25P03") => true,
        // Two nodes created the same table.
        Some("23505" | "42P07" | "42710" | "XX000") => true,
        Some(_) => false,
        None => {
            matches!(error, sqlx::Error::Io(_))
                || Unusable::of(error).is_some_and(|it| it.is_passing)
        }
    }
}

/// The text of an error. sqlx's own adds a position in the server's source code.
pub fn reason(error: &sqlx::Error) -> String {
    match error {
        sqlx::Error::Database(cause) if has_code(error, "22P05") => format!(
            "its encoding cannot store a character of this text; leave the character out, or use \
             a database with the encoding UTF8 ({})",
            cause.message()
        ),
        sqlx::Error::Database(cause) => cause.message().into(),
        sqlx::Error::Configuration(cause) => cause.to_string(),
        sqlx::Error::Io(cause) if cause.kind() == ErrorKind::UnexpectedEof => {
            "the connection was closed".into()
        }
        sqlx::Error::Io(cause) => cause.to_string(),
        other => other.to_string(),
    }
}

/// Source: <https://www.postgresql.org/docs/current/errcodes-appendix.html>.
pub fn of(error: &sqlx::Error) -> PgFault {
    if Unusable::of(error).is_some() {
        return PgFault::Unavailable;
    }
    let Some(error) = error.as_database_error() else { return PgFault::Unknown };
    let severity = error.try_downcast_ref::<PgDatabaseError>().map(PgDatabaseError::severity);
    // A worse severity than an error ends the session, and the statement may have been committed
    // before.
    let is_over = matches!(severity, Some(PgSeverity::Fatal | PgSeverity::Panic) | None);
    of_code(&error.code().unwrap_or_default(), is_over)
}

fn of_code(code: &str, is_over: bool) -> PgFault {
    match code {
        // Distributed databases report these if they do not know the outcome of a commit.
        "40003" | "08007" => PgFault::Unknown,
        _ if is_over => PgFault::Unknown,
        "23505" => PgFault::Duplicate,
        "40001" | "40P01" => PgFault::Retry,
        "53100" => PgFault::Full,
        "XX001" | "XX002" => PgFault::Damaged,
        // The server is shutting down, or has noticed a broken connection first.
        _ if code.starts_with("57P") || code.starts_with("08") => PgFault::Unknown,
        _ => PgFault::Unavailable,
    }
}

/// The error of a read, or of a write that is safe to repeat.
pub fn read(error: sqlx::Error) -> StoreError {
    let reason = Arc::from(reason(&error));
    match of(&error) {
        PgFault::Damaged => StoreError::Corrupt { reason },
        PgFault::Full => StoreError::Full { reason },
        PgFault::Duplicate | PgFault::Retry | PgFault::Unavailable | PgFault::Unknown => {
            match error {
                sqlx::Error::ColumnDecode { .. } | sqlx::Error::PoolClosed => {
                    StoreError::Read { reason }
                }
                _ => StoreError::Unavailable { reason },
            }
        }
    }
}

/// Runs a read, or a write that is safe to repeat. Fails if it takes longer than `most`.
pub async fn within<T>(
    most: Duration,
    work: impl Future<Output = Result<T, sqlx::Error>>,
) -> Result<T, StoreError> {
    tokio::time::timeout(most, work).await.unwrap_or_else(|_| Err(no_answer())).map_err(read)
}

pub fn no_answer() -> sqlx::Error {
    std::io::Error::new(ErrorKind::TimedOut, "the database did not answer in time").into()
}

/// Why a database cannot be used. Completes the sentence `the database NAME ...`.
pub fn problem(error: &sqlx::Error) -> String {
    if let Some(unusable) = Unusable::of(error) {
        return unusable.problem.clone();
    }
    let code = error.as_database_error().and_then(|error| error.code()).unwrap_or_default();
    let advice = match &*code {
        "28P01" | "28000" => "refuses the user: check user and password in the store's URL",
        "3D000" => "does not exist: create it, for example with `createdb`",
        "42501" => {
            "does not allow this user to create or use its tables: grant it CREATE on the schema, and have it own the tables of a restore"
        }
        "53300" => "has no connection left: raise its max_connections",
        "25006" => TAKES_NO_WRITES,
        "57P03" => "is starting or shutting down: try again",
        _ if error.as_database_error().is_some() => "cannot be used",
        _ => "cannot be reached: check the store's URL, and that PostgreSQL runs there",
    };
    format!("{advice} ({})", reason(error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_of_the_statement_is_certain_and_the_end_of_a_session_is_not() {
        for (code, is_over, expected) in [
            ("23505", false, PgFault::Duplicate),
            ("40001", false, PgFault::Retry),
            ("40P01", false, PgFault::Retry),
            ("40003", false, PgFault::Unknown),
            ("53100", false, PgFault::Full),
            ("53100", true, PgFault::Unknown),
            ("53300", false, PgFault::Unavailable),
            ("25006", false, PgFault::Unavailable),
            ("57014", false, PgFault::Unavailable),
            ("57P01", true, PgFault::Unknown),
            ("57P01", false, PgFault::Unknown),
            ("57P02", true, PgFault::Unknown),
            ("57P03", true, PgFault::Unknown),
            ("08006", false, PgFault::Unknown),
            ("42P01", false, PgFault::Unavailable),
            ("XX001", false, PgFault::Damaged),
            ("XX000", true, PgFault::Unknown),
        ] {
            assert_eq!(of_code(code, is_over), expected, "{code}, over: {is_over}");
        }
    }

    #[test]
    fn a_connection_that_broke_leaves_the_outcome_unknown() {
        let broken = std::io::Error::from(std::io::ErrorKind::ConnectionReset);
        assert_eq!(of(&sqlx::Error::Io(broken)), PgFault::Unknown);
        assert!(matches!(read(sqlx::Error::PoolTimedOut), StoreError::Unavailable { .. }));
        assert!(matches!(read(sqlx::Error::PoolClosed), StoreError::Read { .. }));
    }
}
