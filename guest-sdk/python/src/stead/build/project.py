"""Finds the functions of a project."""

from __future__ import annotations

import re
import tomllib
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from stead.build.fault import BuildError
from stead.build.text_file import read_text

SETTINGS = "pyproject.toml"


@dataclass(frozen=True, slots=True)
class Project:
    folder: Path
    #: The folder in which the imports of the project begin.
    root: Path
    #: The module with the functions.
    entry: str
    #: Where the generated package lies, which the module imports as `.proto`.
    generated: Path
    name: str = ""
    dependencies: tuple[str, ...] = ()
    #: Of `[tool.stead]`: modules that are imported by computed names, and patterns of files.
    modules: tuple[str, ...] = ()
    include: tuple[str, ...] = ()
    exclude: tuple[str, ...] = ()
    #: Packages whose extension modules are compiled from their source.
    compile: tuple[str, ...] = ()
    #: Whether fields of times hold `datetime` and `timedelta`.
    datetimes: bool = False


def find(folder: Path) -> Project:
    """Reads `[tool.stead] entry`, or looks where Python packages usually lie."""
    settings = folder / SETTINGS
    try:
        content = tomllib.loads(read_text(settings))
    except FileNotFoundError:
        raise BuildError(f"{folder} has no {SETTINGS}, which names the project") from None
    except ValueError as fault:
        raise BuildError(f"{settings} cannot be read: {fault}") from None
    about, own = content.get("project", {}), content.get("tool", {}).get("stead", {})
    if not isinstance(own.get("datetimes", False), bool):
        raise BuildError(f"{SETTINGS}: [tool.stead] datetimes must be true or false")
    return replace(
        _with_entry(folder, content),
        name=about.get("name", ""),
        dependencies=_strings(about, "[project]", "dependencies"),
        modules=_strings(own, "[tool.stead]", "modules"),
        include=_patterns(own, "include"),
        exclude=_patterns(own, "exclude"),
        compile=_strings(own, "[tool.stead]", "compile"),
        datetimes=own.get("datetimes", False),
    )


def _strings(table: dict[str, Any], title: str, key: str) -> tuple[str, ...]:
    found = table.get(key, [])
    if not isinstance(found, list) or not all(isinstance(each, str) and each for each in found):
        raise BuildError(f'{SETTINGS}: {title} {key} must be a list of names, as in {key} = [".."]')
    return tuple(found)


def _patterns(table: dict[str, Any], key: str) -> tuple[str, ...]:
    patterns = tuple(each.removeprefix("./") for each in _strings(table, "[tool.stead]", key))
    for pattern in patterns:
        if (
            pattern.startswith("/")
            or pattern in ("", ".")
            or ".." in pattern.split("/")
            or re.search(r"[^/]\*\*|\*\*[^/]", pattern)
        ):
            raise BuildError(
                f"{SETTINGS}: [tool.stead] {key} has {pattern!r}; write a pattern within the project, like data/*.csv"
            )
    return patterns


def _with_entry(folder: Path, content: dict[str, Any]) -> Project:
    entry = content.get("tool", {}).get("stead", {}).get("entry")
    if entry is not None:
        if not (folder / entry).is_file():
            raise BuildError(f"{SETTINGS}: [tool.stead] entry names {entry}, which is no file")
        return _project(folder, folder / entry)
    name = re.sub(r"\W", "_", content.get("project", {}).get("name", folder.resolve().name)).lower()
    places = [f"src/{name}/__init__.py", f"src/{name}.py", f"{name}/__init__.py", f"{name}.py"]
    for place in places:
        if (folder / place).is_file():
            return _project(folder, folder / place)
    raise BuildError(
        f"the functions are not found: there is no {', '.join(places[:-1])} or {places[-1]}; name the file in {SETTINGS}: "
        '[tool.stead] entry = ".."'
    )


def _project(folder: Path, entry: Path) -> Project:
    root = entry.parent
    module = [] if entry.name == "__init__.py" else [entry.stem]
    while (root / "__init__.py").is_file():
        module.insert(0, root.name)
        root = root.parent
    return Project(folder, root, ".".join(module), entry.parent / "proto")
