"""The outcome of a command, and what can be expected of it."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Generic, Self, TypeVar, cast

from stead._contract import (
    Answer,
    AtMs,
    Deleted,
    Effect,
    Encoded,
    Forwarded,
    NoAnswer,
    Reply,
    StateChange,
    Timer,
    TimerChange,
    Unchanged,
    Updated,
)
from stead.call import Call, Duration
from stead.function import Method, encoded
from stead.lifetime import ERASE, NEVER_EXPIRE, expire_order
from stead.message import Message, decode
from stead.rejection import Code, Rejected
from stead.testing.calendar import due_ms_of
from stead.testing.host import FakeHost
from stead.testing.schedule import order_among

S = TypeVar("S")
R = TypeVar("R")


class Then(Generic[S, R]):
    """`when(..)` goes on with the next command."""

    def __init__(
        self,
        scenario: S,
        method: Method,
        now_ms: int,
        result: Answer | Rejected,
        host: FakeHost,
        *,
        effects: list[Effect],
        events: list[Encoded] | None = None,
        change: StateChange | None = None,
        timers: list[TimerChange] | None = None,
    ) -> None:
        self.scenario = scenario
        self._method = method
        self._now_ms = now_ms
        self._result = result
        self._effects = effects
        self._events = events or []
        self._change = change
        self._timers = [change for change in timers or [] if change.name]
        self._order = order_among(timers or [])
        self._together = [] if isinstance(result, Rejected) else host.together_calls
        self._sent = host.sent
        self._headers = host.headers
        self._trailers = host.trailers

    @property
    def when(self) -> Any:
        """Runs the next command of the same scenario."""
        return self.scenario.when  # type: ignore[attr-defined]

    @property
    def advance(self) -> Any:
        """Lets time pass in the same scenario."""
        return self.scenario.advance  # type: ignore[attr-defined]

    def then(self, *events: Message, reply: R | None = None) -> Self:
        """The command emits these events, in this order and no others, and gets this reply."""
        return self.then_events(*events).then_reply(reply)

    def then_events(self, *events: Message) -> Self:
        """The command emits these events, in this order, and no others."""
        self._accepted()
        found, expected = self._events, [encoded(event) for event in events]
        if found != expected:
            shown = [_shown(event, events) for event in found]
            raise AssertionError(f"the command emitted [{', '.join(shown)}], not {list(events)}")
        return self

    def then_no_events(self) -> Self:
        return self.then_events()

    def then_reply(self, reply: R | None) -> Self:
        found = self.reply
        if found != reply:
            raise AssertionError(f"the command was answered with {found}, not {reply}")
        return self

    def then_forward(self, call: Call[Any]) -> Self:
        """The command is forwarded."""
        answer = self._accepted()
        if answer != Forwarded(call._target()):
            raise AssertionError(f"the command was answered with {answer}, not forwarded to {call}")
        return self

    def then_nothing(self) -> Self:
        """The action answers with the empty message."""
        if not isinstance(self._accepted(), NoAnswer):
            raise AssertionError(f"the call was answered with {self._result}")
        return self

    def then_rejected(self, code: Code) -> Self:
        rejection = self.rejection
        if rejection is None:
            hint = "; its calls in together run only in the scenarios of with_participants" if self._together else ""
            raise AssertionError(f"the command was accepted, and answered with {self._result}{hint}")
        if rejection.code != code:
            raise AssertionError(f"the command was rejected with {rejection}, not with {code.name}")
        return self

    def then_updated(self, state: Message) -> Self:
        """The command stores this state."""
        return self._changed(Updated(encoded(state)))

    def then_deleted(self) -> Self:
        """The command deletes the entity, and does not erase it."""
        return self._ends(Deleted(), None)

    def then_erased(self) -> Self:
        """The command erases the entity."""
        return self._ends(Deleted(), ERASE)

    def then_expires_after(self, idle: Duration) -> Self:
        """The command calls `ctx.expire_after` with this time."""
        return self._ends(None, expire_order(idle))

    def then_never_expires(self) -> Self:
        """The command calls `ctx.never_expire`."""
        return self._ends(None, NEVER_EXPIRE)

    def _ends(self, change: StateChange | None, order: TimerChange | None) -> Self:
        self._accepted()
        found, expected = _ending(self._change, self._order), _ending(change, order)
        if found != expected:
            raise AssertionError(f"for the end of its entity the command asks for {found}, not for {expected}")
        return self

    def then_unchanged(self) -> Self:
        """The command leaves the stored state unchanged."""
        if self._events:
            raise AssertionError(f"the command emitted {', '.join(event.type_name for event in self._events)}")
        return self._changed(Unchanged())

    def _changed(self, expected: StateChange) -> Self:
        self._accepted()
        if self._change != expected:
            raise AssertionError(f"the command changed the state by {self._change}, not by {expected}")
        return self

    def then_effects(self, *effects: Effect) -> Self:
        """The command adds these effects, in this order, and no others: `effect(call)`. They include the effects that were
        sent with the messages of a streamed answer."""
        if self._effects != list(effects):
            raise AssertionError(f"the command asked for the effects {self._effects}, not for {list(effects)}")
        return self

    def then_together(self, *calls: Call[Any]) -> Self:
        """The command is accepted with these calls of `ctx.together`, in this order, and no others."""
        self._accepted()
        if self._together != [call._target() for call in calls]:
            raise AssertionError(f"the command named {self._together} in together, not {list(calls)}")
        return self

    def then_timers(self, *timers: TimerChange) -> Self:
        """The command sets and cancels these timers, in this order, and no others: `timer(name, due, call)`,
        `no_timer(name)`."""
        found = [self._dated(change) for change in self._timers]
        if found != list(timers):
            raise AssertionError(f"the command changed the timers {found}, not {list(timers)}")
        return self

    def _dated(self, change: TimerChange) -> TimerChange:
        timer = change.timer
        if timer is None:
            return change
        due = AtMs(due_ms_of(timer, self._now_ms))
        return TimerChange(change.name, Timer(due, timer.every_ms, timer.method, timer.payload))

    def then_header(self, name: str, value: str) -> Self:
        """The answer has this header, perhaps among others."""
        return self._has("headers", self._headers, name, value)

    def then_trailer(self, name: str, value: str) -> Self:
        """The answer has this trailer, perhaps among others."""
        return self._has("trailers", self._trailers, name, value)

    def _has(self, what: str, entries: list[tuple[str, str]], name: str, value: str) -> Self:
        if (name.lower(), value) not in entries:
            raise AssertionError(f"the answer has no {name}: {value} among its {what}: {entries}")
        return self

    def then_sent(self, *messages: R) -> Self:
        """The streamed answer has these messages, and ends without an error."""
        self._accepted()
        return self.then_sent_at_first(*messages)

    def then_sent_at_first(self, *messages: R) -> Self:
        """The streamed answer has these messages, and may end with an error."""
        sent = [self._read(answer) for answer in self._sent if not isinstance(answer, NoAnswer)]
        if sent != list(messages):
            raise AssertionError(f"the answer has the messages {sent}, not {list(messages)}")
        return self

    @property
    def reply(self) -> R | None:
        """The reply, for further checks."""
        answer = self._accepted()
        if isinstance(answer, Forwarded):
            raise AssertionError(f"the command was forwarded to {answer.value}")
        return cast(R | None, self._read(answer))

    @property
    def rejection(self) -> Rejected | None:
        """Why the command was rejected, for further checks."""
        return self._result if isinstance(self._result, Rejected) else None

    def _accepted(self) -> Answer:
        if isinstance(self._result, Rejected):
            raise AssertionError(f"the command was rejected: {self._result}") from self._result
        return self._result

    def _read(self, answer: Answer) -> Any:
        kind = self._method.reply
        if not isinstance(answer, Reply):
            return None if kind is None or isinstance(answer, NoAnswer) else answer
        return None if kind is None else decode(kind, answer.value)


def _ending(change: StateChange | None, order: TimerChange | None) -> str:
    """What a command says about the end of its entity."""
    if isinstance(change, Deleted):
        return "erase()" if order == ERASE else "delete()"
    if order is None:
        return "nothing"
    return "never_expire()" if order.timer is None else f"expire_after({order.timer.due.value / 1000})"


def _shown(event: Encoded, expected: tuple[Message, ...]) -> str:
    for message in expected:
        if message.__type_name__ == event.type_name:
            return repr(decode(type(message), event.data))
    return event.type_name


def method_of(function: Any, handler: Callable[..., Any]) -> Method:
    """The method that a handler serves."""
    for method in function._methods.values():
        if method.handler is handler or method.rpc.attribute == getattr(handler, "__name__", None):
            return method  # type: ignore[no-any-return]
    name = getattr(handler, "__qualname__", repr(handler))
    raise TypeError(f"{name} serves no method of {function._declared.service}")
