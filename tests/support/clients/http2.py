"""What a server of HTTP/2 must do with frames that no client should send: http2.py ADDRESS

Each case opens a connection, and names its section of RFC 9113 or RFC 7541.
"""

import socket
import struct
import sys
from concurrent.futures import ThreadPoolExecutor

from hpack import Encoder
from hyperframe.frame import (
    ContinuationFrame, DataFrame, Frame, GoAwayFrame, HeadersFrame, PingFrame, PriorityFrame,
    PushPromiseFrame, RstStreamFrame, SettingsFrame, WindowUpdateFrame,
)

HOST, PORT = sys.argv[1].rsplit(":", 1)
# No case that passes waits this long. After 10 s the host would close a connection by itself.
SILENCE = 9
PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
NO_ERROR, PROTOCOL, FLOW_CONTROL, STREAM_CLOSED, FRAME_SIZE, REFUSED, COMPRESSION = 0, 1, 3, 5, 6, 7, 9
GET = [(":method", "GET"), (":scheme", "http"), (":authority", "test"), (":path", "/nope")]
POST = [(":method", "POST"), *GET[1:], ("content-type", "application/json")]


class Connection:
    def __init__(self, settings=b""):
        self.socket = socket.create_connection((HOST, int(PORT)), timeout=SILENCE)
        self.encoder, self.buffer, self.ended = Encoder(), b"", False
        self.send(PREFACE, raw(4, 0, 0, settings))

    def send(self, *frames):
        data = b"".join(frame if isinstance(frame, bytes) else frame.serialize() for frame in frames)
        try:
            self.socket.sendall(data)
        except OSError:
            self.ended = True

    def headers(self, stream=1, fields=GET, end=True, **more):
        flags = ["END_HEADERS"] + (["END_STREAM"] if end else [])
        return HeadersFrame(stream, self.encoder.encode(fields), flags=flags, **more)

    def frames(self):
        """All frames until the server closes, or says nothing for a while."""
        while True:
            try:
                data = self.socket.recv(65536)
            except TimeoutError:
                return
            except OSError:
                data = b""
            if not data:
                self.ended = True
                return
            self.buffer += data
            while len(self.buffer) >= 9:
                frame, length = Frame.parse_frame_header(memoryview(self.buffer[:9]))
                if len(self.buffer) < 9 + length:
                    break
                frame.parse_body(memoryview(self.buffer[9 : 9 + length]))
                self.buffer = self.buffer[9 + length :]
                yield frame


def raw(kind, flags, stream, payload=b""):
    return struct.pack(">I", len(payload))[1:] + bytes([kind, flags]) + struct.pack(">I", stream) + payload


def answers(connection, stream=1):
    """The stream is answered, whatever came before."""
    for frame in connection.frames():
        if isinstance(frame, HeadersFrame) and frame.stream_id == stream:
            return
    raise AssertionError("the request was not answered")


def refused(connection, *codes):
    """The connection ends, and a GOAWAY may say why; or the stream is reset.

    PROTOCOL_ERROR is accepted in place of a more exact code, since clients react to both in the same way.
    """
    for frame in connection.frames():
        if isinstance(frame, (GoAwayFrame, RstStreamFrame)) and frame.error_code != NO_ERROR:
            assert frame.error_code in (PROTOCOL, *codes), f"{type(frame).__name__} with {frame.error_code}"
            return
    assert connection.ended, "the server went on"


def connection_refused(connection, *codes):
    reset = None
    for frame in connection.frames():
        if isinstance(frame, GoAwayFrame):
            assert frame.error_code in (PROTOCOL, *codes), f"GOAWAY with {frame.error_code}"
            return
        if isinstance(frame, RstStreamFrame):
            reset = frame.error_code
    assert connection.ended, f"the connection went on; reset: {reset}"


CASES = {}


def case(section):
    return lambda run: CASES.setdefault(f"{section} {run.__name__}", run)


@case("3.4")
def settings_come_first(c):
    assert isinstance(next(iter(c.frames())), SettingsFrame)


@case("3.4")
def a_wrong_preface(_):
    connection = socket.create_connection((HOST, int(PORT)), timeout=SILENCE)
    connection.sendall(b"PRI * HTTP/2.0\r\n\r\nXX\r\n\r\n" + raw(4, 0, 0))
    while connection.recv(65536):
        pass


@case("4.1")
def unknown_frames_and_flags_are_ignored(c):
    c.send(raw(0x16, 0xFF, 0, b"12345678"), raw(6, 0x16, 0, b"12345678"), c.headers())
    answers(c)


