//! What an action is, and the streams that it reads and writes.

use std::marker::PhantomData;

use prost::Message;

use crate::call::Call;
use crate::host;
use crate::outcome::{Answer, Effects};
use crate::rejection::{Gone, Rejection, decode_request};
use crate::task::Task;

/// A stateless function. Each instance runs one call at a time, and many instances run at once;
/// what an instance keeps in memory, in a `RefCell` say, may be lost after any call.
///
/// The effects of an action start before its answer leaves, even if that is a rejection. A panic drops those that have
/// not left with a message of a stream, except in an HTTP handler.
pub trait Action: Default + 'static {}

/// The messages of a streamed request, in the order in which they were sent.
pub struct Requests<C> {
    type_name: &'static str,
    message: PhantomData<fn() -> C>,
}

impl<C: Message + Default> Requests<C> {
    pub(crate) fn new(type_name: &'static str) -> Self {
        Self { type_name, message: PhantomData }
    }

    /// Waits for the next message; none at the end of the stream.
    ///
    /// # Errors
    ///
    /// INVALID_ARGUMENT for a message that cannot be read; CANCELLED or DEADLINE_EXCEEDED once the
    /// caller has gone. Return it with `?`.
    pub fn next(&self) -> Result<Option<C>, Rejection> {
        let Some(payload) = host::receive()? else { return Ok(None) };
        decode_request(self.type_name, &payload).map(Some)
    }

    /// Starts what [`next`](Self::next) waits for, to race it against a timeout, say.
    pub fn start_next(&self) -> Task<Option<C>>
    where
        C: 'static,
    {
        let type_name = self.type_name;
        Task::new(host::start_receive(), move |received| {
            received.bytes().map(|payload| decode_request(type_name, &payload)).transpose()
        })
    }
}

/// The messages of a streamed answer.
pub struct Responses<R> {
    effects: Effects,
    message: PhantomData<fn(R)>,
}

impl<R: Message> Responses<R> {
    pub(crate) fn new(effects: Effects) -> Self {
        Self { effects, message: PhantomData }
    }

    /// Sends one message, after the effects that were added since the one before. Waits while the
    /// caller reads too slowly.
    ///
    /// # Errors
    ///
    /// The caller has gone. Return it with `?`, which ends the stream with the right status.
    pub fn send(&self, response: R) -> Result<(), Gone> {
        self.pass(Answer::Reply(response.encode_to_vec()))
    }

    /// Sends the reply of another function.
    ///
    /// # Errors
    ///
    /// As [`send`](Self::send).
    pub fn forward(&self, call: Call<R>) -> Result<(), Gone> {
        self.pass(Answer::Forward(call.into_untyped()))
    }

    /// Sends no message, but has the effects called that were added.
    ///
    /// # Errors
    ///
    /// As [`send`](Self::send).
    pub fn send_nothing(&self) -> Result<(), Gone> {
        self.pass(Answer::None)
    }

    fn pass(&self, answer: Answer<Vec<u8>>) -> Result<(), Gone> {
        host::send(answer, self.effects.take())
    }
}
