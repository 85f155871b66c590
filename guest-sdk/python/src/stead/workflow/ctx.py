"""The context of a workflow's code, and what it awaits."""

from __future__ import annotations

import sys
import warnings
from collections.abc import Awaitable, Callable, Generator
from datetime import datetime, timedelta
from typing import Any, Generic, NoReturn, TypeVar, overload

from stead._random import split_mix
from stead.call import Call, Duration, whole_ms
from stead.context import EPOCH
from stead.lifetime import without_lifetime
from stead.message import Message, decode, encode
from stead.rejection import Code, Rejected
from stead.workflow import run
from stead.workflow.branches import WAITING, Branches, Cancellation, Continuation, Waker
from stead.workflow.dropped import Key
from stead.workflow.run import DUE, Retrying, Run
from stead.workflow.v1 import DroppedKind

R = TypeVar("R")
M = TypeVar("M", bound=Message)

#: A generator that yields `WAITING` until it returns.
Waiting = Generator[object, None, R]


@without_lifetime("a workflow has `retention` in its class statement")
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
        all attempts together take effect once. A rejection is the step's result at once, unless it asks for a
        retry. `retries` and the first `pause` between attempts change how often: each further pause is twice as
        long, up to a minute. The default is 9 times, with pauses from 100 ms to 30 s. `timeout` limits each attempt
        (30 s).

        `compensate` undoes the step if the workflow fails later. A call is made if the step succeeded or may have
        succeeded, so it must tolerate that there is nothing to undo. A function computes the call from the step's
        reply; if none came, the status's message says that the step was not undone.

        `name` is shown in the status. To change it while workflows run, see `patched`.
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
        if declared is None or declared.role != "signal" or declared.name not in self._run.signals:
            raise ValueError(f"{getattr(method, '__qualname__', method)} is not a signal of the workflow's service")
        return _Signal(self._run, declared.name, declared.request, None if within is None else whole_ms(within))

    def gather(self, *awaited: Awaitable[Any]) -> Awaitable[list[Any]]:
        """Waits for several things side by side, and returns their results in order. If one fails, its error is raised
        at once. As with `asyncio.gather`, the other steps and async functions continue, until the workflow ends."""
        return _Together(self._run, awaited, all_of_them=True)

    def first(self, *awaited: Awaitable[Any]) -> Awaitable[tuple[int, Any]]:
        """Waits until one of several things has a result, and returns its position and the result. The others are
        ended where they wait, and `dropped` in the status names those places."""
        return _Together(self._run, awaited, all_of_them=False)

    def commit(self) -> None:
        """Passes the point of no return: the steps so far are never undone, and the workflow can no longer be cancelled.
        From here on, a step that uses up its attempts pauses the workflow until an operator resumes it."""
        if self._run.code.running and not self._run.is_cancelled:
            self._run.commit()

    def continue_as_new(self, request: Message | None) -> NoReturn:
        """Ends this run by an exception that `except Exception` does not catch, and has the code begin again with this
        request and an empty history. The new run gets the signals that this one has not read. The steps of this run are
        never undone."""
        wanted = self._run.input_type or type(None)
        if not isinstance(request, wanted):
            raise TypeError(f"`ctx.continue_as_new` takes the workflow's request, which is a {wanted.__name__}")
        if self._run.next_input is not None:
            raise RuntimeError("do not catch the exception of `ctx.continue_as_new`")
        self._run.next_input = b"" if request is None else encode(request)
        raise Continuation

    def patched(self, name: str) -> bool:
        """Whether the workflow takes the new way at a change of its code. False for one that had passed this place
        before the change was deployed. A workflow always gets the same answer for a name. The class statement lists
        the names: `markers=["check"]`."""
        shared = self._run
        if name not in shared.declared_markers:
            raise ValueError(
                f"the marker {name!r} is not declared; add it to `markers` in the workflow's class statement"
            )
        if name not in shared.markers:
            if not shared.is_replaying:
                shared.event_markers.append(name)
            shared.markers[name] = not shared.is_replaying
        return shared.markers[name]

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


