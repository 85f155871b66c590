//! A client's connection to an entity, in any protocol.
//!
//! The runtime orders and queues the messages, and checks each one against the access rule. This module adds what only the
//! gateway knows: the client's rates, its deadline, and the end of its token.

use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream};
use parking_lot::Mutex;
use prost_reflect::MessageDescriptor;
use tokio::time::Sleep;
use tokio_util::sync::CancellationToken;

use crate::client_rates::ClientRates;
use crate::limits;
use crate::stream::format::StreamFormat;
use stead_common::clock::{self, Instant};
use stead_common::{CLAIM, Status, text};
use stead_registry::{Method, Registry};
use stead_runtime::action::Input;
use stead_runtime::live_query::{ConnectionReceiver, ConnectionSender, LiveAnswer, LiveQueries};
use stead_runtime::request::Request;

/// Opens a connection, once its opening request has arrived.
pub type ConnectionOpener =
    Box<dyn FnOnce(Bytes) -> BoxFuture<'static, Result<ClientConnection, Status>> + Send>;

/// The messages of an entity for one client. An error is the last item.
pub type EntityMessages = BoxStream<'static, Result<EntityMessage, Status>>;

/// The parts with which the services port opens a connection for one client.
pub struct EntityConnector {
    pub live_queries: LiveQueries,
    pub registry: Registry,
    pub rates: Arc<ClientRates>,
    /// None for an operator, whom no rate of clients limits.
    pub address: Option<IpAddr>,
    pub checks_tokens: bool,
}

/// A connection that its entity has accepted. The two directions must not wait for each other.
pub struct ClientConnection {
    pub input: ConnectionInput,
    pub output: ConnectionOutput,
}

/// The direction from the client to the entity. A client that drops it only listens.
pub struct ConnectionInput {
    sender: ConnectionSender,
    method: DeployedMethod,
    rates: Arc<ClientRates>,
    address: Option<IpAddr>,
    /// The claims by which rates tell callers apart.
    caller: Vec<(String, String)>,
    lifetime: Option<ConnectionLifetime>,
}

/// The direction from the entity to the client. Dropping it closes the connection.
pub struct ConnectionOutput {
    receiver: ConnectionReceiver,
    method: DeployedMethod,
    lifetime: Option<(ConnectionLifetime, Pin<Box<Sleep>>)>,
}

/// A message that other connections may get too. They share its encodings.
pub struct EntityMessage {
    pub shared: Arc<LiveAnswer>,
    schema: MessageDescriptor,
}

/// A connection outlasts deployments, which may add fields and change rates.
#[derive(Clone)]
struct DeployedMethod {
    registry: Registry,
    generation: Option<u64>,
    method: Arc<Method>,
}

/// When a connection ends at the latest, and why.
#[derive(Clone, Copy)]
struct ConnectionLifetime {
    until: Instant,
    is_of_token: bool,
}

impl EntityConnector {
    pub async fn open(self, request: Request) -> Result<ClientConnection, Status> {
        let Self { live_queries, registry, rates, address, checks_tokens } = self;
        let lifetime = ConnectionLifetime::of(&request)?;
        lifetime.map_or(Ok(()), ConnectionLifetime::check)?;
        let method = DeployedMethod { registry, generation: None, method: request.method.clone() };
        let metadata = request.metadata.iter();
        let caller =
            metadata.filter(|(name, _)| matches!(name.strip_prefix(CLAIM), Some("sub" | "iss")));
        let caller = caller.cloned().collect();
        let (sender, receiver) = live_queries.connect(request, checks_tokens).await?;
        let output = ConnectionOutput {
            receiver,
            method: method.clone(),
            lifetime: lifetime
                .map(|lifetime| (lifetime, Box::pin(tokio::time::sleep_until(lifetime.until)))),
        };
        let input = ConnectionInput { sender, method, rates, address, caller, lifetime };
        Ok(ClientConnection { input, output })
    }
}

impl ConnectionInput {
    /// Runs the command for one message. False if the connection is ending; its output then gives the reason.
    pub async fn send(&mut self, message: Bytes) -> bool {
        // A client that never pauses must not keep the thread.
        tokio::task::coop::consume_budget().await;
        if let Err(status) = self.admit() {
            self.refuse(status);
            return false;
        }
        self.sender.send(message).await
    }

    /// Ends the connection behind the messages that wait for the client.
    pub fn refuse(&self, status: Status) {
        self.sender.fail(status);
    }

    fn admit(&mut self) -> Result<(), Status> {
        // The output does not notice the end while its client reads nothing.
        self.lifetime.map_or(Ok(()), ConnectionLifetime::check)?;
        if let (Some(options), Some(address)) = (&self.method.current().edge, self.address) {
            self.rates.admit(&options.limits, &self.caller, address)?;
        }
        Ok(())
    }

