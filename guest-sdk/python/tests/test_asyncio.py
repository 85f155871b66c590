"""Actions that are async, on the clock of a scenario. tests/long/test_clients.py has them on a real host."""

import asyncio
import contextvars
import functools
import gc
import json
import ssl
import time
from datetime import timedelta

import pytest
from stead import Action, Call, Code, EventSourced, HttpResponse, Message, Rejected
from stead._aio.loop import Loop
from stead.function import FUNCTIONS
from stead.message import field
from stead.service import Service, rpc
from stead.testing import effect, scenario
from stead.testing.tasks import FakeTasks

URL = "https://model.test/ask"


class Word(Message, name="aio.Word"):
    text: str = field(1, "string")


class Words:
    @staticmethod
    def echo(request: Word) -> Call[Word]:
        return Call("aio.Words", "Echo", request, Word)


def echo(seconds):
    return Words.echo(Word(text=str(seconds)))


def slowly(request):
    """Takes as many seconds as the text says. A negative number then fails."""
    time.sleep(abs(float(request.text)))
    if request.text.startswith("-"):
        raise Rejected(Code.NOT_FOUND, request.text)
    return request


def acting(handler, kind=Action, settings=None, **streams):
    class Probing(Service, name="aio.Probing"):
        @rpc("Probe", Word, Word, **streams)
        def probe(self, ctx, request): ...

    try:
        function = type("Probe", (kind, Probing), {"probe": handler}, **(settings or {}))
    finally:
        FUNCTIONS.pop("aio.Probing", None)
    return scenario(function).answering(Words.echo, slowly)


def call(action, request=None):
    return action.when(action._function.probe, Word() if request is None else request)


def run(code, web=None):
    """What `code(ctx)` returns, and how many seconds it took."""
    found = []

    async def handler(self, ctx, request):
        found.append(await code(ctx))

    action = acting(handler).fetching(web)
    call(action).then_nothing()
    return found[0], action.elapsed.total_seconds()


def test_calls_requests_and_sleeps_overlap():
    async def web(request):
        await asyncio.sleep(2.5)
        return HttpResponse(200, request.body)

    async def code(ctx):
        began = ctx.now, time.monotonic()
        waits = ctx.call(echo(3)), ctx.call(echo(1)), ctx.fetch(URL, body="a"), ctx.sleep(2), asyncio.sleep(0.1)
        slow, fast, response, *_ = await asyncio.gather(*waits)
        return slow.text, fast.text, response.text(), (ctx.now - began[0]).seconds, round(time.monotonic() - began[1])

    assert run(code, web) == (("3", "1", "a", 3, 3), 3)


def test_the_first_of_a_race_wins(caplog):
    async def code(ctx):
        tasks = [asyncio.create_task(ctx.call(echo(seconds))) for seconds in (9, 2)]
        (done,), (late,) = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        late.cancel()
        return done.result().text

    assert run(code) == ("2", 2)
    assert caplog.text == ""


def test_timeouts_cancel_what_is_late():
    async def code(ctx):
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(ctx.call(echo(60)), 0.3)
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(1):
                await ctx.sleep(60)
        with pytest.raises(Rejected, match="DEADLINE_EXCEEDED"):
            await ctx.fetch(URL, timeout=2)
        return (await asyncio.wait_for(ctx.call(echo(1)), 5)).text

    assert run(code, lambda _: time.sleep(60) or HttpResponse()) == ("1", 4.3)


def test_workers_share_a_queue():
    async def code(ctx):
        queue, done = asyncio.Queue(1), []

        async def work():
            while (seconds := await queue.get()) is not None:
                done.append((await ctx.call(echo(seconds))).text)

        async with asyncio.TaskGroup() as group:
            group.create_task(work())
            group.create_task(work())
            for each in (4, 1, 2, None, None):
                await queue.put(each)
        return done

    assert run(code) == (["1", "2", "4"], 4)


