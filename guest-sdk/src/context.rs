//! The context of a command, and the reply of its handler.

use std::any::Any;
use std::marker::PhantomData;
use std::rc::Rc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::action::Action;
use crate::call::{CLAIM, Call, Metadata, PLANNED_MS, STREAM_TURN, TIMEOUT_MS, TIMER, UntypedCall};
use crate::connection::ConnectionHost;
use crate::entity::EventSourced;
use crate::host;
use crate::http::{HttpRequest, HttpResponse, HttpStream, HttpUpload};
use crate::lifetime::{Ending, Expiry, Lifetime, checked_ms};
use crate::outcome::{Answer, Effect, Effects, Handled, StateChange, TimerChange, whole_ms};
use crate::random::split_mix;
use crate::rejection::{Code, Gone, Rejection};
use crate::replicated::{Deleted, Replicated, StreamEnded, StreamTurn};
use crate::task::{Task, Yield};
use crate::timer::TimerSetting;
use crate::value::Value;

/// The result of a command handler. Its last expression is [`Context::reply`],
/// [`Context::reply_with`] or [`Context::forward`]; [`reject!`](crate::reject) returns earlier.
pub type Outcome<E, R> = Result<Reply<E, R>, Rejection>;

pub(crate) const NO_TIMERS: &str =
    "an action has no timers: wait with ctx.sleep, or call an entity that sets one";

pub(crate) const NO_ENTITY: &str = "an action has no entity, so call one that does this";

/// The answer to a command that was accepted.
pub struct Reply<E, R>(ReplyKind<E, R>);

enum ReplyKind<E, R> {
    Now(R),
    Then(Box<dyn FnOnce(&E) -> R>),
    Forward(UntypedCall),
    Nothing,
}

impl<E: 'static, R: 'static> Reply<E, R> {
    pub(crate) fn nothing() -> Self {
        Self(ReplyKind::Nothing)
    }

    /// The answer, given the state after the change.
    pub(crate) fn answer(self, state: &E) -> Answer<R> {
        match self.0 {
            ReplyKind::Now(response) => Answer::Reply(response),
            ReplyKind::Then(compute) => Answer::Reply(compute(state)),
            ReplyKind::Forward(call) => Answer::Forward(call),
            ReplyKind::Nothing => Answer::None,
        }
    }

    pub(crate) fn map<T>(self, f: impl FnOnce(R) -> T + 'static) -> Reply<E, T> {
        Reply(match self.0 {
            ReplyKind::Now(response) => ReplyKind::Now(f(response)),
            ReplyKind::Then(compute) => ReplyKind::Then(Box::new(move |state| f(compute(state)))),
            ReplyKind::Forward(call) => ReplyKind::Forward(call),
            ReplyKind::Nothing => ReplyKind::Nothing,
        })
    }
}

/// A command as its handler sees it: the metadata of the call, and methods to emit events, reply
/// and call other functions.
pub struct Context<E> {
    invocation: Invocation,
    random: u64,
    /// The events of an event-sourced entity (`Vec<E::Event>`), or the new state of a value entity
    /// (`E::State`). Untyped, because a service's trait is the same for every kind.
    changes: Option<Box<dyn Any>>,
    effects: Effects,
    /// A pointer, so that a module without an HTTP handler does not import `tasks` for it.
    announce: Option<fn(&Effect)>,
    timers: Vec<TimerChange>,
    lifetime: Lifetime,
    #[cfg(not(target_arch = "wasm32"))]
    together: Vec<UntypedCall>,
    entity: PhantomData<fn(&E)>,
}

/// Everything about a command except its method and payload.
#[derive(Clone, Default)]
pub(crate) struct Invocation {
    /// Empty in tests of a handler.
    pub service: &'static str,
    pub entity_id: Rc<str>,
    pub command_id: String,
    pub metadata: Metadata,
    pub now_ms: u64,
    pub seed: u64,
    /// For a value entity: whether it has a state.
    pub exists: bool,
    pub connections: ConnectionHost,
}

