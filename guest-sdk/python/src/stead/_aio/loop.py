"""asyncio's own event loop, which waits for tasks of the host instead of descriptors.

A task that is cancelled at the end of a method has 5 s to finish, and the instance is discarded afterwards. An
exception that nobody retrieves, and a coroutine that nobody awaits, are logged.

A turn of the loop takes longer than a call of a loaded entity. So a method that has the loop to itself waits for the
host where it awaits, and ends in the turn in which it began.
"""

from __future__ import annotations

import asyncio
import errno
import socket
import sys
import warnings
import weakref
from collections.abc import Callable, Coroutine, Iterator
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Any, NoReturn, TypeVar

from stead import _host, _tasks
from stead._aio import tls
from stead._aio.transport import Transport
from stead._wire import Connection, unsupported
from stead.function import ASYNC

T = TypeVar("T")

#: How long the tasks that an action has left behind may take to end.
CLEAN_UP_SECONDS_MAX = 5
#: A timer is due so much early. A float holds the time since 1970 hardly more exactly.
CLOCK_RESOLUTION = 1e-5
#: Turns without waiting, after which the loop waits a millisecond for its next timer. A test's clock moves only then.
BUSY_TURNS_MAX = 1000

BLOCKS = (
    "this code blocks the event loop while it waits, so other tasks wait too; a function has no threads: await "
    "ctx.call, ctx.fetch, asyncio.sleep or an async client, and read streams with `async for`"
)

if TYPE_CHECKING:
    # The stubs have none of the members that a loop has to override.
    Base = Any
else:
    Base = asyncio.BaseEventLoop


