"""The files of a function. They come from the build while modules are imported, and later from an archive in the
component's memory. Only those of `temporary` can be written."""

from __future__ import annotations

import builtins
import errno
import io
import marshal
import os
import stat
import sys
import time
import zlib
from collections.abc import Callable, Iterator
from typing import Any, NoReturn, Self

from stead import _host
from stead.build.system import (
    BYTECODE,
    CONSUMED,
    EXCLUDED,
    HELD,
    IMPORTED,
    NO_ROOM,
    PART_BYTES,
    PLAIN,
    Entry,
    temporary,
)

Ask = Callable[[str, bytes], bytes | None]

#: In place of a size.
FOLDER = -1
#: Frameworks derive ETags from a file's time, so with a constant one browsers would miss a deploy.
BUILT_AT_SECONDS = int(time.time())

#: By the letter in the mode of `open`.
OPEN_FLAGS = {"r": 0, "w": os.O_CREAT | os.O_TRUNC, "x": os.O_CREAT | os.O_EXCL, "a": os.O_CREAT | os.O_APPEND}

INCLUDE = "name it in `[tool.stead] include` of pyproject.toml"
ABSENT = {
    BYTECODE: "the module has only the bytecode of this file",
    IMPORTED: "the module has this file as it was imported, and not its text",
    CONSUMED: f"the module has only what an import made of this large file; to read it again, {INCLUDE}",
    EXCLUDED: "`[tool.stead] exclude` of pyproject.toml keeps this file out of the module",
    NO_ROOM: f"the module had no room for this file; {INCLUDE}",
}


class Build:
    """The files of the machine that builds."""

    def __init__(self, ask: Ask) -> None:
        self.ask = ask
        #: Whether tests run, whose scenarios stand in for the host.
        self.is_testing = False
        #: Large files that were read. If the function keeps the bytes, they serve as the file too.
        self.large: dict[str, bytes] = {}

    def size(self, path: str) -> int | None:
        found = self.ask("size", os.fsencode(path))
        return None if found is None else int(found)

    def names(self, path: str) -> list[str]:
        return [os.fsdecode(name) for name in (self.ask("names", os.fsencode(path)) or b"").split(b"\0") if name]

    def read(self, path: str) -> bytes:
        content = self.large.get(path) or self.whole("file", os.fsencode(path))
        if len(content) > PART_BYTES:
            self.large[path] = content
        return content

    def whole(self, what: str, about: bytes = b"") -> bytes:
        """An answer that comes in parts."""
        answer = self.ask(what, about)
        if answer is None:
            raise ImportError((self.ask("unreadable", b"") or b"").decode())
        size = int(answer)
        buffer = io.BytesIO()
        if size:
            buffer.seek(size - 1)
            buffer.write(b"\0")
        for start in range(0, size, PART_BYTES):
            buffer.seek(start)
            buffer.write(self.ask("part", b"%d" % start) or b"")
        return buffer.getvalue()

    def source(self, path: str) -> bytes:
        """In UTF-8, however it was saved."""
        return self.whole("source", os.fsencode(path))

    def bytecode(self, path: str) -> bytes | None:
        return self.ask("bytecode", os.fsencode(path))

    def missing(self, path: str) -> str:
        return f"{path} is not in the project or its packages"

    def held(self) -> dict[str, bytes]:
        """The large files that something else refers to."""
        self.large[""] = bytes(range(2))
        counts = {path: sys.getrefcount(content) for path, content in self.large.items()}
        return {path: self.large[path] for path, count in counts.items() if count > counts[""]}


class Archive:
    """The files that the build has chosen."""

    def __init__(self, content: bytes, folders: dict[str, bytes], held: dict[str, bytes]) -> None:
        self.content = content
        self.held = held
        #: The list of a folder is unpacked when it is first needed.
        self.folders = folders
        self._listed: dict[str, dict[str, Entry | None]] = {}

    def _list(self, folder: str) -> dict[str, Entry | None]:
        if folder not in self._listed and folder in self.folders:
            self._listed[folder] = marshal.loads(zlib.decompress(self.folders[folder]))
        return self._listed.get(folder, {})

    def _entry(self, path: str) -> Entry | None:
        folder, name = os.path.split(path)
        return self._list(folder).get(name)

    def size(self, path: str) -> int | None:
        if path in self.folders:
            return FOLDER
        entry = self._entry(path)
        return None if entry is None else entry[1]

    def names(self, path: str) -> list[str]:
        return list(self._list(path))

    def read(self, path: str) -> bytes:
        kind, size, start, end = self._entry(path) or (EXCLUDED, 0, 0, 0)
        if kind in ABSENT:
            # Packages take a FileNotFoundError for an answer, and would go on without the data.
            raise OSError(errno.EIO, ABSENT[kind], path)
        if kind == HELD:
            return self.held[path]
        if kind == PLAIN:
            return self.content[start:end]
        return zlib.decompress(memoryview(self.content)[start:end], bufsize=size)

    source = read

    def bytecode(self, path: str) -> bytes | None:
        match self._entry(path):
            case (kind, _, start, end) if kind == BYTECODE:
                return zlib.decompress(self.content[start:end])
        return None

    def missing(self, path: str) -> str:
        return (
            f"{path} is not in the module, which has the files of its packages; for another of the project, {INCLUDE}"
        )