@case("4.2")
def a_frame_that_is_too_large(c):
    c.send(c.headers(fields=POST, end=False), raw(0, 1, 1, bytes(16385)))
    refused(c, FRAME_SIZE)


@case("4.3")
def a_block_that_does_not_decode(c):
    c.send(raw(1, 5, 1, b"\xff\xff\xff\xff\xff\xff\xff\xff"))
    connection_refused(c, COMPRESSION)


@case("4.3")
def a_block_with_another_frame_inside(c):
    c.send(HeadersFrame(1, c.encoder.encode(GET), flags=["END_STREAM"]), PriorityFrame(3))
    connection_refused(c, PROTOCOL)


@case("4.3")
def a_block_in_pieces(c):
    block = c.encoder.encode(GET)
    c.send(
        HeadersFrame(1, block[:3], flags=["END_STREAM"]), ContinuationFrame(1, block[3:5]),
        ContinuationFrame(1, block[5:], flags=["END_HEADERS"]),
    )
    answers(c)


@case("5.1")
def data_on_an_idle_stream(c):
    c.send(DataFrame(1, b"x", flags=["END_STREAM"]))
    connection_refused(c, PROTOCOL)


@case("5.1")
def a_reset_of_an_idle_stream(c):
    c.send(RstStreamFrame(1, 8))
    connection_refused(c, PROTOCOL)


@case("5.1")
def a_window_of_an_idle_stream(c):
    c.send(WindowUpdateFrame(1, 100))
    connection_refused(c, PROTOCOL)


@case("5.1")
def data_after_the_end(c):
    c.send(c.headers(fields=POST), DataFrame(1, b"x"))
    refused(c, STREAM_CLOSED)


@case("5.1.1")
def an_even_stream(c):
    c.send(c.headers(2))
    connection_refused(c, PROTOCOL)


@case("5.1.1")
def a_stream_with_a_lower_number(c):
    c.send(c.headers(5), c.headers(3))
    connection_refused(c, PROTOCOL, STREAM_CLOSED)


@case("5.1.2")
def more_streams_than_allowed(c):
    limit = next(frame.settings[3] for frame in c.frames() if isinstance(frame, SettingsFrame) and 3 in frame.settings)
    c.send(*(c.headers(1 + 2 * n, POST, end=False) for n in range(limit + 1)))
    refused(c, PROTOCOL, REFUSED)


@case("5.3.1")
def a_stream_that_depends_on_itself(c):
    c.send(c.headers(1), raw(2, 0, 1, struct.pack(">IB", 1, 0)), c.headers(3))
    # RFC 9113 has deprecated priorities, so it may also be ignored.
    for frame in c.frames():
        if isinstance(frame, (GoAwayFrame, RstStreamFrame)) or frame.stream_id == 3:
            return
    assert c.ended, "neither refused nor ignored"


for name, frame in {
    "data": raw(0, 1, 0, b"x"),
    "headers": raw(1, 5, 0, b"\x82"),
    "priority": raw(2, 0, 0, bytes(5)),
    "reset": raw(3, 0, 0, bytes(4)),
    "settings_on_a_stream": raw(4, 0, 1),
    "push_promise": raw(5, 4, 1, struct.pack(">I", 2) + b"\x82"),
    "ping_on_a_stream": raw(6, 0, 1, bytes(8)),
    "goaway_on_a_stream": raw(7, 0, 1, bytes(8)),
    "continuation_alone": raw(9, 4, 1, b"\x82"),
}.items():
    CASES[f"6 {name}"] = lambda c, frame=frame: (c.send(frame), connection_refused(c, PROTOCOL))

for name, frame in {
    "settings": raw(4, 0, 0, bytes(5)),
    "acknowledged_settings": raw(4, 1, 0, bytes(6)),
    "ping": raw(6, 0, 0, bytes(7)),
    "window_update": raw(8, 0, 0, bytes(3)),
}.items():
    CASES[f"6 length_of_{name}"] = lambda c, frame=frame: (c.send(frame), connection_refused(c, FRAME_SIZE))

for name, setting, codes in [
    ("enable_push", (2, 2), (PROTOCOL,)),
    ("initial_window", (4, 2**31), (FLOW_CONTROL, PROTOCOL)),
    ("frame_size_small", (5, 16383), (PROTOCOL,)),
    ("frame_size_large", (5, 2**24), (PROTOCOL,)),
]:
    payload = struct.pack(">HI", *setting)
    CASES[f"6.5.2 {name}"] = lambda c, p=payload, codes=codes: (c.send(raw(4, 0, 0, p)), connection_refused(c, *codes))


