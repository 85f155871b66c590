"""Finds states that depend on more than their events."""

from __future__ import annotations

import io
import logging
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, redirect_stdout

from stead._ambient import Ambient

#: In this many milliseconds every part of a date changes.
LATER_MS = ((400 * 24 + 13) * 3600 + 1861) * 1000 + 7

ONLY_APPLY = (
    "only `apply` may change it or put the time into it, and must depend on neither random numbers nor a global"
)


def other_times(now_ms: int = 0) -> tuple[int, int]:
    """A comparison with the clock may agree with the present at only one of these. A host gives `__init__` the second."""
    return max(now_ms, int(time.time() * 1000)) + LATER_MS, 0


@contextmanager
def elsewhere(now_ms: int | None = None) -> Iterator[None]:
    """Runs code as a replay would: at another time, with other random numbers, and without showing what it logs."""
    now_ms = other_times()[0] if now_ms is None else now_ms
    disabled = logging.root.manager.disable
    logging.disable()
    try:
        with Ambient(now_ms, now_ms), redirect_stdout(io.StringIO()):
            yield
    finally:
        logging.disable(disabled)


def must_agree(one: dict[str, str], other: dict[str, str], say: Callable[[str, str, str], str]) -> None:
    """Fails with a sentence about the first field that differs."""
    for field in [*one, *other]:
        if one.get(field) != other.get(field):
            raise AssertionError(say(field, one.get(field, "absent"), other.get(field, "absent")))