impl<E: 'static> Context<E> {
    pub(crate) fn new(invocation: Invocation) -> Self {
        Self {
            random: invocation.seed,
            invocation,
            changes: None,
            effects: Effects::default(),
            announce: None,
            timers: Vec::new(),
            lifetime: Lifetime::default(),
            #[cfg(not(target_arch = "wasm32"))]
            together: Vec::new(),
            entity: PhantomData,
        }
    }

    /// The changes of the command, and an outcome with its effects, timers and deletion. The kind of
    /// the entity decides what becomes of the changes.
    pub(crate) fn finish(self) -> (Option<Box<dyn Any>>, Handled) {
        let effects = self.effects.take();
        let Self { changes, timers, lifetime, .. } = self;
        let state = if lifetime.ending.is_some() { StateChange::Delete } else { StateChange::None };
        let handled = Handled { effects, state, timers, lifetime, ..Handled::default() };
        #[cfg(not(target_arch = "wasm32"))]
        let handled = Handled { together: self.together, ..handled };
        (changes, handled)
    }

    /// From now on, the host learns of each effect when it is added.
    pub(crate) fn announce_effects(&mut self) {
        self.announce = Some(host::announce);
    }

    pub(crate) fn invocation(&self) -> &Invocation {
        &self.invocation
    }

    pub(crate) fn effects(&self) -> Effects {
        Rc::clone(&self.effects)
    }

    /// Answers the command.
    pub fn reply<R>(&self, response: R) -> Outcome<E, R> {
        Ok(Reply(ReplyKind::Now(response)))
    }

    /// Answers the command with a value computed from the state after the change.
    pub fn reply_with<R>(&self, compute: impl FnOnce(&E) -> R + 'static) -> Outcome<E, R> {
        Ok(Reply(ReplyKind::Then(Box::new(compute))))
    }

    /// Lets another function answer instead, once the events or the state are durable. It receives
    /// the caller's metadata, and that of `call`.
    pub fn forward<R>(&self, call: Call<R>) -> Outcome<E, R> {
        Ok(Reply(ReplyKind::Forward(call.into_untyped())))
    }

    /// Calls another function once the events or the state are durable, without waiting for it.
    /// Effects of an entity are delivered at least once, whatever crashes; to an entity, once in
    /// effect. The result is ignored, and a failure is logged. Effects are called in the order in
    /// which they were added.
    pub fn effect<R>(&mut self, call: Call<R>) {
        self.add_effect(call, false);
    }

    /// The same as [`effect`](Self::effect), but the caller's answer waits for the first try.
    pub fn effect_sync<R>(&mut self, call: Call<R>) {
        self.add_effect(call, true);
    }

    fn add_effect<R>(&mut self, call: Call<R>, synchronous: bool) {
        let effect = Effect { call: call.into_untyped(), synchronous };
        if let Some(announce) = self.announce {
            announce(&effect);
        }
        self.effects.borrow_mut().push(effect);
    }

    /// The idempotency key of the caller, or else an id that the host generated. It stays the same
    /// when a command is retried.
    pub fn command_id(&self) -> &str {
        &self.invocation.command_id
    }

    /// The caller's metadata, without credentials.
    pub fn metadata(&self) -> &Metadata {
        &self.invocation.metadata
    }

    /// How long the caller still waited when the call began; none if it has set no deadline.
    pub fn timeout(&self) -> Option<Duration> {
        self.metadata().get(TIMEOUT_MS)?.parse().ok().map(Duration::from_millis)
    }

    /// The caller's name (`sub`) in the token that the host has checked. None if there was no token, or if a
    /// function calls by an effect or a call of its own. A forward keeps the caller, and
    /// [`call_as`](Self::call_as) names one.
    pub fn caller(&self) -> Option<&str> {
        self.claims("sub").next()
    }

    /// A setting of the live revision, from stead.project.toml or `stead deploy --setting`. A later deploy may
    /// change it, so put it into an event if the state needs it.
    ///
    /// # Errors
    ///
    /// INTERNAL if there is no such setting. Return it with `?`.
    pub fn setting(&self, name: &str) -> Result<String, Rejection> {
        self.metadata().setting(name)
    }

    /// The values of a claim in the caller's token. A list has several; fields inside are named with dots, like
    /// `realm_access.roles`.
    pub fn claims(&self, name: &str) -> impl Iterator<Item = &str> {
        let entries = self.metadata().iter();
        entries
            .filter(move |(key, _)| key.strip_prefix(CLAIM) == Some(name))
            .map(|(_, value)| value)
    }

    /// Adds a header to the answer, even if the call is rejected: a name in any case, and printable
    /// ASCII, or base64 if the name ends in `-bin`. The headers of a streamed answer leave with its first
    /// message.
    ///
    /// # Errors
    ///
    /// INTERNAL if the host cannot send such a header. Return it with `?`.
    pub fn header(&mut self, name: &str, value: &str) -> Result<(), Rejection> {
        host::header(name, value).map_err(|fault| Rejection::new(Code::Internal, fault))
    }

    /// Adds a trailer to the answer, as [`header`](Self::header) does. In Connect's unary calls and in
    /// HTTP/JSON it is a header with the prefix `trailer-`.
    ///
    /// # Errors
    ///
    /// As [`header`](Self::header).
    pub fn trailer(&mut self, name: &str, value: &str) -> Result<(), Rejection> {
        host::trailer(name, value).map_err(|fault| Rejection::new(Code::Internal, fault))
    }

    /// The name of the timer that sent this command; none if a caller did.
    pub fn fired_timer(&self) -> Option<&str> {
        self.metadata().get(TIMER)
    }

    /// The time for which a schedule, or a timer with a [calendar](TimerSetting::cron), has planned this
    /// call; none for other calls. It is earlier than [`now`](Self::now) if the call is late.
    pub fn planned_time(&self) -> Option<SystemTime> {
        self.planned_ms().map(|ms| UNIX_EPOCH + Duration::from_millis(ms))
    }

    /// [`planned_time`](Self::planned_time) in milliseconds since 1970-01-01T00:00:00Z.
    pub fn planned_ms(&self) -> Option<u64> {
        self.metadata().get(PLANNED_MS)?.parse().ok()
    }

    /// The time. It stands still during a command of an entity, and runs in an action once that has
    /// waited for something. The events of a command have its time.
    pub fn now(&self) -> SystemTime {
        UNIX_EPOCH + Duration::from_millis(self.now_ms())
    }

    /// The time in milliseconds since 1970-01-01T00:00:00Z.
    pub fn now_ms(&self) -> u64 {
        host::now_ms(self.invocation.now_ms)
    }

    /// The next random number. Put it into an event if the state needs it. Not for secrets.
    pub fn random(&mut self) -> u64 {
        split_mix(&mut self.random)
    }

    /// The id of this entity. Empty in an action.
    pub fn entity_id(&self) -> &str {
        &self.invocation.entity_id
    }

    /// Sets a timer of this entity, which is stored with the events or the state of this command.
    /// The name has 1 to 256 bytes; an existing timer of that name is replaced.
    ///
    /// # Panics
    ///
    /// If the name is empty, and in an action, which has no timers.
    #[track_caller]
    pub fn timer(&mut self, name: impl Into<String>) -> TimerSetting<'_> {
        let Invocation { service, entity_id, .. } = &self.invocation;
        assert!(service.is_empty() || !entity_id.is_empty(), "{NO_TIMERS}");
        TimerSetting::new(self.invocation.service, &mut self.timers, timer_name(name.into()))
    }

    /// Cancels the timer of this name, if there is one.
    ///
    /// # Panics
    ///
    /// If the name is empty.
    #[track_caller]
    pub fn cancel_timer(&mut self, name: impl Into<String>) {
        self.timers.push(TimerChange { name: timer_name(name.into()), timer: None });
    }
}