@case("6.1")
def padding_longer_than_the_frame(c):
    c.send(c.headers(fields=POST, end=False), raw(0, 9, 1, b"\x09x"))
    connection_refused(c, PROTOCOL)


@case("6.5.3")
def settings_are_acknowledged(c):
    assert any(isinstance(frame, SettingsFrame) and "ACK" in frame.flags for frame in c.frames())


@case("6.7")
def a_ping_is_answered(c):
    c.send(PingFrame(0, b"12345678"))
    assert any(isinstance(f, PingFrame) and "ACK" in f.flags and f.opaque_data == b"12345678" for f in c.frames())


@case("6.9")
def a_window_of_nothing(c):
    c.send(raw(8, 0, 0, bytes(4)))
    connection_refused(c, PROTOCOL)


@case("6.9.1")
def a_window_beyond_the_maximum(c):
    c.send(WindowUpdateFrame(0, 2**31 - 1))
    connection_refused(c, FLOW_CONTROL)


@case("6.9.1")
def the_clients_window_is_kept(_):
    c = Connection(struct.pack(">HI", 4, 1))
    c.send(c.headers())
    data = []
    for frame in c.frames():
        if isinstance(frame, DataFrame):
            data.append(len(frame.data))
            c.send(PingFrame(0, b"12345678"))
        if isinstance(frame, PingFrame) and "ACK" in frame.flags:
            break
    assert data == [1], data
    c.send(raw(4, 0, 0, struct.pack(">HI", 4, 1000)))
    assert any(isinstance(frame, DataFrame) and "END_STREAM" in frame.flags for frame in c.frames())


for name, fields in {
    "upper_case": [*GET, ("X-Upper", "1")],
    "unknown_pseudo_header": [*GET, (":nope", "1")],
    "pseudo_header_of_answers": [*GET, (":status", "200")],
    "pseudo_header_after_others": [*GET[:3], ("x", "1"), GET[3]],
    "connection": [*GET, ("connection", "keep-alive")],
    "te": [*GET, ("te", "gzip")],
    "no_method": GET[1:],
    "no_scheme": [GET[0], *GET[2:]],
    "no_path": GET[:3],
    "two_methods": [GET[0], *GET],
    "two_paths": [*GET, GET[3]],
    "empty_path": [*GET[:3], (":path", "")],
}.items():
    CASES[f"8.2 {name}"] = lambda c, fields=fields: (c.send(c.headers(fields=fields)), malformed(c))


def malformed(connection):
    """A stream error, or an answer that refuses the request."""
    for frame in connection.frames():
        if isinstance(frame, (GoAwayFrame, RstStreamFrame)):
            assert frame.error_code == PROTOCOL, frame.error_code
            return
        if isinstance(frame, HeadersFrame):
            # 400 is entry 12 of the static table.
            assert frame.data[0] == 0x8C, "the request was accepted"
            return
    assert connection.ended, "neither refused nor answered"


@case("8.1.1")
def a_length_that_is_wrong(c):
    c.send(c.headers(fields=[*POST, ("content-length", "3")], end=False), DataFrame(1, b"{}", flags=["END_STREAM"]))
    refused(c, PROTOCOL)


@case("8.1")
def trailers_that_do_not_end_the_stream(c):
    c.send(c.headers(fields=POST, end=False), c.headers(fields=[("x", "1")], end=False))
    refused(c, PROTOCOL)


@case("7541 6.3")
def a_table_larger_than_allowed(c):
    c.send(raw(1, 5, 1, b"\x3f\xe1\xff\x03" + c.encoder.encode(GET)))
    connection_refused(c, COMPRESSION)


@case("7541 2.3.3")
def an_index_that_does_not_exist(c):
    c.send(raw(1, 5, 1, c.encoder.encode(GET) + b"\xfe"))
    connection_refused(c, COMPRESSION)


def tried(entry):
    name, run = entry
    try:
        run(Connection())
        return None
    except Exception as error:
        return f"{name}: {type(error).__name__}: {error}"


with ThreadPoolExecutor(16) as threads:
    failed = [fault for fault in threads.map(tried, CASES.items()) if fault]
print("\n".join(failed) or "ok")
print(f"{len(CASES)} cases", file=sys.stderr)