@pytest.mark.parametrize("is_crash", [False, True])
def test_a_rejection_in_a_task_group_is_the_answer_unless_another_task_crashes(is_crash):
    async def other(ctx):
        try:
            await ctx.sleep(60)
        finally:
            ctx.effect(echo(0))
            assert not is_crash

    async def handler(self, ctx, request):
        async with asyncio.TaskGroup() as group:
            group.create_task(other(ctx))
            group.create_task(ctx.call(echo(-1)))

    if is_crash:
        with pytest.raises(ExceptionGroup):
            call(acting(handler))
    else:
        call(acting(handler)).then_rejected(Code.NOT_FOUND).then_effects(effect(echo(0)))


def test_a_synchronous_action_runs_a_loop_of_its_own():
    def handler(self, ctx, request):
        async def both():
            ctx.aio.effect(echo(0))
            return await asyncio.gather(ctx.call(echo(2)), ctx.aio.call(echo(3)))

        return Word(text=asyncio.run(both())[1].text + ctx.call(echo(1)).text)

    action = acting(handler)
    call(action).then_reply(Word(text="31")).then_effects(effect(echo(0)))
    assert action.elapsed == timedelta(seconds=4)


def test_a_decorator_may_hide_that_a_method_is_async():
    async def handler(self, ctx, request):
        return await ctx.call(echo(1))

    call(acting(functools.wraps(handler)(lambda *all: handler(*all)))).then_reply(Word(text="1"))


def test_both_streams_are_async_and_a_cancelled_reading_loses_nothing():
    async def handler(self, ctx, requests):
        for turns in range(1, 4):
            reading = asyncio.ensure_future(anext(requests))
            for _ in range(turns):
                await asyncio.sleep(0)
            if not reading.cancel():
                yield reading.result()
        async for request in requests:
            yield request

    words = [Word(text=text) for text in "abcd"]
    call(acting(handler, streamed_in=True, streamed_out=True), words).then_sent(*words)


def test_a_generator_is_closed_when_its_caller_goes_away():
    async def handler(self, ctx, request):
        try:
            while True:
                yield request
        finally:
            ctx.effect(Words.echo(await ctx.call(echo(1))))

    ended = call(acting(handler, streamed_out=True).gone_after(2))
    ended.then_sent_at_first(Word(), Word()).then_rejected(Code.CANCELLED).then_effects(effect(echo(1)))


def test_a_forgotten_await_is_named():
    async def uses(self, ctx, request):
        return Word(text=ctx.call(echo(1)).text)

    async def returns(self, ctx, request):
        return ctx.call(echo(1))

    async def drops(self, ctx, request):
        notify(ctx)

    def notify(ctx):
        ctx.call(echo(1))

    with pytest.warns(RuntimeWarning, match="'ctx.call' was never awaited"):
        with pytest.raises(AttributeError, match=r"write `\(await ctx.call\(..\)\).text`"):
            call(acting(uses))
        with pytest.raises(TypeError, match=r"returned <ctx.call\(..\) without `await`>"):
            call(acting(returns))
        gc.collect()
    with pytest.raises(RuntimeError, match=r"ctx.call\(..\) in .*test_asyncio.py, line \d+, was never awaited"):
        call(acting(drops))


def test_a_call_that_is_made_and_not_needed_only_warns():
    async def code(ctx):
        first, _unused = ctx.call(echo(1)), ctx.call(echo(2))
        return (await first).text

    with pytest.warns(RuntimeWarning, match="'ctx.call' was never awaited"):
        assert run(code) == ("1", 1)


def test_an_exception_that_nobody_retrieves_is_reported_in_its_call(caplog):
    kept = []

    async def code(ctx):
        kept.append(asyncio.create_task(ctx.call(echo(-1))))
        await asyncio.sleep(2)

    run(code)
    assert "Task exception was never retrieved" in caplog.text and "NOT_FOUND: -1" in caplog.text