class _Wait(Awaitable[R]):
    """Tells its run if the code drops it at once, without awaiting it."""

    is_awaited = True
    #: Where it is counted as dropped.
    dropped: Key | None = None

    def __init__(self, shared: Run, what: str, unawaited: dict[int, str]) -> None:
        self.run = shared
        self.what = what
        # Not its `id`, which a later object may get.
        self.key = shared.made = shared.made + 1
        unawaited[self.key] = what
        self.made_at = shared.next
        self.is_awaited = False

    def note_awaited(self) -> None:
        self.is_awaited = True
        for unawaited in (self.run.unawaited, self.run.unawaited_pauses, self.run.unawaited_signals):
            unawaited.pop(self.key, None)

    def waker(self) -> Waker:
        """Nothing continues code that awaits while it is closed."""
        running = self.run.code.running
        return running[-1] if running else Waker()

    def drop(self, kind: DroppedKind, name: str) -> None:
        self.dropped = self.dropped or self.run.dropped.add(kind, name)

    def undrop(self) -> None:
        if self.dropped is not None:
            self.run.dropped.remove(self.dropped)
            self.dropped = None

    def begin(self, *, may_clean_up: bool = True) -> Waiting[None]:
        """Waits for ever if the code has caught its cancellation and goes on."""
        self.note_awaited()
        self.undrop()
        if self.run.is_cancelled and not (may_clean_up and _is_unwinding()):
            self.run.is_over = True
            while True:
                yield WAITING

    def __del__(self) -> None:
        if not self.is_awaited and self.run.next == self.made_at:
            self.run.forgotten = self.run.forgotten or self.what


def _is_unwinding() -> bool:
    error = sys.exception()
    while error is not None and not isinstance(error, Cancellation):
        error = error.__context__
    return error is not None


def _note_dropped(coroutine: Any) -> None:
    """The interpreter calls this for a coroutine that was never awaited. If it had a context, it had steps to take."""
    frame = getattr(coroutine, "cr_frame", None)
    for value in frame.f_locals.values() if frame else ():
        for held in (value, *getattr(value, "__dict__", {}).values()):
            if isinstance(held, WorkflowContext):
                held._run.forgotten = held._run.forgotten or f"{coroutine.__qualname__}()"
    if coroutine.cr_origin is not None or (caller := sys._getframe().f_back) is None:
        _warn_unawaited(coroutine)
    else:
        # Python's own warning would name this line, and only once.
        warning = f"coroutine '{coroutine.__qualname__}' was never awaited"
        warnings.warn_explicit(warning, RuntimeWarning, caller.f_code.co_filename, caller.f_lineno)


_warn_unawaited = vars(warnings)["_warn_unawaited_coroutine"]
vars(warnings)["_warn_unawaited_coroutine"] = _note_dropped


class _Step(_Wait[R], Generic[R]):
    def __init__(
        self,
        shared: Run,
        name: str,
        call: Call[R],
        retrying: Retrying,
        compensate: Call[Any] | Callable[[R], Call[Any]] | None,
    ) -> None:
        self.name = name
        self.call = call
        self.is_scheduled = False
        undo: run.Undo = None
        if isinstance(compensate, Call):
            undo = compensate._target()
        elif compensate is not None:
            undo = lambda reply: compensate(call._answer(reply))._target()  # noqa: E731
        self.step = run.Step(name, call._target(), retrying, undo=undo)
        super().__init__(shared, f'the step "{name}"', shared.unawaited)

    def __await__(self) -> Waiting[R]:
        yield from self.begin()
        if not (self.is_scheduled and self.run.rules):
            self.step.is_cleanup = self.run.is_cancelled
            self.run.schedule(self.step)
            # Code that calls steps past a signal has to await it in the end.
            self.run.unawaited.update(self.run.unawaited_signals)
        self.is_scheduled = True
        waker = self.waker()
        self.step.wakers.add(waker)
        try:
            while self.step.result is None:
                yield WAITING
        except (GeneratorExit, Cancellation):
            self.drop(DroppedKind.ABANDONED_STEP, self.name)
            raise
        finally:
            self.step.wakers.discard(waker)
        self.undrop()
        if isinstance(self.step.result, Rejected):
            # The error may keep the code from awaiting steps that it has made.
            self.run.unawaited.clear()
            raise self.step.result
        try:
            return self.call._answer(self.step.result)
        except ValueError as fault:
            text = f"the reply to the step {self.name!r} is {fault}"
            raise Rejected(Code.INTERNAL, text) from None


