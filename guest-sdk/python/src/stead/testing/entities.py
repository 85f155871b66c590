"""Event-sourced entities under test."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Generic, Self, TypeVar

from stead._contract import NO_ANSWER, UNCHANGED, Answer, Command, Encoded, Entry, Outcome
from stead.entity import EventSourced, EventSourcedInstance
from stead.function import Method, encoded
from stead.message import Message, encode
from stead.rejection import Rejected
from stead.testing.host import FakeHost
from stead.testing.picture import picture
from stead.testing.then import Then, method_of

C = TypeVar("C")
E = TypeVar("E", bound=EventSourced)
R = TypeVar("R")


class Scenario:
    """What the scenarios of all kinds can set for the next commands."""

    def __init__(self) -> None:
        self._now_ms = 0
        self._seed = 0
        self._metadata: list[Entry] = []

    def at_ms(self, now_ms: int) -> Self:
        """The time of the next commands, in milliseconds since 1970; the default is 0."""
        self._now_ms = now_ms
        return self

    def with_seed(self, seed: int) -> Self:
        """The seed for the random numbers of the next commands; the default is 0."""
        self._seed = seed
        return self

    def with_metadata(self, metadata: dict[str, str]) -> Self:
        """The metadata of the next commands; the default is none. An event has its CloudEvents attributes, such as
        `ce-subject`."""
        self._metadata = [Entry(name, value) for name, value in metadata.items()]
        return self

    def _command(self, method: str, request: Message | None) -> Command:
        payload = b"" if request is None else encode(request)
        return Command(method, payload, self._metadata, "test", self._now_ms, self._seed)

    def _run(
        self, host: FakeHost, handle: Callable[[Command], Outcome], method: Method, request: Any
    ) -> tuple[Answer | Rejected, Outcome]:
        """Runs a command of an entity. The outcome of a rejected command is empty."""
        with host.standing_in():
            try:
                outcome = handle(self._command(method.rpc.name, request))
            except Rejected as rejected:
                return rejected, Outcome(NO_ANSWER, [], [], UNCHANGED, [])
        return outcome.answer, outcome


class EntityScenario(Scenario, Generic[E]):
    """An event-sourced entity and its journal."""

    def __init__(self, function: type[E], entity_id: str) -> None:
        super().__init__()
        self._function = function
        self._id = entity_id
        self._journal: list[Encoded] = []
        self._live = EventSourcedInstance(function, entity_id)

    def given(self, *events: Message) -> Self:
        """Applies events that were stored earlier. They may be older ones, which become new ones."""
        stored = [encoded(event) for event in events]
        self._live.apply(stored)
        self._journal += stored
        return self

    def when(self, handler: Callable[[E, Any, C], R], request: C) -> Then[Self, R]:
        """Runs one command: `when(Cart.add_item, api.AddLineItem(..))`."""
        method = method_of(self._function, handler)
        before = self._replayed(self._journal)
        host = FakeHost()
        result, outcome = self._run(host, self._live.handle, method, request)
        self._journal += outcome.events
        self._check(before, outcome.events)
        effects, events, timers = outcome.effects, outcome.events, outcome.timers
        return Then(self, method, self._now_ms, result, host, effects=effects, events=events, timers=timers)

    @property
    def state(self) -> E:
        """The entity."""
        return self._live.state  # type: ignore[return-value]

    def _replayed(self, events: list[Encoded]) -> EventSourcedInstance:
        instance = EventSourcedInstance(self._function, self._id)
        instance.apply(events)
        return instance

    def _check(self, before: EventSourcedInstance, events: list[Encoded]) -> None:
        live = picture(self._live.state)
        replayed = picture(self._replayed(self._journal).state)
        if replayed != live:
            raise AssertionError(
                f"a replay of all events gives {replayed}, but the live entity is {live}: only `apply` may change it, and it "
                "may depend on nothing but state and event"
            )
        snapshot = before.snapshot()
        if snapshot is None:
            return
        restored = EventSourcedInstance(self._function, self._id)
        restored.restore(snapshot)
        restored.apply(events)
        found = picture(restored.state)
        if found != live:
            raise AssertionError(f"a snapshot and the events after it give {found}, but the live entity is {live}")