def test_nothing_of_a_call_reaches_the_next(caplog):
    seen, kept, user = [], [], contextvars.ContextVar("user", default=None)

    async def background(ctx):
        try:
            await ctx.sleep(5)
            seen.append("task")
        finally:
            seen.append((await ctx.call(echo(1))).text)

    async def numbers():
        try:
            yield 1
        finally:
            seen.append("closed")

    async def first(ctx):
        user.set("ada")
        kept.extend([asyncio.create_task(background(ctx)), numbers()])
        asyncio.get_running_loop().call_later(5, seen.append, "timer")
        await anext(kept[1])

    async def second(ctx):
        await asyncio.sleep(60)
        return user.get(), len(asyncio.all_tasks())

    run(first)
    assert seen == ["1", "closed"]
    assert "so a task is cancelled (test_nothing_of_a_call_reaches_the_next.<locals>.background in" in caplog.text
    assert run(second) == ((None, 1), 60)
    assert seen == ["1", "closed"]


@pytest.mark.parametrize("left", ["task", "timer", "nothing"])
def test_a_rejected_call_that_leaves_work_has_its_instance_discarded(left, monkeypatch, caplog):
    sleeps = []
    monkeypatch.setattr(FakeTasks, "start_sleep", lambda _, ms: sleeps.append(ms))

    async def probe(self, ctx, request):
        work = {"task": asyncio.create_task(asyncio.sleep(9)), "timer": asyncio.get_running_loop().call_later(9, print)}
        for name in work.keys() - {left}:
            work[name].cancel()
        raise Rejected(Code.NOT_FOUND, "none")

    call(acting(probe)).then_rejected(Code.NOT_FOUND)
    assert sleeps == ([] if left == "nothing" else [0])
    assert ("a task is cancelled" in caplog.text) == (left == "task")


def test_a_task_that_ignores_its_cancellation_is_given_up(caplog):
    async def stubborn():
        while True:
            try:
                await asyncio.sleep(1)
            except asyncio.CancelledError:
                continue

    async def code(ctx):
        return asyncio.create_task(stubborn())

    assert run(code)[1] == 5
    assert "has not ended 5 s after it was cancelled" in caplog.text
    assert run(lambda ctx: ctx.sleep(1)) == (None, 1)


def test_a_global_lock_serves_every_call():
    lock = asyncio.Lock()

    async def alone(ctx):
        async with lock:
            await ctx.sleep(1)

    assert [run(lambda ctx: asyncio.gather(alone(ctx), alone(ctx)))[1] for _ in range(2)] == [2, 2]


def test_a_wait_that_nothing_can_end_is_an_error():
    async def code(ctx):
        await asyncio.Event().wait()

    with pytest.raises(RuntimeError, match=r"would wait for ever.*code in .*test_asyncio.py, line"):
        run(code)


def test_time_passes_while_a_task_polls():
    async def code(ctx):
        task = asyncio.create_task(ctx.sleep(0.003))
        while not task.done():
            await asyncio.sleep(0)

    assert run(code) == (None, 0.003)


def test_work_for_a_thread_runs_and_warns_only_if_it_waits(recwarn):
    assert run(lambda ctx: asyncio.to_thread(sum, [1, 2])) == (3, 0)
    assert not recwarn
    assert run(lambda ctx: asyncio.gather(*(asyncio.to_thread(time.sleep, 1) for _ in range(2))))[1] == 2
    assert ["blocks the event loop" in str(each.message) for each in recwarn] == [True]


def test_an_entity_cannot_be_async():
    async def handler(self, ctx, request): ...

    with pytest.raises(TypeError, match=r"only actions can wait: call an action with ctx\.effect"):
        acting(handler, EventSourced, {"journal": "a"})


def model(request):
    yield HttpResponse(201, headers={"a": "b"})
    for piece in (b"\xef\xbb\xbfZo\xc3", b"\xab\r", b"\n\nlast", b" word"):
        time.sleep(1)
        yield piece


def passes_on(self, ctx, request):
    with ctx.fetch_stream(URL) as response:
        assert (response.status, response.headers["A"], ctx.now_ms) == (201, "b", 0)
        for line in response.lines():
            yield Word(text=f"{line}@{ctx.now.second}")


async def passes_on_async(self, ctx, request):
    async with ctx.fetch_stream(URL) as response:
        async for line in response.lines():
            yield Word(text=f"{line}@{ctx.now.second}")


@pytest.mark.parametrize("handler", [passes_on, passes_on_async])
def test_a_response_passes_through_as_it_arrives(handler):
    sent = [Word(text=text) for text in ("Zoë@3", "@3", "last word@4")]
    call(acting(handler, streamed_out=True).fetching(model)).then_sent(*sent)


