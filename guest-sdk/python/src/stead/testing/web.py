"""HTTP handlers under test."""

from __future__ import annotations

import sys
from collections import deque
from collections.abc import Iterable, Mapping, Sequence
from contextlib import closing
from json import dumps
from secrets import token_hex
from typing import Any, TypedDict, Unpack, cast
from urllib.parse import quote, urlencode

from stead import asgi
from stead._aio.exchange import App
from stead._aio.messages import HandlerRequest, HandlerResponse, Header
from stead._aio.wsgi import Adapter, WsgiApp, is_wsgi
from stead._contract import Effect, Entry, Reply
from stead.function import FUNCTIONS
from stead.http import Headers, HttpResponse
from stead.message import decode
from stead.rejection import Code, Gone, Rejected
from stead.testing.actions import ActionScenario


class Sending(TypedDict, total=False):
    """A request beside its path. The method is GET, or POST if there is a `body`, `json`, a `form` or `files`."""

    method: str
    headers: Mapping[str, str]
    #: Several pieces are streamed.
    body: bytes | str | Iterable[bytes]
    json: object
    #: Pairs can repeat a field: `[("tag", "a"), ("tag", "b")]`.
    form: Mapping[str, str] | Sequence[tuple[str, str]]
    #: Uploads beside the form's fields: `{"photo": ("ada.png", content, "image/png")}`.
    files: Mapping[str, tuple[str, bytes, str]]


def _fields(form: Mapping[str, object] | Iterable[tuple[str, object]]) -> list[tuple[str, bytes]]:
    fields = []
    pairs = form.items() if isinstance(form, Mapping) else form
    for name, value in pairs:
        if isinstance(value, list | tuple) or hasattr(value, "read"):
            sys.stderr.write(
                f"warning: the form's field {name!r} is sent as the str() of a {type(value).__name__}; "
                f"repeat a field with form=[(name, value), ..], and {_upload_advice(name)}\n"
            )
        fields.append((name, value if isinstance(value, bytes) else str(value).encode()))
    return fields


def _upload_advice(name: str) -> str:
    return f"pass an upload as files={{{name!r}: (file name, bytes, content type)}}"


def _multipart(fields: list[tuple[str, bytes]], files: Mapping[str, object]) -> tuple[str, bytes]:
    """The content type and the body of a form with uploads."""
    parts = [(f"name={_quoted(name)}", value) for name, value in fields]
    for name, upload in files.items():
        match upload:
            case (str(file_name), bytes(content), str(content_type)):
                head = f"name={_quoted(name)}; filename={_quoted(file_name)}\r\nContent-Type: {content_type}"
                parts.append((head, content))
            case _:
                raise TypeError(_upload_advice(name))
    boundary = token_hex(16)
    body = b""
    for head, content in parts:
        body += f"--{boundary}\r\nContent-Disposition: form-data; {head}\r\n\r\n".encode() + content + b"\r\n"
    return f"multipart/form-data; boundary={boundary}", body + f"--{boundary}--\r\n".encode()


def _quoted(name: str) -> str:
    escaped = name.replace('"', "%22").replace("\r", "%0D").replace("\n", "%0A")
    return f'"{escaped}"'


def _parts(path: str, sending: Sending) -> tuple[str, str, dict[str, str], list[bytes]]:
    """The method, the target, the headers and the pieces of the body."""
    if unknown := sending.keys() - Sending.__optional_keys__:
        raise TypeError(f"fetch has no {min(unknown)}; it takes method, headers, and body, json or form and files")
    headers, body = {}, sending.get("body")
    if "json" in sending:
        headers["content-type"], body = "application/json", dumps(sending["json"])
    elif "files" in sending:
        headers["content-type"], body = _multipart(_fields(sending.get("form", {})), sending["files"])
    elif "form" in sending:
        headers["content-type"], body = "application/x-www-form-urlencoded", urlencode(_fields(sending["form"]))
    body = body.encode() if isinstance(body, str) else body
    if isinstance(body, bytes):
        headers["content-length"], body = str(len(body)), [body]
    headers |= {name.lower(): value for name, value in sending.get("headers", {}).items()}
    method = sending.get("method", "GET" if body is None else "POST")
    return method, quote(path, safe="%/?:@!$&'()*+,;="), headers, [piece for piece in body or () if piece]


def _response(status: int, headers: Iterable[tuple[str, str]], body: bytes) -> HttpResponse:
    response = HttpResponse(status, body)
    response.headers = Headers([Entry(name.lower(), value) for name, value in headers])
    return response


def fetch(url: str, path: str, sending: Sending) -> HttpResponse:
    """Sends a request to a real host."""
    from http.client import HTTPConnection

    from stead.testing.grpc_web import WAIT_MAX

    method, target, headers, pieces = _parts(path, sending)
    with closing(HTTPConnection(url.removeprefix("http://"), timeout=WAIT_MAX)) as connection:
        connection.request(method, target, pieces or None, headers)
        response = connection.getresponse()
        return _response(response.status, response.getheaders(), response.read())


class HttpScenario(ActionScenario[Any]):
    """One instance of a web application, with stand-ins for the functions that it calls."""

    def __init__(self, function: type[Any]) -> None:
        super().__init__(function)
        #: Those of the last request: `assert web.effects == [effect(call)]`.
        self.effects: list[Effect] = []

    def fetch(self, path: str, **sending: Unpack[Sending]) -> HttpResponse:
        """Runs a request, with its background tasks. It follows no redirect and keeps no cookie. An error that the
        application does not handle is raised, also a `Rejected`. A client that has gone gets what was sent until then,
        or `Gone` if that is nothing."""
        method, target, headers, pieces = _parts(path, sending)
        request = HandlerRequest(method=method, scheme="http", target=target, client_address="127.0.0.1", version="1.1")
        request.authority = headers.setdefault("host", "localhost")
        request.headers = [Header(name=name, value=value.encode("latin-1")) for name, value in headers.items()]
        request.body, request.more, self._host.requests = b"".join(pieces[:1]), len(pieces) > 1, deque(pieces[1:])
        then = self.when(self._function.handle, request)
        self.effects = then._effects
        if isinstance(then._result, Rejected) and not isinstance(then._result, Gone):
            raise then._result
        sent = [decode(HandlerResponse, each.value) for each in self._host.sent if isinstance(each, Reply)]
        if not sent:
            raise Gone(Code.CANCELLED)
        has_body = method != "HEAD" and sent[0].status not in (204, 304)
        lines = [(each.name, each.value.decode("latin-1")) for each in sent[0].headers]
        return _response(sent[0].status, lines, b"".join(each.body for each in sent if has_body))


def http_scenario(app: App | WsgiApp) -> HttpScenario:
    """An ASGI or WSGI application under test, at the prefix that `serve` has given it, or else at `/`."""
    handler = next((each for each in FUNCTIONS.values() if getattr(each, "_app", None) is app), None)
    if handler is None:
        served = Adapter(cast(WsgiApp, app)) if is_wsgi(app) else cast(App, app)
        handler = asgi._handler(served, "stead.Scenario", "")
        del FUNCTIONS[handler._declared.service]
    return HttpScenario(handler)
