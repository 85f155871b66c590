"""Serves applications that take a request's body for empty if it has no `content-length`."""

from __future__ import annotations

import functools
import io
import sys

from stead._aio.messages import HandlerRequest, Header
from stead.action import Received

OWN_ADAPTER = "stead._aio.wsgi"
#: The modules of such applications. Django loses only multipart forms.
NEED_LENGTH = ("a2wsgi.wsgi", "asgiref.wsgi", "django.core.handlers.asgi", "starlette.middleware.wsgi")


async def add_length(request: HandlerRequest, app: object) -> None:
    """Reads the whole body into the request, if the application needs its length. Any other gets it as a stream."""
    has_body = request.body or request.more
    if not has_body or any(header.name == "content-length" for header in request.headers):
        return
    if any(kind.__module__ in (OWN_ADAPTER, *NEED_LENGTH) for kind in type(app).__mro__):
        await _read_whole(request)
        return
    for module in NEED_LENGTH:
        if module in sys.modules:
            _warn_once(module)


async def _read_whole(request: HandlerRequest) -> None:
    whole = io.BytesIO()
    whole.write(request.body)
    if request.more:
        received = Received()
        while (piece := await received.aread()) is not None:
            whole.write(piece)
    request.body = whole.getvalue()
    request.more = False
    request.headers = [header for header in request.headers if header.name != "transfer-encoding"]
    request.headers.append(Header(name="content-length", value=b"%d" % len(request.body)))


@functools.cache
def _warn_once(module: str) -> None:
    print(
        f"warning: a request has no content-length, so an application behind {module} may take its body for empty: "
        "give that application to stead.wsgi.serve, or to stead.asgi.serve without a wrapper",
        file=sys.stderr,
        flush=True,
    )
