"""Checks of the standard library. They run in a component, when its build is over."""

import importlib
import io
import os
import sys
from contextlib import chdir, contextmanager, redirect_stderr
from datetime import datetime
from pathlib import Path

HERE = Path(__file__).parent


@contextmanager
def raises(kind, text):
    try:
        yield
    except kind as error:
        assert text in str(error), repr(error)
    else:
        raise AssertionError(f"no {kind.__name__}")


def check_version():
    assert (sys.version_info[:2], sys.maxsize) == ((3, 14), 2**31 - 1)


def check_time_zones():
    from zoneinfo import ZoneInfo, ZoneInfoNotFoundError, available_timezones

    assert datetime(2026, 7, 1, 2, tzinfo=ZoneInfo("Europe/Berlin")).timestamp() == 1782864000
    assert datetime.fromtimestamp(0, ZoneInfo("Asia/Kathmandu")).isoformat() == "1970-01-01T05:30:00+05:30"
    assert {"UTC", "America/Argentina/Salta"} < available_timezones()
    with raises(ZoneInfoNotFoundError, "Europe/Atlantis"):
        ZoneInfo("Europe/Atlantis")


def check_strftime_is_that_of_glibc():
    import time
    from datetime import UTC

    at = datetime(2027, 1, 3, 14, 5, tzinfo=UTC)
    for format, text in {
        "%l:%M %p|%k|%I%P": " 2:05 PM|14|02pm",
        "%-d.%-m.|%_d|%0e|%-l|%0l|%-j|%_5Y|%4d": "3.1.| 3|03|2|02|3| 2027|0003",
        "%^a %^B %#p %10A %Ey %OH": "SUN JANUARY pm     Sunday 27 14",
        "%c|%D|%F|%G-%V|%s|%z %Z": "Sun Jan  3 14:05:00 2027|01/03/27|2027-01-03|2026-53|1798985100|+0000 UTC",
        "%Y年 %Q %%l %é 100%": "2027年 %Q %l %é 100%",
        "%Y-%m-%d": "2027-01-03",
    }.items():
        assert at.strftime(format) == text, at.strftime(format)
    assert time.strftime("%k %z %Z", time.localtime(0)) == " 0 +0000 UTC"
    assert time.strftime("%Y", (987, 1, 1, 0, 0, 0, 0, 1, 0)) == "987"
    assert time.strftime("%P") in ("am", "pm")
    with raises(ValueError, "month out of range"):
        time.strftime("%l", (2027, 13, 1, 0, 0, 0, 0, 1, 0))


def check_locales():
    import locale

    before, of_text = locale.setlocale(locale.LC_ALL), locale.getlocale()
    for name in ("de_DE.UTF-8", "en_GB.UTF-8", ("de_DE", "UTF-8")):
        with raises(locale.Error, "Babel"):
            locale.setlocale(locale.LC_ALL, name)
    for name in ("", "C", "POSIX", "C.UTF-8", before):
        locale.setlocale(locale.LC_ALL, name)
    locale.setlocale(locale.LC_CTYPE, of_text)
    assert locale.setlocale(locale.LC_ALL) == before


def check_codecs():
    import codecs
    import encodings
    import pkgutil

    assert ("€".encode("cp1252"), "日本".encode("shift_jis")) == (b"\x80", b"\x93\xfa\x96{")
    assert "bücher.example".encode("idna") == b"xn--bcher-kva.example"
    assert codecs.encode(b"a", "base64") == b"YQ==\n"
    names = {each.name for each in pkgutil.iter_modules(encodings.__path__)} - {"aliases", "bz2_codec", "mbcs", "oem"}
    assert len([codecs.lookup(name) for name in names if not name.startswith("_")]) > 110


def check_hashes():
    import hashlib

    assert all(hashlib.new(name).name == name for name in hashlib.algorithms_guaranteed)
    # RFC 6070, and RFC 7914, section 12.
    assert hashlib.pbkdf2_hmac("sha1", b"password", b"salt", 4096).hex() == "4b007901b765489abead49d926f721d065a429c1"
    assert hashlib.scrypt(b"", salt=b"", n=16, r=1, p=1, dklen=16).hex() == "77d6576238657b203b19ca42c18a0497"
    with raises(ValueError, "maxmem"):
        hashlib.scrypt(b"", salt=b"", n=1 << 20, r=8, p=1)
    with raises(TypeError, "bytes-like"):
        hashlib.pbkdf2_hmac("sha1", "text", b"salt", 1)


