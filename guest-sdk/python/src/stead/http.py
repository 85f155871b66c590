"""HTTP requests of actions, and their answers."""

from __future__ import annotations

import codecs
import io
from collections import deque
from collections.abc import AsyncIterable, AsyncIterator, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Self

from stead import _host, _tasks
from stead._contract import Entry
from stead.call import Metadata
from stead.rejection import Code, Rejected

#: The body of a request. A file is an iterable too.
Body = bytes | str | Iterable[bytes] | AsyncIterable[bytes] | None

#: The most that the host sends or receives in one piece.
WHOLE_BYTES_MAX = 16 << 20
PIECE_BYTES = 1 << 18


@dataclass(slots=True, eq=False, repr=False)
class HttpRequest:
    """What an action under test has sent."""

    method: str
    url: str
    headers: dict[str, str]
    body: bytes
    timeout_ms: int | None


class Headers(Metadata):
    """The headers of an answer. A name may be in upper or lower case."""

    __slots__ = ()

    def get(self, name: str, default: str | None = None) -> str | None:
        return next(iter(self.all(name)), default)

    def all(self, name: str) -> list[str]:
        return [value for found, value in self if found.lower() == name.lower()]

    def __contains__(self, name: object) -> bool:
        return isinstance(name, str) and bool(self.all(name))


class HttpResponse:
    """The answer of another service. Every status is an answer, 404 and 500 too."""

    __slots__ = ("status", "headers", "body")

    def __init__(self, status: int = 200, body: bytes | str = b"", headers: dict[str, str] | None = None) -> None:
        self.status = status
        #: Names are in lower case.
        self.headers: Metadata = Headers([Entry(name, value) for name, value in (headers or {}).items()])
        #: At most 16 MiB. It is decompressed, unless the request has `accept-encoding`. `json.loads` takes it as it is.
        self.body = body.encode() if isinstance(body, str) else body

    @property
    def ok(self) -> bool:
        """Whether the status is 200 to 299."""
        return 200 <= self.status < 300

    def text(self) -> str:
        """The body without a byte order mark."""
        try:
            return self.body.decode().removeprefix("\ufeff")
        except UnicodeDecodeError:
            raise Rejected(Code.INTERNAL, "another service answered with bytes that are no text") from None


class Download(_tasks.Reader):
    """Sends a request. Gives the response without its body, then the pieces of the body, then None."""

    __slots__ = ("_body",)

    def __init__(self, request: HttpRequest) -> None:
        self._body = 0
        self._body = self._send(request)
        self._pending = _tasks.Pending(self._body)

    def _send(self, request: HttpRequest) -> int:
        return _tasks.host().start_open(request)

    def _start(self) -> int:
        if not self._body:
            raise Rejected(Code.FAILED_PRECONDITION, "the response is closed")
        return _tasks.host().start_read(self._body)

    def close(self) -> None:
        if self._body and (tasks := _host.current.tasks) is not None:
            if self._pending is not None:
                self._pending.cancel()
            tasks.close(self._body)
        self._body, self._pending = 0, None

    __del__ = close


class Upload(Download):
    """A request whose body is written piece by piece. To close it before the end breaks the request off."""

    __slots__ = ("is_refused", "_unsent", "_writing")

    def __init__(self, request: HttpRequest) -> None:
        #: Whether the request takes no more of its body. The response, or its error, says why.
        self.is_refused = False
        self._unsent: deque[bytes | None] = deque()
        self._writing: _tasks.Pending | None = None
        super().__init__(request)

    def _send(self, request: HttpRequest) -> int:
        return _tasks.host().start_upload(request)

    def add(self, piece: bytes | None) -> None:
        """None ends the body."""
        if not self.is_refused:
            self._unsent.append(piece)

    def flush(self) -> _tasks.Pending | None:
        """Starts the next write. Returns what to wait for before the next call, or None if all has left."""
        if self._writing is not None and not self._writing.is_done:
            return self._writing
        written = self._writing
        self._writing = None
        try:
            if written is not None:
                written.result()
            if self._unsent:
                self._writing = _tasks.Pending(_tasks.host().start_write(self._body, self._unsent.popleft()))
        except Rejected as rejected:
            if rejected.code != Code.FAILED_PRECONDITION:
                self.close()
                raise
            self.is_refused = True
            self._unsent.clear()
        return self._writing

    def write(self, data: Any) -> None:
        """None ends the body."""
        for pending in self._writes(data):
            pending.block()

    async def awrite(self, data: Any) -> None:
        for pending in self._writes(data):
            await pending.done()

    def _writes(self, data: Any) -> Iterator[_tasks.Pending]:
        for piece in [None] if data is None else pieces_of(data):
            self.add(piece)
            yield from iter(self.flush, None)

    def close(self) -> None:
        if self._writing is not None:
            self._writing.cancel()
        self._unsent.clear()
        super().close()


def pieces_of(data: Any) -> Iterator[bytes]:
    view = memoryview(data).cast("B")
    for at in range(0, len(view), PIECE_BYTES):
        yield bytes(view[at : at + PIECE_BYTES])


def is_streamed(body: Body) -> bool:
    """Whether the host cannot take the body of a request in one piece."""
    if isinstance(body, bytes | bytearray | memoryview):
        return len(body) > WHOLE_BYTES_MAX
    return not (body is None or isinstance(body, str))


