"""An entity's connections, and what the test kit makes of them."""

from __future__ import annotations

import itertools
from typing import Any

import pytest
from stead import Call, Code, EventSourced, Message, Rejected, StreamedCall, Value
from stead.message import field
from stead.service import Service, rpc
from stead.testing import scenario

NUMBERS = itertools.count()


class Line(Message, name="test.RoomLine"):
    text: str = field(1, "string")
    room: str = field(2, "string")


class Letter(Message, name="test.RoomLetter"):
    to: Line | None = field(1, lambda: Line)
    floor: int | None = field(2, "int32", optional=True)
    user: str = field(3, "string")


class Handlers:
    state: Line

    def members(self, ctx: Any) -> Any:
        return ctx.connections(lambda request: StreamedCall(Call(self.__service__, "Join", request, Line)), Line)

    def join_opened(self, ctx: Any, opening: Line) -> None:
        self.members(ctx).attach(ctx.connection_id, opening)

    def join(self, ctx: Any, message: Line) -> Line:
        self.obey(ctx, message)
        return Line(text=f"{ctx.caller} in {message.room}")

    def join_closed(self, ctx: Any) -> None:
        room = self.members(ctx)
        room.broadcast(Line(text=f"{room.attachment(ctx.connection_id).text} left {len(room.list())}"))

    def obey(self, ctx: Any, order: Line) -> Any:
        room = self.members(ctx)
        room.broadcast(order)
        match order.text:
            case "reject":
                raise Rejected(Code.ABORTED, "as ordered")
            case "kick":
                room.close(room.list()[0].id, Rejected(Code.PERMISSION_DENIED, "as ordered"))
            case "later":
                ctx.timer("kick", Call(self.__service__, "Obey", Line(text="kick"), None), after=1)
            case "delete":
                ctx.delete()
            case "astray":
                others = ctx.connections(lambda request: StreamedCall(Call(self.__service__, "Watch", request, Line)))
                others.send(ctx.connection_id, Line(text="lost"))
            case "text":
                room.broadcast("text")
            case "entries":
                room.broadcast(order, except_=room.list())
            case "late":
                return ctx.reply_with(lambda: room.broadcast(order))
        return None

    def apply(self, event: Line) -> None:
        pass


def room_class(kind: type, **replaced: Any) -> type:
    class Rooms(Service, name=f"test.Rooms{next(NUMBERS)}"):
        @rpc("Join", Line, Line, streamed_in=True, streamed_out=True, key="room")
        def join(self, ctx: Any, request: Line) -> None: ...

        @rpc("Obey", Line, None, key="room")
        def obey(self, ctx: Any, request: Line) -> None: ...

    return type("Room", (Handlers, kind, Rooms), replaced, journal="room")


@pytest.fixture(params=[EventSourced, Value])
def party(request: Any) -> tuple[Any, Any, Any]:
    room = scenario(room_class(request.param), "lobby")
    ada = room.connect(Handlers.join, Line(text="Ada", room="lobby"), {"sub": "ada"})
    return room, ada, room.connect(Handlers.join, Line(text="Bob", room="lobby"))


def texts(client: Any) -> list[str]:
    return [line.text for line in client.take()]


def test_a_reply_follows_the_messages_of_its_turn_which_has_the_claims_and_key_of_the_opening(party: Any) -> None:
    _, ada, bob = party
    ada.send(Line(text="hello"))
    ada.close()
    assert (texts(ada), ada.is_open, ada.error) == (["hello", "ada in lobby"], False, None)
    assert texts(bob) == ["hello", "Ada left 1"]


