//! The error for a request that does not fit its method.

use prost::Message as _;

use stead_common::{Message, Status};

/// `google.rpc.BadRequest`
#[derive(Clone, PartialEq, prost::Message)]
struct BadRequest {
    #[prost(message, repeated, tag = "1")]
    field_violations: Vec<FieldViolation>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct FieldViolation {
    #[prost(string, tag = "2")]
    description: String,
}

pub const BAD_REQUEST: &str = "google.rpc.BadRequest";

/// The request does not fit its method. The detail tells this from an error of the function.
pub fn bad_request(message: impl Into<String>) -> Status {
    let mut status = Status::invalid_argument(message);
    let violation = FieldViolation { description: status.message.clone() };
    let detail = BadRequest { field_violations: vec![violation] };
    status.details.push(Message::new(BAD_REQUEST, detail.encode_to_vec()));
    status
}
