"""What the host does for an action while the action runs on. Code can block for a result, or await it.

It does not import asyncio, which would take memory in every interpreter; `stead._aio` has the event loop.
"""

from __future__ import annotations

import _warnings
import sys
import time
from collections.abc import Callable, Coroutine, Generator
from typing import Any, TypeVar

from stead import _host
from stead._host import HostTasks
from stead.rejection import Code, Rejected

T = TypeVar("T")

ONLY_ACTIONS = (
    "only an action has an event loop and can wait: an entity has ctx.effect and ctx.timer, and a workflow awaits "
    "ctx.step, ctx.sleep, ctx.gather and ctx.first"
)
WAIT_MS_MAX = 0xFFFF_FFFF
#: A sleep of this length ends when the caller has gone.
UNTIL_GONE_MS = (1 << 63) + 1
#: The most bytes that the instructions of a call take.
CALL_BYTES = 16
#: The instruction that drops a value, here the third. To import `opcode` would take memory.
POP_TOP = compile("a", "", "exec").co_code[4]

#: The event loop that runs now.
running: Any = None
#: The loops that have run in this call.
loops: list[Any] = []
#: By their numbers, the tasks that have not finished.
unfinished: dict[int, Pending] = {}
#: The places where this call has thrown away what it had to await.
discarded: list[str] = []
#: By their coroutines, the places of what this call has not awaited, but has freed or taken for a result. Only an HTTP
#: handler fails for these.
forgotten: dict[Any, str] = {}


def host() -> HostTasks:
    tasks = _host.current.tasks
    if tasks is None:
        raise RuntimeError(ONLY_ACTIONS)
    return tasks


def must_await() -> bool:
    return running is not None and not running.is_in_executor


def note_blocking() -> None:
    if running is not None:
        running.note_blocking()


def dispatch(timeout: float | None) -> bool:
    """Waits at most so many seconds for a task to finish, and says whether one has."""
    # Rounds up, but not for the error of a float.
    finished = host().wait(None if timeout is None else int(min(max(timeout, 0) * 1000 + 0.995, WAIT_MS_MAX)))
    if finished is None:
        return False
    if (pending := unfinished.pop(finished[0], None)) is not None:
        pending.finish(finished[1])
    return True


def serves_asgi() -> bool:
    return any(loop.runs_asgi for loop in loops)


def refuse_discarded(and_forgotten: bool = False) -> None:
    if places := discarded or (and_forgotten and list(forgotten.values())):
        raise RuntimeError(f"{places[0]} was never awaited, so it did not run: write `await` before it")


def end_call(has_succeeded: bool) -> None:
    """Leaves nothing to the next call."""
    global forgotten
    has_left_work = False
    try:
        # Code that cleans up may run further loops.
        for loop in loops:
            has_left_work |= loop.settle()
        if has_succeeded:
            refuse_discarded()
    finally:
        for pending in list(unfinished.values()):
            pending.cancel()
        loops.clear()
        discarded.clear()
        # What is freed in a later call must not fail that.
        forgotten = {}
    if has_left_work:
        # A global may hold a cancelled task, or wait for a timer. The host discards an instance that leaves it a task.
        host().start_sleep(0)


class Pending:
    """A task of the host, and in the end its result."""

    __slots__ = ("number", "is_done", "_result", "_futures")

    def __init__(self, number: int) -> None:
        self.number = number
        self.is_done = False
        self._result: Any = None
        self._futures: list[Any] = []
        unfinished[number] = self

    def finish(self, result: object) -> None:
        self.is_done, self._result = True, result
        for future in self._futures:
            if not (future.done() or future.get_loop().is_closed()):
                future.set_result(None)

    def cancel(self) -> None:
        if unfinished.pop(self.number, None) is not None:
            host().cancel(self.number)
            self.finish(Rejected(Code.CANCELLED, "it was closed, or the call that began it has ended"))

    def result(self) -> Any:
        if isinstance(self._result, Rejected):
            raise self._result
        return self._result

    def block(self, timeout: float | None = None) -> bool:
        """Whether it is done within so many seconds."""
        note_blocking()
        end = time.monotonic() + (timeout or 0)
        while not self.is_done and dispatch(None if timeout is None else end - time.monotonic()):
            pass
        return self.is_done

    def poll(self) -> bool:
        """Whether it is done by now."""
        while not self.is_done and dispatch(0):
            pass
        return self.is_done

    async def done(self) -> None:
        await self.future(_loop())

    def future(self, loop: Any) -> Any:
        """It is done when the task is. To cancel it leaves the task alone."""
        future = loop.create_future()
        self._futures = [*(each for each in self._futures if not each.done()), future]
        if self.is_done:
            future.set_result(None)
        return future


