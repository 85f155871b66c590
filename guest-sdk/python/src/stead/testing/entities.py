"""Event-sourced entities under test."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Any, Generic, Self, TypeVar

from stead._ambient import Ambient, seed_of
from stead._contract import NO_ANSWER, UNCHANGED, Answer, Command, Deleted, Encoded, Entry, Outcome, Target
from stead._picture import fields
from stead._uncalled import is_connection
from stead.call import CLAIM, CONNECTION, PLANNED_MS, SETTING, STREAM_TURN, TIMER, Claims, Duration, Metadata, whole_ms
from stead.entity import EventSourced, EventSourcedInstance, snapshots_of
from stead.function import Method, encoded
from stead.message import Message, encode
from stead.rejection import Rejected
from stead.testing.calendar import called_by
from stead.testing.clients import ConnectedClient
from stead.testing.connections import FakeConnections
from stead.testing.determinism import ONLY_APPLY, elsewhere, must_agree, other_times
from stead.testing.host import FakeHost
from stead.testing.schedule import Schedule
from stead.testing.then import Then, method_of
from stead.testing.together import run_together

C = TypeVar("C")
E = TypeVar("E", bound=EventSourced)
R = TypeVar("R")
T = TypeVar("T")

FIRED_MAX = 10_000


class Scenario:
    """What the scenarios of all kinds can set for the next commands."""

    def __init__(self) -> None:
        self._now_ms = 0
        #: Whether the test has chosen the time. Until then `time` and `datetime` show the real one.
        self._has_time = False
        self._seed = 0
        self._metadata: list[Entry] = []
        self._settings: dict[str, str] = {}

    def at_ms(self, now_ms: int) -> Self:
        """The time of the next commands, in milliseconds since 1970; the default is 0."""
        self._now_ms, self._has_time = now_ms, True
        return self

    def with_seed(self, seed: int) -> Self:
        """The seed for the random numbers of the next commands; the default is 0."""
        self._seed = seed
        return self

    def with_setting(self, name: str, value: str) -> Self:
        """Gives the next commands a setting."""
        self._settings[name] = value
        return self

    def with_metadata(self, metadata: dict[str, str]) -> Self:
        """The metadata of the next commands; the default is none. An event has its CloudEvents attributes, such as
        `ce-subject`."""
        self._metadata = [Entry(name, value) for name, value in metadata.items()]
        return self

    def _command(self, method: str, request: Message | None) -> Command:
        payload = b"" if request is None else encode(request)
        settings = [Entry(SETTING + name, value) for name, value in self._settings.items()]
        return Command(method, payload, self._metadata + settings, "test", self._now_ms, self._seed)

    def _run(
        self, host: FakeHost, handle: Callable[[Command], Outcome], method: Method, request: Any
    ) -> tuple[Answer | Rejected, Outcome]:
        """Runs a command of an entity. The outcome of a rejected command is empty."""
        with host.standing_in(), Ambient(self._now_ms if self._has_time else None, None):
            try:
                outcome = handle(self._command(method.rpc.name, request))
            except Rejected as rejected:
                return rejected, Outcome(NO_ANSWER, [], [], UNCHANGED, [])
        return outcome.answer, outcome


class TimedScenario(Scenario):
    """An entity that can have timers, and expire."""

    when: Any

    def __init__(self, function: Any, entity_id: str) -> None:
        super().__init__()
        self._function = function
        self._id = entity_id
        self._schedule = Schedule(function._declared)
        self._participants: list[TimedScenario] = []
        #: The outcomes of the timers that the last `advance` has fired.
        self.fired: list[Then[Any, Any]] = []
        #: Whether the entity expired during the last `advance`.
        self.expired = False

    @property
    def expires_at_ms(self) -> int | None:
        """When the entity expires unless it is written to before, in milliseconds since 1970. What is `given` counts as
        written when the next command or `advance` begins."""
        return self._schedule.expiry_ms(self._now_ms)

    def advance(self, duration: Duration) -> Self:
        """Lets time pass, in seconds or as a `timedelta`. Each timer that becomes due sends its command, at its time.
        If the entity expires, its timers end, and later commands find a new one."""
        metadata, until_ms = self._metadata, self._now_ms + whole_ms(duration)
        self.fired = []
        self._schedule.date_given(self._now_ms)
        while (due := self._schedule.take(self._now_ms, until_ms)) is not None:
            name, at_ms, timer, planned_ms = due
            if len(self.fired) == FIRED_MAX:
                raise AssertionError(f"the timer {name!r} still fires after {FIRED_MAX} commands; advance by less")
            method = self._function._methods[called_by(timer)]
            planned = {} if planned_ms is None else {PLANNED_MS: str(planned_ms)}
            self.at_ms(at_ms).with_metadata({TIMER: name, **planned})
            self.fired.append(self.when(method.handler, method.read(timer.payload)))
        self._metadata = metadata
        expiry_ms = self.expires_at_ms
        self.expired = expiry_ms is not None and expiry_ms <= until_ms
        if self.expired:
            self._schedule.end()
            self._forget()
        return self.at_ms(until_ms)

    def with_participants(self, *scenarios: TimedScenario) -> Self:
        """Adds the scenarios of entities that run the calls of `ctx.together`. Once a scenario has a participant,
        every call within the module needs one. Without any, the calls are not run, and count as accepted."""
        self._participants += scenarios
        return self

    def connect(self, handler: Callable[..., Any], opening: Message, claims: Claims | None = None) -> ConnectedClient:
        """Opens a connection: `ada = room.connect(Room.join, Input(room="lobby"), {"sub": "ada"})`."""
        method = method_of(self._function, handler)
        if not is_connection(self._function._kind, method.rpc):
            raise TypeError(f"{method.rpc.name} is no connection; run it with `when`")
        return ConnectedClient(self, method, opening, claims)

    def _connection_turn(self, connection_id: str, turn: str, request: Message | None) -> Then[Self, Any]:
        client = self._schedule.clients[connection_id]
        metadata = self._metadata
        self._metadata = [Entry(CONNECTION, connection_id), Entry(STREAM_TURN, turn), *client.claims]
        if turn == "opened":
            self._metadata += [entry for entry in metadata if not entry.name.startswith(CLAIM)]
        elif turn == "closed":
            client.phase = "ended"
        try:
            return self._atomically(self._function._methods[client.method], request)
        finally:
            self._metadata = metadata

    def _run_closes(self) -> None:
        """Runs the closing turns of the connections that the entity or a participant has ended."""
        for scenario in (self, *self._participants):
            while closing := [key for key, client in scenario._schedule.clients.items() if client.phase == "closing"]:
                scenario._connection_turn(closing[0], "closed", None)

    def _when(self, handler: Callable[..., Any], request: Any) -> Then[Self, Any]:
        outcome = self._atomically(method_of(self._function, handler), request)
        self._run_closes()
        return outcome

    def _run(
        self, host: FakeHost, handle: Callable[[Command], Outcome], method: Method, request: Any
    ) -> tuple[Answer | Rejected, Outcome]:
        host.connections = FakeConnections(self._schedule.clients, Metadata(self._metadata).get(CONNECTION))
        result, outcome = super()._run(host, handle, method, request)
        if not isinstance(result, Rejected):
            host.connections.finish(result)
            self._schedule.clients = host.connections.clients
        return result, outcome

    def _atomically(self, method: Method, request: Any) -> Then[Self, Any]:
        """Runs a command with its calls in `together`: all take effect, or none."""
        self._schedule.date_given(self._now_ms)
        undo = self._save()
        try:
            turn = self._turn(method, request)
            if turn._together:
                run_together(self, turn, self._participants)
        except Exception as error:
            undo()
            if not isinstance(error, Rejected):
                raise
            return Then(self, method, self._now_ms, error, FakeHost(), effects=[])
        return turn

    def _take_part(self, target: Target, now_ms: int) -> Then[Any, Any]:
        method, metadata = self._function._methods[target.method], self._metadata
        if now_ms != self._now_ms:
            self.at_ms(now_ms)
        self._metadata = [entry for entry in target.metadata if not entry.name.startswith("stead-")]
        try:
            return self._turn(method, method.read(target.payload))
        finally:
            self._metadata = metadata

    def _turn(self, method: Method, request: Any) -> Then[Self, Any]:
        """Runs a command as if it named no calls in `together`."""
        raise NotImplementedError

    def _save(self) -> Callable[[], None]:
        """Returns a function that undoes the later commands."""
        raise NotImplementedError

    def _forget(self) -> None:
        """Makes it an entity without events or a state."""
        raise NotImplementedError

    def _created(self, instance: Callable[[Any, str], T]) -> T:
        """As in a host, `__init__` gets the same random numbers each time. Its clock differs."""
        with Ambient(int(time.time() * 1000), seed_of(self._id)):
            return instance(self._function, self._id)


class EntityScenario(TimedScenario, Generic[E]):
    """An event-sourced entity and its journal."""

    def __init__(self, function: type[E], entity_id: str) -> None:
        super().__init__(function, entity_id)
        snapshots_of(function)
        self._journal: list[tuple[Encoded, int]] = []
        self._live = self._replayed([])
        self._empty = self._unused()

    def given(self, *events: Message) -> Self:
        """Applies events that were stored earlier. They may be older ones, which become new ones. They have the
        scenario's present time."""
        stored = [(encoded(event), self._now_ms) for event in events]
        self._live.apply(stored)
        self._journal += stored
        self._schedule.is_given |= bool(events)
        return self

    def when(self, handler: Callable[[E, Any, C], R], request: C) -> Then[Self, R]:
        """Runs one command: `when(Cart.add_item, api.AddLineItem(..))`."""
        return self._when(handler, request)

    def _save(self) -> Callable[[], None]:
        schedule, journal = self._schedule.copy(), list(self._journal)

        def undo() -> None:
            self._schedule, self._journal, self._live = schedule, journal, self._replayed(journal)

        return undo

    def _turn(self, method: Method, request: Any) -> Then[Self, Any]:
        snapshot = self._live.snapshot()
        host = FakeHost()
        result, outcome = self._run(host, self._live.handle, method, request)
        stored = [(event, self._now_ms) for event in outcome.events]
        self._journal += stored
        self._schedule.store(outcome, self._now_ms)
        self._check(method.rpc.attribute, snapshot, stored)
        effects, events, change, timers = outcome.effects, outcome.events, outcome.state_change, outcome.timers
        if isinstance(change, Deleted):
            self._forget()
        return Then(
            self, method, self._now_ms, result, host, effects=effects, events=events, change=change, timers=timers
        )

    @property
    def state(self) -> E:
        """The entity."""
        return self._live.state  # type: ignore[return-value]

    def _forget(self) -> None:
        self._journal, self._live = [], self._replayed([])

    def _replayed(self, events: list[tuple[Encoded, int]]) -> EventSourcedInstance:
        instance = self._created(EventSourcedInstance)
        instance.apply(events)
        return instance

    def _unused(self) -> dict[str, str]:
        """The fields of an entity without events."""
        with Ambient(0, None):
            return fields(self._replayed([]).state)

    def _check(self, handler: str, snapshot: Encoded | None, events: list[tuple[Encoded, int]]) -> None:
        def other_state(what: str) -> Callable[[str, str, str], str]:
            return lambda field, live, found: (
                f"{what} another state than the live entity has: after {handler}, {field} is {live}, but the events "
                f"give {found}; {ONLY_APPLY}"
            )

        shared = "is shared with other entities, and has changed: give each entity its own, in `__init__`"
        must_agree(self._empty, self._unused(), lambda field, *_: f"{field} {shared}")
        live = fields(self._live.state)
        for now_ms in other_times(self._now_ms):
            with elsewhere(now_ms):
                replayed = self._replayed(self._journal)
            must_agree(live, fields(replayed.state), other_state("a replay of all events gives"))
        if snapshot is not None:
            with elsewhere():
                restored = self._replayed([])
                restored.restore(snapshot)
                restored.apply(events)
            must_agree(live, fields(restored.state), other_state("a snapshot and the events after it give"))
