"""Actions under test."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable, Iterable
from typing import Any, Generic, Self, TypeVar

from stead._ambient import Ambient
from stead.action import Action, ActionInstance
from stead.call import Call, whole_ms
from stead.http import HttpRequest, HttpResponse
from stead.message import encode
from stead.testing.entities import Scenario
from stead.testing.host import FakeHost
from stead.testing.then import Then, method_of

A = TypeVar("A", bound=Action)
C = TypeVar("C")
R = TypeVar("R")


class _ActionClock(Ambient):
    def __init__(self, now_ms: int, host: FakeHost) -> None:
        super().__init__(now_ms, None)
        self._host = host

    def sleep(self, seconds: float) -> None:
        self._host.sleep(whole_ms(seconds))


class ActionScenario(Scenario, Generic[A]):
    """An action, with stand-ins for the functions that it calls."""

    def __init__(self, function: type[A]) -> None:
        super().__init__()
        self._function = function
        self._action = ActionInstance(function)
        self._host = FakeHost()

    def answering(self, client: Callable[[C], Call[R]], answer: Callable[[C], R]) -> Self:
        """Answers the next calls of a method: `answering(StockClient.reserve, lambda request: ..)`. Calls of all other
        methods fail with UNIMPLEMENTED."""
        self._host.fakes.add(client, answer)
        return self

    def fetching(self, answer: Callable[[HttpRequest], HttpResponse]) -> Self:
        """Answers the HTTP requests of the next calls: `fetching(lambda request: HttpResponse(404))`."""
        self._host.web = answer
        return self

    def with_secret(self, name: str, value: str) -> Self:
        """A secret that the next calls can read."""
        self._host.secrets[name] = value
        return self

    def gone_after(self, messages: int) -> Self:
        """The caller goes away after this many messages of the answer."""
        self._host.patience = messages
        return self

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
        with host.standing_in(), _ActionClock(self._now_ms if self._has_time else int(time.time() * 1000), host):
            result, effects = self._action.handle(self._command(method.rpc.name, request))
        return Then(self, method, self._now_ms, result, host, effects=host.effects + effects)
