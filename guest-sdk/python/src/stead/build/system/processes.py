"""Processes and threads cannot work in a function. Their modules can be imported, and say so when they are used."""

from __future__ import annotations

import errno
from typing import Any, NoReturn


def _no_process(*_: Any, **__: Any) -> NoReturn:
    raise OSError(errno.ENOTSUP, "a function cannot start a process: run it as a service, and call that with ctx.fetch")


def _no_thread(*_: Any, **__: Any) -> NoReturn:
    raise RuntimeError(
        "a function cannot start a thread: an action has asyncio's tasks, and ctx.effect gives work away"
    )


def adjust(module: Any) -> None:
    match module.__name__:
        case "subprocess":
            module.Popen.__init__ = _no_process
        case "threading":
            module.Thread.start = _no_thread
