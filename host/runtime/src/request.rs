//! A call of a function on its way in, for every kind of function and every caller.

mod connection_turn;
mod write_token;

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_64;

use crate::{limits, printed};
use stead_common::clock::{self, Instant};
use stead_common::trace::{Span, SpanKind, Trace};
use stead_common::{Address, CLAIM, CallChain, Status};
use stead_journal::{EffectId, Fence, StoredCall, TimerRow};
use stead_registry::kind::call::{
    ATTRIBUTE, CLIENT_ATTRIBUTES, IdempotencyKey, KEY_OF, RESERVED, TIMEOUT,
};
use stead_registry::output::OutputEntry;
use stead_registry::{Kind, Live, Method, Service};
use stead_wasm::{AnswerMetadata, Call, Command};

pub(crate) use connection_turn::{ConnectionTurn, STREAM_TURN};
pub use write_token::{KnownWrites, WRITE_TOKEN, WriteToken, WrittenEntity};

#[derive(Clone)]
pub struct Request {
    pub service: Arc<Service>,
    pub method: Arc<Method>,
    /// The request message in protobuf's binary encoding; empty if the request streams.
    pub payload: Bytes,
    pub metadata: Vec<(String, String)>,
    pub idempotency_key: Option<IdempotencyKey>,
    pub deadline: Instant,
    /// Ties together all log lines of a call.
    pub request_id: Arc<str>,
    /// The place of the call in its trace.
    pub trace: Trace,
    /// For an entity; an action passes it on to the functions that it calls.
    pub consistency: Consistency,
    /// The functions that the call came through: none from a client.
    pub chain: CallChain,
    /// Whether the caller has set a deadline, which the function then learns.
    pub has_timeout: bool,
    /// Where the function's headers and trailers go, if the caller can take them.
    pub answer_metadata: Option<Arc<AnswerMetadataSlot>>,
    /// Commands add their write tokens, and queries wait for them. None if nobody could use them.
    pub writes: Option<Arc<KnownWrites>>,
    pub sent_by: SentBy,
    /// The call of a live method, which an entity answers with one that only reads.
    pub live: Option<LiveRead>,
    /// Only entities ask for it. The idempotency key is new for as long as this process holds the
    /// shard under this fence, so no receipt can exist. Never set for a call from outside this
    /// process.
    pub fresh: Option<Fence>,
}

/// The headers and trailers of an answer that is not there yet.
#[derive(Debug, Default)]
pub struct AnswerMetadataSlot {
    metadata: Mutex<AnswerMetadata>,
    has_head_left: AtomicBool,
}

impl AnswerMetadataSlot {
    pub fn add(&self, more: AnswerMetadata) {
        let AnswerMetadata { mut headers, mut trailers } = more;
        let mut metadata = self.metadata.lock();
        metadata.headers.append(&mut headers);
        metadata.trailers.append(&mut trailers);
    }

    pub fn get(&self) -> AnswerMetadata {
        self.metadata.lock().clone()
    }

    /// For the head of the response. Headers that are added later reach nobody.
    pub fn get_for_head(&self) -> AnswerMetadata {
        self.has_head_left.store(true, Ordering::Relaxed);
        self.get()
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum SentBy {
    #[default]
    Client,
    /// A forward, an effect, or a call of another function.
    Function,
    /// An effect that holds a permit of its method's limit.
    Permitted,
    /// The host, with the result of this effect of a workflow. The result counts only under this
    /// fence.
    Effect(EffectId, Fence),
    /// The host, because this timer is due.
    Timer(Arc<TimerRow>),
}

impl SentBy {
    /// The effect of a workflow whose result the command brings.
    pub(crate) fn result_of(&self) -> Option<EffectId> {
        match self {
            Self::Effect(id, _) => Some(*id),
            Self::Client | Self::Function | Self::Permitted | Self::Timer(_) => None,
        }
    }
}

/// The caller waits for an answer other than the one that it has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LiveRead {
    pub seen: Option<AnswerId>,
}

/// The same for answers that mean the same, on every node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AnswerId(pub u64);

impl AnswerId {
    pub fn of(method: &Method, answer: &[u8]) -> Self {
        Self(match method.response.canonical(answer) {
            Some(canonical) => xxh3_64(&canonical),
            None => xxh3_64(answer),
        })
    }
}

impl fmt::Display for AnswerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl FromStr for AnswerId {
    type Err = std::num::ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        u64::from_str_radix(text, 16).map(Self)
    }
}

/// How sure an answer from memory must be. The answer to a command that stored events is always
/// sure: the store has checked the epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Consistency {
    /// Linearizable: this node's lease runs, so no other node can have written.
    #[default]
    Leased,
    /// Linearizable, without relying on clocks: the store confirms the epoch first.
    Fenced,
    /// Whatever this node has.
    Stale,
    /// For replicated entities, as the following: the journal has the change. Others take these for
    /// [`Leased`](Self::Leased).
    Stored,
    /// A majority of the nodes has the change.
    Majority,
    /// All nodes have the change.
    All,
}

