"""Lets code that was written for a pool of threads run on the one thread of a function.

A pool runs its work at once. If that work waits for a coroutine, as the adapters between WSGI and ASGI do, the event
loop runs within the wait. Nothing else could end a wait, so any other wait without a timeout raises an error.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from contextlib import nullcontext
from typing import Any, NoReturn

from stead import _tasks

Replacement = tuple[Any, str, Any]

ADVICE = "an action has asyncio's tasks, and ctx.effect gives work away"


def refuse(what: str, advice: str = ADVICE) -> NoReturn:
    """Also logs the error, since packages swallow it and then lose the work of their thread."""
    message = f"a function cannot {what}: {advice}"
    frame = sys._getframe(1)
    while frame.f_back is not None and _is_runtime(frame.f_globals.get("__name__", "")):
        frame = frame.f_back
    print(f"warning: {frame.f_code.co_filename}:{frame.f_lineno}: {message}", file=sys.stderr, flush=True)
    raise RuntimeError(message)


def _is_runtime(module: str) -> bool:
    package = module.partition(".")[0]
    return package == "stead" or package in sys.stdlib_module_names


def for_pools(module: Any) -> Replacement:
    """`module` is `concurrent.futures.thread`."""

    def submit(pool: Any, function: Callable[..., Any], /, *arguments: Any, **named: Any) -> Any:
        if pool._shutdown:
            raise RuntimeError("cannot schedule new futures after shutdown")
        future = module._base.Future()
        future.set_running_or_notify_cancel()
        try:
            with nullcontext() if _tasks.running is None else _tasks.running.as_executor():
                _initialize(pool)
                future.set_result(function(*arguments, **named))
        except Exception as error:
            future.set_exception(error)
        return future

    return module.ThreadPoolExecutor, "submit", submit


def _initialize(pool: Any) -> None:
    if getattr(pool, "_is_initialized", False):
        return
    if sys.version_info >= (3, 14):
        pool._create_worker_context().initialize()
    elif pool._initializer is not None:
        pool._initializer(*pool._initargs)
    pool._is_initialized = True


def for_conditions(threading: Any) -> Replacement:
    """Futures, events, queues and semaphores all wait for a `Condition`."""
    blocking_wait = threading.Condition.wait
    own_thread = threading.get_ident()

    def wait(condition: Any, timeout: float | None = None) -> Any:
        if threading.get_ident() != own_thread or not condition._is_owned():
            return blocking_wait(condition, timeout)
        waiter = threading.Lock()
        waiter.acquire()
        condition._waiters.append(waiter)
        saved = condition._release_save()
        try:
            return wait_for_release(waiter, timeout)
        finally:
            condition._acquire_restore(saved)
            if waiter in condition._waiters:
                condition._waiters.remove(waiter)

    def wait_for_release(waiter: Any, timeout: float | None) -> Any:
        loop = _tasks.running
        if loop is not None and loop.is_in_executor:
            is_released = loop.run_until(lambda: not waiter.locked(), timeout)
            if is_released or timeout is not None:
                return is_released
        if timeout is not None:
            return waiter.acquire(timeout=max(timeout, 0))
        # A test may have real threads.
        if threading.active_count() == 1:
            refuse("wait for another thread")
        return waiter.acquire()

    return threading.Condition, "wait", wait
