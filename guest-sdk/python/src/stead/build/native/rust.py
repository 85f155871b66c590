"""Compiles an extension module that is written in Rust."""

from __future__ import annotations

import json
import shutil
import tomllib
from contextlib import suppress
from pathlib import Path

from stead.build.fault import BuildError
from stead.build.native.tools import SHARED, run

TARGET = "wasm32-wasip2"
#: What PyO3 would ask the interpreter.
INTERPRETER = """implementation=CPython
version=3.14
shared=true
abi3=false
pointer_width=32
suppress_build_script_link_lines=true
"""
#: Packages optimise their crates as a whole, which takes several times as long and gives more code for a host to compile.
PROFILE = {"LTO": "off", "CODEGEN_UNITS": "4", "OPT_LEVEL": "s"}


def linker() -> Path:
    """Rust's own. Raises an error that says what to install."""
    add, folder = f"rustup target add {TARGET}", Path(__file__).parent
    if shutil.which("cargo") and shutil.which("rustc"):
        with suppress(BuildError):
            libraries = Path(run(["rustc", "--print", "target-libdir"], folder).strip())
            found = libraries.with_name("bin") / "rust-lld"
            if found.is_file() and (libraries.parents[1] / TARGET).is_dir():
                return found
        raise BuildError(f"Rust cannot compile for WASI yet: {add}")
    raise BuildError(f"Rust is not installed: get it from https://rustup.rs, then run `{add}`")


def package(source: Path, modules: list[str], work: Path, out: Path) -> None:
    """A source package that maturin builds."""
    try:
        settings = tomllib.loads((source / "pyproject.toml").read_text(encoding="utf-8"))
        (module,) = modules
    except (OSError, ValueError):
        settings = {}
    if settings.get("build-system", {}).get("build-backend") != "maturin":
        raise BuildError("only a package with one extension module in Rust, which maturin builds, can be compiled")
    maturin = settings.get("tool", {}).get("maturin", {})
    (configuration := work / "pyo3.txt").write_text(INTERPRETER)
    variables = {f"CARGO_PROFILE_RELEASE_{name}": value for name, value in PROFILE.items()}
    variables |= {"PYO3_CONFIG_FILE": str(configuration), "PYO3_BUILD_EXTENSION_MODULE": "1"}
    options = [f"--features={feature}" for feature in maturin.get("features", [])]
    options += ["--no-default-features"] if maturin.get("no-default-features") else []
    manifest = source / maturin.get("manifest-path", "Cargo.toml")
    crate(manifest, [*options, *locking(source, manifest, work)], variables, work, out / f"{module}.so")


def locking(source: Path, manifest: Path, work: Path) -> list[str]:
    """The options that hold cargo to the package's lock file, if it has one."""
    locks = (folder / "Cargo.lock" for folder in manifest.parents if folder.is_relative_to(source))
    if (lock := next(filter(Path.is_file, locks), None)) is None:
        return []
    # A source package may lack members of its workspace but keep their entries, which `--locked` would refuse.
    published = lock.read_bytes()
    run(["cargo", "update", "--workspace", f"--manifest-path={manifest}"], work)
    if added := _crates(lock.read_bytes()) - _crates(published):
        lock.write_bytes(published)
        raise BuildError(f"its Cargo.lock lacks {' '.join(min(added)[:2])}")
    return ["--locked"]


def _crates(lock: bytes) -> set[tuple[str, str, str]]:
    """Those that cargo downloads."""
    crates = tomllib.loads(lock.decode()).get("package", ())
    return {(it["name"], it["version"], it["source"]) for it in crates if "source" in it}


def crate(manifest: Path, options: list[str], variables: dict[str, str], work: Path, library: Path) -> None:
    """`library` is named after its module. cargo would link a C library of its own into it, so it only makes an archive."""
    command = ["cargo", "rustc", "--release", "--lib", "--crate-type=staticlib", f"--target={TARGET}", *options]
    command += [f"--manifest-path={manifest}", f"--target-dir={work / 'target'}"]
    printed = run([*command, "--message-format=json-render-diagnostics"], work, variables)
    messages = [json.loads(line) for line in printed.splitlines() if line.startswith("{")]
    archives = [file for message in messages for file in message.get("filenames", ()) if file.endswith(".a")]
    entry = f"--export=PyInit_{library.stem.rpartition('.')[2]}"
    run([linker(), "-flavor", "wasm", *SHARED, "--no-export-dynamic", entry, archives[-1], "-o", library], work)
