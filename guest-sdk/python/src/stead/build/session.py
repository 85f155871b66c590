"""Gives tasks to a running interpreter, and answers what it asks for. `stead.build.system.tasks` is the other side."""

from __future__ import annotations

import marshal
import os
import sys
import time
import zlib
from importlib.machinery import EXTENSION_SUFFIXES
from typing import Any, TextIO

from stead.build import interpreter
from stead.build.cache import Cache
from stead.build.fault import BuildError
from stead.build.native import extensions
from stead.build.project import Project
from stead.build.snapshot import Running
from stead.build.system import PART_BYTES, SDK
from stead.build.tree import Tree


class Setup:
    """The files of a project, and the interpreter that it needs."""

    def __init__(self, project: Project) -> None:
        found = interpreter.find()
        self.tree = Tree(project, found.library)
        self.cache = Cache(self.tree)
        needed = extensions.find(project, self.tree, self.cache)
        if needed.libraries:
            found = interpreter.find(needed.libraries)
        self.binary = found.component.read_bytes()
        #: The arguments of `stead.build.system.imports.install`.
        self.imports = self.tree.path, [*EXTENSION_SUFFIXES, ".so"], list(found.extensions), needed.faults


class Session:
    def __init__(self, setup: Setup, output: TextIO | None = None) -> None:
        self.tree, self.cache = setup.tree, setup.cache
        #: Answers that depend on nothing.
        self.told = {"paths": _encoded(setup.imports)}
        #: What the last task has found out.
        self.result: Any = None
        self._output = output or sys.stderr
        self._whole = b""
        self._failure = ""
        self.running = Running(setup.binary, self._answer)

    def run(self, task: str, about: object, failure: str, is_limited: bool = True) -> Any:
        """`failure` is the first line of the error if the task fails."""
        self.told["task"], self._failure = _encoded((task, about)), failure
        self.running.describe(is_limited)
        return self.result

    def _answer(self, what: str, about: bytes) -> bytes | None:
        match what:
            case "part":
                return self._whole[int(about) : int(about) + PART_BYTES]
            case "told":
                return self._in_parts(self.told[about.decode()])
            case "compiled":
                path, _, bytecode = about.partition(b"\0")
                self.cache.keep_bytecode(os.fsdecode(path), bytecode)
                # The first import of a large package takes long.
                self.running.since = time.monotonic()
            case "result":
                self.result = marshal.loads(about)
            case "printed":
                print(about.decode(), end="", file=self._output, flush=True)
            case "failed":
                raise BuildError(f"{self._failure}\n{about.decode()}")
            case "system":
                stem = SDK + about.decode().removeprefix("stead").replace(".", "/")
                file = f"{stem}.py" if self.tree.size(stem) is None else f"{stem}/__init__.py"
                return f"{file}\n{self.tree.source(file)}".encode()
            case _:
                return self.told[what] if what in self.told else self._about_file(what, os.fsdecode(about))
        return None

    def _about_file(self, what: str, path: str) -> bytes | None:
        match what:
            case "size":
                size = self.tree.size(path)
                return None if size is None else b"%d" % size
            case "names":
                return os.fsencode("\0".join(self.tree.names(path)))
            case "file":
                return self._in_parts(self.tree.read(path))
            case "bytecode":
                found = None if self.tree.is_own(path) else self.cache.bytecode(path)
                return None if found is None else zlib.decompress(found)
            case "source":
                try:
                    return self._in_parts(self.tree.source(path).encode())
                except ValueError as fault:
                    self.told["unreadable"] = f"{path.removeprefix('/')} cannot be read: {fault}".encode()
        return None

    def _in_parts(self, content: bytes) -> bytes:
        self._whole = content
        return b"%d" % len(content)


def _encoded(value: Any) -> bytes:
    """In a version of the format that every Python reads."""
    return marshal.dumps(value, 2)
