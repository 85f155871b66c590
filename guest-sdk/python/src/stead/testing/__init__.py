"""Tests of functions without WebAssembly and without a host: given events or a state, when a command arrives, then these
events, effects and replies.

    def test_a_removed_item_is_gone() -> None:
        (
            scenario(Cart, "ada")
            .given(added("kettle", 1))
            .when(Cart.remove_item, api.RemoveLineItem(user_id="ada", product_id="kettle"))
            .then(stored.ItemRemoved(product_id="kettle"))
            .when(Cart.get_cart, api.GetShoppingCart(user_id="ada"))
            .then_reply(api.Cart())
        )

`fixtures(Cart, "tests/fixtures")` folds the journals of a host, which `stead fixtures SERVICE --out DIR` exports.
`start_host()` runs the real component instead.

Every scenario also checks what the host relies on: messages survive their encoding, a rejected command changes nothing, and a
replay gives the state of the live entity.
"""

from __future__ import annotations

from typing import Any, TypeVar, overload

from stead.action import Action
from stead.entity import EventSourced
from stead.replicated import Replicated
from stead.testing.actions import ActionScenario
from stead.testing.entities import EntityScenario
from stead.testing.expected import effect, no_timer, timer
from stead.testing.fixtures import fixtures
from stead.testing.replicated import ReplicatedScenario
from stead.testing.started_host import StartedHost, start_host
from stead.testing.then import Then
from stead.testing.values import ValueScenario
from stead.testing.views import fold_view
from stead.testing.web import HttpScenario, http_scenario
from stead.testing.workflows import WorkflowScenario
from stead.value import Value
from stead.workflow import Workflow

__all__ = [
    "ActionScenario",
    "EntityScenario",
    "HttpScenario",
    "ReplicatedScenario",
    "StartedHost",
    "Then",
    "ValueScenario",
    "WorkflowScenario",
    "effect",
    "fixtures",
    "fold_view",
    "http_scenario",
    "no_timer",
    "scenario",
    "start_host",
    "timer",
]

E = TypeVar("E", bound=EventSourced)
V = TypeVar("V", bound=Value)
R = TypeVar("R", bound=Replicated)
A = TypeVar("A", bound=Action)


@overload
def scenario(function: type[E], entity_id: str) -> EntityScenario[E]: ...


@overload
def scenario(function: type[V], entity_id: str) -> ValueScenario[V]: ...


@overload
def scenario(function: type[R], entity_id: str) -> ReplicatedScenario[R]: ...


@overload
def scenario(function: type[Workflow], entity_id: str) -> WorkflowScenario: ...


@overload
def scenario(function: type[A]) -> ActionScenario[A]: ...


def scenario(function: type[Any], entity_id: str = "") -> Any:
    """A function under test: an entity before its first event or state, a workflow that has not been started, or an
    action."""
    kinds: dict[type, Any] = {
        EventSourced: EntityScenario,
        Value: ValueScenario,
        Replicated: ReplicatedScenario,
        Workflow: WorkflowScenario,
    }
    for kind, made in kinds.items():
        if issubclass(function, kind):
            return made(function, entity_id)
    if issubclass(function, Action):
        return ActionScenario(function)
    raise TypeError(f"{function.__qualname__} is no entity, workflow or action; for a view use `fold_view`")
