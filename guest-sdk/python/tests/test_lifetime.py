"""Deletion, erasure and expiry: what the host is told, and what the test kit makes of it."""

from __future__ import annotations

import importlib
import itertools
import math
from datetime import timedelta
from typing import Any

import pytest
import stead.view
from google.protobuf import descriptor_pb2 as pb
from stead import (
    Action,
    ActionContext,
    AsyncActionContext,
    Call,
    Code,
    Deleted,
    EventSourced,
    Message,
    Rejected,
    Replicated,
    ReplicatedContext,
    Value,
    View,
    Workflow,
    WorkflowContext,
    encode,
    wellknown,
)
from stead._contract import DELETED, UNCHANGED, AfterMs, Command, Outcome, Timer, TimerChange, Updated
from stead.build.generate import Generator
from stead.entity import EventSourcedInstance
from stead.function import encoded
from stead.message import field
from stead.service import Service, rpc
from stead.testing import scenario
from stead.value import ValueInstance
from stead.workflow import State, Status

NUMBERS = itertools.count()


class Text(Message, name="test.LifetimeText"):
    """A command whose words say what to do. Also event, state and reply."""

    text: str = field(1, "string")


class Obeying:
    def do(self, ctx: Any, request: Text) -> Text:
        """A word without a meaning is written. `timer:WORD` does WORD in two seconds."""
        for word in request.text.split():
            match word.split(":"):
                case ["delete" | "erase" | "never_expire" as method]:
                    getattr(ctx, method)()
                case ["expire", seconds]:
                    ctx.expire_after(float(seconds))
                case ["timer", then]:
                    ctx.timer(then, Call(self._service.__service__, "Do", Text(text=then), Text), after=2)
                case ["cancel", name]:
                    ctx.cancel_timer(name)
                case ["late", method]:
                    return ctx.reply_with(getattr(ctx, method))
                case ["reject"]:
                    raise Rejected(Code.ABORTED, "as told")
                case _:
                    (ctx.emit if isinstance(self, EventSourced) else ctx.update)(Text(text=word))
        return ctx.reply_with(lambda: self.state)


class Events(Obeying, EventSourced):
    def __init__(self) -> None:
        self.state = Text()

    def apply(self, event: Text) -> None:
        self.state.text += event.text


class Snapshots(Events):
    def snapshot(self) -> Text:
        return self.state

    def restore(self, state: Text) -> None:
        self.state = state


class Values(Obeying, Value):
    state: Text


class Flow(Workflow):
    async def run(self, ctx: WorkflowContext, request: Text) -> Text:
        await ctx.sleep(100)
        if request.text == "reject":
            raise Rejected(Code.ABORTED, "as told")
        return request


def declared(base: type, **settings: Any) -> Any:
    is_workflow = issubclass(base, Workflow)

    class Texts(Service, name=f"test.Lifetime{next(NUMBERS)}"):
        @rpc("Do", Text, Status if is_workflow else Text, role="start" if is_workflow else "")
        def do(self, ctx: Any, request: Text, /) -> Any:
            raise NotImplementedError

    return type("Made", (base, Texts), {}, **({} if base is Action else {"journal": "texts"}), **settings)


def handle(base: type, words: str) -> Outcome:
    instance = (ValueInstance if base is Values else EventSourcedInstance)(declared(base), "one")
    return instance.handle(Command("Do", encode(Text(text=words)), [], "id", 0, 0))


def order(method: str, ms: int) -> TimerChange:
    return TimerChange("", Timer(AfterMs(ms), None, method, b""))


both_kinds = pytest.mark.parametrize("base", [Snapshots, Values])


