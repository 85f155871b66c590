"""Sockets that carry HTTP/1.1, and nothing else: `stead._wire` is their other end.

The reason phrase of a response is always the standard one. A missing grant gives `URLError` in urllib, and `ReadError`
in httpx.
"""

from __future__ import annotations

import errno
import io
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from importlib import import_module
from typing import Any, NoReturn

from stead._wire import ONLY_HTTP, Connection, network_error, unsupported
from stead.build.system import files
from stead.http import pieces_of
from stead.rejection import Gone, Rejected

native: Any = import_module("_socket")


class Socket:
    """Takes the place of the class in C, from which `socket.socket` inherits."""

    __slots__ = ("__dict__",)

    #: Set by `ssl`.
    is_encrypted = False
    _connection: Connection | None = None
    _has_read = False

    def __init__(
        self, family: int = native.AF_INET, type: int = native.SOCK_STREAM, proto: int = 0, fileno: Any = None
    ) -> None:
        self._family, self._type, self.proto = family, type, proto
        self.timeout: float | None = native.getdefaulttimeout()
        self._unread = io.BytesIO()
        if type != native.SOCK_STREAM or fileno is not None:
            unsupported()

    @property
    def family(self) -> int:
        return self._family

    @property
    def type(self) -> int:
        return self._type

    def connect(self, address: Any) -> None:
        if isinstance(files.current, files.Build) and not files.current.is_testing:
            raise OSError(errno.ENOTSUP, "a module opens a connection while it is imported; do that in an action")
        if not isinstance(address, tuple):
            unsupported()
        self._connection = Connection(address[0], address[1])

    def _connected(self) -> Connection:
        if self._connection is None:
            raise OSError(errno.ENOTCONN, "the socket is not connected")
        self._connection.is_encrypted |= self.is_encrypted
        return self._connection

    def getpeername(self) -> tuple[str, int]:
        return self._connected().peer

    def send(self, data: Any, flags: int = 0) -> int:
        connection = self._connected()
        with _as_network_errors():
            for piece in pieces_of(data):
                connection.write(piece)
                while (pending := connection.flush()) is not None:
                    if not pending.block(self.timeout or None):
                        connection.close()
                        raise TimeoutError(f"timed out: {connection.peer[0]} took no data within {self.timeout} s")
        return memoryview(data).nbytes

    def sendall(self, data: Any, flags: int = 0) -> None:
        self.send(data)

    def recv(self, size: int, flags: int = 0) -> bytes:
        return self._unread.read(size) or self._received(size).read(size)

    def recv_into(self, buffer: Any, nbytes: int = 0, flags: int = 0) -> int:
        room = memoryview(buffer)[: nbytes or None]
        return self._unread.readinto(room) or self._received(len(room)).readinto(room)

    def _received(self, wanted: int) -> io.BytesIO:
        connection = self._connected()
        if wanted and not connection.is_over:
            self._has_read = True
            with _as_network_errors():
                if not connection.pending().block(self.timeout or None):
                    raise TimeoutError(f"timed out: {connection.peer[0]} did not answer within {self.timeout} s")
                self._unread = io.BytesIO(connection.take())
        return self._unread

    def expects_response(self) -> bool:
        return self._connected().has_request()

    def is_readable(self) -> bool:
        """Whether `recv` would return at once. Sends the request, if that is complete."""
        connection = self._connected()
        if connection.is_over or self._unread.tell() < len(self._unread.getvalue()):
            return True
        with _as_network_errors():
            return connection.has_request() and connection.pending().is_done

    def settimeout(self, timeout: float | None) -> None:
        self.timeout = timeout

    def gettimeout(self) -> float | None:
        return self.timeout

    def setblocking(self, blocks: bool) -> None:
        self.timeout = None if blocks else 0.0

    def setsockopt(self, *_: Any) -> None:
        """They tune a connection, which is the host's."""

    def shutdown(self, how: int) -> None:
        self.getpeername()

    def fileno(self) -> int:
        return -1

    def _has_unsent_request(self) -> bool:
        return self._connection is not None and not self._has_read and self._connection.has_request()

    def close(self) -> None:
        try:
            # Only the head of the response shows that the request has arrived.
            if self._has_unsent_request():
                self._received(1)
        finally:
            if self._connection is not None:
                self._connection.close()
            self._connection = None

    def __del__(self) -> None:
        # It cannot send: this may be a later call.
        if self._has_unsent_request():
            peer = self._connected().peer[0]
            print(f"a request to {peer} was not sent: read its response, or close its connection", file=sys.stderr)

    bind = listen = _accept = connect_ex = detach = getsockname = getsockopt = sendto = recvfrom = unsupported


@contextmanager
def _as_network_errors() -> Iterator[None]:
    try:
        yield
    except Gone:
        raise
    except Rejected as rejected:
        raise network_error(rejected) from rejected


def _getaddrinfo(host: Any, port: Any, family: int = 0, type: int = 0, proto: int = 0, flags: int = 0) -> list[Any]:
    """The name stays a name, for the host to check against the grants."""
    if not host or not str(port).isdigit() or flags & native.AI_NUMERICHOST:
        _no_names()
    name = host.decode() if isinstance(host, bytes) else host
    return [(native.AF_INET, type or native.SOCK_STREAM, native.IPPROTO_TCP, "", (name, int(port)))]


def _no_names(*_: Any) -> NoReturn:
    raise native.gaierror(native.EAI_FAIL, f"the host resolves names; {ONLY_HTTP}")


def adjust(module: Any) -> None:
    module.socketpair = unsupported


# Before `socket` takes these names.
native.socket = native.SocketType = Socket
native.getaddrinfo = _getaddrinfo
native.gethostbyname = native.gethostbyname_ex = native.gethostbyaddr = native.getnameinfo = _no_names
