"""Event-sourced entities."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, ClassVar

from stead._contract import UNCHANGED, Command, Encoded, Outcome
from stead.context import Context
from stead.function import SHARE_DEFAULT, Function, declare, encoded, find, once, parameter_types, read
from stead.message import Message, decode
from stead.older import EventTypes, Older
from stead.rejection import Rejected


class EventSourced(Function):
    """An entity whose state follows from its events:

        class Cart(EventSourced, api.ShoppingCart, journal="shopping-cart"): ..

    A new object, made without arguments, is the entity before its first event. Handlers read it and emit events; only
    `apply` changes it.

    In the class statement, `journal` names where the events are stored, and must never change. `snapshot_every` takes a
    snapshot every so many events (100), `passivate_after_ms` removes an idle entity from memory (30,000), `deadline_ms`
    limits a command (1,000), and `memory_max_mib` the memory of a Python interpreter (64), which up to `share` entities
    use together (64).

    `older` has a function for each event type that was replaced: `older=[item_added]`, with `def item_added(old: ItemAdded)
    -> ItemAddedV2`. It returns a new event, several in a list, or None. They may be older ones again that have a function.
    """

    _kind = "event-sourced"
    _older: ClassVar[Sequence[Older]] = ()

    def __init_subclass__(
        cls,
        *,
        journal: str | None = None,
        snapshot_every: int = 0,
        passivate_after_ms: int = 0,
        memory_max_mib: int | None = None,
        deadline_ms: int | None = None,
        share: int = SHARE_DEFAULT,
        older: Sequence[Older] | None = None,
        **other: Any,
    ) -> None:
        super().__init_subclass__(**other)
        if older is not None:
            cls._older = older
        settings = {"memory-max-mib": memory_max_mib, "deadline-ms": deadline_ms, "share": share}
        declare(cls, journal, settings, snapshot_every=snapshot_every, passivate_after_ms=passivate_after_ms)

    def apply(self, event: Any, /) -> None:
        """Changes the state, as nothing else does: once when the event is new, and again at each replay. The type of
        `event` lists the events of the entity: `event: ItemAdded | ItemRemoved`.

        It depends on nothing but the state and the event, and accepts every event that was ever stored.
        """
        raise NotImplementedError(f"{type(self).__qualname__} has no method `apply`")

    def snapshot(self) -> Message | None:
        """The state as a message, which saves the next activation from applying all events. None if that would not be
        faster."""
        return None

    def restore(self, state: Any, /) -> None:
        """Replaces the state by one that `snapshot` returned, perhaps in an older version of this code. If it raises a
        `ValueError`, the host applies every event to a new object instead."""
        raise ValueError(f"{type(self).__qualname__} has no method `restore`")


@once
def events_of(function: type[EventSourced]) -> EventTypes:
    return EventTypes(function.__qualname__, parameter_types(function.apply, 1), function._older)


@once
def snapshots_of(function: type[EventSourced]) -> dict[str, type[Message]]:
    return {} if function.restore is EventSourced.restore else parameter_types(function.restore, 1)


class EventSourcedInstance:
    """An event-sourced entity in memory."""

    __slots__ = ("function", "service", "id", "state")

    def __init__(self, function: type[EventSourced], entity_id: str) -> None:
        self.function = function
        self.service = function._declared.service
        self.id = entity_id
        self.state = function()

    def restore(self, state: Encoded) -> None:
        self.state.restore(read(snapshots_of(self.function), state, "the snapshot"))

    def apply(self, events: list[Encoded]) -> None:
        types = events_of(self.function)
        for event in events:
            kind = types.known.get(event.type_name)
            if kind is not None:
                self.state.apply(decode(kind, event.data))
                continue
            for newer in types.read(event):
                self.state.apply(newer)

    def handle(self, command: Command) -> Outcome:
        method = self.function._methods.get(command.method) or find(self.function, command.method)
        ctx = Context(self.service, self.id, command)
        reply = method.handler(self.state, ctx, method.read(command.payload))
        # From here on the command cannot be rejected: the events count.
        events: list[Encoded] = []
        for event in ctx._events:
            types = events_of(self.function)
            if event.__type_name__ not in types.known:
                name, kind = self.function.__qualname__, type(event).__qualname__
                if event.__type_name__ in types.older:
                    raise TypeError(f"{name} emitted a {kind}, which is an older event: emit what it has become")
                raise TypeError(f"{name} emitted a {kind}, which is not among the types of the event in {name}.apply")
            events.append(encoded(event))
        try:
            for event in ctx._events:
                self.state.apply(event)
            return Outcome(method.answer(reply), ctx._effects, events, UNCHANGED, ctx._timers)
        except Rejected as rejected:
            if events:
                raise method.rejected_late() from rejected
            raise

    def snapshot(self) -> Encoded | None:
        state = self.state.snapshot()
        return None if state is None else encoded(state)
