//! Errors of the query database.

use stead_common::{Code, Status};
use stead_journal::StoreError;

#[derive(Clone, Debug, thiserror::Error)]
pub enum TableError {
    /// May pass. A change may or may not be stored.
    #[error("the query database is not available: {0}")]
    Unavailable(String),
    /// Another node, or an erasure, was faster. Nothing was changed.
    #[error("the table has changed since it was read")]
    Moved,
    #[error("the query database refuses a value: {0}")]
    Refused(String),
    #[error("the query was ended, because it took too long")]
    TooLong,
    #[error("a number that the query computes is out of range")]
    OutOfRange,
}

impl From<TableError> for StoreError {
    fn from(error: TableError) -> Self {
        Self::Read { reason: error.to_string().into() }
    }
}

impl From<StoreError> for TableError {
    fn from(error: StoreError) -> Self {
        Self::Unavailable(error.to_string())
    }
}

impl From<TableError> for Status {
    fn from(error: TableError) -> Self {
        match error {
            TableError::TooLong => Status::deadline_exceeded(format!(
                "{error}; ask for fewer rows, or see `stead deploy --plan` for queries that read whole tables"
            )),
            TableError::OutOfRange => Status::new(Code::OutOfRange, error.to_string()),
            TableError::Refused(_) => Status::invalid_argument(error.to_string()),
            _ => Status::unavailable(format!("the view cannot be read; a retry is safe: {error}")),
        }
    }
}

pub(crate) fn damaged(what: &str) -> TableError {
    TableError::Unavailable(format!("{what} is damaged"))
}
