"""The context of a workflow's code, and what it awaits."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Generator
from datetime import datetime, timedelta
from typing import Any, Generic, TypeVar, overload

from stead._random import split_mix
from stead.call import Call, Duration, whole_ms
from stead.context import EPOCH
from stead.message import Message, decode
from stead.rejection import Code, Rejected
from stead.workflow import run
from stead.workflow.run import DUE, Retrying, Run

R = TypeVar("R")
M = TypeVar("M", bound=Message)

#: What awaited objects yield to the engine while they have no result.
WAITING = object()

#: A generator that yields `WAITING` until it returns.
Waiting = Generator[object, None, R]


class WorkflowContext:
    """A workflow as its code sees it."""

    def __init__(self, shared: Run) -> None:
        self._run = shared

    def step(
        self,
        name: str,
        call: Call[R],
        *,
        compensate: Call[Any] | Callable[[R], Call[Any]] | None = None,
        timeout: Duration | None = None,
        retries: int | None = None,
        pause: Duration | None = None,
    ) -> Awaitable[R]:
        """Calls another function when it is awaited: `await ctx.step("charge", AccountClient.charge(..))`. The result is
        stored before the code continues; a step that has a result is never called again. Raises `Rejected` if the
        step fails.

        The call is retried if its target is unreachable, not deployed, overloaded, too slow or crashes; for an entity,
        all attempts together take effect once. A rejection is the step's result at once, unless its code is UNAVAILABLE
        or ABORTED. `retries` and the first `pause` between attempts change how often: each further pause is twice as
        long, up to a minute. The default is 9 times, with pauses from 100 ms to 30 s. `timeout` limits each attempt
        (30 s).

        `compensate` undoes the step if the workflow fails later. A call is made if the step succeeded or may have
        succeeded, so it must tolerate that there is nothing to undo. A function computes the call from the step's
        reply, and only if the step succeeded.

        `name` is shown in the status. It must not change while workflows with this step run.
        """
        retrying = run.DEFAULT
        if retries is not None or pause is not None:
            pause_ms = retrying.pause_ms if pause is None else whole_ms(pause)
            retrying = Retrying(retrying.retries if retries is None else retries, pause_ms, max(pause_ms, 60_000))
        if timeout is not None:
            call = call.with_timeout(timeout)
        return _Step(self._run, name, call, retrying, compensate)

    def sleep(self, duration: Duration) -> Awaitable[None]:
        """Waits for this long, even if the host restarts meanwhile."""
        return _Sleep(self._run, whole_ms(duration))

    @overload
    def signal(self, method: Callable[[Any, Any, M], Any]) -> Awaitable[M]: ...

    @overload
    def signal(self, method: Callable[[Any, Any, M], Any], *, within: Duration) -> Awaitable[M | None]: ...

    def signal(self, method: Callable[[Any, Any, M], Any], *, within: Duration | None = None) -> Awaitable[Any]:
        """Waits for a signal: the request of a method with the role SIGNAL, `await ctx.signal(api.Checkout.approve)`.
        With a limit, it is None if none came `within` it. Signals that arrive earlier are kept, in order."""
        declared = getattr(method, "__rpc__", None)
        if declared is None or declared.role != "signal":
            raise ValueError(f"{getattr(method, '__qualname__', method)} is not a signal of the workflow's service")
        return _Signal(self._run, declared.name, declared.request, None if within is None else whole_ms(within))

    def gather(self, *awaited: Awaitable[Any]) -> Awaitable[list[Any]]:
        """Waits for several things side by side, and returns their results in order. If one fails, the others are no
        longer waited for."""
        return _Together(awaited, all_of_them=True)

    def first(self, *awaited: Awaitable[Any]) -> Awaitable[tuple[int, Any]]:
        """Waits until one of several things has a result, and returns its position and the result. The others are no
        longer waited for."""
        return _Together(awaited, all_of_them=False)

    @property
    def entity_id(self) -> str:
        """The id of this workflow's entity."""
        return self._run.entity_id

    @property
    def now(self) -> datetime:
        """The time of the event after which the code continues: the same in every replay."""
        return EPOCH + timedelta(milliseconds=self._run.now_ms)

    def random(self) -> int:
        """A random number of 64 bits, the same in every replay. Not for secrets."""
        self._run.random, number = split_mix(self._run.random)
        return number


