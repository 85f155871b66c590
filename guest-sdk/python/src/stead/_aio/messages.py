"""The messages of `stead/web/v1/web.proto`, which explains them."""

from __future__ import annotations

from stead.message import Message, field


class Header(Message, name="stead.web.v1.Header"):
    name: str = field(1, "string")
    value: bytes = field(2, "bytes")


class HandlerRequest(Message, name="stead.web.v1.HandlerRequest"):
    method: str = field(1, "string")
    scheme: str = field(2, "string")
    authority: str = field(3, "string")
    target: str = field(4, "string")
    headers: list[Header] = field(5, lambda: Header, repeated=True)
    body: bytes = field(6, "bytes")
    more: bool = field(7, "bool")
    client_address: str = field(8, "string")
    version: str = field(9, "string")


class HandlerResponse(Message, name="stead.web.v1.HandlerResponse"):
    status: int = field(1, "uint32")
    headers: list[Header] = field(2, lambda: Header, repeated=True)
    body: bytes = field(3, "bytes")
    more: bool = field(4, "bool")
