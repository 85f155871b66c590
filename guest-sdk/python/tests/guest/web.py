"""An application of FastAPI, for `long/test_web.py`."""

import asyncio
from contextlib import asynccontextmanager
from contextvars import ContextVar
from pathlib import Path
from typing import Annotated

import anyio
import argon2
from fastapi import BackgroundTasks, Body, Depends, FastAPI, Request, UploadFile
from fastapi.middleware.cors import CORSMiddleware
from fastapi.responses import Response, StreamingResponse
from fastapi.staticfiles import StaticFiles
from pydantic import BaseModel
from pydantic_settings import BaseSettings
from starlette.applications import Starlette
from starlette.routing import Route
from stead import Code, Rejected, asgi

TRACE = ContextVar("trace")


@asynccontextmanager
async def lifespan(_):
    pool = ["open"]
    try:
        yield {"pool": pool}
    finally:
        pool.append("closed")


app = FastAPI(lifespan=lifespan)
app.add_middleware(CORSMiddleware, allow_origins=["https://shop.example"], allow_methods=["*"])
app.mount("/files", StaticFiles(directory=Path(__file__).parent / "probe/data"))
asgi.serve(app, prefix="/api", memory_max_mib=64, deadline_ms=60_000)


@app.middleware("http")
async def trace(request, call_next):
    TRACE.set("traced")
    response = await call_next(request)
    response.headers["x-client"] = request.client.host
    return response


class Item(BaseModel):
    count: int


def pool_of(request: Request):
    yield request.state.pool


@app.put("/items/{name}", status_code=201)
def put(request: Request, name: str, item: Item, pool: Annotated[list, Depends(pool_of)]):
    asgi.sync_context().sleep(0.001)
    return [name, item, pool, TRACE.get(), request.url_for("upload").path]


class Settings(BaseSettings):
    page_size: int = 10
    api_key: str = "none"


@app.get("/settings")
def settings() -> Settings:
    return Settings()


@app.post("/upload")
async def upload(file: UploadFile):
    return Response(await file.read(), headers={"x-name": file.filename})


@app.get("/count")
def count():
    return StreamingResponse(str(number) for number in range(3))


@app.get("/fail")
def fail(rejects: bool):
    raise Rejected(Code.NOT_FOUND, "no such item") if rejects else KeyError("a mistake")


@app.post("/later", status_code=202)
def later(url: str, tasks: BackgroundTasks):
    tasks.add_task(asgi.sync_context().fetch, url)


@app.get("/events")
async def events(url: str):
    async def quiet():
        try:
            yield "data: hello\n\n"
            await asyncio.sleep(3600)
        finally:
            with anyio.CancelScope(shield=True):
                await asgi.context().fetch(url)

    return StreamingResponse(quiet(), media_type="text/event-stream")


@app.post("/evaluate")
def evaluate(text: Annotated[str, Body()]):
    import bcrypt

    try:
        return repr(eval(text, {"argon2": argon2, "bcrypt": bcrypt}))
    except Exception as error:
        return f"{type(error).__name__}: {error}"


async def echo(request):
    return StreamingResponse(request.stream())


async def wait(request):
    await asgi.context().fetch(request.query_params["url"] + "/waits")
    while not await request.is_disconnected():
        await asyncio.sleep(0.01)
    await asgi.context().fetch(request.query_params["url"] + "/gone")
    return Response()


async def rehash(request):
    hasher, stored = argon2.PasswordHasher(), (await request.body()).decode()
    assert hasher.verify(stored, "secret") and not hasher.check_needs_rehash(stored)
    return Response(hasher.hash("secret"))


routes = [Route(f"/plain/{each.__name__}", each, methods=["GET", "POST"]) for each in (echo, wait, rehash)]
asgi.serve(
    Starlette(routes=routes), prefix="/plain", root_path="", name="shop.Plain", memory_max_mib=192, deadline_ms=60_000
)
