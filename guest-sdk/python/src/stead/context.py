"""What a handler sees of a call beside its request, and what it asks the host for beside its answer."""

from __future__ import annotations

import sys
from collections.abc import Callable, Coroutine
from datetime import UTC, datetime, timedelta
from typing import Any, Generic, Literal, NoReturn, TypeVar, cast, overload

from stead import _host, _tasks
from stead._contract import NO_ANSWER, AfterMs, AtMs, Command, Effect, Encoded, Target, Timer, TimerChange
from stead._random import split_mix
from stead.call import (
    CLAIM,
    CONNECTION,
    HAND_OVER,
    HOST,
    PLANNED_MS,
    STREAM_TURN,
    TICKET,
    TIMEOUT_MS,
    TIMER,
    Call,
    Claims,
    Duration,
    Metadata,
    StreamedCall,
    first_request,
    whole_ms,
    with_calendar,
)
from stead.connections import Connections
from stead.http import Body, HttpRequest, HttpResponse, HttpStream, is_streamed
from stead.lifetime import ERASE, NEVER_EXPIRE, expire_order, without_lifetime
from stead.message import Message, encode
from stead.rejection import Code, Rejected

R = TypeVar("R")
S = TypeVar("S", bound=Message)

EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


class Forward:
    """An answer that another function gives."""

    __slots__ = ("call",)

    def __init__(self, call: Call[Any]) -> None:
        self.call = call


class Later:
    """An answer that is computed after the change."""

    __slots__ = ("compute",)

    def __init__(self, compute: Callable[[], Any]) -> None:
        self.compute = compute


def _not_a_function(given: object) -> Callable[[], NoReturn]:
    """Stands in for a wrong argument of `reply_with`, which fails a command only if the handler returns it. The
    traceback no longer has the handler's line then."""
    handler = sys._getframe(2)
    place = f"{handler.f_code.co_filename}:{handler.f_lineno}"

    def refuse() -> NoReturn:
        raise TypeError(
            f"{place}: ctx.reply_with takes a function, but got a {type(given).__qualname__}; write `lambda:` before "
            "the argument"
        )

    return refuse


