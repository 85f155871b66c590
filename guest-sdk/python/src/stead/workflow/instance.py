"""A workflow in memory: commands in, events out."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, TypeVar

from stead._contract import EMPTY, UNCHANGED, Answer, Command, Encoded, Outcome, Reply
from stead.call import TIMER, Metadata
from stead.function import encoded, find, read
from stead.message import DecodeError, Message, decode, encode
from stead.rejection import Code, Rejected
from stead.workflow import v1
from stead.workflow.attempts import ACTS, acted, given_up, resulted
from stead.workflow.engine import PART_BYTES_MAX, Engine
from stead.workflow.run import AT_ONCE_MAX, CONTINUE, DUE, RETRY, Signal, Sleep, scheduled
from stead.workflow.v1 import State

if TYPE_CHECKING:
    from stead.workflow import Progress, Workflow

M = TypeVar("M", bound=Message)

#: The method under which the host sends the results of steps.
RESULT = "stead.Result"
#: The methods with which the host ends a workflow for an operator.
CANCEL, TERMINATE = "stead.Cancel", "stead.Terminate"
#: The method with which the host asks for the markers.
MARKERS = "stead.Markers"
#: The rules of new workflows, as `Started` explains them.
RULES = 2

#: A command that has stored so many bytes leaves further steps to be given up by the next.
GIVEN_UP_BYTES_MAX = 4 << 20
#: The most signals that are kept until the code waits for them.
SIGNALS_KEPT_MAX = 1_000
#: Their bytes, once it continues as a new run. One command can store so many.
SIGNALS_KEPT_BYTES_MAX = 4_000_000


class WorkflowInstance:
    __slots__ = ("function", "id", "engine")

    def __init__(self, function: type[Workflow], entity_id: str) -> None:
        self.function = function
        self.id = entity_id
        self.engine = Engine(function, entity_id)

    def restore(self, state: Encoded) -> None:
        """Takes the status of a workflow that has ended, in place of its events."""
        statuses: dict[str, type[Message]] = {v1.Status.__type_name__: v1.Status}
        status = read(statuses, state, "a workflow has no snapshots: one")
        assert isinstance(status, v1.Status)
        self.engine.status_so_far = status

    def apply(self, events: list[Encoded]) -> None:
        for stored in events:
            event = read(v1.EVENTS, stored, "no event of a workflow: one")
            self._engine_for(event).replayed(event)

    def snapshot(self) -> Encoded | None:
        return None

    def status(self) -> v1.Status:
        return self.engine.status()

    def handle(self, command: Command) -> Outcome:
        try:
            self.engine.confirm()
        except ValueError as fault:
            raise Rejected(Code.INTERNAL, str(fault)) from None
        if command.method == MARKERS:
            return Outcome(Reply(encode(self.engine.markers())), [], [], UNCHANGED, [])
        timer = Metadata(command.metadata).get(TIMER)
        if timer is None and self._role(command.method) == "query":
            return Outcome(self._query(command), [], [], UNCHANGED, [])
        happened = self._happened(command, timer)
        # From here on the command cannot be rejected.
        events: list[Encoded] = []
        for event in happened:
            self._record(event, command.now_ms, events)
        if self.engine.state == State.COMPENSATING:
            self._give_up_steps(command.now_ms, events)
        run = self.engine.run
        effects, run.effects = run.effects, []
        answer = self._answer(command.method) if timer is None else EMPTY
        return Outcome(answer, effects, events, UNCHANGED, run.take_timers())

    def _engine_for(self, event: Message) -> Engine:
        """Each run has an engine of its own."""
        if isinstance(event, v1.Continued):
            ended, self.engine = self.engine, Engine(self.function, self.id)
            self.engine.run.kept.extend(list(ended.run.kept)[: ended.carried])
            ended.run.kept.clear()
        return self.engine

    def _record(self, event: Message, now_ms: int, stored: list[Encoded]) -> None:
        """Applies a new event, and adds it to `stored` with those that follow from it."""
        engine = self._engine_for(event)
        engine.run.command_ms = now_ms
        asked = engine.happened(event)
        stored += [encoded(event), *map(encoded, asked)]

    def _give_up_steps(self, now_ms: int, stored: list[Encoded]) -> None:
        """Ends the steps whose next attempt must not begin, so that nothing waits for their backoff."""
        size = sum(len(event.data) for event in stored)
        for number in [number for number, step in self.engine.run.steps.items() if step.pausing]:
            event = given_up(self.engine, number, now_ms)
            if event is None:
                continue
            size += len(encode(event))
            if len(stored) >= AT_ONCE_MAX or size > GIVEN_UP_BYTES_MAX:
                return self.engine.run.set_timer(RETRY, number, 0)
            self._record(event, now_ms, stored)

    def _role(self, method: str) -> str:
        if method in (RESULT, CANCEL, TERMINATE, *ACTS):
            return "host"
        return find(self.function, method).rpc.role

    def _answer(self, method: str) -> Answer:
        known = self.function._methods.get(method)
        return EMPTY if known is None or known.reply is None else Reply(encode(self.status()))

    def _happened(self, command: Command, timer: str | None) -> list[Message]:
        """The events that record a command."""
        method, payload, now_ms = command.method, command.payload, command.now_ms
        match self._role(method):
            case "cancel":
                return self._cancelled(f"cancelled by {method}", now_ms)
            case "host" if method == RESULT:
                return resulted(self.engine, _read(v1.StepResult, payload, "the step's result"), now_ms, command.seed)
            case "host" if method in ACTS:
                self._must_run()
                return acted(self.engine, method, _read(v1.Act, payload, "the request"), now_ms)
            case "host":
                reason = _read(v1.End, payload, "the request").reason
                return (self._cancelled if method == CANCEL else self._terminated)(reason, now_ms)
            case _ if timer is not None:
                return self._fired(timer, now_ms, command.seed)
            case "start" if self.engine.state != State.STATE_UNSPECIFIED:
                return []
            case "start":
                self._check(method, payload)
                return [v1.Started(input=payload, at_ms=now_ms, seed=command.seed, rules=RULES)]
        self._check(method, payload)
        self._takes_signal(method, len(payload))
        return [v1.Signalled(name=method, payload=payload, at_ms=now_ms)]

    def _check(self, method: str, payload: bytes) -> None:
        """Rejects a request that cannot be read, or does not fit into an event."""
        self.function._methods[method].read(payload)
        if len(payload) > PART_BYTES_MAX:
            text = (
                f"the request has {len(payload)} bytes, and a workflow takes at most {PART_BYTES_MAX}; send a reference "
                "to the rest"
            )
            raise Rejected(Code.INVALID_ARGUMENT, text)

    def _cancelled(self, message: str, at_ms: int) -> list[Message]:
        """Nothing if it is being undone already."""
        self._must_run()
        if self.engine.state != State.RUNNING:
            return []
        if self.engine.run.is_committed and not self.engine.is_continuing:
            text = f"the workflow {self.id} has passed its point of no return, so it can only be terminated"
            raise Rejected(Code.FAILED_PRECONDITION, text)
        return [v1.Cancelled(message=message, at_ms=at_ms)]

    def _terminated(self, message: str, at_ms: int) -> list[Message]:
        self._must_run()
        return [v1.Terminated(message=message, at_ms=at_ms)]

    def _must_run(self) -> None:
        match self.engine.state:
            case State.STATE_UNSPECIFIED:
                raise Rejected(Code.NOT_FOUND, f"the workflow {self.id} has not been started, or was deleted or erased")
            case State.COMPLETED | State.FAILED:
                raise self._over()

    def _over(self) -> Rejected:
        return Rejected(Code.FAILED_PRECONDITION, f"the workflow {self.id} is over")

    def _takes_signal(self, method: str, size: int) -> None:
        self._must_run()
        if self.engine.state == State.COMPENSATING:
            raise self._over()
        run = self.engine.run
        continues = run.number > 0 or run.next_input is not None
        has_room = len(run.kept) < SIGNALS_KEPT_MAX and (
            not continues or run.kept_bytes() + size <= SIGNALS_KEPT_BYTES_MAX
        )
        if not has_room and run.wait_for(method) is None:
            text = (
                f"{len(run.kept)} signals wait for the workflow {self.id}; the limit is {SIGNALS_KEPT_MAX}, with "
                f"{SIGNALS_KEPT_BYTES_MAX} bytes for a new run"
            )
            # With a delay, an effect that brings the signal is retried.
            raise Rejected(Code.RESOURCE_EXHAUSTED, text, retry_after=1)

    def _next_run(self, now_ms: int, seed: int) -> list[Message]:
        """The events that begin the next run. If its signals are too large for one command, only the oldest of those."""
        run = self.engine.run
        parts: list[list[v1.Signal]] = []
        size = 0
        left = list(run.kept)[self.engine.carried :]
        for name, payload in left:
            size += len(name) + len(payload)
            if not parts or size > PART_BYTES_MAX:
                parts.append([])
                size = len(name) + len(payload)
            parts[-1].append(v1.Signal(name=name, payload=payload))
        if sum(len(payload) for _, payload in left) > SIGNALS_KEPT_BYTES_MAX:
            run.set_timer(CONTINUE, 0, 0)
            return [v1.SignalsCarried(signals=parts[0])]
        started = v1.Started(input=run.next_input or b"", at_ms=now_ms, seed=seed, rules=RULES)
        return [v1.Continued(run=run.number + 1), *(v1.SignalsCarried(signals=part) for part in parts), started]

    def _fired(self, timer: str, now_ms: int, seed: int) -> list[Message]:
        """The events for a timer that fired; none if nothing waits for it any more."""
        run = self.engine.run
        kind, _, digits = run.if_of_this_run(timer).partition("-")
        if not digits.isdecimal():
            return []
        number = int(digits)
        if kind == CONTINUE and self.engine.is_continuing:
            return self._next_run(now_ms, seed)
        if kind == RETRY and (step := run.steps.get(number)) and step.pausing:
            if (ended := given_up(self.engine, number, now_ms)) is not None:
                return [ended]
            return [] if step.is_paused else [scheduled(number, step, step.attempt + 1)]
        match run.pauses.get(number):
            case Sleep(due=False) | Signal(payload=None, limited=True, due=False) if kind == DUE:
                return [v1.TimerFired(step=number, at_ms=now_ms)]
        return []

    def _query(self, command: Command) -> Answer:
        if self.engine.state == State.STATE_UNSPECIFIED:
            self._must_run()
        method = self.function._methods[command.method]
        request = method.read(command.payload)
        if method.reply is v1.Status:
            return Reply(encode(self.status()))
        return method.answer(
            method.handler(_for_query(self.function(), self.engine.running), self._progress(), request)
        )

    def _progress(self) -> Progress[Any]:
        from stead.workflow import Progress, results_of

        status = self.status()
        result = None
        if status.result is not None:
            result = status.result.unpack(*results_of(self.function).values())
        return Progress(status, result)


def _for_query(fresh: Workflow, running: Workflow | None) -> Any:
    """A query gets a new object, because a workflow that has ended has no other. So it must not read what `run` has
    changed."""
    plain = (str, bytes, int, float, list, tuple, dict, set, Message)
    fields = getattr(running, "__dict__", {}).items()
    changed = {name for name, value in fields if isinstance(value, plain) and value != getattr(fresh, name, None)}
    return _Guarded(fresh, changed) if changed else fresh


class _Guarded:
    def __init__(self, fresh: Workflow, changed: set[str]) -> None:
        object.__setattr__(self, "parts", (fresh, changed))

    def __getattribute__(self, name: str) -> Any:
        fresh, changed = object.__getattribute__(self, "parts")
        if name in changed:
            text = (
                f"a query reads the field {name!r}, which `run` has changed; it can use only the status and the result"
            )
            raise Rejected(Code.INTERNAL, text)
        return getattr(fresh, name)

    def __setattr__(self, name: str, value: object) -> None:
        fresh, changed = object.__getattribute__(self, "parts")
        changed.discard(name)
        setattr(fresh, name, value)


def _read(kind: type[M], payload: bytes, what: str) -> M:
    try:
        return decode(kind, payload)
    except DecodeError as fault:
        raise Rejected(Code.INVALID_ARGUMENT, f"{what} is {fault}") from None