    /// Sends the messages of a streamed request. Those that have arrived still run after the client has `left`.
    async fn send_all(mut self, mut messages: Input, left: CancellationToken) {
        loop {
            let next = tokio::select! {
                biased;
                next = messages.next() => next,
                () = left.cancelled() => None,
            };
            let message = match next {
                Some(Ok(message)) => message,
                Some(Err(status)) => return self.refuse(status),
                None => return,
            };
            if !self.send(message).await {
                return;
            }
        }
    }
}

impl ConnectionOutput {
    /// None if the entity has closed the connection without an error.
    pub fn poll_next(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Option<EntityMessage>, Status>> {
        if let Some((lifetime, timer)) = &mut self.lifetime
            && timer.as_mut().poll(cx).is_ready()
        {
            return Poll::Ready(Err(lifetime.status()));
        }
        let next = ready!(self.receiver.poll_next(cx))?;
        let schema = self.method.current().descriptor.output();
        Poll::Ready(Ok(next.map(|shared| EntityMessage { shared, schema })))
    }
}

impl EntityMessage {
    pub fn encode(&self, format: StreamFormat) -> Result<Bytes, Status> {
        let Self { shared, schema } = self;
        shared.encoded(format.number(), schema, |reply| format.message(schema, reply))
    }
}

impl DeployedMethod {
    /// If a deployment has removed the method, the runtime ends the connection.
    fn current(&mut self) -> &Method {
        if self.generation != Some(self.registry.generation()) {
            let live = self.registry.live();
            let service = self.method.descriptor.parent_service().full_name().to_owned();
            if let Some((_, method)) = live.method(&service, &self.method.name) {
                self.method = method.clone();
            }
            self.generation = Some(live.generation);
        }
        &self.method
    }
}

impl ConnectionLifetime {
    fn of(request: &Request) -> Result<Option<Self>, Status> {
        let expiry =
            time_to_expiry(&request.metadata)?.and_then(|left| clock::now().checked_add(left));
        let of_token = expiry.map(|until| Self { until, is_of_token: true });
        let of_caller =
            request.has_timeout.then_some(Self { until: request.deadline, is_of_token: false });
        Ok(of_token.into_iter().chain(of_caller).min_by_key(|lifetime| lifetime.until))
    }

    fn check(self) -> Result<(), Status> {
        if clock::now() < self.until { Ok(()) } else { Err(self.status()) }
    }

    fn status(self) -> Status {
        if self.is_of_token {
            return Status::unauthenticated(
                "the token or login has expired; renew it and connect again",
            );
        }
        Status::deadline_exceeded("the deadline of the connection has passed")
    }
}

/// Opens the connection of an HTTP call. If the request streams, its first message is the opening. Otherwise `payload` is, and
/// the client only listens.
pub async fn open(
    opener: ConnectionOpener,
    mut payload: Bytes,
    mut messages: Option<Input>,
) -> Result<EntityMessages, Status> {
    if let Some(messages) = &mut messages {
        let first = tokio::time::timeout(limits::BODY_READ_TIMEOUT, messages.next()).await;
        payload = first.ok().flatten().ok_or_else(no_opening)??;
    }
    let ClientConnection { input, output } = opener(payload).await?;
    let output = Arc::new(Mutex::new(output));
    let left = CancellationToken::new();
    let presence = left.clone().drop_guard();
    if let Some(messages) = messages {
        let output = output.clone();
        stead_common::spawn(async move {
            input.send_all(messages, left).await;
            // The close must not overtake the client's last message.
            drop(output);
        });
    }
    Ok(Box::pin(stream::poll_fn(move |cx| {
        let _until_dropped = &presence;
        output.lock().poll_next(cx).map(Result::transpose)
    })))
}

/// How long the caller's claims hold, by the claim `exp`. Fails if they hold no longer.
pub fn time_to_expiry(metadata: &[(String, String)]) -> Result<Option<Duration>, Status> {
    let claim = metadata.iter().find(|(name, _)| name.strip_prefix(CLAIM) == Some("exp"));
    let Some((_, written)) = claim else { return Ok(None) };
    let shown = text::printable(written, 32);
    let Ok(end) = written.parse::<f64>() else {
        return Err(Status::unauthenticated(format!(
            "the claim exp is {shown:?}, which is no number; write it in seconds since 1970"
        )));
    };
    // As in the check of tokens, such a large number means milliseconds.
    let (unit, unit_ms) = if end > 1e12 { ("milliseconds", 1) } else { ("seconds", 1000_u64) };
    let now_ms = clock::machine_ms();
    let left_ms = ((end * unit_ms as f64) as u64).saturating_sub(now_ms);
    if left_ms == 0 {
        return Err(Status::unauthenticated(format!(
            "the token or login has expired: its exp is {shown}, and now is {}, in {unit} since 1970; renew it",
            now_ms / unit_ms
        )));
    }
    Ok(Some(Duration::from_millis(left_ms)))
}

pub fn no_opening() -> Status {
    Status::invalid_argument(
        "a connection begins with a message that names its entity, and none has arrived",
    )
}