/// Why a command has no reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CallError {
    /// This node does not hold the entity's shard. The command changed nothing: it may be routed
    /// again.
    NotHere,
    Status(Status),
}

/// Reaches functions of every kind, on every node.
pub trait Caller: Send + Sync + 'static {
    /// FAILED_PRECONDITION if the call came through too many functions.
    fn call(&self, request: Request) -> ReplyFuture;

    /// The same, but an entity's turn may run within the future. The future MUST NOT be polled on a guest's stack.
    fn call_in_place(&self, request: Request) -> ReplyFuture {
        self.call(request)
    }
}

/// Makes the call for a message of a subscription that is stored as an effect, because it was a dead letter.
pub trait MessageCaller: Send + Sync + 'static {
    fn call_again(self: Arc<Self>, group: Arc<str>, stored: &StoredCall) -> ReplyFuture;
}

pub type ReplyFuture = BoxFuture<'static, Result<Bytes, Status>>;

impl Request {
    /// A function's call of another one, with defaults for what only the caller knows.
    /// UNIMPLEMENTED if the target is not deployed.
    pub fn to(live: &Live, call: Call) -> Result<Self, Status> {
        let Call { service, method, payload, mut metadata } = call;
        let Some((service, method)) = live.method(&service, &method) else {
            return Err(Status::unimplemented(format!("/{service}/{method} is not deployed")));
        };
        // Only the host may send metadata with this prefix.
        metadata.retain(|(name, _)| !name.starts_with(RESERVED));
        Ok(Self { metadata, ..Self::new(service.clone(), method.clone(), payload) })
    }

    /// A call by a function or the host, with defaults for everything else.
    pub fn new(service: Arc<Service>, method: Arc<Method>, payload: Bytes) -> Self {
        Self {
            service,
            method,
            payload,
            metadata: Vec::new(),
            idempotency_key: None,
            deadline: clock::now() + limits::CALL_DEADLINE_DEFAULT,
            request_id: Arc::default(),
            trace: Trace::default(),
            consistency: Consistency::default(),
            chain: CallChain::default(),
            has_timeout: false,
            answer_metadata: None,
            writes: None,
            sent_by: SentBy::Function,
            live: None,
            fresh: None,
        }
    }

    /// Keeps what the function printed, for operators. Actions have no entity id.
    pub fn add_output(&self, entity_id: &str, text: Option<String>) {
        let Some(text) = text else { return };
        let Some(text) = printed::shown(&self.service, &self.method.name, text) else { return };
        self.service.output.add(OutputEntry {
            service: self.service.name.to_arc(),
            entity_id: entity_id.into(),
            during: self.method.name.clone(),
            request_id: self.request_id.clone(),
            text,
            ..OutputEntry::default()
        });
    }

    /// Which entity the call is for.
    pub fn address(&self) -> Result<Address, Status> {
        let Some(key) = &self.method.key else {
            let path = &self.method.path;
            return Err(Status::internal(format!("{path} is not a method of an entity")));
        };
        let id = key.read(&self.payload);
        let id = id.map_err(|error| Status::invalid_argument(error.to_string()))?;
        Ok(Address { journal: self.service.journal.clone(), id })
    }

    /// Begins a span for the call, or for a step of it that is called so.
    pub fn span(&self, kind: SpanKind, step: &str) -> Span {
        if !self.trace.is_recorded() {
            return Span::default();
        }
        let path = self.method.path.trim_start_matches('/');
        let mut span = self.trace.span(kind, format_args!("{step}{path}"));
        span.text("rpc.system.name", "stead");
        span.text("rpc.method", path);
        span.text("stead.request.id", &self.request_id);
        span
    }

    /// The metadata for another node, where the call goes on within the span of `trace`.
    pub fn metadata_for_node(&self, trace: &Trace) -> Vec<(String, String)> {
        let mut metadata = self.metadata.clone();
        trace.name_in(&mut metadata);
        metadata
    }

    /// The metadata as the function gets it, which runs within the span of `trace`.
    pub fn metadata_for_function(&self, trace: &Trace) -> Vec<(String, String)> {
        let mut metadata = self.metadata_of_caller(trace);
        if let Some(settings) = &*self.service.module.settings.load()
            && self.service.kind.has_settings()
        {
            settings.put_into(&mut metadata);
        }
        metadata
    }

