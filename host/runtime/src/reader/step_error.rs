//! Why a step of a group made no progress.

use stead_journal::StoreError;
use stead_tables::TableError;

pub enum StepError {
    /// The stored position is another one than expected, or the code has changed: read the position again.
    Lost,
    /// The group is about to get other code, which repeats the step.
    AwaitsCode,
    /// A database or a broker does not answer.
    Away(String),
    /// Something in one of the shards cannot be read or stored.
    Stuck(String),
}

impl From<StoreError> for StepError {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Read { .. } | StoreError::Unavailable { .. } => {
                Self::Away(error.to_string())
            }
            _ => Self::Stuck(error.to_string()),
        }
    }
}

impl From<TableError> for StepError {
    fn from(error: TableError) -> Self {
        match error {
            TableError::Moved => Self::Lost,
            TableError::Unavailable(_) => Self::Away(error.to_string()),
            _ => Self::Stuck(error.to_string()),
        }
    }
}