class AnyContext:
    """What the contexts of all kinds have."""

    # Most commands change none of them, so they are set when they are needed.
    _effects: list[Effect] = []
    _state: int | None = None

    def __init__(self, service: str, entity_id: str, command: Command) -> None:
        self._service = service
        self._command = command
        #: The id of this entity. Empty in an action.
        self.entity_id = entity_id

    def forward(self, call: Call[R]) -> R:
        """Lets another function answer instead, once the events or the state are durable: `return
        ctx.forward(call)`. It receives the caller's metadata, and that of `call`."""
        return cast(R, Forward(call))

    def reply_with(self, compute: Callable[[], R]) -> R:
        """Answers with what `compute` returns after the change: `return ctx.reply_with(lambda: Total(self.total))`."""
        return cast(R, Later(compute if callable(compute) else _not_a_function(compute)))

    def effect(self, call: Call[Any], *, synchronous: bool = False) -> None:
        """Calls another function once the events or the state are durable. The result is ignored, and a failure is
        logged. The caller's answer waits for the first try if the effect is synchronous.

        Effects of an entity are delivered at least once, whatever crashes; to an entity, once in effect.
        """
        if not self._effects:
            self._effects = []
        self._effects.append(Effect(call._target(), synchronous))

    def _take_effects(self) -> list[Effect]:
        effects, self._effects = self._effects, []
        return effects

    @property
    def command_id(self) -> str:
        """The caller's idempotency key, or else an id that the host generated. It stays the same when a command is
        retried."""
        return self._command.id

    @property
    def metadata(self) -> Metadata:
        """The caller's metadata, without credentials."""
        return Metadata(self._command.metadata)

    @property
    def timeout(self) -> timedelta | None:
        """How long the caller still waited when the call began; None if it has set no deadline."""
        milliseconds = self.metadata.get(TIMEOUT_MS)
        return None if milliseconds is None else timedelta(milliseconds=int(milliseconds))

    @property
    def planned_time(self) -> datetime | None:
        """The time for which a schedule, or a timer with `cron`, has planned this call; None for other calls."""
        milliseconds = self.metadata.get(PLANNED_MS)
        return None if milliseconds is None else EPOCH + timedelta(milliseconds=int(milliseconds))

    @property
    def caller(self) -> str | None:
        """The caller's name (`sub`) in the token that the host has checked. None if there was no token, or if a
        function calls by an effect or a call of its own. A forward keeps the caller."""
        return next(iter(self.claims("sub")), None)

    def setting(self, name: str) -> str:
        """A setting of the live revision, from stead.project.toml or `stead deploy --setting`. Rejects the call with
        INTERNAL if there is none. A later deploy may change it, so put it into an event if the state needs it."""
        return self.metadata._setting(name)

    def claims(self, name: str) -> list[str]:
        """The values of a claim in the caller's token. Fields inside are named with dots, like `realm_access.roles`."""
        return self.metadata.all(CLAIM + name)

    def header(self, name: str, value: str) -> None:
        """Adds a header to the answer, even if the call is rejected: a name in any case, and printable ASCII, or
        base64 if the name ends in `-bin`. The headers of a streamed answer leave with its first message."""
        _or_rejected(_host.current.header, name, value)

    def trailer(self, name: str, value: str) -> None:
        """Adds a trailer to the answer. In Connect's unary calls and in HTTP/JSON it is a header with the prefix
        `trailer-`."""
        _or_rejected(_host.current.trailer, name, value)

    @property
    def now(self) -> datetime:
        """The time. It stands still during a command of an entity, and runs in an action. Put it into an event if the
        state needs it."""
        return EPOCH + timedelta(milliseconds=self.now_ms)

    @property
    def now_ms(self) -> int:
        """The time in milliseconds since 1970-01-01T00:00:00Z."""
        return self._command.now_ms

    def random(self) -> int:
        """The next random number, of 64 bits. Put it into an event if the state needs it. Not for secrets."""
        state = self._command.seed if self._state is None else self._state
        self._state, number = split_mix(state)
        return number


def _or_rejected(function: Callable[..., R], *arguments: str) -> R:
    """Calls a function of the host whose errors are sentences."""
    try:
        return function(*arguments)
    except ValueError as fault:
        raise Rejected(Code.INTERNAL, str(fault)) from None


