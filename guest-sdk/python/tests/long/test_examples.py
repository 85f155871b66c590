"""The tests of examples that are marked `long`, because each builds its project and starts a host."""

import os
import subprocess
import sys
from pathlib import Path

import pytest
import stead

EXAMPLES = Path(__file__).parents[4] / "examples/python"
MARKED = {file.parents[1].name for file in EXAMPLES.glob("*/tests/*.py") if "@pytest.mark.long" in file.read_text()}


@pytest.mark.parametrize("name", sorted(MARKED))
def test_an_example_works_on_a_host(name):
    binary = os.environ["STEAD_TEST_BINARY"]
    environment = {**os.environ, "STEAD_BINARY": binary, "PYTHONPATH": str(Path(stead.__file__).parents[1])}
    for command in ([binary, "generate"], [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "-m", "long"]):
        subprocess.run(command, cwd=EXAMPLES / name, env=environment, check=True)
