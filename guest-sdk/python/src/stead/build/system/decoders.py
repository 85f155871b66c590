"""Describes message types to the decoder in Rust, which is several times as fast as that of `stead._codec`."""

from __future__ import annotations

import struct
from collections.abc import Iterable
from typing import Any

from stead import _codec
from stead.build.system import imports
from stead.message import Enum, Field, Message

DECODER = "_stead_decoder"
#: Its source has the same numbers for these.
KINDS = (
    *("string", "bytes", "message", "enum", "bool", "int32", "int64", "uint32", "uint64", "sint32", "sint64"),
    *("fixed32", "fixed64", "sfixed32", "sfixed64", "float", "double"),
)
SINGLE, REPEATED, PACKED, MAP = range(4)
#: It gives up at a member of a further one.
ONEOFS_MAX = 63


def install(kinds: Iterable[type[Message]]) -> None:
    """Does nothing if the interpreter was made without Rust."""
    if DECODER not in imports.linked:
        return
    decoder = imports.extension(DECODER).decoder
    plans: dict[type[Message], list[Any]] = {kind: [] for kind in kinds}
    for kind, plan in plans.items():
        plan += _plan(kind, plans)
        kind.__decode_usual__ = decoder(plan)


def _plan(kind: type[Message], plans: dict[type[Message], list[Any]]) -> list[Any]:
    layout, objects = b"", list[Any]()
    oneofs: dict[str | None, int] = {None: 0}
    empty = kind.__decode__(b"", 0, 0)
    for field in kind.__fields__:
        name, detail = _type(field, plans)
        wire = 2 if name in ("string", "bytes", "message") else _codec.FIXED.get(name, ("", 0))[1]
        shape = MAP if field.key is not None else REPEATED if field.repeated else SINGLE
        if shape == REPEATED and field.packed and wire != 2:
            shape, wire = PACKED, 2
        oneof = min(oneofs.setdefault(field.oneof, len(oneofs)), ONEOFS_MAX + 1)
        conversion = getattr(field.kind(), "__native__", None) if field.native and callable(field.kind) else None
        layout += struct.pack("<IBBB?", field.number << 3 | wire, KINDS.index(name), shape, oneof, bool(conversion))
        objects += [field.attribute, getattr(empty, field.attribute), detail, conversion]
    return [kind, layout, *objects]


def _type(field: Field, plans: dict[type[Message], list[Any]]) -> tuple[str, Any]:
    """One of `KINDS`, and what the decoder must know of it."""
    if field.key is not None:
        return "message", _plan(_codec.entry_of(field), plans)
    if isinstance(field.kind, str):
        return field.kind, None
    kind = field.kind()
    if issubclass(kind, Enum):
        return "enum", {int(member): member for member in kind}
    return "message", plans.get(kind)
