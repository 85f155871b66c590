"""Puts the SDK's classes in the place of those that componentize-py generates, and the imports of the contract in the place of
the host that tests have."""

import time
import weakref
from collections.abc import Callable
from typing import Any

from componentize_py_types import Err
from stead import _contract, _host
from stead._contract import Answer, Effect, Target
from stead.http import Headers, HttpRequest, HttpResponse
from stead.rejection import Code, Gone, Rejected
from wit_world.imports import atomic, calls, connections, data, http, requests, response, secrets, tasks, types, uploads

#: The interfaces that the source of the project does not seem to use. The host is told so.
unused: frozenset[str] = frozenset()

types.Message = _contract.Encoded
types.MetadataEntry = types.Setting = _contract.Entry
types.EntityType = _contract.EntityType
types.Command = _contract.Command
types.Call = _contract.Target
types.Answer_Reply = _contract.Reply
types.Answer_Forward = _contract.Forwarded
types.Answer_None_ = _contract.NoAnswer
types.Effect = _contract.Effect
types.StateChange_None_ = _contract.Unchanged
types.StateChange_Update = _contract.Updated
types.StateChange_Delete = _contract.Deleted
types.Due_AfterMs = _contract.AfterMs
types.Due_AtMs = _contract.AtMs
types.Timer = _contract.Timer
types.TimerChange = _contract.TimerChange
types.Outcome = _contract.Outcome
connections.Connection = _contract.HeldConnection
data.Clock_Time = _contract.ByTime
data.Clock_ReverseTime = _contract.ByReverseTime
data.Clock_Custom = _contract.ByCustom
data.Clock_CustomOrNext = _contract.ByCustomOrNext
data.Tally = _contract.Tally


class Data:
    """The functions of `data`, which raise their errors as rejections."""

    def __getattr__(self, name: str) -> Callable[..., Any]:
        function = getattr(data, name)

        def call(*arguments: Any) -> Any:
            try:
                return function(*arguments)
            except Err as refused:
                raise Rejected(Code.RESOURCE_EXHAUSTED, refused.value) from None

        setattr(self, name, call)
        return call


class Tasks:
    def start_call(self, target: Target) -> int:
        return _started(tasks.start_call, target)

    def start_sleep(self, milliseconds: int) -> int:
        return _started(tasks.start_sleep, milliseconds)

    def start_receive(self) -> int:
        return _started(tasks.start_receive)

    def start_send(self, answer: Answer, effects: list[Effect]) -> int:
        return _started(tasks.start_send, calls.Response(answer, effects))

    def start_fetch(self, request: HttpRequest) -> int:
        return _started(requests.start_fetch, _request(request))

    def start_open(self, request: HttpRequest) -> int:
        return _started(requests.start_open, _request(request))

    def start_upload(self, request: HttpRequest) -> int:
        return _started(uploads.start_upload, _request(request))

    def start_write(self, upload: int, piece: bytes | None) -> int:
        return _started(uploads.start_write, upload, piece)

    def start_read(self, body: int) -> int:
        return _started(requests.start_read, body)

    def close(self, body: int) -> None:
        requests.close(body)

    def cancel(self, task: int) -> None:
        tasks.cancel(task)

    def wait(self, timeout_ms: int | None) -> tuple[int, object] | None:
        if (found := tasks.wait(timeout_ms)) is None:
            return None
        task, finished = found
        value = finished.value.value
        if isinstance(finished.value, Err):
            return task, _rejected(value) if isinstance(value, types.Rejection) else _gone(value)
        return task, _response(value) if isinstance(finished, tasks.Finished_Responded) else value


def _started(start: Callable[..., int], *arguments: object) -> int:
    try:
        return start(*arguments)
    except Err as refused:
        raise _rejected(refused.value) from None


class Imports:
    connections = connections
    data = Data()
    tasks: Tasks | None = None

    def header(self, name: str, value: str) -> None:
        _add("header", name, value)

    def trailer(self, name: str, value: str) -> None:
        _add("trailer", name, value)

    def together(self, target: Target) -> None:
        atomic.together(target)

    def receive(self) -> bytes | None:
        try:
            return calls.receive()
        except Err as gone:
            raise _gone(gone.value) from None

    def send(self, answer: Answer, effects: list[Effect]) -> None:
        try:
            calls.send(calls.Response(answer, effects))
        except Err as gone:
            raise _gone(gone.value) from None

    def call(self, target: Target) -> bytes:
        try:
            return calls.call(target)
        except Err as refused:
            raise _rejected(refused.value) from None

    def sleep(self, milliseconds: int) -> None:
        try:
            calls.sleep(milliseconds)
        except Err as gone:
            raise _gone(gone.value) from None

    def now_ms(self) -> int:
        return time.time_ns() // 1_000_000

    def fetch(self, request: HttpRequest) -> HttpResponse:
        try:
            return _response(http.fetch(_request(request)))
        except Err as refused:
            raise _rejected(refused.value) from None

    def secret_names(self) -> list[str]:
        return [] if "secrets" in unused else secrets.names()

    def secret(self, name: str) -> str:
        _must_be_seen("secrets", "secret")
        try:
            return secrets.get(name)
        except Err as fault:
            raise ValueError(fault.value) from None


def _request(request: HttpRequest) -> http.Request:
    _must_be_seen("http", "fetch")
    headers = [_contract.Entry(name, value) for name, value in request.headers.items()]
    # For the host, which does not send it on.
    headers.append(_contract.Entry("stead-decompress", "1"))
    return http.Request(request.method, request.url, headers, request.body, request.timeout_ms)


def _response(answer: http.Response | tasks.HttpResponse) -> HttpResponse:
    made = HttpResponse(answer.status, answer.body)
    made.headers = Headers(answer.headers)
    return made


def _add(what: str, name: str, value: str) -> None:
    _must_be_seen("response", what)
    try:
        getattr(response, what)(name, value)
    except Err as fault:
        raise ValueError(fault.value) from None


def _must_be_seen(interface: str, method: str) -> None:
    if interface in unused:
        raise RuntimeError(
            f"write out the call of `ctx.{method}(..)` in the source of the project: the build looks for it"
        )


def _rejected(refused: types.Rejection) -> Rejected:
    rejected = Rejected(Code(refused.code), refused.message)
    rejected.details = refused.details
    return rejected


def _gone(reason: object) -> Gone:
    return Gone(Code.CANCELLED if isinstance(reason, calls.Gone_Cancelled) else Code.DEADLINE_EXCEEDED)


_host.current = Imports()


class Unfinalized:
    """The host owns an entity as soon as there is one, so nothing is left to do when the object goes."""

    def __init__(self, *_: object) -> None:
        pass


# The runtime takes this one when it starts; functions get the real one back.
finalize, weakref.finalize = weakref.finalize, Unfinalized