/// The host would take a timer without a name for an order about the entity's expiry.
#[track_caller]
fn timer_name(name: String) -> String {
    assert!(!name.is_empty(), "the timer's name is empty; it must have 1 to 256 bytes");
    name
}

/// For event-sourced and value entities. A call of an action or of a replicated entity that uses
/// one of these crashes.
// One block for all types: Rust refuses two methods of one name, because a type may be of both kinds.
impl<E: 'static> Context<E> {
    /// Names a call of another event-sourced or value entity, which takes effect with this command or
    /// not at all. A command may name 128. They run when the handler has returned, and their replies
    /// are dropped. If one is rejected, the caller gets that rejection, and nothing is stored.
    pub fn together<R>(&mut self, call: Call<R>) {
        // Only a module that calls this method imports the interface, so others still run on older hosts.
        #[cfg(target_arch = "wasm32")]
        host::together(&call.into_untyped().into());
        #[cfg(not(target_arch = "wasm32"))]
        self.together.push(call.into_untyped());
    }

    /// Deletes the entity when the handler has returned: later commands find a new one. Its earlier
    /// timers and its expiry end; the effects and timers of this command stay. An operator can restore
    /// it until its data is purged, after [`purge_after`](crate::EntityType::purge_after).
    ///
    /// An event-sourced entity stores the events of this command first, so consumers get them, and
    /// [`reply_with`](Self::reply_with) sees the state after them. For a value entity it sees no state.
    pub fn delete(&mut self) {
        self.lifetime.ending.get_or_insert(Ending::Deleted);
    }

    /// Deletes the entity, and removes its data from every place that the host controls before the
    /// reply leaves. Nothing brings it back. The events and timers of this command are not stored. Its
    /// effects are delivered, and its reply is kept for a repeated request: put no personal data into
    /// them.
    ///
    /// If the entity has forks, the caller gets FAILED_PRECONDITION and nothing changes.
    pub fn erase(&mut self) {
        self.lifetime.ending = Some(Ending::Erased);
    }

    /// From now on, the entity is deleted after so long without a write. That replaces the type's
    /// [`expire_after`](crate::EntityType::expire_after) until a command changes it or the entity is
    /// deleted.
    ///
    /// A write is a command that stores an event or a state, or that calls this method. Calling it in
    /// every command costs nothing.
    ///
    /// # Panics
    ///
    /// Unless the time is 1 ms to 100 years.
    #[track_caller]
    pub fn expire_after(&mut self, idle: Duration) {
        self.lifetime.expiry = Some(Expiry::AfterMs(checked_ms("expire_after", idle, 1)));
    }

    /// From now on, the entity does not expire, whatever its type or an earlier command says.
    pub fn never_expire(&mut self) {
        self.lifetime.expiry = Some(Expiry::Never);
    }
}

