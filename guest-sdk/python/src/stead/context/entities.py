"""The contexts of entities, which collect the changes of a command."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime
from typing import Any, Generic, Literal, TypeVar, cast, overload

from stead import _host
from stead._contract import NO_ANSWER, AfterMs, AtMs, Encoded, Timer, TimerChange
from stead.call import (
    CONNECTION,
    STREAM_TURN,
    TIMER,
    Call,
    Duration,
    StreamedCall,
    first_request,
    whole_ms,
    with_calendar,
)
from stead.connections import Connections
from stead.context.base import EPOCH, AnyContext
from stead.lifetime import ERASE, NEVER_EXPIRE, expire_order, without_lifetime
from stead.message import Message, encode

R = TypeVar("R")
S = TypeVar("S", bound=Message)


class EntityContext(AnyContext):
    """What the contexts of entities have: atomic commands, connections, timers, and the end of the entity."""

    _timers: list[TimerChange] = []
    _ending: Literal["deleted", "erased"] | None = None
    _expiry: TimerChange | None = None
    #: Whether the handler has returned.
    _is_closed = False

    def together(self, call: Call[Any]) -> None:
        """Names a call of another event-sourced or value entity, which takes effect with this command or not at all. A
        command may name 128. They run when the handler has returned, and their replies are dropped. If one is rejected,
        the caller gets that rejection, and nothing is stored."""
        self._must_be_open("together(..)")
        _host.current.together(call._target())

    @overload
    def connections(self, method: Callable[[Any], StreamedCall[R]]) -> Connections[R, None]: ...

    @overload
    def connections(self, method: Callable[[Any], StreamedCall[R]], attached: type[S]) -> Connections[R, S]: ...

    def connections(
        self, method: Callable[[Any], StreamedCall[R]], attached: type[Message] | None = None
    ) -> Connections[R, Any]:
        """This entity's connections of a method, in any of its commands: `ctx.connections(RoomsClient.join, Member)`.
        `attached` is the type of their attachments. A connection outlasts a deploy, so keep that type compatible."""
        if hasattr(method, "__rpc__") or hasattr(method, "__self__"):
            raise TypeError("ctx.connections takes the method of the service's client, such as RoomsClient.join")
        call = first_request("connections", method(None))
        if call.service != self._service:
            raise TypeError(f"only an entity of {call.service} reaches its connections; call a command of that entity")
        return Connections(call, attached, lambda: self._is_closed)

    @property
    def connection_id(self) -> str:
        """The id of the connection whose turn this is. It is an error in any other command."""
        found = self.metadata.get(CONNECTION)
        if found is None:
            raise TypeError("only the handlers of a connection have a connection_id")
        return found

    def timer(
        self,
        name: str,
        call: Call[Any],
        *,
        after: Duration | None = None,
        at: datetime | None = None,
        every: Duration | None = None,
        cron: str | None = None,
        zone: str | None = None,
    ) -> None:
        """Sets a timer of this entity, which is stored with the change of this command. An existing timer of that
        name is replaced.

        It fires `after` a time or `at` one, or repeats `every` so often, at least 100 ms, until it is cancelled.
        `call` is a call of a unary method of the entity's own service; the entity receives it as a command.

        `cron="0 9 * * MON-FRI", zone="Europe/Berlin"` repeats it by a calendar, from now or from `after` or `at`. The
        handler finds the time in `planned_time`. The command fails and changes nothing if the expression or the zone is
        wrong.
        """
        target = call._target()
        if call.service != self._service:
            raise ValueError(
                f"the timer {name!r} of a {self._service} cannot carry a command for {call.service}; add an effect "
                "when the timer fires"
            )
        every_ms = None if every is None else whole_ms(every)
        due: AfterMs | AtMs = AfterMs(whole_ms(after) if after is not None else every_ms or 0)
        if at is not None:
            due = AtMs(whole_ms(at - EPOCH))
        self._change(TimerChange(name, Timer(due, every_ms, with_calendar(target.method, cron, zone), target.payload)))

    def cancel_timer(self, name: str) -> None:
        """Cancels the timer of this name, if there is one."""
        self._change(TimerChange(name, None))

    def _change(self, change: TimerChange) -> None:
        if not change.name:
            # The host would take it for an order about the entity's expiry.
            raise ValueError("the timer's name is empty; it must have 1 to 256 bytes")
        if not self._timers:
            self._timers = []
        self._timers.append(change)

    @property
    def fired_timer(self) -> str | None:
        """The name of the timer that sent this command; None if a caller did."""
        return self.metadata.get(TIMER)

    def delete(self) -> None:
        """Deletes the entity when the handler has returned: later commands find a new one. Its earlier timers and its
        expiry end; the effects and timers of this command stay. An operator can restore it until its data is purged, after
        the `purge_after` of its class statement.

        An event-sourced entity stores the events of this command first, so consumers get them, and `reply_with` sees the
        state after them. For a value entity it sees no state.
        """
        self._must_be_open("delete()")
        self._ending = self._ending or "deleted"

    def erase(self) -> None:
        """Deletes the entity, and removes its data from every place that the host controls before the reply leaves.
        Nothing brings it back. The events and timers of this command are not stored. Its effects are delivered, and its
        reply is kept for a repeated request: put no personal data into them.

        If the entity has forks, the caller gets FAILED_PRECONDITION and nothing
        changes.
        """
        self._must_be_open("erase()")
        self._ending = "erased"

    def expire_after(self, idle: Duration) -> None:
        """From now on, the entity is deleted after so long without a write: seconds or a `timedelta`, 1 ms to 100 years.
        That replaces the `expire_after` of its class statement until a command changes it or the entity is deleted.

        A write is a command that stores an event or a state, or that calls this method. Calling it in every command costs
        nothing.
        """
        self._expiry = expire_order(idle)

    def never_expire(self) -> None:
        """From now on, the entity does not expire, whatever its class statement or an earlier command says."""
        self._expiry = NEVER_EXPIRE

    def _must_be_open(self, call: str) -> None:
        if self._is_closed:
            raise TypeError(f"call ctx.{call} before the handler returns")

    def _timer_changes(self) -> list[TimerChange]:
        """The command's timers, and its order to the host if it has one."""
        if self._ending is None:
            return self._timers if self._expiry is None else [*self._timers, self._expiry]
        # An expiry ends with its entity.
        return [*self._timers, ERASE] if self._ending == "erased" else self._timers


