"""Gives asyncio the event loop of actions. Other functions have none, and their errors say what to use."""

from __future__ import annotations

import ssl
import time
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

from stead import _tasks


def _only_in_actions(original: Callable[[], Any]) -> Callable[[], Any]:
    def get() -> Any:
        _tasks.host()
        return original()

    return get


def adjust(module: Any) -> None:
    from stead._aio import handlers, loop  # noqa: F401
    from stead._aio.tls import wrap_bio

    module.unix_events._UnixDefaultEventLoopPolicy._loop_factory = loop.Loop
    # A module may make a loop while it is imported, when no host could tell the resolution of its clock.
    clock = SimpleNamespace(resolution=loop.CLOCK_RESOLUTION)
    module.base_events.time = SimpleNamespace(monotonic=lambda: time.monotonic(), get_clock_info=lambda _: clock)
    for name in ("get_event_loop", "get_running_loop"):
        vars(module)[name] = vars(module.events)[name] = _only_in_actions(vars(module)[name])
    ssl.SSLContext.wrap_bio = wrap_bio  # type: ignore[method-assign,assignment]
