"""FastAPI, Starlette and hashes of passwords, in a project without a .proto: on a real host, and in a scenario."""

import json
import os
import queue
import random
import shutil
import threading
import zlib
from contextlib import closing
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler
from pathlib import Path

import argon2
import bcrypt
import pytest
from guest import web
from hosting import serving
from stead.testing import http_scenario, start_host

PATIENCE = 120
GUEST = Path(web.__file__).parent
SALT = "abcdefghijklmnopqrstuu"


class Witness(BaseHTTPRequestHandler):
    paths, may_go_on = queue.Queue(), threading.Event()

    def do_GET(self):
        if self.path != "/held" or self.may_go_on.wait(PATIENCE):
            self.paths.put(self.path)
        self.send_response(204)
        self.end_headers()


@pytest.fixture(scope="module")
def witness():
    with serving(Witness) as origin:
        yield origin


@pytest.fixture(scope="module")
def host(tmp_path_factory, witness):
    folder = tmp_path_factory.mktemp("web")
    (folder / "pyproject.toml").write_text('[project]\nname = "shop"\n')
    shutil.copytree(GUEST / "probe/data", folder / "shop/probe/data")
    shutil.copy(web.__file__, folder / "shop/__init__.py")
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("STEAD_BINARY", os.environ["STEAD_TEST_BINARY"])
        with start_host(dir=folder, allow=[witness], settings={"PAGE_SIZE": "25"}, secrets={"API_KEY": "k"}) as host:
            yield host


@pytest.fixture(params=["scenario", "host"])
def site(request):
    return request.getfixturevalue("host") if request.param == "host" else http_scenario(web.app)


@pytest.fixture
def connection(host):
    with closing(HTTPConnection(host.url.removeprefix("http://"), timeout=PATIENCE)) as connection:
        yield connection


@pytest.fixture
def evaluate(host):
    return lambda text: json.loads(host.fetch("/api/evaluate", json=text).body)


def test_a_plain_endpoint_has_models_dependencies_middleware_and_the_lifespan(site):
    for _ in range(4):
        response = site.fetch("/api/items/grüße", method="PUT", json={"count": "3"})
        assert (response.status, response.headers["x-client"]) == (201, "127.0.0.1")
        assert json.loads(response.body) == ["grüße", {"count": 3}, ["open"], "traced", "/api/upload"]
    assert site.fetch("/api/items/a", method="PUT", json={"count": "many"}).status == 422
    assert site.fetch("/api/items/a").status == 405
    assert site.fetch("/api/count").text() == "012"
    assert "/api/openapi.json" in site.fetch("/api/docs").text()
    assert "/items/{name}" in json.loads(site.fetch("/api/openapi.json").body)["paths"]
    asked = {"origin": "https://shop.example", "access-control-request-method": "PUT"}
    allowed = site.fetch("/api/items/a", method="OPTIONS", headers=asked)
    assert allowed.headers["access-control-allow-origin"] == asked["origin"]


def test_pydantic_reads_settings_and_secrets(host):
    assert json.loads(host.fetch("/api/settings").body) == {"page_size": 25, "api_key": "k"}


def test_the_largest_upload_fits_into_the_default_memory(site):
    content = random.Random(1).randbytes((16 << 20) - 200)
    body = (
        b'--edge\r\ncontent-disposition: form-data; name="file"; filename="a.bin"\r\n\r\n%b\r\n--edge--\r\n' % content
    )
    for _ in range(3):
        response = site.fetch("/api/upload", body=body, headers={"content-type": "multipart/form-data; boundary=edge"})
        assert (response.headers.get("x-name"), zlib.crc32(response.body)) == ("a.bin", zlib.crc32(content))


def test_the_etag_of_a_file_follows_its_content(host):
    response = host.fetch("/api/files/prices.csv")
    assert response.body == (GUEST / "probe/data/prices.csv").read_bytes()
    assert f"{zlib.crc32(response.body):x}" in response.headers["etag"]
    assert host.fetch("/api/files/prices.csv", headers={"if-none-match": response.headers["etag"]}).status == 304
    assert host.fetch("/api/files/prices.csv", headers={"range": "bytes=1-3"}).body == response.body[1:4]
    assert host.fetch("/api/files/other.csv").status == 404


