"""The test's stand-in for the interface `connections`."""

from __future__ import annotations

import sys
from dataclasses import dataclass, replace
from typing import Literal

from stead._contract import Answer, Entry, Forwarded, HeldConnection, Reply
from stead.rejection import Code, Rejected

CHANGES_MAX = 10_000
SENT_BYTES_MAX = 4 << 20
ATTACHMENT_BYTES_MAX = 2 << 10


@dataclass
class FakeClient:
    """A connection with its other end."""

    method: str
    claims: list[Entry]
    attachment: bytes = b""
    received: tuple[bytes, ...] = ()
    #: While it is closing, the entity has yet to get the closing turn.
    phase: Literal["open", "closing", "ended"] = "open"
    error: Rejected | None = None

    def lose_entity(self) -> None:
        """No closing turn follows."""
        if self.phase == "open":
            self.error = Rejected(Code.NOT_FOUND, "the entity was deleted")
        self.phase = "ended"


class FakeConnections:
    """One command changes a copy of the clients, which counts if the command is accepted."""

    def __init__(self, clients: dict[str, FakeClient], own_id: str | None) -> None:
        self.clients = {key: replace(client) for key, client in clients.items()}
        self._own_id = own_id
        self._was_open = own_id is not None and self._is_open(own_id)
        self._changes = 0
        self._sent_bytes = 0
        self._attached_bytes = 0

    def list_open(self) -> list[HeldConnection]:
        return [self._held(key) for key in self.clients if self._is_open(key)]

    def find(self, connection_id: str) -> HeldConnection | None:
        self._warn_if_unknown(connection_id)
        return self._held(connection_id) if self._is_open(connection_id) or connection_id == self._own_id else None

    def send(self, connection_id: str, payload: bytes) -> None:
        self._deliver([connection_id], payload)

    def broadcast(self, method: str, payload: bytes, except_: list[str]) -> None:
        for key in except_:
            self._warn_if_unknown(key)
        meant = [key for key, client in self.clients.items() if client.method == method and key not in except_]
        self._deliver(meant, payload)

    def attach(self, connection_id: str, attachment: bytes) -> None:
        self._changes += 1
        self._attached_bytes = max(self._attached_bytes, len(attachment))
        if self._is_open(connection_id):
            self.clients[connection_id].attachment = attachment

    def close(self, connection_id: str, code: int, reason: str) -> None:
        self._changes += 1
        if self._is_open(connection_id):
            self.clients[connection_id].phase = "closing"
            self.clients[connection_id].error = Rejected(Code(code), reason) if code else None

    def finish(self, answer: Answer) -> None:
        """Sends the reply of a connection's turn. Raises `Rejected` if the command has exceeded a limit."""
        for found, what, most in (
            (self._changes, "changes of connections", CHANGES_MAX),
            (self._sent_bytes, "bytes of messages", SENT_BYTES_MAX),
            (self._attached_bytes, "bytes in an attachment", ATTACHMENT_BYTES_MAX),
        ):
            if found > most:
                raise Rejected(Code.RESOURCE_EXHAUSTED, f"the command has {found} {what}; the limit is {most}")
        if self._own_id is None:
            return
        if isinstance(answer, Forwarded):
            raise TypeError("the handler of a connection cannot forward; add an effect")
        # The reply arrives even if its turn has closed the connection.
        if isinstance(answer, Reply) and self._was_open:
            self.clients[self._own_id].received += (answer.value,)

    def _deliver(self, ids: list[str], payload: bytes) -> None:
        self._changes += 1
        self._sent_bytes += len(payload)
        for key in filter(self._is_open, ids):
            self.clients[key].received += (payload,)

    def _warn_if_unknown(self, key: str) -> None:
        if key not in self.clients:
            sys.stderr.write(f"warning: {key!r} is not the id of a connection, so it matches none\n")

    def _is_open(self, key: str) -> bool:
        return key in self.clients and self.clients[key].phase == "open"

    def _held(self, key: str) -> HeldConnection:
        return HeldConnection(key, self.clients[key].method, self.clients[key].attachment)
