"""Packs the files that a component takes along, as `stead.build.system.files` reads them."""

from __future__ import annotations

import marshal
import posixpath
import sys
import zlib
from collections import Counter, defaultdict
from collections.abc import Callable
from contextlib import suppress

from stead.build.cache import Cache
from stead.build.shipping import NATIVE, Shipping
from stead.build.system import BYTECODE, COMPRESSED, CONSUMED, EXCLUDED, HELD, IMPORTED, NO_ROOM, PLAIN, ZONES, Entry

MIB = 1 << 20
#: The host's limit.
MODULE_BYTES_MAX = 256 * MIB
#: Larger archives are worth a note, since each deploy uploads them.
QUIET_BYTES_MAX = 16 * MIB
#: A larger file is an object of its own, so that a call reads it without a copy. If an import has turned it into something
#: else, it would count twice.
SMALL_BYTES_MAX = MIB
SAMPLE_BYTES = 1 << 16


class Archive:
    def __init__(self, shipping: Shipping, held: list[str], consumed: list[str]) -> None:
        self._shipping, self._tree = shipping, shipping.tree
        #: By path: how the file is held, and its bytes.
        self._files: dict[str, tuple[int, bytes]] = {path: (HELD, b"") for path in held}
        #: Large files that the interpreter has yet to read, with their sizes.
        self._large: dict[str, int] = {}
        #: The modules that `add` needs the bytecode of.
        self.late: list[str] = []
        for path in sorted({*shipping.modules, *shipping.data} - self._files.keys()):
            is_large = path in consumed and (self._tree.size(path) or 0) > SMALL_BYTES_MAX
            if shipping.is_excluded(path):
                self._files[path] = EXCLUDED, b""
            elif path.endswith(NATIVE) or (path in shipping.imported and not self._tree.is_own(path)):
                self._files[path] = IMPORTED, b""
            elif is_large and path not in shipping.included:
                self._files[path] = CONSUMED, b""
            elif path in shipping.modules and not self._tree.is_own(path):
                self.late.append(path)
            else:
                self._files[path] = self._packed(path)

    def _packed(self, path: str) -> tuple[int, bytes]:
        if (size := self._tree.size(path) or 0) > SMALL_BYTES_MAX and path not in self._shipping.modules:
            self._large[path] = size
            return HELD, b""
        content = self._tree.read(path)
        if path in self._shipping.modules:
            with suppress(ValueError):
                content = self._tree.source(path).encode()
        sample = content[:SAMPLE_BYTES]
        if len(compressed := zlib.compress(sample)) > 0.9 * len(sample):
            return PLAIN, content
        return COMPRESSED, compressed if sample == content else zlib.compress(content, 3)

    def add(self, cache: Cache) -> None:
        """The project's own modules stay text, for the lines of tracebacks. Others would take too long to compile in a call."""
        for path in self.late:
            found = cache.bytecode(path)
            self._files[path] = self._packed(path) if found is None else (BYTECODE, found)

    def _size(self) -> int:
        contents = {content for _, content in self._files.values()}
        return sum(map(len, contents)) + sum(self._large[path] for path in self.unread()) + 24 * len(self._files)

    def unread(self) -> list[str]:
        """The large files that the interpreter must read and hold."""
        return [path for path in self._large if self._files[path][0] == HELD]

    def fit(self, is_room: Callable[[int], bool]) -> None:
        """Leaves out the largest folders and files until the module is not too large."""
        groups: defaultdict[str, list[str]] = defaultdict(list)
        sizes: Counter[str] = Counter()
        for path, (_, content) in self._files.items():
            is_needed = path in self._shipping.included or self._tree.is_standard(path) or path.startswith(ZONES)
            if (size := self._large.get(path, len(content))) and not is_needed:
                is_own = self._tree.is_own(path)
                group = path[1:] if is_own else "/".join(path.split("/")[2:4]).removesuffix(".py")
                groups[group].append(path)
                sizes[group] += size
        left_out = []
        for group, size in sizes.most_common():
            if size < SAMPLE_BYTES or is_room(self._size()):
                break
            self._files |= dict.fromkeys(groups[group], (NO_ROOM, b""))
            del sizes[group]
            left_out.append(f"{group} ({size / MIB:.1f} MiB)")
        if left_out:
            _note(f"the module has no room for {', '.join(left_out)}, so a call that needs one fails")
        elif sizes and self._size() > QUIET_BYTES_MAX:
            largest = ", ".join(f"{group} ({size / MIB:.1f} MiB)" for group, size in sizes.most_common(3))
            _note(f"the module has {self._size() / MIB:.1f} MiB of files, above all {largest}")

    def packed(self) -> tuple[bytes, bytes]:
        """The content of all files, and the lists of all folders."""
        places: dict[bytes, int] = {}
        folders: defaultdict[str, dict[str, Entry | None]] = defaultdict(dict)
        end = 0
        for path, (kind, content) in sorted(self._files.items()):
            if content not in places:
                places[content] = end
                end += len(content)
            entry: Entry | None = kind, self._tree.size(path) or 0, places[content], places[content] + len(content)
            while path != "/":
                path, name = posixpath.split(path)
                folders[path][name], entry = entry, None
        lists = {folder: zlib.compress(marshal.dumps(entries, 2)) for folder, entries in folders.items()}
        return b"".join(places), marshal.dumps(lists, 2)


def _note(text: str) -> None:
    print(f"note: {text}; choose files with `exclude` and `include` under [tool.stead]", file=sys.stderr)
