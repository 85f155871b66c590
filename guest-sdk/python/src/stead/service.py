"""Protobuf services. `stead build` writes a class for each, with a method for each rpc; a function inherits from it
and implements them."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, ClassVar, TypeVar

from stead.message import Message

F = TypeVar("F", bound=Callable[..., Any])


@dataclass(slots=True, eq=False, repr=False)
class Rpc:
    """A method of a service. `request` and `reply` are None for `google.protobuf.Empty`."""

    name: str
    request: type[Message] | None
    reply: type[Message] | None
    streamed_in: bool
    streamed_out: bool
    #: In a workflow's service: `start`, `signal`, `query` or `cancel`.
    role: str
    attribute: str = ""
    service: str = ""
    #: The fields of the entity key, like `order.id`, between spaces.
    key: str = ""
    #: In a connection: the fields that its rule and its limit name, which later messages get from the opening as well.
    lasting: str = ""


def rpc(
    name: str,
    request: type[Message] | None,
    reply: type[Message] | None,
    *,
    streamed_in: bool = False,
    streamed_out: bool = False,
    role: str = "",
    key: str = "",
    lasting: str = "",
) -> Callable[[F], F]:
    """Declares the method that serves an rpc."""

    def declare(function: F) -> F:
        declared = Rpc(name, request, reply, streamed_in, streamed_out, role, key=key, lasting=lasting)
        function.__rpc__ = declared  # type: ignore[attr-defined]
        return function

    return declare


class Service:
    """The base of all services."""

    __service__: ClassVar[str] = ""
    __rpcs__: ClassVar[dict[str, Rpc]] = {}

    def __init_subclass__(cls, *, name: str = "", **other: Any) -> None:
        super().__init_subclass__(**other)
        if not name:
            return
        cls.__service__, cls.__rpcs__ = name, {}
        for attribute, function in vars(cls).items():
            declared = getattr(function, "__rpc__", None)
            if declared is not None:
                declared.attribute, declared.service = attribute, name
                cls.__rpcs__[declared.name] = declared
