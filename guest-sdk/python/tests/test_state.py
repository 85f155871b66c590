"""A state is the fold of its events: the clock, random numbers, and what else could change it."""

from __future__ import annotations

import json
import os
import random
import secrets
import time
import uuid
from array import array
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, date, datetime
from itertools import count
from time import time as imported_time
from types import SimpleNamespace
from typing import Any

import pytest
from stead import Action, Call, Code, EventSourced, Message, Rejected, Value, View, _ambient
from stead._ambient import Ambient
from stead._handlers import HandlerError
from stead._picture import TOO_LARGE, fields
from stead._picture_json import fields_as_json
from stead.message import encode, field
from stead.replicated import Replicated
from stead.service import Service, rpc
from stead.testing import fold_view, scenario
from stead.view import rows_of


class Reading(Message, name="state.Reading"):
    value: float = field(1, "float")
    votes: dict[str, int] = field(2, "int32", key="string")


def service() -> Any:
    class Gauges(Service, name=f"state.Gauges{secrets.token_hex(4)}"):
        @rpc("Measure", Reading, Reading)
        def measure(self, ctx: Any, request: Reading, /) -> Reading:
            raise NotImplementedError

    return Gauges


def gauge(applied: Callable[[Any, Reading], Any], handled: Callable[[Any, Any, Reading], Any] | None = None) -> Any:
    class Gauge(EventSourced, service(), journal="gauge"):
        common: dict[str, int] = {}

        def __init__(self) -> None:
            self.seen: list[Any] = []
            self.run, self.generator = uuid.uuid4(), random.Random()

        def measure(self, ctx: Any, request: Reading) -> Reading:
            ctx.emit(request)
            if handled:
                handled(self, ctx, request)
            return Reading()

        def apply(self, event: Reading) -> None:
            self.seen.append(applied(self, event))

    return scenario(Gauge, "one")


def measure(entity: Any, **values: Any) -> Any:
    return entity.when(type(entity.state).measure, Reading(**values))


def test_apply_gets_the_event_as_it_was_stored_at_emit() -> None:
    def handled(_: Any, ctx: Any, request: Reading) -> None:
        request.value = 7
        ctx.emit(Reading(value=0.1, votes={"z": 1, "a": 1}))

    entity = gauge(lambda _, event: (event.value > 0.1, *event.votes), handled)
    measure(entity)
    assert entity.state.seen == [(False,), (True, "a", "z")]


@pytest.mark.parametrize("source", [lambda: random.random(), uuid.uuid4])
def test_a_state_by_chance_is_named_and_a_log_line_is_fine(source: Any, capsys: Any) -> None:
    with pytest.raises(AssertionError, match=r"seen\[0\] is"):
        measure(gauge(lambda *_: source()))
    measure(gauge(lambda *_: print(source())))
    assert len(capsys.readouterr().out.splitlines()) == 1


def test_an_attribute_of_the_class_is_named() -> None:
    with pytest.raises(AssertionError, match=r"common\['a'\] is shared with other entities"):
        measure(gauge(lambda self, event: self.common.update(event.votes)), votes={"a": 1})


def test_a_rejected_command_leaves_a_value_as_it_was() -> None:
    class Part(Value, service(), journal="part"):
        state: Reading

        def measure(self, ctx: Any, request: Reading) -> Reading:
            self.state.value += request.value
            if self.state.value > 10:
                raise Rejected(Code.FAILED_PRECONDITION, "too much")
            ctx.update(self.state)
            return self.state

    part = scenario(Part, "one").given(Reading(value=1))
    part.when(Part.measure, Reading(value=100)).then_rejected(Code.FAILED_PRECONDITION)
    part.when(Part.measure, Reading(value=-95)).then_updated(Reading(value=-94))


def warnings_of_update(new_state: Callable[[Reading], Reading], capsys: Any, stored: Reading) -> str:
    class Part(Value, service(), journal="part"):
        state: Reading

        def measure(self, ctx: Any, request: Reading) -> Reading:
            self.state.value = 0.1
            ctx.update(new_state(self.state))
            return Reading()

    scenario(Part, "one").given(stored).when(Part.measure, Reading()).then_reply(Reading())
    return capsys.readouterr().err


