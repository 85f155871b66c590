//! The meaning of PostgreSQL's errors for the journal.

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

/// Source: <https://www.postgresql.org/docs/current/errcodes-appendix.html>.
pub fn of(error: &sqlx::Error) -> PgFault {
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
    let reason = Arc::from(error.to_string());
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
    tokio::time::timeout(most, work).await.map_err(|_| timed_out())?.map_err(read)
}

pub fn timed_out() -> StoreError {
    StoreError::Unavailable { reason: "the database did not answer in time".into() }
}

/// Why a database cannot be used. Completes the sentence `the database NAME ...`.
pub fn problem(error: &sqlx::Error) -> String {
    let code = error.as_database_error().and_then(|error| error.code()).unwrap_or_default();
    let advice = match &*code {
        "28P01" | "28000" => "refuses the user: check user and password in the store's URL",
        "3D000" => "does not exist: create it, for example with `createdb`",
        "42501" => "does not allow this user to create tables: grant it CREATE on the schema",
        "53300" => "has no connection left: raise its max_connections",
        "25006" => "takes no writes: it is a standby; name the primary in the store's URL",
        "57P03" => "is starting or shutting down: try again",
        _ if error.as_database_error().is_some() => "cannot be used",
        _ => "cannot be reached: check the store's URL, and that PostgreSQL runs there",
    };
    match error.as_database_error() {
        // Only the message: sqlx adds the position in the server's source code.
        Some(error) => format!("{advice} ({})", error.message()),
        None => format!("{advice} ({error})"),
    }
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
