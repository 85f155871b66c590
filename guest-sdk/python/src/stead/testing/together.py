"""Atomic commands under test, with the rules and errors of a host."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Protocol

from stead._contract import Deleted, Forwarded, Target
from stead.function import FUNCTIONS
from stead.lifetime import ERASE
from stead.rejection import Code, Rejected
from stead.service import Rpc
from stead.testing.keys import value_at
from stead.testing.then import Then

CALLS_MAX = 128
CALL_BYTES_MAX = 4 << 20
ID_BYTES_MAX = 1024


class Participant(Protocol):
    _function: Any
    _id: str

    def _save(self) -> Callable[[], None]: ...
    def _take_part(self, target: Target, now_ms: int) -> Then[Any, Any]: ...


def run_together(home: Participant, turn: Then[Any, Any], participants: Sequence[Participant]) -> None:
    """Runs the calls of the home's command. If it raises, no participant has changed."""
    _check_limits(home, turn._together)
    if turn._order == ERASE:
        raise _refused(home, "a command that uses together cannot erase its entity; erase it with another command")
    calls = [(called, target) for target in turn._together if (called := _routed(home, target, participants))]
    undos = [called._save() for called, _ in calls]
    deleted: list[Participant] = []
    try:
        for called, target in calls:
            if called in deleted:
                raise _refused(
                    called, "a call in together cannot follow the deletion of its entity; put the deletion last"
                )
            outcome = called._take_part(target, turn._now_ms)
            _check_participant(called, outcome)
            if isinstance(outcome._change, Deleted):
                deleted.append(called)
    except Exception:
        for undo in undos:
            undo()
        raise


def _check_limits(home: Participant, calls: list[Target]) -> None:
    names = (call.service + call.method + "".join(it.name + it.value for it in call.metadata) for call in calls)
    size = len("".join(names).encode()) + sum(len(call.payload) for call in calls)
    for found, what, most in ((len(calls), "calls", CALLS_MAX), (size, "bytes of calls", CALL_BYTES_MAX)):
        if found > most:
            text = f"the command has {found} {what} in together; the limit is {most}. Split it, or use a workflow"
            raise _refused(home, text)


def _routed(home: Participant, target: Target, participants: Sequence[Participant]) -> Participant | None:
    """None if the test has given no participant at all, or the call's service is of another module."""
    function = FUNCTIONS.get(target.service)
    if function is None:
        return None
    if function._kind not in ("event-sourced", "value"):
        text = "is no event-sourced or value entity, so it cannot be called in together; use an effect or a workflow"
        raise _refused(home, f"{target.service} {text}")
    method = function._methods[target.method]
    entity_id = _entity_id(home, method.rpc, method.read(target.payload))
    if (target.service, entity_id) == (home._function._declared.service, home._id):
        raise _refused(home, "a command cannot call its own entity in together; make that change in the command itself")
    given = {each._id: each for each in participants if each._function._declared.service == target.service}
    if participants and entity_id not in given:
        address = f"{function._declared.journal_name}/{entity_id}"
        raise AssertionError(f"the scenario has no participant {address}; add it with with_participants")
    return given.get(entity_id)


def _entity_id(home: Participant, rpc: Rpc, request: Any) -> str:
    call = f"its call of /{rpc.service}/{rpc.name} in together"
    parts = []
    for field in rpc.key.split():
        value = value_at(request, field)
        if value in (None, ""):
            fault = f"field {field} is the entity's key and must not be empty"
            raise _refused(home, f"{call}: {fault}", Code.INVALID_ARGUMENT)
        parts.append(value if isinstance(value, str) else str(int(value)))
    key = parts[0] if len(parts) == 1 else "/".join(part.replace("~", "~0").replace("/", "~1") for part in parts)
    if (size := len(key.encode())) > ID_BYTES_MAX:
        fault = f"the entity's key has {size} bytes; the limit is {ID_BYTES_MAX}"
        raise _refused(home, f"{call}: {fault}", Code.INVALID_ARGUMENT)
    return key


def _check_participant(called: Participant, outcome: Then[Any, Any]) -> None:
    if (rejection := outcome.rejection) is not None:
        named = _refused(called, rejection.message, rejection.code)
        named.details = rejection.details
        raise named from rejection
    for deed, is_done in (
        ("use together", bool(outcome._together)),
        ("forward", isinstance(outcome._result, Forwarded)),
        ("erase its entity", outcome._order == ERASE),
    ):
        if is_done:
            raise _refused(called, f"a call in together cannot {deed}; call another method")


def _refused(entity: Participant, text: str, code: Code = Code.FAILED_PRECONDITION) -> Rejected:
    return Rejected(code, f"{entity._function._declared.journal_name}/{entity._id}: {text}")
