"""The connections of the event loop. `stead._wire` is their other end."""

from __future__ import annotations

import asyncio
import socket
import sys
from typing import Any

from stead._wire import Connection, network_error, unsupported
from stead.rejection import Rejected

#: How long a closed connection waits for the head of the response, which alone shows that its request has arrived.
FLUSH_SECONDS_MAX = 5


def _give_anyio_a_text() -> None:
    """anyio reports a lost connection with an error without any text, and clients such as httpx pass only the text on."""
    broken: Any = getattr(sys.modules.get("anyio"), "BrokenResourceError", None)
    if broken is not None:
        broken.__str__ = lambda self: Exception.__str__(self) or str(self.__cause__ or "")


class Peer:
    """What clients ask of the socket of a transport."""

    family, type, proto = socket.AF_INET, socket.SOCK_STREAM, socket.IPPROTO_TCP

    def __init__(self, address: tuple[str, int]) -> None:
        self._address = address

    def getpeername(self) -> tuple[str, int]:
        return self._address

    def fileno(self) -> int:
        return -1

    def setsockopt(self, *_: Any) -> None:
        """They tune a connection, which is the host's."""

    getsockname = getsockopt = unsupported


class Transport(asyncio.Transport):
    def __init__(self, loop: Any, protocol: Any, connection: Connection) -> None:
        super().__init__({"socket": Peer(connection.peer), "peername": connection.peer})
        self.connection = connection
        self._loop = loop
        self._protocol = protocol
        self._has_request = self._is_paused = self._is_waiting = self._is_closing = False
        self._is_answered = self._has_ended = self._is_writing = False
        self._requested_in_turn = 0
        #: Ends the wait of a closed connection.
        self._flush: asyncio.TimerHandle | None = None
        loop.transports.add(self)
        protocol.connection_made(self)

    def write(self, data: Any) -> None:
        if self._is_closing or not data:
            return
        try:
            self.connection.write(data)
        except Rejected as error:
            self._end(error)
            return
        if not self._is_writing:
            self._upload()
        if self.connection.has_request():
            self._has_request, self._requested_in_turn = True, self._loop.idle_turns
            self._read()

    def _upload(self, _: object = None) -> None:
        """Passes a large body on to the host, and pauses the protocol until that has taken it."""
        if self._has_ended:
            return
        try:
            pending = self.connection.flush()
        except Rejected as error:
            self._end(error)
            return
        was_writing = self._is_writing
        self._is_writing = pending is not None
        if pending is not None:
            pending.future(self._loop).add_done_callback(self._upload)
            if not was_writing:
                self._protocol.pause_writing()
        elif was_writing:
            self._protocol.resume_writing()

    def _read(self) -> None:
        """Asks the host for the next part of the response, if the protocol wants it."""
        if self._is_closing or self._is_waiting or not self._has_request:
            return
        self._is_waiting = True
        try:
            self.connection.pending().future(self._loop).add_done_callback(self._deliver)
        except (Rejected, OSError) as error:
            # A writer would only learn that the connection is lost, and a reader learns why.
            self._loop.call_soon(self._end, error)

    def _deliver(self, _: object) -> None:
        self._is_waiting, self._is_answered = False, True
        if self._flush is not None:
            self._end_flush()
        if self._is_closing or self._is_paused:
            return
        try:
            if data := self.connection.take():
                self._give(data)
            if self.connection.is_over and not self._is_closing:
                self._protocol.eof_received()
                self._end(None)
        except Exception as error:
            self._end(error)
        self._read()

    def _give(self, data: bytes) -> None:
        if not isinstance(self._protocol, asyncio.BufferedProtocol):
            self._protocol.data_received(data)
            return
        while data:
            room = memoryview(self._protocol.get_buffer(len(data)))
            count = min(len(room), len(data))
            room[:count], data = data[:count], data[count:]
            self._protocol.buffer_updated(count)

    def _end(self, error: Exception | None) -> None:
        if self._has_ended:
            return
        self._is_closing = self._has_ended = True
        if self._flush is not None:
            self._flush.cancel()
        self._loop.transports.discard(self)
        self.connection.close()
        reason = network_error(error) if isinstance(error, Rejected) else error
        if isinstance(reason, OSError):
            _give_anyio_a_text()
            # A client that has closed the connection raises no error.
            self._loop.call_exception_handler({"message": f"a request to {self.connection.peer[0]} failed: {reason}"})
        self._loop.call_soon(self._protocol.connection_lost, reason)

    def close(self) -> None:
        if self._is_closing:
            return
        if not self._has_request or self._is_answered:
            self._end(None)
        elif self._requested_in_turn == self._loop.idle_turns:
            # Nobody has waited for the response, so this is no timeout.
            self._is_closing = True
            self._flush = self._loop.call_later(FLUSH_SECONDS_MAX, self._end_flush)
        else:
            self._cancel()

    def _cancel(self) -> None:
        message = f"a request to {self.connection.peer[0]} may not have arrived: it was closed before its response"
        self._loop.call_exception_handler({"message": message})
        self._end(None)

    def _end_flush(self, seconds: float = 0) -> None:
        if self._has_ended:
            return
        try:
            while seconds > 0 and (writing := self.connection.flush()) is not None:
                if not writing.block(seconds):
                    seconds = 0
            pending = self.connection.pending()
            if pending.is_done or (seconds > 0 and pending.block(seconds)):
                pending.result()
                self._end(None)
            else:
                self._cancel()
        except (Rejected, OSError) as error:
            self._end(error)

    def finish(self) -> None:
        """Closes it when the loop runs no more."""
        self.close()
        if self._flush is not None:
            self._end_flush(self._flush.when() - self._loop.time())

    def abort(self) -> None:
        # Clients on anyio abort after each close. By then a real socket has sent what was written.
        if not self._is_closing:
            self._end(None)

    def is_closing(self) -> bool:
        return self._is_closing

    def pause_reading(self) -> None:
        self._is_paused = True

    def resume_reading(self) -> None:
        self._is_paused = False
        self._read()

    def is_reading(self) -> bool:
        return not (self._is_paused or self._is_closing)

    def get_protocol(self) -> Any:
        return self._protocol

    def set_protocol(self, protocol: Any) -> None:
        self._protocol = protocol

    def can_write_eof(self) -> bool:
        return True

    def write_eof(self) -> None:
        if not self._has_request:
            self._end(None)

    def get_write_buffer_size(self) -> int:
        return 0

    def get_write_buffer_limits(self) -> tuple[int, int]:
        return 0, 0

    def set_write_buffer_limits(self, high: int | None = None, low: int | None = None) -> None:
        """A large body pauses the protocol for each piece, and a small one never does."""
