"""ASGI applications without a framework. `long/test_web.py` has FastAPI, and a real host."""

import asyncio
import gc
import inspect
import json
import sys
import warnings
from contextlib import asynccontextmanager

import pytest
from stead import Call, Code, Gone, HttpResponse, Message, Rejected, asgi
from stead._aio.messages import HandlerResponse
from stead.function import FUNCTIONS
from stead.message import decode, field
from stead.testing import effect, http_scenario


class Note(Message, name="web.Note"):
    text: str = field(1, "string")


def store(request: Note) -> Call[Note]:
    return Call("web.Notes", "Store", request, Note)


def start(status=200, length=None):
    headers = [] if length is None else [(b"content-length", b"%d" % length)]
    return {"type": "http.response.start", "status": status, "headers": headers}


def piece(body=b"", more=False):
    return {"type": "http.response.body", "body": body, "more_body": more}


async def respond(send, body=b"", status=200):
    await send(start(status, len(body)))
    await send(piece(body))


def served(handle):
    async def app(scope, receive, send):
        assert scope["type"] == "http"
        await handle(receive, send)

    return http_scenario(app).answering(store, lambda note: note)


def sending(*events):
    async def handle(receive, send):
        for event in events:
            await send(event)

    return served(handle)


def pieces(web):
    return [(len(it.body), it.more) for it in (decode(HandlerResponse, each.value) for each in web._host.sent)]


@pytest.fixture(autouse=True)
def project_name(monkeypatch):
    monkeypatch.setattr("stead.function.project", "2-go")
    yield
    FUNCTIONS.pop("_2_go.Web", None)


def test_the_scope_has_the_request_and_the_host_gets_the_options():
    seen = {}

    async def app(scope, receive, send):
        seen.update(scope)
        await send({**start(201), "headers": iter([[b"Set-Cookie", b"a=1"], [b"set-cookie", b"b=\xe4"]])})
        await send(piece())

    asgi.serve(
        app, prefix="/api/", cross_site_forms=True, user_claim="id", body_max_bytes=0, needs={"secrets": ["KEY"]}
    )
    assert {each.name: each.value for each in FUNCTIONS["_2_go.Web"]._declared.settings} == {
        "http-prefix": "/api/",
        "cross-site-forms": "true",
        "body-max-bytes": "0",
        "user-claim": "id",
        "memory-max-mib": "256",
        "needs": json.dumps({"secrets": ["KEY"]}),
    }
    response = http_scenario(app).fetch("/api/a%2Fü+%FF?q=%20?", method="PATCH", headers={"Cookie": "c=\xe4"})
    assert (response.status, response.headers.all("set-cookie")) == (201, ["a=1", "b=\xe4"])
    assert (seen["method"], seen["root_path"], seen["path"]) == ("PATCH", "/api", "/api/a/ü+\ufffd")
    assert (seen["raw_path"], seen["query_string"]) == (b"/api/a%2F%C3%BC+%FF", b"q=%20?")
    assert seen["headers"] == [(b"cookie", b"c=\xe4"), (b"host", b"localhost")]
    with pytest.raises(TypeError, match="two functions have the name"):
        asgi.serve(app, prefix="/other")


def test_wrong_uses_say_what_to_do():
    for app in ("main:app", lambda environ, start_response: []):
        with pytest.raises(TypeError, match="is no ASGI application"):
            asgi.serve(app)
    with pytest.raises(ValueError, match="a beginning of the prefix"):
        asgi.serve(respond, prefix="/api", root_path="/ap")
    with pytest.raises(RuntimeError, match="no context outside of a request"):
        asgi.context()
    with pytest.raises(TypeError, match="call_as takes claims"):
        served(lambda *_: asgi.context().call_as("ada", store(Note()))).fetch("/")
    with pytest.raises(TypeError, match="fetch has no data"):
        sending().fetch("/", data="a")


@pytest.mark.parametrize(
    ("events", "wanted"),
    [
        ([start(200, 2), piece(b"ab"), piece(b"ignored")], [(2, False)]),
        ([start(200, 2), piece(b"ab", True), piece()], [(2, False)]),
        ([start(204), piece()], [(0, False)]),
        ([start(), piece(b"a", True), piece(b"", True), piece()], [(0, True), (1, True), (0, False)]),
        ([start(200, 5 << 18), piece(bytes(5 << 18))], [(1 << 18, True)] * 4 + [(1 << 18, False)]),
    ],
)
def test_a_response_leaves_in_few_pieces_that_the_host_takes(events, wanted):
    web = sending(*events)
    web.fetch("/")
    assert pieces(web) == wanted


