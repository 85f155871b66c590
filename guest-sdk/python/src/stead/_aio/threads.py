"""Has the loop's executor run what anyio would give to a thread, such as the plain `def` endpoints of Starlette and FastAPI."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any

BACKEND = "anyio._backends._asyncio"


def replacements(backend: Any) -> list[tuple[Any, str, Any]]:
    """A class of anyio, the name of its method, and what replaces that. anyio 3 stays as it is."""
    if not hasattr(backend, "AsyncIOBackend"):
        return []

    async def run(function: Callable[..., Any], arguments: Any, abandon_on_cancel: bool = False, **_: Any) -> Any:
        await backend.AsyncIOBackend.checkpoint()
        with backend.CancelScope(shield=not abandon_on_cancel):
            return await asyncio.to_thread(work, asyncio.get_running_loop(), function, arguments)

    def work(loop: Any, function: Callable[..., Any], arguments: Any) -> Any:
        # `anyio.from_thread` finds the loop there. Another worker may be waiting further up the stack.
        outer = vars(backend.threadlocals).copy()
        try:
            with backend.claim_worker_thread(backend.AsyncIOBackend, loop):
                backend.threadlocals.current_cancel_scope = None
                return function(*arguments)
        finally:
            vars(backend.threadlocals).update(outer)

    return [(backend.AsyncIOBackend, "run_sync_in_worker_thread", staticmethod(run))]
