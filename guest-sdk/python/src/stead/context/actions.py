"""The contexts of actions, which wait for calls, HTTP requests and time."""

from __future__ import annotations

from collections.abc import Coroutine
from typing import Any, TypeVar, cast

from stead import _host, _tasks
from stead._contract import Effect, Target
from stead.call import HAND_OVER, HOST, TICKET, Call, Claims, Duration, StreamedCall, first_request, whole_ms
from stead.context.base import AnyContext, or_rejected
from stead.http import Body, HttpRequest, HttpResponse, HttpStream, is_streamed
from stead.lifetime import without_lifetime
from stead.rejection import Code, Rejected

R = TypeVar("R")


@without_lifetime("an action has no entity, so call one that does this")
class AnyActionContext(AnyContext):
    """What `ActionContext` and `AsyncActionContext` have in common."""

    _watch: _tasks.Pending | None = None
    #: An older host takes the announcement of an effect for a call.
    _host_takes_announcements = True

    def effect(self, call: Call[Any], *, synchronous: bool = False) -> None:
        """Calls another function before the answer, or its next message, leaves. The result is ignored, and a failure
        is retried. The answer waits for the first try if the effect is synchronous."""
        super().effect(call, synchronous=synchronous)
        self._announce(self._effects[-1])

    def _announce(self, effect: Effect) -> None:
        """Gives the host a copy, because no code runs after a call has exceeded a limit."""
        tasks = _host.current.tasks
        if tasks is None or not self._host_takes_announcements:
            return
        kind = "EffectSync" if effect.synchronous else "Effect"
        call = effect.call
        try:
            task = tasks.start_call(Target(HOST, f"{kind}/{call.service}/{call.method}", call.payload, call.metadata))
        except Rejected:
            # The effect is too large, which the host reports when it gets the effect itself.
            return
        if task != 0:
            AnyActionContext._host_takes_announcements = False
            tasks.cancel(task)

    def _signal(self) -> _tasks.Pending:
        if self._watch is None:
            self._watch = _tasks.Pending(_tasks.host().start_sleep(_tasks.UNTIL_GONE_MS))
        return self._watch

    @property
    def is_gone(self) -> bool:
        """Whether the caller has gone away, or its deadline has passed. A unary action runs on without its caller, and may
        stop early by this."""
        return self._signal().poll()

    @property
    def now_ms(self) -> int:
        """The time in milliseconds since 1970-01-01T00:00:00Z."""
        return _host.current.now_ms()

    def secret(self, name: str) -> str:
        """The present value of a secret, which an operator has stored with `stead secret set NAME` and granted with
        `stead deploy --secret NAME`. Ask for it in each call, because it may change."""
        return or_rejected(_host.current.secret, name)

    def nothing(self) -> Any:
        """Answers with the empty message, or in a stream with none, though the effects are called that were added: `return
        ctx.nothing()`."""
        return None

    def fetch_stream(
        self,
        url: str,
        *,
        method: str | None = None,
        headers: dict[str, str] | None = None,
        body: Body = None,
        timeout: Duration | None = None,
    ) -> HttpStream:
        """As `fetch`, for a body that is read as it arrives, and may have any size:

        with ctx.fetch_stream(url, body=question) as response:      # or `async with` and `async for`
            for line in response.lines(): ..
        """
        return HttpStream(_request(url, method, headers, body, timeout), body)