@pytest.mark.parametrize(
    ("events", "error"),
    [
        ([], "before its response was complete"),
        ([start(), piece(b"a", True)], "before its response was complete"),
        ([piece()], "in place of 'http.response.start'"),
        ([start(), start()], "in place of 'http.response.body'"),
        ([start(200, 1), piece(b"a", True), piece(b"b")], "longer than its content-length"),
    ],
)
def test_a_broken_response_is_a_crash(events, error):
    with pytest.raises(RuntimeError, match=error):
        sending(*events).fetch("/")


def test_bodies_stream_in_both_directions_and_a_disconnect_follows():
    async def echo(receive, send):
        await send(start())
        while (event := await receive())["more_body"]:
            await send(piece(event["body"].upper(), True))
        after = asyncio.create_task(receive())
        await asyncio.sleep(60)
        assert not after.done()
        await send(piece())
        assert await after == await receive() == {"type": "http.disconnect"}

    assert served(echo).fetch("/", body=[b"a", b"b", b"c"]).body == b"ABC"


def test_a_broken_body_never_looks_complete():
    seen = []

    def broken():
        raise Gone(Code.CANCELLED)

    async def read(receive, send):
        seen.extend([(await receive())["more_body"], await receive()])

    web = served(read)
    web._host.receive = broken
    with pytest.raises(Gone):
        web.fetch("/", body=[b"a", b"b"])
    assert seen == [True, {"type": "http.disconnect"}]


def test_a_handler_sees_its_client_go_and_runs_to_its_end():
    async def handle(receive, send):
        assert not asgi.context().is_gone
        await asgi.context().gone()
        assert asgi.context().is_gone
        assert await receive() == {"type": "http.disconnect"}
        await respond(send, b"late")
        await asyncio.to_thread(asgi.sync_context().call_as, {"sub": "ada"}, store(Note()))

    web = served(handle).leaving_after(3)
    with pytest.raises(Gone):
        web.fetch("/")
    assert (web.elapsed.seconds, web.claims) == (3, {"sub": "ada"})


@pytest.mark.parametrize("pause", [1, 3600])
def test_a_stream_without_a_client_cleans_up_before_the_host_ends_it(pause):
    async def ticks(receive, send):
        await send(start())
        try:
            while True:
                await send(piece(b".", True))
                await asyncio.sleep(pause)
        finally:
            await asgi.context().call_as({}, store(Note()))

    web = served(ticks).leaving_after(0.5)
    assert (web.fetch("/").body, web.claims) == (b".", {})
    assert web.elapsed.seconds < 5


def test_background_work_follows_a_compressed_response_without_a_client():
    async def handle(receive, send):
        await asgi.context().gone()
        for event in (start(), piece(b"compressed", True), piece()):
            await send(event)
        await asyncio.sleep(10)
        await asgi.context().call_as({}, store(Note()))

    web = served(handle).leaving_after(1)
    with pytest.raises(Gone):
        web.fetch("/")
    assert web.claims == {}


@pytest.mark.parametrize("raises_again", [True, False])
def test_a_rejection_replaces_the_error_page_of_a_framework(raises_again):
    async def handle(receive, send):
        try:
            raise Rejected(Code.NOT_FOUND, "no such note")
        except Rejected:
            await respond(send, b"oops", 500)
            if raises_again:
                raise

    web = served(handle)
    if raises_again:
        with pytest.raises(Rejected, match="no such note"):
            web.fetch("/")
        assert pieces(web) == []
    else:
        assert web.fetch("/").body == b"oops"


def test_a_call_without_await_fails_before_the_response():
    async def handle(receive, send):
        asgi.context().call_as({}, store(Note()))
        await respond(send)

    web = served(handle)
    with pytest.raises(RuntimeError, match="never awaited"):
        web.fetch("/")
    assert pieces(web) == []


