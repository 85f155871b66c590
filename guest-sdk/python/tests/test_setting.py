import os
from types import SimpleNamespace
from typing import Any
from urllib.request import getproxies_environment

import pytest
from stead import Action, ActionContext, Code, Message, _ambient, _environment, _host
from stead.build.system import temporary
from stead.message import field
from stead.service import Service, rpc
from stead.testing import scenario
from test_asyncio import acting, call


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


def test_the_environment_has_the_settings_and_secrets_of_the_present_call(monkeypatch) -> None:
    monkeypatch.setenv("SHOP_URL", "default")
    seen = []

    def handler(self, ctx, request):
        seen.append({name: value for name, value in os.environ.items() if name.startswith("SHOP_")})
        os.environ["SHOP_URL"] = "assigned"
        assert os.getenv("SHOP_URL") == "assigned"

    action = acting(handler).with_setting("SHOP_URL", "deployed")
    for key in ("old", "new"):
        call(action.with_secret("SHOP_KEY", key)).then_nothing()
        assert seen.pop() == {"SHOP_URL": "deployed", "SHOP_KEY": key}
    assert "SHOP_KEY" not in os.environ


def test_a_printed_environment_hides_secrets_and_a_copy_is_logged(capsys) -> None:
    def handler(self, ctx, request):
        is_hidden = "'SHOP_KEY': '<secret>'" in str(os.environ)
        assert is_hidden
        getproxies_environment()
        assert capsys.readouterr().err == ""
        os.environ.copy()

    call(acting(handler).with_secret("SHOP_KEY", "private")).then_nothing()
    assert "reads all of os.environ, which has secrets" in capsys.readouterr().err


def test_a_listing_leaves_out_a_secret_without_a_value(monkeypatch, capsys) -> None:
    host = SimpleNamespace(tasks=[], secret_names=lambda: ["UNSET"], secret=_host.NoHost().secret)
    monkeypatch.setattr(_host, "current", host)
    monkeypatch.setattr(_ambient, "metadata", ())
    assert dict(_environment.Variables({b"OWN": b"1"})) == {b"OWN": b"1"}
    assert "leaves out the secret UNSET" in capsys.readouterr().err


def test_a_temporary_file_outside_an_action_is_logged_once(monkeypatch, capsys) -> None:
    monkeypatch.setattr(temporary, "_has_warned", False)
    for tasks, warnings in (([], 0), (None, 1), (None, 0)):
        monkeypatch.setattr(_host, "current", SimpleNamespace(tasks=tasks))
        temporary.create("/tmp/seen", temporary.Node(is_folder=False))
        temporary.remove("/tmp/seen", is_folder=False)
        assert capsys.readouterr().err.count("the events of a replay share") == warnings


@pytest.mark.parametrize("path", ["/tmp/new", "/tmp/early"])
def test_a_file_that_an_action_leaves_is_logged_once(monkeypatch, capsys, path: str) -> None:
    monkeypatch.setattr(temporary, "_has_warned", False)
    monkeypatch.setitem(temporary._initial, "/tmp/early", temporary.Node(is_folder=False))
    monkeypatch.setattr(_host, "current", SimpleNamespace(tasks=[]))
    for is_left, warnings in ((False, 0), (True, 1), (True, 0)):
        temporary.descriptor(temporary.open_descriptor(path, os.O_CREAT | os.O_WRONLY)).write(b"photo")
        if not is_left:
            temporary.remove(path, is_folder=False)
        if _ambient.after_action is not None:
            _ambient.after_action()
        temporary._clear()
        assert capsys.readouterr().err.count("this call has left") == warnings


@pytest.mark.parametrize(
    ("code", "places"),
    [
        ("os.getenv('COLOUR')", ["shop/view.py:1"]),
        ("os.environ['DEFAULT']", ["shop/view.py:1"]),
        ("os.path.expandvars('$COLOUR')", ["shop/view.py:1"]),
        ("of_package()", ["/packages/paint.py:1, called by shop/view.py:1,"]),
        ("os.environ['OWN'] = '1'; os.getenv('OWN')", []),
        ("getproxies_environment()", []),
    ],
)
def test_a_view_that_may_miss_a_setting_is_logged_once(monkeypatch, capsys, code: str, places: list[str]) -> None:
    of_package = eval(compile("lambda: os.getenv('COLOUR')", "/packages/paint.py", "eval"))
    with monkeypatch.context() as patch:
        patch.setattr(_host, "current", SimpleNamespace(tasks=None))
        patch.setattr(_ambient, "metadata", ())
        patch.setattr(_environment, "misses", _environment.Misses())
        patch.setattr(os.environ, "_data", _environment.Variables({b"DEFAULT": b"1"}))
        for _ in range(2):
            exec(compile(code, "shop/view.py", "exec"), globals(), {"of_package": of_package})
    warnings = [line.partition(" reads os.environ, which has no")[0] for line in capsys.readouterr().err.splitlines()]
    assert warnings == [f"warning: {place}" for place in places]