class EntityContext(AnyContext):
    """What the contexts of entities have: atomic commands, connections, timers, and the end of the entity."""

    _timers: list[TimerChange] = []
    _ending: Literal["deleted", "erased"] | None = None
    _expiry: TimerChange | None = None
    #: Whether the handler has returned.
    _is_closed = False

    def together(self, call: Call[Any]) -> None:
        """Names a call of another event-sourced or value entity, which takes effect with this command or not at all. A
        command may name 128. They run when the handler has returned, and their replies are dropped. If one is rejected,
        the caller gets that rejection, and nothing is stored."""
        self._must_be_open("together(..)")
        _host.current.together(call._target())

    @overload
    def connections(self, method: Callable[[Any], StreamedCall[R]]) -> Connections[R, None]: ...

    @overload
    def connections(self, method: Callable[[Any], StreamedCall[R]], attached: type[S]) -> Connections[R, S]: ...

    def connections(
        self, method: Callable[[Any], StreamedCall[R]], attached: type[Message] | None = None
    ) -> Connections[R, Any]:
        """This entity's connections of a method, in any of its commands: `ctx.connections(RoomsClient.join, Member)`.
        `attached` is the type of their attachments. A connection outlasts a deploy, so keep that type compatible."""
        if hasattr(method, "__rpc__") or hasattr(method, "__self__"):
            raise TypeError("ctx.connections takes the method of the service's client, such as RoomsClient.join")
        call = first_request("connections", method(None))
        if call.service != self._service:
            raise TypeError(f"only an entity of {call.service} reaches its connections; call a command of that entity")
        return Connections(call, attached, lambda: self._is_closed)

    @property
    def connection_id(self) -> str:
        """The id of the connection whose turn this is. It is an error in any other command."""
        found = self.metadata.get(CONNECTION)
        if found is None:
            raise TypeError("only the handlers of a connection have a connection_id")
        return found

    def timer(
        self,
        name: str,
        call: Call[Any],
        *,
        after: Duration | None = None,
        at: datetime | None = None,
        every: Duration | None = None,
        cron: str | None = None,
        zone: str | None = None,
    ) -> None:
        """Sets a timer of this entity, which is stored with the change of this command. An existing timer of that
        name is replaced.

        It fires `after` a time or `at` one, or repeats `every` so often, at least 100 ms, until it is cancelled.
        `call` is a call of a unary method of the entity's own service; the entity receives it as a command.

        `cron="0 9 * * MON-FRI", zone="Europe/Berlin"` repeats it by a calendar, from now or from `after` or `at`. The
        handler finds the time in `planned_time`. The command fails and changes nothing if the expression or the zone is
        wrong.
        """
        if call.service != self._service:
            raise ValueError(
                f"the timer {name!r} of a {self._service} cannot carry a command for {call.service}; add an effect "
                "when the timer fires"
            )
        every_ms = None if every is None else whole_ms(every)
        due: AfterMs | AtMs = AfterMs(whole_ms(after) if after is not None else every_ms or 0)
        if at is not None:
            due = AtMs(whole_ms(at - EPOCH))
        target = call._target()
        self._change(TimerChange(name, Timer(due, every_ms, with_calendar(target.method, cron, zone), target.payload)))

    def cancel_timer(self, name: str) -> None:
        """Cancels the timer of this name, if there is one."""
        self._change(TimerChange(name, None))

    def _change(self, change: TimerChange) -> None:
        if not change.name:
            # The host would take it for an order about the entity's expiry.
            raise ValueError("the timer's name is empty; it must have 1 to 256 bytes")
        if not self._timers:
            self._timers = []
        self._timers.append(change)

    @property
    def fired_timer(self) -> str | None:
        """The name of the timer that sent this command; None if a caller did."""
        return self.metadata.get(TIMER)

    def delete(self) -> None:
        """Deletes the entity when the handler has returned: later commands find a new one. Its earlier timers and its
        expiry end; the effects and timers of this command stay. An operator can restore it until its data is purged, after
        the `purge_after` of its class statement.

        An event-sourced entity stores the events of this command first, so consumers get them, and `reply_with` sees the
        state after them. For a value entity it sees no state.
        """
        self._must_be_open("delete()")
        self._ending = self._ending or "deleted"

    def erase(self) -> None:
        """Deletes the entity, and removes its data from every place that the host controls before the reply leaves.
        Nothing brings it back. The events and timers of this command are not stored. Its effects are delivered, and its
        reply is kept for a repeated request: put no personal data into them.

        If the entity has forks, the caller gets FAILED_PRECONDITION and nothing
        changes.
        """
        self._must_be_open("erase()")
        self._ending = "erased"

    def expire_after(self, idle: Duration) -> None:
        """From now on, the entity is deleted after so long without a write: seconds or a `timedelta`, 1 ms to 100 years.
        That replaces the `expire_after` of its class statement until a command changes it or the entity is deleted.

        A write is a command that stores an event or a state, or that calls this method. Calling it in every command costs
        nothing.
        """
        self._expiry = expire_order(idle)

    def never_expire(self) -> None:
        """From now on, the entity does not expire, whatever its class statement or an earlier command says."""
        self._expiry = NEVER_EXPIRE

    def _must_be_open(self, call: str) -> None:
        if self._is_closed:
            raise TypeError(f"call ctx.{call} before the handler returns")

    def _timer_changes(self) -> list[TimerChange]:
        """The command's timers, and its order to the host if it has one."""
        if self._ending is None:
            return self._timers if self._expiry is None else [*self._timers, self._expiry]
        # An expiry ends with its entity.
        return [*self._timers, ERASE] if self._ending == "erased" else self._timers


