"""What pip has installed: which modules belong together, and what they require."""

from __future__ import annotations

import re
from collections.abc import Iterable
from functools import cached_property

from stead.build.tree import Tree

REQUIREMENT = re.compile(r"\s*([\w.-]+)\s*(?:\[([^\]]*)\])?")
EXTRA = re.compile(r"""extra\s*==\s*["']([^"']+)""")


def canonical(name: str) -> str:
    return re.sub(r"[-_.]+", "_", name.strip()).lower()


class Distributions:
    def __init__(self, tree: Tree) -> None:
        self._tree = tree
        #: By name: the folder with its metadata.
        self.folders: dict[str, str] = {}
        for folder in tree.path:
            for name in tree.names(folder):
                if name.endswith((".dist-info", ".egg-info")):
                    distribution = canonical(name.rpartition(".")[0].partition("-")[0])
                    self.folders.setdefault(distribution, f"{folder.rstrip('/')}/{name}")

    def _lines(self, name: str, file: str) -> list[str]:
        if file not in self._tree.names(self.folders[name]):
            return []
        return self._tree.read(f"{self.folders[name]}/{file}").decode(errors="replace").splitlines()

    @cached_property
    def _owners(self) -> dict[str, str]:
        return {path: name for name in self.folders for path in self.files(name)}

    def files(self, name: str) -> list[str]:
        place = self.folders[name].rpartition("/")[0]
        return [f"{place}/{line.partition(',')[0]}" for line in self._lines(name, "RECORD")]

    def version(self, name: str) -> str:
        return self.folders[name].rpartition("/")[2].rpartition(".")[0].partition("-")[2]

    def is_from_index(self, name: str) -> bool:
        return "direct_url.json" not in self._tree.names(self.folders[name])

    def owner(self, path: str) -> str | None:
        return self._owners.get(path)

    def required(self, requirements: Iterable[str]) -> set[str]:
        """Those that are installed of these, and of all that they require."""
        seen: set[tuple[str, str]] = set()
        waiting = list(requirements)
        while waiting:
            found = REQUIREMENT.match(waiting.pop())
            if found is None or (name := canonical(found[1])) not in self.folders:
                continue
            extras = {
                extra for extra in map(canonical, ["", *(found[2] or "").split(",")]) if (name, extra) not in seen
            }
            seen |= {(name, extra) for extra in extras}
            for line in self._lines(name, "METADATA") if extras else ():
                if line.startswith("Requires-Dist:") and extras & set(map(canonical, EXTRA.findall(line) or [""])):
                    waiting.append(line.partition(":")[2])
        return {name for name, _ in seen}