class Loop(Base):  # type: ignore[misc]
    #: A test's stand-ins run during a wait, and must not run within the method's task.
    waits_in_place = sys.platform == "wasi"

    def __init__(self) -> None:
        super().__init__()
        #: The task of the action's method.
        self._main: asyncio.Task[Any] | None = None
        self._clock_resolution = CLOCK_RESOLUTION
        self._selector = self
        self._made: weakref.WeakSet[asyncio.Task[Any]] = weakref.WeakSet()
        self._peers: weakref.WeakKeyDictionary[socket.socket, Any] = weakref.WeakKeyDictionary()
        self._busy_turns = 0
        self._has_blocked = False
        self._kept: set[asyncio.Task[Any]] = set()
        #: Whether this call is a request to an ASGI application. Its plain endpoints are meant to block the executor.
        self.runs_asgi = False
        self.transports: set[Transport] = set()
        self.is_in_executor = False
        #: How often no task had anything to do.
        self.idle_turns = 0
        #: It is called once, before the call next waits or uses the executor.
        self.before_waiting: Callable[[], None] | None = None

    def run_forever(self) -> None:
        _tasks.host()
        if self not in _tasks.loops:
            _tasks.loops.append(self)
        outer, _tasks.running = _tasks.running, self
        try:
            super().run_forever()
        finally:
            _tasks.running = outer

    def run_method(self, method: Coroutine[Any, Any, T]) -> T:
        """As `run_until_complete`, which always takes a further turn to stop."""
        # Nobody else has to retrieve its exception, so it is not among the tasks that the call has made.
        task: asyncio.Task[T] = super().create_task(self._stop_after(method))
        task._log_destroy_pending = False  # type: ignore[attr-defined]
        self._main = task
        try:
            self.run_forever()
            if self._ready or self._scheduled or _tasks.unfinished:
                self.stop()
                self.run_forever()
        finally:
            self._main = None
        if not task.done():
            raise RuntimeError("the event loop was stopped before the method had ended")
        return task.result()

    async def _stop_after(self, method: Coroutine[Any, Any, T]) -> T:
        try:
            return await method
        finally:
            if self._main is not None:
                self.stop()

    def wait_if_idle(self) -> None:
        """Waits for the next task of the host, if the loop would do nothing else once the running code awaits."""
        if self._ready or self._scheduled or self._stopping or not self.waits_in_place:
            return
        main = self._main
        # Any other task may be eager, and then its creator goes on at its first await.
        if main is not None and asyncio.current_task(self) is main and not main.cancelling():
            self.select(None)

    def select(self, timeout: float | None) -> None:
        self.idle_turns += timeout != 0
        self._busy_turns = self._busy_turns + 1 if timeout == 0 else 0
        if self._busy_turns >= BUSY_TURNS_MAX and (self._scheduled or _tasks.unfinished):
            self._busy_turns, timeout = 0, 0.001
        if timeout != 0:
            self._will_wait()
        # To wait would restart the deadline of code that only spins.
        if timeout != 0 or _tasks.unfinished:
            self._wait(timeout)

    def _will_wait(self) -> None:
        callback, self.before_waiting = self.before_waiting, None
        if callback is not None:
            callback()

    def _wait(self, timeout: float | None) -> None:
        if _tasks.dispatch(timeout):
            while _tasks.unfinished and _tasks.dispatch(0):
                pass
        elif timeout is None:
            places = "; ".join(sorted({_waits_at(task) for task in self._tasks_of_call()}))
            raise RuntimeError(f"the action would wait for ever, since no call, request or timer is left: {places}")

    def _process_events(self, events: None) -> None:
        """`select` has woken the futures."""

    def _write_to_self(self) -> None:
        """There is no other thread that could wake the loop."""

    def create_task(self, coro: Any, **options: Any) -> Any:
        if _host.current.tasks is None:
            coro.close()
            raise RuntimeError(_tasks.ONLY_ACTIONS)
        task = super().create_task(coro, **options)
        self._made.add(task)
        return task

    def keep(self, task: asyncio.Task[Any]) -> None:
        """Lets a waiting task outlive the call, with the generators that are open now: it may be within them."""
        task._log_destroy_pending = False  # type: ignore[attr-defined]
        self._kept.add(task)
        self._asyncgens.clear()

    def _tasks_of_call(self) -> set[asyncio.Task[Any]]:
        return asyncio.all_tasks(self) - self._kept

    def note_blocking(self) -> None:
        self._will_wait()
        if self.is_in_executor and self.runs_asgi:
            return
        if self._has_blocked or len(self._tasks_of_call()) <= 1 - self.is_in_executor:
            return
        self._has_blocked = True
        frame: Any = sys._getframe()
        while frame.f_back is not None and not frame.f_code.co_flags & ASYNC:
            frame = frame.f_back
        place = ("asyncio.to_thread", 0) if self.is_in_executor else (frame.f_code.co_filename, frame.f_lineno)
        warnings.warn_explicit(BLOCKS, RuntimeWarning, *place)

    def settle(self) -> bool:
        """Ends all that a call has begun, as `asyncio.run` does, but leaves the loop open for the next. Returns whether
        it had to cut off a task or a timer."""
        if self.is_closed():
            return False
        has_cut_off = False
        if self._ready or self._asyncgens or self.transports or self._tasks_of_call():
            has_cut_off = self._end_tasks()
        self._report_failures()
        for handle in self._scheduled:
            has_cut_off |= not handle.cancelled()
            handle.cancel()
            handle._scheduled = False
        self._scheduled.clear()
        self._ready.clear()
        self._timer_cancelled_count = 0
        self._has_blocked = self.runs_asgi = self._asyncgens_shutdown_called = False
        return has_cut_off

    def _end_tasks(self) -> bool:
        has_cut_off, is_reported = False, True
        end = self.time() + CLEAN_UP_SECONDS_MAX
        # A task that ends may start others.
        while (left := end - self.time()) > CLOCK_RESOLUTION:
            tasks = self._tasks_of_call()
            for task in tasks:
                # The others close generators.
                if hasattr(task.get_coro(), "cr_code") and not task.cancelling():
                    if is_reported:
                        advice = "await it, or use ctx.effect for work after the response"
                        self._report(f"the action has ended, so a task is cancelled ({_waits_at(task)}): {advice}")
                    task.cancel()
                    has_cut_off = True
            is_reported = False
            if not tasks:
                for transport in list(self.transports):
                    transport.finish()
                if not (self._ready or self._asyncgens):
                    return has_cut_off
                tasks = {self.create_task(self.shutdown_asyncgens())}
            self.run_until_complete(asyncio.wait(tasks, timeout=left))
        for task in self._tasks_of_call():
            self._report(f"a task has not ended {CLEAN_UP_SECONDS_MAX} s after it was cancelled ({_waits_at(task)})")
            task._log_destroy_pending = False  # type: ignore[attr-defined]
            with suppress(Exception):
                task.get_coro().close()
        # Such a task would be found again in each later call.
        self.close()
        return True

    def _report(self, message: str) -> None:
        self.call_exception_handler({"message": message})

    def _report_failures(self) -> None:
        """asyncio does so only when it frees a task, which may be in a later call, or never."""
        if not self._made:
            return
        for task in list(self._made):
            if task.done() and task._log_traceback:
                context = {"message": "Task exception was never retrieved", "exception": task.exception()}
                self.call_exception_handler({**context, "future": task})
        self._made.clear()

    def close(self) -> None:
        if not (self.is_running() or self.is_closed()):
            self._report_failures()
            for transport in list(self.transports):
                transport.finish()
        super().close()

    def __del__(self) -> None:
        """It has no descriptors to close."""

    def run_in_executor(self, executor: Any, function: Callable[..., T], *arguments: Any) -> asyncio.Future[T]:
        """Runs the function between two steps of tasks. As under the lock of the interpreter, only its waits would overlap."""
        future: asyncio.Future[T] = self.create_future()

        def run() -> None:
            if future.cancelled():
                return
            try:
                with self.as_executor():
                    result = function(*arguments)
            except asyncio.CancelledError:
                future.cancel()
            except Exception as error:
                # Tasks run while the function waits, and may cancel the future.
                if not future.cancelled():
                    future.set_exception(RuntimeError(repr(error)) if isinstance(error, StopIteration) else error)
            else:
                if not future.cancelled():
                    future.set_result(result)

        self.call_soon(run)
        return future

    @contextmanager
    def as_executor(self) -> Iterator[None]:
        """For code that believes that it has a thread of its own."""
        self._will_wait()
        was_in_executor = self.is_in_executor
        task = asyncio.current_task(self)
        if task is not None:
            asyncio._leave_task(self, task)
        self.is_in_executor = True
        try:
            with no_running_loop():
                yield
        finally:
            self.is_in_executor = was_in_executor
            if task is not None:
                asyncio._enter_task(self, task)

    def run_until(self, is_done: Callable[[], bool], timeout: float | None) -> bool:
        """Runs the tasks while code in the executor waits. False after the timeout, or if nothing is left to run."""
        expired = asyncio.Event()
        timer = None if timeout is None else self.call_later(timeout, expired.set)
        ready_before = len(self._ready)
        waited_in_place = self.waits_in_place
        self.is_in_executor = self.waits_in_place = False
        asyncio._set_running_loop(self)
        try:
            while not (is_done() or expired.is_set()) and (self._ready or self._scheduled or _tasks.unfinished):
                if self._stopping:
                    self._report("the action has ended, so waiting code in an executor is cancelled: await it")
                    raise asyncio.CancelledError
                self._run_once()
            return is_done()
        finally:
            asyncio._set_running_loop(None)
            self.is_in_executor = True
            self.waits_in_place = waited_in_place
            if timer is not None:
                timer.cancel()
            # The interrupted turn has counted its callbacks, and will take so many.
            while len(self._ready) < ready_before:
                self.call_soon(lambda: None)

    async def getaddrinfo(self, host: Any, port: Any, *, flags: int = 0, **_: Any) -> list[Any]:
        """The name stays a name, for the host to check against the grants."""
        if not host or not str(port or 0).isdigit():
            unsupported()
        name = host.decode() if isinstance(host, bytes) else host
        return [(socket.AF_INET, socket.SOCK_STREAM, socket.IPPROTO_TCP, "", (name, int(port or 0)))]

    async def sock_connect(self, sock: socket.socket, address: Any) -> None:
        self._peers[sock] = address

    async def create_connection(
        self, protocol_factory: Any, host: Any = None, port: Any = None, *, ssl: Any = None, sock: Any = None, **_: Any
    ) -> tuple[Transport, Any]:
        self._check_closed()
        if sock is not None:
            host, port, *_more = self._peers.pop(sock, None) or sock.getpeername()
            sock.close()
        if ssl:
            tls.check(ssl)
        address = (await self.getaddrinfo(host, port))[0][-1]
        protocol = protocol_factory()
        return Transport(self, protocol, Connection(address[0], address[1], bool(ssl))), protocol

    async def start_tls(
        self, transport: Transport, protocol: Any, sslcontext: Any, *, server_side: bool = False, **_: Any
    ) -> Transport:
        tls.check(sslcontext, server_side)
        transport.connection.is_encrypted = True
        transport.set_protocol(protocol)
        return transport

    def _no_process(self, *_: Any, **__: Any) -> NoReturn:
        raise OSError(
            errno.ENOTSUP, "a function cannot start a process: run it as a service, and call that with ctx.fetch"
        )

    subprocess_exec = subprocess_shell = _no_process
    add_reader = add_writer = connect_read_pipe = connect_write_pipe = getnameinfo = unsupported
    create_server = create_datagram_endpoint = create_unix_connection = create_unix_server = unsupported
    sock_accept = sock_recv = sock_recv_into = sock_recvfrom = sock_sendall = sock_sendto = unsupported


@contextmanager
def no_running_loop() -> Iterator[None]:
    """For code that would run in another thread, or on another machine. It may run a loop of its own."""
    outer = asyncio._get_running_loop()
    asyncio._set_running_loop(None)
    try:
        yield
    finally:
        asyncio._set_running_loop(outer)


def _waits_at(task: asyncio.Task[Any]) -> str:
    """The innermost coroutine of a task that is neither asyncio's nor the SDK's."""
    code: Any = task.get_coro()
    place = getattr(code, "__qualname__", task.get_name())
    while (frame := getattr(code, "cr_frame", None) or getattr(code, "ag_frame", None)) is not None:
        if frame.f_globals.get("__name__", "").partition(".")[0] not in ("asyncio", "stead"):
            place = f"{code.__qualname__} in {frame.f_code.co_filename}, line {frame.f_lineno}"
        code = getattr(code, "cr_await", None) or getattr(code, "ag_await", None)
    return str(place)
