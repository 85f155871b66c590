"""TLS for clients that speak it in memory, as those on anyio do. The host speaks it, so the bytes pass as they are, after a
mark that asks for HTTPS."""

from __future__ import annotations

import ssl
from typing import Any, NoReturn

from stead._wire import HANDSHAKE

HOSTS = "the host speaks TLS for a function"


def check(context: Any, server_side: bool = False) -> None:
    if server_side or getattr(context, "minimum_version", 0) > ssl.TLSVersion.TLSv1_2:
        raise ssl.SSLError(f"a function can neither serve TLS nor choose its version: {HOSTS}")


class Passage:
    """Takes the place of `ssl.SSLObject`."""

    server_side = False

    def __init__(self, context: Any, incoming: ssl.MemoryBIO, outgoing: ssl.MemoryBIO, server_hostname: Any) -> None:
        self.context, self.server_hostname = context, server_hostname
        self._incoming, self._outgoing = incoming, outgoing
        outgoing.write(HANDSHAKE)

    def read(self, size: int = 1024, buffer: Any = None) -> bytes | int:
        if not (self._incoming.pending or self._incoming.eof):
            raise ssl.SSLWantReadError("the operation did not complete (read)")
        if buffer is None:
            return self._incoming.read(size)
        data = self._incoming.read(min(size or len(buffer), len(buffer)))
        buffer[: len(data)] = data
        return len(data)

    def write(self, data: Any) -> int:
        return self._outgoing.write(data)

    def pending(self) -> int:
        return self._incoming.pending

    def _left_to_host(self, *_: Any) -> None:
        pass

    do_handshake = unwrap = selected_alpn_protocol = version = cipher = compression = get_channel_binding = (
        _left_to_host
    )

    def getpeercert(self, *_: Any, **__: Any) -> NoReturn:
        raise ssl.SSLError(f"a function does not see certificates: {HOSTS}")


def wrap_bio(
    context: Any,
    incoming: Any,
    outgoing: Any,
    server_side: bool = False,
    server_hostname: Any = None,
    session: Any = None,
) -> Any:
    """Takes the place of the method of `ssl.SSLContext`."""
    check(context, server_side)
    return Passage(context, incoming, outgoing, server_hostname)
