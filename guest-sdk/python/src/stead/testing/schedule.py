"""The timers, the connections and the expiry of an entity under test."""

from __future__ import annotations

from copy import copy

from stead._contract import Deleted, EntityType, Outcome, Timer, TimerChange, Updated
from stead.lifetime import ERASE, EXPIRE_AFTER
from stead.testing.calendar import continues, due_ms_of, has_calendar, next_ms_of
from stead.testing.connections import FakeClient


def expire_after_ms(declared: EntityType) -> int | None:
    """The setting of a type; for a workflow, its retention."""
    return next((int(setting.value) for setting in declared.settings if setting.name == EXPIRE_AFTER), None)


def order_among(changes: list[TimerChange]) -> TimerChange | None:
    """What a command tells the host about its entity's end."""
    return next((change for change in changes if not change.name), None)


class Schedule:
    def __init__(self, declared: EntityType) -> None:
        self._timers: dict[str, tuple[int, Timer]] = {}
        self._declared = declared
        self.clients: dict[str, FakeClient] = {}
        self.end()

    def copy(self) -> Schedule:
        other = copy(self)
        other._timers = dict(self._timers)
        other.clients = {key: copy(client) for key, client in self.clients.items()}
        return other

    def end(self) -> None:
        """The entity no longer exists."""
        self._timers.clear()
        for client in self.clients.values():
            client.lose_entity()
        self._idle_ms = expire_after_ms(self._declared)
        self._written_ms: int | None = None
        #: Whether the test has given it a past, and may still set the clock.
        self.is_given = False

    def date_given(self, now_ms: int) -> None:
        if self.is_given:
            self.is_given, self._written_ms = False, now_ms

    def expiry_ms(self, now_ms: int) -> int | None:
        """When the entity expires unless it is written to before."""
        written_ms = now_ms if self.is_given else self._written_ms
        return None if written_ms is None or self._idle_ms is None else written_ms + self._idle_ms

    def store(self, outcome: Outcome, now_ms: int) -> None:
        """Does with the outcome of a command what a host does."""
        self.date_given(now_ms)
        order = order_among(outcome.timers)
        if isinstance(outcome.state_change, Deleted):
            self.end()
        else:
            if order is not None:
                self._idle_ms = None if order.timer is None else order.timer.due.value
            is_renewed = order is not None and self._written_ms is not None
            if is_renewed or outcome.events or isinstance(outcome.state_change, Updated):
                self._written_ms = now_ms
        if order != ERASE:
            self._change([change for change in outcome.timers if change.name], now_ms)

    def _change(self, changes: list[TimerChange], now_ms: int) -> None:
        for change in changes:
            old = self._timers.pop(change.name, None)
            if (timer := change.timer) is None:
                continue
            if old is not None and old[0] <= now_ms and continues(timer, old[1], now_ms):
                self._timers[change.name] = old[0], timer
            else:
                self._timers[change.name] = due_ms_of(timer, now_ms), timer

    def take(self, now_ms: int, until_ms: int) -> tuple[str, int, Timer, int | None] | None:
        """Takes the first timer that is due until then, with its name, its time and that of its calendar. One that repeats is
        set again. One that is due after the expiry is not taken; an earlier one may renew the entity."""
        if (expiry_ms := self.expiry_ms(now_ms)) is not None:
            until_ms = min(until_ms, expiry_ms)
        name = min(self._timers, key=lambda name: self._timers[name][0], default=None)
        if name is None or self._timers[name][0] > until_ms:
            return None
        due_ms, timer = self._timers.pop(name)
        at_ms = max(now_ms, due_ms)
        if timer.every_ms is not None:
            self._timers[name] = at_ms + timer.every_ms, timer
        if not has_calendar(timer):
            return name, at_ms, timer, None
        # The test may have set the clock past several times, as an outage does.
        while (next_ms := next_ms_of(timer, due_ms)) <= at_ms:
            due_ms = next_ms
        self._timers[name] = next_ms, timer
        return name, at_ms, timer, due_ms
