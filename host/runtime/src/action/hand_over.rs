//! An HTTP handler leaves its client to a connection or a live method, on behalf of a user.
//!
//! The handler names the call first, and gets a ticket, which it returns in a header of its response. A header survives
//! middleware that copies the response. The ticket is random, because a handler may pass on another server's headers.

use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use stead_proto::web::v1::HandlerResponse;

use crate::request::Request;
use stead_common::Status;
use stead_registry::{Kind, Method, Service};

const TICKET_HEADER: &str = "stead-hand-over";

/// The call that the gateway serves in place of a handler's response, of which it is an extension.
#[derive(Clone)]
pub struct HandOver {
    pub service: Arc<Service>,
    pub method: Arc<Method>,
    pub payload: Bytes,
    /// It includes the user's claims.
    pub metadata: Vec<(String, String)>,
}

/// The last hand-over that a running handler has prepared, with its ticket.
#[derive(Default)]
pub(super) struct HandOverSlot(Mutex<Option<Box<(Bytes, HandOver)>>>);

impl HandOverSlot {
    /// Returns the ticket. The user must have passed the rule of `target`.
    pub(super) fn prepare(&self, handler: &Request, target: Request) -> Result<Bytes, Status> {
        if handler.service.handler().is_none() {
            return Err(Status::internal("only an HTTP handler can hand its client over"));
        }
        let Request { service, method, payload, metadata, .. } = target;
        if service.kind == Kind::Action || !method.streams() || method.is_durable_stream() {
            return Err(Status::internal(format!(
                "a handler can hand its client only to a connection, a live method or a streamed command, and {} is \
                 none of these",
                method.path
            )));
        }
        let random = getrandom::u64().map_err(|error| Status::internal(error.to_string()))?;
        let ticket = Bytes::from(format!("{random:016x}"));
        let hand_over = HandOver { service, method, payload, metadata };
        *self.0.lock() = Some(Box::new((ticket.clone(), hand_over)));
        Ok(ticket)
    }

    /// None if the handler has responded by itself after all.
    pub(super) fn redeem(&self, handler: &Request, response: &HandlerResponse) -> Option<HandOver> {
        let (ticket, hand_over) = *self.0.lock().take()?;
        // Middleware that replaces the response with a refusal may keep its headers.
        if response.status >= 300 {
            return None;
        }
        if response.status != 200 {
            let text = format!(
                "the client was not handed to {}, because the response has the status {}; respond with 200\n",
                hand_over.method.path, response.status
            );
            handler.add_output("", Some(text));
            return None;
        }
        for header in &response.headers {
            if header.name.eq_ignore_ascii_case(TICKET_HEADER) && header.value == ticket {
                return Some(hand_over);
            }
        }
        let text = format!(
            "the client was not handed to {}; return the response of the last hand-over, with its header {TICKET_HEADER}\n",
            hand_over.method.path
        );
        handler.add_output("", Some(text));
        None
    }
}