def check_the_cores_of_bcrypt_and_argon2():
    from stead.build.system import argon2, hashes

    # libxcrypt and the reference implementation of Argon2 have made these.
    salt, key = bytes.fromhex("71d79f8218a39259a7a29aabb2dbafc3"), bytearray(23)
    assert hashes.library().derive("bcrypt", "pässword\0".encode(), salt, key, 4, 0, 0)
    assert key.hex() == "a37f7a80782a565d85268bf0c201dc53961f83a47dc892"
    stored = b"$argon2id$v=19$m=64,t=2,p=2$c29tZXNhbHQ$5Z5oQ7APj5MjtYEf44Cp6Q"
    codes = [argon2.lib.argon2_verify(stored, each.encode(), 0, 2) for each in ("pässword", "password")]
    assert codes == [argon2.OK, argon2.MISMATCH]


def check_a_spooled_file_stays_in_memory():
    import tempfile

    with tempfile.SpooledTemporaryFile(max_size=1) as file:
        file.write(b"more than that")
        file.seek(0)
        assert file.read() == b"more than that"


def check_package_data():
    import pkgutil
    from importlib.resources import as_file, files

    prices = files(__package__) / "data" / "prices.csv"
    with as_file(prices) as path, open(path, encoding="utf-8") as file:
        assert file.read() == prices.read_text() == "kettle;12 €\n"
    assert pkgutil.get_data(__package__, "data/prices.csv") == (HERE / "data/prices.csv").resolve().read_bytes()
    assert [each.name for each in HERE.rglob("*.csv")] == os.listdir(HERE / "data") == ["prices.csv"]
    assert (HERE / "data/prices.csv").stat().st_size == 14
    assert "templates" in next(os.walk(HERE))[1]
    with chdir(HERE / "data"):
        assert Path("prices.csv").resolve().is_file()


def check_files_that_are_not_there():
    assert not Path.home().exists()
    with raises(FileNotFoundError, "[tool.stead] include"):
        (HERE / "nothing.txt").read_text()
    with raises(PermissionError, "cannot be written"):
        (HERE / "data/prices.csv").write_text("")
    with raises(IsADirectoryError, "data"):
        (HERE / "data").read_text()


def check_metadata():
    from importlib.metadata import PackageNotFoundError, version

    assert version("tzdata").startswith("20")
    with raises(PackageNotFoundError, "nobody"):
        version("nobody")


def check_late_imports():
    import collections
    import email.message
    import pkgutil
    import xml.dom.minidom

    from . import plugins

    assert collections.Counter("aab").most_common(1) == [("a", 2)]
    assert xml.dom.minidom.parseString("<a>b</a>").documentElement.toxml() == "<a>b</a>"
    message = email.message.EmailMessage()
    message.set_content("Zoë")
    assert "Zoë".encode() in bytes(message)
    (plugin,) = pkgutil.iter_modules(plugins.__path__)
    assert importlib.import_module(f"{plugins.__name__}.{plugin.name}").RED == (0, 1, 1)


def check_a_late_import_draws_no_numbers_of_a_replay():
    import random
    import traceback

    from stead._ambient import Ambient

    with Ambient(0, 7):
        from . import late

        first = random.random()
    with Ambient(0, 7):
        assert first == random.random()
    try:
        late.fail()
    except KeyError:
        assert 'return {}["kettle"]' in traceback.format_exc()