class ActionContext(AnyActionContext):
    """A call of an action. While an event loop runs, as under `asyncio.run`, it does what `aio` does."""

    def _must_await(self) -> bool:
        return _tasks.must_await()

    @property
    def aio(self) -> AsyncActionContext:
        """The same call, with the types for coroutines: `asyncio.run(prices(ctx.aio))`."""
        aio = AsyncActionContext.__new__(AsyncActionContext)
        # Effects and random numbers belong to both.
        aio.__dict__ = self.__dict__
        return aio

    def call(self, call: Call[R]) -> R:
        """Calls another function of the live revision and waits for its reply, within the deadline of this action's
        own caller. Raises `Rejected` if the other function refuses, or cannot be reached."""
        if self._must_await():
            return cast(R, self.aio.call(call))
        _tasks.note_blocking()
        return _reply(call, _host.current.call(call._target()))

    def call_as(self, claims: Claims, call: Call[R]) -> R:
        """Calls on behalf of a user whom this action has signed in: `ctx.call_as({"sub": name}, call)`. The other function
        sees these claims as its caller's, and its `(stead.allow)` applies. `{}` is a visitor who has not signed in."""
        if self._must_await():
            return cast(R, self.aio.call_as(claims, call))
        _tasks.note_blocking()
        return _reply(call, _host.current.call(call._target_as(claims)))

    def hand_over(self, claims: Claims, call: StreamedCall[Any]) -> dict[str, str]:
        """Hands the client of an HTTP handler to a connection or a live method, as a user whom the handler has signed in.
        Returns the headers of the response: `Response(headers=ctx.hand_over({"sub": name}, RoomsClient.join(request)))`.
        Raises `Rejected` if the method's `(stead.allow)` refuses the user."""
        if self._must_await():
            return cast(dict[str, str], self.aio.hand_over(claims, call))
        target = first_request("hand_over", call)._target_as(claims, HAND_OVER)
        return {TICKET: _host.current.call(target).decode()}

    def fetch(
        self,
        url: str,
        *,
        method: str | None = None,
        headers: dict[str, str] | None = None,
        body: Body = None,
        timeout: Duration | None = None,
    ) -> HttpResponse:
        """Sends an HTTP request and waits for the answer: `ctx.fetch("https://api.example.com/prices").text()`. The
        method is GET, or POST if there is a body. Redirects are not followed. Raises `Rejected` if there is no answer.
        A body that is a binary file or an iterable of bytes is streamed, and may have any size.

        The host adds the headers `host` and `content-length`, and waits at most 30 s to connect, for the first byte, and
        between bytes; `timeout` limits the whole exchange. The origin must be granted when the module is deployed: `stead
        deploy --allow https://api.example.com`.
        """
        if self._must_await():
            return cast(HttpResponse, self.aio.fetch(url, method=method, headers=headers, body=body, timeout=timeout))
        request = _request(url, method, headers, body, timeout)
        if is_streamed(body):
            return HttpStream(request, body)._whole()
        _tasks.note_blocking()
        return _host.current.fetch(request)

    def sleep(self, duration: Duration) -> None:
        """Waits. Raises `Gone` if the caller's deadline passes, or if the caller of a stream goes away."""
        if self._must_await():
            return cast(None, self.aio.sleep(duration))
        _tasks.note_blocking()
        _host.current.sleep(whole_ms(duration))


class AsyncActionContext(AnyActionContext):
    """A call of an action whose method is `async def`. These methods are those of `ActionContext` as coroutines, so
    they overlap under `asyncio.gather`, and in tasks."""

    def call(self, call: Call[R]) -> Coroutine[Any, Any, R]:
        """Calls another function. If it is cancelled, the other function may have run all the same."""
        return _tasks.Awaited("ctx.call", _called(call, call._target()))

    def call_as(self, claims: Claims, call: Call[R]) -> Coroutine[Any, Any, R]:
        """Calls another function on behalf of a user."""
        return _tasks.Awaited("ctx.call_as", _called(call, call._target_as(claims)))

    def hand_over(self, claims: Claims, call: StreamedCall[Any]) -> Coroutine[Any, Any, dict[str, str]]:
        """Hands the client to a connection or a live method: `Response(headers=await ctx.hand_over(claims, call))`."""
        target = first_request("hand_over", call)._target_as(claims, HAND_OVER)
        return _tasks.Awaited("ctx.hand_over", _handed_over(target))

    def gone(self) -> Coroutine[Any, Any, None]:
        """Waits until `is_gone`."""
        return _tasks.Awaited("ctx.gone", self._signal().done())

    def fetch(
        self,
        url: str,
        *,
        method: str | None = None,
        headers: dict[str, str] | None = None,
        body: Body = None,
        timeout: Duration | None = None,
    ) -> Coroutine[Any, Any, HttpResponse]:
        """Sends an HTTP request."""
        request = _request(url, method, headers, body, timeout)
        if is_streamed(body):
            return _tasks.Awaited("ctx.fetch", HttpStream(request, body)._awhole())
        return _tasks.Awaited("ctx.fetch", _tasks.outcome(lambda host: host.start_fetch(request)))

    def sleep(self, duration: Duration) -> Coroutine[Any, Any, None]:
        """Unlike `asyncio.sleep`, it raises `Gone` when the caller's deadline passes."""
        milliseconds = whole_ms(duration)
        return _tasks.Awaited("ctx.sleep", _tasks.outcome(lambda host: host.start_sleep(milliseconds)))


async def _called(call: Call[R], target: Target) -> R:
    return _reply(call, await _tasks.outcome(lambda host: host.start_call(target)))


async def _handed_over(target: Target) -> dict[str, str]:
    ticket: bytes = await _tasks.outcome(lambda host: host.start_call(target))
    return {TICKET: ticket.decode()}


def _reply(call: Call[R], reply: bytes) -> R:
    try:
        return call._answer(reply)
    except ValueError as fault:
        text = f"the reply of {call.service}/{call.method} is {fault}"
        raise Rejected(Code.INTERNAL, text) from None


def _request(
    url: str, method: str | None, headers: dict[str, str] | None, body: Body, timeout: Duration | None
) -> HttpRequest:
    sent = b""
    if isinstance(body, str):
        sent = body.encode()
    elif not is_streamed(body):
        sent = cast(bytes, body or b"")
    method = method or ("GET" if body is None else "POST")
    return HttpRequest(method, url, dict(headers or {}), sent, None if timeout is None else whole_ms(timeout))
