"""Actions under test."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import AsyncIterable, Awaitable, Callable, Iterable
from datetime import timedelta
from http import HTTPStatus
from typing import Any, Generic, Self, TypeVar

from stead import _ambient, _tasks
from stead._ambient import Ambient
from stead.action import Action, ActionInstance
from stead.call import TICKET, Call, Claims, Duration, StreamedCall, whole_ms
from stead.http import HttpRequest, HttpResponse
from stead.message import encode
from stead.testing.entities import Scenario
from stead.testing.host import FakeHost
from stead.testing.tasks import FakeTasks
from stead.testing.then import Then, method_of

A = TypeVar("A", bound=Action)
C = TypeVar("C")
R = TypeVar("R")

Parts = Iterable[HttpResponse | bytes | str] | AsyncIterable[HttpResponse | bytes | str]


class _ActionClock(Ambient):
    def __init__(self, now_ms: int, host: FakeHost) -> None:
        super().__init__(now_ms, None)
        self._host = host

    def sleep(self, seconds: float) -> None:
        _tasks.note_blocking()
        self._host.sleep(whole_ms(seconds))


class ActionScenario(Scenario, Generic[A]):
    """An action, with stand-ins for the functions that it calls."""

    def __init__(self, function: type[A]) -> None:
        super().__init__()
        self._function = function
        self._action = ActionInstance(function)
        self._host = FakeHost()

    def answering(self, client: Callable[[C], Call[R]], answer: Callable[[C], R | Awaitable[R]]) -> Self:
        """Answers the next calls of a method: `answering(StockClient.reserve, lambda request: ..)`. Calls of all other
        methods fail with UNIMPLEMENTED. A slow stand-in calls `time.sleep` or awaits `asyncio.sleep`, which moves only
        the clock of the scenario."""
        self._host.fakes.add(client, answer)
        return self

    def fetching(self, answer: Callable[[HttpRequest], HttpResponse | Awaitable[HttpResponse] | Parts]) -> Self:
        """Answers the HTTP requests of the next calls: `fetching(lambda request: HttpResponse(404))`. For a streamed
        response it yields the pieces of the body, and before them an `HttpResponse` if status or headers matter."""
        self._host.web = answer
        return self

    def with_secret(self, name: str, value: str) -> Self:
        """A secret that the next calls can read."""
        self._host.secrets[name] = value
        return self

    def gone_after(self, messages: int) -> Self:
        """The caller goes away after this many messages of the answer, and the next send raises `Gone`. A host may
        instead end the action where it waits, so that no `finally` runs and no effect is made."""
        self._host.patience = messages
        return self

    def leaving_after(self, duration: Duration) -> Self:
        """The caller goes away so long after the beginning of each next call, which `ctx.is_gone` then says."""
        self._host.leaves_ms = whole_ms(duration)
        return self

    @property
    def claims(self) -> dict[str, Any] | None:
        """The claims of the action's last call, which its stand-in can read too; None unless that was a `call_as`."""
        return self._host.claims

    def handed_over(self, response: HttpResponse, claims: Claims, call: StreamedCall[Any]) -> bool:
        """Whether a handler's response has the status 200 and the headers of `ctx.hand_over(claims, call)`."""
        if response.status != HTTPStatus.OK:
            return False
        return self._host.handed_over.get(response.headers.get(TICKET) or "") == (claims, call._call._target())

    @property
    def elapsed(self) -> timedelta:
        """How long the last call took by the clock of the scenario. Waits that overlap count once."""
        return timedelta(milliseconds=self._host.slept_ms)

    def when(self, handler: Callable[..., Any], request: Any) -> Then[Self, Any]:
        """Runs a method. A streamed request is a list of messages."""
        method = method_of(self._function, handler)
        host = self._host
        host.headers, host.trailers, host.sent, host.effects = [], [], [], []
        if method.rpc.streamed_in:
            if not isinstance(request, Iterable):
                raise TypeError(f"{method.rpc.name} has a streamed request: pass a list of messages")
            host.requests = deque(encode(each) for each in request)
            request = None
        host.began_ms, host.slept_ms = self._now_ms, 0
        clock = _ActionClock(self._now_ms if self._has_time else int(time.time() * 1000), host)
        with host.standing_in(), clock, FakeTasks(host).standing_in():
            command = self._command(method.rpc.name, request)
            _ambient.metadata = command.metadata
            try:
                result, effects = self._action.handle(command)
            finally:
                _ambient.metadata = ()
        return Then(self, method, self._now_ms, result, host, effects=host.effects + effects)
