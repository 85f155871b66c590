"""Takes the place of `_multiprocessing`. Packages such as Quart import its locks only to name their types."""

from __future__ import annotations

import errno
import sys
from typing import Any


class SemLock:
    SEM_VALUE_MAX = 2**31 - 1

    def __init__(self, *_: Any) -> None:
        raise OSError(errno.ENOTSUP, "a function has one process: let entities or actions work side by side")


def sem_unlink(name: str) -> None:
    """No semaphore exists."""


def adjust(module: Any) -> None:
    # Packages take it for a sign that processes work.
    del sys.modules["_multiprocessing"]


sys.modules["_multiprocessing"] = sys.modules[__name__]