def test_a_stream_outlasts_a_timeout_and_ends_with_its_error():
    async def web(request):
        yield "a"
        await asyncio.sleep(2)
        yield "b"
        raise Rejected(Code.UNAVAILABLE, "reset")

    async def code(ctx):
        with pytest.raises(TypeError, match="async with"):
            await anext(ctx.fetch_stream(URL))
        async with ctx.fetch_stream(URL) as response:
            pieces = [await anext(response)]
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(anext(response), 1)
            pieces.append(await anext(response))
            with pytest.raises(Rejected, match="reset"):
                await anext(response)
        with pytest.raises(Rejected, match="closed"):
            await anext(response)
        return pieces

    assert run(code, web) == ([b"a", b"b"], 2)


def test_connections_of_the_loop_carry_http():
    def web(request):
        yield json.dumps([request.method, request.url, request.body.decode()])
        time.sleep(1)

    async def exchange(*parts, **options):
        reader, writer = await asyncio.open_connection("shop.test", 443, **options)
        for part in parts:
            writer.write(part)
            await writer.drain()
        return (await reader.read()).partition(b"\r\n\r\n")[2]

    async def code(ctx):
        with pytest.raises(OSError, match="only send HTTP"):
            await exchange(b"*1\r\n")
        with pytest.raises(OSError, match="the header host"):
            await exchange(b"GET / HTTP/1.1\r\nHost: other.test\r\n\r\n")
        with pytest.raises(OSError, match="only send HTTP"):
            await asyncio.start_server(print, port=0)
        chunked = b"PUT /a HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n", b"2\r\n\r\n\r\n", b"0\r\n\r\n"
        sized = b"POST /b HTTP/1.0\r\nContent-Length: 2\r\n\r\na", b"b"
        return await asyncio.gather(exchange(*chunked, ssl=True), exchange(*sized))

    chunks = b'26\r\n["PUT", "https://shop.test/a", "\\r\\n"]\r\n0\r\n\r\n'
    assert run(code, web) == ([chunks, b'["POST", "http://shop.test:443/b", "ab"]'], 1)


def test_tls_in_memory_asks_for_https():
    async def code(ctx):
        reader, writer = await asyncio.open_connection("shop.test", 443)
        incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).wrap_bio(incoming, outgoing, server_hostname="shop.test")
        tls.do_handshake()
        tls.write(b"GET / HTTP/1.0\r\n\r\n")
        writer.write(outgoing.read())
        with pytest.raises(ssl.SSLWantReadError):
            tls.read()
        incoming.write(await reader.read())
        return tls.read()

    assert run(code, lambda request: HttpResponse(200, request.url))[0].endswith(b"\r\n\r\nhttps://shop.test/")


def test_a_method_that_has_the_loop_to_itself_takes_one_turn(monkeypatch):
    turns = []
    monkeypatch.setattr(Loop, "waits_in_place", True)
    monkeypatch.setattr(Loop, "_process_events", lambda *_: turns.append(1))

    async def code(ctx):
        with pytest.raises(Rejected):
            await ctx.call(echo(-1))
        return (await ctx.call(echo(2))).text

    assert run(code) == ("2", 3)
    assert len(turns) == 1


def test_a_wait_in_place_delays_no_task_timer_or_cancellation(monkeypatch):
    monkeypatch.setattr(Loop, "waits_in_place", True)

    async def beside_a_task(ctx):
        async def two_calls():
            await ctx.call(echo(2))
            await ctx.call(echo(2))

        task = asyncio.create_task(two_calls())
        await ctx.call(echo(1))
        await ctx.call(echo(5))
        return task.done()

    async def with_a_timeout(ctx):
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(1):
                await ctx.call(echo(5))

    async def cancelled(ctx):
        asyncio.current_task().cancel()
        with pytest.raises(asyncio.CancelledError):
            await ctx.call(echo(5))

    assert run(beside_a_task) == (True, 6)
    assert run(with_a_timeout) == (None, 1)
    assert run(cancelled) == (None, 0)
