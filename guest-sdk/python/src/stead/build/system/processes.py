"""Processes and threads cannot work in a function. Their modules can be imported, and say so when they are used."""

from __future__ import annotations

import _thread
import errno
from typing import Any, NoReturn

from stead import _ambient, _threads

NO_PROCESS = "a function cannot start a process: run it as a service, and call that with ctx.fetch"
HELD_LOCK = "no other thread can release it; use asyncio.Lock between tasks, or threading.RLock in nested code"

_blocking_acquire = _thread.LockType.acquire


def _no_process(*_: Any, **__: Any) -> NoReturn:
    raise OSError(errno.ENOTSUP, NO_PROCESS)


def _no_thread(*_: Any, **__: Any) -> NoReturn:
    _threads.refuse("start a thread")


def _acquire(lock: _thread.LockType, /, blocking: bool = True, timeout: float = -1) -> bool:
    """An endless wait would trap in the C library, without a reason."""
    if blocking and timeout == -1 and lock.locked():
        _threads.refuse("wait for a threading.Lock that is already held", HELD_LOCK)
    return _blocking_acquire(lock, blocking, timeout)


def install() -> None:
    vars(_thread).update(start_new=_no_thread, start_new_thread=_no_thread, start_joinable_thread=_no_thread)
    for name in ("acquire", "acquire_lock", "__enter__"):
        _ambient.replace_method(_thread.LockType, name, _acquire)


def adjust(module: Any) -> None:
    match module.__name__:
        case "subprocess":
            module.Popen.__init__ = _no_process
        case "threading":
            module.Thread.start = _no_thread
            setattr(*_threads.for_conditions(module))
        case "concurrent.futures.thread":
            setattr(*_threads.for_pools(module))
        case "multiprocessing.process":
            module.BaseProcess.start = _no_process
        case "multiprocessing.pool":
            # Its finalizer reads the state.
            module.Pool._state = module.INIT
            module.Pool.__init__ = _no_process
            module.ThreadPool.__init__ = _no_thread
        case "concurrent.futures.process":
            # It then raises the `NotImplementedError` that packages expect.
            module._system_limits_checked = True
            module._system_limited = NO_PROCESS
        case "queue":
            # A wait for the one in C would end the instance without a reason.
            module.SimpleQueue = module._PySimpleQueue
