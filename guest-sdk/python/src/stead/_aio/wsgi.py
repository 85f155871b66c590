"""Runs a WSGI application (PEP 3333) as an ASGI application, so both kinds share the rules of `exchange`."""

from __future__ import annotations

import asyncio
import io
import sys
from collections.abc import Callable, Iterable, Mapping
from typing import Any
from urllib.parse import unquote

from stead._aio.exchange import ClientDisconnect

WsgiApp = Callable[[Any, Any], Iterable[bytes]]
Event = Mapping[str, Any]

#: Clients choose the names of headers, so an instance logs only so many.
LOGGED_HEADERS_MAX = 32


class Adapter:
    def __init__(self, app: WsgiApp) -> None:
        self.app = app
        self._logged_headers: set[bytes] = set()

    async def __call__(self, scope: Event, receive: Any, send: Any) -> None:
        if scope["type"] != "http":
            return
        self._log_dropped_headers(scope)
        loop = asyncio.get_running_loop()
        body = RequestBody(lambda: asyncio.run_coroutine_threadsafe(receive(), loop).result())
        response = Response(lambda event: asyncio.run_coroutine_threadsafe(send(event), loop).result())
        await loop.run_in_executor(None, self._respond, scope, body, response)

    def _log_dropped_headers(self, scope: Event) -> None:
        for name, _ in scope["headers"]:
            if b"_" in name and name not in self._logged_headers and len(self._logged_headers) < LOGGED_HEADERS_MAX:
                self._logged_headers.add(name)
                text = f"the request's header {name.decode():.100} is left out, because WSGI cannot tell _ from -"
                print(f"warning: {text}: let the client write it with -", file=sys.stderr, flush=True)

    def _respond(self, scope: Event, body: RequestBody, response: Response) -> None:
        pieces = self.app(_environ(scope, body), response.start)
        try:
            if isinstance(pieces, list) and len(pieces) == 1 and pieces[0]:
                response.add_length(len(pieces[0]))
            for piece in pieces:
                response.write(piece)
            response.end()
        finally:
            if hasattr(pieces, "close"):
                pieces.close()


class RequestBody(io.RawIOBase):
    def __init__(self, receive: Callable[[], Event]) -> None:
        self._receive = receive
        self._piece = io.BytesIO()
        self._has_more = True

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        while not (count := self._piece.readinto(buffer)) and self._has_more:
            event = self._receive()
            if event["type"] == "http.disconnect":
                raise ClientDisconnect("the client has gone before the end of its request")
            self._piece = io.BytesIO(event["body"])
            self._has_more = event["more_body"]
        return count


class Response:
    """Holds the head back until the body begins, since an error page may replace it until then."""

    def __init__(self, send: Callable[[Event], None]) -> None:
        self._send = send
        self._status: int | None = None
        self._headers: list[tuple[bytes, bytes]] = []
        self._has_sent_head = False

    def start(self, status: str, headers: list[tuple[str, str]], exc_info: Any = None) -> Callable[[bytes], None]:
        if exc_info is not None and self._has_sent_head:
            raise exc_info[1].with_traceback(exc_info[2])
        if exc_info is None and self._status is not None:
            raise RuntimeError("the application has called start_response again without exc_info")
        self._status = int(status.partition(" ")[0])
        # Django begins its cookies with a space.
        self._headers = [(name.lower().encode(), value.strip(" \t").encode("latin-1")) for name, value in headers]
        return self.write

    def add_length(self, length: int) -> None:
        if not self._has_sent_head and b"content-length" not in dict(self._headers):
            self._headers.append((b"content-length", b"%d" % length))

    def write(self, piece: bytes) -> None:
        if not isinstance(piece, bytes | bytearray | memoryview):
            raise TypeError(f"the body of a WSGI response is an iterable of bytes, but has a {type(piece).__name__}")
        if piece:
            self._send_head()
            self._send({"type": "http.response.body", "body": piece, "more_body": True})

    def end(self) -> None:
        self._send_head()
        self._send({"type": "http.response.body"})

    def _send_head(self) -> None:
        if self._status is None:
            raise RuntimeError("the application has not called start_response")
        if not self._has_sent_head:
            self._has_sent_head = True
            self._send({"type": "http.response.start", "status": self._status, "headers": self._headers})


def is_wsgi(app: object) -> bool:
    code = getattr(app, "__code__", None) or getattr(type(app).__call__, "__code__", None)
    return code is not None and "start_response" in code.co_varnames[: code.co_argcount]


def _environ(scope: Event, body: RequestBody) -> dict[str, Any]:
    headers = _header_variables(scope["headers"])
    script_name = unquote(scope["root_path"].encode(), "latin-1")
    authority = headers.get("HTTP_HOST", "localhost")
    server, _, port = authority.rpartition(":")
    if not port.isdigit():
        server = authority
        port = "443" if scope["scheme"] == "https" else "80"
    return {
        **headers,
        "REQUEST_METHOD": scope["method"],
        "SCRIPT_NAME": script_name,
        "PATH_INFO": unquote(scope["raw_path"], "latin-1").removeprefix(script_name),
        "QUERY_STRING": scope["query_string"].decode("latin-1"),
        "REMOTE_ADDR": scope["client"][0],
        "SERVER_NAME": server,
        "SERVER_PORT": port,
        "SERVER_PROTOCOL": f"HTTP/{scope['http_version']}",
        "wsgi.version": (1, 0),
        "wsgi.url_scheme": scope["scheme"],
        "wsgi.input": io.BufferedReader(body),
        "wsgi.errors": sys.stderr,
        "wsgi.multithread": False,
        "wsgi.multiprocess": True,
        "wsgi.run_once": False,
    }


def _header_variables(headers: Iterable[tuple[bytes, bytes]]) -> dict[str, str]:
    variables: dict[str, str] = {}
    for name, value in headers:
        # A client's `x_user` would pass for the `x-user` of a proxy.
        if b"_" in name or name == b"transfer-encoding":
            continue
        key = name.decode().upper().replace("-", "_")
        if key not in ("CONTENT_LENGTH", "CONTENT_TYPE"):
            key = f"HTTP_{key}"
        text = value.decode("latin-1")
        separator = "; " if name == b"cookie" else ","
        variables[key] = variables[key] + separator + text if key in variables else text
    return variables