current: Build | Archive
_working_folder = "/"


def absolute(file: Any) -> str:
    return os.path.normpath("/" + os.path.join(_working_folder, os.fsdecode(file)).lstrip("/"))


def _size(file: Any) -> int:
    size = current.size(absolute(file)) if os.fspath(file) else None
    if size is None:
        raise FileNotFoundError(errno.ENOENT, current.missing(os.fsdecode(file)), os.fspath(file))
    return size


def _is_temporary(file: Any) -> bool:
    """The project may have a folder `tmp` too, whose files can still be read."""
    if isinstance(file, int):
        return True
    path = absolute(file)
    return temporary.covers(path) and (temporary.find(path) is not None or current.size(path) is None)


def _writable(file: Any) -> str:
    path = absolute(file)
    if not temporary.covers(path):
        advice = f"a function keeps its data in entities, and temporary files in {temporary.ROOT}"
        raise PermissionError(errno.EROFS, f"{file} cannot be written: {advice}")
    return path


def _node(file: Any) -> temporary.Node:
    return temporary.descriptor(file).node if isinstance(file, int) else temporary.existing(_writable(file))


class File(io.BytesIO):
    """Reading all of it gives the very bytes that it was made of, and no copy."""

    name: Any
    mode = "rb"

    def writable(self) -> bool:
        return False

    def write(self, _: Any = None, /) -> NoReturn:
        raise io.UnsupportedOperation("not writable")

    writelines = truncate = write

    def peek(self, size: int = 0, /) -> bytes:
        at = self.tell()
        return self.getvalue()[at : at + max(size, io.DEFAULT_BUFFER_SIZE)]


class Null(io.BytesIO):
    def write(self, data: Any, /) -> int:
        return len(data)


def open(
    file: Any,
    mode: str = "r",
    buffering: int = -1,
    encoding: str | None = None,
    errors: str | None = None,
    newline: str | None = None,
    closefd: bool = True,
    opener: Any = None,
) -> Any:
    if file == os.devnull:
        return Null() if "b" in mode else io.TextIOWrapper(Null(), encoding, errors, newline)
    if set(mode) - set("rbt") or _is_temporary(file):
        opened = _open_temporary(file, mode, buffering, closefd, opener or _open_descriptor)
    elif _size(file) == FOLDER:
        raise IsADirectoryError(errno.EISDIR, os.strerror(errno.EISDIR), os.fspath(file))
    else:
        opened = File(current.read(absolute(file)))
        opened.name = os.fspath(file)
    if "b" in mode:
        return opened
    text: Any = io.TextIOWrapper(opened, encoding, errors, newline, line_buffering=buffering == 1)
    text.mode = mode
    return text


def _open_temporary(file: Any, mode: str, buffering: int, closes: bool, opener: Callable[[Any, int], int]) -> Any:
    kind = mode.strip("bt+")
    if kind not in OPEN_FLAGS:
        raise ValueError(f"invalid mode: {mode!r}")
    buffered: Any = io.BufferedWriter
    access = os.O_WRONLY
    if "+" in mode:
        buffered = io.BufferedRandom
        access = os.O_RDWR
    elif kind == "r":
        buffered = io.BufferedReader
        access = os.O_RDONLY
    name = file if isinstance(file, int) else os.fspath(file)
    number = file if isinstance(file, int) else opener(name, access | OPEN_FLAGS[kind])
    raw = temporary.RawFile(number, name, f"{kind}b+" if "+" in mode else f"{kind}b", closes)
    if kind == "a":
        raw.seek(0, os.SEEK_END)
    return raw if buffering == 0 else buffered(raw)


def _open_descriptor(path: Any, flags: int, *_: Any, **__: Any) -> int:
    if flags & (os.O_WRONLY | os.O_CREAT) or _is_temporary(path):
        return temporary.open_descriptor(_writable(path), flags)
    raise OSError(errno.ENOTSUP, "only temporary files have descriptors: use `open`", os.fspath(path))


def _mkdir(path: Any, mode: int = 0o777) -> None:
    temporary.create(_writable(path), temporary.Node(is_folder=True))


def _remove(path: Any, **_: Any) -> None:
    temporary.remove(_writable(path), is_folder=False)


def _rmdir(path: Any, **_: Any) -> None:
    temporary.remove(_writable(path), is_folder=True)


def _rename(src: Any, dst: Any) -> None:
    temporary.rename(_writable(src), _writable(dst))


def _truncate(path: Any, length: int) -> None:
    _node(path).resize(length)


