"""A check for each package that the manual lists. Each imports it late, which is the harder way, unless the
module has it already."""

from datetime import datetime

from .library import raises

SUMMER = datetime(2026, 7, 1, 2)


def check_attrs(origin):
    import attrs

    assert attrs.asdict(attrs.make_class("Point", ["x"])(1)) == {"x": 1}


def check_babel(origin):
    from babel.numbers import format_currency

    assert format_currency(1234.5, "EUR", locale="de_DE") == "1.234,50\xa0€"
    with raises(OSError, "exclude"):
        format_currency(1, "EUR", locale="fr")


def check_beautifulsoup4(origin):
    from bs4 import BeautifulSoup

    assert BeautifulSoup("<p class=a>b", "html.parser").select_one("p.a").text == "b"


def check_cachetools(origin):
    from cachetools import LRUCache

    cache = LRUCache(1)
    cache.update(a=1, b=2)
    assert list(cache) == ["b"]


def check_croniter(origin):
    from zoneinfo import ZoneInfo

    from croniter import croniter

    assert croniter("0 3 * * *", SUMMER.replace(tzinfo=ZoneInfo("Europe/Berlin"))).get_next() == 1782867600


def check_httpx(origin):
    import httpx

    with httpx.Client(base_url=origin, follow_redirects=True) as client:
        assert client.post("/echo", json=[1]).json() == {"method": "POST", "body": "[1]", "cookie": None}
        assert client.get("/redirect").json()["cookie"] == "a=1; b=2"
        assert client.put("/echo", content=iter([b"a", b"b"])).json()["body"] == "ab"
        assert (client.head("/echo").content, client.get("/nothing").status_code) == (b"", 404)
        with raises(httpx.TimeoutException, "did not answer"):
            client.get("/silent", timeout=0.1)


def check_humanize(origin):
    import humanize

    humanize.activate("de_DE")
    assert humanize.naturaldelta(7200) == "2 Stunden"


def check_jinja2(origin):
    import jinja2

    templates = jinja2.Environment(loader=jinja2.PackageLoader(__package__))
    assert templates.get_template("hello.txt").render(name="Ada") == "Hello Ada"
    with raises(jinja2.UndefinedError, "'a' is undefined"):
        templates.from_string("{{ a.b }}").render()


def check_jsonschema(origin):
    import jsonschema

    schema = {"$defs": {"count": {"type": "integer"}}, "items": {"$ref": "#/$defs/count"}}
    with raises(jsonschema.ValidationError, "'a' is not of type 'integer'"):
        jsonschema.validate([1, "a"], schema)


def check_markdown(origin):
    import markdown

    assert "<table>" in markdown.markdown("a|b\n-|-\n1|2", extensions=["tables"])


def check_marshmallow(origin):
    from marshmallow import Schema, fields

    assert Schema.from_dict({"to": fields.Email()})().validate({"to": "a"}) == {"to": ["Not a valid email address."]}


def check_networkx(origin):
    import networkx

    assert networkx.shortest_path(networkx.path_graph(3), 0, 2) == [0, 1, 2]


def check_openai(origin):
    import asyncio

    import openai
    import pydantic

    chat = openai.OpenAI(base_url=origin, api_key="key", max_retries=0).chat.completions
    city = pydantic.create_model("City", name=(str, ...))
    asked = {"model": "parrot", "messages": [{"role": "user", "content": '{"name": "Oslo"}'}]}
    assert chat.parse(**asked, response_format=city).choices[0].message.parsed == city(name="Oslo")
    with chat.stream(**asked, response_format=city) as stream:
        assert stream.get_final_completion().choices[0].message.parsed == city(name="Oslo")

    async def streamed():
        async with openai.AsyncOpenAI(base_url=origin, api_key="key", max_retries=0) as client:
            chunks = await client.chat.completions.create(**asked, stream=True)
            return [chunk.choices[0].delta.content async for chunk in chunks]

    assert asyncio.run(streamed()) == ['{"name": "Oslo"}']


