"""Runs the startup of an ASGI application, before an instance's first request. The host drops an instance without notice, so
no shutdown follows."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from typing import Any

from stead import _tasks
from stead._aio.exchange import App


class Lifespan:
    def __init__(self, app: App) -> None:
        self._app = app
        self._state: dict[str, Any] | None = None

    async def state(self) -> dict[str, Any]:
        if self._state is None:
            self._state = await self._start()
        return self._state

    async def _start(self) -> dict[str, Any]:
        loop, state = _tasks.running, dict[str, Any]()
        events, failures, started = [{"type": "lifespan.startup"}], list[str](), asyncio.Event()

        async def receive() -> Any:
            if events:
                return events.pop()
            started.set()
            return await loop.create_future()

        async def send(event: Mapping[str, Any]) -> None:
            if not event["type"].startswith("lifespan."):
                raise RuntimeError(f"the application has sent {event['type']!r} in its lifespan")
            if event["type"] == "lifespan.startup.failed":
                failures.append(event.get("message", ""))
            started.set()

        async def run() -> None:
            scope = {"type": "lifespan", "asgi": {"version": "3.0", "spec_version": "2.0"}, "state": state}
            try:
                await self._app(scope, receive, send)
            except Exception:
                # By the specification, the error says that the application has no lifespan.
                pass
            finally:
                started.set()

        task = loop.create_task(run())
        await started.wait()
        if failures:
            raise RuntimeError(f"the application's startup has failed:\n{failures[0]}")
        loop.keep(task)
        return state
