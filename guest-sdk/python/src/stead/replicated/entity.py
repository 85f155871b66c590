"""Replicated entities."""

from __future__ import annotations

from typing import Any, Literal

from stead._contract import UNCHANGED, Command, Deleted, Encoded, Outcome, Updated
from stead.call import STREAM_TURN
from stead.context import ReplicatedContext
from stead.function import Function, declare, find, once
from stead.replicated.place import Record, maker

#: The change by which a streamed command keeps its stream open.
OPEN_STREAM = Updated(Encoded("stead.replicated.v1.OpenStream", b""))


class Replicated(Record, Function):
    """An entity of which every node has a copy, and changes it without asking the others:

        class Article(Replicated, api.Articles, journal="article"):
            views: Counter

    Its fields have the types of `stead.replicated`. With `durability="memory"` nothing is stored: the entities are gone when
    the last node stops.
    """

    _kind = "replicated"

    def __init_subclass__(
        cls,
        *,
        journal: str | None = None,
        durability: Literal["durable", "memory"] | None = None,
        memory_max_mib: int | None = None,
        deadline_ms: int | None = None,
        **other: Any,
    ) -> None:
        super().__init_subclass__(**other)
        declare(cls, journal, {"memory-max-mib": memory_max_mib, "deadline-ms": deadline_ms, "durability": durability})


@once
def entity_of(function: type[Replicated]) -> Any:
    """The data are in the host, so one object serves all entities of a type."""
    return maker(function, function.__qualname__)([])


def handle(function: type[Replicated], entity_id: str, command: Command) -> Outcome:
    method = find(function, command.method)
    ctx = ReplicatedContext(method.service, entity_id, command)
    answer = method.answer(method.handler(entity_of(function), ctx, method.read(command.payload)))
    change = OPEN_STREAM if ctx.metadata.get(STREAM_TURN) and not ctx._ended else UNCHANGED
    return Outcome(answer, ctx._effects, [], Deleted() if ctx._deleted else change, [])
