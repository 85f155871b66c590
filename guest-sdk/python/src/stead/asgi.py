"""HTTP handlers: an ASGI application, such as one of FastAPI or Starlette, serves the requests under a path.

Stead delays the end of a streamed response until the application returns, waits or runs a plain `def`. So an error can
still abort the response, also behind `BaseHTTPMiddleware`.

Starlette cancels a `StreamingResponse` that loses its client, if the request is a GET or its body was read. An `await`
in its `finally` then needs the shield of an `anyio.CancelScope`.

app = FastAPI()
asgi.serve(app, prefix="/api")
"""

from __future__ import annotations

import asyncio
import inspect
import json
import re
import sys
from collections.abc import Mapping
from typing import Any

from stead import _tasks, function
from stead._aio import json_depth
from stead._aio.exchange import App, Exchange
from stead._aio.lifespan import Lifespan
from stead._aio.messages import HandlerRequest, HandlerResponse
from stead._aio.wsgi import Adapter, is_wsgi
from stead._contract import Entry
from stead.action import Action
from stead.context import ActionContext, AsyncActionContext
from stead.service import Service, rpc

__all__ = ["context", "serve", "sync_context"]

#: A framework makes several copies of a body while it parses it, and a body may have 16 MiB.
_MEMORY_MAX_MIB = 256

NO_REQUEST = (
    "there is no context outside of a request, and top-level code runs during the build: ask for it in an endpoint, a "
    "dependency, a middleware or the lifespan; in a test, send requests with stead.testing.http_scenario"
)


def _mark_coroutine_functions() -> None:
    """Frameworks ask before they run a callback, as in `BackgroundTask(ctx.call, ..)`. The methods cannot be `async def`,
    which would hide a forgotten `await`. Only modules with a handler pay for importing `inspect`."""
    for name in ("call", "call_as", "fetch", "gone", "sleep"):
        method = getattr(AsyncActionContext, name)
        if sys.version_info >= (3, 12):
            inspect.markcoroutinefunction(method)
        else:
            method._is_coroutine = vars(asyncio.coroutines)["_is_coroutine"]


_mark_coroutine_functions()
json_depth.install()


class _BlockingContext(ActionContext):
    """A plain helper cannot await, even if a coroutine has called it."""

    def _must_await(self) -> bool:
        return False


# An instance serves one request at a time. These stand for each in turn, so the lifespan may keep them.
_async = AsyncActionContext.__new__(AsyncActionContext)
_sync = _BlockingContext.__new__(_BlockingContext)


def context() -> AsyncActionContext:
    """The context of the present request, for `async def` code: `await context().call(..)`."""
    _must_be_serving()
    return _async


def sync_context() -> ActionContext:
    """The same for a plain `def` endpoint, dependency, background task or helper: `sync_context().call(..)`."""
    _must_be_serving()
    return _sync


def _must_be_serving() -> None:
    if not _tasks.serves_asgi():
        raise RuntimeError(NO_REQUEST)


def serve(
    app: App,
    *,
    prefix: str = "/",
    root_path: str | None = None,
    name: str | None = None,
    body_max_bytes: int | None = None,
    timeout_ms: int | None = None,
    cross_site_forms: bool = False,
    user_claim: str | None = None,
    needs: Mapping[str, object] | None = None,
    limit: Mapping[str, object] | None = None,
    memory_max_mib: int | None = None,
    deadline_ms: int | None = None,
) -> None:
    """Makes the application a function of the module. Call it at the top level.

    Its routes are relative to `root_path`, which is the prefix by default; give "" if they begin with the prefix. The
    default `name` is `PROJECT.Web`. `needs` and `limit` have the fields of the options `(stead.needs)` and `(stead.limit)`.
    `user_claim` names the claim that stands for `sub` in `call_as`, such as `user_id`.
    """
    package = re.sub(r"\W|^(?=\d)", "_", function.project or "test", flags=re.ASCII)
    name = name or f"{package}.Web"
    if name in function.FUNCTIONS:
        raise TypeError(f'two functions have the name {name}; write serve(app, name="{package}.Other") for one')
    root_path = (prefix if root_path is None else root_path).rstrip("/")
    if not f"{prefix}/".startswith(f"{root_path}/"):
        raise ValueError(f"root_path is {root_path!r}, but must be empty or a beginning of the prefix {prefix!r}")
    settings = {
        "http-prefix": prefix,
        "body-max-bytes": body_max_bytes,
        "timeout-ms": timeout_ms,
        "cross-site-forms": "true" if cross_site_forms is True else cross_site_forms or None,
        "user-claim": user_claim,
        "needs": None if needs is None else json.dumps(dict(needs)),
        "limit": None if limit is None else json.dumps(dict(limit)),
        "memory-max-mib": _MEMORY_MAX_MIB if memory_max_mib is None else memory_max_mib,
        "deadline-ms": deadline_ms,
    }
    given = [Entry(key, str(value)) for key, value in settings.items() if value is not None]
    _handler(app, name, root_path)._declared.settings.extend(given)


def _handler(app: App, name: str, root_path: str) -> type[Action]:
    """To the rest of the SDK, a handler is an action with one method."""
    if not callable(app) or is_wsgi(app):
        raise TypeError(
            f"{app!r} is no ASGI application: use FastAPI, Starlette or `async def app(scope, receive, send)`, or give "
            "a WSGI application to stead.wsgi.serve"
        )

    class Handles(Service, name=name):
        @rpc("Handle", HandlerRequest, HandlerResponse)
        def handle(self, ctx: Any, request: HandlerRequest) -> Any:
            raise NotImplementedError

    class Handler(Action, Handles):
        _app: Any = staticmethod(app.app if isinstance(app, Adapter) else app)

        def __init__(self) -> None:
            self._lifespan = Lifespan(app)

        async def handle(self, ctx: AsyncActionContext, request: HandlerRequest) -> None:
            _async.__dict__ = _sync.__dict__ = ctx.__dict__
            _tasks.running.runs_asgi = True
            await Exchange(ctx, request).run(app, root_path, await self._lifespan.state())

    return Handler
