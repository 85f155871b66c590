"""The state of an entity as texts, so that two states can be compared and the field named that differs."""

from __future__ import annotations

from collections import deque
from enum import Enum
from random import Random
from typing import Any

from stead._contract import UNCHANGED, Outcome, Reply
from stead.message import Message
from stead.rejection import Code, Rejected

#: The command by which the host asks for a picture.
PICTURE = "stead.Picture"
#: The host gets no picture of a larger state.
ENTRIES_MAX = 20_000
DEPTH_MAX = 100
#: The modules of values that say all in their `repr`.
PLAIN = ("builtins", "datetime", "decimal", "fractions", "uuid", "array")
#: The modules of objects that change by being used, and hold no state of an entity.
TOOLS = ("logging", "threading", "_thread", "io", "_io", "re", "zoneinfo", "abc", "_abc")


def fields(entity: object, entries_max: int | None = None) -> dict[str, str]:
    """Values by their paths: `items[0].name`. Attributes of the class count, since `self` leads to them."""
    entries: dict[str, str] = {}

    def visit(path: str, value: Any, within: tuple[int, ...]) -> None:
        if entries_max is not None and len(entries) > entries_max:
            return
        parts = None if id(value) in within or len(within) > DEPTH_MAX else _parts(value)
        if parts is None:
            entries[path] = _shown(value)
        for step, part in parts or ():
            visit(path + step, part, (*within, id(value)))

    shared = [vars(kind) for kind in reversed(type(entity).__mro__)]
    containers = {name: value for names in shared for name, value in names.items() if _is_shared_data(name, value)}
    for name, value in (containers | _attributes(entity)).items():
        visit(name, value, (id(entity),))
    return entries


def _is_shared_data(name: str, value: Any) -> bool:
    is_of_sdk = name in ("_kind", "_methods", "_declared", "_older") or name.startswith("__")
    return not is_of_sdk and not callable(value) and not hasattr(value, "__get__")


def _attributes(value: Any) -> dict[str, Any]:
    slots = [name for kind in type(value).__mro__ for name in vars(kind).get("__slots__", ())]
    found = {name: getattr(value, name, None) for name in slots} | getattr(value, "__dict__", {})
    # A `cached_property` is filled by whoever reads it first.
    return {name: each for name, each in found.items() if not name.startswith("__") and not _is_cache(value, name)}


def _is_cache(value: Any, name: str) -> bool:
    return type(getattr(type(value), name, None)).__name__ == "cached_property"


def _parts(value: Any) -> list[tuple[str, Any]] | None:
    """None for a value that is shown as a whole."""
    if isinstance(value, dict):
        return [(f"[{_shown(key)}]", each) for key, each in value.items()]
    if isinstance(value, set | frozenset):
        return [(f"[{_shown(each)}]", True) for each in value]
    if isinstance(value, list | tuple | deque):
        return [(f"[{at}]", each) for at, each in enumerate(value)]
    if isinstance(value, Message):
        return [(f".{field.attribute}", getattr(value, field.attribute)) for field in value.__fields__]
    if callable(value) or isinstance(value, Enum | Random | str | int | float) or _module(value) in PLAIN + TOOLS:
        return None
    return [(f".{name}", each) for name, each in _attributes(value).items()]


def _module(value: Any) -> str:
    return type(value).__module__.partition(".")[0]


def _shown(value: Any) -> str:
    if isinstance(value, tuple):
        return f"({', '.join(map(_shown, value))})"
    is_plain = _module(value) in PLAIN or isinstance(value, Enum | str | int | float)
    text = repr(value) if is_plain else "<"
    # Such a text would have the address of the object.
    return text if isinstance(value, Enum) or not text.startswith("<") else type(value).__qualname__


def picture_outcome(entity: object) -> Outcome:
    """The answer to `PICTURE`: a line for each entry, with a tab between path and value."""
    entries = fields(entity, ENTRIES_MAX)
    if len(entries) > ENTRIES_MAX:
        raise Rejected(Code.RESOURCE_EXHAUSTED, "the state is too large for a picture")
    text = "\n".join(f"{path}\t{value}" for path, value in entries.items())
    return Outcome(Reply(text.encode(errors="replace")), [], [], UNCHANGED, [])
