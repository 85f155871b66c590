from typing import Any

from stead import Action, ActionContext, Code, Message
from stead.message import field
from stead.service import Service, rpc
from stead.testing import scenario


class Name(Message, name="test.SettingName"):
    text: str = field(1, "string")


class Readers(Service, name="test.Readers"):
    @rpc("Read", Name, Name)
    def read(self, ctx: Any, request: Name, /) -> Name:
        raise NotImplementedError


class Reader(Action, Readers):
    def read(self, ctx: ActionContext, request: Name) -> Name:
        return Name(text=ctx.setting(request.text))


def test_a_handler_reads_the_settings_of_its_scenario() -> None:
    reader = scenario(Reader).with_setting("URL", "old").with_setting("URL", "new").with_setting("EMPTY", "")
    reader.with_metadata({}).when(Reader.read, Name(text="URL")).then_reply(Name(text="new"))
    reader.when(Reader.read, Name(text="EMPTY")).then_reply(Name())
    refused = reader.when(Reader.read, Name(text="url")).then_rejected(Code.INTERNAL)
    assert "there is no setting url; the module has URL, EMPTY." in str(refused.rejection)