@both_kinds
@pytest.mark.parametrize(
    ("words", "change", "orders"),
    [
        ("", UNCHANGED, []),
        ("a delete", DELETED, []),
        ("expire:1 delete expire:2", DELETED, []),
        ("a expire:1 erase", DELETED, [order("stead.Erase", 0)]),
        ("delete erase delete", DELETED, [order("stead.Erase", 0)]),
        ("never_expire expire:1 expire:3", UNCHANGED, [order("stead.Expire", 3000)]),
        ("expire:1 never_expire", UNCHANGED, [TimerChange("", None)]),
    ],
)
def test_the_host_gets_a_deletion_and_at_most_one_order(base, words, change, orders):
    outcome = handle(base, words)
    assert (outcome.state_change, outcome.timers) == (change, orders)


def test_events_before_a_deletion_are_stored_and_an_update_after_it_counts():
    assert handle(Events, "a delete").events == [encoded(Text(text="a"))]
    outcome = handle(Values, "expire:1 a delete b")
    assert (outcome.state_change, outcome.timers) == (Updated(encoded(Text(text="b"))), [order("stead.Expire", 1000)])


@pytest.mark.parametrize(
    ("base", "words", "message"),
    [
        (Events, "delete a", "emits an event after it has deleted"),
        (Events, "erase a", "emits an event after it has erased"),
        (Events, "late:delete", r"ctx.delete\(\) before the handler returns"),
        (Values, "late:erase", r"ctx.erase\(\) before the handler returns"),
        (Values, "erase delete a", "updates the state after it has erased"),
        (Values, "expire:0", "expire_after is 0.0 s; it must be 1 ms to 100 years"),
        (Values, "expire:4e9", "to 100 years"),
        (Values, "timer:", "name is empty"),
        (Events, "cancel:", "name is empty"),
    ],
)
def test_a_command_that_contradicts_itself_or_could_be_misread_crashes(base, words, message):
    with pytest.raises((TypeError, ValueError), match=message):
        handle(base, words)


@pytest.mark.parametrize(
    ("context", "instead"),
    [
        (ActionContext, "an action has no entity"),
        (AsyncActionContext, "an action has no entity"),
        (ReplicatedContext, "delete_forever"),
        (WorkflowContext, "retention"),
    ],
)
def test_other_kinds_cannot_end_in_these_ways(context, instead):
    for method in ("delete", "erase", "expire_after", "never_expire"):
        with pytest.raises(AttributeError, match=f"ctx.{method} is for event-sourced and value entities; .*{instead}"):
            getattr(object.__new__(context), method)


@pytest.mark.parametrize(
    ("base", "keywords", "expected"),
    [
        (Values, {}, {}),
        (Values, {"expire_after": 0.001, "purge_after": 0}, {"expire-after-ms": "1", "purge-after-ms": "0"}),
        (Events, {"expire_after": timedelta(days=36_525)}, {"expire-after-ms": "3155760000000"}),
        (Snapshots, {"keep_events": 5, "purge_after": 1}, {"keep-events": "5", "purge-after-ms": "1000"}),
        (Snapshots, {"keep_for": timedelta(minutes=1)}, {"keep-for-ms": "60000"}),
        (Flow, {"retention": 2, "purge_after": 3}, {"expire-after-ms": "2000", "purge-after-ms": "3000"}),
    ],
)
def test_settings_have_the_names_and_units_of_the_host(base, keywords, expected):
    settings = declared(base, **keywords)._declared.settings
    assert {entry.name: entry.value for entry in settings} == {"share": "64", **expected}


