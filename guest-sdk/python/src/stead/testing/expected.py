"""The effects and timers that a test expects."""

from __future__ import annotations

from datetime import datetime
from typing import Any

from stead._contract import AtMs, Effect, Timer, TimerChange
from stead.call import Call, Duration, whole_ms, with_calendar
from stead.context import EPOCH


def effect(call: Call[Any], *, synchronous: bool = False) -> Effect:
    return Effect(call._target(), synchronous)


def timer(
    name: str,
    due: datetime | int,
    call: Call[Any],
    *,
    every: Duration | None = None,
    cron: str | None = None,
    zone: str | None = None,
) -> TimerChange:
    """A timer that is set, due at a time, which may be in milliseconds since 1970."""
    due_ms = due if isinstance(due, int) else whole_ms(due - EPOCH)
    target = call._target()
    every_ms = None if every is None else whole_ms(every)
    return TimerChange(name, Timer(AtMs(due_ms), every_ms, with_calendar(target.method, cron, zone), target.payload))


def no_timer(name: str) -> TimerChange:
    """A timer that is cancelled."""
    return TimerChange(name, None)
