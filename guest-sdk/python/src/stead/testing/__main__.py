"""`python -m stead.testing [ARGUMENTS OF PYTEST]`: runs the tests of a project on the interpreter that its functions run on."""

from __future__ import annotations

import shutil
import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path

from stead.build import project
from stead.build.fault import BuildError
from stead.build.session import Session, Setup


def run(arguments: list[str]) -> int:
    found = project.find(Path.cwd())
    if find_spec("pytest") is None:
        raise BuildError("pytest is not installed: pip install pytest")
    stead = shutil.which("stead", path=str(Path(sys.executable).parent)) or shutil.which("stead")
    if stead is not None and (failed := subprocess.run([stead, "generate"], check=False).returncode):
        return failed
    session = Session(Setup(found), sys.stdout)
    return int(session.run("test", arguments, "pytest cannot run", is_limited=False))


if __name__ == "__main__":
    try:
        sys.exit(run(sys.argv[1:]))
    except (BuildError, OSError) as fault:
        sys.exit(str(fault))
