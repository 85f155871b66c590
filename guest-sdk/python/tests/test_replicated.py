"""Replicated entities. `tests/guests/python/tck-model` tests each type of data."""

from __future__ import annotations

from typing import Any, ClassVar

import pytest
from stead import Message, Replicated, ReplicatedContext
from stead._contract import NO_ANSWER, UNCHANGED, Command, Entry
from stead.event_types import event_types
from stead.message import field
from stead.replicated import Counter, GrowCounter, Map, Record, Register, Set
from stead.replicated.encoding import Encoding
from stead.replicated.entity import OPEN_STREAM, handle
from stead.replicated.place import maker
from stead.service import Service, rpc
from stead.testing import scenario


class Guest(Message, name="test.Guest"):
    name: str = field(1, "string")


class Rooms(Service, name="test.Rooms"):
    @rpc("Join", Guest, Guest)
    def join(self, ctx: Any, request: Guest, /) -> Guest:
        raise NotImplementedError


class Thread(Record):
    likes: GrowCounter
    replies: Map[int, Thread]


class Room(Replicated, Rooms, journal="room", durability="memory"):
    SEATS: ClassVar[int] = 2
    guests: Set[str]
    talk: Thread

    def join(self, ctx: ReplicatedContext, request: Guest) -> Guest:
        if ctx.stream_turn == "changed":
            ctx.end_stream()
            return ctx.nothing()
        self.guests.add(request.name)
        return Guest(name=" ".join(self.guests))


def test_each_scenario_has_data_of_its_own() -> None:
    lobby = scenario(Room, "lobby").given(lambda room: room.guests.add("bob"))
    lobby.when(Room.join, Guest(name="ada")).then_reply(Guest(name="ada bob"))
    scenario(Room, "hall").when(Room.join, Guest(name="eve")).then_reply(Guest(name="eve"))


def test_a_stream_stays_open_until_its_handler_ends_it() -> None:
    turns = [[], [Entry("stead-stream-turn", "opened")], [Entry("stead-stream-turn", "changed")]]
    with scenario(Room, "lobby").data():
        outcomes = [handle(Room, "lobby", Command("Join", b"", metadata, "id", 0, 0)) for metadata in turns]
    assert [outcome.state_change for outcome in outcomes] == [UNCHANGED, OPEN_STREAM, UNCHANGED]
    assert outcomes[2].answer == NO_ANSWER


def test_a_stream_has_a_handler_unless_a_unary_method_answers_it(capsys: pytest.CaptureFixture[str]) -> None:
    class Halls(Service, name="test.Halls"):
        @rpc("Get", Guest, Guest)
        def get(self, ctx: Any, request: Guest, /) -> Any: ...
        @rpc("Watch", Guest, Guest, streamed_out=True)
        def watch(self, ctx: Any, request: Guest, /) -> Any: ...
        @rpc("Enter", Guest, None, streamed_out=True)
        def enter(self, ctx: Any, request: Guest, /) -> Any: ...

    class Hall(Replicated, Halls, journal="hall"):
        def get(self, ctx: ReplicatedContext, request: Guest) -> Any: ...
        def watch(self, ctx: ReplicatedContext, request: Guest) -> Any: ...
        def enter(self, ctx: ReplicatedContext, request: Guest) -> Any: ...

    assert list(Hall._methods) == ["Get", "Enter"]
    [warning] = capsys.readouterr().err.splitlines()
    assert "Hall.watch is never called" in warning
    assert "(stead.streamed_command)" in warning


def test_the_host_is_told_the_durability() -> None:
    assert [(setting.name, setting.value) for setting in Room._declared.settings] == [("durability", "memory")]


def test_a_record_may_have_a_map_of_its_own_type() -> None:
    with scenario(Room, "lobby").data() as room:
        room.talk.replies[1].replies[2].likes.add(3)
        assert [reply.likes.value for reply in room.talk.replies[1].replies.values()] == [3]
        del room.talk.replies[1]
        with pytest.raises(KeyError):
            del room.talk.replies[1]


@pytest.mark.parametrize(
    ("value", "stored"),
    [("ada", b"ada"), (b"\1\2", b"\1\2"), (7, b"\x08\7"), (True, b"\x08\1"), (0.0, b""), (Guest(name="a"), b"\n\1a")],
)
def test_values_are_stored_as_in_rust(value: object, stored: bytes) -> None:
    encoding = Encoding[object](type(value), "field")
    assert (encoding.encode(value), encoding.decode(stored)) == (stored, value)


@pytest.mark.parametrize(
    ("annotation", "said"),
    [
        (int, "Wrong.field is not replicated"),
        (Map[str, int], r"Wrong.field\[..\] is not replicated"),
        (Set, "Wrong.field does not say what it holds"),
        (Register[Counter], "Wrong.field cannot hold"),
    ],
)
def test_a_wrong_field_is_named(annotation: object, said: str) -> None:
    with pytest.raises(TypeError, match=said):
        maker(type("Wrong", (Record,), {"__annotations__": {"field": annotation}}), "")


def test_a_wrong_change_is_explained() -> None:
    with scenario(Room, "lobby").data() as room:
        with pytest.raises(AttributeError, match=r"Room\.guests cannot be assigned"):
            room.guests = set()
        with pytest.raises(TypeError, match=r"Room\.guests takes str, not int"):
            room.guests.add(5)
        with pytest.raises(ValueError, match="a GrowCounter cannot add -1"):
            room.talk.likes.add(-1)


def test_the_host_learns_the_type_of_each_field() -> None:
    class Hotel(Replicated):
        SEATS: ClassVar[int] = 2
        guests: Set[str]
        talk: Thread
        last: Map[bool, Register[Guest]]

    fields = [
        "guests = set string",
        "talk = record",
        "talk.likes = counter",
        "talk.replies = map int64",
        "last = map bool",
        "last.* = register test.Guest",
    ]
    assert event_types({"test.Rooms": Hotel}).endswith("".join(f"test.Rooms {each}\n" for each in fields).encode())
