"""Tests against the real component, on a host of their own."""

from __future__ import annotations

import os
import sys
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Generator, Iterable, Iterator, Mapping
from datetime import datetime, timedelta
from types import TracebackType
from typing import TYPE_CHECKING, Any, Self, TypeVar, Unpack, overload

from stead.call import IDEMPOTENCY_KEY, TIMEOUT_MS, Call, Claims, Duration
from stead.context import EPOCH
from stead.http import HttpResponse
from stead.message import Message, decode, encode
from stead.service import Rpc
from stead.testing import web

if TYPE_CHECKING:
    from stead.testing.host_process import HostProcess

R = TypeVar("R")
#: The request of a method, or all messages of a streamed one.
Sent = Message | Iterable[Message] | None

MILLISECOND = timedelta(milliseconds=1)
#: Hosts with the same one share a build.
RUN = os.environ.get("PYTEST_XDIST_TESTRUNUID") or str(time.time_ns())


def start_host(
    *,
    allow: Iterable[str] = (),
    secrets: Mapping[str, str] | None = None,
    settings: Mapping[str, str] | None = None,
    stage: str | None = None,
    now: datetime | None = None,
    dir: str | os.PathLike[str] | None = None,
    module: str | os.PathLike[str] | None = None,
) -> StartedHost:
    """Builds the project, unless another test has, and deploys it to a new host with an empty store: `with start_host() as
    host`. The host ends with that block, and in any case with this process.

    `allow`, `secrets` and `settings` add to stead.project.toml, of which the stage `test` counts unless `stage` names
    another. The clock begins at `now`, or at the real time. `dir` is the folder of the project, by default the one around
    the working directory. `module` is a built component to deploy instead.
    """
    if sys.platform == "wasi":
        from unittest import SkipTest

        raise SkipTest("a test host cannot be started from within WebAssembly; run this test with pytest")
    from stead.testing.host_process import HostProcess

    if now is not None and now.tzinfo is None:
        raise ValueError("now needs a time zone, as in datetime(2030, 1, 1, tzinfo=UTC)")
    options = {
        "allow": [allow] if isinstance(allow, str) else list(allow),
        "secrets": dict(secrets or {}),
        "settings": dict(settings or {}),
        "stage": stage,
        "now": now and (now - EPOCH) // MILLISECOND,
        "dir": dir and os.fspath(dir),
        "module": module and os.fspath(module),
        "run": RUN,
    }
    process = HostProcess()
    try:
        url, admin_url, now_ms = process.ask(start=options).split()
    except BaseException:
        process.end()
        raise
    return StartedHost(process, url, admin_url, int(now_ms))


class StartedHost:
    """A host of `start_host`. Under pytest, a test that fails shows its log."""

    def __init__(self, process: HostProcess, url: str, admin_url: str, now_ms: int) -> None:
        self._process = process
        self._now_ms = now_ms
        #: The services port, for HTTP routes such as a webhook's.
        self.url = url
        #: The admin port, with the console.
        self.admin_url = admin_url

    @property
    def now(self) -> datetime:
        """The time of the host. It stands still until `advance`."""
        return EPOCH + self._now_ms * MILLISECOND

    def call(self, call: Call[R], *, claims: Claims | None = None) -> R:
        """Calls a method: `host.call(CartClient.add_item(..), claims={"sub": "ada"})`. Without claims, the caller has no
        token. Raises `Rejected` if the call is rejected."""
        __tracebackhide__ = True
        target = call._target()
        replies = list(self._replies(call.service, call.method, [target.payload], dict(call.metadata), claims))
        return call._answer(replies[0])

    def fetch(self, path: str, **sending: Unpack[web.Sending]) -> HttpResponse:
        """Sends an HTTP request: `host.fetch("/login", form={..})`. It follows no redirect and keeps no cookie."""
        try:
            return web.fetch(self.url, path, sending)
        finally:
            self._show_log()

    @overload
    def stream(
        self,
        method: Callable[[Any, Any, Any], Iterator[R] | AsyncIterator[R]],
        request: Sent = None,
        *,
        claims: Claims | None = None,
        metadata: Mapping[str, str] | None = None,
    ) -> Generator[R]: ...

    @overload
    def stream(
        self,
        method: Callable[[Any, Any, Any], R | Awaitable[R]],
        request: Sent = None,
        *,
        claims: Claims | None = None,
        metadata: Mapping[str, str] | None = None,
    ) -> Generator[R]: ...

    def stream(
        self,
        method: Callable[[Any, Any, Any], Any],
        request: Sent = None,
        *,
        claims: Claims | None = None,
        metadata: Mapping[str, str] | None = None,
    ) -> Generator[Any]:
        """The replies of a method of a generated service, as they arrive: `host.stream(api.Chat.ask, api.Question(..))`. A
        streamed request is a list of messages."""
        rpc: Rpc | None = getattr(method, "__rpc__", None)
        if rpc is None:
            raise TypeError(f"{method.__qualname__} is no method of a generated service, such as api.Chat.ask")
        requests = [request] if request is None or isinstance(request, Message) else request
        payloads = [b"" if message is None else encode(message) for message in requests]
        replies = self._replies(rpc.service, rpc.name, payloads, dict(metadata or {}), claims)
        return (None if rpc.reply is None else decode(rpc.reply, reply) for reply in replies)

    def advance(self, duration: Duration) -> None:
        """Moves the clock, by seconds or a `timedelta`. Timers and sleeps of workflows fire in order, each at its own time.
        Returns when they are done, with their effects, consumers and views."""
        by = duration if isinstance(duration, timedelta) else timedelta(seconds=duration)
        try:
            self._now_ms = int(self._process.ask(advance=round(by / MILLISECOND)))
        finally:
            self._show_log()

    def settle(self) -> None:
        """Returns when effects, steps of workflows, consumers and views have nothing more to do at the present time."""
        self.advance(0)

    def token(self, claims: Claims) -> str:
        """A token that the host accepts, for `authorization: Bearer ..`."""
        return self._process.ask(token=dict(claims))

    def log(self) -> str:
        """The calls so far, what functions printed, and crashes."""
        last = self._process.last_log
        return self._process.ask(log="all") if last is None else last

    def close(self) -> None:
        """Ends the host, and deletes its store."""
        try:
            self._show_log()
        finally:
            self._process.end()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: object, error: BaseException | None, trace: TracebackType | None) -> None:
        self.close()
        if error is not None and not _is_pytest():
            error.add_note(f"The log of the test host:\n{self.log()}")

    def _replies(
        self, service: str, method: str, payloads: list[bytes], headers: dict[str, str], claims: Claims | None
    ) -> Generator[bytes]:
        from stead.testing.grpc_web import send

        # A query waits for the commands before it.
        headers.setdefault("stead-write-token", "all")
        if claims is not None:
            headers["authorization"] = f"Bearer {self.token(claims)}"
        if IDEMPOTENCY_KEY in headers:
            headers["idempotency-key"] = headers.pop(IDEMPOTENCY_KEY)
        if TIMEOUT_MS in headers:
            headers["grpc-timeout"] = f"{headers.pop(TIMEOUT_MS)}m"
        replies = send(self.url, f"/{service}/{method}", headers, payloads)

        def logged() -> Generator[bytes]:
            try:
                yield from replies
            finally:
                self._show_log()

        return logged()

    def _show_log(self) -> None:
        """pytest keeps what each test prints, and shows it if the test fails."""
        if _is_pytest() and self._process.last_log is None:
            sys.stderr.write(self._process.ask(log="new"))


def _is_pytest() -> bool:
    return "PYTEST_CURRENT_TEST" in os.environ
