"""The standard library in a component that was built, and the files that it takes along."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import stead
from conftest import COUNTER, Project
from guest.probe import library
from stead.build.project import find
from stead.build.session import Setup
from stead.build.shipping import Shipping
from test_build import Host

#: Evaluates the text of a request, and tells the test how that went.
EVALUATES = COUNTER.replace("        ctx.emit(request)", "        evaluate(request.text)") + (
    """
import contextlib
import io
import os
import traceback
from pathlib import Path
from stead import _contract, _host
from .probe import decoding, library

HERE = Path(__file__).parent
KEPT = (HERE / "kept.bin").read_bytes()
COPIED = bytearray((HERE / "copied.bin").read_bytes())
NAMED = "notes/named.txt"
EARLY = os.getenv("COLOUR"), dict(os.environ), os.environ.setdefault("SIZE", "1")
Path("/tmp/early").write_text("early")
OPENED = []
LOG = io.StringIO()

def listed():
    return [sorted(Path(folder).glob("*.txt")) for folder in ("notes", "tables", "drafts", ".")]

def evaluate(text):
    try:
        # The test's host has no streams.
        with contextlib.redirect_stderr(LOG):
            said = repr(eval(text))
    except Exception:
        said = traceback.format_exc()
    _host.current.call(_contract.Target("test", "said", said.encode(), []))
"""
)
#: Its build ends after the import, since it has no functions.
IMPORTS_ALL = """
import importlib, pkgutil, sys

def check(names, prefix):
    for name in names:
        try:
            module = None if name.startswith("_") else importlib.import_module(prefix + name)
        except Exception:
            print("missing", prefix + name)
        else:
            check([each.name for each in pkgutil.iter_modules(getattr(module, "__path__", []))], f"{prefix}{name}.")

