"""One request to an ASGI application, and its response."""

from __future__ import annotations

import asyncio
import sys
import traceback
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from typing import Any
from urllib.parse import unquote

from stead import _host, _tasks
from stead._aio.handlers import send
from stead._aio.lengths import add_length
from stead._aio.loop import Loop
from stead._aio.messages import HandlerRequest, HandlerResponse, Header
from stead._contract import NO_ANSWER, Reply
from stead.action import Received, first_rejection
from stead.context import AsyncActionContext
from stead.message import encode
from stead.rejection import Code, Gone

#: Each framework has its own types for the scope, `receive` and `send`.
App = Callable[[Any, Any, Any], Awaitable[None]]

#: A longer body leaves in pieces.
WHOLE_BYTES_MAX, PIECE_BYTES = 1 << 20, 1 << 18
#: A stream that has lost its client is cancelled after this time, so that it can clean up before the host ends it.
ABANDONED_SECONDS_MAX = 2
#: Versions of the specification. With the first, which uvicorn has, Starlette listens for the disconnect while it streams,
#: and then runs the background task. But it drops the request's body meanwhile, so the second holds until that is read.
LISTENING, RAISING = "2.3", "2.4"


class ClientDisconnect(ConnectionError):
    """Starlette turns it into an error of its own, which has the same name."""


