"""Loads the functions of the user into the component, during `stead build`. There are no files in it, so each module comes from
the build, as the answer to a call of a function that no host has."""

import builtins
import gc
import importlib
import io
import linecache
import os
import sys
import traceback
import weakref
from importlib.machinery import BuiltinImporter, FrozenImporter, ModuleSpec
from types import ModuleType, TracebackType
from typing import Any

import contract
from componentize_py_types import Err
from stead import _ambient, _codec, entity, value, view, workflow
from stead._contract import Target
from stead.function import FUNCTIONS
from stead.message import Message
from stead.replicated.entity import entity_of
from wit_world.imports import calls

#: The compiled .proto files; None until the functions are loaded.
descriptors: bytes | None = None

#: Modules that others of the standard library import when they are used, when there are no files any more.
LATER = {"datetime": ("_strptime",), "_pydatetime": ("_strptime",)}

#: The files of the user, whose lines a report shows.
_shown: set[str] = set()


def _ask(what: str, about: str = "") -> bytes | None:
    """What the build answers."""
    try:
        return calls.call(Target("stead.build", what, about.encode(errors="replace"), []))
    except Err:
        return None


class Importer:
    """Finds modules in the project, among its dependencies and in the standard library."""

    @staticmethod
    def find_spec(name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        if descriptors is not None:
            raise ModuleNotFoundError(
                f"{name} is imported while the function runs, when there are no files: import it at the top of a module",
                name=name,
            )
        found = _ask("module", name)
        if found is None:
            return None
        kind, file, source = found.decode().split("\n", 2)
        if kind == "refused":
            raise ImportError(file, name=name)
        spec = ModuleSpec(name, Importer, origin=file, is_package=kind.endswith("package"))
        spec.has_location = True
        spec.loader_state = source
        if kind.startswith("own"):
            _shown.add(file)
            linecache.cache[file] = (len(source), None, source.splitlines(keepends=True), file)
        return spec

    @staticmethod
    def create_module(spec: ModuleSpec) -> None:
        return None

    @staticmethod
    def exec_module(module: ModuleType) -> None:
        spec = module.__spec__
        source, spec.loader_state = spec.loader_state, None
        exec(compile(source, spec.origin, "exec", dont_inherit=True), vars(module))

    @staticmethod
    def get_source(name: str) -> None:
        return None


class Printed(io.TextIOBase):
    """What a module prints while it is imported."""

    def write(self, text: str) -> int:
        _ask("printed", text)
        return len(text)


def _open(file: Any, mode: str = "r", *_: Any, **options: Any) -> Any:
    """Reads a file of the project."""
    if set(mode) - set("rbt"):
        raise PermissionError(f"{file} cannot be written: a function has no files")
    found = _ask("file", str(file))
    if found is None:
        raise FileNotFoundError(f"{file} is not in the project; a function can read its files while it is imported")
    if "b" in mode:
        return io.BytesIO(found)
    return io.StringIO(found.decode(options.get("encoding") or "utf-8"))


def load() -> None:
    """Imports the module that the build names, and whatever it needs."""
    global descriptors
    sys.meta_path[:] = [BuiltinImporter, FrozenImporter, Importer]
    sys.path.clear()
    sys.path_importer_cache.clear()
    sys.excepthook = report
    weakref.finalize = contract.finalize
    streams = sys.stdout, sys.stderr
    opened = builtins.open
    sys.stdout = sys.stderr = Printed()
    builtins.open = io.open = _open
    _ambient.drawn = set()
    try:
        # The runtime holds the modules of this folder already, so a project may use their names.
        for name in ("app", "contract", "entity", "importer", "stdlib", "poll_loop"):
            sys.modules.pop(name, None)
        entry = _ask("entry").decode()
        if (package := entry.partition(".")[0]) in sys.modules:
            raise ImportError(f"Python or the SDK has a module {package} too; give the project's package another name")
        importlib.import_module(entry)
        contract.unused = frozenset(_ask("unused").decode().split())
        for loaded in LATER.keys() & sys.modules.keys():
            for name in LATER[loaded]:
                importlib.import_module(name)
        _prepare(Message)
        _check()
    except BaseException as error:
        _ask("failed", _described(type(error), error, error.__traceback__))
        raise
    finally:
        sys.stdout, sys.stderr = streams
        builtins.open = io.open = opened
        _ambient.drawn = None
    descriptors = _ask("descriptors")
    gc.collect()
    # A collection would write to every object, and so make a copy of all memory for each instance.
    gc.freeze()


def _prepare(kind: type[Message]) -> None:
    for each in kind.__subclasses__():
        _codec.prepare(each)
        _prepare(each)


def _check() -> None:
    """Reads what the declarations say, so that a fault in them shows now."""
    if not FUNCTIONS:
        raise TypeError("the module has no functions: import or define a class that inherits from a kind and a service")
    for function in FUNCTIONS.values():
        match function._kind:
            case "event-sourced":
                entity.events_of(function), entity.snapshots_of(function)
            case "value":
                value.states_of(function)
            case "replicated":
                entity_of(function)
            case "view":
                view.rows_of(function), view.events_of(function)
            case "workflow":
                workflow.results_of(function)


def _described(kind: type[BaseException], error: BaseException, at: TracebackType | None) -> str:
    """An error with the lines of the user."""
    while at is not None and at.tb_frame.f_code.co_filename not in _shown:
        at = at.tb_next
    return "".join(traceback.format_exception(kind, error, at)).rstrip()


def report(kind: type[BaseException], error: BaseException, at: TracebackType | None) -> None:
    """Prints an error that ends the instance. The host shows it."""
    sys.stderr.write(_described(kind, error, at) + "\n")
    sys.stderr.flush()
    # Otherwise the runtime would add a panic of its own.
    os._exit(1)


# The interpreter has no database (see adapt.py).
sys.modules["_sqlite3"] = None

# It imports more when it is first used.
_described(ValueError, ValueError(), None)