    fn metadata_of_caller(&self, trace: &Trace) -> Vec<(String, String)> {
        // The answer must not depend on who asks first.
        if self.method.is_cacheable {
            return Vec::new();
        }
        let mut metadata = self.metadata_for_node(trace);
        // Only the host tells a consumer of an event.
        let hides_attributes = (self.method.consume().is_some()
            || self.method.subscribe().is_some())
            && self.has_attributes_of_client();
        metadata.retain(|(name, _)| {
            let is_hidden = hides_attributes && name.starts_with(ATTRIBUTE);
            !is_hidden && name != KEY_OF && name != CLIENT_ATTRIBUTES
        });
        if self.has_timeout {
            let left = self.deadline.saturating_duration_since(clock::now());
            metadata.push((TIMEOUT.to_owned(), left.as_millis().to_string()));
        }
        metadata
    }

    /// The command for a function that runs in an instance of a pool. Without an idempotency key, its id is `random_id`.
    pub fn command(&self, now_ms: u64, seed: u64, random_id: impl FnOnce() -> u64) -> Command {
        let key = self.idempotency_key.as_deref();
        Command {
            method: self.method.name.clone(),
            payload: self.payload.clone(),
            metadata: self.metadata_for_function(&self.trace),
            id: key.map_or_else(|| format!("{:016x}", random_id()), IdempotencyKey::command_id),
            now_ms,
            seed,
            trace: self.trace.clone(),
            connections: None,
        }
    }

    /// For a forward, which another function answers for the same caller.
    pub fn with_claims_of(mut self, request: &Self) -> Self {
        let of_caller = |(name, _): &&(String, String)| name.starts_with(CLAIM) || name == KEY_OF;
        self.metadata.extend(request.metadata.iter().filter(of_caller).cloned());
        if request.has_attributes_of_client() {
            self.metadata.push((CLIENT_ATTRIBUTES.into(), String::new()));
        }
        self
    }

    fn has_attributes_of_client(&self) -> bool {
        let is_client = self.sent_by == SentBy::Client;
        let mut names = self.metadata.iter().map(|(name, _)| name);
        names.any(|name| name == CLIENT_ATTRIBUTES || is_client && name.starts_with(ATTRIBUTE))
    }

    /// Whether the host gives the answer again without running the method.
    pub fn may_only_read(&self) -> bool {
        // The command of a timer stores that it has fired.
        self.live.is_some() || self.method.is_cacheable && !matches!(self.sent_by, SentBy::Timer(_))
    }

    /// Why such a method must not do more.
    pub fn must_only_read(&self) -> Status {
        let which = match self.live {
            Some(_) => "a method that answers a live one",
            None => "a (stead.cacheable) method",
        };
        Status::failed_precondition(format!(
            "{} changes the entity or calls other functions, which {which} must not",
            self.method.path
        ))
    }

    /// Passes on what the function has added to its answer.
    pub fn add_answer_metadata(&self, metadata: Option<Box<AnswerMetadata>>) {
        if let (Some(slot), Some(metadata)) = (&self.answer_metadata, metadata) {
            if let Some((name, _)) = metadata.headers.first()
                && self.service.kind == Kind::Action
                && slot.has_head_left.load(Ordering::Relaxed)
            {
                let text = format!(
                    "the header {name} was dropped, because the response had begun: with its first message, or over HTTP/JSON after half a second\n"
                );
                self.add_output("", Some(text));
            }
            slot.add(*metadata);
        }
    }

    /// FAILED_PRECONDITION if the call came through too many functions.
    pub fn check_chain(&self) -> Result<(), Status> {
        let path = &self.method.path;
        self.chain.check(path).inspect_err(|_| {
            tracing::warn!(
                path = &**path, chain = %self.chain, request_id = &*self.request_id,
                "a call came through too many functions"
            );
        })
    }
}

impl Consistency {
    /// As headers and options write it.
    pub fn parse(text: &str) -> Option<Self> {
        match text {
            "leased" => Some(Self::Leased),
            "fenced" => Some(Self::Fenced),
            "stale" => Some(Self::Stale),
            "local" => Some(Self::Leased),
            "stored" => Some(Self::Stored),
            "majority" => Some(Self::Majority),
            "all" => Some(Self::All),
            _ => None,
        }
    }

    /// For an entity that is not replicated.
    pub fn is_leased(self) -> bool {
        !matches!(self, Self::Fenced | Self::Stale)
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Leased => "leased",
            Self::Fenced => "fenced",
            Self::Stale => "stale",
            Self::Stored => "stored",
            Self::Majority => "majority",
            Self::All => "all",
        }
    }
}

impl From<Status> for CallError {
    fn from(status: Status) -> Self {
        Self::Status(status)
    }
}

impl CallError {
    /// For callers who cannot route the command again.
    pub fn into_status(self) -> Status {
        match self {
            Self::NotHere => Status::unavailable(
                "the entity is moving to another node; nothing was changed, and a retry is safe",
            ),
            Self::Status(status) => status,
        }
    }
}
