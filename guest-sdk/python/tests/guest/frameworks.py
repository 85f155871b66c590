"""Frameworks and packages that expect threads, sockets or a disk. `long/test_frameworks.py` runs them on a host."""

import asyncio
import io
import os
import tempfile
import threading
import zlib
from contextlib import suppress

import a2wsgi
import boto3
import flask
import httpx
import openpyxl
import quart
import requests
from asgiref.wsgi import WsgiToAsgi
from django import http, urls
from django.conf import settings
from django.core.asgi import get_asgi_application
from django.core.wsgi import get_wsgi_application
from django.template import engines
from starlette.middleware.wsgi import WSGIMiddleware
from stead import asgi, wsgi

MIB = 1 << 20
EARLY = os.getenv("COLOUR")

site = flask.Flask(__name__)


@site.get("/hello/<name>")
def hello(name):
    flask.session["visits"] = flask.session.get("visits", 0) + 1
    return flask.render_template_string("{{ name }} {{ session.visits }} {{ url_for('upload') }}", name=name)


@site.post("/upload")
def upload():
    return str(zlib.crc32(flask.request.files["file"].read()))


@site.get("/count")
def count():
    return map(str, range(30))


@site.get("/waits")
async def waits():
    await asgi.context().sleep(0.001)
    return flask.request.args["text"]


@site.post("/evaluate")
def evaluate():
    try:
        return repr(eval(flask.request.json))
    except Exception as error:
        return repr(error)


def flask_app(environ, start_response):
    site.secret_key = os.environ["SESSION_KEY"]
    return site(environ, start_response)


def blocking_middleware(get_response):
    """Under ASGI, Django runs it in a thread, which waits for the view."""

    def respond(request):
        settings.SECRET_KEY = os.environ["SESSION_KEY"]
        return get_response(request)

    return respond


def django_hello(request, name):
    request.session["visits"] = request.session.get("visits", 0) + 1
    template = engines["django"].from_string("{{ name }} {{ visits }} {% url 'upload' %}")
    return http.HttpResponse(template.render({"name": name, "visits": request.session["visits"]}))


async def django_waits(request):
    await asgi.context().sleep(0.001)
    return http.HttpResponse(request.GET["text"])


urlpatterns = [
    urls.path("hello/<name>", django_hello),
    urls.path("upload", lambda request: http.HttpResponse(zlib.crc32(request.FILES["file"].read())), name="upload"),
    urls.path("count", lambda request: http.StreamingHttpResponse(range(30))),
    urls.path("waits", django_waits),
]
settings.configure(
    ROOT_URLCONF=__name__,
    ALLOWED_HOSTS=["*"],
    TEMPLATES=[{"BACKEND": "django.template.backends.django.DjangoTemplates"}],
    SESSION_ENGINE="django.contrib.sessions.backends.signed_cookies",
    MIDDLEWARE=[
        "django.middleware.security.SecurityMiddleware",
        f"{__name__}.blocking_middleware",
        "django.contrib.sessions.middleware.SessionMiddleware",
        "django.middleware.common.CommonMiddleware",
    ],
)

quart_app = quart.Quart(__name__)


@quart_app.before_serving
def read_key():
    quart_app.secret_key = os.environ["SESSION_KEY"]


@quart_app.get("/hello/<name>")
async def quart_hello(name):
    quart.session["visits"] = quart.session.get("visits", 0) + 1
    return await quart.render_template_string("{{ name }} {{ session.visits }} {{ url_for('upload') }}", name=name)


@quart_app.post("/upload", endpoint="upload")
async def quart_upload():
    return str(zlib.crc32((await quart.request.files)["file"].read()))


@quart_app.get("/count")
def quart_count():
    return (str(number) for number in range(30))


@quart_app.get("/waits")
async def quart_waits():
    await asgi.context().sleep(0.001)
    return quart.request.args["text"]


APPS = {
    "flask": (wsgi, flask_app),
    "asgiref": (asgi, WsgiToAsgi(flask_app)),
    "a2wsgi": (asgi, a2wsgi.WSGIMiddleware(flask_app)),
    "starlette": (asgi, WSGIMiddleware(flask_app)),
    "django_wsgi": (wsgi, get_wsgi_application()),
    "django_asgi": (asgi, get_asgi_application()),
    "quart": (asgi, quart_app),
}
for prefix, (interface, app) in APPS.items():
    interface.serve(app, prefix=f"/{prefix}", name=f"shop.{prefix}", deadline_ms=30_000, memory_max_mib=96)


def parts(mib):
    return (bytes([number]) * MIB for number in range(mib))


async def async_parts(mib):
    for part in parts(mib):
        yield part


async def put_with_httpx(url, mib):
    async with httpx.AsyncClient(timeout=60) as client:
        return (await client.put(url, content=async_parts(mib))).status_code


PUT = {
    "fetch": lambda url, mib: wsgi.context().fetch(url, method="PUT", body=parts(mib)).status,
    "requests": lambda url, mib: requests.put(url, data=parts(mib)).status_code,
    "httpx": lambda url, mib: asyncio.run(put_with_httpx(url, mib)),
}


def store_with_boto3(origin):
    s3 = boto3.client("s3", "eu-west-1", endpoint_url=origin)
    s3.put_object(Bucket="shop", Key="small", Body=b"kettle")
    with tempfile.TemporaryFile() as file:
        file.writelines(parts(10))
        file.seek(0)
        s3.upload_fileobj(file, "shop", "large")


def saved_workbook():
    book = openpyxl.Workbook()
    book.active.append(["kettle", 12])
    saved = io.BytesIO()
    book.save(saved)
    return list(openpyxl.load_workbook(saved).active.values)


def write_file(mib):
    with open("/tmp/large", "xb") as file:
        file.truncate(mib * MIB)


def swallow_thread():
    with suppress(RuntimeError):
        threading.Thread().start()
