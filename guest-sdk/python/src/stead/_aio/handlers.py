"""Runs the methods of actions that are async."""

from __future__ import annotations

from collections.abc import AsyncIterable
from typing import Any

from stead import _tasks
from stead._aio.loop import Loop
from stead._contract import NO_ANSWER, Answer
from stead.context import AnyContext
from stead.function import Method

#: One for all calls, as in a server: a global lock or client belongs to the first loop that uses it.
_loop: Loop | None = None


def run(method: Method, ctx: AnyContext, reply: Any) -> Answer:
    """`reply` is the coroutine or the generator that the method has returned."""
    global _loop
    if _loop is None or _loop.is_closed():
        _loop = Loop()
    return _loop.run_method(_answer(method, ctx, reply))


async def _answer(method: Method, ctx: AnyContext, reply: Any) -> Answer:
    if hasattr(reply, "__await__"):
        reply = await reply
    if not method.rpc.streamed_out:
        return method.answer(reply)
    if not isinstance(reply, AsyncIterable):
        for each in reply or ():
            await send(method.answer(each), ctx)
        return NO_ANSWER
    try:
        async for each in reply:
            await send(method.answer(each), ctx)
    finally:
        if hasattr(reply, "aclose"):
            await reply.aclose()
    return NO_ANSWER


async def send(answer: Answer, ctx: AnyContext) -> None:
    await _tasks.outcome(lambda host: host.start_send(answer, ctx._take_effects()))