@pytest.mark.parametrize(
    ("base", "keywords", "message"),
    [
        (Values, {"retention": 1}, "Made has no setting retention, which is for workflows"),
        (Values, {"keep_events": 1}, "a value entity has history"),
        (Flow, {"expire_after": 1}, "a workflow has retention"),
        (Flow, {"keep_for": 1}, "is for event-sourced entities"),
        (Action, {"purge_after": 1}, "no setting purge_after, which is for"),
        (Replicated, {"expire_after": 1}, "no setting expire_after, which is for"),
        (View, {"keep_for": 1}, "no setting keep_for, which is for"),
        (Events, {"keep_events": 1}, "Made has keep_events, but no method `snapshot` and no `restore`"),
        (
            type("Shown", (Events,), {"snapshot": Snapshots.snapshot}),
            {"keep_for": 1},
            "keep_for, but no method `restore`",
        ),
        (Snapshots, {"keep_events": 0}, "keep_events of Made is 0; it must be 1 to 1,000,000,000"),
        (Snapshots, {"keep_events": 10**9 + 1}, "it must be 1 to"),
        (Snapshots, {"keep_events": 1e3}, "it must be an int"),
        (Snapshots, {"keep_events": 1, "keep_for": 1}, "choose one"),
        (Snapshots, {"keep_for": 0}, "keep_for of Made is 0 s"),
        (Values, {"expire_after": timedelta(microseconds=999)}, "it must be 1 ms to 100 years"),
        (
            Values,
            {"expire_after": "30m"},
            "expire_after of Made is '30m'; it must be a timedelta or a number of seconds",
        ),
        (Values, {"expire_after": True}, "it must be a timedelta"),
        (Values, {"purge_after": -1}, "it must be 0 ms to 100 years"),
        (Values, {"purge_after": math.nan}, "it must be 0 ms to 100 years"),
        (Flow, {"retention": timedelta.max}, "retention of Made is .* to 100 years"),
    ],
)
def test_a_setting_that_the_host_would_refuse_or_misread_is_named(base, keywords, message):
    with pytest.raises((TypeError, ValueError), match=message):
        declared(base, **keywords)


def test_an_expiry_that_subclasses_would_lose_is_refused():
    with pytest.raises(TypeError, match="Base says how long its data stays, but has no journal"):
        type("Base", (Values,), {}, expire_after=1)


def test_a_deletion_has_its_reason_and_its_earlier_names():
    event = wellknown.Any(type_url="type.googleapis.com/stead.Deleted", value=b"\x08\x02")
    assert event.unpack(Text, Deleted).reason is Deleted.Reason.ERASED
    assert (encode(Deleted()), Deleted().reason) == (b"", Deleted.Reason.DELETED)
    assert stead.view.Deleted is Deleted


def test_generated_code_uses_the_deletion_of_the_sdk(tmp_path, monkeypatch):
    reason = {"name": "reason", "number": 1, "type": 14, "type_name": ".stead.Deleted.Reason"}
    enum = {"name": "Reason", "value": [{"name": "DELETED", "number": 0}]}
    deleted = {"name": "Deleted", "field": [reason], "enum_type": [enum]}
    service = {
        "name": "Mailing",
        "method": [{"name": "Forget", "input_type": ".stead.Deleted", "output_type": ".Gone"}],
    }
    files = [
        {"name": "stead/deleted.proto", "package": "stead", "syntax": "proto3", "message_type": [deleted]},
        {
            "name": "a.proto",
            "syntax": "proto3",
            "message_type": [{"name": "Gone", "field": [reason]}],
            "service": [service],
        },
    ]
    Generator(pb.FileDescriptorSet(file=files).SerializeToString()).write(tmp_path / "mailing")
    monkeypatch.syspath_prepend(tmp_path)
    made = importlib.import_module("mailing.a")
    assert (
        made.Mailing.__rpcs__["Forget"].request is importlib.import_module("mailing.stead.deleted").Deleted is Deleted
    )
    assert stead.decode(made.Gone, b"\x08\x01").reason is Deleted.Reason.EXPIRED


def new(base: type, **settings: Any) -> Any:
    return scenario(declared(base, **settings), "one")


def do(entity: Any, words: str) -> Any:
    return entity.when(Obeying.do, Text(text=words))


def text(entity: Any) -> str:
    return do(entity, "").reply.text


@both_kinds
def test_a_deleted_entity_is_new_and_has_only_the_timers_of_that_command(base):
    entity = new(base)
    do(entity, "a timer:old expire:3")
    do(entity, "b timer:new delete").then_deleted().then_reply(Text(text="" if base is Values else "ab"))
    assert text(entity) == ""
    assert len(entity.advance(60).fired) == 1
    assert (text(entity), entity.expires_at_ms) == ("new", None)