def test_a_change_beside_an_update_gets_a_warning(capsys: Any) -> None:
    def other(_: Reading) -> Reading:
        return Reading(votes={"a": 1})

    def spoiling(state: Any) -> Reading:
        state.votes = 7
        return Reading()

    assert "warning: self.state.value was changed, but" in warnings_of_update(other, capsys, Reading())
    assert not warnings_of_update(other, capsys, Reading(votes={"large" * 4_000: 1}))
    assert not warnings_of_update(spoiling, capsys, Reading())
    for stored in (Reading(), Reading(value=0.1)):
        assert not warnings_of_update(lambda state: state, capsys, stored)
        assert not warnings_of_update(lambda state: Reading(value=state.value, votes={"a": 1}), capsys, stored)


def test_what_a_value_has_drawn_outlasts_a_rejection() -> None:
    class Part(Value, service(), journal="part"):
        state: Reading

        def __init__(self) -> None:
            self.token = uuid.uuid4()

        def measure(self, ctx: Any, request: Reading) -> Reading:
            if request.value:
                return ctx.reply_with(lambda: ctx.update(request))
            raise Rejected(Code.ABORTED, "no")

    part = scenario(Part, "one")
    part.when(Part.measure, Reading()).then_rejected(Code.ABORTED)
    with pytest.raises(TypeError, match="before the handler returns"):
        part.when(Part.measure, Reading(value=1))


def test_state_beside_replicated_data_is_named() -> None:
    class Poll(Replicated, service(), journal="poll"):
        seen = {"a": 0}

        def measure(self, ctx: Any, request: Reading) -> Reading:
            self.seen["a"] += 1
            return request

    with pytest.raises(AssertionError, match=r"measure has changed seen\['a'\], which is not replicated"):
        scenario(Poll, "one").when(Poll.measure, Reading())


def test_a_picture_tells_keys_apart_and_leaves_out_only_large_fields() -> None:
    @dataclass(frozen=True)
    class Seat:
        row: int

    Seat.__qualname__ = "Seat"
    state = SimpleNamespace(weights=array("f", [0.1] * 999), lines=[0] * 10**6, taken={Seat(1), Seat(2)}, ids=count(3))
    taken = {"taken[Seat(row=1)]": "True", "taken[Seat(row=2)]": "True"}
    assert fields(state, 100) == {"weights": TOO_LARGE, "lines": TOO_LARGE, **taken, "ids": "count(3)"}


def test_a_row_does_not_depend_on_how_many_events_come_at_once() -> None:
    class Table(View, service(), journal="gauge"):
        def update(self, entity_id: str, row: Reading | None, event: Reading) -> Reading:
            return Reading(value=event.value + (row.value if row else 0))

    assert fold_view(Table, "one", *(Reading(value=value) for value in (2**24, 1, 1))).value == 2**24


def test_a_row_that_is_deleted_against_the_signature_is_named() -> None:
    class Table(View, service(), journal="gauge"):
        def update(self, entity_id: str, row: Reading | None, event: Reading) -> Reading:
            if row is None:
                return event
            row.value += event.value

    with pytest.raises(AssertionError, match="returned None, which deletes the row"):
        fold_view(Table, "one", Reading(value=1), Reading(value=2))


def test_gauss_keeps_no_number_for_the_next_call(monkeypatch: Any) -> None:
    _ambient.use(None)
    found = []
    for _ in range(2):
        with Ambient(0, 1):
            found.append(random.gauss())
    assert found[0] == found[1]
    random.gauss()
    kept = vars(random)["_inst"].gauss_next
    monkeypatch.setattr(_ambient, "call", _ambient.call + 1)
    assert kept is not None and random.gauss() != kept
    seeded = random.Random(1)
    assert [round(seeded.gauss(), 4) for _ in range(2)] == [1.2882, 1.4494]


