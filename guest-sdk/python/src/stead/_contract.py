"""The values of the contract (wit/function.wit), which the host and a function exchange. In a component they
take the place of the classes that componentize-py generates, so that nothing is converted."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any


class _Value:
    __slots__ = ()

    def _parts(self) -> list[Any]:
        return [getattr(self, name) for kind in type(self).__mro__[:-1] for name in vars(kind)["__slots__"]]

    def __eq__(self, other: object) -> bool:
        return type(other) is type(self) and self._parts() == other._parts()

    __hash__ = None  # type: ignore[assignment]

    def __repr__(self) -> str:
        return f"{type(self).__name__}({', '.join(map(repr, self._parts()))})"


@dataclass(slots=True, eq=False, repr=False)
class Encoded(_Value):
    """A message in its binary encoding, with its type."""

    type_name: str
    data: bytes


@dataclass(slots=True, eq=False, repr=False)
class Entry(_Value):
    """Of metadata or settings."""

    name: str
    value: str


@dataclass(slots=True, eq=False, repr=False)
class EntityType(_Value):
    service: str
    kind: str
    journal_name: str
    snapshot_every: int
    passivate_after_ms: int
    settings: list[Entry]


@dataclass(slots=True, eq=False, repr=False)
class Command(_Value):
    method: str
    payload: bytes
    metadata: list[Entry]
    id: str
    now_ms: int
    seed: int


@dataclass(slots=True, eq=False, repr=False)
class Target(_Value):
    """A call of another function."""

    service: str
    method: str
    payload: bytes
    metadata: list[Entry]


@dataclass(slots=True, eq=False, repr=False)
class _Case(_Value):
    """A case of a variant."""

    value: Any


class Reply(_Case):
    __slots__ = ()


class Forwarded(_Case):
    __slots__ = ()


class NoAnswer(_Value):
    __slots__ = ()


class Unchanged(_Value):
    __slots__ = ()


class Updated(_Case):
    __slots__ = ()


class Deleted(_Value):
    __slots__ = ()


class AfterMs(_Case):
    __slots__ = ()


class AtMs(_Case):
    __slots__ = ()


class ByTime(_Value):
    __slots__ = ()


class ByReverseTime(_Value):
    __slots__ = ()


class ByCustom(_Case):
    __slots__ = ()


class ByCustomOrNext(_Case):
    __slots__ = ()


Answer = Reply | Forwarded | NoAnswer
StateChange = Unchanged | Updated | Deleted
Due = AfterMs | AtMs
RegisterClock = ByTime | ByReverseTime | ByCustom | ByCustomOrNext
#: The name of a field of a replicated entity, and the keys that lead to a value in it.
Place = list[bytes]


@dataclass(slots=True, eq=False, repr=False)
class Tally(_Value):
    """The votes of the nodes. `voters` are all nodes, voted or not; `mine` is the vote of this node."""

    votes_for: int
    voters: int
    mine: bool


@dataclass(slots=True, eq=False, repr=False)
class HeldConnection(_Value):
    """A connection of the running entity, as the host holds it."""

    id: str
    method: str
    attachment: bytes


@dataclass(slots=True, eq=False, repr=False)
class Effect(_Value):
    call: Target
    synchronous: bool


@dataclass(slots=True, eq=False, repr=False)
class Timer(_Value):
    due: Due
    every_ms: int | None
    method: str
    payload: bytes


@dataclass(slots=True, eq=False, repr=False)
class TimerChange(_Value):
    """Cancels the timer if there is no new one."""

    name: str
    timer: Timer | None


@dataclass(slots=True, eq=False, repr=False)
class Outcome(_Value):
    """What an entity answers to a command."""

    answer: Answer
    effects: list[Effect]
    events: list[Encoded]
    state_change: StateChange
    timers: list[TimerChange]


NO_ANSWER = NoAnswer()
UNCHANGED = Unchanged()
DELETED = Deleted()
EMPTY = Reply(b"")
