"""Connections that are closed early, and what takes the place of sockets and TLS in a module."""

import _socket
import asyncio
import importlib
import io
import sys
import time
import zlib
from types import SimpleNamespace

import pytest
from stead import Code, HttpResponse, Rejected
from stead._wire import HANDSHAKE
from stead.testing.tasks import FakeTasks
from test_asyncio import acting, call, run

LARGE = bytes(range(251)) * 72_000
REQUEST = b"POST /hook HTTP/1.1\r\nContent-Length: 1\r\n\r\nx"


@pytest.fixture
def system(monkeypatch):
    """Imports a module, which would change this interpreter for good."""
    monkeypatch.setitem(sys.modules, "_socket", SimpleNamespace(**vars(_socket)))
    monkeypatch.setitem(sys.modules, "_ssl", sys.modules["_ssl"])
    monkeypatch.setattr("stead.build.system.files.current", None, raising=False)
    return lambda name: importlib.import_module(f"stead.build.system.{name}")


def server(seconds, seen):
    def web(request):
        time.sleep(seconds)
        seen.append(request.url)
        return HttpResponse()

    return web


def refuses(request):
    raise Rejected(Code.UNAVAILABLE, "refused")


@pytest.fixture
def blocking(system):
    def use(web, data, then):
        def handler(self, ctx, request):
            sock = system("sockets").Socket()
            sock.connect(("a.test", 8443))
            sock.settimeout(2)
            sock.sendall(data)
            then(sock)

        action = acting(handler).fetching(web)
        call(action).then_nothing()
        return action.elapsed.total_seconds()

    return use


@pytest.mark.parametrize(("mark", "scheme"), [(b"", "http"), (HANDSHAKE, "https")])
def test_a_socket_sends_when_it_is_closed(blocking, mark, scheme):
    seen = []
    assert blocking(server(1, seen), mark + REQUEST, lambda sock: sock.close()) == 1
    assert seen == [f"{scheme}://a.test:8443/hook"]


def test_a_socket_does_not_wait_again_after_a_timeout(blocking):
    def then(sock):
        with pytest.raises(TimeoutError):
            sock.recv(1)
        sock.close()

    assert blocking(server(60, []), REQUEST, then) == pytest.approx(2, abs=0.01)


def test_a_socket_tells_of_a_request_that_is_lost(blocking, capsys):
    with pytest.raises(ConnectionError):
        blocking(refuses, REQUEST, lambda sock: sock.close())
    blocking(refuses, REQUEST, lambda sock: None)
    assert capsys.readouterr().err.count("a request to a.test was not sent") == 1


def posting(is_awaited=False, timeout=None):
    async def code(ctx):
        reader, writer = await asyncio.open_connection("a.test", 80)
        writer.write(REQUEST)
        await writer.drain()
        if timeout:
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(reader.read(), timeout)
        writer.close()
        if is_awaited:
            await writer.wait_closed()

    return code


@pytest.mark.parametrize("is_awaited", [False, True])
def test_a_transport_flushes_for_a_limited_time(is_awaited, caplog):
    seen = []
    assert run(posting(is_awaited), server(1, seen))[1] == 1
    assert (seen, caplog.text) == (["http://a.test/hook"], "")
    assert run(posting(is_awaited), server(60, []))[1] == pytest.approx(5, abs=0.01)
    assert caplog.text.count("may not have arrived") == 1


def test_a_transport_tells_of_a_flush_that_fails(caplog):
    run(posting(), refuses)
    assert "a request to a.test failed: refused" in caplog.text


def test_the_error_of_anyio_has_the_text_of_its_cause(monkeypatch):
    broken = type("BrokenResourceError", (Exception,), {})
    monkeypatch.setitem(sys.modules, "anyio", SimpleNamespace(BrokenResourceError=broken))
    # A scenario adjusts the backend of an anyio that is imported.
    monkeypatch.setitem(sys.modules, "anyio._backends._asyncio", SimpleNamespace())
    run(posting(), refuses)
    error = broken()
    error.__cause__ = ConnectionError("refused")
    assert [str(each) for each in (error, broken("its own"), broken())] == ["refused", "its own", ""]


