"""The folder `/tmp`, in the memory of the instance, whose limit is also its own.

An instance serves many requests or entities in turn, and none may see the files of another. So each call begins with
what top-level code has left there.
"""

from __future__ import annotations

import errno
import io
import itertools
import os
import stat
import sys
import time
from typing import Any, NoReturn

from stead import _ambient, _environment, _host

ROOT = "/tmp"
ONE_CALL = "temporary files last for one call, so keep data in entities"
NO_ROOM = "temporary files have filled the function's memory: write less, or raise memory_max_mib"
SHARED_IN_REPLAY = (
    "an entity, a view or a workflow writes below /tmp; the events of a replay share these files, so it may differ "
    "from the live run: remove each file before the next event, or use io.BytesIO"
)
#: Files grow by blocks, since one buffer would need its size twice while it grows.
BLOCK_BYTES = 1 << 16
#: A zip file holds no time before 1980, and a replay may have none at all.
TIME_SECONDS_MIN = 315_532_800

#: For inodes and descriptors. They lie above the real descriptors, and none is used again.
_numbers = itertools.count(1000)


class Node:
    """A file or a folder."""

    def __init__(self, is_folder: bool) -> None:
        self.is_folder = is_folder
        self.number = next(_numbers)
        self.time = max(int(time.time()), TIME_SECONDS_MIN)
        self.size = 0
        #: All but the last are full.
        self.blocks: list[bytes] = []

    def copy(self) -> Node:
        node = Node(self.is_folder)
        vars(node).update(vars(self), blocks=self.blocks.copy())
        return node

    def stat(self) -> os.stat_result:
        mode = stat.S_IFDIR | 0o700 if self.is_folder else stat.S_IFREG | 0o600
        nanoseconds = dict.fromkeys(("st_atime_ns", "st_mtime_ns", "st_ctime_ns"), self.time * 10**9)
        return os.stat_result((mode, self.number, 1, 1, 0, 0, self.size, *[self.time] * 3), nanoseconds)

    def read(self, at: int, count: int) -> bytes:
        end = min(at + count, self.size)
        parts = []
        while at < end:
            index, offset = divmod(at, BLOCK_BYTES)
            parts.append(self.blocks[index][offset : offset + end - at])
            at += len(parts[-1])
        return b"".join(parts)

    def write(self, at: int, data: memoryview) -> None:
        if data and at > self.size:
            self.resize(at)
        while data:
            index, offset = divmod(at, BLOCK_BYTES)
            part = data[: BLOCK_BYTES - offset]
            old = self.blocks[index] if index < len(self.blocks) else b""
            try:
                self.blocks[index : index + 1] = [old[:offset] + part + old[offset + len(part) :]]
            except MemoryError:
                raise OSError(errno.ENOSPC, NO_ROOM) from None
            at += len(part)
            self.size = max(self.size, at)
            data = data[len(part) :]

    def resize(self, size: int) -> None:
        if size < 0:
            fail(errno.EINVAL)
        if size < self.size:
            index, offset = divmod(size, BLOCK_BYTES)
            self.blocks[index:] = [self.blocks[index][:offset]]
            self.size = size
        zeros = memoryview(bytes(min(size - self.size, BLOCK_BYTES)))
        while self.size < size:
            self.write(self.size, zeros[: size - self.size])


class Descriptor:
    """An open file and the position in it."""

    def __init__(self, node: Node, flags: int) -> None:
        self.node = node
        self.flags = flags
        self.at = 0

    def read(self, count: int) -> bytes:
        if self.flags & os.O_ACCMODE == os.O_WRONLY:
            fail(errno.EBADF)
        data = self.node.read(self.at, count)
        self.at += len(data)
        return data

    def write(self, data: Any) -> int:
        if self.flags & os.O_ACCMODE == os.O_RDONLY:
            fail(errno.EBADF)
        if self.flags & os.O_APPEND:
            self.at = self.node.size
        view = memoryview(data).cast("B")
        self.node.write(self.at, view)
        self.at += len(view)
        return len(view)

    def seek(self, offset: int, whence: int) -> int:
        at = offset + (0, self.at, self.node.size)[whence]
        if at < 0:
            fail(errno.EINVAL)
        self.at = at
        return at


