"""Finds the modules and files that a source names. It builds no syntax tree, because the Python in the component may
know a newer syntax than this one. To find too much costs only room."""

from __future__ import annotations

import re
from dataclasses import dataclass

COMMENT_OR_STRING = re.compile(
    r"#[^\n]*"
    + "".join(rf"|{q * 3}[^{q}\\]*(?:(?:\\.|{q}(?!{q * 2}))[^{q}\\]*)*{q * 3}" for q in "\"'")
    + "".join(rf"|{q}[^{q}\\\n]*(?:\\.[^{q}\\\n]*)*{q}" for q in "\"'"),
    re.DOTALL,
)
NAME_OR_PATH = re.compile(r"""["']([\w./-]{1,200})["']""")
#: The rest of a line that begins a block, and the lines of that block.
BLOCK = r".*\n(?:\1[ \t].*\n|[ \t]*\n)*"
NEVER_RUNS = re.compile(rf"""^([ \t]*)if (?:(?:\w+\.)?TYPE_CHECKING|__name__ *== *["']__main__["']) *:{BLOCK}""", re.M)
COMMAND_LINE = re.compile(rf"^()def _?(?:main|test|parse_args)\w*\({BLOCK}", re.M)
IMPORT = re.compile(
    r"(?:^|[:;])([ \t]*)(?:from[ \t]*([\w.]+)[ \t]+import\b[ \t]*(\([^)]*|[^\n;]*)|import[ \t]+([^\n;]*))", re.M
)
BY_CALL = re.compile(r"""\b(?:import_module|__import__)\(\s*["']([\w.]+)["']""")
COMPUTES = re.compile(r"import_module|__import__|pkgutil|entry_points|importlib\.util|\bresources\b|dictConfig|pickle")


@dataclass(frozen=True, slots=True)
class References:
    #: What may be modules, and whether each is imported under a condition or in a function.
    modules: list[tuple[str, bool]]
    #: Strings that could be the name of a module or a file.
    strings: set[str]
    #: Whether it may import modules by names that it computes.
    computes_imports: bool


def references(source: str, package: str, is_standard: bool = False) -> References:
    """`package` is where relative imports begin."""
    strings: set[str] = set()

    def blank(found: re.Match[str]) -> str:
        if (name := NAME_OR_PATH.fullmatch(found[0])) is None:
            return ""
        strings.add(name[1])
        return found[0]

    code = NEVER_RUNS.sub("", COMMENT_OR_STRING.sub(blank, source).replace("\\\n", " ") + "\n")
    if is_standard:
        code = COMMAND_LINE.sub("", code)
    modules = [(_absolute(name, package), True) for name in BY_CALL.findall(code)]
    for indent, parent, members, plain in IMPORT.findall(code):
        names = [each.split()[0] for each in (members.lstrip("(") or plain).split(",") if each.strip()]
        prefix = f"{_absolute(parent, package)}." if parent else ""
        modules += [(prefix + name, bool(indent)) for name in names]
    return References(modules, strings, COMPUTES.search(code) is not None)


def _absolute(name: str, package: str) -> str:
    rest = name.lstrip(".")
    if rest == name:
        return name
    return f"{package.rsplit('.', len(name) - len(rest) - 1)[0]}.{rest}".rstrip(".")
