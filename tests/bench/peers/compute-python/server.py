"""The workloads in CPython, at the paths that Stead gives them: a bare ASGI application in uvicorn."""

import json
import platform
import socket
from collections.abc import Awaitable, Callable
from typing import Any

import uvicorn
import work

Message = dict[str, Any]

ROUTES: dict[str, Callable[[], int]] = {
    "/compute.Work/Nothing": lambda: 1,
    "/compute.Work/Statistics": work.statistics,
    "/compute.Work/Sorting": work.sorting,
    "/compute.Work/Pricing": work.pricing,
    "/compute.Work/Markdown": work.markdown,
    "/compute.Work/Similarity": work.similarity,
}


async def app(
    scope: Message, receive: Callable[[], Awaitable[Message]], send: Callable[[Message], Awaitable[None]]
) -> None:
    # Stead parses the request too.
    json.loads((await receive())["body"])
    body = json.dumps({"value": ROUTES[scope["path"]]()}).encode()
    headers = [(b"content-type", b"application/json"), (b"content-length", b"%d" % len(body))]
    await send({"type": "http.response.start", "status": 200, "headers": headers})
    await send({"type": "http.response.body", "body": body})


listener = socket.create_server(("127.0.0.1", 0))
print(listener.getsockname()[1], "CPython", platform.python_version(), flush=True)
config = uvicorn.Config(app, loop="uvloop", http="httptools", lifespan="off", access_log=False, log_level="warning")
uvicorn.Server(config).run([listener])
