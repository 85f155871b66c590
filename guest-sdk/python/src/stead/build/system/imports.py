"""Has Python's own import system read the files of a function."""

from __future__ import annotations

import _imp
import marshal
import os
import sys
from importlib import import_module
from importlib.machinery import FileFinder, ModuleSpec, PathFinder, SourceFileLoader
from types import CodeType, ModuleType
from typing import Any

from stead import _ambient
from stead.build.system import ADJUSTED, LIBRARY, PACKAGES, REPLACED, SDK, files

MISSING = {
    "_ctypes": "machine code does not run in WebAssembly",
    "_lzma": "use zlib or gzip",
    "_multiprocessing": "let entities or actions work side by side",
    "_sqlite3": "keep data in entities, and query it with views",
    "_zstd": "use zlib or gzip",
    "mmap": "read the file with `open`",
}

#: The extension modules that are linked into the interpreter, and why others could not be.
linked: list[str] = []
faults: dict[str, str] = {}


class Loader(SourceFileLoader):
    def get_data(self, path: str) -> bytes:
        with files.open(path, "rb") as file:
            content: bytes = file.read()
        return content

    def get_code(self, fullname: str | None) -> CodeType:
        found = files.current
        # A folder that the function has put on `sys.path` may be relative.
        path = files.absolute(self.path)
        if (bytecode := found.bytecode(path)) is not None:
            code: CodeType = marshal.loads(bytecode)
            return code
        code = compiled(path, found.source(path))
        if isinstance(found, files.Build) and code.co_filename == path:
            keep(found, path, code)
        return code

    def exec_module(self, module: ModuleType) -> None:
        # Only the first call that needs a module runs it, so it must not draw from the numbers of a workflow or a replay.
        ambient, _ambient.current = _ambient.current, None
        try:
            adjusting = ADJUSTED.get(self.name) if self.path.startswith((LIBRARY, PACKAGES)) else None
            adjuster = None if adjusting is None else import_module(f"{__package__}.{adjusting}")
            super().exec_module(module)
            if adjuster is not None:
                adjuster.adjust(module)
        finally:
            _ambient.current = ambient


def compiled(path: str, source: bytes) -> CodeType:
    """The files of the project get the names that they have for its author."""
    is_own = not path.startswith((f"{LIBRARY}/", f"{SDK}/", PACKAGES))
    return compile(source.decode(), path.removeprefix("/") if is_own else path, "exec", dont_inherit=True)


def keep(build: files.Build, path: str, code: CodeType) -> None:
    """Gives the build the bytecode of a file."""
    build.ask("compiled", os.fsencode(path) + b"\0" + marshal.dumps(code))


class MachineCode(SourceFileLoader):
    """An installed extension module. The library that the build has made of its source takes its place."""

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        if spec.name in REPLACED:
            module = ModuleType(spec.name)
            vars(module)["__getattr__"] = import_module(f"{__package__}.{REPLACED[spec.name]}").__getattribute__
            return module
        if spec.name not in linked:
            name = os.path.basename(self.path)
            reason = f"{name} is machine code, which does not run in WebAssembly: use a package in pure Python"
            raise ImportError(faults.get(spec.name, reason), name=spec.name)
        # As componentize-py names it.
        return _imp.create_dynamic(ModuleSpec(spec.name, self, origin=f"/0/{spec.name}.abi3.so"))

    def exec_module(self, module: ModuleType) -> None:
        _imp.exec_dynamic(module)


def extension(name: str) -> ModuleType:
    """One that is linked, and has no file."""
    loader = MachineCode(name, name)
    module = loader.create_module(ModuleSpec(name, loader))
    loader.exec_module(module)
    return module


def install(path: list[str], native_suffixes: list[str], extensions: list[str], reasons: dict[str, str]) -> None:
    linked.extend(extensions)
    faults.update(reasons)
    loaders: list[Any] = [(Loader, [".py"]), (MachineCode, native_suffixes)]
    sys.path[:] = path
    sys.path_hooks[:] = [FileFinder.path_hook(*loaders)]
    sys.path_importer_cache.clear()
    sys.meta_path[-1] = PathFinder
    sys.dont_write_bytecode = True


def advice(name: str) -> str | None:
    """For a module that was not found."""
    if name in MISSING:
        return f"The Python of functions has no {name.lstrip('_')}: {MISSING[name]}."
    if isinstance(files.current, files.Archive):
        return f"If {name} is installed, the build did not see this import: name it in `[tool.stead] modules` of pyproject.toml."
    return None
