"""Value entities under test."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Generic, Self, TypeVar

from stead._contract import Unchanged
from stead.function import encoded
from stead.message import Message
from stead.testing.entities import Scenario
from stead.testing.host import FakeHost
from stead.testing.picture import picture
from stead.testing.then import Then, method_of
from stead.value import Value, ValueInstance

C = TypeVar("C")
R = TypeVar("R")
V = TypeVar("V", bound=Value)


class ValueScenario(Scenario, Generic[V]):
    """A value entity and its stored state."""

    def __init__(self, function: type[V], entity_id: str) -> None:
        super().__init__()
        self._function = function
        self._live = ValueInstance(function, entity_id)

    def given(self, state: Message) -> Self:
        """Loads a state that was stored earlier."""
        self._live.restore(encoded(state))
        return self

    def when(self, handler: Callable[[V, Any, C], R], request: C) -> Then[Self, R]:
        """Runs one command: `when(Cart.add_item, api.AddLineItem(..))`."""
        method = method_of(self._function, handler)
        host = FakeHost()
        before = picture(self._live.entity)
        result, outcome = self._run(host, self._live.handle, method, request)
        effects, change, timers = outcome.effects, outcome.state_change, outcome.timers
        changed = encoded(self._live.entity.state) != encoded(before[1]["state"])
        if changed and isinstance(change, Unchanged):
            raise AssertionError("the handler has changed `self.state` itself: pass the new state to `ctx.update`")
        return Then(self, method, self._now_ms, result, host, effects=effects, change=change, timers=timers)

    @property
    def state(self) -> Any:
        """The stored state."""
        return self._live.entity.state
