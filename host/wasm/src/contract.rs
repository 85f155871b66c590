//! The values of the contract between host and guest (`wit/function.wit`), as the host uses them.
//!
//! `apply` and `restore` may refuse with a text instead of trapping, so that operators can read the
//! reason.
//!
//! The contract grows without changing a type. A component's types are structural, so a new case or field would break
//! every deployed module. Therefore kinds and settings are strings, new abilities are new interfaces, and rare options
//! are reserved names in metadata, such as `stead-timeout-ms`. Behaviour changes only for a module that asks for the
//! change, as with `stead-decompress`.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;

use crate::connection_calls::{ConnectionCalls, ConnectionView};
use crate::limits::{TOGETHER_CALL_BYTES_MAX, TOGETHER_CALLS_MAX};
use crate::tasks::announced::AnnouncedEffect;
use stead_common::telemetry::Gauge;
use stead_common::trace::Trace;
use stead_common::{Code, Message, Status};

// The host has nothing to check or to change in these, so it uses them as they are generated.
pub use crate::bindings::stead::function::calls::Gone as CallerGone;
pub use crate::bindings::stead::function::types::{Due, EntityType, Setting};

/// The interfaces that a component implements beside `discovery`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Interfaces {
    pub entity: bool,
    pub action: bool,
    pub view: bool,
    pub replicated: bool,
}

/// The answer of `discovery.describe`. The registry checks whether it makes sense.
#[derive(Clone, Debug)]
pub struct Description {
    /// Read from the component's exports, not from its answer.
    pub interfaces: Interfaces,
    pub file_descriptor_set: Vec<u8>,
    pub entity_types: Vec<EntityType>,
    pub sdk: String,
}

/// The limits of one instance.
#[derive(Clone, Copy, Debug)]
pub struct InstanceLimits {
    pub memory_bytes_max: usize,
    /// For each call.
    pub deadline: Duration,
}

/// A call to an entity or an action.
#[derive(Clone, Debug)]
pub struct Command {
    pub method: Arc<str>,
    pub payload: Bytes,
    pub metadata: Vec<(String, String)>,
    pub id: String,
    /// The guest's clocks show this time during the whole call.
    pub now_ms: u64,
    /// Determines the guest's random numbers.
    pub seed: u64,
    /// The place of the HTTP requests that an action sends.
    pub trace: Trace,
    /// Only for an entity whose service has connections.
    pub connections: Option<Arc<ConnectionView>>,
}

/// The result of a command that an entity accepted.
#[derive(Clone, Debug)]
pub struct Outcome {
    pub answer: Answer,
    pub effects: Vec<Effect>,
    pub events: Vec<Message>,
    pub state_change: StateChange,
    pub timers: Vec<TimerChange>,
    /// Only an atomic command has this.
    pub together: Option<Box<Together>>,
    pub connection_calls: Option<Box<ConnectionCalls>>,
}

/// The calls that take effect with a command or not at all.
#[derive(Clone, Debug, Default)]
pub struct Together {
    pub(crate) calls: Vec<Call>,
    /// These two include the calls beyond a limit, which are not kept.
    pub(crate) count: usize,
    pub(crate) bytes: usize,
}

impl Together {
    /// All calls in their order, or a sentence about the limit that they exceed.
    pub fn into_calls(self) -> Result<Vec<Call>, String> {
        let (found, what, max) = if self.count > TOGETHER_CALLS_MAX {
            (self.count, "calls", TOGETHER_CALLS_MAX)
        } else if self.bytes > TOGETHER_CALL_BYTES_MAX {
            (self.bytes, "bytes of calls", TOGETHER_CALL_BYTES_MAX)
        } else {
            return Ok(self.calls);
        };
        Err(format!(
            "the command has {found} {what} in together; the limit is {max}. Split it, or use a workflow"
        ))
    }

    /// The calls within the limits. They are for showing, since others may be missing.
    pub fn kept(&self) -> &[Call] {
        &self.calls
    }
}

/// How a call to an action ended.
#[derive(Clone, Debug)]
pub struct Conclusion {
    pub answer: Result<Answer, Rejection>,
    /// A rejection may have effects too.
    pub effects: Vec<Effect>,
}

#[derive(Clone, Debug)]
pub enum Answer {
    Reply(Bytes),
    /// Another function answers the caller.
    Forward(Call),
    None,
}

/// What a handler adds to its answer beside the reply. Names may repeat; the values of names that end
/// in `-bin` are base64.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AnswerMetadata {
    pub headers: Vec<(String, String)>,
    pub trailers: Vec<(String, String)>,
}

/// A call to another function.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    pub service: String,
    pub method: String,
    pub payload: Bytes,
    pub metadata: Vec<(String, String)>,
}

/// A call that the host makes after the command, at least once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Effect {
    pub call: Call,
    /// The caller waits for it.
    pub synchronous: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejection {
    pub code: Code,
    pub message: String,
    pub details: Vec<Message>,
}

impl From<Rejection> for Status {
    fn from(rejection: Rejection) -> Self {
        let Rejection { code, message, details } = rejection;
        Self::of_function(code, message, details)
    }
}

/// A change to the state of a value entity, or to a row of a view.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StateChange {
    None,
    Update(Message),
    Delete,
}

/// A change to one of the entity's named timers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimerChange {
    pub name: String,
    /// None cancels it.
    pub timer: Option<Timer>,
}

/// The method may not exist: the caller has to check it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Timer {
    pub due: Due,
    pub every_ms: Option<u64>,
    pub method: String,
    pub payload: Bytes,
}

/// The functions of the host that an action may call while it runs. Their futures may run side by side.
/// One that is dropped before it is ready MUST leave nothing half done that the caller could notice.
pub trait HostCalls: Send {
    /// The next message of a streamed request; none at its end. Only one of these futures exists at a time.
    fn receive(&mut self) -> BoxFuture<'static, Result<Option<Bytes>, CallerGone>>;

    /// Starts the effects, then sends a message of a streamed answer, after those of earlier calls of this
    /// function. The outer error is the guest's fault and ends the call.
    fn send(
        &mut self,
        answer: Answer,
        effects: Vec<Effect>,
    ) -> BoxFuture<'static, Result<Result<(), CallerGone>, String>>;

    /// Takes the copy of an effect that a later message or the conclusion should bring.
    fn announce(&mut self, _effect: AnnouncedEffect) {}

    /// Calls another function; an entity, after the earlier calls to it have ended.
    fn call(&mut self, call: Call) -> BoxFuture<'static, Result<Bytes, Status>>;

    /// Waits, until the caller is gone at most.
    fn sleep(&mut self, duration: Duration) -> BoxFuture<'static, Result<(), CallerGone>>;

    /// The bytes of its request's body that an HTTP handler has received.
    fn body_bytes(&self) -> usize {
        0
    }

    /// The running requests of the client's address at an HTTP handler, with this one.
    fn address_requests(&self) -> usize {
        1
    }

    fn gauges(&self) -> TaskGauges;

    /// Takes what the guest has printed since it last waited.
    fn printed(&mut self, text: String);

    /// Adds to the answer before its next message.
    fn add_metadata(&mut self, metadata: AnswerMetadata);
}

/// The metrics that count the tasks of an action.
#[derive(Clone, Default)]
pub struct TaskGauges {
    pub tasks: Gauge,
    pub open_bodies: Gauge,
}
