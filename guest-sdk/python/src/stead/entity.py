"""Event-sourced entities."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any, ClassVar, NoReturn

from stead import _ambient
from stead._contract import DELETED, UNCHANGED, Command, Encoded, Outcome
from stead._handlers import async_method, missing_method, similar_name
from stead._picture import PICTURE, picture_outcome
from stead._picture_json import AS_JSON, json_outcome
from stead.call import Duration
from stead.context import Context
from stead.function import (
    SHARE_DEFAULT,
    Function,
    declare,
    encoded,
    find,
    is_async,
    once,
    parameter_types,
    read,
)
from stead.lifetime import lifetime_settings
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

    `expire_after` deletes an entity after so long without a write; by default nothing expires. `purge_after` is the time in
    which an operator can restore a deleted one, and may be 0 (the node's `--purge-after`, 7 days). `keep_events` or
    `keep_for`, not both, let the host trim the journal to at least so many of the newest events, or to those that are younger;
    they need `snapshot` and `restore`. Times are seconds or a `timedelta`, from 1 ms to 100 years.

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
        expire_after: Duration | None = None,
        purge_after: Duration | None = None,
        keep_events: int | None = None,
        keep_for: Duration | None = None,
        **other: Any,
    ) -> None:
        super().__init_subclass__(**other)
        if older is not None:
            cls._older = older
        settings = {"memory-max-mib": memory_max_mib, "deadline-ms": deadline_ms, "share": share}
        settings |= lifetime_settings(
            cls, journal, expire_after=expire_after, purge_after=purge_after, keep_events=keep_events, keep_for=keep_for
        )
        if keep_events is not None or keep_for is not None:
            _check_trimming(cls, "keep_events" if keep_for is None else "keep_for")
        declare(cls, journal, settings, snapshot_every=snapshot_every, passivate_after_ms=passivate_after_ms)

    def apply(self, event: Any, /) -> None:
        """Changes the state, as nothing else does: once when the event is new, and again at each replay. The type of
        `event` lists the events of the entity: `event: ItemAdded | ItemRemoved`.

        It depends on nothing but the state, the event and the clock, which shows the event's time. It accepts
        every event that was ever stored.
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
    if function.apply is EventSourced.apply:
        raise missing_method(function, "apply", "an event-sourced entity")
    if is_async(function.apply):
        raise async_method(function, "apply", "nothing would await it")
    return EventTypes(function.__qualname__, parameter_types(function.apply, 1), function._older)


def _check_trimming(function: type[EventSourced], setting: str) -> None:
    missing = [name for name in ("snapshot", "restore") if getattr(function, name) is getattr(EventSourced, name)]
    if missing:
        raise TypeError(
            f"{function.__qualname__} has {setting}, but no method `{'` and no `'.join(missing)}`; a snapshot takes the "
            "place of the trimmed events"
        )


def _check_pair(function: type[EventSourced]) -> None:
    """`snapshot` alone lets tools show the state. Beside a method with a name like `restore`, it is a slip."""
    for present, missing in (("snapshot", "restore"), ("restore", "snapshot")):
        has = {name for name in (present, missing) if getattr(function, name) is not getattr(EventSourced, name)}
        handlers = {method.rpc.attribute for method in function._methods.values()}
        others = [name for name in dir(function) if name[0] != "_" and name not in handlers]
        if has == {present} and (similar := similar_name(missing, others)) and callable(getattr(function, similar)):
            name = function.__qualname__
            raise TypeError(f"{name} has a method `{present}` but no `{missing}`; is `{similar}` misspelt?")


@once
def snapshots_of(function: type[EventSourced]) -> dict[str, type[Message]]:
    _check_pair(function)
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

    def apply(self, events: Iterable[tuple[Encoded, int]]) -> None:
        """Each event comes with its time."""
        types = events_of(self.function)
        known, state = types.known, self.state
        try:
            for event, at_ms in events:
                _ambient.event_ms = at_ms
                kind = known.get(event.type_name)
                if kind is not None:
                    state.apply(decode(kind, event.data))
                    continue
                for newer in types.read(event):
                    state.apply(newer)
        finally:
            _ambient.event_ms = None

    def handle(self, command: Command) -> Outcome:
        method = self.function._methods.get(command.method)
        if method is None:
            if command.method == PICTURE:
                return json_outcome(self.state) if command.payload == AS_JSON else picture_outcome(self.state)
            method = find(self.function, command.method)
        ctx = Context(self.service, self.id, command)
        reply = method.handler(self.state, ctx, method.read(command.payload))
        # From here on the command cannot be rejected: the events count.
        events = ctx._events
        ctx._is_closed = True
        try:
            _ambient.event_ms = command.now_ms
            for event in events:
                # What is stored, as at a replay: a float has lost digits, and a map its order.
                kind = events_of(self.function).known.get(event.type_name) or self._refuse(event.type_name)
                self.state.apply(decode(kind, event.data))
            _ambient.event_ms = None
            # After a deletion the host drops this instance.
            change = DELETED if ctx._ending else UNCHANGED
            return Outcome(method.answer(reply), ctx._effects, events, change, ctx._timer_changes())
        except Rejected as rejected:
            if events:
                raise method.rejected_late() from rejected
            raise
        finally:
            _ambient.event_ms = None

    def _refuse(self, type_name: str) -> NoReturn:
        name, kind = self.function.__qualname__, type_name.rpartition(".")[2]
        if type_name in events_of(self.function).older:
            raise TypeError(f"{name} emitted a {kind}, which is an older event: emit what it has become")
        raise TypeError(f"{name} emitted a {kind}, which is not among the types of the event in {name}.apply")

    def snapshot(self) -> Encoded | None:
        state = self.state.snapshot()
        return None if state is None else encoded(state)
