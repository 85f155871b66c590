"""Loads the functions of the user into the component, during `stead build`. Each file comes from the build, as the answer to a
call of a function that no host has. So does the package `stead.build.system`, which does most of the work."""

import gc
import importlib
import os
import sys
import traceback
import weakref
from importlib.machinery import BuiltinImporter, FrozenImporter, ModuleSpec
from types import ModuleType, TracebackType

import contract
from componentize_py_types import Err
from stead import _ambient, _codec, entity, value, view, workflow
from stead._contract import Target
from stead._handlers import HandlerError
from stead.function import FUNCTIONS
from stead.message import Message
from stead.replicated.entity import entity_of
from wit_world.imports import calls

#: The compiled .proto files; None until the functions are loaded.
descriptors: bytes | None = None

TASKS = "stead.build.system.tasks"
DECODERS = "stead.build.system.decoders"


def _ask(what: str, about: bytes = b"") -> bytes | None:
    """What the build answers."""
    try:
        return calls.call(Target("stead.build", what, about, []))
    except Err:
        return None


class Bootstrap:
    """Imports the modules that give the interpreter its files."""

    @staticmethod
    def find_spec(name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        file, _, source = _ask("system", name.encode()).decode().partition("\n")
        spec = ModuleSpec(name, Bootstrap, origin=file, loader_state=source)
        spec.has_location = True
        if file.endswith("/__init__.py"):
            spec.submodule_search_locations = [os.path.dirname(file)]
        return spec

    @staticmethod
    def create_module(spec: ModuleSpec) -> None:
        return None

    @staticmethod
    def exec_module(module: ModuleType) -> None:
        spec = module.__spec__
        source, spec.loader_state = spec.loader_state, None
        exec(compile(source, spec.origin, "exec", dont_inherit=True), vars(module))


def load() -> None:
    """Does the next task of the build. After the last, the functions are loaded."""
    global descriptors
    try:
        if TASKS not in sys.modules:
            _start()
        is_last = sys.modules[TASKS].run(_import)
    except BaseException as error:
        _ask("failed", _described(type(error), error, error.__traceback__).encode(errors="replace"))
        raise
    if is_last:
        contract.unused = frozenset(_ask("unused").decode().split())
        descriptors = _ask("descriptors")
        gc.collect()
        # A collection would write to every object, and so make a copy of all memory for each instance.
        gc.freeze()


def _start() -> None:
    sys.excepthook = report
    weakref.finalize = contract.finalize
    # The runtime holds the modules of this folder already, so a project may use their names.
    for name in ("app", "contract", "entity", "importer", "stdlib", "poll_loop"):
        sys.modules.pop(name, None)
    sys.meta_path[:] = [BuiltinImporter, FrozenImporter, Bootstrap]
    importlib.import_module(TASKS).start(_ask)


def _import(entry: str) -> None:
    """Imports the module with the functions, and whatever it needs."""
    if (package := entry.partition(".")[0]) in sys.modules:
        raise ImportError(f"Python or the SDK has a module {package} too; give the project's package another name")
    sys.modules["stead.function"].project = (_ask("project") or b"").decode() or package
    _ambient.drawn = set()
    try:
        importlib.import_module(entry)
        importlib.import_module(DECODERS).install(_prepared(Message))
        _check()
        for warning in _ambient.warnings_of_constants(package):
            print(warning, file=sys.stderr)
    finally:
        _ambient.drawn = None
        _ambient.constants.clear()


def _prepared(kind: type[Message]) -> list[type[Message]]:
    """All types that inherit from this one."""
    found = []
    for each in kind.__subclasses__():
        _codec.prepare(each)
        found += [each, *_prepared(each)]
    return found


def _check() -> None:
    """Reads what the declarations say, so that a fault in them shows now."""
    if not FUNCTIONS:
        raise TypeError(
            "the module has no functions: import or define a class that inherits from a kind and a service, or give a web "
            "application to stead.asgi.serve or stead.wsgi.serve"
        )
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
    if isinstance(error, HandlerError) and error.place:
        # The project's folder is the root of the component's files.
        return f"{error.place.removeprefix('/')}: {error}"
    # Only the files of the project have relative names.
    while at is not None and at.tb_frame.f_code.co_filename.startswith(("/", "<")):
        at = at.tb_next
    if TASKS in sys.modules:
        sys.modules[TASKS].explain(error)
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
