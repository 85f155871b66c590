"""Gives `os.environ` the settings and the granted secrets while an action runs.

Other code cannot have them. Top-level code runs during the build, and an entity's `apply` must give the same state
after a deploy has changed a setting. Such code would silently take its defaults, so it gets a warning.
"""

from __future__ import annotations

import os
import sys
from collections.abc import ItemsView, Iterator, MutableMapping
from types import FrameType
from typing import Any

from stead import _ambient, _host
from stead.call import SETTING

ADVICE = "read it in an action or an HTTP handler, or use ctx.setting"
#: Their frames lie between this module and the code that reads a variable.
MAPPING_MODULES = (__name__, "os", "collections", "collections.abc", "_collections_abc", "string")
#: These go through all variables, but only to pick their own.
PICKING_PACKAGES = ("dotenv", "flask", "pydantic", "pydantic_settings", "urllib")


class Variables(MutableMapping[Any, Any]):
    """Takes the place of the dictionary within `os.environ`, whose keys and values are encoded."""

    def __init__(self, own: MutableMapping[Any, Any]) -> None:
        #: What the program has set. A setting hides it, as a real variable wins over `setdefault` or a file `.env`.
        self._own = own
        #: The names that the program has set or deleted, each with the call in which it did so.
        self._changed: dict[str, int] = {}

    def _given(self) -> dict[str, str | None]:
        if _host.current.tasks is None:
            return {}
        return {name: value for name, value in _deployed().items() if self._changed.get(name) != _ambient.call}

    def __getitem__(self, key: Any) -> Any:
        name = os.fsdecode(key)
        given = self._given()
        if name not in given:
            # Within a call, the program's own assignment would also hide a setting.
            if misses.is_importing or self._changed.get(name) != _ambient.call:
                misses.note(name, is_set=key in self._own)
            return self._own[key]
        value = given[name]
        return os.environ.encodevalue(_host.current.secret(name) if value is None else value)

    def __setitem__(self, key: Any, value: Any) -> None:
        self._own[key] = value
        self._changed[os.fsdecode(key)] = _ambient.call

    def __delitem__(self, key: Any) -> None:
        if key not in self._keys():
            raise KeyError(key)
        self._own.pop(key, None)
        self._changed[os.fsdecode(key)] = _ambient.call

    def __iter__(self) -> Iterator[Any]:
        misses.note(None, is_set=False)
        if None in self._given().values():
            misses.note_listed_secrets()
        return iter(self._listed())

    def items(self) -> ItemsView[Any, Any]:
        """Only `repr(os.environ)` calls it, whose text is likely to reach a log or a response."""
        shown = dict(self._own)
        for name, value in self._given().items():
            shown[os.environ.encodekey(name)] = os.environ.encodevalue("<secret>" if value is None else value)
        return shown.items()

    def __len__(self) -> int:
        return len(self._listed())

    def _listed(self) -> dict[Any, None]:
        """Leaves out a secret without a value, which would fail every copy of the environment."""
        keys = self._keys()
        for name, value in self._given().items():
            if value is None:
                try:
                    _host.current.secret(name)
                except ValueError as fault:
                    del keys[os.environ.encodekey(name)]
                    misses.note_unlisted(name, fault)
        return keys

    def _keys(self) -> dict[Any, None]:
        return dict.fromkeys([*self._own, *map(os.environ.encodekey, self._given())])


