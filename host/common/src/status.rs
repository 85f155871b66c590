//! The error type that callers get: a gRPC status.

use crate::Message;

/// gRPC status codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(u32)]
pub enum Code {
    Ok = 0,
    Cancelled = 1,
    Unknown = 2,
    InvalidArgument = 3,
    DeadlineExceeded = 4,
    NotFound = 5,
    AlreadyExists = 6,
    PermissionDenied = 7,
    ResourceExhausted = 8,
    FailedPrecondition = 9,
    Aborted = 10,
    OutOfRange = 11,
    Unimplemented = 12,
    Internal = 13,
    Unavailable = 14,
    DataLoss = 15,
    Unauthenticated = 16,
}

/// Every code with its name as Connect writes it, its name as gRPC writes it, and its HTTP status,
/// as google.rpc.Code maps it.
const TABLE: [(Code, &str, &str, u16); 17] = [
    (Code::Ok, "ok", "OK", 200),
    (Code::Cancelled, "canceled", "CANCELLED", 499),
    (Code::Unknown, "unknown", "UNKNOWN", 500),
    (Code::InvalidArgument, "invalid_argument", "INVALID_ARGUMENT", 400),
    (Code::DeadlineExceeded, "deadline_exceeded", "DEADLINE_EXCEEDED", 504),
    (Code::NotFound, "not_found", "NOT_FOUND", 404),
    (Code::AlreadyExists, "already_exists", "ALREADY_EXISTS", 409),
    (Code::PermissionDenied, "permission_denied", "PERMISSION_DENIED", 403),
    (Code::ResourceExhausted, "resource_exhausted", "RESOURCE_EXHAUSTED", 429),
    (Code::FailedPrecondition, "failed_precondition", "FAILED_PRECONDITION", 400),
    (Code::Aborted, "aborted", "ABORTED", 409),
    (Code::OutOfRange, "out_of_range", "OUT_OF_RANGE", 400),
    (Code::Unimplemented, "unimplemented", "UNIMPLEMENTED", 501),
    (Code::Internal, "internal", "INTERNAL", 500),
    (Code::Unavailable, "unavailable", "UNAVAILABLE", 503),
    (Code::DataLoss, "data_loss", "DATA_LOSS", 500),
    (Code::Unauthenticated, "unauthenticated", "UNAUTHENTICATED", 401),
];

impl Code {
    /// How many there are; their numbers are 0 to `COUNT - 1`.
    pub const COUNT: usize = TABLE.len();

    pub fn from_u32(number: u32) -> Option<Self> {
        TABLE.get(number as usize).map(|row| row.0)
    }

    /// The code with which a call has ended.
    pub fn of<T>(result: &Result<T, Status>) -> Self {
        result.as_ref().err().map_or(Self::Ok, |status| status.code)
    }

    pub fn number(self) -> u32 {
        self as u32
    }

    pub fn name(self) -> &'static str {
        TABLE[self as usize].1
    }

    /// As gRPC writes it.
    pub fn grpc_name(self) -> &'static str {
        TABLE[self as usize].2
    }

    pub fn http(self) -> u16 {
        TABLE[self as usize].3
    }

    /// The host could not do what it was asked. Other errors are answers: the function refuses, or the request is wrong.
    pub fn is_failure(self) -> bool {
        matches!(
            self,
            Code::Unknown
                | Code::DeadlineExceeded
                | Code::ResourceExhausted
                | Code::Aborted
                | Code::Internal
                | Code::Unavailable
                | Code::DataLoss
        )
    }

    pub fn from_name(name: &str) -> Option<Self> {
        TABLE.iter().find(|row| row.1 == name).map(|row| row.0)
    }
}

/// The message is a sentence that says what is wrong and what to do about it. It must not show
/// internals of the guest or the host.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}: {message}", code.name())]
pub struct Status {
    pub code: Code,
    pub message: String,
    /// As in `google.rpc.Status.details`.
    pub details: Vec<Message>,
    pub origin: FailureOrigin,
    /// A forward has failed after the function before it took effect. Any origin may come with this.
    pub follows_change: bool,
    /// Replaces the HTTP status of the code, if another one is more precise (413, 415, 422, ..).
    pub http: Option<u16>,
}

/// Where a failure came from. The code alone does not tell, because a function may return any code. Retries depend on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureOrigin {
    /// The host has refused the call, or could not complete it.
    Host,
    /// The function itself has rejected the call, so nothing was stored.
    Rejection,
    /// The function crashed on this node. Other nodes and clients are not told.
    Crash,
    /// A function has run, and this is a fault that it met and did not handle.
    PassedOn,
    /// The method has not run, because of its declared limit. That is no attempt.
    Wait,
}

impl Status {
    pub fn new(code: Code, message: impl Into<String>) -> Self {
        Self {
            code,
            message: message.into(),
            details: Vec::new(),
            origin: FailureOrigin::Host,
            follows_change: false,
            http: None,
        }
    }

    pub fn with_origin(mut self, origin: FailureOrigin) -> Self {
        self.origin = origin;
        self
    }

    pub fn is_rejection(&self) -> bool {
        self.origin == FailureOrigin::Rejection
    }

    pub fn is_passed_on(&self) -> bool {
        self.origin == FailureOrigin::PassedOn
    }

    pub fn is_wait(&self) -> bool {
        self.origin == FailureOrigin::Wait
    }

    pub fn with_http(mut self, status: u16) -> Self {
        self.http = Some(status);
        self
    }

    pub fn http_status(&self) -> u16 {
        self.http.unwrap_or_else(|| self.code.http())
    }
}

macro_rules! constructors {
    ($($name:ident = $code:ident),* $(,)?) => {
        impl Status {
            $(pub fn $name(message: impl Into<String>) -> Self {
                Self::new(Code::$code, message)
            })*
        }
    };
}

constructors! {
    invalid_argument = InvalidArgument,
    deadline_exceeded = DeadlineExceeded,
    not_found = NotFound,
    already_exists = AlreadyExists,
    permission_denied = PermissionDenied,
    resource_exhausted = ResourceExhausted,
    failed_precondition = FailedPrecondition,
    aborted = Aborted,
    unimplemented = Unimplemented,
    internal = Internal,
    unavailable = Unavailable,
    data_loss = DataLoss,
    unauthenticated = Unauthenticated,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_is_in_the_order_of_the_codes() {
        for (number, row) in TABLE.iter().enumerate() {
            assert_eq!(row.0.number() as usize, number);
            assert_eq!(Code::from_u32(number as u32), Some(row.0));
            assert_eq!(Code::from_name(row.1), Some(row.0));
        }
        assert_eq!(Code::from_u32(17), None);
    }
}
