"""Finds out from the syntax of the imported modules which of the host's interfaces the functions use.

Python cannot be analysed exactly, so there are three answers. An interface is unused if no code reads an attribute with
the name of its methods. Requests are certain if a handler's context is followed to its `fetch`, or if a project with
actions calls an HTTP client. Anything else is possible: the host then accepts a grant, but does not demand one.
"""

from __future__ import annotations

import ast
import re
from collections import defaultdict
from collections.abc import Iterator

#: The methods of a context that use an interface of the contract.
METHODS = {"http": {"fetch", "fetch_stream"}, "response": {"header", "trailer"}, "secrets": {"secret"}}

#: They send a request, or make what does.
SENDERS = re.compile(
    r"urllib\.request\.urlopen|http\.client\.HTTPS?Connection|urllib3\.(request|PoolManager)"
    r"|(httpx|requests)\.(get|post|put|patch|delete|head|options|request|stream|Client|AsyncClient|Session)"
    r"|aiohttp\.(request|ClientSession)"
)
MENTIONED = re.compile("|".join(rf"""[."']{name}\b""" for names in METHODS.values() for name in names) + "|Action")
#: A project reads the environment, which has the secrets, or declares secrets for a package that does.
READS_ENVIRONMENT = re.compile(
    r"""\b(os\.environb?|from os import .*environ|getenv|BaseSettings|from_prefixed_env)\b|["']secrets["']:"""
)
CONTEXTS = "ActionContext", "AsyncActionContext"

Function = ast.FunctionDef | ast.AsyncFunctionDef


class Uses:
    def __init__(self) -> None:
        self._read: set[str | None] = set()
        self._functions: defaultdict[str | None, list[Function]] = defaultdict(list)
        #: Functions, each with the name of a parameter that is a context.
        self._contexts: list[tuple[Function, str]] = []
        self._calls_client = False

    def add_sockets(self) -> None:
        """They send their requests as `fetch` does."""
        self._read.add("fetch")

    def add(self, source: str, is_own: bool = True) -> None:
        # Parsing takes long, and most modules of packages have nothing to find.
        if not is_own and not MENTIONED.search(source):
            return
        if is_own and READS_ENVIRONMENT.search(source):
            self._read.add("secret")
        try:
            tree = ast.parse(source)
        except (SyntaxError, ValueError, RecursionError):
            # The interpreter in the component is newer than this one, and may know the syntax.
            self._read.update(re.findall(r"\w+", source))
            return
        self._calls_client |= is_own and _calls_client(tree)
        for node in ast.walk(tree):
            self._read.add(_attribute(node)[1])
            if isinstance(node, Function):
                self._functions[node.name].append(node)
                typed = (each for each in _parameters(node) if each.annotation is not None)
                self._contexts += [(node, each.arg) for each in typed if _names(each.annotation, *CONTEXTS)]
            elif isinstance(node, ast.ClassDef) and any(_names(base, "Action") for base in node.bases):
                public = (each for each in node.body if isinstance(each, Function) and not each.name.startswith("_"))
                self._contexts += [(each, "ctx") for each in public if "ctx" in (it.arg for it in _parameters(each))]

    def unused(self) -> list[str]:
        return [name for name, methods in METHODS.items() if not methods & self._read]

    def optional(self) -> list[str]:
        return [] if "http" in self.unused() or (self._calls_client and self._contexts) or self._fetches() else ["http"]

    def _fetches(self) -> bool:
        """Follows the contexts, also into functions whose name is unique."""
        waiting, seen = list(self._contexts), set(self._contexts)
        while waiting:
            function, context = waiting.pop()
            for node in ast.walk(function):
                owner, name = _attribute(node)
                if name in METHODS["http"] and isinstance(owner, ast.Name) and owner.id == context:
                    return True
                if isinstance(node, ast.Call):
                    passed = set(self._passed(node, context)) - seen
                    seen |= passed
                    waiting += passed
        return False

    def _passed(self, call: ast.Call, context: str) -> Iterator[tuple[Function, str]]:
        found = self._functions.get(call.func.id if isinstance(call.func, ast.Name) else _attribute(call.func)[1], [])
        if len(found) != 1:
            return
        names = [each.arg for each in _parameters(found[0]) if each.arg not in ("self", "cls")]
        given = [*zip(names, call.args, strict=False), *((each.arg, each.value) for each in call.keywords)]
        for name, value in given:
            if name is not None and isinstance(value, ast.Name) and value.id == context:
                yield found[0], name


def _calls_client(module: ast.Module) -> bool:
    """Whether the module calls a well-known HTTP client, other than as a script."""
    names: dict[str, str] = {}
    for node in ast.walk(module):
        if isinstance(node, ast.Import | ast.ImportFrom):
            parent = "" if isinstance(node, ast.Import) else f"{'.' * node.level}{node.module}."
            for each in node.names:
                name = each.name if each.asname else each.name.partition(".")[0]
                names[each.asname or name] = parent + name
    if not any(name.startswith(("urllib", "http", "requests", "aiohttp")) for name in names.values()):
        return False
    inside = [node for each in module.body if not isinstance(each, ast.If) for node in ast.walk(each)]
    called = [ast.unparse(node.func).partition(".") for node in inside if isinstance(node, ast.Call)]
    return any(first in names and SENDERS.fullmatch(names[first] + dot + rest) for first, dot, rest in called)


def _parameters(function: Function) -> list[ast.arg]:
    return [*function.args.posonlyargs, *function.args.args, *function.args.kwonlyargs]


def _names(node: ast.expr | None, *names: str) -> bool:
    return node is not None and ast.unparse(node).strip("'").rpartition(".")[2] in names


def _attribute(node: ast.AST) -> tuple[ast.expr | None, str | None]:
    """The object and the name, if the node reads an attribute."""
    match node:
        case ast.Attribute(value=owner, attr=name):
            return owner, name
        case ast.Call(func=ast.Name(id="getattr"), args=[owner, ast.Constant(value=str(name)), *_]):
            return owner, name
    return None, None
