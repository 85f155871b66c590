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
