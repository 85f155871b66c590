"""Bounds the depth of the JSON that an HTTP handler reads.

CPython cannot see the stack of WebAssembly, so its parser would trap instead of raising an error. Other functions keep the
plain parser, because they must read again what they have stored.
"""

from __future__ import annotations

import json
import re
from itertools import accumulate
from typing import Any

from stead import _tasks

#: Frameworks walk the result with a frame for each level, and Python allows 1,000 frames.
DEPTH_MAX = 512

#: Brackets become the signed bytes 1 and -1.
_STEPS = bytes.maketrans(b"[{]}", b"\x01\x01\xff\xff")
_IGNORED = bytes(byte for byte in range(256) if byte not in b'[{]}"')
_STRING = re.compile(rb'"[^"]*"?')


def _is_too_deep(text: str) -> bool:
    """Each step runs in C, because a loop over the characters would take longer than the parser."""
    if text.count("[") + text.count("{") <= DEPTH_MAX:
        return False
    unescaped = text.encode(errors="replace").replace(b"\\\\", b"").replace(b'\\"', b"")
    steps = _STRING.sub(b"", unescaped.translate(_STEPS, _IGNORED).replace(b'""', b""))
    return max(accumulate(memoryview(steps).cast("b")), default=0) > DEPTH_MAX


def install() -> None:
    plain = json.JSONDecoder.decode

    def decode(self: json.JSONDecoder, s: str, *args: Any, **options: Any) -> Any:
        if len(s) > DEPTH_MAX and _tasks.serves_asgi() and _is_too_deep(s):
            raise json.JSONDecodeError(f"More than {DEPTH_MAX} nested arrays and objects", s, 0)
        return plain(self, s, *args, **options)

    json.JSONDecoder.decode = decode  # type: ignore[method-assign]
