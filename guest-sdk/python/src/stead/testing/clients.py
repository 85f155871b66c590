"""The client of a connection under test."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Any

from stead._contract import Entry
from stead.call import CLAIM, Claims
from stead.function import Method
from stead.message import Message, decode, encode
from stead.rejection import Code, Rejected
from stead.testing.connections import FakeClient
from stead.testing.host import FakeHost
from stead.testing.keys import key_of, lasting_fields
from stead.testing.then import Then

if TYPE_CHECKING:
    from stead.testing.entities import TimedScenario

OTHER_ENTITY = "the message names another entity than its connection; leave the key out, or open another connection"


class ConnectedClient:
    """What `scenario.connect` returns. If the entity ends the connection, the closing turn runs by itself."""

    def __init__(self, scenario: TimedScenario, method: Method, opening: Message, claims: Claims | None) -> None:
        self._scenario = scenario
        self._method = method
        self._key = key_of(method.rpc, opening)
        self._lasting = lasting_fields(method.rpc, opening)
        #: The entity's `ctx.connection_id`.
        self.id = f"connection-{len(scenario._schedule.clients) + 1}"
        if claims is None:
            entries = [entry for entry in scenario._metadata if entry.name.startswith(CLAIM)]
        else:
            entries = [entry for name, value in claims.items() for entry in _entries(CLAIM + name, value)]
        scenario._schedule.clients[self.id] = FakeClient(method.rpc.name, entries)
        #: The outcome of the opening.
        self.opened = self._turn("opened", opening)

    def send(self, message: Message) -> Then[Any, Any]:
        """Runs the turn of a message. It may leave out the entity's key, and the fields that the method's rule and limit
        name."""
        return self._turn("message", decode(type(message), self._lasting + encode(message)))

    def close(self) -> Then[Any, Any]:
        """Leaves, and runs the closing turn."""
        return self._turn("closed", None)

    def take(self) -> list[Any]:
        """The messages that have come since the last take."""
        payloads = self._client.received
        self._client.received = ()
        kind = self._method.reply
        return [None if kind is None else decode(kind, payload) for payload in payloads]

    @property
    def is_open(self) -> bool:
        return self._client.phase == "open"

    @property
    def error(self) -> Rejected | None:
        """Why the connection has ended; None while it is open, and after a normal end."""
        return self._client.error

    @property
    def _client(self) -> FakeClient:
        return self._scenario._schedule.clients[self.id]

    def _turn(self, turn: str, request: Message | None) -> Then[Any, Any]:
        if not self.is_open:
            raise AssertionError(f"{self.id} has ended: {self.error or 'it was closed'}")
        if request is None or key_of(self._method.rpc, request) == self._key:
            outcome = self._scenario._connection_turn(self.id, turn, request)
        else:
            refusal = Rejected(Code.INVALID_ARGUMENT, OTHER_ENTITY)
            outcome = Then(self._scenario, self._method, self._scenario._now_ms, refusal, FakeHost(), effects=[])
        if outcome.rejection is not None and self.is_open:
            self._client.error = outcome.rejection
            self._client.phase = "ended" if turn == "opened" else "closing"
        self._scenario._run_closes()
        return outcome


def _entries(name: str, claim: object) -> Iterator[Entry]:
    """A claim as a host passes it on."""
    if isinstance(claim, Mapping):
        for inner, value in claim.items():
            yield from _entries(f"{name}.{inner}", value)
    elif isinstance(claim, list | tuple):
        for value in claim:
            yield from _entries(name, value)
    elif claim is not None:
        yield Entry(name, claim if isinstance(claim, str) else json.dumps(claim))
