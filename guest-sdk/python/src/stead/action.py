"""Actions, and the streams that they read and write."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator
from importlib import import_module
from typing import Any, TypeVar, cast

from stead import _host, _tasks
from stead._contract import NO_ANSWER, Answer, Command, Effect
from stead.context import ActionContext
from stead.function import Function, Method, declare, find, is_async
from stead.rejection import Gone, Rejected

M = TypeVar("M", covariant=True)


class Action(Function):
    """A stateless function:

        class Checker(Action, api.FraudCheck): ..

    A streamed request is an iterator, and a method that streams its answer yields it. A method that is `async def` gets an
    `AsyncActionContext`, and runs on an event loop of asyncio. Each interpreter runs one call at a time, and many run at
    once; what an object of the class keeps may be lost after any call. The effects of an action are called before its
    answer leaves, even if it fails; only those that fail are stored, and retried.
    """

    _kind = "action"

    def __init_subclass__(
        cls, *, memory_max_mib: int | None = None, deadline_ms: int | None = None, **other: Any
    ) -> None:
        super().__init_subclass__(**other)
        declare(cls, "", {"memory-max-mib": memory_max_mib, "deadline-ms": deadline_ms})
        for method in getattr(cls, "_methods", {}).values():
            if is_async(method.handler) or is_async(getattr(method.handler, "__wrapped__", None)):
                # Now, so that each instance begins with the event loop in its memory.
                _handlers()


def _handlers() -> Any:
    """The name is computed, so that the build ships asyncio only with modules that use it."""
    return import_module(f"{__package__}._aio.handlers")


class Received(_tasks.Reader):
    __slots__ = ()

    def _start(self) -> int:
        return _tasks.host().start_receive()


class Requests(Iterator[M], AsyncIterator[M]):
    """The messages of a streamed request, in the order in which they were sent, for `for` or `async for`."""

    def __init__(self, method: Method) -> None:
        self._method = method
        self._received: Received | None = None

    def __next__(self) -> M:
        _tasks.note_blocking()
        payload = _host.current.receive() if self._received is None else self._received.read()
        if payload is None:
            raise StopIteration
        return cast(M, self._method.read(payload))

    async def __anext__(self) -> M:
        self._received = self._received or Received()
        payload = await self._received.aread()
        if payload is None:
            raise StopAsyncIteration
        return cast(M, self._method.read(payload))


class ActionInstance:
    """An action in memory."""

    __slots__ = ("function", "action")

    def __init__(self, function: type[Action]) -> None:
        self.function = function
        self.action = function()

    def handle(self, command: Command) -> tuple[Answer | Rejected, list[Effect]]:
        """The answer, or why there is none, and the effects that remain."""
        ctx = ActionContext(self.function._declared.service, "", command)
        answer: Answer | Rejected | None = None
        try:
            answer = self._answer(ctx, command)
        except Rejected as rejected:
            answer = rejected
        except ExceptionGroup as group:
            answer = first_rejection(group)
            if answer is None:
                raise
        finally:
            if _tasks.loops or _tasks.unfinished or _tasks.discarded:
                _tasks.end_call(not (answer is None or isinstance(answer, Rejected)))
        return answer, ctx._take_effects()

    def _answer(self, ctx: ActionContext, command: Command) -> Answer:
        method = find(self.function, command.method)
        request = Requests[Any](method) if method.rpc.streamed_in else method.read(command.payload)
        reply = method.handler(self.action, ctx.aio if is_async(method.handler) else ctx, request)
        # A decorator may hide that a method is async.
        if hasattr(reply, "__await__") or (hasattr(reply, "__aiter__") and not hasattr(reply, "__iter__")):
            return cast(Answer, _handlers().run(method, ctx, reply))
        if method.rpc.streamed_out:
            _send(method, ctx, reply)
            return NO_ANSWER
        return method.answer(reply)


def first_rejection(error: BaseException) -> Rejected | None:
    """A `TaskGroup` wraps the errors of its tasks. None if one of them is no rejection."""
    if not isinstance(error, ExceptionGroup):
        return error if isinstance(error, Rejected) else None
    found = [first_rejection(each) for each in error.exceptions]
    return None if None in found else found[0]


def _send(method: Method, ctx: ActionContext, replies: Any) -> None:
    if replies is None:
        return
    try:
        for reply in replies:
            _host.current.send(method.answer(reply), ctx._take_effects())
    except Gone:
        close = getattr(replies, "close", None)
        if close is not None:
            close()
        raise
