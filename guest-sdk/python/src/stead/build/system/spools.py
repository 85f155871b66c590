"""Adjusts `tempfile` to a folder in memory."""

from __future__ import annotations

from typing import Any

from stead.build.system import temporary


def adjust(module: Any) -> None:
    # To search for it would draw random numbers in an instance's first call only, so a replay would differ.
    module.tempdir = temporary.ROOT
    # A spooled file, such as an upload, would only move within the memory. It still does so if it needs a descriptor.
    module.SpooledTemporaryFile._check = lambda *_: None