class _Sleep(_Wait[None]):
    def __init__(self, shared: Run, duration_ms: int) -> None:
        super().__init__(shared, "a sleep", shared.unawaited_pauses)
        self.duration_ms = duration_ms
        #: Stays when the sleep loses a race, so that it can be the deadline of several.
        self.due_ms: int | None = None

    def __await__(self) -> Waiting[None]:
        yield from self.begin()
        sleep = run.Sleep(self.waker())
        number = self.run.pause(sleep)
        if self.due_ms is None or not self.run.rules:
            self.due_ms = self.run.now_ms + self.duration_ms
        self.run.due_at(number, self.due_ms)
        try:
            while not sleep.due:
                yield WAITING
            self.due_ms = None
        finally:
            if self.run.pauses.pop(number, None) is not None and not sleep.due:
                self.drop(DroppedKind.ABANDONED_WAIT, "sleep")
                self.run.cancel_timer(DUE, number)


class _Signal(_Wait[M | None], Generic[M]):
    def __init__(self, shared: Run, name: str, kind: type[M] | None, limit_ms: int | None) -> None:
        super().__init__(shared, f"the signal {name}", shared.unawaited_pauses)
        self.name = name
        self.kind = kind
        self.limit_ms = limit_ms
        shared.unawaited_signals[self.key] = self.what

    def __bool__(self) -> bool:
        if not self.is_awaited:
            # The code takes the wait for its result.
            self.run.forgotten = self.run.forgotten or f"{self.what}, which the code uses as a condition,"
        return True

    def __await__(self) -> Waiting[M | None]:
        yield from self.begin(may_clean_up=False)
        kept = self.run.take_kept(self.name)
        signal = run.Signal(self.waker(), self.name, kept, limited=self.limit_ms is not None and kept is None)
        number = self.run.pause(signal)
        if self.limit_ms is not None and signal.limited:
            self.run.due_at(number, self.run.now_ms + self.limit_ms)
        try:
            while signal.payload is None and not signal.due:
                yield WAITING
            payload, signal.payload = signal.payload, None
        except (GeneratorExit, Cancellation):
            self.drop(DroppedKind.ABANDONED_WAIT, self.name)
            raise
        finally:
            # Code that stops waiting, because something else was faster, must not lose a signal.
            if self.run.pauses.pop(number, None) is not None:
                if signal.limited and not signal.due:
                    self.run.cancel_timer(DUE, number)
                if signal.payload is not None:
                    self.run.kept.appendleft((self.name, signal.payload))
        if payload is None or self.kind is None:
            return None
        # It was checked before it was stored.
        return decode(self.kind, payload)


class _Together(Awaitable[Any]):
    def __init__(self, shared: Run, awaited: tuple[Awaitable[Any], ...], *, all_of_them: bool) -> None:
        self.run = shared
        self.awaited = awaited
        self.all_of_them = all_of_them

    def note_awaited(self) -> None:
        for awaited in self.awaited:
            if isinstance(awaited, _Wait | _Together):
                awaited.note_awaited()

    def __await__(self) -> Waiting[Any]:
        results: list[Any] = [None] * len(self.awaited)
        self.note_awaited()
        branches = Branches(self.run.code.running)
        for awaited in self.awaited:
            branches.add(awaited.__await__(), Waker())
        try:
            while branches.waiting:
                for position in branches.take_ready():
                    try:
                        branches.resume(position)
                    except StopIteration as done:
                        results[position] = done.value
                        if not self.all_of_them:
                            return position, done.value
                if branches.waiting:
                    yield WAITING
            return results
        except Cancellation as cancellation:
            branches.unwind(cancellation)
            while branches.waiting:
                yield WAITING
                branches.unwind(None)
            raise
        except Exception:
            if self.all_of_them and self.run.rules > 1 and not self.run.is_cancelled:
                for position in list(branches.waiting):
                    if _has_work_ahead(self.awaited[position]):
                        self.run.code.add(*branches.waiting.pop(position))
            raise
        finally:
            if any(not isinstance(self.awaited[position], _Wait | _Together) for position in branches.waiting):
                self.run.has_cut_branch = True
            branches.close()


def _has_work_ahead(awaited: Awaitable[Any]) -> bool:
    if isinstance(awaited, _Together):
        return any(map(_has_work_ahead, awaited.awaited))
    return not awaited.is_scheduled if isinstance(awaited, _Step) else not isinstance(awaited, _Wait)