class Context(EntityContext):
    """A command of an event-sourced entity."""

    _events: list[Encoded] = []

    def emit(self, event: Message) -> None:
        """Adds an event as it is now, at most 1,000 in a command. When the handler has returned, `apply` receives them
        in this order; all or none of them are stored, before the caller gets its answer. It is an error after
        `delete` or `erase`."""
        if self._is_closed or self._ending:
            self._must_be_open("emit(..)")
            raise TypeError(f"the command emits an event after it has {self._ending} its entity; emit it before")
        if not self._events:
            self._events = []
        self._events.append(Encoded(event.__type_name__, encode(event)))


class ValueContext(EntityContext, Generic[S]):
    """A command of a value entity."""

    _new: S | None = None

    #: Whether the entity has a state.
    exists = False

    def update(self, state: S) -> None:
        """Replaces the state when the handler has returned. Of the updates and deletions of a command, the last one
        counts. It is an error after `erase`."""
        if self._is_closed or self._ending == "erased":
            self._must_be_open("update(..)")
            raise TypeError(
                "the command updates the state after it has erased its entity; store it with another command"
            )
        # Code without type checks may delete with None.
        self._ending, self._new = "deleted" if state is None else None, state


@without_lifetime("a replicated entity has delete_forever")
class ReplicatedContext(AnyContext):
    """A command of a replicated entity. Its effects are not stored together with its change."""

    _deleted = False
    _ended = False

    def delete_forever(self) -> None:
        """Deletes the entity. Later commands are rejected, and concurrent changes of other nodes are lost."""
        self._deleted = True

    @property
    def stream_turn(self) -> Literal["opened", "changed", "cancelled"]:
        """Why the handler of a method with the option `(stead.streamed_command)` runs. A `changed` turn must not change
        data."""
        return cast(Literal["opened", "changed", "cancelled"], self.metadata.get(STREAM_TURN) or "opened")

    def end_stream(self) -> None:
        """Ends the stream of a streamed command after the reply of this turn. No further turn follows."""
        self._ended = True

    def nothing(self) -> Any:
        """Ends a turn of a streamed command without a message: `return ctx.nothing()`."""
        return NO_ANSWER
