"""Keeps what a build has found out about the modules of packages, so that each version of a file is compiled and read once."""

from __future__ import annotations

import hashlib
import marshal
import os
import zlib
from contextlib import suppress
from dataclasses import astuple
from functools import cache
from pathlib import Path

from stead.build.native.tools import cache_folder
from stead.build.references import References, references
from stead.build.tree import Tree

#: Has the version of the interpreter, and the options that it was built with.
CONFIGURATION = "_sysconfigdata__wasi_wasm32-wasi.py"


class Cache:
    def __init__(self, tree: Tree) -> None:
        self._tree = tree
        reader = Path(__file__).with_name("references.py").read_bytes()
        self._folder = cache_folder() / f"modules-{zlib.crc32(reader, tree.library.getinfo(CONFIGURATION).CRC):08x}"
        self._known: dict[str, bytes] = {}
        self._name = cache(self._hash)

    def _hash(self, path: str) -> str:
        content = b"" if self._tree.is_standard(path) else self._tree.read(path)
        return hashlib.sha256(os.fsencode(path) + b"\0" + content).hexdigest()[:32]

    def _get(self, name: str) -> bytes | None:
        if name not in self._known:
            with suppress(OSError, zlib.error):
                kept = (self._folder / name).read_bytes()
                # Another build may be writing it.
                zlib.decompress(kept)
                self._known[name] = kept
        return self._known.get(name)

    def _put(self, name: str, content: bytes) -> None:
        self._known[name] = zlib.compress(content)
        with suppress(OSError):
            self._folder.mkdir(parents=True, exist_ok=True)
            (self._folder / name).write_bytes(self._known[name])

    def bytecode(self, path: str) -> bytes | None:
        """Compressed."""
        return self._get(f"{self._name(path)}.bytecode")

    def keep_bytecode(self, path: str, bytecode: bytes) -> None:
        self._put(f"{self._name(path)}.bytecode", bytecode)

    def references(self, path: str, package: str) -> References:
        """Raises a `ValueError` if the file is no text."""
        name = f"{self._name(path)}.references"
        if (kept := self._get(name)) is not None:
            return References(*marshal.loads(zlib.decompress(kept)))
        found = references(self._tree.source(path), package, self._tree.is_standard(path))
        if not self._tree.is_own(path):
            self._put(name, marshal.dumps(astuple(found), 2))
        return found
