"""The folder of generated code. People and other generators may have files in it too."""

from __future__ import annotations

import re
from collections.abc import Callable
from pathlib import Path

from stead.build.fault import BuildError

PACKAGE = '"""Written by `stead build`."""\n'
IGNORE_HEAD = "# Written by `stead build`.\n"
MARK = re.compile(r'""".*\n\nWritten by `stead build` from (.+)\. Change that file instead\.\n')


def write(folder: Path, files: dict[Path, str], module_of: Callable[[str], tuple[str, ...]]) -> None:
    """Writes the files that have changed, and removes what is left of earlier ones."""

    def is_foreign(file: Path) -> bool:
        text = _read(file)
        if text is None or (text == PACKAGE and file.name == "__init__.py"):
            return False
        module = (file.parent if file.name == "__init__.py" else file.with_suffix("")).relative_to(folder)
        mark = MARK.match(text)
        return mark is None or module_of(mark[1]) != module.parts

    for file, text in files.items():
        if is_foreign(file) and text != PACKAGE:
            raise BuildError(f"{file} was not written by `stead build`, which needs its name; move it")
    written = {file: text for file, text in files.items() if not is_foreign(file)}
    ignored = _read(folder / ".gitignore")
    if ignored in (None, "*\n") or str(ignored).startswith(IGNORE_HEAD):
        names = sorted(f"/{file.relative_to(folder).as_posix()}\n" for file in written)
        written[folder / ".gitignore"] = "".join([IGNORE_HEAD, "/.gitignore\n__pycache__\n", *names])
    for file, text in written.items():
        file.parent.mkdir(parents=True, exist_ok=True)
        # An editor and `stead dev` watch these files.
        if _read(file) != text:
            file.write_text(text, encoding="utf-8")
    for file in folder.rglob("*.py"):
        if file not in written and file.is_file() and not is_foreign(file):
            file.unlink()


def _read(file: Path) -> str | None:
    return file.read_text(encoding="utf-8", errors="replace") if file.is_file() else None