def check_what_cannot_work():
    import asyncio
    import bz2
    import logging.config
    import socket
    import ssl
    import subprocess
    import unittest.mock
    from concurrent import interpreters

    from stead import _host

    assert logging.config.dictConfig and unittest.mock.Mock(return_value=1)() == 1
    # As in an entity or a workflow.
    with unittest.mock.patch.object(_host.current, "tasks", None):
        with raises(RuntimeError, "only an action has an event loop"):
            asyncio.run(asyncio.sleep(0))
        with raises(RuntimeError, "ctx.sleep"):
            asyncio.sleep(1).send(None)
    with raises(OSError, "use zlib or gzip"):
        bz2.decompress(b"BZh")
    with raises(OSError, "ctx.fetch"):
        subprocess.run(["true"])
    with raises(interpreters.InterpreterError, "one interpreter"):
        interpreters.create()
    with raises(OSError, "only send HTTP"):
        socket.socket(type=socket.SOCK_DGRAM)
    with raises(OSError, "only send HTTP"):
        socket.socket().bind(("", 0))
    with raises(ssl.SSLError, "cannot choose certificate authorities"):
        ssl.create_default_context(cafile=HERE / "ca.pem")
    with raises(ssl.SSLError, "cannot present a certificate"):
        ssl.create_default_context().load_cert_chain("client.pem")


def check_the_event_loop_waits_for_the_host():
    import asyncio
    from unittest.mock import patch

    from stead import AsyncActionContext, _host

    async def both(ctx):
        return await asyncio.gather(ctx.fetch("http://a.test"), ctx.fetch("http://b.test"))

    with patch.object(_host.current, "tasks") as tasks:
        tasks.start_fetch.side_effect = [1, 2]
        tasks.wait.side_effect = [(2, "second"), (1, "first")]
        assert asyncio.run(both(AsyncActionContext("", "", None))) == ["first", "second"]


def check_what_sockets_send():
    import http.client
    import socket
    import urllib.error
    import urllib.request
    from unittest.mock import patch

    from stead import Code, HttpResponse, Rejected, _host

    with patch.object(_host.current, "tasks") as tasks:
        fetch = tasks.start_open
        fetch.return_value = tasks.start_read.return_value = 1
        tasks.wait.side_effect = [(1, part) for part in (HttpResponse(201, "", {"a": "b"}), b"ma", b"de", None)]
        request = urllib.request.Request("https://shop.test/a?b", iter([b"ket", b"tle"]), {"X-Key": "1"})
        with urllib.request.urlopen(request, timeout=2) as response:
            assert (response.status, response.reason, response.headers["A"]) == (201, "Created", "b")
            assert response.read() == b"made"
        (sent,) = fetch.call_args.args
        assert (sent.method, sent.url, sent.body) == ("POST", request.full_url, b"kettle")
        assert 1000 < tasks.wait.call_args.args[0] <= 2000
        assert sent.headers["x-key"] == "1" and not {"host", "connection", "transfer-encoding"} & sent.headers.keys()
        with raises(OSError, "the header host"):
            urllib.request.urlopen(urllib.request.Request("http://shop.test", headers={"Host": "other.test"}))
        tunnel = http.client.HTTPSConnection("proxy.test")
        tunnel.set_tunnel("shop.test")
        with raises(OSError, "proxy"):
            tunnel.request("GET", "/")
        for other in (b"*1\r\n", b"HELO shop\r\n"):
            with raises(OSError, "only send HTTP"):
                socket.create_connection(("shop.test", 25)).sendall(other)
        assert fetch.call_count == 1
        for code, kind in ((Code.UNAVAILABLE, ConnectionError), (Code.PERMISSION_DENIED, PermissionError)):
            fetch.side_effect = Rejected(code, "refused")
            for caught in (urllib.error.URLError, kind):
                with raises(caught, "refused"):
                    urllib.request.urlopen("http://shop.test")
        fetch.side_effect = Rejected(Code.DEADLINE_EXCEEDED, "late")
        with raises(TimeoutError, "late"):
            urllib.request.urlopen("http://shop.test:81")


