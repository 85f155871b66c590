"""HTTP handlers: a WSGI application, such as one of Flask or Django, serves the requests under a path.

app = Flask(__name__)
wsgi.serve(app, prefix="/api")
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TypedDict, Unpack

from stead import asgi
from stead._aio.wsgi import Adapter, WsgiApp
from stead.context import ActionContext
from stead.function import is_async

__all__ = ["context", "serve"]


class _Options(TypedDict, total=False):
    prefix: str
    root_path: str | None
    name: str | None
    body_max_bytes: int | None
    timeout_ms: int | None
    cross_site_forms: bool
    user_claim: str | None
    needs: Mapping[str, object] | None
    limit: Mapping[str, object] | None
    memory_max_mib: int | None
    deadline_ms: int | None


def serve(app: WsgiApp, **options: Unpack[_Options]) -> None:
    """Makes the application a function of the module. Call it at the top level.

    The options are those of `stead.asgi.serve`. `root_path` becomes `SCRIPT_NAME`.
    """
    if not callable(app) or is_async(app) or is_async(type(app).__call__):
        raise TypeError(f"{app!r} is no WSGI application; give an ASGI application to stead.asgi.serve")
    asgi.serve(Adapter(app), **options)


def context() -> ActionContext:
    """The context of the present request: `context().call(..)`. An `async def` view has `stead.asgi.context`."""
    return asgi.sync_context()
