"""The part of a context that all kinds of functions have: the caller, the time, effects and deferred answers."""

from __future__ import annotations

import sys
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from typing import Any, NoReturn, TypeVar, cast

from stead import _host
from stead._contract import Command, Effect
from stead._random import split_mix
from stead.call import CLAIM, PLANNED_MS, TIMEOUT_MS, Call, Metadata
from stead.rejection import Code, Rejected

R = TypeVar("R")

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
        or_rejected(_host.current.header, name, value)

    def trailer(self, name: str, value: str) -> None:
        """Adds a trailer to the answer. In Connect's unary calls and in HTTP/JSON it is a header with the prefix
        `trailer-`."""
        or_rejected(_host.current.trailer, name, value)

    @property
    def now(self) -> datetime:
        """The time. It stands still during a command of an entity, and runs in an action. The events of a command
        have its time."""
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


def or_rejected(function: Callable[..., R], *arguments: str) -> R:
    """Calls a function of the host whose errors are sentences."""
    try:
        return function(*arguments)
    except ValueError as fault:
        raise Rejected(Code.INTERNAL, str(fault)) from None