check(sorted(sys.stdlib_module_names), "")
"""
SETTINGS = """
[project]
name = "shop"
[tool.stead]
modules = ["wave"]
include = ["tables/*.txt", "src/shop/drafts/final.txt"]
exclude = ["src/shop/drafts"]
"""
KEPT, COPIED = os.urandom(3_000_000), os.urandom(2_000_000)
LARGE = b"large" * 300_000


@pytest.fixture(scope="module")
def built(tmp_path_factory):
    project = Project(tmp_path_factory.mktemp("library"))
    package = project.folder / "src/shop"
    shutil.copytree(Path(library.__file__).parent, package / "probe", ignore=shutil.ignore_patterns("packages.py"))
    project.write("pyproject.toml", SETTINGS)
    for name in ("tables/a.txt", "notes/named.txt", "notes/other.txt", "src/shop/.env"):
        project.write(name, f"text of {name}")
    for name in ("first", "final"):
        project.write(f"src/shop/drafts/{name}.txt", name)
    for name, content in (("kept", KEPT), ("copied", COPIED), ("large", LARGE)):
        (package / f"{name}.bin").write_bytes(content)
    with (package / "huge.bin").open("wb") as huge:
        huge.truncate(256 << 20)
    project.write("src/shop/__init__.py", EVALUATES)
    done = project.run()
    assert done.returncode == 0, done.stderr
    return project.out.read_bytes(), done.stderr


class HostWithoutSecrets(Host):
    def _host_function(self, function, kind):
        return self._nothing if function.name.endswith("#names") else super()._host_function(function, kind)


@pytest.fixture(scope="module")
def evaluate(built):
    said = []
    host = HostWithoutSecrets(built[0], lambda _, text: said.append(text.decode()) or b"")
    entity = host.call("[constructor]instance", b"shop.Notes", b"one")
    # Until then the stack is not aligned.
    host._exported("cabi_post_stead:function/entity@0.1.0#[constructor]instance")(host.store, entity)

    def run(text):
        assert len(text) < 128
        request = bytes((10, len(text))) + text.encode()
        answer = host.call("[method]instance.handle", entity, b"Add", request, 0, 0, b"id", 0, 0)
        host._exported("cabi_post_stead:function/entity@0.1.0#[method]instance.handle")(host.store, answer)
        return said.pop()

    return run


@pytest.mark.parametrize("name", [name for name in vars(library) if name.startswith("check_")])
def test_the_standard_library_works_in_a_call(evaluate, name):
    said = evaluate(f"library.{name}()")
    assert said == "None", said


@pytest.mark.parametrize("name", ["compare", "leave_to_python"])
def test_the_decoder_in_rust_gives_the_results_of_the_one_in_python(evaluate, name):
    said = evaluate(f"decoding.{name}()")
    assert said == "None", said


def test_the_manual_lists_the_modules_that_cannot_be_imported(project):
    manual = (Path(__file__).parents[3] / "docs/languages/python.md").read_text()
    table = manual.partition("| missing module |")[2].partition("\n\n")[0]
    listed = [name for row in table.splitlines()[2:] for name in re.findall(r"`(.+?)`", row.split("|")[1])]
    assert sorted(re.findall(r"^missing (.+)", project.fails(IMPORTS_ALL), re.M)) == sorted(listed)


def test_a_call_sees_no_temporary_files_of_another(evaluate):
    assert evaluate("OPENED.append(open('/tmp/a', 'wb+', 0)), OPENED[0].write(b'private')") == "(None, 7)"
    assert evaluate("Path('/tmp/early').write_text('changed')") == "7"
    assert evaluate("os.listdir('/tmp'), open('/tmp/early').read()") == "(['early'], 'early')"
    for text in ("open('/tmp/a')", "OPENED[0].read()", "OPENED[0].write(b'lost')"):
        assert "temporary files last for one call" in evaluate(text)
    assert evaluate("LOG.getvalue().count('the events of a replay share')") == "1"


def test_the_build_warns_of_top_level_code_that_reads_the_environment(built):
    read = re.findall(r"warning: src/shop/__init__.py:\d+ reads (.+) during the build", built[1])
    assert read == ["the variable COLOUR", "the environment"]


def test_a_data_file_counts_once(built, evaluate):
    for content in (KEPT, COPIED):
        assert [built[0].count(content[at : at + 100]) for at in (5000, 1_000_000, len(content) - 5000)] == [1, 1, 1]
    assert evaluate("(HERE / 'kept.bin').read_bytes() is KEPT") == "True"
    assert "to read it again, name it in `[tool.stead] include`" in evaluate("(HERE / 'copied.bin').read_bytes()")


def test_a_call_reads_a_large_file_without_a_copy(evaluate):
    assert evaluate("(read := (HERE / 'large.bin').read_bytes)() is read(), read().count(b'large')") == "(True, 300000)"


def test_a_file_without_room_is_named_at_the_build_and_in_the_call(built, evaluate):
    assert len(built[0]) < 32 << 20
    assert "the module has no room for src/shop/huge.bin (256.0 MiB)" in built[1]
    assert "the module had no room for this file" in evaluate("(HERE / 'huge.bin').read_bytes()")


@pytest.mark.parametrize(
    ("path", "said"),
    [
        ("tables/a.txt", "text of tables/a.txt"),
        ("notes/named.txt", "text of notes/named.txt"),
        ("notes/other.txt", "FileNotFoundError"),
        ("src/shop/.env", "FileNotFoundError"),
        ("src/shop/drafts/final.txt", "'final'"),
        ("src/shop/drafts/first.txt", "`[tool.stead] exclude` of pyproject.toml keeps this file out"),
    ],
)
def test_a_project_chooses_its_files(evaluate, path, said):
    assert said in evaluate(f"open({path!r}).read()")


def test_the_build_names_a_folder_whose_files_stay_out(built):
    assert re.findall(r'reads the folder (\S+) misses files; add "\1"', built[1]) == ["notes"]


@pytest.mark.parametrize("reader", ["Jinja2Templates", "StaticFiles", "FileSystemLoader"])
def test_a_folder_of_templates_or_static_files_counts_as_listed(project, reader):
    project.write("src/shop/__init__.py", f'files = {reader}(directory="views")\n')
    project.write("views/page.html", "")
    settings = find(project.folder)
    setup = Setup(settings)
    shipping = Shipping(setup.tree, setup.cache, settings, {"shop": "/src/shop/__init__.py"})
    assert shipping.incomplete_folders() == ["views"]


def test_a_late_import_of_decimal_has_what_its_part_in_c_imports(project):
    project.write("src/shop/__init__.py", "def price():\n    from decimal import Decimal\n")
    settings = find(project.folder)
    setup = Setup(settings)
    shipping = Shipping(setup.tree, setup.cache, settings, {"shop": "/src/shop/__init__.py"})
    assert shipping.has("decimal") and shipping.has("numbers")


def test_a_project_names_modules_that_no_source_does(evaluate):
    assert evaluate("__import__('wave').WAVE_FORMAT_PCM") == "1"
    assert "No module named 'turtle'" in evaluate("__import__('turtle')")


def test_a_module_with_sockets_may_get_origins(built):
    assert b"function/http" not in built[0].rpartition(b"stead:unused")[2]


def test_tests_run_on_the_interpreter_of_functions(project):
    project.write("src/shop/__init__.py", COUNTER)
    project.write(
        "tests/test_shop.py",
        """
import sys
from shop import Counter, note
from stead import Action, HttpResponse
from stead.function import FUNCTIONS
from stead.testing import scenario
from urllib.request import urlopen

def test_passes():
    assert (sys.platform, sum([0.1] * 10)) == ("wasi", 1.0)
    scenario(Counter, "a").when(Counter.add, note.Note(text="b")).then(note.Note(text="b"), reply=note.Note(text="b"))

def test_a_scenario_answers_a_client():
    FUNCTIONS.clear()

    class Reads(Action, note.Notes):
        def add(self, ctx, request):
            return note.Note(text=urlopen("https://shop.test").read().decode())

    reads = scenario(Reads).fetching(lambda request: HttpResponse(200, request.url))
    reads.when(Reads.add, note.Note()).then_reply(note.Note(text="https://shop.test/"))

def test_fails():
    assert 1 + 1 == 3
""",
    )
    assert project.run("generate").returncode == 0
    # Without `stead` on the PATH, which would want .proto files.
    environment = {**os.environ, "PATH": "", "PYTHONPATH": str(Path(stead.__file__).parents[1])}
    command = [sys.executable, "-m", "stead.testing", "tests"]
    done = subprocess.run(command, cwd=project.folder, env=environment, capture_output=True, text=True)
    assert done.returncode == 1 and "1 failed, 2 passed" in done.stdout, done.stdout + done.stderr
    assert "assert (1 + 1) == 3" in done.stdout
