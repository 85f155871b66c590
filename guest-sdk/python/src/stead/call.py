"""Calls of other functions, and their metadata."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from datetime import timedelta
from typing import Generic, NoReturn, TypeVar, cast

from stead._contract import Entry, Target
from stead.message import Message, decode, encode, field
from stead.rejection import Code, Rejected

R = TypeVar("R")

#: A time span: a `timedelta`, or seconds.
Duration = timedelta | float
#: What a token would say about a user, such as `{"sub": "ada", "roles": ["staff"]}`.
Claims = Mapping[str, object]

#: The service of the host's own methods.
HOST = "stead.Host"
#: The host's own methods that take a `UserCall`.
CALL_AS = HOST, "CallAs"
HAND_OVER = HOST, "HandOver"
#: The header by which a response names its hand-over to the host.
TICKET = "stead-hand-over"
TIMEOUT_MS = "stead-timeout-ms"
IDEMPOTENCY_KEY = "stead-idempotency-key"
RESULT_TO = "stead-result-to"
CLAIM = "stead-claim-"
PLANNED_MS = "stead-planned-ms"
SETTING = "stead-setting-"
TIMER = "stead-timer"
#: Metadata from the host: the id of the connection whose turn this is.
CONNECTION = "stead-connection"
#: Metadata from the host: which turn of a connection or a streamed command this is.
STREAM_TURN = "stead-stream-turn"


def whole_ms(duration: Duration) -> int:
    if isinstance(duration, timedelta):
        duration = duration.total_seconds()
    return max(0, round(duration * 1000))


class UserCall(Message, name="stead.web.v1.UserCall"):
    service: str = field(1, "string")
    method: str = field(2, "string")
    payload: bytes = field(3, "bytes")
    claims: str = field(4, "string")


@dataclass(slots=True, eq=False, repr=False)
class Call(Generic[R]):
    """A call of a method that answers `R`. Making one calls nothing: forward to it, give it to an effect or a
    timer, await it as a workflow's step, or call it from an action. The generated clients make them:
    `StockClient.reserve(Reserve(..))`."""

    service: str
    method: str
    request: Message | None
    #: The type of the answer; None for `google.protobuf.Empty`.
    reply: type[R] | None
    metadata: tuple[tuple[str, str], ...] = ()

    def with_metadata(self, name: str, value: str) -> Call[R]:
        """Adds metadata. `name` is in lower case and does not begin with `stead-`; if it ends in `-bin`, the value
        is in base64."""
        if not (isinstance(name, str) and isinstance(value, str)):
            given = f"{type(name).__name__} and {type(value).__name__}"
            raise TypeError(f"with_metadata takes a name and a value of type str, not {given}")
        return Call(self.service, self.method, self.request, self.reply, (*self.metadata, (name, value)))

    def with_timeout(self, timeout: Duration) -> Call[R]:
        """Limits each try of an effect; the default is 30 s. A forward has the deadline of its caller."""
        return self.with_metadata(TIMEOUT_MS, str(whole_ms(timeout)))

    def with_idempotency_key(self, key: str | None) -> Call[R]:
        """Calls that an action makes of one entity with the same key, of 1 to 200 bytes, take effect once within
        24 hours. Effects of entities and workflows have keys of their own, and a forward has that of its caller.
        None, as for a missing header, and "" are no key."""
        if not (key is None or isinstance(key, str)):
            raise TypeError(f"with_idempotency_key takes a str or None, not {type(key).__name__}")
        return self.with_metadata(IDEMPOTENCY_KEY, key) if key else self

    def _target(self) -> Target:
        payload = b"" if self.request is None else encode(self.request)
        return Target(self.service, self.method, payload, [Entry(name, value) for name, value in self.metadata])

    def _target_as(self, claims: Claims, outer: tuple[str, str] = CALL_AS) -> Target:
        # At the top, it would take memory in every interpreter.
        import json

        if not isinstance(claims, Mapping):
            name = "call_as" if outer == CALL_AS else "hand_over"
            raise TypeError(f'{name} takes claims such as {{"sub": "ada"}}, not a {type(claims).__name__}')
        target, text = self._target(), json.dumps(dict(claims), allow_nan=False)
        call = UserCall(service=self.service, method=self.method, payload=target.payload, claims=text)
        return Target(*outer, encode(call), target.metadata)

    def _answer(self, reply: bytes) -> R:
        if self.reply is None:
            return cast(R, None)
        return cast(R, decode(cast(type[Message], self.reply), reply))

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Call) and self._target() == other._target()

    __hash__ = None  # type: ignore[assignment]

    def __repr__(self) -> str:
        shown = f"{self.service}/{self.method}({'' if self.request is None else repr(self.request)})"
        return f"{shown} with {dict(self.metadata)}" if self.metadata else shown


@dataclass(slots=True)
class StreamedCall(Generic[R]):
    """The first request of a method that streams `R`, for `ctx.hand_over`. The generated clients make them:
    `RoomsClient.join(Input(..))`."""

    _call: Call[R]

    def _target(self, *_: object) -> NoReturn:
        raise TypeError(f"{self._call.service}/{self._call.method} streams, so only ctx.hand_over takes its call")

    _target_as = _target


def first_request(function: str, call: StreamedCall[R]) -> Call[R]:
    if not isinstance(call, StreamedCall):
        raise TypeError(f"ctx.{function} is for a method with a streamed response, but got {call!r}")
    return call._call


class Metadata:
    """The metadata of a call, in the order in which it was sent. Names are in lower case; values of names that end
    in `-bin` are in base64."""

    __slots__ = ("_entries",)

    def __init__(self, entries: list[Entry]) -> None:
        self._entries = entries

    def get(self, name: str, default: str | None = None) -> str | None:
        """The first value under this name."""
        for entry in self._entries:
            if entry.name == name:
                return entry.value
        return default

    def all(self, name: str) -> list[str]:
        return [entry.value for entry in self._entries if entry.name == name]

    def _setting(self, name: str) -> str:
        value = self.get(SETTING + name)
        if value is None:
            has = ", ".join(key.removeprefix(SETTING) for key, _ in self if key.startswith(SETTING)) or "none"
            advice = "Write it into stead.project.toml, and deploy again"
            raise Rejected(Code.INTERNAL, f"there is no setting {name}; the module has {has}. {advice}")
        return value

    def __getitem__(self, name: str) -> str:
        value = self.get(name)
        if value is None:
            raise KeyError(name)
        return value

    def __contains__(self, name: object) -> bool:
        return any(entry.name == name for entry in self._entries)

    def __iter__(self) -> Iterator[tuple[str, str]]:
        return ((entry.name, entry.value) for entry in self._entries)

    def __len__(self) -> int:
        return len(self._entries)

    def __repr__(self) -> str:
        return repr(list(self))


def with_calendar(method: str, cron: str | None, zone: str | None) -> str:
    """The contract has a timer's calendar behind its method."""
    if (cron is None) != (zone is None):
        raise TypeError('a timer takes cron and zone together, as in cron="0 9 * * *", zone="Europe/Berlin"')
    return method if cron is None else f"{method}|{cron}|{zone}"
