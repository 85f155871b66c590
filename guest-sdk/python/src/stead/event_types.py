"""Tells the host the event types of the functions, so that a deploy can find consumers and views that would miss events."""

from __future__ import annotations

from collections.abc import Mapping

from stead import entity, value, view
from stead.function import Function

#: The key of the field 50800, a string, which hosts that do not know it ignore.
KEY = b"\x82\xe7\x18"


def event_types(functions: Mapping[str, type[Function]]) -> bytes:
    """What follows the file descriptor set. A line for each type: `SERVICE TYPE`, or `SERVICE OLDER -> SUCCESSOR..`."""
    text = "".join(f"{service} {line}\n" for service, each in functions.items() for line in _lines(each)).encode()
    head, rest = bytearray(KEY), len(text)
    while rest > 0x7F:
        head.append(rest & 0x7F | 0x80)
        rest >>= 7
    return bytes(head) + bytes([rest]) + text


def _lines(function: type[Function]) -> list[str]:
    if issubclass(function, value.Value):
        return list(value.states_of(function))
    if issubclass(function, entity.EventSourced):
        types = entity.events_of(function)
    elif issubclass(function, view.View):
        types = view.events_of(function)
    else:
        return []
    return [*types.known, *(" ".join([old, "->", *types.successors(old)]) for old in types.older)]