class Context(EntityContext):
    """A command of an event-sourced entity."""

    _events: list[Encoded] = []

    def emit(self, event: Message) -> None:
        """Adds an event as it is now, at most 1,000 in a command. When the handler has returned, `apply` receives them
        in this order; all or none of them are stored, before the caller gets its answer. It is an error after
        `delete` or `erase`."""
        if self._is_closed or self._ending:
            self._must_be_open("emit(..)")
            raise TypeError(f"the command emits an event after it has {self._ending} its entity; emit it before")
        if not self._events:
            self._events = []
        self._events.append(Encoded(event.__type_name__, encode(event)))


class ValueContext(EntityContext, Generic[S]):
    """A command of a value entity."""

    _new: S | None = None

    #: Whether the entity has a state.
    exists = False

    def update(self, state: S) -> None:
        """Replaces the state when the handler has returned. Of the updates and deletions of a command, the last one
        counts. It is an error after `erase`."""
        if self._is_closed or self._ending == "erased":
            self._must_be_open("update(..)")
            raise TypeError(
                "the command updates the state after it has erased its entity; store it with another command"
            )
        # Code without type checks may delete with None.
        self._ending, self._new = "deleted" if state is None else None, state


@without_lifetime("a replicated entity has delete_forever")
class ReplicatedContext(AnyContext):
    """A command of a replicated entity. Its effects are called once, and not again if they fail."""

    _deleted = False
    _ended = False

    def delete_forever(self) -> None:
        """Deletes the entity. Later commands are rejected, and concurrent changes of other nodes are lost."""
        self._deleted = True

    @property
    def stream_turn(self) -> Literal["opened", "changed", "cancelled"]:
        """Why the handler of a method with the option `(stead.streamed_command)` runs. A `changed` turn must not change
        data."""
        return cast(Literal["opened", "changed", "cancelled"], self.metadata.get(STREAM_TURN) or "opened")

    def end_stream(self) -> None:
        """Ends the stream of a streamed command after the reply of this turn. No further turn follows."""
        self._ended = True

    def nothing(self) -> Any:
        """Ends a turn of a streamed command without a message: `return ctx.nothing()`."""
        return NO_ANSWER


@without_lifetime("an action has no entity, so call one that does this")
class AnyActionContext(AnyContext):
    """What `ActionContext` and `AsyncActionContext` have in common."""

    _watch: _tasks.Pending | None = None
    #: An older host takes the announcement of an effect for a call.
    _host_takes_announcements = True

    def effect(self, call: Call[Any], *, synchronous: bool = False) -> None:
        """Calls another function before the answer, or its next message, leaves. The result is ignored, and a failure
        is retried. The answer waits for the first try if the effect is synchronous."""
        super().effect(call, synchronous=synchronous)
        self._announce(self._effects[-1])

    def _announce(self, effect: Effect) -> None:
        """Gives the host a copy, because no code runs after a call has exceeded a limit."""
        tasks = _host.current.tasks
        if tasks is None or not self._host_takes_announcements:
            return
        kind = "EffectSync" if effect.synchronous else "Effect"
        call = effect.call
        try:
            task = tasks.start_call(Target(HOST, f"{kind}/{call.service}/{call.method}", call.payload, call.metadata))
        except Rejected:
            # The effect is too large, which the host reports when it gets the effect itself.
            return
        if task != 0:
            AnyActionContext._host_takes_announcements = False
            tasks.cancel(task)

    def _signal(self) -> _tasks.Pending:
        if self._watch is None:
            self._watch = _tasks.Pending(_tasks.host().start_sleep(_tasks.UNTIL_GONE_MS))
        return self._watch

    @property
    def is_gone(self) -> bool:
        """Whether the caller has gone away, or its deadline has passed. A unary action runs on without its caller, and may
        stop early by this."""
        return self._signal().poll()

    @property
    def now_ms(self) -> int:
        """The time in milliseconds since 1970-01-01T00:00:00Z."""
        return _host.current.now_ms()

    def secret(self, name: str) -> str:
        """The present value of a secret, which an operator has stored with `stead secret set NAME` and granted with
        `stead deploy --secret NAME`. Ask for it in each call, because it may change."""
        return _or_rejected(_host.current.secret, name)

    def nothing(self) -> Any:
        """Answers with the empty message, or in a stream with none, though the effects are called that were added: `return
        ctx.nothing()`."""
        return None

    def fetch_stream(
        self,
        url: str,
        *,
        method: str | None = None,
        headers: dict[str, str] | None = None,
        body: Body = None,
        timeout: Duration | None = None,
    ) -> HttpStream:
        """As `fetch`, for a body that is read as it arrives, and may have any size:

        with ctx.fetch_stream(url, body=question) as response:      # or `async with` and `async for`
            for line in response.lines(): ..
        """
        return HttpStream(_request(url, method, headers, body, timeout), body)


