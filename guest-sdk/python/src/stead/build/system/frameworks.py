"""Adjusts the parts of web frameworks that need threads or a disk."""

from __future__ import annotations

import os
import zlib
from typing import Any

from stead._aio import threads


def _adjust_file_response(module: Any) -> None:
    set_headers = module.FileResponse.set_stat_headers

    def set_stat_headers(self: Any, found: os.stat_result) -> None:
        # Starlette derives these from the file's time. That is the build's here, so each deploy would empty the caches.
        with open(self.path, "rb") as file:
            self.headers.setdefault("etag", f'"{found.st_size:x}-{zlib.crc32(file.read()):x}"')
        self.headers.setdefault("last-modified", module.formatdate(usegmt=True))
        set_headers(self, found)

    module.FileResponse.set_stat_headers = set_stat_headers
    # There are no descriptors, and `open` takes the path as well.
    module._open_regular_file = lambda path: (path, os.stat(path))


def adjust(module: Any) -> None:
    if module.__name__ == threads.BACKEND:
        for replacement in threads.replacements(module):
            setattr(*replacement)
    else:
        _adjust_file_response(module)