class Misses:
    """Warns of code that reads the environment where that lacks the settings, or that may expose its secrets."""

    def __init__(self) -> None:
        #: Whether the build imports the project.
        self.is_importing = False
        #: By name, where top-level code has read a variable.
        self._read_early: dict[str, str] = {}
        self._warned: set[str] = set()

    def note(self, name: str | None, is_set: bool) -> None:
        """Without a name, code reads all variables, as pydantic's `BaseSettings` does."""
        if self.is_importing:
            self._note_early(name, is_set)
        elif _host.current.tasks is None and not isinstance(_host.current, _host.NoHost):
            missed = [setting for setting in _deployed() if name in (None, setting)]
            for setting in missed:
                self._warn(f"os.environ lacks the setting {setting} in an entity: {ADVICE}")
            if not missed:
                self._note_possible_miss()

    def note_listed_secrets(self) -> None:
        reader = _reader()
        if reader is not None and _package(reader) not in PICKING_PACKAGES:
            self._warn(f"{_place(reader)} reads all of os.environ, which has secrets: do not log or return it")

    def note_unlisted(self, name: str, fault: ValueError) -> None:
        self._warn(f"a listing of os.environ leaves out the secret {name}: {fault}")

    def _note_possible_miss(self) -> None:
        """Any variable may be deployed: only actions learn the names of secrets, and no view or replay those of settings."""
        reader = _reader()
        if reader is None or _package(reader) in sys.stdlib_module_names:
            return
        own = _frame_of_project(reader)
        place = _place(reader)
        if own is not None and own is not reader:
            place += f", called by {_place(own)},"
        self._warn(
            f"{place} reads os.environ, which has no settings or secrets in an entity, a view or a workflow: put the "
            "value into an event or a request"
        )

    def _note_early(self, name: str | None, is_set: bool) -> None:
        reader = _reader()
        if reader is None or _package(reader) in sys.stdlib_module_names:
            return
        own = _frame_of_project(reader)
        place = _place(own or reader)
        if name is not None:
            self._read_early.setdefault(name, place)
        # Packages look for many variables that nobody sets, so those wait until a deploy has one of them.
        if own is not None and not is_set and (name is None or own is reader):
            what = "the environment" if name is None else f"the variable {name}"
            self._warn(f"{place} reads {what} during the build, which has no settings or secrets: {ADVICE}")

    def report_early(self) -> None:
        """Names the settings and secrets of the present call that top-level code has missed, once."""
        if not self._read_early:
            return
        for name in _deployed():
            if name in self._read_early:
                place = self._read_early[name]
                self._warn(f"{place} has read {name} during the build, so it misses the deployed value: {ADVICE}")
        self._read_early = {}

    def _warn(self, text: str) -> None:
        if text not in self._warned:
            self._warned.add(text)
            print(f"warning: {text}", file=sys.stderr, flush=True)


misses = Misses()


def install() -> None:
    variables = Variables(vars(os.environ)["_data"])
    vars(os.environ)["_data"] = vars(os.environb)["_data"] = variables


def _deployed() -> dict[str, str | None]:
    """The settings of the present call. A secret has None, since its value is fetched only when code reads it."""
    found: dict[str, str | None] = {}
    for entry in _ambient.metadata:
        if entry.name.startswith(SETTING):
            found[entry.name.removeprefix(SETTING)] = entry.value
    if _host.current.tasks is not None:
        found |= dict.fromkeys(_host.current.secret_names())
    return found


def _reader() -> FrameType | None:
    """The code that reads the environment. None if it only sets a default."""
    frame = sys._getframe()
    while frame.f_back is not None and _reads_for_caller(frame):
        if frame.f_code.co_name == "setdefault":
            return None
        frame = frame.f_back
    return frame


def _reads_for_caller(frame: FrameType) -> bool:
    module = frame.f_globals.get("__name__")
    return module in MAPPING_MODULES or (module == "posixpath" and frame.f_code.co_qualname.startswith("expandvars"))


def _package(frame: FrameType) -> str:
    return str(frame.f_globals.get("__name__", "")).partition(".")[0]


def _place(frame: FrameType) -> str:
    return f"{frame.f_code.co_filename}:{frame.f_lineno}"


def _frame_of_project(frame: FrameType | None) -> FrameType | None:
    """The project's code that has called this frame, other than by an import. Only its files have relative names."""
    while frame is not None:
        if not frame.f_code.co_filename.startswith(("/", "<")):
            return frame
        if frame.f_code.co_name == "<module>":
            return None
        frame = frame.f_back
    return None