def _loop() -> Any:
    if running is None:
        raise RuntimeError(
            "this can only be awaited in an `async def` method of an action, or under asyncio.run in one"
        )
    return running


async def outcome(start: Callable[[HostTasks], int]) -> Any:
    """Starts a task and awaits its result."""
    loop, pending = _loop(), Pending(start(host()))
    try:
        loop.wait_if_idle()
        if not pending.is_done:
            await pending.future(loop)
    finally:
        pending.cancel()
    return pending.result()


class Reader:
    """Takes one result after the other. If code stops waiting, the next reading gets the result, so none is lost."""

    __slots__ = ("_pending",)

    def __init__(self) -> None:
        self._pending: Pending | None = None

    def _start(self) -> int:
        raise NotImplementedError

    def pending(self) -> Pending:
        if self._pending is None:
            self._pending = Pending(self._start())
        return self._pending

    def take(self) -> Any:
        """The result, once `pending()` is done."""
        pending, self._pending = self.pending(), None
        return pending.result()

    def read(self) -> Any:
        self.pending().block()
        return self.take()

    async def aread(self) -> Any:
        # Another task may have been first.
        while not (pending := self.pending()).is_done:
            await pending.future(_loop())
        return self.take()


class Awaited(Coroutine[Any, Any, T]):
    """A coroutine of a context. Code that takes it for its result gets an error that says so."""

    __slots__ = ("_code", "_place", "_is_used", "_forgotten")

    def __init__(self, name: str, code: Any) -> None:
        code.__qualname__ = name
        self._code = code
        self._is_used = False
        self._forgotten = forgotten if serves_asgi() else None
        frame: Any = sys._getframe(1)
        while frame.f_globals.get("__name__") == "stead.context.actions":
            frame = frame.f_back
        self._place = frame.f_code, frame.f_lasti, frame.f_lineno

    def _use(self) -> None:
        self._is_used = True
        if self._forgotten:
            self._forgotten.pop(self._code, None)

    def _forget(self) -> None:
        if self._forgotten is not None and not self._is_used:
            self._forgotten[self._code] = self._described()

    def _described(self) -> str:
        code, _, line = self._place
        return f"{self._code.__qualname__}(..) in {code.co_filename}, line {line},"

    def send(self, value: Any) -> Any:
        self._use()
        return self._code.send(value)

    def throw(self, *error: Any) -> Any:
        self._use()
        return self._code.throw(*error)

    def close(self) -> None:
        self._use()
        self._code.close()

    def __await__(self) -> Generator[Any, None, T]:
        self._use()
        return self._code.__await__()  # type: ignore[no-any-return]

    def __getattr__(self, name: str) -> Any:
        if name.startswith(("cr_", "__")):
            return getattr(self._code, name)
        # A template swallows the error. asyncio probes for the other names.
        if not name.startswith(("_", "gi_", "ag_")):
            self._forget()
        call = f"{self._code.__qualname__}(..)"
        raise AttributeError(f"while an event loop runs, {call} must be awaited: write `(await {call}).{name}`")

    def __bool__(self) -> bool:
        self._forget()
        return True

    def __str__(self) -> str:
        self._forget()
        return repr(self)

    def __repr__(self) -> str:
        return f"<{self._code.__qualname__}(..) without `await`>"

    def __del__(self) -> None:
        if self._is_used:
            return
        self._code.close()
        frame, (code, at, line) = sys._getframe().f_back, self._place
        # Right code may make a coroutine and then not need it. One that is a statement by itself is always a mistake: the
        # instruction after the call drops it.
        after = frame.f_lasti if frame is not None and frame.f_code is code else at
        if 0 < after - at <= CALL_BYTES and code.co_code[after] == POP_TOP:
            discarded.append(self._described())
            return
        self._forget()
        # Python's own warning would name this file, and only once.
        warning = f"coroutine '{self._code.__qualname__}' was never awaited"
        _warnings.warn_explicit(warning, RuntimeWarning, code.co_filename, line)
