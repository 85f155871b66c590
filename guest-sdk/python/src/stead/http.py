"""HTTP requests of actions, and their answers."""

from __future__ import annotations

import codecs
from collections.abc import AsyncIterator, Iterator
from dataclasses import dataclass
from typing import Self

from stead import _host, _tasks
from stead._contract import Entry
from stead.call import Metadata
from stead.rejection import Code, Rejected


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
        self._body = _tasks.host().start_open(request)
        self._pending = _tasks.Pending(self._body)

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


class HttpStream:
    """A response whose body is read as it arrives. Open it with `with` and iterate over its pieces, or with `async with`
    and `async for`."""

    _head: HttpResponse

    def __init__(self, request: HttpRequest) -> None:
        self._request = request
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
        download = Download(self._request)
        return self._opened(download, download.read())

    async def __aenter__(self) -> Self:
        download = Download(self._request)
        try:
            return self._opened(download, await download.aread())
        except BaseException:
            download.close()
            raise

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
