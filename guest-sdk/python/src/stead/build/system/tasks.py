"""What the build has the interpreter do."""

from __future__ import annotations

import io
import linecache
import marshal
import os
import sys
from collections.abc import Callable
from contextlib import redirect_stderr, redirect_stdout, suppress
from importlib import import_module
from typing import Any

from stead import _environment, _host
from stead.build.system import files, imports, processes, temporary, times, waiting

#: By a client or a framework of HTTP: what it imports at its first request. Each instance would pay for that during a call.
IMPORTED_LATE = {
    "httpx": ("httpcore", "certifi"),
    "anyio": ("anyio._backends._asyncio",),
    "boto3": ("boto3.s3.inject",),
    "fastapi": ("fastapi.telemetry._runtime",),
    "requests": ("netrc",),
}


class Printed(io.TextIOBase):
    """Prints on the terminal of the build. A logger that was set up then keeps it, so later it leads to the real stream."""

    encoding = "utf-8"

    def __init__(self, stream: Any) -> None:
        self._stream = stream

    def write(self, text: str) -> int:
        if isinstance(files.current, files.Build):
            files.current.ask("printed", text.encode(errors="replace"))
        else:
            self._stream.write(text)
            self._stream.flush()
        return len(text)


def start(ask: files.Ask) -> None:
    files.install(ask)
    imports.install(*marshal.loads(ask("paths", b"") or b""))
    times.install()
    waiting.install()
    processes.install()
    _environment.install()


def run(import_functions: Callable[[str], None]) -> bool:
    """Does the next task, and says whether it was the last."""
    build = files.current
    assert isinstance(build, files.Build)
    task, about = marshal.loads(build.ask("task", b"") or b"")
    output: Any = Printed(sys.stdout), Printed(sys.stderr)
    with redirect_stdout(output[0]), redirect_stderr(output[1]):
        match task:
            case "import":
                _environment.misses.is_importing = True
                import_functions(about)
                _import_ahead()
                _environment.misses.is_importing = False
                temporary.keep_for_all_calls()
                _tell_imported(build)
            case "compile":
                _compile(build, about)
            case "test":
                build.is_testing = True
                build.ask("result", marshal.dumps(_test(about), 2))
            case "seal":
                _seal(build, about)
    return bool(task == "seal")


def _import_ahead() -> None:
    for client, modules in IMPORTED_LATE.items():
        for module in modules if client in sys.modules else ():
            # Another version of the client may lack it.
            with suppress(ImportError):
                import_module(module)
    if "django.core.handlers.base" in sys.modules:
        _import_django_views()


def _import_django_views() -> None:
    """Django's settings name its views and templates in strings, and it would import them at the first request."""
    settings = import_module("django.conf").settings
    if settings.configured and import_module("django.apps").apps.ready and hasattr(settings, "ROOT_URLCONF"):
        list(import_module("django.urls").get_resolver().url_patterns)
        import_module("django.template").engines.all()


def _tell_imported(build: files.Build) -> None:
    # An attribute could make a lazy module import something.
    specs = {name: _spec(module) for name, module in list(sys.modules.items())}
    origins = {name: getattr(spec, "origin", None) or "" for name, spec in specs.items()}
    held = build.held()
    consumed = [path for path in build.large if path and path not in held]
    build.large = held
    build.ask("result", marshal.dumps((origins, list(held), consumed), 4))


def _spec(module: object) -> Any:
    try:
        return object.__getattribute__(module, "__spec__")
    except AttributeError:
        return None


def _compile(build: files.Build, paths: list[str]) -> None:
    for path in paths:
        # Such a file is shipped as it is, and fails if it is ever imported.
        with suppress(ImportError, SyntaxError, ValueError, RecursionError, MemoryError):
            imports.keep(build, path, imports.compiled(path, build.source(path)))


def _test(arguments: list[str]) -> int:
    """Runs pytest, without the parts that need descriptors or write files."""
    os.environ["PYTEST_DISABLE_PLUGIN_AUTOLOAD"] = "1"
    _host.current = _host.NoHost()
    options = ["--capture=sys", "-p", "no:cacheprovider", "-p", "no:faulthandler"]
    return int(import_module("pytest").main([*options, *arguments]))


def _seal(build: files.Build, large: list[str]) -> None:
    for path in large:
        build.read(path)
    sys.path_importer_cache.clear()
    linecache.clearcache()
    folders = marshal.loads(build.whole("told", b"folders"))
    files.current = files.Archive(build.whole("told", b"archive"), folders, build.large)


def explain(error: BaseException) -> None:
    """Adds what to do to an error that is about to be shown, and takes the frames of the import system out of it."""
    at = error.__traceback__
    while at is not None and (following := at.tb_next) is not None:
        if following.tb_frame.f_code.co_filename.startswith(("<frozen importlib", imports.__file__)):
            at.tb_next = following.tb_next
        else:
            at = following
    if isinstance(error, ModuleNotFoundError) and (advice := imports.advice(error.name or "")) is not None:
        error.add_note(advice)
