"""Entities, values, actions and views through the contract."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from stead import Action, ActionContext, Call, Code, Context, EventSourced, Message, Rejected, Value, ValueContext, View
from stead._contract import Command, Encoded, Entry
from stead.entity import EventSourcedInstance
from stead.message import field
from stead.service import Service, rpc
from stead.testing import effect, fold_view, scenario, timer
from stead.wellknown import Any as AnyMessage
from stead.wellknown import Duration, Struct, Timestamp


class Note(Message, name="test.Note"):
    text: str = field(1, "string")


class Other(Message, name="test.Other"):
    text: str = field(1, "string")


class Notes(Service, name="test.Notes"):
    @rpc("Add", Note, Note)
    def add(self, ctx: Any, request: Note, /) -> Note:
        raise NotImplementedError


class NotesClient:
    @staticmethod
    def add(request: Note) -> Call[Note]:
        return Call("test.Notes", "Add", request, Note)


class Text(EventSourced, Notes, journal="notes", deadline_ms=50):
    """Does what the text says."""

    def __init__(self) -> None:
        self.text = ""

    def add(self, ctx: Context, request: Note) -> Note:
        match request.text:
            case "cheat":
                self.text += "cheated"
            case "late":
                ctx.emit(request)
                return ctx.reply_with(reject)
            case "other":
                ctx.emit(Other())
            case "class":
                ctx.emit(Note)  # type: ignore[arg-type]
            case "response":
                return ctx.reply_with(request)  # type: ignore[arg-type]
            case "nothing":
                return None  # type: ignore[return-value]
            case "random":
                return Note(text=f"{ctx.random()} {ctx.random()}")
            case "who":
                return Note(text=f"{ctx.caller} {ctx.claims('roles')} {ctx.timeout} {ctx.now:%H:%M} {ctx.command_id}")
            case "header":
                ctx.header("X-Kettle", "hot")
            case "timer":
                ctx.timer("ring", Call("test.Elsewhere", "Add", request, Note))
            case text:
                ctx.emit(Note(text=text))
        return ctx.reply_with(lambda: Note(text=self.text))

    def apply(self, event: Note) -> None:
        self.text += event.text


def reject() -> Note:
    raise Rejected(Code.NOT_FOUND, "late")


def note(text: str) -> Note:
    return Note(text=text)


def test_a_handler_that_changes_the_state_is_found() -> None:
    with pytest.raises(AssertionError, match="only `apply` may change it"):
        scenario(Text, "one").when(Text.add, note("cheat"))


@pytest.mark.parametrize(
    ("text", "fault"),
    [
        ("other", "Text emitted a Other, which is not among the types of the event in Text.apply"),
        ("nothing", "Text.add returned None; it must return a Note"),
    ],
)
def test_what_a_handler_must_not_do_is_named(text: str, fault: str) -> None:
    with pytest.raises(TypeError, match=fault):
        scenario(Text, "one").when(Text.add, note(text))


def test_a_timer_only_carries_commands_of_its_own_service() -> None:
    with pytest.raises(ValueError, match=r"cannot carry a command for test\.Elsewhere"):
        scenario(Text, "one").when(Text.add, note("timer"))


def test_random_numbers_differ_but_follow_from_the_seed() -> None:
    numbers = scenario(Text, "one").with_seed(7).when(Text.add, note("random")).reply
    assert numbers == note("7191089600892374487 309689372594955804")
    assert numbers != scenario(Text, "one").with_seed(8).when(Text.add, note("random")).reply


def test_a_handler_learns_who_calls_and_when() -> None:
    told = {"stead-claim-sub": "ada", "stead-claim-roles": "admin", "stead-timeout-ms": "1500"}
    reply = scenario(Text, "one").with_metadata(told).at_ms(3_600_000).when(Text.add, note("who")).reply
    assert reply == note("ada ['admin'] 0:00:01.500000 01:00 test")


def test_headers_are_added_to_the_answer() -> None:
    scenario(Text, "one").when(Text.add, note("header")).then_header("x-kettle", "hot").then_header("X-Kettle", "hot")


def test_a_scenario_shows_what_was_emitted_instead() -> None:
    then = scenario(Text, "one").when(Text.add, note("a"))
    with pytest.raises(AssertionError, match=r"emitted \[Note\(text='a'\)\], not \[Note\(text='b'\)\]"):
        then.then_events(note("b"))


def test_the_contract_gets_errors_for_what_is_unknown() -> None:
    entity = EventSourcedInstance(Text, "one")
    with pytest.raises(ValueError, match=r"test\.Unheard"):
        entity.apply([(Encoded("test.Unheard", b""), 0)])
    with pytest.raises(ValueError, match="snapshot"):
        entity.restore(Encoded("test.Note", b""))
    for method, payload, code in (("Remove", b"", Code.UNIMPLEMENTED), ("Add", b"\x0a\x05a", Code.INVALID_ARGUMENT)):
        with pytest.raises(Rejected) as raised:
            entity.handle(Command(method, payload, [], "id", 0, 0))
        assert raised.value.code == code


def test_settings_are_declared() -> None:
    declared = Text._declared
    assert (declared.service, declared.kind, declared.journal_name) == ("test.Notes", "event-sourced", "notes")
    assert declared.settings == [Entry("deadline-ms", "50"), Entry("share", "64")]


class Profiles(Service, name="test.Profiles"):
    @rpc("Set", Note, None)
    def set(self, ctx: Any, request: Note, /) -> None:
        raise NotImplementedError


class Profile(Value, Profiles, journal="profile"):
    state: Note

    def set(self, ctx: ValueContext[Note], request: Note) -> None:
        if request.text == "cheat":
            self.state.text = "cheated"
        elif request.text == "cheat and reject":
            self.state.text = "cheated, then rejected"
            reject()
        elif request.text == "late":
            ctx.update(request)
            return ctx.reply_with(reject)
        elif request.text == "twice" and ctx.exists:
            ctx.timer("end", Call("test.Profiles", "Set", Note(), None), after=timedelta(hours=1))
        else:
            ctx.update(request)


def test_a_value_is_what_was_stored() -> None:
    stored = scenario(Profile, "one").when(Profile.set, note("a")).then_reply(None)
    assert stored.scenario.state == note("a")
    call = Call("test.Profiles", "Set", Note(), None)
    stored.when(Profile.set, note("twice")).then_unchanged().then_timers(timer("end", 3_600_000, call))
    assert stored.when(Profile.set, note("cheat and reject")).scenario.state == note("a")
    with pytest.raises(AssertionError, match=r"`self\.state\.text` .* pass the new state to `ctx\.update`"):
        stored.when(Profile.set, note("cheat"))


@pytest.mark.parametrize(("function", "handler"), [(Text, Text.add), (Profile, Profile.set)])
def test_a_rejection_after_the_change_is_a_crash(function: Any, handler: Any) -> None:
    with pytest.raises(RuntimeError, match="was rejected after the state had changed"):
        scenario(function, "one").when(handler, note("late"))


class Echo(Service, name="test.Echo"):
    @rpc("Stream", Note, Note, streamed_in=True, streamed_out=True)
    def stream(self, ctx: Any, request: Iterator[Note], /) -> Iterator[Note]:
        raise NotImplementedError


class Echoing(Action, Echo):
    closed = False

    def stream(self, ctx: ActionContext, request: Iterator[Note]) -> Iterator[Note]:
        try:
            for each in request:
                ctx.effect(NotesClient.add(each))
                yield ctx.call(NotesClient.add(each))
        finally:
            Echoing.closed = True


def test_a_stream_is_closed_when_the_caller_goes_away() -> None:
    (
        scenario(Echoing)
        .answering(NotesClient.add, lambda request: note(request.text * 2))
        .gone_after(1)
        .when(Echoing.stream, [note("a"), note("b")])
        .then_sent_at_first(note("aa"))
        .then_effects(effect(NotesClient.add(note("a"))), effect(NotesClient.add(note("b"))))
        .then_rejected(Code.CANCELLED)
    )
    assert Echoing.closed


def test_a_call_that_nothing_answers_is_unimplemented() -> None:
    scenario(Echoing).when(Echoing.stream, [note("a")]).then_rejected(Code.UNIMPLEMENTED)


class Rows(Service, name="test.Rows"):
    @rpc("Get", Note, Note)
    def get(self, ctx: Any, request: Note, /) -> Note:
        raise NotImplementedError


class Last(View, Rows, journal="notes"):
    """The last text; an empty one has no row."""

    def update(self, entity_id: str, row: Note | None, event: Note) -> Note | None:
        return event if event.text else None


def test_a_row_can_go() -> None:
    assert fold_view(Last, "one", note("a"), note("b")) == note("b")
    assert fold_view(Last, "one", note("a"), note("")) is None


def test_a_class_that_cannot_be_a_function_is_refused() -> None:
    with pytest.raises(TypeError, match="has a journal, but no service"):
        type("Bare", (EventSourced,), {}, journal="bare")
    with pytest.raises(TypeError, match=r"serves test\.Notes and test\.Profiles"):
        type("Both", (EventSourced, Notes, Profiles), {}, journal="both")


def test_well_known_messages_become_values_of_python() -> None:
    time = datetime(2026, 2, 3, 4, 5, 6, 789_000, tzinfo=UTC)
    assert Timestamp.of(time).to_datetime() == time
    for span in (timedelta(milliseconds=1500), timedelta(milliseconds=-1500)):
        assert Duration.of(span).to_timedelta() == span
    json = {"a": [1.5, "b", None, True], "c": {"d": {}}}
    assert Struct.of(json).to_json() == json
    packed = AnyMessage.pack(note("a"))
    assert (packed.unpack(Other), packed.unpack(Other, Note)) == (None, note("a"))


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("class", r"Note is a class, not a message; create one: Note\(\.\.\)"),
        ("response", r"test_functions.py:\d+: ctx.reply_with takes a function, but got a Note; write `lambda:`"),
    ],
)
def test_a_wrong_argument_of_the_context_is_explained(text, said):
    with pytest.raises(TypeError, match=said):
        scenario(Text, "one").when(Text.add, Note(text=text))
