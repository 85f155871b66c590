"""WSGI applications without a framework, and code that expects threads. `long/test_frameworks.py` has a real host."""

import asyncio
import itertools
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from wsgiref.validate import validator

import pytest
from stead import Code, Rejected, wsgi
from stead.function import FUNCTIONS
from stead.testing import http_scenario
from test_asgi import Note, pieces, respond, store
from test_asyncio import echo, run

TEXT = [("Content-Type", "text/plain")]


@pytest.mark.parametrize("body", [b"a\nbc", [b"a", b"\nb", b"c"]])
def test_the_environ_has_the_request_and_passes_the_standard_validator(body):
    seen = {}

    @validator
    def app(environ, start_response):
        seen.update(environ, lines=list(environ["wsgi.input"]))
        write = start_response("201 Created", [*TEXT, ("Set-Cookie", " a=1"), ("Set-Cookie", "b=\xe4")])
        write(b"first ")
        return [wsgi.context().call(store(Note(text="stored"))).text.encode()]

    wsgi.serve(app, prefix="/api", name="test.Wsgi")
    web = http_scenario(app).answering(store, lambda note: note)
    del FUNCTIONS["test.Wsgi"]
    headers = {"host": "shop.test:81", "x-user": "ada", "x_user": "root"}
    response = web.fetch("/api/ü%FF?q=%20", body=body, headers=headers)
    assert (response.status, response.body) == (201, b"first stored")
    assert response.headers.all("set-cookie") == ["a=1", "b=\xe4"]
    assert (seen["SCRIPT_NAME"], seen["PATH_INFO"], seen["QUERY_STRING"]) == ("/api", "/\xc3\xbc\xff", "q=%20")
    assert (seen["SERVER_NAME"], seen["SERVER_PORT"], seen["HTTP_X_USER"]) == ("shop.test", "81", "ada")
    assert (seen["CONTENT_LENGTH"], seen["lines"]) == ("4", [b"a\n", b"bc"])


def test_a_get_may_have_a_body_of_unknown_length():
    def app(environ, start_response):
        start_response("200 OK", TEXT)
        return [environ["wsgi.input"].read(int(environ["CONTENT_LENGTH"]))]

    assert http_scenario(app).fetch("/", method="GET", body=[b"a", b"b"]).body == b"ab"


def test_a_dropped_header_is_logged_once_without_its_value(capsys):
    web = http_scenario(lambda environ, start_response: start_response("200 OK", TEXT) and [])
    for _ in range(2):
        web.fetch("/", headers={"api_key": "private"})
    web.fetch("/", headers={f"x_{number}": "" for number in range(50)})
    log = capsys.readouterr().err
    assert (log.count("api_key"), log.count("private"), log.count("is left out")) == (1, 0, 32)


def test_a_short_response_leaves_in_one_piece():
    web = http_scenario(lambda environ, start_response: start_response("200 OK", TEXT) and [b"hello"])
    assert web.fetch("/").headers["content-length"] == "5"
    assert pieces(web) == [(5, False)]


def test_an_error_page_replaces_the_head_only_until_the_body_begins():
    def app(environ, start_response):
        start_response("200 OK", TEXT)
        yield environ["QUERY_STRING"].encode()
        try:
            raise Rejected(Code.NOT_FOUND, "no kettle")
        except Rejected:
            start_response("404 Not Found", TEXT, sys.exc_info())

    web = http_scenario(app)
    assert web.fetch("/").status == 404
    with pytest.raises(Rejected, match="no kettle"):
        web.fetch("/?begun")
    assert pieces(web)[-1] == (5, True)


def test_an_endless_response_is_closed_when_its_client_has_gone():
    closed = []

    class Endless(itertools.repeat):
        def close(self):
            closed.append(True)

    web = http_scenario(lambda environ, start_response: start_response("200 OK", TEXT) and Endless(b"a"))
    assert (web.gone_after(3).fetch("/").body, closed) == (b"aa", [True])


def test_wrong_uses_say_what_is_wrong():
    with pytest.raises(TypeError, match="is no WSGI application"):
        wsgi.serve(respond)
    with pytest.raises(RuntimeError, match="has not called start_response"):
        http_scenario(lambda environ, start_response: [b"a"]).fetch("/")
    with pytest.raises(RuntimeError, match="again without exc_info"):
        http_scenario(lambda environ, start_response: [start_response("200 OK", []) for _ in "ab"]).fetch("/")
    with pytest.raises(TypeError, match="iterable of bytes"):
        http_scenario(lambda environ, start_response: start_response("200 OK", []) and b"a").fetch("/")


def test_workers_wait_for_coroutines_while_other_tasks_run():
    async def code(ctx):
        loop = asyncio.get_running_loop()

        def work(seconds):
            return asyncio.run_coroutine_threadsafe(ctx.call(echo(seconds)), loop).result().text

        return await asyncio.gather(asyncio.to_thread(work, 1), asyncio.to_thread(work, 2), asyncio.sleep(2, "slept"))

    assert run(code) == (["1", "2", "slept"], 2)


def test_a_pool_runs_its_work_at_once():
    async def code(ctx):
        threads = []
        with ThreadPoolExecutor(initializer=lambda: threads.append(threading.current_thread())) as pool:
            assert isinstance(pool.submit(int, "x").exception(), ValueError)
            assert pool.submit(asyncio.run, asyncio.sleep(1, "slept")).result() == "slept"
            assert pool.submit(threading.Event().wait, 2).result() is False
        return threads

    assert run(code) == ([threading.current_thread()], 3)


def test_a_wait_that_nothing_can_end_fails_and_is_logged(capsys):
    with pytest.raises(RuntimeError, match="cannot wait for another thread"):
        run(lambda ctx: asyncio.to_thread(threading.Event().wait))
    assert "cannot wait for another thread" in capsys.readouterr().err


def test_a_worker_that_still_waits_ends_with_the_action(caplog):
    async def code(ctx):
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(asyncio.to_thread(threading.Event().wait, 60), 1)

    assert run(code) == (None, 1)
    assert "waiting code in an executor is cancelled" in caplog.text
