//! What callers are told when the store fails a command, or the host's own work on an entity.

use crate::request::CallError;
use stead_common::{Code, Status};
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
        StoreError::Purged { .. } => Status::new(Code::OutOfRange, error.to_string()),
        error => Status::unavailable(format!("the store cannot be read: {error}")),
    }
}

pub(super) fn journal_is_late() -> Status {
    Status::deadline_exceeded(
        "the deadline passed before the journal had answered; the command may take effect, so \
         retry it with an idempotency key",
    )
}

/// For the caller of a command whose answer depends on the write.
pub(crate) fn append_error(error: &AppendError) -> CallError {
    let status = match error {
        AppendError::Fenced => return CallError::NotHere,
        AppendError::Unavailable => Status::unavailable(
            "the journal's database cannot be reached; nothing was stored, and a retry is safe",
        ),
        AppendError::Conflict => Status::aborted(
            "a write that this answer depends on was not stored; nothing was changed, and a retry \
             is safe",
        ),
        AppendError::Full => Status::resource_exhausted(
            "the journal's disk is full; nothing was stored, and a retry is safe once there is space",
        ),
        AppendError::Busy => Status::resource_exhausted(
            "as many writes wait for the journal as may; nothing was stored, and a retry is safe",
        ),
        AppendError::Unknown { .. } => Status::new(
            Code::Unknown,
            "it is unknown whether a write that this answer depends on was stored; the command may have \
             taken effect, so retry it only with its idempotency key",
        ),
        AppendError::Stopped { .. } => {
            Status::unavailable("the journal has stopped; nothing was stored, and a retry is safe")
        }
    };
    status.into()
}
