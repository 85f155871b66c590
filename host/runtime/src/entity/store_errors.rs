//! What callers are told when the store fails the host's own work on an entity.

use crate::request::CallError;
use stead_common::Status;
use stead_journal::{AppendError, StoreError};

pub(crate) fn unconfirmed(error: AppendError) -> CallError {
    match error {
        AppendError::Fenced => CallError::NotHere,
        error => {
            let reason = format!("the store did not confirm the change: {error}; try again");
            Status::unavailable(reason).into()
        }
    }
}

pub(crate) fn unreadable(error: StoreError) -> Status {
    match error {
        StoreError::Purged { .. } => Status::new(stead_common::Code::OutOfRange, error.to_string()),
        error => Status::unavailable(format!("the store cannot be read: {error}")),
    }
}
