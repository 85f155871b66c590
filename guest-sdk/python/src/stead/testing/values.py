"""Value entities under test."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Generic, Self, TypeVar

from stead._picture import fields
from stead.function import Method, encoded
from stead.message import Message
from stead.testing.determinism import must_agree
from stead.testing.entities import TimedScenario
from stead.testing.host import FakeHost
from stead.testing.then import Then
from stead.value import Value, ValueInstance

C = TypeVar("C")
R = TypeVar("R")
V = TypeVar("V", bound=Value)


class ValueScenario(TimedScenario, Generic[V]):
    """A value entity and its stored state."""

    def __init__(self, function: type[V], entity_id: str) -> None:
        super().__init__(function, entity_id)
        self._live = self._created(ValueInstance)
        self._empty = fields(self._live.entity)

    def given(self, state: Message) -> Self:
        """Loads a state that was stored earlier."""
        self._live.restore(encoded(state))
        self._schedule.is_given = True
        return self

    def when(self, handler: Callable[[V, Any, C], R], request: C) -> Then[Self, R]:
        """Runs one command: `when(Cart.add_item, api.AddLineItem(..))`."""
        return self._when(handler, request)

    def _save(self) -> Callable[[], None]:
        schedule, stored = self._schedule.copy(), self._live.stored

        def undo() -> None:
            self._schedule = schedule
            self._live.restore(stored)

        return undo

    def _turn(self, method: Method, request: Any) -> Then[Self, Any]:
        host = FakeHost()
        self._live.slip_prefix = "warning: "
        result, outcome = self._run(host, self._live.handle, method, request)
        effects, change, timers = outcome.effects, outcome.state_change, outcome.timers
        self._schedule.store(outcome, self._now_ms)
        loaded = self._created(ValueInstance)
        self._unchanged(method.rpc.attribute, self._empty, loaded)
        loaded.restore(self._live.stored)
        self._unchanged(method.rpc.attribute, fields(self._live.entity), loaded)
        return Then(self, method, self._now_ms, result, host, effects=effects, change=change, timers=timers)

    def _forget(self) -> None:
        self._live = self._created(ValueInstance)

    def _unchanged(self, handler: str, found: dict[str, str], loaded: ValueInstance) -> None:
        advice = "itself, and that is not stored: pass the new state to `ctx.update`"
        must_agree(found, fields(loaded.entity), lambda field, *_: f"{handler} has changed `self.{field}` {advice}")

    @property
    def state(self) -> Any:
        """The stored state."""
        return self._live.entity.state