class ActionContext(AnyActionContext):
    """A call of an action. While an event loop runs, as under `asyncio.run`, it does what `aio` does."""

    def _must_await(self) -> bool:
        return _tasks.must_await()

    @property
    def aio(self) -> AsyncActionContext:
        """The same call, with the types for coroutines: `asyncio.run(prices(ctx.aio))`."""
        aio = AsyncActionContext.__new__(AsyncActionContext)
        # Effects and random numbers belong to both.
        aio.__dict__ = self.__dict__
        return aio

    def call(self, call: Call[R]) -> R:
        """Calls another function of the live revision and waits for its reply, within the deadline of this action's
        own caller. Raises `Rejected` if the other function refuses, or cannot be reached."""
        if self._must_await():
            return cast(R, self.aio.call(call))
        _tasks.note_blocking()
        return _reply(call, _host.current.call(call._target()))

    def call_as(self, claims: Claims, call: Call[R]) -> R:
        """Calls on behalf of a user whom this action has signed in: `ctx.call_as({"sub": name}, call)`. The other function
        sees these claims as its caller's, and its `(stead.allow)` applies. `{}` is a visitor who has not signed in."""
        if self._must_await():
            return cast(R, self.aio.call_as(claims, call))
        _tasks.note_blocking()
        return _reply(call, _host.current.call(call._target_as(claims)))

    def hand_over(self, claims: Claims, call: StreamedCall[Any]) -> dict[str, str]:
        """Hands the client of an HTTP handler to a connection or a live method, as a user whom the handler has signed in.
        Returns the headers of the response: `Response(headers=ctx.hand_over({"sub": name}, RoomsClient.join(request)))`.
        Raises `Rejected` if the method's `(stead.allow)` refuses the user."""
        if self._must_await():
            return cast(dict[str, str], self.aio.hand_over(claims, call))
        target = first_request("hand_over", call)._target_as(claims, HAND_OVER)
        return {TICKET: _host.current.call(target).decode()}

    def fetch(
        self,
        url: str,
        *,
        method: str | None = None,
        headers: dict[str, str] | None = None,
        body: Body = None,
        timeout: Duration | None = None,
    ) -> HttpResponse:
        """Sends an HTTP request and waits for the answer: `ctx.fetch("https://api.example.com/prices").text()`. The
        method is GET, or POST if there is a body. Redirects are not followed. Raises `Rejected` if there is no answer.
        A body that is a binary file or an iterable of bytes is streamed, and may have any size.

        The host adds the headers `host` and `content-length`, and waits at most 30 s to connect, for the first byte, and
        between bytes; `timeout` limits the whole exchange. The origin must be granted when the module is deployed: `stead
        deploy --allow https://api.example.com`.
        """
        if self._must_await():
            return cast(HttpResponse, self.aio.fetch(url, method=method, headers=headers, body=body, timeout=timeout))
        request = _request(url, method, headers, body, timeout)
        if is_streamed(body):
            return HttpStream(request, body)._whole()
        _tasks.note_blocking()
        return _host.current.fetch(request)

    def sleep(self, duration: Duration) -> None:
        """Waits. Raises `Gone` if the caller's deadline passes, or if the caller of a stream goes away."""
        if self._must_await():
            return cast(None, self.aio.sleep(duration))
        _tasks.note_blocking()
        _host.current.sleep(whole_ms(duration))