impl<E: EventSourced> Context<E> {
    /// Adds an event, at most 1,000 in a command. When the handler has returned, the events are
    /// applied in this order; all or none of them are stored, before the caller gets its answer.
    ///
    /// # Panics
    ///
    /// After [`delete`](Self::delete) or [`erase`](Self::erase) in the same command.
    #[track_caller]
    pub fn emit(&mut self, event: impl Into<E::Event>) {
        assert!(
            self.lifetime.ending.is_none(),
            "the command emits an event after it has deleted or erased its entity; emit it before"
        );
        let changes = self.changes.get_or_insert_with(|| Box::new(Vec::<E::Event>::new()));
        if let Some(events) = changes.downcast_mut::<Vec<E::Event>>() {
            events.push(event.into());
        }
    }
}

impl<V: Value> Context<V> {
    /// Replaces the state when the handler has returned. Of the updates and
    /// [deletions](Self::delete) of a command, the last one counts.
    ///
    /// # Panics
    ///
    /// After [`erase`](Self::erase) in the same command.
    #[track_caller]
    pub fn update(&mut self, state: V::State) {
        assert!(
            self.lifetime.ending != Some(Ending::Erased),
            "the command updates the state after it has erased its entity; store it with another command"
        );
        self.lifetime.ending = None;
        self.changes = Some(Box::new(state));
    }

    /// Whether the entity has a state.
    pub fn exists(&self) -> bool {
        self.invocation.exists
    }
}

impl<R: Replicated> Context<R> {
    /// Deletes the entity when the handler has returned, for ever: later commands are rejected, and what other
    /// nodes change at the same time is lost.
    pub fn delete_forever(&mut self) {
        self.changes = Some(Box::new(Deleted));
    }

    /// Why the handler of a streamed command runs. All turns of a call have the same
    /// [`command_id`](Self::command_id).
    pub fn stream_turn(&self) -> StreamTurn {
        match self.metadata().get(STREAM_TURN) {
            Some("changed") => StreamTurn::Changed,
            Some("cancelled") => StreamTurn::Cancelled,
            _ => StreamTurn::Opened,
        }
    }

    /// Ends the stream of a streamed command after the reply of this turn. No further turn follows.
    pub fn end_stream(&mut self) {
        self.changes.get_or_insert_with(|| Box::new(StreamEnded));
    }
}

impl<R: 'static> Context<R> {
    /// Ends a turn of a connection or a streamed command without a reply.
    pub fn send_nothing<T>(&self) -> Outcome<R, T> {
        Ok(Reply(ReplyKind::Nothing))
    }
}

impl<A: Action> Context<A> {
    /// Calls another function of the live revision and waits for its reply, within the deadline of
    /// this action's own caller.
    ///
    /// # Errors
    ///
    /// The rejection of the other function, or why it could not be reached.
    pub fn call<R: prost::Message + Default>(&mut self, call: Call<R>) -> Result<R, Rejection> {
        let call = call.into_untyped();
        let target = format!("{}/{}", call.service, call.method);
        decode_reply(&target, &host::call(call)?)
    }