def check_a_refused_thread_is_logged():
    import _thread
    import multiprocessing.pool
    import multiprocessing.synchronize
    import queue
    import threading
    from concurrent.futures import ThreadPoolExecutor

    starts = threading.Thread().start, lambda: _thread.start_new_thread(print, ()), multiprocessing.pool.ThreadPool
    for refused in (*starts, threading.Event().wait, queue.SimpleQueue().get):
        with redirect_stderr(io.StringIO()) as log, raises(RuntimeError, "ctx.effect"):
            refused()
        assert "library.py:" in log.getvalue() and "thread" in log.getvalue()
    with ThreadPoolExecutor() as pool:
        assert list(pool.map(abs, (-1, -2))) == [1, 2]
    for refused in (multiprocessing.Lock, multiprocessing.Pool, multiprocessing.Process().start):
        with raises(OSError, "process"):
            refused()


def check_a_wait_for_a_held_lock_is_refused_and_logged():
    import threading

    lock = threading.Lock()

    def enter():
        with lock:
            pass

    with lock:
        assert not lock.acquire(blocking=False) and not lock.acquire(timeout=0)
        for refused in (enter, lock.acquire, threading.Condition(lock).acquire):
            with redirect_stderr(io.StringIO()) as log, raises(RuntimeError, "threading.Lock that is already held"):
                refused()
            assert "library.py:" in log.getvalue() and "asyncio.Lock" in log.getvalue()
    assert lock.acquire()


def check_settings_that_the_environment_lacks_are_logged():
    from unittest.mock import patch

    from stead import _ambient, _environment, _host
    from stead._contract import Entry

    _ambient.begin_call([Entry("stead-setting-COLOUR", "red")])
    with patch.object(_host.current, "tasks", None), redirect_stderr(io.StringIO()) as log:
        assert [os.getenv(name) for name in ("COLOUR", "COLOUR", "OTHER")] == [None] * 3
    of_setting, of_possible_secret = log.getvalue().splitlines()
    assert of_setting == f"warning: os.environ lacks the setting COLOUR in an entity: {_environment.ADVICE}"
    assert "library.py:" in of_possible_secret and "has no settings or secrets" in of_possible_secret


def check_a_file_has_the_time_of_the_build_only_in_an_action():
    from unittest.mock import patch

    from stead import _host

    prices = HERE / "data/prices.csv"
    with patch.object(_host.current, "tasks", object()):
        assert abs(datetime.now().timestamp() - prices.stat().st_mtime) < 86_400
    with patch.object(_host.current, "tasks", None):
        assert prices.stat().st_mtime == 0


def check_temporary_files():
    import shutil
    import tempfile
    import zipfile

    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        (folder / "a/b").mkdir(parents=True)
        shutil.copy2(HERE / "data/prices.csv", folder / "a/b")
        (folder / "a").rename(folder / "c")
        (folder / "c/empty").touch()
        with open(folder / "c/b/prices.csv", "a") as file:
            file.write("cup")
        with zipfile.ZipFile(shutil.make_archive(f"{name}/all", "zip", folder / "c")) as archive:
            assert archive.read("b/prices.csv").decode() == "kettle;12 €\ncup"
        with raises(FileExistsError, "empty"):
            (folder / "c/empty").open("x")
        with raises(OSError, "not empty"):
            folder.rmdir()
        with raises(PermissionError, "cannot be written"):
            (folder / "../../other").touch()
    assert not folder.exists()
    with tempfile.NamedTemporaryFile("w+") as file:
        print("tea", file=file, flush=True)
        assert (Path(file.name).read_text(), os.fstat(file.fileno()).st_size) == ("tea\n", 4)
    assert not os.path.exists(file.name)
    number, name = tempfile.mkstemp()
    os.write(number, b"a")
    with os.fdopen(number, "wb") as file:
        file.write(b"b")
    assert Path(name).read_bytes() == b"ab"


def check_a_temporary_file_behaves_like_a_buffer():
    import random
    import tempfile

    chance = random.Random(1)
    model = io.BytesIO()
    with tempfile.TemporaryFile() as file:
        for _ in range(200):
            at = chance.choice((0, 1 << 16, 2 << 16, chance.randrange(300_000)))
            data = chance.randbytes(7) * chance.randrange(20_000)
            size = min(at, len(model.getvalue()))
            method, argument = chance.choice((("write", data), ("read", len(data)), ("truncate", size)))
            assert file.seek(at) == model.seek(at)
            assert getattr(file, method)(argument) == getattr(model, method)(argument)