def _only_find(path: Any, *_: Any, **__: Any) -> None:
    """A temporary file has neither permissions nor a disk, and keeps the time of its creation."""
    _node(path)


def _stat(path: Any, **_: Any) -> os.stat_result:
    if _is_temporary(path):
        return _node(path).stat()
    size = _size(path)
    mode = stat.S_IFDIR | 0o555 if size == FOLDER else stat.S_IFREG | 0o444
    number = zlib.crc32(os.fsencode(absolute(path)))
    seconds = _file_time_seconds()
    nanoseconds = dict.fromkeys(("st_atime_ns", "st_mtime_ns", "st_ctime_ns"), seconds * 10**9)
    return os.stat_result((mode, number, 0, 1, 0, 0, max(size, 0), *[seconds] * 3), nanoseconds)


def _file_time_seconds() -> int:
    """An entity, a view or a workflow gets a constant, since its replay must be the same after another build."""
    if isinstance(current, Build) or _host.current.tasks is not None:
        return BUILT_AT_SECONDS
    return 0


def _access(path: Any, mode: int, **_: Any) -> bool:
    return (not mode & os.W_OK or _is_temporary(path)) and os.path.exists(path)


def _listdir(path: Any = None) -> list[Any]:
    path = "." if path is None else os.fspath(path)
    if not stat.S_ISDIR(_stat(path).st_mode):
        raise NotADirectoryError(errno.ENOTDIR, os.strerror(errno.ENOTDIR), path)
    names = current.names(absolute(path))
    if _is_temporary(path):
        names = sorted({*names, *temporary.names(absolute(path))})
    return [os.fsencode(name) for name in names] if isinstance(path, bytes) else names


def _chdir(path: Any) -> None:
    global _working_folder
    _listdir(path)
    _working_folder = absolute(path)


class DirEntry:
    def __init__(self, folder: Any, name: Any) -> None:
        self.name = name
        self.path = os.path.join(folder, name)

    def __fspath__(self) -> Any:
        return self.path

    def is_dir(self, *, follow_symlinks: bool = True) -> bool:
        return os.path.isdir(self.path)

    def is_file(self, *, follow_symlinks: bool = True) -> bool:
        return os.path.isfile(self.path)

    def is_symlink(self) -> bool:
        return False

    is_junction = is_symlink

    def stat(self, *, follow_symlinks: bool = True) -> os.stat_result:
        return _stat(self.path)

    def inode(self) -> int:
        return self.stat().st_ino


class Scan(Iterator[DirEntry]):
    """What `os.scandir` returns."""

    def __init__(self, path: Any = None) -> None:
        self._folder = "." if path is None else os.fspath(path)
        self._names = iter(_listdir(self._folder))

    def __next__(self) -> DirEntry:
        return DirEntry(self._folder, next(self._names))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self._names = iter(())


class Replaced:
    """Takes the place of a function of C. Like that one, it serves real descriptors, and does not become a method in a class."""

    def __init__(self, original: Any, run: Callable[..., Any]) -> None:
        self.__name__ = self.__qualname__ = original.__name__
        self._original, self._run = original, run

    def __call__(self, *arguments: Any, **options: Any) -> Any:
        is_real = arguments and isinstance(arguments[0], int) and not temporary.is_descriptor(arguments[0])
        return (self._original if is_real else self._run)(*arguments, **options)


def install(ask: Ask) -> None:
    global current
    current = Build(ask)
    # Packages look for their settings there. They expect a missing folder, but not that `Path.home()` fails.
    os.environ["HOME"] = "/nonexistent"
    functions: dict[str, Callable[..., Any]] = {
        "access": _access,
        "chdir": _chdir,
        "getcwd": lambda: _working_folder,
        "listdir": _listdir,
        "lstat": _stat,
        "open": _open_descriptor,
        "scandir": Scan,
        "stat": _stat,
        "mkdir": _mkdir,
        "rmdir": _rmdir,
        "close": temporary.close,
        "fstat": _stat,
        "lseek": lambda number, offset, whence: temporary.descriptor(number).seek(offset, whence),
        "read": lambda number, count: temporary.descriptor(number).read(count),
        "write": lambda number, data: temporary.descriptor(number).write(data),
        **dict.fromkeys(("remove", "unlink"), _remove),
        **dict.fromkeys(("rename", "replace"), _rename),
        **dict.fromkeys(("truncate", "ftruncate"), _truncate),
        **dict.fromkeys(("chmod", "fdatasync", "fsync", "utime"), _only_find),
    }
    for name, function in functions.items():
        vars(os)[name] = vars(sys.modules["posix"])[name] = Replaced(getattr(os, name), function)
    opens = Replaced(builtins.open, open)
    vars(builtins)["open"] = vars(sys.modules["tokenize"])["_builtin_open"] = opens
    for module in (io, sys.modules["_io"]):
        vars(module).update(open=opens, open_code=Replaced(io.open_code, lambda path: open(path, "rb")))
