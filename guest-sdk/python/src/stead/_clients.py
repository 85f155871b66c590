"""Lets a client import what protoc generates from Stead's .proto files, such as `stead.options_pb2`. That code lies in a
folder `stead`, which this package hides."""

from __future__ import annotations

import os
import sys
from importlib.machinery import ModuleSpec, PathFinder


class GeneratedFinder:
    """Is asked last, so only for modules that the SDK does not have."""

    @staticmethod
    def find_spec(name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        if not name.startswith("stead."):
            return None
        return PathFinder.find_spec(name, [os.path.join(entry, *name.split(".")[:-1]) for entry in sys.path])


def install() -> None:
    if sys.platform == "wasi":
        return
    sys.meta_path.append(GeneratedFinder)
    # To protoc this module is a package.
    sys.modules["stead.workflow.v1"].__path__ = []
