"""Flask, Django, Quart, boto3 and openpyxl in one module: on a real host, and in a scenario."""

import os
import random
import shutil
import zlib
from http.server import BaseHTTPRequestHandler

import pytest
from a2wsgi import WSGIMiddleware
from asgiref.wsgi import WsgiToAsgi
from guest import frameworks
from hosting import serving
from stead._aio import lengths
from stead.testing import http_scenario, start_host

PROJECT = """
[project]
name = "shop"
[tool.stead]
include = ["botocore/data/*.json", "botocore/data/s3/*/*"]
exclude = ["botocore/data", "django/*.po", "django/contrib/admin", "django/contrib/gis"]
"""
SECRETS = {"SESSION_KEY": "for this test only", "AWS_SECRET_ACCESS_KEY": "for the mock store"}


class Store(BaseHTTPRequestHandler):
    """As much of S3 as an upload needs."""

    checksums = {}

    def do_PUT(self):
        if self.path == "/full":
            self.respond(413)
            # To close it with unread data would reset the connection.
            self.rfile.read()
            return
        checksum = zlib.crc32(self.rfile.read(int(self.headers.get("content-length", 0))))
        while "transfer-encoding" in self.headers:
            size = int(self.rfile.readline(), 16)
            checksum = zlib.crc32(self.rfile.read(size + 2)[:-2], checksum)
            if not size:
                break
        self.checksums[self.path] = checksum
        self.respond(200, b"<Result><UploadId>u</UploadId></Result>" if self.command == "POST" else b"")

    do_POST = do_PUT

    def respond(self, status, body=b""):
        self.send_response(status)
        self.send_header("etag", '"a"')
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


@pytest.fixture(scope="module")
def store():
    with serving(Store) as origin:
        yield origin


@pytest.fixture(scope="module")
def host(tmp_path_factory, store):
    folder = tmp_path_factory.mktemp("frameworks")
    (folder / "pyproject.toml").write_text(PROJECT)
    (folder / "shop").mkdir()
    shutil.copy(frameworks.__file__, folder / "shop/__init__.py")
    settings = {"COLOUR": "red", "AWS_ACCESS_KEY_ID": "test", "AWS_EC2_METADATA_DISABLED": "true"}
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("STEAD_BINARY", os.environ["STEAD_TEST_BINARY"])
        with start_host(dir=folder, allow=[store], secrets=SECRETS, settings=settings) as host:
            yield host
            assert "crashed" not in host.log() and "cancelled" not in host.log()


@pytest.fixture(params=["scenario", "host"])
def site(request, name):
    if request.param == "host":
        web = request.getfixturevalue("host")
    else:
        web = http_scenario(frameworks.APPS[name][1]).with_secret("SESSION_KEY", SECRETS["SESSION_KEY"])
    return lambda path, **sending: web.fetch(f"/{name}{path}", **sending)


@pytest.fixture
def evaluate(host):
    return lambda text: host.fetch("/flask/evaluate", json=text).text()


@pytest.mark.parametrize("name", frameworks.APPS)
def test_a_framework_has_sessions_templates_streams_async_views_and_uploads(site, name):
    first = site("/hello/Zoë")
    assert first.text() == f"Zoë 1 /{name}/upload"
    cookie = first.headers["set-cookie"].partition(";")[0]
    assert site("/hello/Ada", headers={"cookie": cookie}).text().startswith("Ada 2")
    assert site("/hello/Ada", method="HEAD").status == 200
    assert site("/count").text() == "".join(map(str, range(30)))
    assert site("/waits?text=done").text() == "done"
    assert site("/other").status == 404
    # Django writes an upload of this size to a temporary file.
    content = random.Random(1).randbytes(3 << 20)
    body = b'--edge\r\ncontent-disposition: form-data; name="file"; filename="a"\r\n\r\n%b\r\n--edge--\r\n' % content
    response = site("/upload", body=body, headers={"content-type": "multipart/form-data; boundary=edge"})
    assert response.text() == str(zlib.crc32(content))


@pytest.mark.parametrize("adapter", [WsgiToAsgi, WSGIMiddleware])
def test_a_body_of_unknown_length_passes_an_adapter_or_is_logged(adapter, capsys):
    @adapter
    def app(environ, start_response):
        start_response("200 OK", [])
        return [environ["wsgi.input"].read(int(environ.get("CONTENT_LENGTH", 0)))]

    async def wrapped(scope, receive, send):
        if scope["type"] == "http":
            await app(scope, receive, send)

    lengths._warn_once.cache_clear()
    assert http_scenario(app).fetch("/", body=[b"a", b"b"]).body == b"ab"
    assert "no content-length" not in capsys.readouterr().err
    http_scenario(wrapped).fetch("/", body=[b"a", b"b"])
    assert f"behind {adapter.__module__} may take its body for empty" in capsys.readouterr().err


def test_boto3_stores_objects_with_the_keys_of_the_environment(evaluate, store):
    assert evaluate(f"store_with_boto3({store!r})") == "None"
    large = b"".join(frameworks.parts(10))
    assert Store.checksums["/shop/small"] == zlib.crc32(b"kettle")
    assert Store.checksums["/shop/large?uploadId=u&partNumber=1"] == zlib.crc32(large[: 8 << 20])
    assert Store.checksums["/shop/large?uploadId=u&partNumber=2"] == zlib.crc32(large[8 << 20 :])
    assert "/shop/large?uploadId=u" in Store.checksums


@pytest.mark.parametrize("client", frameworks.PUT)
def test_a_body_may_be_larger_than_the_memory(evaluate, store, client):
    assert evaluate(f"PUT[{client!r}]('{store}/{client}', 200)") == "200"
    assert Store.checksums[f"/{client}"] == zlib.crc32(b"".join(frameworks.parts(200)))
    assert evaluate(f"PUT[{client!r}]('{store}/full', 30)") == "413"
    with serving(Store) as ungranted:
        assert "--allow" in evaluate(f"PUT[{client!r}]({ungranted!r}, 30)")


def test_openpyxl_saves_a_workbook(evaluate):
    assert evaluate("saved_workbook()") == "[('kettle', 12)]"


def test_temporary_files_are_bounded_and_free_their_memory(host, evaluate):
    assert "raise memory_max_mib" in evaluate("write_file(500)")
    assert [evaluate("write_file(30)") for _ in range(8)] == ["None"] * 8
    assert "this call has left in '/tmp/large' is dropped" in host.log()


def test_the_log_has_a_swallowed_thread_and_a_setting_that_was_read_too_early(host, evaluate):
    assert evaluate("swallow_thread(), EARLY, os.environ['COLOUR']") == "(None, None, 'red')"
    log = host.log()
    assert "cannot start a thread" in log and "has read COLOUR during the build" in log, log
