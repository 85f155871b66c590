"""Source packages come from an index."""

import base64
import hashlib
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest
from stead.build.fault import BuildError
from stead.build.native.source import download

FILES = {
    "/simple/fast-json/": f"""
        <a href="/files/fast_json-1.0-cp314-none-any.whl">
        <a href="../../files/Fast.JSON-1.0.tar.gz#sha256={hashlib.sha256(b"one").hexdigest()}">
        <a href="/files/fast_json-2.0.tar.gz#sha256=00">""".encode(),
    "/files/Fast.JSON-1.0.tar.gz": b"one",
    "/files/fast_json-2.0.tar.gz": b"two",
}


class Index(BaseHTTPRequestHandler):
    def do_GET(self):
        is_known = self.headers["authorization"] == f"Basic {base64.b64encode(b'ada:secret').decode()}"
        self.send_response(401 if not is_known else 200 if self.path in FILES else 404)
        self.send_header("www-authenticate", 'Basic realm="index"')
        self.end_headers()
        self.wfile.write(FILES.get(self.path, b"") if is_known else b"")


@pytest.fixture(scope="module")
def index():
    with HTTPServer(("127.0.0.1", 0), Index) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://ada:secret@127.0.0.1:{server.server_port}/simple/"
        server.shutdown()


def test_the_installed_version_is_downloaded(index):
    assert download(index, "fast_json", "1.0") == b"one"


@pytest.mark.parametrize(
    ("name", "version", "said"),
    [("fast_json", "2.0", "is damaged"), ("fast_json", "3.0", "has no source package"), ("nobody", "1.0", "404")],
)
def test_a_fault_is_told_without_the_password(index, name, version, said):
    with pytest.raises(BuildError, match=said) as fault:
        download(index, name, version)
    assert "secret" not in str(fault.value)
