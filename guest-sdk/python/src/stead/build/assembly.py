"""Makes a component of a project: imports its functions into the interpreter, and adds the files that they may need later."""

from __future__ import annotations

import functools
import sys
from contextlib import suppress

from stead import __version__
from stead.build.archive import MIB, MODULE_BYTES_MAX, Archive
from stead.build.binary import custom
from stead.build.descriptor import without_comments
from stead.build.fault import BuildError
from stead.build.project import Project
from stead.build.session import Session, Setup
from stead.build.shipping import Shipping
from stead.build.system import SDK
from stead.build.uses import Uses

CONTRACT = "0.1.0"
#: More files take long enough to say so.
QUIET_FILES_MAX = 300


def component(project: Project, descriptors: bytes) -> bytes:
    setup = Setup(project)
    binary, tree, cache = setup.binary, setup.tree, setup.cache
    session = Session(setup)
    session.told["project"] = project.name.encode()
    imported, held, consumed = session.run("import", project.entry, f"{project.entry} cannot be imported")
    shipping = Shipping(tree, cache, project, imported)
    for folder in shipping.incomplete_folders():
        print(
            f'note: a call that reads the folder {folder} misses files; add "{folder}" to `[tool.stead] include` of '
            "pyproject.toml, or to `exclude` if no call needs them",
            file=sys.stderr,
        )
    archive = Archive(shipping, held, consumed)
    if uncompiled := [path for path in archive.late if cache.bytecode(path) is None]:
        if len(uncompiled) > QUIET_FILES_MAX:
            print(f"compiling {len(uncompiled)} modules that may be imported later, once", file=sys.stderr)
        # In another interpreter, whose memory becomes no part of the component.
        Session(setup).run("compile", uncompiled, "modules cannot be compiled", is_limited=False)
    archive.add(cache)
    running = session.running
    exactly = functools.cache(lambda: len(running.written(binary)) + len(descriptors) + MIB // 4)
    at_most = len(binary) // 2 + running.memory.data_len(running.store) + len(descriptors)
    archive.fit(lambda size: at_most + size < MODULE_BYTES_MAX or exactly() + size < MODULE_BYTES_MAX)
    uses = _uses(shipping)
    session.told["archive"], session.told["folders"] = archive.packed()
    session.told |= {"unused": " ".join(uses.unused()).encode(), "descriptors": without_comments(descriptors)}
    session.run("seal", archive.unread(), "the module cannot take its files")
    marks = [
        custom(section, " ".join(f"stead:function/{name}@{CONTRACT}" for name in names).encode())
        for section, names in (("stead:optional", uses.optional()), ("stead:unused", uses.unused()))
    ]
    marks.append(custom("stead:sdk", f"stead-sdk-python/{__version__}".encode()))
    marks.append(custom("stead:properties", b"state-checks guard-regions event-times"))
    made = running.written(binary) + b"".join(mark.encoded() for mark in marks)
    if len(made) > MODULE_BYTES_MAX:
        raise BuildError(
            f"the module has {len(made) / MIB:.0f} MiB, and may have {MODULE_BYTES_MAX // MIB}: let its imports keep less "
            "data, or `include` fewer files"
        )
    return made


def _uses(shipping: Shipping) -> Uses:
    uses, tree = Uses(), shipping.tree
    for path in shipping.modules:
        if not tree.is_standard(path) and not path.startswith(f"{SDK}/"):
            with suppress(ValueError):
                source = tree.source(path)
                # A large package has thousands of modules that are not imported yet, and none knows a context.
                if tree.is_own(path) or path in shipping.imported or "ActionContext" in source:
                    uses.add(source, is_own=tree.is_own(path))
    if shipping.has("socket"):
        uses.add_sockets()
    return uses
