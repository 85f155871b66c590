"""The values of the contract (wit/function.wit), which the host and a function exchange. In a component they
take the place of the classes that componentize-py generates, so that nothing is converted."""

from __future__ import annotations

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


class Encoded(_Value):
    """A message in its binary encoding, with its type."""

    __slots__ = ("type_name", "data")

    def __init__(self, type_name: str, data: bytes) -> None:
        self.type_name = type_name
        self.data = data


class Entry(_Value):
    """Of metadata or settings."""

    __slots__ = ("name", "value")

    def __init__(self, name: str, value: str) -> None:
        self.name = name
        self.value = value


class EntityType(_Value):
    __slots__ = ("service", "kind", "journal_name", "snapshot_every", "passivate_after_ms", "settings")

    def __init__(
        self,
        service: str,
        kind: str,
        journal_name: str,
        snapshot_every: int,
        passivate_after_ms: int,
        settings: list[Entry],
    ) -> None:
        self.service = service
        self.kind = kind
        self.journal_name = journal_name
        self.snapshot_every = snapshot_every
        self.passivate_after_ms = passivate_after_ms
        self.settings = settings


class Command(_Value):
    __slots__ = ("method", "payload", "metadata", "id", "now_ms", "seed")

    def __init__(self, method: str, payload: bytes, metadata: list[Entry], id: str, now_ms: int, seed: int) -> None:
        self.method = method
        self.payload = payload
        self.metadata = metadata
        self.id = id
        self.now_ms = now_ms
        self.seed = seed


class Target(_Value):
    """A call of another function."""

    __slots__ = ("service", "method", "payload", "metadata")

    def __init__(self, service: str, method: str, payload: bytes, metadata: list[Entry]) -> None:
        self.service = service
        self.method = method
        self.payload = payload
        self.metadata = metadata


class _Case(_Value):
    """A case of a variant."""

    __slots__ = ("value",)

    def __init__(self, value: Any) -> None:
        self.value = value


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


class Tally(_Value):
    """The votes of the nodes. `voters` are all nodes, voted or not; `mine` is the vote of this node."""

    __slots__ = ("votes_for", "voters", "mine")

    def __init__(self, votes_for: int, voters: int, mine: bool) -> None:
        self.votes_for = votes_for
        self.voters = voters
        self.mine = mine


class Effect(_Value):
    __slots__ = ("call", "synchronous")

    def __init__(self, call: Target, synchronous: bool) -> None:
        self.call = call
        self.synchronous = synchronous


class Timer(_Value):
    __slots__ = ("due", "every_ms", "method", "payload")

    def __init__(self, due: Due, every_ms: int | None, method: str, payload: bytes) -> None:
        self.due = due
        self.every_ms = every_ms
        self.method = method
        self.payload = payload


class TimerChange(_Value):
    """Cancels the timer if there is no new one."""

    __slots__ = ("name", "timer")

    def __init__(self, name: str, timer: Timer | None) -> None:
        self.name = name
        self.timer = timer


class Outcome(_Value):
    """What an entity answers to a command."""

    __slots__ = ("answer", "effects", "events", "state_change", "timers")

    def __init__(
        self,
        answer: Answer,
        effects: list[Effect],
        events: list[Encoded],
        state_change: StateChange,
        timers: list[TimerChange],
    ) -> None:
        self.answer = answer
        self.effects = effects
        self.events = events
        self.state_change = state_change
        self.timers = timers


NO_ANSWER = NoAnswer()
UNCHANGED = Unchanged()
EMPTY = Reply(b"")
