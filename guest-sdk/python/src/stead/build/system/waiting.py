"""Lets `select` wait for the sockets of a function. With real descriptors it would ask the host, which ends the call."""

from __future__ import annotations

import errno
import select
import time
from collections.abc import Iterable
from typing import Any

from stead import _tasks

Ready = tuple[list[Any], list[Any], list[Any]]

REFUSAL = "a function cannot wait for descriptors: an action has ctx.fetch and ctx.sleep"


def _select(read: Iterable[Any], write: Iterable[Any], other: Iterable[Any], timeout: float | None = None) -> Ready:
    readers = list(read)
    writers = list(write)
    sockets = [*readers, *writers, *other]
    if not all(hasattr(sock, "expects_response") for sock in sockets):
        raise OSError(errno.ENOTSUP, REFUSAL)
    if not sockets and timeout is not None and timeout > 0:
        time.sleep(timeout)
    # A socket can always be written.
    readable = _readable(readers, 0 if writers else timeout)
    if timeout is None and not (readable or writers):
        raise OSError(errno.ENOTSUP, REFUSAL)
    return readable, writers, []


def _readable(sockets: list[Any], timeout: float | None) -> list[Any]:
    """Nothing arrives before a request is complete. So a client that waits for `100 Continue` goes on at once."""
    end = time.monotonic() + (timeout or 0)
    while True:
        readable = [sock for sock in sockets if sock.is_readable()]
        if readable or not any(sock.expects_response() for sock in sockets):
            return readable
        _tasks.note_blocking()
        if not _tasks.dispatch(None if timeout is None else end - time.monotonic()):
            return []


def install() -> None:
    del vars(select)["poll"]
    vars(select)["select"] = staticmethod(_select)
