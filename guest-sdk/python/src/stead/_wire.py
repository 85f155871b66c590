"""The server's end of a connection that carries HTTP/1.1, and nothing else. It collects the request that a client writes, or
streams it if it is large, and gives the client the response as it arrives. So every client works with the grants of the
module, and the host resolves names and speaks TLS."""

from __future__ import annotations

import errno
import re
from collections import deque
from http import HTTPStatus
from typing import Any, NoReturn

from stead import _host
from stead._tasks import Pending
from stead.http import PIECE_BYTES, WHOLE_BYTES_MAX, Download, HttpRequest, HttpResponse, Upload, pieces_of
from stead.rejection import Code, Rejected

ONLY_HTTP = "a function can only send HTTP/1.1 requests, from an action: use ctx.fetch, urllib, httpx or requests"
REQUEST_LINE = re.compile(r"([!-~]+) ([!-~]+) HTTP/1\.[01]")
#: They are about one connection, which is the host's.
HOP_BY_HOP = {"connection", "expect", "keep-alive", "proxy-connection", "te", "transfer-encoding"}
#: What a client that believes that it speaks TLS writes first.
HANDSHAKE = b"\x16the host speaks TLS\n"
#: A longer body is streamed. One in chunks is collected up to the host's limit, since some servers demand a length.
COLLECTED_BYTES_MAX = 1 << 20


def unsupported(*_: Any, **__: Any) -> NoReturn:
    raise OSError(errno.ENOTSUP, ONLY_HTTP)


def network_error(rejected: Rejected) -> OSError:
    """Clients expect the errors of a network."""
    kinds = {Code.DEADLINE_EXCEEDED: TimeoutError, Code.PERMISSION_DENIED: PermissionError}
    error: OSError = kinds.get(rejected.code, ConnectionError)(rejected.message)
    error.__cause__ = rejected
    return error


class Framing:
    """Takes the body of a request out of what a client writes after the head."""

    def __init__(self, head: bytes) -> None:
        length = re.search(rb"\ncontent-length:[ \t]*(\d+)", head.lower())
        self.is_chunked = b"\ntransfer-encoding:" in head.lower()
        #: The bytes that the body, or its present chunk, still lacks.
        self._left = int(length[1]) if length and not self.is_chunked else 0
        self._has_last_chunk = False
        self.has_ended = not (self.is_chunked or self._left)

    def take(self, written: bytearray) -> bytes:
        """Leaves only an incomplete line in `written`."""
        parts = []
        while written:
            if self.has_ended:
                raise OSError(errno.EINVAL, "the request goes on after its content-length or its last chunk")
            if self._left:
                parts.append(written[: self._left])
                del written[: len(parts[-1])]
                self._left -= len(parts[-1])
                self.has_ended = not (self.is_chunked or self._left)
            elif (end := written.find(b"\n")) >= 0:
                self._read_line(bytes(written[:end]).strip())
                del written[: end + 1]
            else:
                break
        return b"".join(parts)

    def _read_line(self, line: bytes) -> None:
        if self._has_last_chunk:
            self.has_ended = not line
        elif line:
            size = re.fullmatch(rb"([0-9a-fA-F]+)[ \t]*(;.*)?", line)
            if size is None:
                raise OSError(errno.EINVAL, "a chunk of the request does not begin with its size")
            self._left = int(size[1], 16)
            self._has_last_chunk = not self._left


