"""Runs compilers, and keeps what they make."""

from __future__ import annotations

import fcntl
import os
import shutil
import subprocess
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from stead.build.fault import BuildError

#: Of a compiler that has failed.
LINES_TOLD_MAX = 25
#: For `wasm-ld`. The interpreter and its C library define what a library lacks.
SHARED = ("--shared", "--experimental-pic", "--unresolved-symbols=import-dynamic", "-Bsymbolic", "--strip-debug")


def cache_folder() -> Path:
    return Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "stead" / "python"


def run(command: Sequence[str | Path], folder: Path, variables: Mapping[str, str] | None = None) -> str:
    """What the command prints."""
    # They are meant for this machine's processor.
    inherited = {name: value for name, value in os.environ.items() if not name.endswith("FLAGS")}
    environment = {**inherited, **(variables or {})}
    done = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, errors="replace")
    if done.returncode != 0:
        lines = (done.stderr.strip() or done.stdout).splitlines()[-LINES_TOLD_MAX:]
        raise BuildError("\n".join([f"{Path(command[0]).name} has failed:", *lines]))
    return done.stdout


def kept(name: str, make: Callable[[Path, Path], None]) -> Path:
    """A folder of libraries, which `make` fills once. That gets a folder to work in, which stays if it is interrupted, and
    this one."""
    folder = cache_folder() / "native" / name
    if not folder.is_dir():
        work = folder.with_name(f"{name}.work")
        folder.parent.mkdir(parents=True, exist_ok=True)
        with folder.with_name(f"{name}.lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if not folder.is_dir():
                (work / "made").mkdir(parents=True, exist_ok=True)
                make(work, work / "made")
                (work / "made").rename(folder)
                shutil.rmtree(work)
    return folder