def test_later_messages_get_nested_keys_and_claimed_fields_and_nothing_else() -> None:
    class Desks(Service, name="test.RoomDesks"):
        @rpc("Join", Letter, Letter, streamed_in=True, streamed_out=True, key="to.room floor", lasting="user")
        def join(self, ctx: Any, request: Letter) -> Any: ...

    class Desk(Value, Desks, journal="desk"):
        state: Line

        def join_opened(self, ctx: Any, opening: Letter) -> None: ...

        def join(self, ctx: Any, message: Letter) -> Letter:
            return message

        def join_closed(self, ctx: Any) -> None: ...

    ada = scenario(Desk, "a/2").connect(Desk.join, Letter(to=Line(room="a", text="first"), floor=2, user="ada"))
    ada.send(Letter()).then_reply(Letter(to=Line(room="a"), floor=2, user="ada"))
    sent = Letter(to=Line(text="next"))
    ada.send(sent).then_reply(Letter(to=Line(room="a", text="next"), floor=2, user="ada"))
    assert sent == Letter(to=Line(text="next"))
    ada.send(Letter(floor=0)).then_rejected(Code.INVALID_ARGUMENT)


def test_a_send_through_another_method_warns(party: Any, capsys: Any) -> None:
    _, ada, _ = party
    ada.send(Line(text="astray"))
    assert texts(ada) == ["astray", "ada in lobby"]
    assert "use those of Join" in capsys.readouterr().err


def test_a_message_for_another_entity_ends_the_connection(party: Any) -> None:
    _, ada, bob = party
    ada.send(Line(text="hello", room="attic")).then_rejected(Code.INVALID_ARGUMENT)
    assert (ada.error.code, texts(bob)) == (Code.INVALID_ARGUMENT, ["Ada left 1"])


def test_a_rejected_message_sends_nothing_and_is_followed_by_the_close(party: Any) -> None:
    _, ada, bob = party
    ada.send(Line(text="reject")).then_rejected(Code.ABORTED)
    assert (ada.error.code, texts(bob)) == (Code.ABORTED, ["Ada left 1"])


def test_a_rejected_opening_and_a_deletion_have_no_closing_turn(party: Any) -> None:
    room, ada, _ = party
    room.connect(Handlers.join, Line(text="x" * 3000)).opened.then_rejected(Code.RESOURCE_EXHAUSTED)
    room.when(Handlers.obey, Line(text="delete"))
    assert (texts(ada), ada.error.code) == (["delete"], Code.NOT_FOUND)


def test_a_timer_reaches_the_connections(party: Any) -> None:
    room, ada, bob = party
    room.when(Handlers.obey, Line(text="later")).advance(1)
    assert (ada.error.code, texts(bob)) == (Code.PERMISSION_DENIED, ["later", "kick", "Ada left 1"])


def test_a_wrong_use_is_named(party: Any) -> None:
    room, *_ = party
    for order, words in (("text", "takes a Line"), ("entries", "is a str"), ("late", "before the handler returns")):
        with pytest.raises(TypeError, match=words):
            room.when(Handlers.obey, Line(text=order))
    with pytest.raises(TypeError, match=r"scenario\.connect"):
        room.when(Handlers.join, Line())


@pytest.mark.parametrize(
    ("mistake", "words"),
    [
        (lambda ctx, join: ctx.connections(join).list()[0].attachment, "name the type of the attachments"),
        (lambda ctx, join: ctx.connections(join).close(ctx.connection_id, "bye"), "takes a Rejected"),
        (lambda ctx, join: ctx.timer("again", join(Line()), after=1), "Join streams"),
    ],
)
def test_a_mistake_in_an_opening_is_named(mistake: Any, words: str) -> None:
    def join_opened(self: Any, ctx: Any, opening: Line) -> None:
        mistake(ctx, lambda request: StreamedCall(Call(self.__service__, "Join", request, Line)))

    room = scenario(room_class(Value, join_opened=join_opened), "lobby")
    with pytest.raises(TypeError, match=words):
        room.connect(Handlers.join, Line(room="lobby"))


def test_a_connection_needs_all_three_handlers() -> None:
    with pytest.raises(TypeError, match="is join_opend misspelt"):
        room_class(Value, join_opened=None, join_opend=Handlers.join_opened)
    with pytest.raises(TypeError, match=r"def join_closed\(self, ctx\)"):
        room_class(Value, join_closed=Handlers.join)
