"""Stand-ins for the host, and for the functions that the code under test calls."""

from __future__ import annotations

import json
from collections import deque
from collections.abc import AsyncIterable, Callable, Iterable, Iterator
from contextlib import contextmanager
from itertools import chain
from typing import Any

from stead import _ambient, _host
from stead._contract import Answer, Effect, Target
from stead.call import CALL_AS, HAND_OVER, Call, UserCall
from stead.function import named_types
from stead.http import HttpRequest, HttpResponse
from stead.message import decode, encode
from stead.rejection import Code, Gone, Rejected
from stead.testing.connections import FakeConnections
from stead.testing.data import FakeData

Web = Callable[[HttpRequest], Any]


def awaited(answer: Any) -> Any:
    """What a stand-in has returned, which in the scenario of an action may be async."""
    tasks: Any = _host.current.tasks
    return tasks.run(answer) if tasks is not None and hasattr(answer, "__await__") else answer


class Fakes:
    """By service and method: what answers in its place."""

    def __init__(self) -> None:
        self._fakes: dict[tuple[str, str], Callable[[bytes], bytes]] = {}

    def add(self, client: Callable[[Any], Call[Any]], answer: Callable[[Any], Any]) -> None:
        call = client(None)

        def fake(payload: bytes) -> bytes:
            scope = getattr(client, "__globals__", {})
            (kind,) = named_types(client.__annotations__["request"], scope, f"the request of {call.method}").values()
            reply = awaited(answer(decode(kind, payload)))
            if type(reply) is not (call.reply or type(None)):
                raise TypeError(f"the stand-in for {call.service}/{call.method} returned {reply!r}")
            return b"" if reply is None else encode(reply)

        self._fakes[call.service, call.method] = fake

    def find(self, target: Target) -> Callable[[bytes], bytes] | None:
        return self._fakes.get((target.service, target.method))


def _parts(parts: Iterable[Any] | AsyncIterable[Any]) -> Iterator[Any]:
    if isinstance(parts, Iterable):
        return iter(parts)
    source = aiter(parts)
    return iter(lambda: awaited(anext(source, None)), None)


def _is_name(claim: object) -> bool:
    if isinstance(claim, list):
        return len(claim) == 1 and _is_name(claim[0])
    return bool(claim.strip()) if isinstance(claim, str) else type(claim) in (int, float)


class FakeHost:
    def __init__(self) -> None:
        self.fakes = Fakes()
        self.data = FakeData()
        self.connections = FakeConnections({}, None)
        #: The claims and the call of each hand-over, by its ticket.
        self.handed_over: dict[str, tuple[dict[str, Any] | None, Target]] = {}
        self.headers: list[tuple[str, str]] = []
        self.trailers: list[tuple[str, str]] = []
        self.together_calls: list[Target] = []
        self.requests: deque[bytes] = deque()
        self.sent: list[Answer] = []
        self.effects: list[Effect] = []
        #: How many more messages the caller receives before it goes away; None means it stays.
        self.patience: int | None = None
        #: So long after the beginning of a call, the caller goes away.
        self.leaves_ms: int | None = None
        #: Of the last call, if it was on behalf of a user.
        self.claims: dict[str, Any] | None = None
        self.web: Web | None = None
        self.tasks: _host.HostTasks | None = None
        self.secrets: dict[str, str] = {}
        #: When the action began, and how long it has slept since.
        self.began_ms = self.slept_ms = 0

    @property
    def gone_ms(self) -> int | None:
        return 0 if self.patience == 0 else self.leaves_ms

    def header(self, name: str, value: str) -> None:
        self.headers.append((name.lower(), value))

    def trailer(self, name: str, value: str) -> None:
        self.trailers.append((name.lower(), value))

    def together(self, target: Target) -> None:
        self.together_calls.append(target)

    def receive(self) -> bytes | None:
        return self.requests.popleft() if self.requests else None

    def send(self, answer: Answer, effects: list[Effect]) -> None:
        self.effects += effects
        if self.gone_ms is not None and self.gone_ms <= self.slept_ms:
            raise Gone(Code.CANCELLED)
        if self.patience is not None:
            self.patience -= 1
        self.sent.append(answer)

    def call(self, target: Target) -> bytes:
        self.claims = None
        outer = target.service, target.method
        if outer in (CALL_AS, HAND_OVER):
            call = decode(UserCall, target.payload)
            self.claims, target = json.loads(call.claims), Target(call.service, call.method, call.payload, [])
        if self.claims is not None and "sub" in self.claims and not _is_name(self.claims["sub"]):
            fault = "the claim sub is empty, or is not one text or number; leave it out for a visitor"
            raise Rejected(Code.INTERNAL, fault)
        if outer == HAND_OVER:
            ticket = f"ticket-{len(self.handed_over)}"
            self.handed_over[ticket] = self.claims, target
            return ticket.encode()
        fake = self.fakes.find(target)
        if fake is None:
            raise Rejected(Code.UNIMPLEMENTED, f"nothing answers {target.service}/{target.method}")
        return fake(target.payload)

    def sleep(self, milliseconds: int) -> None:
        """Takes no time, but moves the action's clock."""
        self.slept_ms += milliseconds
        if (ambient := _ambient.current) is not None and ambient.now_ms is not None:
            ambient.now_ms += milliseconds

    def now_ms(self) -> int:
        return self.began_ms + self.slept_ms

    def fetch(self, request: HttpRequest) -> HttpResponse:
        response, pieces = self.open(request)
        whole = HttpResponse(response.status, b"".join(pieces))
        whole.headers = response.headers
        return whole

    def open(self, request: HttpRequest) -> tuple[HttpResponse, Iterator[bytes]]:
        """A response, and the pieces of its body."""
        if self.web is None:
            raise Rejected(Code.UNAVAILABLE, f"nothing answers {request.url}; use `fetching`")
        answer = awaited(self.web(request))
        if not isinstance(answer, Iterable | AsyncIterable | HttpResponse) or isinstance(answer, bytes | str | dict):
            raise TypeError(
                f"the stand-in for {request.url} returned {answer!r}: return an HttpResponse, or yield pieces"
            )
        parts = _parts([answer] if isinstance(answer, HttpResponse) else answer)
        first = next(parts, b"")
        response = first if isinstance(first, HttpResponse) else HttpResponse(200, first)
        pieces = (piece.encode() if isinstance(piece, str) else piece for piece in chain([response.body], parts))
        return response, filter(None, pieces)

    def secret(self, name: str) -> str:
        if name not in self.secrets:
            raise ValueError(f"there is no secret {name}; give the scenario one with `with_secret`")
        return self.secrets[name]

    def secret_names(self) -> list[str]:
        return list(self.secrets)

    @contextmanager
    def standing_in(self) -> Iterator[None]:
        before, _host.current = _host.current, self
        try:
            yield
        finally:
            _host.current = before
