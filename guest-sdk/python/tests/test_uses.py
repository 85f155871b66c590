import pytest
from stead.build.uses import Uses

PACKAGE = "def send(url, context):\n    return context.fetch(url)\n"


def requests(body, package=""):
    uses = Uses()
    uses.add(f"class A(stead.Action):\n    def run(self, ctx, request):\n        {body}\n")
    uses.add(package)
    return "never" if "http" in uses.unused() else "possible" if uses.optional() else "certain"


@pytest.mark.parametrize(
    ("body", "package", "expected"),
    [
        ("ctx.fetch(url)", "", "certain"),
        ("Client(send=ctx.fetch)", "", "certain"),
        ("getattr(ctx, 'fetch')(url)", "", "certain"),
        ("package.send(url, ctx)", PACKAGE, "certain"),
        ("send(url, context=ctx)", PACKAGE, "certain"),
        ("send(url, cache)", PACKAGE, "possible"),
        ("cache.fetch(key)", "", "possible"),
        ("pass", "syntax of the future: ctx.fetch", "possible"),
        ("return 'ctx.fetch('  # ctx.fetch(", "", "never"),
    ],
)
def test_requests_are_found_by_syntax(body, package, expected):
    assert requests(body, package) == expected


@pytest.mark.parametrize(
    ("source", "is_own", "is_certain"),
    [
        ("import httpx\ndef f(): httpx.get(url)", True, True),
        ("from urllib.request import urlopen as u\ndef f(): u(url)", True, True),
        ("import urllib.request\ndef f(): urllib.request.urlopen(url)", True, True),
        ("import httpx\ndef f(): httpx.get(url)", False, False),
        ("import httpx\ndef f(): httpx.URL(url)", True, False),
        ("import requests\nif __name__ == '__main__': requests.get(url)", True, False),
    ],
)
def test_a_call_of_an_http_client_demands_an_origin(source, is_own, is_certain):
    uses = Uses()
    uses.add("class A(Action):\n    def run(self, ctx, request): pass")
    uses.add(source, is_own)
    uses.add_sockets()
    assert "http" not in uses.unused()
    assert uses.optional() == ([] if is_certain else ["http"])


@pytest.mark.parametrize("source", ["os.environ['KEY']", "class S(BaseSettings): pass", "f(needs={'secrets': ['A']})"])
@pytest.mark.parametrize("is_own", [False, True])
def test_a_project_that_reads_the_environment_may_get_secrets(source, is_own):
    uses = Uses()
    uses.add(source, is_own)
    assert ("secrets" not in uses.unused()) == is_own