def test_apply_and_update_see_the_time_of_the_event() -> None:
    class Years(View, service(), journal="gauge"):
        def update(self, entity_id: str, row: Reading | None, event: Reading) -> Reading:
            return Reading(value=datetime.now(UTC).year)

    entity = gauge(lambda *_: time.time())
    measure(entity)
    measure(entity.at_ms(30).given(Reading()).at_ms(400))
    assert entity.state.seen == [0, 0.03, 0.4]
    assert fold_view(Years, "one", Reading()).value == 1970
    assert date.today().year > 2020


def test_a_row_by_chance_is_named() -> None:
    class Table(View, service(), journal="gauge"):
        def update(self, entity_id: str, row: Reading | None, event: Reading) -> Reading:
            return Reading(value=random.random())

    with pytest.raises(AssertionError, match="another value"):
        fold_view(Table, "one", Reading())


def test_an_ambient_decides_time_and_chance_however_often_it_is_entered() -> None:
    early = random.Random()

    def draw(ambient: Ambient) -> list[Any]:
        with ambient:
            return [random.random(), early.randrange(10**12), uuid.uuid4(), secrets.token_hex(), os.urandom(9)]

    one, again, other = Ambient(86_400_500, 1), Ambient(0, 1), Ambient(0, 2)
    first, second = draw(one), draw(one)
    assert [first, second] == [draw(again), draw(again)]
    assert len({*first, *second, *draw(other)}) == 15
    with one:
        assert (imported_time(), time.gmtime().tm_mday) == (86_400.5, 2)
        assert datetime.now(UTC) == datetime(1970, 1, 2, 0, 0, 0, 500_000, UTC)
        assert random.Random(42).random() == 0.6394267984578837
        with pytest.raises(RuntimeError, match=r"ctx\.sleep"):
            time.sleep(1)
    assert datetime.now(UTC).year > 2020


def test_instances_with_the_same_memory_do_not_repeat_each_other(monkeypatch: Any) -> None:
    _ambient.use(None)
    monkeypatch.setattr(_ambient, "drawn", set())
    generators = [random.Random(), random.Random(time.time()), random.Random(os.urandom(8)), random.Random(42)]
    memory = [(random.Random.__mro__[1].getstate(each), dict(vars(each))) for each in generators]
    found = []
    for call in (1, 2):
        monkeypatch.setattr(_ambient, "call", call)
        for each, (state, attributes) in zip(generators, memory, strict=True):
            random.Random.__mro__[1].setstate(each, state)
            vars(each).update(attributes)
        found.append([each.random() for each in generators])
    assert [one == other for one, other in zip(*found, strict=True)] == [False, False, False, True]


def test_a_key_that_is_drawn_during_the_build_gets_a_warning(monkeypatch: Any) -> None:
    _ambient.use(None)
    monkeypatch.setattr(_ambient, "drawn", set())
    monkeypatch.setattr(_ambient, "constants", {})
    lines = ["random.Random().random()", "random.Random(os.urandom(8))", "secrets.token_hex()", "uuid.uuid4()"]
    exec("\n".join(lines), {**globals(), "__name__": "shop.keys"})
    found = [warning.partition(" draws")[0] for warning in _ambient.warnings_of_constants("shop")]
    assert found == ["warning: line 3 of shop.keys", "warning: line 4 of shop.keys"]
    assert _ambient.warnings_of_constants("other") == []


def test_the_clock_of_an_action_runs() -> None:
    class Poller(Action, service()):
        def measure(self, ctx: Any, request: Reading) -> Reading:
            end = time.monotonic() + 60
            while time.monotonic() < end:
                time.sleep(20)
            return Reading(value=ctx.now_ms)

    scenario(Poller).when(Poller.measure, Reading()).then_reply(Reading(value=60_000))


