"""The fields of a request by which a host routes, admits and limits it."""

from __future__ import annotations

from typing import Any

from stead.message import Message, encode
from stead.service import Rpc


def value_at(request: Message, path: str) -> Any:
    """`path` is like `order.id`. None if a message on the way is missing."""
    value: Any = request
    for name in path.split("."):
        value = getattr(value, name, None)
    return value


def key_of(rpc: Rpc, request: Message) -> list[Any]:
    return [value_at(request, path) for path in rpc.key.split()]


def lasting_fields(rpc: Rpc, opening: Message) -> bytes:
    """The fields of a connection's opening that a host puts before each later message."""
    paths = [*rpc.key.split(), *rpc.lasting.split()]
    return b"".join(encode(_only(opening, path)) for path in paths if value_at(opening, path) is not None)


def _only(message: Message, path: str) -> Message:
    name, _, within = path.partition(".")
    value = getattr(message, name)
    return type(message)(**{name: _only(value, within) if within else value})