    /// Starts what [`call`](Self::call) waits for. Calls to one entity happen in the order in which
    /// they were started.
    pub fn start_call<R: prost::Message + Default + 'static>(&mut self, call: Call<R>) -> Task<R> {
        let call = call.into_untyped();
        let target = format!("{}/{}", call.service, call.method);
        let decode = move |reply: Yield| decode_reply(&target, &reply.bytes().unwrap_or_default());
        Task::new(host::start_call(call), decode)
    }

    /// Sends an HTTP request and waits for the answer: `ctx.fetch("https://api.example.com/prices")?`.
    /// Every status is an answer; [`ok`](HttpResponse::ok) rejects those of failures. Redirects are not
    /// followed.
    ///
    /// The origin must be granted when the module is deployed: `stead deploy --allow
    /// https://api.example.com`.
    ///
    /// # Errors
    ///
    /// Why there is no answer. Return it with `?`.
    pub fn fetch(&mut self, request: impl Into<HttpRequest>) -> Result<HttpResponse, Rejection> {
        host::fetch(request.into())
    }

    /// Starts what [`fetch`](Self::fetch) waits for.
    pub fn start_fetch(&mut self, request: impl Into<HttpRequest>) -> Task<HttpResponse> {
        Task::new(host::start_fetch(request.into()), Yield::response)
    }

    /// As [`fetch`](Self::fetch), but returns with the head of the response. Its body is read while it
    /// arrives, and may have any size.
    ///
    /// # Errors
    ///
    /// Why there is no answer. Return it with `?`.
    pub fn open(&mut self, request: impl Into<HttpRequest>) -> Result<HttpStream, Rejection> {
        self.start_open(request).wait()
    }

    /// Starts what [`open`](Self::open) waits for.
    pub fn start_open(&mut self, request: impl Into<HttpRequest>) -> Task<HttpStream> {
        HttpStream::start(request.into())
    }

    /// As [`open`](Self::open), but the request's body is continued piece by piece, and may have any size. Give the
    /// request the header `content-length` if the length is known: object stores need it.
    ///
    /// # Errors
    ///
    /// RESOURCE_EXHAUSTED if the action has started too much. [`HttpUpload::finish`] has the errors of the exchange.
    pub fn upload(&mut self, request: HttpRequest) -> Result<HttpUpload, Rejection> {
        HttpUpload::start(request)
    }

    /// The present value of a secret, which an operator has stored with `stead secret set NAME` and
    /// granted with `stead deploy --secret NAME`. Ask for it in each call, because it may change.
    ///
    /// # Errors
    ///
    /// INTERNAL, with what the operator has to do, if there is no such secret or it is not granted.
    /// Return it with `?`.
    pub fn secret(&self, name: &str) -> Result<String, Rejection> {
        host::secret(name).map_err(|fault| Rejection::new(Code::Internal, fault))
    }

    /// Waits.
    ///
    /// # Errors
    ///
    /// The caller's deadline has passed, or the caller of a stream went away. Return it with `?`.
    pub fn sleep(&mut self, duration: Duration) -> Result<(), Gone> {
        host::sleep(whole_ms(duration))
    }

    /// Starts what [`sleep`](Self::sleep) waits for.
    pub fn start_sleep(&mut self, duration: Duration) -> Task<()> {
        Task::new(host::start_sleep(whole_ms(duration)), |_| Ok(()))
    }

    /// A task that fails with CANCELLED when the client has gone, or with DEADLINE_EXCEEDED. A unary
    /// action or an HTTP handler runs on without its client. To stop early, [race](Task::race) the
    /// work against this task, or ask whether it [is finished](Task::is_finished).
    pub fn signal(&mut self) -> Task<()> {
        Task::new(host::start_sleep(host::UNTIL_GONE), |_| Ok(()))
    }

    /// Answers with the empty message.
    pub fn reply_nothing<R>(&self) -> Outcome<A, R> {
        Ok(Reply(ReplyKind::Nothing))
    }
}

fn decode_reply<R: prost::Message + Default>(target: &str, reply: &[u8]) -> Result<R, Rejection> {
    R::decode(reply).map_err(|error| {
        Rejection::new(Code::Internal, format!("the reply of {target} cannot be read: {error}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Nothing;

    fn three_random(seed: u64) -> [u64; 3] {
        let mut ctx = Context::<Nothing>::new(Invocation { seed, ..Invocation::default() });
        [ctx.random(), ctx.random(), ctx.random()]
    }

    #[test]
    fn random_numbers_differ_but_follow_from_the_seed() {
        let [a, b, c] = three_random(7);
        assert!(a != b && b != c);
        assert_eq!([a, b, c], three_random(7));
        assert_ne!([a, b, c], three_random(8));
    }
}
