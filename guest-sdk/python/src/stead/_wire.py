"""The server's end of a connection that carries HTTP/1.1, and nothing else. It collects the request that a client writes, has
the host send it, and gives the client the response as it arrives. So every client works with the grants of the module, and the
host resolves names and speaks TLS."""

from __future__ import annotations

import errno
import io
import re
from http import HTTPStatus
from typing import Any, NoReturn

from stead import _host
from stead._tasks import Pending
from stead.http import Download, HttpRequest, HttpResponse
from stead.rejection import Code, Rejected

ONLY_HTTP = "a function can only send HTTP/1.1 requests, from an action: use ctx.fetch, urllib, httpx or requests"
REQUEST_LINE = re.compile(r"([!-~]+) ([!-~]+) HTTP/1\.[01]")
#: They are about one connection, which is the host's.
HOP_BY_HOP = {"connection", "expect", "keep-alive", "proxy-connection", "te", "transfer-encoding"}
#: What a client that believes that it speaks TLS writes first.
HANDSHAKE = b"\x16the host speaks TLS\n"


def unsupported(*_: Any, **__: Any) -> NoReturn:
    raise OSError(errno.ENOTSUP, ONLY_HTTP)


def network_error(rejected: Rejected) -> OSError:
    """Clients expect the errors of a network."""
    kinds = {Code.DEADLINE_EXCEEDED: TimeoutError, Code.PERMISSION_DENIED: PermissionError}
    error: OSError = kinds.get(rejected.code, ConnectionError)(rejected.message)
    error.__cause__ = rejected
    return error


class Connection:
    """It closes after one response, so no client keeps it for a later call."""

    def __init__(self, host: str, port: int, is_encrypted: bool = False) -> None:
        self.peer = host, port
        self.is_encrypted = is_encrypted
        #: Whether the client has got all of the response.
        self.is_over = False
        self._sent = bytearray()
        self._download: Download | None = None
        self._method = ""
        self._is_chunked = False

    def write(self, data: Any) -> int:
        if self._download is not None:
            raise BrokenPipeError(errno.EPIPE, "the connection closes after one response")
        before = len(self._sent)
        self._sent += data
        count = len(self._sent) - before
        if self._sent.startswith(HANDSHAKE):
            self.is_encrypted = True
            del self._sent[: len(HANDSHAKE)]
        # Other protocols may never read, and would lose their data silently.
        if not re.match(rb"[A-Z-]*\Z|[A-Z-]+ ", self._sent):
            unsupported()
        end = self._sent.find(b"\n")
        if end >= before and not REQUEST_LINE.fullmatch(self._sent[: end - 1].decode("latin-1")):
            unsupported()
        return count

    def has_request(self) -> bool:
        """Whether all of it is written."""
        if (end := self._sent.find(b"\r\n\r\n")) < 0:
            return False
        head = self._sent[:end].lower()
        if b"\ntransfer-encoding:" in head:
            return self._sent.endswith(b"\r\n\r\n") and _unchunked(bytes(self._sent[end + 4 :])) is not None
        length = re.search(rb"\ncontent-length:[ \t]*(\d+)", head)
        return len(self._sent) - end - 4 >= (int(length[1]) if length else 0)

    def pending(self) -> Pending:
        """What `take` has to wait for. The first call sends the request."""
        if self._download is None:
            if _host.current.tasks is None:
                unsupported()
            request = _request(bytes(self._sent), self.is_encrypted, *self.peer)
            self._method, self._is_chunked = request.method, self._sent.partition(b"\r\n")[0].endswith(b"/1.1")
            self._download = Download(request)
            self._sent.clear()
        return self._download.pending()

    def take(self) -> bytes:
        """The next bytes of the response. Only the last can be empty."""
        assert self._download is not None
        part: HttpResponse | bytes | None = self._download.take()
        if isinstance(part, HttpResponse):
            return self._head(part)
        self.is_over = part is None
        part = part or b""
        return b"%x\r\n%b\r\n" % (len(part), part) if self._is_chunked else part

    def _head(self, response: HttpResponse) -> bytes:
        headers = [(name, value) for name, value in response.headers if name.lower() not in HOP_BY_HOP]
        if self._method == "HEAD" or response.status in (204, 304):
            self.close()
        # Clients pass a chunk on at once, and would otherwise wait until their buffer is full.
        self._is_chunked &= not (self.is_over or "content-length" in response.headers)
        headers += [("connection", "close"), *[("transfer-encoding", "chunked")] * self._is_chunked]
        phrase = next((known.phrase for known in HTTPStatus if known == response.status), "")
        lines = [f"HTTP/1.1 {response.status} {phrase}", *(f"{name}: {value}" for name, value in headers)]
        return "\r\n".join([*lines, "", ""]).encode("latin-1")

    def close(self) -> None:
        self.is_over = True
        if self._download is not None:
            self._download.close()


def _request(sent: bytes, is_encrypted: bool, host: str, port: int) -> HttpRequest:
    head, is_whole, body = sent.partition(b"\r\n\r\n")
    first, *lines = head.decode("latin-1").split("\r\n")
    if not is_whole or (start := REQUEST_LINE.fullmatch(first)) is None:
        unsupported()
    if not start[2].startswith("/"):
        raise OSError(errno.ENOTSUP, "a function cannot choose a proxy: the host sends its requests")
    headers: dict[str, str] = {}
    for line in lines:
        name, _, value = line.partition(":")
        name, value = name.lower(), value.strip(" \t")
        headers[name] = f"{headers[name]}{'; ' if name == 'cookie' else ', '}{value}" if name in headers else value
    if "transfer-encoding" in headers:
        if (joined := _unchunked(body)) is None:
            raise OSError(errno.EINVAL, "the body of the request lacks its last chunk: send all of it first")
        body = joined
    elif int(headers.get("content-length", 0)) != len(body):
        raise OSError(errno.EINVAL, "the body of the request does not have its content-length: send all of it first")
    scheme, usual = ("https", 443) if is_encrypted else ("http", 80)
    host = f"[{host}]" if ":" in host else host.rstrip(".")
    authorities = [host, f"{host}:{port}"] if port == usual else [f"{host}:{port}"]
    if headers.pop("host", authorities[0]).lower() not in map(str.lower, authorities):
        raise OSError(errno.ENOTSUP, "the header host follows from the URL; leave it out")
    # Otherwise the host would ask for compression by itself, and undo it.
    headers.setdefault("accept-encoding", "identity")
    headers = {name: value for name, value in headers.items() if name not in HOP_BY_HOP}
    return HttpRequest(start[1], f"{scheme}://{authorities[0]}{start[2]}", headers, body, None)


def _unchunked(body: bytes) -> bytes | None:
    chunks, read = [], io.BytesIO(body)
    try:
        while size := int(read.readline().partition(b";")[0], 16):
            chunks.append(read.read(size))
            read.readline()
    except ValueError:
        return None
    return b"".join(chunks)
