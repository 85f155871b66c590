"""Chooses the files that a component takes along: modules that may be imported while it runs, and the data of its packages.

If a package computes the names of modules, as with `import_module`, the build includes all modules of that package. It
follows an import into another package only if the project's `dependencies`, or a package in use, require that package.
The modules that `httpx` and `requests` import late are imported in advance.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterable
from fnmatch import fnmatchcase
from functools import cached_property

from stead.build.cache import Cache
from stead.build.distributions import Distributions, canonical
from stead.build.fault import BuildError
from stead.build.project import SETTINGS, Project
from stead.build.references import References
from stead.build.system import ADJUSTED, REPLACED, SDK, ZONES
from stead.build.tree import FOLDER, Tree

#: Imports that no source shows: parts in C make them, or their names are computed. `*` is each module
#: of a package.
UNSEEN = {
    "anyio": ("anyio._backends._asyncio",),
    "builtins": ("encodings.*", "_pylong", "_strptime"),
    "dbm": ("dbm.dumb",),
    "decimal": ("numbers",),
    "importlib.resources": ("importlib.readers",),
    "sysconfig": ("_sysconfigdata__wasi_wasm32-wasi",),
    "xml.dom": ("xml.dom.*",),
    "xml.sax": ("xml.sax.*",),
    **{name: (f"stead.build.system.{adjuster}",) for name, adjuster in (ADJUSTED | REPLACED).items()},
}
#: The standard library imports these late only for a person at a terminal, or for what cannot work in a function.
NOT_FOLLOWED = {
    *("_pyrepl", "argparse", "asyncio", "ctypes", "doctest", "multiprocessing", "pdb", "pydoc", "rlcompleter"),
    *("subprocess", "tracemalloc", "unittest", "webbrowser", "_aix_support", "_ios_support", "_osx_support"),
}
#: Most modules have them, and no use for what they import late.
NOT_READ = {
    *("site", "hashlib", "zipimport", "_sitebuiltins", "importlib._bootstrap_external"),
    *("stead.build.system.hashes", "stead.build.system.tasks"),
}
#: The interpreter has them in C.
IN_C = {"_py_abc", "_pydatetime", "_pydecimal", "_threading_local"}
#: Packages have these for their developers.
NOT_DATA = (".pyc", ".pyi", ".pyx", ".pxd", ".c", ".cpp", ".h", "/py.typed")
NATIVE = (".so", ".pyd", ".dylib", ".dll")
#: Calls that list a folder, or look in it for files whose names only a request tells.
LISTS_FOLDERS = re.compile(
    r"\b(?:[ir]?glob|iterdir|listdir|scandir|walk|Jinja2Templates|FileSystemLoader|StaticFiles)\("
)


class Shipping:
    """`imported` has the origin of each module in the component's memory."""

    def __init__(self, tree: Tree, cache: Cache, project: Project, imported: dict[str, str]) -> None:
        self.tree, self._cache, self.project = tree, cache, project
        #: By file, all modules: those that are imported too.
        self.modules: dict[str, str] = {}
        self.data: set[str] = set()
        #: What the project asks for by name.
        self.included: set[str] = set()
        self._found: dict[str, tuple[str | None, list[str]]] = {"": (None, tree.path), "stead": (None, [SDK])}
        self._waiting: list[str] = []
        self._reached: set[str] = set()
        self._packages: set[str] = set()
        self._whole: set[str] = set()
        self._strings: set[str] = set()
        self._named_folders: set[str] = set()
        self._lists_folders = False
        self._wants_zones = False
        #: The distributions that are in use, with all that they require.
        self._required: set[str] = set()
        self.imported = {origin for origin in imported.values() if origin.endswith(".py")}
        for name, origin in imported.items():
            if origin.endswith(".py") and tree.size(origin) is not None:
                self._add(origin, self._name(origin) or name)
            if not origin.endswith(".py") or tree.is_standard(origin):
                self._reach(name)
                self.imported.add(self._find(name)[0] or "")
        self._add_settings()
        while self._waiting:
            self._read(self._waiting.pop())
        self._add_zones()
        self._add_metadata()

    @cached_property
    def _distributions(self) -> Distributions:
        return Distributions(self.tree)

    @cached_property
    def _declared(self) -> set[str]:
        """The SDK's own dependencies are for the build."""
        declared = [each for each in self.project.dependencies if not canonical(each).startswith("stead")]
        return self._distributions.required(declared)

    def has(self, module: str) -> bool:
        return self._find(module)[0] in self.modules

    def is_excluded(self, path: str) -> bool:
        names = [path.removeprefix(f"{root}/") for root in ("", *self.tree.installed) if path.startswith(f"{root}/")]
        patterns = [each for pattern in self.project.exclude for each in (pattern, f"{pattern.rstrip('/')}/*")]
        return path not in self.included and any(fnmatchcase(name, each) for name in names for each in patterns)

    def incomplete_folders(self) -> list[str]:
        """Folders that the project names and may list, and of which files stay out. A listing would miss them silently."""

        def stays_out(file: str) -> bool:
            is_data = self.tree.is_own(file) and not file.endswith((".py", ".wasm", *NOT_DATA))
            return is_data and file not in self.data and not self.is_excluded(file)

        folders = sorted(self._named_folders) if self._lists_folders else []
        return [folder[1:] for folder in folders if any(map(stays_out, self.tree.walk(folder)))]

    def _find(self, name: str) -> tuple[str | None, list[str]]:
        if name not in self._found:
            parent, _, last = name.rpartition(".")
            self._found[name] = self.tree.find(last, self._find(parent)[1]) if last else (None, [])
        return self._found[name]

    def _root(self, path: str) -> str:
        """The entry of `sys.path` that has this file."""
        roots = [root.rstrip("/") for root in (*self.tree.path, posixpath.dirname(SDK))]
        return max((root for root in roots if path.startswith(f"{root}/")), key=len)

    def _name(self, path: str) -> str:
        return path.removeprefix(f"{self._root(path)}/").removesuffix(".py").removesuffix("/__init__").replace("/", ".")

    def _reach(self, name: str, optional: bool = False) -> None:
        """Adds a module and the packages above it. An `optional` one is left out unless something requires its distribution."""
        parts = name.split(".")
        for each in (".".join(parts[:length]) for length in range(1, len(parts) + 1)):
            if each.endswith(".*"):
                for folder in self._find(each[:-2])[1]:
                    self._add_modules(posixpath.join(folder, file) for file in self.tree.names(folder))
            elif (path := self._find(each)[0]) is not None:
                if optional and path not in self.modules and not self._is_required(path):
                    return
                self._add(path, each)
            if each not in self._reached:
                self._reached.add(each)
                for unseen in UNSEEN.get(each, ()):
                    self._reach(unseen)

    def _is_installed(self, path: str) -> bool:
        return self._root(path) in self.tree.installed

    def _is_required(self, path: str) -> bool:
        if not self._is_installed(path):
            return self.tree.is_standard(path)
        return self._distributions.owner(path) in (None, *self._required, *self._declared)

    def _add(self, path: str, name: str) -> None:
        if path in self.modules:
            return
        self.modules[path] = name
        self._waiting.append(path)
        if self._is_installed(path) and (owner := self._distributions.owner(path)) and owner not in self._required:
            self._required |= self._distributions.required([owner])

    def _add_modules(self, files: Iterable[str]) -> None:
        for path in files:
            if path.endswith(".py"):
                self._add(path, self._name(path))

    def _read(self, path: str) -> None:
        name, is_standard = self.modules[path], self.tree.is_standard(path)
        if name in NOT_READ or (self.is_excluded(path) and path not in self.imported):
            return
        package = name if path.endswith("/__init__.py") else name.rpartition(".")[0]
        try:
            found = self._cache.references(path, package)
        except ValueError:
            return
        # An installed package often tries others that it can do without, and which happen to be installed for development.
        optional = not self.tree.is_own(path) and (is_standard or self._owner(path) is not None)
        for module, is_late in found.modules:
            top = module.partition(".")[0]
            if not (is_standard and is_late and top in NOT_FOLLOWED | IN_C and not name.startswith(top)):
                self._reach(module, optional)
        if not is_standard and not path.startswith(f"{SDK}/"):
            self._add_package(path, found)

    def _owner(self, path: str) -> str | None:
        return self._distributions.owner(path) if self._is_installed(path) else None

    def _add_package(self, path: str, found: References) -> None:
        """Adds what a module of the project or of an installed package may use without an import statement."""
        self._wants_zones |= ZONES in found.strings
        if self.tree.is_own(path):
            self._strings |= found.strings
            self._lists_folders |= LISTS_FOLDERS.search(self.tree.source(path)) is not None
            self._add_named(path, found)
        if (package := self._package(path)) is None:
            return
        if package not in self._packages:
            self._packages.add(package)
            files = self._files(package)
            self.data.update(file for file in files if not file.endswith((".py", *NOT_DATA)))
            # `importlib.resources` imports the package whose data it reads.
            self._add_modules(file for file in files if file.endswith("/__init__.py") and not self.tree.size(file))
        if found.computes_imports and package not in self._whole:
            self._whole.add(package)
            self._add_modules(file for file in self._files(package) if not file.endswith("/__main__.py"))

    def _add_named(self, path: str, found: References) -> None:
        for text in found.strings:
            # A package may import it for the project, as in a setting like "shop.log.Formatter".
            if found.computes_imports or text.startswith(f"{self.project.entry.partition('.')[0]}."):
                self._reach(text)
            for folder in (posixpath.dirname(path), "/"):
                file = posixpath.normpath(posixpath.join(folder, text))
                is_data = "/." not in file and not file.endswith((".py", ".wasm")) and self.tree.is_own(file)
                if not is_data or (size := self.tree.size(file)) is None:
                    continue
                if size != FOLDER:
                    self.data.add(file)
                # Most strings of dots and slashes are separators.
                elif text.strip("./"):
                    self._named_folders.add(file)

    def _package(self, path: str) -> str | None:
        """The outermost folder around a module that is a package and no namespace."""
        folder = self._root(path)
        for name in path.removeprefix(f"{folder}/").split("/")[:-1]:
            folder = f"{folder}/{name}"
            if "__init__.py" in self.tree.names(folder):
                return folder
        return None

    def _files(self, package: str) -> list[str]:
        return [file for file in self.tree.walk(package) if "/tests/" not in file.removeprefix(package)]

    def _add_settings(self) -> None:
        for name in self.project.modules:
            file, folders = self._find(name)
            if file is None and not folders:
                raise BuildError(f"{SETTINGS}: [tool.stead] modules names {name}, which is not installed")
            self._reach(name)
            self._add_modules(file for folder in folders for file in self._files(folder))
        for pattern in self.project.include:
            places = [(root, self.tree.mounts[root]) for root in ("", *self.tree.installed)]
            paths = [f"{root}/{it.relative_to(real).as_posix()}" for root, real in places for it in real.glob(pattern)]
            if not paths:
                raise BuildError(f"{SETTINGS}: [tool.stead] include names {pattern}, which matches no file")
            for path in paths:
                self.included.update(self.tree.walk(path) if self.tree.size(path) == FOLDER else [path])
        self._add_modules(self.included)
        self.data |= self.included - self.modules.keys()

    def _add_zones(self) -> None:
        if not (self._wants_zones or self.has("zoneinfo")):
            return
        if ZONES not in self.tree.mounts:
            raise BuildError("tzdata is not installed, from which a module gets its time zones: pip install tzdata")
        self.data.update(file for file in self.tree.walk(ZONES) if not file.endswith(".py"))

    def _add_metadata(self) -> None:
        if not self.has("importlib.metadata"):
            return
        named = map(canonical, ("stead", self.project.name, *self._strings))
        for name in {*self._required, *self._declared, *named} & self._distributions.folders.keys():
            folder = self._distributions.folders[name]
            # The others are large, or have paths of this machine.
            wanted = {"METADATA", "PKG-INFO", "entry_points.txt", "top_level.txt"} & set(self.tree.names(folder))
            self.data.update(f"{folder}/{file}" for file in wanted)
