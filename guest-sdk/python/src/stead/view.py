"""Views."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Sequence
from functools import cache
from typing import Any, ClassVar

from stead import _ambient, _contract
from stead._contract import UNCHANGED, Encoded, StateChange, Updated
from stead._handlers import async_method, missing_method, warn_of
from stead.deleted import Deleted as Deleted
from stead.function import Function, declare, encoded, is_async, once, parameter_types, read
from stead.message import Message, decode, encode
from stead.older import EventTypes, Older


class View(Function):
    """A table with one row for each entity of an entity type, computed from its events:

        class Popular(View, api.HotItems, journal="hot-item", version=2): ..

    `journal` is that of the entity type. The host stores the rows and answers the service's methods, which have no code. It
    rebuilds the view when its rows would change, or `version` has. `older` has the functions for event types that were
    replaced, as in an entity.
    """

    _kind = "view"
    _older: ClassVar[Sequence[Older]] = ()

    def __init_subclass__(
        cls,
        *,
        journal: str | None = None,
        version: int | None = None,
        memory_max_mib: int | None = None,
        deadline_ms: int | None = None,
        older: Sequence[Older] | None = None,
        **other: Any,
    ) -> None:
        super().__init_subclass__(**other)
        if older is not None:
            cls._older = older
        settings = {
            "journal": journal,
            "version": version,
            "memory-max-mib": memory_max_mib,
            "deadline-ms": deadline_ms,
        }
        declare(cls, journal, settings, handlers=False)

    def update(self, entity_id: str, row: Any, event: Any, /) -> Any:
        """The entity's row after an event, given the previous one, or None if there is none. To return None deletes the
        row. It depends on nothing else but the clock, which shows the event's time.

        The types of `row` and `event` say what the view stores and reads:
        `row: HotItem | None`. A field with `(stead.child_table) = APPEND` is empty in `row`."""
        raise NotImplementedError(f"{type(self).__qualname__} has no method `update`")


@once
def rows_of(function: type[View]) -> dict[str, type[Message]]:
    if function.update is View.update:
        raise missing_method(function, "update", "a view")
    if is_async(function.update):
        # The view is blocked and loses nothing, and the module's other functions may be in use.
        warn_of(async_method(function, "update", "nothing would await it"))
    return parameter_types(function.update, 2)


@once
def events_of(function: type[View]) -> EventTypes:
    return EventTypes(function.__qualname__, parameter_types(function.update, 3), function._older)


@once
def _appended_fields(function: type[View]) -> list[str]:
    return [field.attribute for row in rows_of(function).values() for field in row.__fields__ if field.appended]


@once
def _may_delete(function: type[View]) -> bool:
    """False if the signature of `update` says that it always returns a row, or never one."""
    returned = str(function.update.__annotations__.get("return", "Any"))
    return returned != "None" and any(word in returned for word in ("None", "Optional", "Any"))


@cache
def _warn_once(text: str) -> None:
    print(text, file=sys.stderr)


def update(
    function: type[View],
    entity_id: str,
    row: Encoded | None,
    events: list[Encoded],
    times: list[int],
    warn: Callable[[str], None] = _warn_once,
) -> StateChange:
    """What becomes of a row after some events. The view sees its appended fields empty, and the result has all their
    elements."""
    try:
        return _fold(function, entity_id, row, events, times, warn)
    finally:
        _ambient.event_ms = None


def _fold(
    function: type[View],
    entity_id: str,
    row: Encoded | None,
    events: list[Encoded],
    times: list[int],
    warn: Callable[[str], None],
) -> StateChange:
    view = function()
    message = None if row is None else read(rows_of(function), row, "the row")
    types = events_of(function)
    deleted = Deleted.__type_name__
    takes_deletions = deleted in types.known or deleted in types.older

    def read_event(stored: Encoded, at_ms: int) -> Iterable[Message | None]:
        _ambient.event_ms = at_ms
        return [None] if stored.type_name == deleted and not takes_deletions else types.read(stored)

    is_computed = False
    appended: dict[str, list[Message]] = {name: [] for name in _appended_fields(function)}
    begun: tuple[int, bool] | None = None
    for at, event in ((n, each) for n, stored in enumerate(events) for each in read_event(stored, times[n])):
        if begun is None or begun[0] != at:
            begun = at, message is not None
        if is_computed and message is not None:
            # As if the row had been stored in between: a float has lost digits, and a map its order.
            message = decode(type(message), encode(message))
        for name, elements in appended.items():
            if message is None:
                elements.clear()
            else:
                elements.extend(getattr(message, name))
                setattr(message, name, [])
        had_row, is_computed = message is not None, True
        message = None if event is None else view.update(entity_id, message, event)
        if appended and begun[1] and not had_row and message is not None:
            # The host would add the new elements to the old ones.
            raise ValueError(
                f"{events[at].type_name} deletes the row and makes a new one, which cannot be stored with an APPEND field; "
                "have it become only one of the two"
            )
        if had_row and message is None and event is not None and not _may_delete(function):
            advice = "return the row to keep it, or declare the result as `Row | None`"
            warn(f"{function.__qualname__}.update returned None, which deletes the row: {advice}")
        if message is not None and message.__type_name__ not in rows_of(function):
            name = function.__qualname__
            raise TypeError(f"{name}.update returned {message!r}, which is not a row of its type")
    if message is None:
        return UNCHANGED if row is None else _contract.Deleted()
    if any(appended.values()):
        message = message.__replace__(**{name: [*it, *getattr(message, name)] for name, it in appended.items()})
    new = encoded(message)
    return UNCHANGED if new == row else Updated(new)