def _source(body: Any) -> tuple[Any, int | None]:
    """The parts of a streamed body, and its length if that is known. Object stores demand one."""
    if isinstance(body, bytes | bytearray | memoryview):
        return [body], memoryview(body).nbytes
    if isinstance(body, Mapping | io.TextIOBase) or not isinstance(body, Iterable | AsyncIterable):
        kind = type(body).__name__
        raise TypeError(f"the body of a request is bytes, text, a binary file or an iterable of bytes, not a {kind}")
    file: Any = body
    if isinstance(body, AsyncIterable) or not hasattr(file, "read"):
        return body, None
    length = None
    if hasattr(file, "seekable") and file.seekable():
        at = file.tell()
        length = file.seek(0, io.SEEK_END) - at
        file.seek(at)
    return iter(lambda: file.read(PIECE_BYTES), b""), length


class HttpStream:
    """A response whose body is read as it arrives. Open it with `with` and iterate over its pieces, or with `async with`
    and `async for`."""

    _head: HttpResponse
    _has_sent_parts = False

    def __init__(self, request: HttpRequest, body: Body = None) -> None:
        self._request = request
        #: The parts of the request's body, if that is streamed.
        self._parts: Any = None
        if is_streamed(body):
            self._parts, length = _source(body)
            if length is not None and "content-length" not in map(str.lower, request.headers):
                request.headers["content-length"] = str(length)
        self._download: Download | None = None
        self._is_over = False

    @property
    def status(self) -> int:
        self._open()
        return self._head.status

    @property
    def headers(self) -> Metadata:
        self._open()
        return self._head.headers

    @property
    def ok(self) -> bool:
        """Whether the status is 200 to 299."""
        return 200 <= self.status < 300

    def __enter__(self) -> Self:
        download = self._start()
        try:
            if isinstance(download, Upload):
                for part in self._parts:
                    download.write(memoryview(part))
                    if download.is_refused:
                        break
                download.write(None)
            return self._opened(download, download.read())
        except BaseException:
            download.close()
            raise

    async def __aenter__(self) -> Self:
        download = self._start()
        try:
            if isinstance(download, Upload):
                async for part in self._parts if isinstance(self._parts, AsyncIterable) else _each(self._parts):
                    await download.awrite(memoryview(part))
                    if download.is_refused:
                        break
                await download.awrite(None)
            return self._opened(download, await download.aread())
        except BaseException:
            download.close()
            raise

    def _start(self) -> Download:
        if self._parts is None:
            return Download(self._request)
        if self._has_sent_parts:
            raise RuntimeError("a streamed body can be sent only once: call ctx.fetch_stream again with a new one")
        self._has_sent_parts = True
        return Upload(self._request)

    def _whole(self) -> HttpResponse:
        """Sends the request, and reads all of the response."""
        body = io.BytesIO()
        with self:
            for piece in self:
                _collect(body, piece)
        return self._with_body(body.getvalue())

    async def _awhole(self) -> HttpResponse:
        body = io.BytesIO()
        async with self:
            async for piece in self:
                _collect(body, piece)
        return self._with_body(body.getvalue())

    def _with_body(self, body: bytes) -> HttpResponse:
        response = HttpResponse(self.status, body)
        response.headers = self.headers
        return response

    def _opened(self, download: Download, head: HttpResponse) -> Self:
        self._download, self._head, self._is_over = download, head, False
        return self

    def __exit__(self, *_: object) -> None:
        self._open().close()

    async def __aexit__(self, *_: object) -> None:
        self._open().close()

    def _open(self) -> Download:
        if self._download is None:
            raise TypeError("write `with ctx.fetch_stream(..) as response`, or `async with`, before you read it")
        return self._download

    def __iter__(self) -> Self:
        return self

    def __aiter__(self) -> Self:
        return self

    def __next__(self) -> bytes:
        return self._piece(None if self._is_over else self._open().read(), StopIteration)

    async def __anext__(self) -> bytes:
        return self._piece(None if self._is_over else await self._open().aread(), StopAsyncIteration)

    def _piece(self, piece: bytes | None, end: type[Exception]) -> bytes:
        if piece is None:
            self._is_over = True
            raise end
        return piece

    def lines(self) -> Lines:
        """The lines of a body in UTF-8, without their ends, for `for` or `async for`."""
        return Lines(self)


async def _each(parts: Iterable[bytes]) -> AsyncIterator[bytes]:
    for part in parts:
        yield part


def _collect(body: io.BytesIO, piece: bytes) -> None:
    if body.tell() + len(piece) > WHOLE_BYTES_MAX:
        message = f"the response has more than {WHOLE_BYTES_MAX >> 20} MiB: read it with ctx.fetch_stream"
        raise Rejected(Code.RESOURCE_EXHAUSTED, message)
    body.write(piece)


class Lines(Iterator[str], AsyncIterator[str]):
    def __init__(self, stream: HttpStream) -> None:
        self._stream = stream
        self._decoder = codecs.getincrementaldecoder("utf-8-sig")()
        #: The last first.
        self._whole: list[str] = []
        self._begun: list[str] = []

    def _add(self, piece: bytes) -> bool:
        """Whether there may be another line. The empty piece is the last."""
        try:
            *ended, rest = self._decoder.decode(piece, not piece).split("\n")
        except UnicodeDecodeError:
            raise Rejected(Code.INTERNAL, "another service answered with bytes that are no text") from None
        if not piece and any(self._begun):
            ended = [""]
        if ended:
            ended[0], self._begun = "".join([*self._begun, ended[0]]), []
        self._begun.append(rest)
        self._whole[:0] = reversed(ended)
        return bool(piece or self._whole)

    def __next__(self) -> str:
        while not self._whole:
            if not self._add(next(self._stream, b"")):
                raise StopIteration
        return self._whole.pop().removesuffix("\r")

    async def __anext__(self) -> str:
        while not self._whole:
            if not self._add(await anext(self._stream, b"")):
                raise StopAsyncIteration
        return self._whole.pop().removesuffix("\r")
