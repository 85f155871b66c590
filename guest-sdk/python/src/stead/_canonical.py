"""One encoding for equal messages: prost's, so that all SDKs agree on the elements of a set."""

from __future__ import annotations

from functools import cache
from typing import Any

from stead._codec import entry_of, varint
from stead.message import Field, Message, decode, encode


def canonical(kind: type[Message], data: bytes) -> bytes:
    """Converts any encoding of a message."""
    return data if has_one_encoding(kind) else _encoded(decode(kind, data))


@cache
def has_one_encoding(kind: type[Message]) -> bool:
    kinds = [kind]
    for each in kinds:
        # TypeScript encodes fields in the order of their declaration.
        if list(each.__slots__) != [field.attribute for field in each.__fields__]:
            return False
        for field in each.__fields__:
            if field.key is not None or field.oneof is not None or field.kind in ("float", "double"):
                return False
            inner = None if isinstance(field.kind, str) else field.kind()
            if inner is not None and issubclass(inner, Message) and inner not in kinds:
                kinds.append(inner)
    return True


def _encoded(message: Message, *, is_entry: bool = False) -> bytes:
    kind = type(message)

    def place(field: Field) -> int:
        """The members of a oneof have the place of its lowest one."""
        return min(it.number for it in kind.__fields__ if it is field or (it.oneof and it.oneof == field.oneof))

    parts: list[bytes] = []
    for field in sorted(kind.__fields__, key=place):
        value: Any = getattr(message, field.attribute)
        # -0.0 is left out like 0.0.
        if not field.is_set(value):
            continue
        if field.key is not None:
            entry: Any = entry_of(field)
            if field.native and not isinstance(field.kind, str):
                time: Any = field.kind()
                value = {key: time.__message__(each) for key, each in value.items()}
            inner = [_encoded(entry(key=key, value=value[key]), is_entry=True) for key in sorted(value)]
        elif isinstance(value[0] if field.repeated else value, Message):
            inner = [_encoded(each) for each in (value if field.repeated else [value])]
        else:
            parts.append(encode(kind(**{field.attribute: value})))
            continue
        parts += [varint(field.number << 3 | 2) + varint(len(each)) + each for each in inner if each or not is_entry]
    return b"".join(parts)