class RawFile(io.RawIOBase):
    """As `io.FileIO`. It has only the number of its descriptor, so a later call cannot reach the content through it."""

    def __init__(self, number: int, name: Any, mode: str, closes: bool) -> None:
        self._number = number
        self._closes = closes
        self.name = name
        self.mode = mode

    def fileno(self) -> int:
        return self._number

    def readable(self) -> bool:
        return "r" in self.mode or "+" in self.mode

    def writable(self) -> bool:
        return "r" not in self.mode or "+" in self.mode

    def seekable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        room = memoryview(buffer).cast("B")
        data = descriptor(self._number).read(len(room))
        room[: len(data)] = data
        return len(data)

    def readall(self) -> bytes:
        opened = descriptor(self._number)
        return opened.read(opened.node.size)

    def write(self, data: Any) -> int:
        return descriptor(self._number).write(data)

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        return descriptor(self._number).seek(offset, whence)

    def truncate(self, size: int | None = None) -> int:
        size = self.tell() if size is None else size
        descriptor(self._number).node.resize(size)
        return size

    def close(self) -> None:
        if self._closes:
            close(self._number)
        super().close()


_initial = {ROOT: Node(is_folder=True)}
_nodes: dict[str, Node] = {}
_descriptors: dict[int, Descriptor] = {}
_has_warned = False


def nodes() -> dict[str, Node]:
    """The files and folders of the present call, by their paths."""
    if not _nodes:
        _nodes.update({path: node.copy() for path, node in _initial.items()})
        _ambient.before_next_call.append(_clear)
    return _nodes


def _clear() -> None:
    _nodes.clear()
    _descriptors.clear()


def _note_write() -> None:
    """In code that may be replayed, each write is suspect: a call spans other events than it did in the live run."""
    if _has_warned or _environment.misses.is_importing or isinstance(_host.current, _host.NoHost):
        return
    if _host.current.tasks is None:
        _warn(f"{SHARED_IN_REPLAY}; {ONE_CALL}")
    else:
        _ambient.after_action = _warn_of_left_file


def _warn_of_left_file() -> None:
    _ambient.after_action = None
    for path, node in _nodes.items():
        is_unchanged = path in _initial and _initial[path].blocks == node.blocks
        if not node.is_folder and not is_unchanged:
            _warn(f"the data that this call has left in {path!r} is dropped; {ONE_CALL}, and remove scratch files")
            return


def _warn(text: str) -> None:
    global _has_warned
    _has_warned = True
    print(f"warning: {text}", file=sys.stderr, flush=True)


def keep_for_all_calls() -> None:
    _initial.update(_nodes)


def covers(path: str) -> bool:
    return f"{path}/".startswith(f"{ROOT}/")


def find(path: str) -> Node | None:
    return nodes().get(path) if covers(path) else None


def existing(path: str) -> Node:
    node = find(path)
    if node is None:
        raise FileNotFoundError(errno.ENOENT, f"no such file or folder; {ONE_CALL}", path)
    return node


def names(folder: str) -> list[str]:
    return [os.path.basename(path) for path in nodes() if os.path.dirname(path) == folder]


def create(path: str, node: Node) -> None:
    if path in nodes():
        fail(errno.EEXIST, path)
    if not existing(os.path.dirname(path)).is_folder:
        fail(errno.ENOTDIR, path)
    _note_write()
    nodes()[path] = node


def remove(path: str, is_folder: bool) -> None:
    if existing(path).is_folder != is_folder:
        fail(errno.ENOTDIR if is_folder else errno.EISDIR, path)
    if path == ROOT:
        fail(errno.EBUSY, path)
    if is_folder and names(path):
        fail(errno.ENOTEMPTY, path)
    _note_write()
    del nodes()[path]


def rename(old: str, new: str) -> None:
    node = existing(old)
    if old == new:
        return
    if new.startswith(f"{old}/"):
        fail(errno.EINVAL, new)
    if new in nodes():
        remove(new, node.is_folder)
    create(new, node)
    for path in list(nodes()):
        if f"{path}/".startswith(f"{old}/"):
            nodes()[new + path.removeprefix(old)] = nodes().pop(path)


def open_descriptor(path: str, flags: int) -> int:
    if flags & os.O_CREAT and (flags & os.O_EXCL or path not in nodes()):
        create(path, Node(is_folder=False))
    node = existing(path)
    if node.is_folder:
        fail(errno.EISDIR, path)
    if flags & os.O_ACCMODE != os.O_RDONLY:
        _note_write()
    if flags & os.O_TRUNC:
        node.resize(0)
    number = next(_numbers)
    _descriptors[number] = Descriptor(node, flags)
    return number


def is_descriptor(number: int) -> bool:
    return number > _initial[ROOT].number


def descriptor(number: int) -> Descriptor:
    if number not in _descriptors:
        raise OSError(errno.EBADF, f"the file is closed; {ONE_CALL}")
    return _descriptors[number]


def close(number: int) -> None:
    _descriptors.pop(number, None)


def fail(code: int, path: str | None = None) -> NoReturn:
    raise OSError(code, os.strerror(code), path)