def test_a_rejection_keeps_its_status_and_a_mistake_gets_the_page_of_the_framework(host):
    rejected, crashed = host.fetch("/api/fail?rejects=1"), host.fetch("/api/fail?rejects=0")
    assert (rejected.status, json.loads(rejected.body)["message"]) == (404, "no such item")
    assert (crashed.status, crashed.text()) == (500, "Internal Server Error")


def test_a_background_task_runs_after_the_response(host, witness):
    assert host.fetch(f"/api/later?url={witness}/held", method="POST").status == 202
    Witness.may_go_on.set()
    assert Witness.paths.get(timeout=PATIENCE) == "/held"


def test_a_response_streams_while_its_request_does(connection):
    connection.request("POST", "/plain/echo", b"3\r\nabc\r\n", {"transfer-encoding": "chunked"})
    # The response has `connection: close`, after which `connection.send` would connect again.
    with connection.sock.dup() as upload:
        response = connection.getresponse()
        assert response.read(3) == b"abc"
        upload.sendall(b"3\r\ndef\r\n0\r\n\r\n")
    assert response.read() == b"def"


def test_a_quiet_stream_cleans_up_when_its_client_has_gone(connection, witness):
    connection.request("GET", f"/api/events?url={witness}/left")
    assert connection.getresponse().readline() == b"data: hello\n"
    connection.close()
    assert Witness.paths.get(timeout=PATIENCE) == "/left"


def test_an_endpoint_sees_its_client_go_and_runs_on(connection, witness):
    connection.request("GET", f"/plain/wait?url={witness}")
    assert Witness.paths.get(timeout=PATIENCE) == "/waits"
    connection.close()
    assert Witness.paths.get(timeout=PATIENCE) == "/gone"


def test_hashes_and_the_kinds_of_errors_are_those_of_the_native_packages(evaluate):
    stored = argon2.PasswordHasher(1, 64, 2).hash("pä")
    passwords = (b"", b"\xff\xa3", b"a\0b", b"x" * 71, b"x" * 72, b"x" * 73, "text")
    salts = ("", f"$2c$04${SALT}", f"$2b$03${SALT}", f"$2b$32${SALT}", f"$2b$04${SALT}")
    cases = [f"bcrypt.hashpw({each!r}, b'$2{minor}$04${SALT}')" for each in passwords for minor in "aby"]
    cases += [f"bcrypt.checkpw(b'a', {salt.encode()})" for salt in salts]
    cases += ["bcrypt.gensalt(3)", "bcrypt.gensalt(4, b'2x')", "bcrypt.gensalt()[:7]", "bcrypt.__version__"]
    for costs in ("1, 8, 1, 4", "3, 70, 4, 100", "0, 8, 1, 4", "1, 8, 2, 4", "1, 8, 1, 3"):
        for rest in ("D", "I", "ID", "I, 16", "ID, 16"):
            arguments = f"(b'p\\0', b'somesalt', {costs}, argon2.Type.{rest})"
            cases += [f"argon2.low_level.{name}{arguments}" for name in ("hash_secret", "hash_secret_raw")]
    for each in (stored, stored[:-3], stored[:-44], stored.replace("$v=19", ""), stored.replace("t=", "m="), "other"):
        cases += [f"argon2.PasswordHasher().verify({each!r}, {password!r})" for password in ("pä", "pa")]
    for case in cases:
        assert evaluate(case).partition("Error: ")[0] == web.evaluate(case).partition("Error: ")[0], case
    assert bcrypt.checkpw(b"a", eval(evaluate("bcrypt.hashpw(b'a', bcrypt.gensalt())")))


def test_the_defaults_of_argon2_work_with_the_memory_that_their_error_names(host, evaluate):
    assert "give it memory_max_mib=192" in evaluate("argon2.PasswordHasher().hash('secret')")
    hasher = argon2.PasswordHasher()
    assert hasher.verify(host.fetch("/plain/rehash", body=hasher.hash("secret")).text(), "secret")
