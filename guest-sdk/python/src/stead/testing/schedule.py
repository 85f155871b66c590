"""The timers of an entity under test."""

from __future__ import annotations

from stead._contract import AfterMs, Timer, TimerChange


class Schedule:
    def __init__(self) -> None:
        self._timers: dict[str, tuple[int, Timer]] = {}

    def change(self, changes: list[TimerChange], now_ms: int) -> None:
        for change in changes:
            self._timers.pop(change.name, None)
            if (timer := change.timer) is not None:
                self._timers[change.name] = timer.due.value + (now_ms if isinstance(timer.due, AfterMs) else 0), timer

    def take(self, now_ms: int, until_ms: int) -> tuple[str, int, Timer] | None:
        """Takes the first timer that is due until then, with its name and time. One that repeats is set again."""
        name = min(self._timers, key=lambda name: self._timers[name][0], default=None)
        if name is None or self._timers[name][0] > until_ms:
            return None
        due_ms, timer = self._timers.pop(name)
        at_ms = max(now_ms, due_ms)
        if timer.every_ms is not None:
            self._timers[name] = at_ms + timer.every_ms, timer
        return name, at_ms, timer
