"""Source packages come from an index."""

import base64
import hashlib
import os
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from types import SimpleNamespace

import pytest
from stead.build.fault import BuildError
from stead.build.native import extensions, origin, rust
from stead.build.native.origin import PYPI, Origin
from stead.build.native.source import download

FILES = {
    "/simple/fast-json/": f"""
        <a href="/files/fast_json-1.0-cp314-none-any.whl">
        <a href="../../files/Fast.JSON-1.0.tar.gz#sha256={hashlib.sha256(b"one").hexdigest()}">
        <a href="/files/fast_json-4.0.tar.gz">
        <a href="/files/fast_json-2.0.tar.gz#sha256=00">""".encode(),
    "/files/Fast.JSON-1.0.tar.gz": b"one",
    "/files/fast_json-2.0.tar.gz": b"two",
    "/files/fast_json-4.0.tar.gz": b"four",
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
    assert download(Origin(index), "fast_json", "1.0") == b"one"


@pytest.mark.parametrize(
    ("name", "version", "said"),
    [("fast_json", "2.0", "is damaged"), ("fast_json", "3.0", "has no source package"), ("nobody", "1.0", "404")],
)
def test_a_fault_is_told_without_the_password(index, name, version, said):
    with pytest.raises(BuildError, match=said) as fault:
        download(Origin(index), name, version)
    assert "secret" not in str(fault.value)


def test_a_digest_is_needed_and_that_of_the_lock_file_counts(index):
    with pytest.raises(BuildError, match="cannot be checked"):
        download(Origin(index), "fast_json", "4.0")
    locked = Origin(index, f"sha256:{hashlib.sha256(b'four').hexdigest()}")
    assert download(locked, "fast_json", "4.0") == b"four"
    with pytest.raises(BuildError, match=r"another digest than uv\.lock"):
        download(locked, "fast_json", "1.0")


OURS = "https://ours.test/simple"


@pytest.fixture
def find(tmp_path, monkeypatch):
    for name in [name for name in os.environ if name.startswith(("PIP_", "UV_", origin.CHOICE))]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("PIP_CONFIG_FILE", os.devnull)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    return lambda is_public=False: origin.find("acme_core", "1.0", tmp_path, is_public)


@pytest.fixture
def without_pip(monkeypatch):
    monkeypatch.setattr(origin, "find_spec", lambda _: None)


def test_every_file_of_pip_counts(find, tmp_path, monkeypatch):
    (tmp_path / "pip.conf").write_text(f"[install]\nindex-url = {OURS}\n")
    monkeypatch.setenv("PIP_CONFIG_FILE", str(tmp_path / "pip.conf"))
    assert find(is_public=True) == Origin(OURS)


def test_only_a_known_package_comes_from_pypi_unasked(find, without_pip, monkeypatch):
    with pytest.raises(BuildError, match="nothing says"):
        find()
    monkeypatch.setenv("PIP_FIND_LINKS", "wheels")
    assert find(is_public=True) == Origin(PYPI)
    monkeypatch.delenv("PIP_FIND_LINKS")
    monkeypatch.setenv("UV_DEFAULT_INDEX", PYPI)
    assert find() == Origin(PYPI)
    monkeypatch.setenv("UV_INDEX", OURS)
    with pytest.raises(BuildError, match="because of UV_INDEX: set STEAD_PYTHON_INDEX"):
        find()
    monkeypatch.setenv("STEAD_PYTHON_INDEX", OURS)
    assert find() == Origin(OURS)


@pytest.mark.parametrize(
    ("file", "text"),
    [
        ("pyproject.toml", f"[[tool.uv.index]]\nurl = '{OURS}'"),
        ("pyproject.toml", f"[[tool.poetry.source]]\nurl = '{OURS}'"),
        ("uv.toml", f"[pip]\nindex-url = '{OURS}'"),
        ("requirements.txt", f"six\n--extra-index-url {OURS}"),
    ],
)
def test_another_index_rules_pypi_out(find, without_pip, tmp_path, file, text):
    (tmp_path / file).write_text(text)
    with pytest.raises(BuildError, match=f"because of .*{file}"):
        find(is_public=True)


def test_the_lock_file_names_index_and_digest(find, tmp_path):
    entry = f"name = 'acme-core'\nversion = '1.0'\nsource.registry = '{OURS}'\nsdist.hash = 'sha256:00'"
    (tmp_path / "uv.lock").write_text(f"[[package]]\n{entry}")
    assert find() == Origin(OURS, "sha256:00")


def test_each_index_has_its_own_libraries(find, tmp_path, monkeypatch):
    keys = set()
    monkeypatch.setattr(extensions.tools, "kept", lambda key, _: keys.add(key) or tmp_path)
    for index in (PYPI, OURS, OURS.replace("//", "//ada:secret@")):
        monkeypatch.setenv("STEAD_PYTHON_INDEX", index)
        extensions._libraries("acme_core", "1.0", ["acme"], tmp_path)
    assert len(keys) == 2


def test_a_package_from_a_path_is_not_looked_for_in_an_index(find, tmp_path, monkeypatch):
    names = {"/site": ["jiter-1.0.dist-info"], "/site/jiter-1.0.dist-info": ["RECORD", "direct_url.json"]}
    tree = SimpleNamespace(path=["/site"], names=names.get, read=lambda _: b"jiter.py\njiter.so")
    shipping = SimpleNamespace(modules=["/site/jiter.py"], is_excluded=lambda _: False)
    monkeypatch.setattr(extensions, "_entry", lambda *_: "/shop.py")
    monkeypatch.setattr(extensions, "Shipping", lambda *_: shipping)
    monkeypatch.setattr(extensions, "_libraries", lambda *_: {})
    found = extensions.find(SimpleNamespace(compile=[], entry="shop", folder=tmp_path), tree, None)
    assert "installed from a path" in found.faults["jiter"]


def test_cargo_may_only_drop_entries_of_a_lock_file(tmp_path, monkeypatch):
    lock, manifest = tmp_path / "Cargo.lock", tmp_path / "member" / "Cargo.toml"
    a, b = (f"[[package]]\nname = '{name}'\nversion = '1.0.0'\nsource = 'registry'\n" for name in "ab")
    assert rust.locking(tmp_path, manifest, tmp_path) == []
    monkeypatch.setattr(rust, "run", lambda *_: lock.write_text(a))
    lock.write_text(a + b)
    assert rust.locking(tmp_path, manifest, tmp_path) == ["--locked"]
    lock.write_text(b)
    with pytest.raises(BuildError, match=r"lacks a 1\.0\.0"):
        rust.locking(tmp_path, manifest, tmp_path)
    assert lock.read_text() == b
