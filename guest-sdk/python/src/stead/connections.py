"""The connections of an entity. The host holds them, so an entity knows only their ids and attachments."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any, Generic, TypeVar, cast

from stead import _host
from stead._contract import HeldConnection
from stead.call import Call
from stead.message import Message, decode, encode
from stead.rejection import Rejected

A = TypeVar("A")
R = TypeVar("R")

_NO_ATTACHMENT_TYPE = "name the type of the attachments, as in ctx.connections(RoomsClient.join, Member)"


@dataclass(slots=True)
class OpenConnection(Generic[A]):
    """An entry of `Connections.list`."""

    #: Unique for ever. It is no secret.
    id: str
    _attachment: A

    @property
    def attachment(self) -> A:
        """A copy of the attachment, which is the empty message until something is attached."""
        if self._attachment is None:
            raise TypeError(_NO_ATTACHMENT_TYPE)
        return self._attachment


class Connections(Generic[R, A]):
    """The connections of one method, whose clients receive `R`.

    Changes take effect in their order when the command's write is durable, and not at all if the command is rejected. A
    change of a connection that is not open does nothing.
    """

    def __init__(self, method: Call[R], attached: type[Message] | None, is_over: Callable[[], bool]) -> None:
        self._method = method
        self._attached = attached
        self._is_over = is_over

    def list(self) -> list[OpenConnection[A]]:
        """The open connections, oldest first."""
        own = (held for held in self._imports.list_open() if held.method == self._method.method)
        return [OpenConnection(held.id, self._attachment_of(held)) for held in own]

    def send(self, connection_id: str, message: R) -> None:
        """Sends a message to one connection. It is not stored."""
        payload = _encoded("send", self._method.reply, message)
        if self._reaches(connection_id):
            self._imports.send(connection_id, payload)

    def broadcast(self, message: R, *, except_: str | Iterable[str] = ()) -> None:
        """Sends a message to all connections, but not to those whose ids are in `except_`."""
        if isinstance(except_, str) or not isinstance(except_, Iterable):
            except_ = [except_]
        ids = [_checked_id(each) for each in except_]
        self._imports.broadcast(self._method.method, _encoded("broadcast", self._method.reply, message), ids)

    def attach(self, connection_id: str, attachment: A) -> None:
        """Replaces a connection's attachment, of at most 2 KiB. It is stored until the close, so a change costs a write."""
        self._must_have_attachments()
        data = _encoded("attach", self._attached, attachment)
        if self._reaches(connection_id):
            self._imports.attach(connection_id, data)

    def attachment(self, connection_id: str) -> A | None:
        """A copy of the attachment of an open connection, or of the one whose turn this is. None for any other id."""
        self._must_have_attachments()
        held = self._find(connection_id)
        return None if held is None else self._attachment_of(held)

    def close(self, connection_id: str, error: Rejected | None = None) -> None:
        """Ends a connection behind the messages that it was sent. Its closing turn follows."""
        if not isinstance(error, Rejected | None):
            raise TypeError(f"close takes a Rejected(code, reason), not a {type(error).__qualname__}")
        if not self._reaches(connection_id):
            return
        if error is None:
            self._imports.close(connection_id, 0, "")
        else:
            self._imports.close(connection_id, int(error.code), error.message)

    @property
    def _imports(self) -> _host.HostConnections:
        # Entities share an interpreter, so a later command may be that of another entity.
        if self._is_over():
            raise TypeError("use the result of ctx.connections(..) before the handler returns")
        return _host.current.connections

    def _reaches(self, connection_id: str) -> bool:
        held = self._imports.find(_checked_id(connection_id))
        if held is None:
            return False
        own = self._method.method
        if held.method != own:
            sys.stderr.write(f"warning: the connections of {own} do not reach {held.id}; use those of {held.method}\n")
        return held.method == own

    def _find(self, connection_id: str) -> HeldConnection | None:
        """An id may come from a client, and a connection of another method has other types."""
        held = self._imports.find(_checked_id(connection_id))
        return held if held is not None and held.method == self._method.method else None

    def _attachment_of(self, held: HeldConnection) -> A:
        return cast(A, None if self._attached is None else decode(self._attached, held.attachment))

    def _must_have_attachments(self) -> None:
        if self._attached is None:
            raise TypeError(_NO_ATTACHMENT_TYPE)


def _checked_id(given: object) -> str:
    if not isinstance(given, str):
        raise TypeError(f"the id of a connection is a str, not a {type(given).__qualname__}")
    return given


def _encoded(function: str, kind: type | None, message: Any) -> bytes:
    wanted = kind or type(None)
    if type(message) is not wanted:
        raise TypeError(f"{function} takes a {wanted.__qualname__}, not a {type(message).__qualname__}")
    return b"" if message is None else encode(cast(Message, message))
