"""Calls of a test host. In gRPC-Web, single and streamed messages look alike."""

from __future__ import annotations

from base64 import b64decode
from collections.abc import Generator, Iterable, Mapping
from contextlib import closing
from http.client import HTTPConnection
from urllib.parse import unquote

from stead._contract import Encoded
from stead.message import Message, decode, field
from stead.rejection import Code, Rejected
from stead.wellknown import Any

HEAD_BYTES = 5
TRAILERS = 0x80
#: A test that waits for a message that never comes fails after so many seconds.
WAIT_MAX = 120


class Status(Message, name="google.rpc.Status"):
    details: list[Any] = field(3, lambda: Any, repeated=True)


def send(url: str, path: str, headers: Mapping[str, str], payloads: Iterable[bytes]) -> Generator[bytes]:
    """Sends the request at once. Its replies end with `Rejected` if the call does not succeed."""
    body = b"".join(len(payload).to_bytes(HEAD_BYTES) + payload for payload in payloads)
    connection = HTTPConnection(url.removeprefix("http://"), timeout=WAIT_MAX)
    connection.request("POST", path, body, {**headers, "content-type": "application/grpc-web+proto"})
    return _replies(connection)


def _replies(connection: HTTPConnection) -> Generator[bytes]:
    with closing(connection), connection.getresponse() as response:
        fields = {name.lower(): value for name, value in response.getheaders()}
        while response.status == 200 and (head := response.read(HEAD_BYTES)):
            data = response.read(int.from_bytes(head[1:]))
            if head[0] & TRAILERS:
                lines = (line.partition(":") for line in data.decode().splitlines())
                fields.update((name, value.strip()) for name, _, value in lines)
            else:
                yield data
        if "grpc-status" not in fields:
            raise RuntimeError(f"the test host's response has no status: HTTP {response.status} {response.read()!r}")
    if fields["grpc-status"] != "0":
        rejected = Rejected(Code(int(fields["grpc-status"])), unquote(fields.get("grpc-message", "")))
        status = decode(Status, b64decode(fields.get("grpc-status-details-bin", "") + "=="))
        rejected.details = [Encoded(it.type_url.rsplit("/", 1)[-1], it.value) for it in status.details]
        raise rejected