def check_packaging(origin):
    from packaging.specifiers import SpecifierSet

    assert "1.10" in SpecifierSet(">1.9")


def check_pydantic(origin):
    import pydantic

    assert pydantic.create_model("Item", count=(int, ...))(count="3").count == 3


def results_of_pydantic():
    """To compare with CPython's."""
    import uuid
    from datetime import date, timedelta
    from decimal import Decimal
    from typing import Annotated, Literal

    import pydantic

    def checked(text):
        assert text != "no", "not this"
        return text.upper()

    kinds = [int, float, bool, str, bytes, Decimal, datetime, date, timedelta, uuid.UUID, pydantic.HttpUrl]
    kinds += [list[int], dict[str, float], int | str, Literal["no", 3], Annotated[int, pydantic.Field(le=1 << 40)]]
    kinds += [Annotated[str, pydantic.Field(pattern=r"^\p{Ll}+$")], Annotated[str, pydantic.AfterValidator(checked)]]
    kinds += [pydantic.create_model("Item", a=(int, ...), b=(date, date(2026, 7, 1)))]
    texts = ["3", "0.1", "4102444800", str(1 << 70), "1e400", '"no"', '"zoë"', '"P1DT2S"', "[1, 2.5]", '{"a": 1}', "{"]
    texts += ['"2026-07-01T02:00:00+02:00"', '"https://münchen.test/a b"', f'"{uuid.UUID(int=5)}"', "null", "true"]
    results = []
    for adapter in map(pydantic.TypeAdapter, kinds):
        results.append(adapter.json_schema())
        for text in texts:
            try:
                value = adapter.validate_json(text)
                results.append((repr(value), adapter.dump_json(value)))
            except pydantic.ValidationError as error:
                results.append(str(error))
    return results


def check_pydantic_settings(origin):
    from pydantic_settings import BaseSettings

    class Settings(BaseSettings):
        home: str

    assert Settings().home == "/nonexistent"


def check_pygments(origin):
    from pygments.lexers import get_lexer_by_name

    assert str(next(get_lexer_by_name("sql").get_tokens("select"))[0]) == "Token.Keyword"


def check_pyjwt(origin):
    import jwt

    assert jwt.decode(jwt.encode({"a": 1}, "k" * 32), "k" * 32, ["HS256"]) == {"a": 1}


def check_python_dateutil(origin):
    from dateutil import parser, tz

    assert parser.parse("1 July 2026 2:00").replace(tzinfo=tz.gettz("Europe/Berlin")).timestamp() == 1782864000


def check_python_slugify(origin):
    from slugify import slugify

    assert slugify("Zoë Москва") == "zoe-moskva"


def check_pytz(origin):
    import pytz

    assert pytz.timezone("Europe/Berlin").localize(SUMMER).timestamp() == 1782864000


def check_pyyaml(origin):
    import yaml

    assert yaml.safe_load("a: [1]") == {"a": [1]}


def check_requests(origin):
    import requests

    with requests.Session() as session:
        assert session.post(f"{origin}/echo", data={"a": "ü"}).json()["body"] == "a=%C3%BC"
        assert session.get(f"{origin}/redirect").json()["cookie"] == "a=1; b=2"
        with raises(requests.Timeout, "timed out"):
            session.get(f"{origin}/silent", timeout=0.1)


def check_structlog(origin):
    import structlog

    log = structlog.wrap_logger(structlog.ReturnLogger(), [structlog.processors.JSONRenderer()])
    assert log.info("sold", count=1) == '{"count": 1, "event": "sold"}'


def check_tenacity(origin):
    import tenacity

    answers = iter([0, 1])
    assert tenacity.Retrying(wait=tenacity.wait_fixed(0.01))(lambda: 1 / next(answers)) == 1


def check_urllib3(origin):
    import urllib3

    assert urllib3.request("DELETE", f"{origin}/echo").json()["method"] == "DELETE"


def request(url):
    """With the client of the standard library."""
    from urllib.request import urlopen

    with urlopen(url) as response:
        assert b"GET" in response.read()