def test_the_lifespan_starts_once_and_outlives_requests(caplog):
    steps = []

    @asynccontextmanager
    async def resource():
        steps.append("open")
        try:
            yield asgi.context()
        finally:
            steps.append("close")

    async def app(scope, receive, send):
        if scope["type"] == "http":
            scope["state"].pop("ctx").effect(store(Note(text=scope["path"])))
            return await respond(send)
        await receive()
        async with resource() as scope["state"]["ctx"]:
            await send({"type": "lifespan.startup.complete"})
            await receive()

    web = http_scenario(app)
    for path in ("/a", "/b"):
        web.fetch(path)
        assert web.effects == [effect(store(Note(text=path)))]
    assert (steps, caplog.text) == (["open"], "")


def test_an_effect_outlasts_an_error_after_the_response():
    async def handle(receive, send):
        await respond(send)
        asgi.context().effect(store(Note(text="a")))
        raise KeyError("late")

    web = served(handle)
    with pytest.raises(KeyError):
        web.fetch("/")
    assert web._host.effects == [effect(store(Note(text="a")))]


def test_the_host_learns_of_an_effect_before_the_handler_goes_on(monkeypatch):
    announced = []
    monkeypatch.setattr("stead.testing.tasks.FakeTasks.start_call", lambda _, target: announced.append(target) or 0)

    async def handle(receive, send):
        asgi.context().effect(store(Note(text="a")))
        assert [(each.service, each.method) for each in announced] == [("stead.Host", "Effect/web.Notes/Store")]
        await respond(send)

    served(handle).fetch("/")


def test_a_failed_startup_fails_the_request():
    with pytest.raises(RuntimeError, match="startup has failed:\nno key"):
        http_scenario(lambda _, __, send: send({"type": "lifespan.startup.failed", "message": "no key"})).fetch("/")


def test_frameworks_see_that_the_methods_of_the_context_must_be_awaited():
    is_async = (inspect if sys.version_info >= (3, 12) else asyncio).iscoroutinefunction

    async def handle(receive, send):
        for name in ("call", "call_as", "fetch", "sleep", "gone"):
            assert is_async(getattr(asgi.context(), name))
        assert not is_async(asgi.context().effect) and not is_async(asgi.sync_context().call)
        await respond(send)

    served(handle).fetch("/")


def test_the_sync_context_makes_its_call_also_in_a_coroutine():
    async def handle(receive, send):
        ctx = asgi.sync_context()
        notes = ctx.call(store(Note(text="a"))), ctx.call_as({}, store(Note(text="b")))
        assert (ctx.sleep(3), ctx.fetch("https://a.test").status) == (None, 204)
        await respond(send, "".join(note.text for note in notes).encode())

    web = served(handle).fetching(lambda _: HttpResponse(204))
    assert (web.fetch("/").body, web.elapsed.seconds) == (b"ab", 3)


def test_a_missing_header_is_no_idempotency_key_and_metadata_is_text():
    call = store(Note())
    assert call.with_idempotency_key(None) == call.with_idempotency_key("") == call
    with pytest.raises(TypeError, match="with_idempotency_key takes a str or None, not int"):
        call.with_idempotency_key(0)
    for name, value in (("a", None), ("a-bin", b"b"), (1, "b")):
        with pytest.raises(TypeError, match="with_metadata takes a name and a value of type str"):
            call.with_metadata(name, value)


def forgetting(mistake, status=200):
    async def handle(receive, send):
        _kept = mistake(asgi.context().call(store(Note())))
        await respond(send, status=status)

    return served(handle)


@pytest.mark.parametrize(
    "mistake",
    [lambda _: None, lambda it: (it, bool(it)), lambda it: (it, f"{it}"), lambda it: (it, getattr(it, "text", ""))],
)
@pytest.mark.filterwarnings("ignore:coroutine 'ctx.call' was never awaited")
def test_a_call_that_is_dropped_or_taken_for_its_reply_is_no_success(mistake):
    web = forgetting(mistake)
    with pytest.raises(RuntimeError, match=r"test_asgi.py, line \d+, was never awaited"):
        web.fetch("/")
    assert pieces(web) == []