class AsyncActionContext(AnyActionContext):
    """A call of an action whose method is `async def`. These methods are those of `ActionContext` as coroutines, so
    they overlap under `asyncio.gather`, and in tasks."""

    def call(self, call: Call[R]) -> Coroutine[Any, Any, R]:
        """Calls another function. If it is cancelled, the other function may have run all the same."""
        return _tasks.Awaited("ctx.call", _called(call, call._target()))

    def call_as(self, claims: Claims, call: Call[R]) -> Coroutine[Any, Any, R]:
        """Calls another function on behalf of a user."""
        return _tasks.Awaited("ctx.call_as", _called(call, call._target_as(claims)))

    def hand_over(self, claims: Claims, call: StreamedCall[Any]) -> Coroutine[Any, Any, dict[str, str]]:
        """Hands the client to a connection or a live method: `Response(headers=await ctx.hand_over(claims, call))`."""
        target = first_request("hand_over", call)._target_as(claims, HAND_OVER)
        return _tasks.Awaited("ctx.hand_over", _handed_over(target))

    def gone(self) -> Coroutine[Any, Any, None]:
        """Waits until `is_gone`."""
        return _tasks.Awaited("ctx.gone", self._signal().done())

    def fetch(
        self,
        url: str,
        *,
        method: str | None = None,
        headers: dict[str, str] | None = None,
        body: Body = None,
        timeout: Duration | None = None,
    ) -> Coroutine[Any, Any, HttpResponse]:
        """Sends an HTTP request."""
        request = _request(url, method, headers, body, timeout)
        if is_streamed(body):
            return _tasks.Awaited("ctx.fetch", HttpStream(request, body)._awhole())
        return _tasks.Awaited("ctx.fetch", _tasks.outcome(lambda host: host.start_fetch(request)))

    def sleep(self, duration: Duration) -> Coroutine[Any, Any, None]:
        """Unlike `asyncio.sleep`, it raises `Gone` when the caller's deadline passes."""
        milliseconds = whole_ms(duration)
        return _tasks.Awaited("ctx.sleep", _tasks.outcome(lambda host: host.start_sleep(milliseconds)))


async def _called(call: Call[R], target: Target) -> R:
    return _reply(call, await _tasks.outcome(lambda host: host.start_call(target)))


async def _handed_over(target: Target) -> dict[str, str]:
    ticket: bytes = await _tasks.outcome(lambda host: host.start_call(target))
    return {TICKET: ticket.decode()}


def _reply(call: Call[R], reply: bytes) -> R:
    try:
        return call._answer(reply)
    except ValueError as fault:
        text = f"the reply of {call.service}/{call.method} is {fault}"
        raise Rejected(Code.INTERNAL, text) from None


def _request(
    url: str, method: str | None, headers: dict[str, str] | None, body: Body, timeout: Duration | None
) -> HttpRequest:
    sent = b""
    if isinstance(body, str):
        sent = body.encode()
    elif not is_streamed(body):
        sent = cast(bytes, body or b"")
    method = method or ("GET" if body is None else "POST")
    return HttpRequest(method, url, dict(headers or {}), sent, None if timeout is None else whole_ms(timeout))