def test_a_transport_cancels_after_a_timeout():
    assert run(posting(True, timeout=2), server(60, []))[1] == 2


def test_revocation_checks_are_refused(system):
    tls = system("tls")
    context = tls._SSLContext(tls.PROTOCOL_TLS_CLIENT)
    context.verify_flags |= tls.VERIFY_X509_STRICT
    for flag in (tls.VERIFY_CRL_CHECK_LEAF, tls.VERIFY_CRL_CHECK_CHAIN):
        with pytest.raises(tls.SSLError, match="revocation"):
            context.verify_flags |= flag
    assert context.verify_flags == tls.VERIFY_X509_STRICT


def test_select_waits_for_a_response_but_not_for_100_continue(blocking, system):
    select = system("waiting")._select

    def then(sock):
        assert select([sock], [], [], 60) == ([], [], [])
        sock.sendall(REQUEST[-1:])
        assert select([sock], [sock], []) == ([], [sock], [])
        assert select([sock], [], [], 1) == ([], [], [])
        assert select([sock], [], []) == ([sock], [], [])
        assert sock.recv(12) == b"HTTP/1.1 200"

    assert blocking(server(3, []), REQUEST[:-1], then) == 3


def mirror(request):
    return HttpResponse(200, f"{request.headers.get('content-length')} {zlib.crc32(request.body)}")


@pytest.fixture
def written(monkeypatch):
    """The sizes of the pieces that the host has got."""
    sizes = []
    start_write = FakeTasks.start_write

    def noted(self, upload, piece):
        sizes.append(len(piece or b""))
        return start_write(self, upload, piece)

    monkeypatch.setattr(FakeTasks, "start_write", noted)
    return sizes


@pytest.mark.parametrize("is_chunked", [False, True])
@pytest.mark.parametrize("is_async", [False, True])
def test_a_large_body_leaves_while_a_client_writes_it(blocking, written, is_chunked, is_async):
    length = None if is_chunked else len(LARGE)
    data = b"PUT / HTTP/1.1\r\nContent-Length: %d\r\n\r\n%b" % (len(LARGE), LARGE)
    if is_chunked:
        data = b"PUT / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n%b\r\n0\r\n\r\n" % (len(LARGE), LARGE)
    expected = f"{length} {zlib.crc32(LARGE)}".encode()

    def then(sock):
        assert sum(written) > len(LARGE) - (1 << 20)
        sock.sendall(data[-4:])
        assert expected in sock.recv(999) + sock.recv(999)

    async def code(ctx):
        reader, writer = await asyncio.open_connection("a.test", 80)
        writer.write(data[:-4])
        await writer.drain()
        assert sum(written) > len(LARGE) - (1 << 20)
        writer.write(data[-4:])
        assert expected in await reader.read()

    if is_async:
        run(code, mirror)
    else:
        blocking(mirror, data[:-4], then)
    assert max(written) < 1 << 20


@pytest.mark.parametrize(
    ("data", "text"),
    [(REQUEST + b"x", "goes on after"), (b"PUT / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n-1\r\n", "its size")],
)
def test_a_body_that_breaks_its_framing_is_refused(blocking, data, text):
    with pytest.raises(OSError, match=text):
        blocking(mirror, data, None)


def test_fetch_streams_files_iterables_and_large_bytes(written):
    async def parts():
        yield LARGE[:5]
        assert written == [5]
        yield LARGE[5:]

    async def code(ctx):
        with pytest.raises(TypeError, match="not a dict"):
            await ctx.fetch("http://a.test", body={"a": 1})
        bodies = (parts(), [b"", LARGE], io.BytesIO(LARGE), LARGE)
        return [(await ctx.fetch("http://a.test", body=body)).text() for body in bodies]

    lengths = (None, None, len(LARGE), len(LARGE))
    assert run(code, mirror)[0] == [f"{length} {zlib.crc32(LARGE)}" for length in lengths]


def test_a_body_whose_source_fails_does_not_end(written):
    def parts():
        yield b"half"
        raise EOFError

    with pytest.raises(EOFError):
        call(acting(lambda self, ctx, request: ctx.fetch("http://a.test", body=parts())).fetching(mirror))
    assert written == [4]
