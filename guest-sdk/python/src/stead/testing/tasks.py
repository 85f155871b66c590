"""A stand-in for the tasks of the host. Its clock jumps to whatever comes next, so waits overlap and take no time."""

from __future__ import annotations

import asyncio
import itertools
import math
import os
import ssl
import sys
import threading
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from importlib import import_module
from typing import Any

from stead import _environment, _tasks, _threads
from stead._aio import threads
from stead._aio.loop import Loop, no_running_loop
from stead._aio.tls import wrap_bio
from stead._contract import Answer, Effect, Target
from stead.call import HOST, TIMEOUT_MS
from stead.http import HttpRequest, HttpResponse
from stead.rejection import Code, Gone, Rejected
from stead.testing.host import FakeHost

#: As in a host, no two calls have the same.
NUMBERS = itertools.count(1)


@dataclass(slots=True)
class Task:
    #: When it began, and once it has run, when it finishes.
    at_ms: int
    run: Callable[[], object] | None
    #: When it fails at the latest.
    limit_ms: float
    result: object = None


class StandInLoop(Loop):
    """For stand-ins that are async. They run one at a time, and only sleep."""

    def __init__(self, host: FakeHost) -> None:
        super().__init__()
        self._host = host

    def _wait(self, timeout: float | None) -> None:
        if timeout is None:
            raise RuntimeError("a stand-in can only await asyncio.sleep; a long sleep stands for no answer")
        self._host.sleep(math.ceil(timeout * 1000 - 0.005))


class FakeTasks:
    def __init__(self, host: FakeHost) -> None:
        self._host = host
        self._tasks: dict[int, Task] = {}
        #: The pieces of each open body, and when its time is over.
        self._bodies: dict[int, tuple[Iterator[bytes], float]] = {}
        #: The requests whose bodies have not ended, with their pieces. A stand-in gets a body whole.
        self._uploads: dict[int, tuple[HttpRequest, list[bytes]]] = {}
        #: The task that waits until the caller has gone.
        self._watch: int | None = None
        self._loop: StandInLoop | None = None

    def _start(self, run: Callable[[], object], limit_ms: float = math.inf) -> int:
        number = next(NUMBERS)
        self._tasks[number] = Task(self._host.slept_ms, run, limit_ms)
        return number

    def _limit_ms(self, timeout_ms: int | str | None) -> float:
        return math.inf if timeout_ms is None else self._host.slept_ms + int(timeout_ms)

    def start_call(self, target: Target) -> int:
        # A scenario has no limits, so it needs no announcement of an effect.
        if target.service == HOST and target.method.startswith("Effect"):
            return 0
        timeout_ms = next((entry.value for entry in target.metadata if entry.name == TIMEOUT_MS), None)
        return self._start(lambda: self._host.call(target), self._limit_ms(timeout_ms))

    def start_sleep(self, milliseconds: int) -> int:
        if milliseconds == _tasks.UNTIL_GONE_MS:
            self._watch = next(NUMBERS)
            return self._watch
        return self._start(lambda: self._host.sleep(milliseconds))

    def start_receive(self) -> int:
        return self._start(self._host.receive)

    def start_send(self, answer: Answer, effects: list[Effect]) -> int:
        return self._start(lambda: self._host.send(answer, effects))

    def start_fetch(self, request: HttpRequest) -> int:
        return self._start(lambda: self._host.fetch(request), self._limit_ms(request.timeout_ms))

    def start_open(self, request: HttpRequest) -> int:
        number = next(NUMBERS)
        self._open(number, request)
        return number

    def _open(self, number: int, request: HttpRequest) -> None:
        def head() -> HttpResponse:
            response, pieces = self._host.open(request)
            self._bodies[number] = pieces, limit_ms
            return response

        limit_ms = self._limit_ms(request.timeout_ms)
        self._tasks[number] = Task(self._host.slept_ms, head, limit_ms)

    def start_upload(self, request: HttpRequest) -> int:
        number = next(NUMBERS)
        self._uploads[number] = request, [request.body]
        return number

    def start_write(self, upload: int, piece: bytes | None) -> int:
        if upload not in self._uploads:
            raise Rejected(Code.FAILED_PRECONDITION, "the request takes no more")
        request, pieces = self._uploads[upload]
        if piece is None:
            del self._uploads[upload]
            self._open(upload, replace(request, body=b"".join(pieces)))
        else:
            pieces.append(piece)
        return self._start(lambda: None)

    def start_read(self, body: int) -> int:
        if body not in self._bodies:
            raise Rejected(Code.FAILED_PRECONDITION, "the response is closed")
        pieces, limit_ms = self._bodies[body]
        return self._start(lambda: next(pieces, None), limit_ms)

    def close(self, body: int) -> None:
        self._bodies.pop(body, None)
        self._uploads.pop(body, None)

    def cancel(self, task: int) -> None:
        self._tasks.pop(task, None)

    def wait(self, timeout_ms: int | None) -> tuple[int, object] | None:
        for task in list(self._tasks.values()):
            self._run(task)
        if self._watch is not None and (gone_ms := self._host.gone_ms) is not None:
            self._tasks[self._watch], self._watch = Task(gone_ms, None, math.inf, Gone(Code.CANCELLED)), None
        until_ms = self._limit_ms(timeout_ms)
        number = min(self._tasks, key=lambda number: self._tasks[number].at_ms, default=None)
        if number is None or self._tasks[number].at_ms > until_ms:
            self._host.sleep(timeout_ms or 0)
            return None
        task = self._tasks.pop(number)
        self._host.sleep(max(task.at_ms - self._host.slept_ms, 0))
        return number, task.result

    def _run(self, task: Task) -> None:
        """Runs a stand-in at the time of its start, notes how long it has slept, and sets the clock back."""
        run, task.run = task.run, None
        if run is None:
            return
        host, now_ms = self._host, self._host.slept_ms
        host.sleep(task.at_ms - now_ms)
        running, _tasks.running = _tasks.running, None
        try:
            task.result = run()
        except Rejected as rejected:
            task.result = rejected
        finally:
            _tasks.running, task.at_ms = running, host.slept_ms
            host.sleep(now_ms - host.slept_ms)
        if task.at_ms > task.limit_ms:
            late = Rejected(Code.DEADLINE_EXCEEDED, "the stand-in did not answer within the timeout")
            task.at_ms, task.result = int(task.limit_ms), late

    def run(self, answer: Awaitable[Any]) -> Any:
        """Awaits what a stand-in has returned."""
        self._loop = self._loop or StandInLoop(self._host)
        with no_running_loop():
            return self._loop.run_until_complete(answer)

    @contextmanager
    def standing_in(self) -> Iterator[None]:
        """Also adjusts asyncio, anyio, ssl, threads and the environment, as a component does."""
        replaced: list[tuple[Any, str, Any]] = [
            (self._host, "tasks", self),
            (asyncio, "new_event_loop", Loop),
            (asyncio.events, "new_event_loop", Loop),
            (ssl.SSLContext, "wrap_bio", wrap_bio),
            (os.environ, "_data", _environment.Variables(vars(os.environ)["_data"])),
            _threads.for_pools(import_module("concurrent.futures.thread")),
            _threads.for_conditions(threading),
        ]
        if "anyio" in sys.modules:
            replaced += threads.replacements(import_module(threads.BACKEND))
        originals = [(owner, name, getattr(owner, name)) for owner, name, _ in replaced]
        try:
            for owner, name, value in replaced:
                setattr(owner, name, value)
            # The test itself may be async.
            with no_running_loop():
                yield
        finally:
            for owner, name, value in originals:
                setattr(owner, name, value)