def test_advance_fires_the_timers_that_become_due() -> None:
    def handled(_: Any, ctx: Any, request: Reading) -> None:
        if ctx.fired_timer is None:
            ctx.timer("tick", Call(ctx._service, "Measure", Reading(value=2), Reading), every=10)
        elif time.time() == 30:
            ctx.cancel_timer("tick")

    entity = gauge(lambda _, event: event.value, handled)
    assert not measure(entity).advance(9).fired
    entity.advance(100).fired[0].then_events(Reading(value=2))
    assert entity.state.seen == [0, 2, 2, 2]


def test_slips_in_a_declaration_are_named() -> None:
    with pytest.raises(TypeError, match="no setting snapshot_evry; did you mean snapshot_every"):
        type("Slip", (EventSourced,), {}, snapshot_evry=2)
    with pytest.raises(TypeError, match=r"def measure\(self, ctx, request\)"):
        type("Slip", (Action, service()), {"measure": lambda self, request: None})
    methods = {"measure": lambda *_: None, "snapshot": lambda _: None, "restor": lambda *_: None}
    with pytest.raises(TypeError, match="is `restor` misspelt"):
        scenario(type("Slip", (EventSourced, service()), methods, journal="slip"), "one")

    async def apply(self: Any, event: Reading) -> None: ...

    with pytest.raises(TypeError, match="apply cannot be async"):
        scenario(
            type("Slip", (EventSourced, service()), {"measure": lambda *_: None, "apply": apply}, journal="s"), "a"
        )


def test_a_missing_or_async_method_is_named_with_its_place(capsys: pytest.CaptureFixture[str]) -> None:
    def mesure(self: Any, ctx: Any, request: Reading) -> None: ...

    async def update(self: Any, entity_id: str, row: Reading | None, event: Reading) -> None: ...

    with pytest.raises(HandlerError, match=r"Slip has no method measure, .*; is mesure misspelt") as raised:
        type("Slip", (Action, service()), {"mesure": mesure})
    assert raised.value.place == f"{__file__}:{mesure.__code__.co_firstlineno}"
    with pytest.raises(HandlerError, match="no method apply, which an event-sourced entity needs; is aply misspelt"):
        scenario(type("Slip", (EventSourced, service()), {"measure": mesure, "aply": mesure}, journal="slip"), "one")
    with pytest.raises(HandlerError, match=r"Slip has no method update, which a view needs$"):
        rows_of(type("Slip", (View, service()), {}, journal="slip"))
    rows_of(type("Slip", (View, service()), {"update": update}, journal="slip"))
    assert "Slip.update cannot be async" in capsys.readouterr().err


def test_a_coroutine_in_a_field_asks_for_its_await() -> None:
    async def read() -> None: ...

    reading: Any = read()
    with pytest.raises(TypeError, match=r"Reading.value is a coroutine, not its result; write `await`"):
        encode(Reading(value=reading))
    reading.close()


def test_the_fields_of_an_entity_are_shown_as_json() -> None:
    entity = gauge(lambda _, event: event.value).state
    entity.seen = []
    entity.by_day = {date(2027, 1, 2): Reading(value=1.5), (1, 2): None, 7: True}
    entity.others = [{"b", "a"}, 1 << 60, float("inf"), Code.NOT_FOUND, 'a "b"\n\\', entity]
    entity.large = "x" * 200_000
    shown = json.loads(fields_as_json(entity))
    assert {name: shown[name] for name in ("seen", "by_day", "others", "large")} == {
        "seen": [],
        "by_day": {"2027-01-02": {"value": 1.5, "votes": {}}, "(1, 2)": None, "7": True},
        "others": [["a", "b"], str(1 << 60), "inf", "NOT_FOUND", 'a "b"\n\\', ".."],
        "large": "(too large to show)",
    }
    assert set(shown) == {*vars(entity), "common"}


def test_a_text_is_no_list_of_texts() -> None:
    class Tagged(Message, name="state.Tagged"):
        tags: list[str] = field(1, "string", repeated=True)

    assert encode(Tagged(tags=("a",))) == b"\n\x01a"
    with pytest.raises(TypeError, match="tags is 'abc'; it must be a list"):
        encode(Tagged(tags="abc"))