class Exchange:
    def __init__(self, ctx: AsyncActionContext, request: HandlerRequest) -> None:
        self._ctx, self._request = ctx, request
        self._loop: Loop = _tasks.running
        self._task: Any = asyncio.current_task()
        self._received: Received | None = None
        self._has_more = True
        self._versions = {"version": "3.0", "spec_version": LISTENING if request.method == "GET" else RAISING}
        #: Whether the application asks `receive` for the disconnect.
        self._is_listening = False
        self._gone: Gone | None = None
        #: The head waits here for the body, so that the host gets a short response in one piece.
        self._unsent: HandlerResponse | None = None
        #: The bytes that `content-length` still promises.
        self._left: int | None = None
        self._has_sent_head = self._has_body = self._has_lost_piece = self._is_success = False
        #: It is done when the application has sent its last event.
        self._complete: asyncio.Future[None] = self._loop.create_future()
        self._guard: asyncio.Future[None] | asyncio.TimerHandle | None = None

    async def run(self, app: App, root_path: str, state: dict[str, Any]) -> None:
        try:
            await add_length(self._request, app)
            await app(self._scope(root_path, state), self._receive, self._send)
        except (Exception, asyncio.CancelledError) as error:
            if self._gone is None or not _is_disconnect(error):
                if self._has_sent_head and first_rejection(error) is not None:
                    # It is too late for the client to see it.
                    traceback.print_exc()
                await self._save_effects()
                raise
        finally:
            self._end_guard()
            owes_end, self._loop.before_waiting = self._loop.before_waiting is not None, None
        if not self._complete.done():
            raise self._gone or RuntimeError("the application has returned before its response was complete")
        # A stream or a background task may have forgotten one since.
        _tasks.refuse_discarded(self._is_success)
        if self._unsent is not None or owes_end:
            await self._write(b"", more=False)

    def _scope(self, root_path: str, state: dict[str, Any]) -> dict[str, Any]:
        request = self._request
        path, _, query = request.target.partition("?")
        return {
            "type": "http",
            "asgi": self._versions,
            "http_version": request.version,
            "method": request.method,
            "scheme": request.scheme,
            "path": unquote(path),
            "raw_path": path.encode(),
            "query_string": query.encode(),
            "root_path": root_path,
            "headers": [(header.name.encode(), header.value) for header in request.headers],
            "client": (request.client_address, 0),
            "server": None,
            "state": state.copy(),
        }

    async def _receive(self) -> dict[str, Any]:
        if self._has_more and not self._complete.done():
            try:
                body = await self._piece()
                if not self._has_more:
                    self._versions["spec_version"] = LISTENING
                return {"type": "http.request", "body": body, "more_body": self._has_more}
            except Gone as gone:
                self._gone, self._has_more = gone, False
        self._is_listening = True
        # `Request.is_disconnected` takes only an event for which it need not wait.
        if self._gone is None and not self._complete.done() and not self._ctx.is_gone:
            signal = self._ctx._signal().future(self._loop)
            try:
                await asyncio.wait((signal, self._complete), return_when=asyncio.FIRST_COMPLETED)
            finally:
                signal.cancel()
        if not self._complete.done():
            self._gone = self._gone or Gone(Code.CANCELLED)
        return {"type": "http.disconnect"}

    async def _piece(self) -> bytes:
        if self._received is None:
            # An empty body would hide the disconnect from the first `is_disconnected`.
            if self._request.method == "GET" and self._ctx.is_gone:
                raise Gone(Code.CANCELLED)
            self._received, self._has_more = Received(), self._request.more
            return self._request.body
        piece: bytes | None = await self._received.aread()
        self._has_more = piece is not None
        return piece or b""

    async def _send(self, event: Mapping[str, Any]) -> None:
        has_started = self._has_sent_head or self._unsent is not None
        if self._complete.done():
            return
        if event["type"] != (wanted := "http.response.body" if has_started else "http.response.start"):
            raise RuntimeError(f"the application has sent {event['type']!r} in place of {wanted!r}")
        await (self._body(event) if has_started else self._start(event))

    async def _start(self, event: Mapping[str, Any]) -> None:
        # A client must not see a success for a call that was never made.
        self._is_success = int(event["status"]) < 400
        _tasks.refuse_discarded(self._is_success)
        headers = [Header(name=str(name, "latin-1"), value=bytes(value)) for name, value in event.get("headers", ())]
        self._unsent = HandlerResponse(status=int(event["status"]), headers=headers)
        length = next((each.value for each in headers if each.name.lower() == "content-length"), b"")
        self._left = int(length) if length.isdigit() else None
        if self._left is None and self._unsent.status not in (204, 304):
            self._guard = signal = self._ctx._signal().future(self._loop)
            signal.add_done_callback(self._abandon)
            # The first piece of a stream may take long.
            await self._write(b"", more=True)

    async def _body(self, event: Mapping[str, Any]) -> None:
        body, more = bytes(event.get("body", b"")), bool(event.get("more_body"))
        if not more:
            self._end_guard()
        if self._left is not None:
            self._left -= len(body)
            self._loop.before_waiting = None
        if self._left is not None and self._left < 0 and (more or self._has_body):
            raise RuntimeError("the response's body is longer than its content-length")
        self._has_body = self._has_body or bool(body)
        if self._left == 0 and more and len(body) <= WHOLE_BYTES_MAX:
            # Middleware sends the end apart from the last bytes. They leave together, unless the application waits.
            self._unsent = self._unsent or HandlerResponse()
            self._unsent.body += body
            self._loop.before_waiting = self._send_held
        elif self._unsent is not None and self._unsent.status == 500 and not more and _host_has_better_status():
            # A framework sends its error page and then raises the error again.
            self._unsent.body += body
        elif self._left is None and self._has_sent_head and not more:
            if body:
                await self._write(body, more=True)
            # `BaseHTTPMiddleware` ends a stream that has failed, and only then raises the error.
            self._loop.before_waiting = self._end_stream
        elif body or not more:
            await self._write(body, more)
        if not more:
            self._complete.set_result(None)
        # Only a stream may be endless. Any other response runs on to its background tasks.
        elif self._gone is not None and self._left is None and not self._is_listening:
            # Middleware can turn a short response into a stream of one piece, which has such tasks too.
            if self._has_lost_piece:
                raise ClientDisconnect(self._gone.message)
            self._has_lost_piece = True

    async def _write(self, body: bytes, more: bool) -> None:
        piece, self._unsent = self._unsent or HandlerResponse(), None
        body = piece.body + body
        self._has_sent_head = True
        size = WHOLE_BYTES_MAX if len(body) <= WHOLE_BYTES_MAX else PIECE_BYTES
        try:
            for at in range(0, len(body) or 1, size):
                piece.body, piece.more = body[at : at + size], more or at + size < len(body)
                await send(Reply(encode(piece)), self._ctx)
                piece = HandlerResponse()
        except Gone as gone:
            self._gone = gone

    async def _save_effects(self) -> None:
        """A crash would drop them, although the client may have its response."""
        self._loop.before_waiting = None
        if self._ctx._effects:
            with suppress(Gone):
                await send(NO_ANSWER, self._ctx)

    def _end_stream(self) -> None:
        self._send_now(HandlerResponse())

    def _send_held(self) -> None:
        piece = self._unsent or HandlerResponse()
        piece.more = True
        self._unsent = None
        self._has_sent_head = True
        self._send_now(piece)

    def _send_now(self, piece: HandlerResponse) -> None:
        try:
            _host.current.send(Reply(encode(piece)), self._ctx._take_effects())
        except Gone as gone:
            self._gone = gone

    def _abandon(self, _: object) -> None:
        if self._guard is not None:
            self._gone = self._gone or Gone(Code.CANCELLED)
            self._guard = self._loop.call_later(ABANDONED_SECONDS_MAX, self._task.cancel)

    def _end_guard(self) -> None:
        if self._guard is not None:
            self._guard.cancel()
            self._guard = None


def _host_has_better_status() -> bool:
    """Than 500, for the error that the framework handles: a rejection has its own, and a body that fills the memory 413."""
    error = sys.exception()
    return isinstance(error, MemoryError) or (error is not None and first_rejection(error) is not None)


def _is_disconnect(error: BaseException) -> bool:
    if isinstance(error, BaseExceptionGroup):
        return all(map(_is_disconnect, error.exceptions))
    return isinstance(error, asyncio.CancelledError | Gone) or type(error).__name__ == ClientDisconnect.__name__
