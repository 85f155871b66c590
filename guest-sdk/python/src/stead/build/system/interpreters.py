"""Lets `concurrent.interpreters` be imported without its parts in C. Packages take it for granted in Python 3.14."""

from __future__ import annotations

import sys
from types import ModuleType
from typing import Any, NoReturn

PARTS = ("_interpreters", "_interpqueues")


class InterpreterError(Exception):
    pass


class InterpreterNotFoundError(InterpreterError):
    pass


class NotShareableError(TypeError):
    pass


class QueueError(RuntimeError):
    pass


class QueueNotFoundError(QueueError):
    pass


WHENCE_UNKNOWN, WHENCE_RUNTIME, WHENCE_LEGACY_CAPI, WHENCE_CAPI, WHENCE_XI, WHENCE_STDLIB = range(6)


def _refuse(*_: Any, **__: Any) -> NoReturn:
    raise InterpreterError("a function has one interpreter: let entities or actions work side by side")


create = get_current = get_main = is_shareable = list_all = whence = _refuse


def _register_heap_types(*_: type) -> None:
    """Only real queues need these."""


def adjust(module: ModuleType) -> None:
    # `concurrent.futures` offers a pool of interpreters if it finds them.
    for name in PARTS:
        del sys.modules[name]


sys.modules.update(dict.fromkeys(PARTS, sys.modules[__name__]))
