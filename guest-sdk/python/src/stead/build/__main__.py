"""`python -m stead.build`: what `stead build` runs in a folder with a pyproject.toml."""

from __future__ import annotations

import argparse
import sys
from pathlib import Path

from stead import __version__
from stead.build import interpreter, project
from stead.build.binary import custom
from stead.build.descriptor import without_comments
from stead.build.fault import BuildError
from stead.build.generate import Generator
from stead.build.project import Project
from stead.build.sources import Sources

CONTRACT = "0.1.0"


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m stead.build", description=__doc__)
    commands = parser.add_subparsers(dest="command", required=True)
    descriptors = argparse.ArgumentParser(add_help=False)
    descriptors.add_argument(
        "--descriptors", type=Path, required=True, metavar="FILE", help="the compiled .proto files: a FileDescriptorSet"
    )
    commands.add_parser("generate", parents=[descriptors], help="write the typed messages and services")
    build = commands.add_parser("build", parents=[descriptors], help="generate, and make a component")
    build.add_argument("--out", type=Path, metavar="FILE.wasm", help="where to write it (default: NAME.wasm)")
    return parser.parse_args()


def component(found: Project, descriptors: bytes) -> bytes:
    """The functions of a project as a component."""
    base = interpreter.find()
    try:
        from stead.build.snapshot import Running
    except ImportError:
        raise BuildError(
            "wasmtime is not installed, which runs the functions to prepare them: pip install wasmtime"
        ) from None
    sources = Sources(found, base.library)

    def answer(what: str, about: str) -> bytes | None:
        match what:
            case "entry":
                return found.entry.encode()
            case "module":
                module = sources.module(about)
                return None if module is None else module.encode()
            case "file":
                return sources.file(about)
            case "unused":
                return " ".join(sources.uses.unused()).encode()
            case "descriptors":
                return without_comments(descriptors)
            case "printed":
                sys.stderr.write(about)
            case "failed":
                raise BuildError(f"{found.entry} cannot be imported\n{about}")
        return None

    binary = base.component.read_bytes()
    running = Running(binary, answer)
    running.describe()
    marks = [
        custom(section, " ".join(f"stead:function/{name}@{CONTRACT}" for name in names).encode())
        for section, names in (("stead:optional", sources.uses.optional()), ("stead:unused", sources.uses.unused()))
    ]
    marks.append(custom("stead:sdk", f"stead-sdk-python/{__version__}".encode()))
    return running.written(binary) + b"".join(mark.encoded() for mark in marks)


def main() -> int:
    given = arguments()
    try:
        found = project.find(Path.cwd())
        descriptors = given.descriptors.read_bytes()
        Generator(descriptors).write(found.generated)
        if given.command == "build":
            out = given.out or Path(f"{found.entry.replace('.', '-')}.wasm")
            out.write_bytes(component(found, descriptors))
    except (BuildError, OSError) as fault:
        print(fault, file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