@both_kinds
def test_an_erased_entity_is_new_and_has_no_timers(base):
    entity = new(base)
    do(entity, "a timer:old")
    do(entity, "b timer:new erase").then_erased()
    assert (entity.advance(60).fired, text(entity)) == ([], "")


@both_kinds
def test_a_rejected_command_ends_nothing(base):
    entity = new(base)
    do(entity, "a timer:b")
    do(entity, "expire:1 erase reject").then_rejected(Code.ABORTED)
    assert (text(entity), entity.expires_at_ms, len(entity.advance(2).fired)) == ("a", None, 1)


@both_kinds
def test_checks_tell_the_outcomes_apart(base):
    do(new(base), "expire:1").then_expires_after(timedelta(seconds=1)).then_timers().then_unchanged()
    do(new(base), "a never_expire").then_never_expires()
    for words, check, message in [
        ("erase", lambda then: then.then_deleted(), r"erase\(\), not for delete\(\)"),
        ("delete", lambda then: then.then_erased(), r"delete\(\), not for erase\(\)"),
        ("a", lambda then: then.then_deleted(), "asks for nothing"),
        ("a", lambda then: then.then_unchanged(), "LifetimeText"),
        ("expire:2", lambda then: then.then_expires_after(1), r"expire_after\(2.0\), not for expire_after\(1.0\)"),
        ("never_expire delete", lambda then: then.then_never_expires(), r"asks for delete\(\)"),
    ]:
        with pytest.raises(AssertionError, match=message):
            check(do(new(base), words))


@both_kinds
def test_a_write_renews_an_entity_and_a_read_does_not(base):
    entity = new(base, expire_after=10)
    assert not new(base, expire_after=1).advance(60).expired, "there is nothing"
    for words in ("a", "b"):
        do(entity, words).advance(9)
    do(entity, "")
    assert (entity.expired, entity.expires_at_ms) == (False, 19_000)
    assert (entity.advance(1).expired, text(entity)) == (True, "")
    assert not entity.advance(60).expired, "it expires once"


@both_kinds
def test_a_command_replaces_the_time_of_the_type_until_the_entity_ends(base):
    entity = new(base, expire_after=1)
    do(entity, "a expire:10").advance(5)
    assert do(entity, "b").scenario.expires_at_ms == 15_000
    assert do(entity.advance(5), "expire:10").scenario.expires_at_ms == 20_000, "the call alone renews"
    do(entity, "never_expire").advance(90)
    assert (entity.expired, entity.expires_at_ms) == (False, None)
    do(entity, "delete")
    assert do(entity, "c").scenario.expires_at_ms == 101_000


@both_kinds
def test_timers_before_the_expiry_renew_the_entity_and_those_after_it_end(base):
    entity = do(new(base), "a expire:2 timer:b").advance(3)
    assert (len(entity.fired), entity.expired, entity.expires_at_ms) == (1, False, 4000)
    do(entity, "expire:1 timer:c").advance(60)
    assert (entity.fired, entity.expired) == ([], True)
    assert entity.advance(60).fired == []


@both_kinds
def test_what_is_given_was_written_when_the_clock_starts(base):
    entity = new(base, expire_after=2).given(Text(text="a")).at_ms(50_000)
    assert not entity.advance(1).expired
    assert entity.advance(1).expired


@pytest.mark.parametrize(("words", "end"), [("", State.COMPLETED), ("reject", State.FAILED)])
def test_a_workflow_is_deleted_its_retention_time_after_its_end(words, end):
    flow, begin = new(Flow, retention=10), Call("test.Flow", "Do", Text(text=words), Status)
    flow.send(begin)
    assert not flow.advance(50).expired
    assert (flow.advance(59.999).expired, flow.status.state) == (False, end)
    assert (flow.advance(0.001).expired, flow.journal) == (True, [])
    assert flow.send(begin).state == State.RUNNING
