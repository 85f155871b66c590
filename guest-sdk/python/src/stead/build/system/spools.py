"""A spooled file, such as an upload, stays in memory whatever its size, since no file can be written."""

from __future__ import annotations

from typing import Any


def adjust(module: Any) -> None:
    module.SpooledTemporaryFile.rollover = lambda _: None