@pytest.mark.filterwarnings("ignore:coroutine 'ctx.call' was never awaited")
def test_an_error_response_needs_no_call_and_each_warning_names_the_line():
    # What other tests have left would warn too.
    gc.collect()
    web = forgetting(lambda _: None, 404)
    with warnings.catch_warnings(record=True) as seen:
        warnings.simplefilter("default")
        assert web.fetch("/").status == web.fetch("/").status == 404
    assert [each.filename for each in seen if "ctx.call" in str(each.message)].count(__file__) == 2


def test_a_call_may_be_closed_or_awaited_after_the_response():
    async def handle(receive, send):
        asgi.context().call(store(Note())).close()
        later = asgi.context().call_as({}, store(Note()))
        await respond(send)
        await later

    web = served(handle)
    assert (web.fetch("/").status, web.claims) == (200, {})


def test_a_stream_does_not_end_if_middleware_raises_after_its_last_event():
    async def handle(receive, send):
        for event in (start(), piece(b"a", True), piece(b"b")):
            await send(event)
        await asyncio.sleep(0)
        raise KeyError

    web = served(handle)
    with pytest.raises(KeyError):
        web.fetch("/")
    assert pieces(web) == [(0, True), (1, True), (1, True)]


@pytest.mark.parametrize("work", ["awaits", "blocks", "computes"])
def test_the_end_of_a_stream_does_not_wait_for_background_work(work):
    async def handle(receive, send):
        await send(start())
        await send(piece())
        match work:
            case "awaits":
                await asyncio.sleep(1)
            case "blocks":
                asgi.sync_context().sleep(1)
            case "computes":
                await asyncio.to_thread(int)
        assert pieces(web) == [(0, True), (0, False)]

    web = served(handle)
    web.fetch("/")
    assert len(pieces(web)) == 2


@pytest.mark.parametrize("body", [None, b"question"])
def test_background_work_follows_a_stream_whose_client_has_left(body):
    async def ticks(send):
        await send(start())
        while True:
            await send(piece(b".", True))
            await asyncio.sleep(0.3)

    async def listen(receive):
        while (await receive())["type"] != "http.disconnect":
            pass

    async def app(scope, receive, send):
        """As Starlette's `StreamingResponse`."""
        if scope["method"] == "POST":
            assert scope["asgi"]["spec_version"] == "2.4"
            await receive()
        stream = asyncio.create_task(ticks(send))
        if scope["asgi"]["spec_version"] == "2.4":
            await stream
        await listen(receive)
        # The stream may send again before it is cancelled.
        await asyncio.sleep(1)
        assert stream.cancel()
        await asgi.context().call_as({}, store(Note()))

    web = http_scenario(app).answering(store, lambda note: note).leaving_after(0.5)
    assert (web.fetch("/", **({"body": body} if body else {})).body, web.claims) == (b"..", {})


def test_the_warning_about_a_helper_without_await_names_its_caller():
    async def save(): ...

    with pytest.warns(RuntimeWarning, match="save' was never awaited") as seen:
        save()
    assert seen[-1].filename == __file__


@pytest.mark.parametrize("pause", [0, 1])
def test_a_body_beyond_its_length_never_looks_complete(pause):
    async def handle(receive, send):
        await send(start(200, 1))
        await send(piece(b"a", True))
        await asyncio.sleep(pause)
        await send(piece(b"b"))

    web = served(handle)
    with pytest.raises(RuntimeError, match="longer"):
        web.fetch("/")
    assert all(more for _, more in pieces(web))


def test_deep_json_is_malformed_and_brackets_in_strings_do_not_count():
    async def handle(receive, send):
        json.loads((await receive())["body"])
        await respond(send)

    web = served(handle)
    for body in ["[" * 512 + "]" * 512, json.dumps(["\\", '"' + "[" * 600, *[{}] * 600])]:
        assert web.fetch("/", body=body).status == 200
    for body in ["[" * 513, '["]\\\\",' * 600, '{"":' * 600]:
        with pytest.raises(json.JSONDecodeError, match="nested"):
            web.fetch("/", body=body)


@pytest.mark.parametrize("nobody", ["", None, False, []])
def test_a_scenario_refuses_a_subject_that_names_nobody(nobody):
    async def handle(receive, send):
        await asgi.context().call_as({"sub": nobody}, store(Note()))

    with pytest.raises(Rejected, match="claim sub"):
        served(handle).fetch("/")
