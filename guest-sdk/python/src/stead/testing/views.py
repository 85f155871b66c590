"""Views under test."""

from __future__ import annotations

from typing import Any

from stead._ambient import Ambient
from stead._contract import Deleted, Encoded, Updated
from stead._picture import fields
from stead.deleted import Deleted as Deletion
from stead.function import encoded, read
from stead.message import Message
from stead.testing.determinism import elsewhere, must_agree
from stead.view import View, rows_of, update


def fold_view(function: type[View], entity_id: str, *events: Message) -> Any:
    """The row of an entity after these events, or None. An event after a deletion begins without a row.

    The host may pass on any number of events at a time. So the events are also applied one by one, and in two halves.
    A field with `(stead.child_table) = APPEND` has all rows of that table, while `update` gets it empty.
    All events have the time 0.
    """
    stored = [encoded(event) for event in _present_life(events)]
    with Ambient(0, None):
        whole = _folded(function, entity_id, stored, max(1, len(stored)))
    with elsewhere():
        later = _folded(function, entity_id, stored, max(1, len(stored)))
    one, other = ({} if row is None else fields(read(rows_of(function), row, "the row")) for row in (whole, later))
    why = "`update` must depend on neither random numbers nor a global"
    must_agree(one, other, lambda field, *_: f"the same events give another {field} the second time: {why}")
    for size in (1, max(1, (len(stored) + 1) // 2)):
        if _folded(function, entity_id, stored, size) != whole:
            raise AssertionError(f"{size} events at a time give another row than all at once")
    return None if whole is None else read(rows_of(function), whole, "the row")


def _present_life(events: tuple[Message, ...]) -> tuple[Message, ...]:
    """A host passes on no event of an earlier life, and no erasure."""
    first = 0
    for count, event in enumerate(events, 1):
        if isinstance(event, Deletion) and (count < len(events) or event.reason == Deletion.Reason.ERASED):
            first = count
    return events[first:]


def _fail(text: str) -> None:
    raise AssertionError(text)


def _folded(function: type[View], entity_id: str, events: list[Encoded], size: int) -> Encoded | None:
    row: Encoded | None = None
    for start in range(0, len(events), size):
        change = update(function, entity_id, row, events[start : start + size], [0] * size, _fail)
        if isinstance(change, Updated):
            row = change.value
        elif isinstance(change, Deleted):
            row = None
    return row