class _Step(Awaitable[R], Generic[R]):
    def __init__(
        self,
        shared: Run,
        name: str,
        call: Call[R],
        retrying: Retrying,
        compensate: Call[Any] | Callable[[R], Call[Any]] | None,
    ) -> None:
        self.run = shared
        self.name = name
        self.call = call
        undo: run.Undo = None
        if isinstance(compensate, Call):
            undo = compensate._target()
        elif compensate is not None:
            undo = lambda reply: compensate(call._answer(reply))._target()  # noqa: E731
        self.step = run.Step(name, call._target(), retrying, undo=undo)

    def __await__(self) -> Waiting[R]:
        self.run.schedule(self.step)
        while self.step.result is None:
            yield WAITING
        if isinstance(self.step.result, Rejected):
            raise self.step.result
        try:
            return self.call._answer(self.step.result)
        except ValueError as fault:
            text = f"the reply to the step {self.name!r} is {fault}"
            raise Rejected(Code.INTERNAL, text) from None


class _Sleep(Awaitable[None]):
    def __init__(self, shared: Run, duration_ms: int) -> None:
        self.run = shared
        self.duration_ms = duration_ms

    def __await__(self) -> Waiting[None]:
        sleep = run.Sleep()
        number = self.run.wait(sleep)
        self.run.due_at(number, self.run.now_ms + self.duration_ms)
        try:
            while not sleep.due:
                yield WAITING
        finally:
            if self.run.waits.pop(number, None) is not None and not sleep.due:
                self.run.cancel_timer(DUE, number)


class _Signal(Awaitable[M | None], Generic[M]):
    def __init__(self, shared: Run, name: str, kind: type[M] | None, limit_ms: int | None) -> None:
        self.run = shared
        self.name = name
        self.kind = kind
        self.limit_ms = limit_ms

    def __await__(self) -> Waiting[M | None]:
        kept = self.run.take_kept(self.name)
        signal = run.Signal(self.name, kept, limited=self.limit_ms is not None and kept is None)
        number = self.run.wait(signal)
        if self.limit_ms is not None and signal.limited:
            self.run.due_at(number, self.run.now_ms + self.limit_ms)
        try:
            while signal.payload is None and not signal.due:
                yield WAITING
            payload, signal.payload = signal.payload, None
        finally:
            # Code that stops waiting, because something else was faster, must not lose a signal.
            if self.run.waits.pop(number, None) is not None:
                if signal.limited and not signal.due:
                    self.run.cancel_timer(DUE, number)
                if signal.payload is not None:
                    self.run.kept.appendleft((self.name, signal.payload))
        if payload is None or self.kind is None:
            return None
        # It was checked before it was stored.
        return decode(self.kind, payload)


class _Together(Awaitable[Any]):
    def __init__(self, awaited: tuple[Awaitable[Any], ...], *, all_of_them: bool) -> None:
        self.awaited = awaited
        self.all_of_them = all_of_them

    def __await__(self) -> Waiting[Any]:
        results: list[Any] = [None] * len(self.awaited)
        waiting = {position: awaited.__await__() for position, awaited in enumerate(self.awaited)}
        try:
            while waiting:
                for position, part in list(waiting.items()):
                    try:
                        asked = next(part)
                    except StopIteration as done:
                        del waiting[position]
                        results[position] = done.value
                        if not self.all_of_them:
                            return position, done.value
                    else:
                        check(asked)
                if waiting:
                    yield WAITING
            return results
        finally:
            for part in waiting.values():
                if isinstance(part, Generator) or hasattr(part, "close"):
                    part.close()


def check(asked: object) -> None:
    """Refuses what only another event loop could answer."""
    if asked is not WAITING:
        raise TypeError(
            f"the workflow awaits {asked!r}, which would never come: it can only await steps, times and signals of its ctx"
        )
