"""Finds the modules that functions import: in the project, in the standard library, and among the packages that are installed."""

from __future__ import annotations

import sys
import sysconfig
from importlib.machinery import EXTENSION_SUFFIXES
from pathlib import Path
from zipfile import ZipFile

from stead.build.project import Project
from stead.build.text_file import read_text
from stead.build.uses import Uses


class Sources:
    def __init__(self, project: Project, library: Path) -> None:
        self.project = project
        #: Of the modules that were asked for, apart from the standard library and the SDK.
        self.uses = Uses()
        #: The standard library of the interpreter in the component, which is another one than this.
        self.library = ZipFile(library)
        self.names = set(self.library.namelist())
        standard = {Path(sysconfig.get_path(name)).resolve() for name in ("stdlib", "platstdlib")}
        installed = [Path(entry).resolve() for entry in sys.path if entry]
        inside = [each / "lib-dynload" for each in standard]
        self.installed = [
            each
            for each in installed
            if each.is_dir() and each not in standard and each not in inside and each != project.root
        ]

    def module(self, name: str) -> str | None:
        """What it is, where it is, and its source; one a line."""
        path = name.replace(".", "/")
        found = self._in(self.project.root, path, "own ")
        if found is not None:
            return found
        for kind, file in (("package", f"{path}/__init__.py"), ("module", f"{path}.py")):
            if file in self.names:
                return f"{kind}\n{file}\n{self.library.read(file).decode()}"
        for root in self.installed:
            found = self._in(root, path, "")
            if found is not None:
                return found
        return None

    def _in(self, root: Path, path: str, whose: str) -> str | None:
        for kind, file in (("package", root / path / "__init__.py"), ("module", root / f"{path}.py")):
            if file.is_file():
                try:
                    source = read_text(file)
                except ValueError as fault:
                    return f"refused\n{self._shown(file)} cannot be read: {fault}\n"
                if path.partition("/")[0] != "stead":
                    self.uses.add(source)
                return f"{whose}{kind}\n{self._shown(file)}\n{source}"
        for suffix in EXTENSION_SUFFIXES:
            native = root / f"{path}{suffix}"
            if native.is_file():
                reason = (
                    f"{native.name} is machine code, which does not run in WebAssembly: use a package in pure Python"
                )
                return f"refused\n{reason}\n"
        if (root / path).is_dir():
            return f"{whose}package\n{self._shown(root / path)}\n"
        return None

    def _shown(self, file: Path) -> Path:
        """The path for people: within the project if possible."""
        folder = self.project.folder.resolve()
        return file.resolve().relative_to(folder) if file.resolve().is_relative_to(folder) else file

    def file(self, name: str) -> bytes | None:
        """A file of the project."""
        folder = self.project.folder.resolve()
        path = (folder / name).resolve()
        if not path.is_relative_to(folder) or not path.is_file():
            return None
        return path.read_bytes()