class Connection:
    """It closes after one response, so no client keeps it for a later call."""

    def __init__(self, host: str, port: int, is_encrypted: bool = False) -> None:
        self.peer = host, port
        self.is_encrypted = is_encrypted
        #: Whether the client has got all of the response.
        self.is_over = False
        self._sent = bytearray()
        self._request_head = b""
        self._framing: Framing | None = None
        self._collected: deque[bytearray] = deque()
        self._collected_bytes = 0
        self._download: Download | None = None
        self._method = ""
        self._is_chunked = False

    def write(self, data: Any) -> None:
        """The client has to wait for `flush` afterwards, or a large body would pile up."""
        for piece in pieces_of(data):
            if self._download is not None and self.has_request():
                raise BrokenPipeError(errno.EPIPE, "the connection closes after one response")
            self._sent += piece
            if self._framing is None:
                self._read_head()
            if self._framing is not None:
                self._read_body(self._framing)

    def _read_head(self) -> None:
        if self._sent.startswith(HANDSHAKE):
            self.is_encrypted = True
            del self._sent[: len(HANDSHAKE)]
        # Other protocols may never read, and would lose their data silently.
        if not re.match(rb"[A-Z-]*\Z|[A-Z-]+ ", self._sent):
            unsupported()
        end = self._sent.find(b"\n")
        if end >= 0 and not REQUEST_LINE.fullmatch(self._sent[: end - 1].decode("latin-1")):
            unsupported()
        if (end := self._sent.find(b"\r\n\r\n")) >= 0:
            self._request_head = bytes(self._sent[:end])
            self._framing = Framing(self._request_head)
            del self._sent[: end + 4]

    def _read_body(self, framing: Framing) -> None:
        piece = framing.take(self._sent)
        # Clients write a few kilobytes at a time, and each piece would cost a task of the host.
        if self._collected and len(self._collected[-1]) < PIECE_BYTES:
            self._collected[-1] += piece
        elif piece:
            self._collected.append(bytearray(piece))
        self._collected_bytes += len(piece)
        bytes_max = WHOLE_BYTES_MAX if framing.is_chunked else COLLECTED_BYTES_MAX
        if self._download is None and self._collected_bytes > bytes_max:
            self._download = Upload(self._begin(b""))
        if isinstance(self._download, Upload):
            while self._collected and (framing.has_ended or len(self._collected[0]) >= PIECE_BYTES):
                self._download.add(bytes(self._collected.popleft()))
            if framing.has_ended:
                self._download.add(None)

    def _begin(self, body: bytes) -> HttpRequest:
        if _host.current.tasks is None:
            unsupported()
        request = _request(self._request_head, body, self.is_encrypted, *self.peer)
        self._method = request.method
        self._is_chunked = self._request_head.partition(b"\r\n")[0].endswith(b"/1.1")
        return request

    def flush(self) -> Pending | None:
        """As `Upload.flush`."""
        return self._download.flush() if isinstance(self._download, Upload) else None

    def has_request(self) -> bool:
        """Whether all of it is written, and no more."""
        return self._framing is not None and self._framing.has_ended and not self._sent

    def pending(self) -> Pending:
        """What `take` has to wait for. The first call sends a request that was collected."""
        if self._framing is None:
            unsupported()
        if not self.has_request():
            fault = "lacks its last chunk" if self._framing.is_chunked else "does not have its content-length"
            raise OSError(errno.EINVAL, f"the body of the request {fault}: send all of it first")
        if self._download is None:
            self._download = Download(self._begin(b"".join(self._collected)))
            self._collected.clear()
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


def _request(head: bytes, body: bytes, is_encrypted: bool, host: str, port: int) -> HttpRequest:
    first, *lines = head.decode("latin-1").split("\r\n")
    if (start := REQUEST_LINE.fullmatch(first)) is None:
        unsupported()
    if not start[2].startswith("/"):
        raise OSError(errno.ENOTSUP, "a function cannot choose a proxy: the host sends its requests")
    headers: dict[str, str] = {}
    for line in lines:
        name, _, value = line.partition(":")
        name, value = name.lower(), value.strip(" \t")
        headers[name] = f"{headers[name]}{'; ' if name == 'cookie' else ', '}{value}" if name in headers else value
    scheme, usual = ("https", 443) if is_encrypted else ("http", 80)
    host = f"[{host}]" if ":" in host else host.rstrip(".")
    authorities = [host, f"{host}:{port}"] if port == usual else [f"{host}:{port}"]
    if headers.pop("host", authorities[0]).lower() not in map(str.lower, authorities):
        raise OSError(errno.ENOTSUP, "the header host follows from the URL; leave it out")
    # Otherwise the host would ask for compression by itself, and undo it.
    headers.setdefault("accept-encoding", "identity")
    headers = {name: value for name, value in headers.items() if name not in HOP_BY_HOP}
    return HttpRequest(start[1], f"{scheme}://{authorities[0]}{start[2]}", headers, body, None)
