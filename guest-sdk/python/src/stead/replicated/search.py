"""Finds the other encodings of a key without reading all keys. `replicated/search.rs` of the Rust SDK explains how."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Iterator

from stead._codec import read_varint, skip

DEPTH_MAX = 100
STEPS_MAX = 256
PADDING = b"\xff" * 16
#: Older SDKs wrote the default key and value of a map's entry.
DEFAULTS = [bytes([tag | wire]) + bytes(size) for tag in (8, 16) for wire, size in ((0, 1), (1, 8), (2, 1), (5, 4))]
#: By wire type.
NEGATIVE_ZEROS = {1: bytes(7) + b"\x80", 5: bytes(3) + b"\x80"}


class Search:
    """The parts of which every encoding of one key consists."""

    def __init__(self, key: bytes) -> None:
        self._parts = set(DEFAULTS)
        self._message_tags: set[bytes] = set()
        self._add_message(key, 0)
        self._sorted = sorted(self._parts)
        self._lengths = {len(part) for part in self._parts}

    def candidates(self, next_key: Callable[[bytes | None], list[bytes]]) -> Iterator[bytes]:
        """The stored keys that consist of these parts."""
        after = None
        while page := next_key(after):
            stored = page[0]
            is_candidate, bound = self._examine(stored)
            if is_candidate:
                yield stored
            if bound is None:
                return
            after = max(stored, _shortly_before(bound))

    def _add_message(self, data: bytes, depth: int) -> bool:
        """Returns whether the data can be a message."""
        try:
            fields = list(_fields(data))
        except (ValueError, IndexError):
            return False
        is_flat = True
        for field in fields:
            tag, at = read_varint(field, 0)
            if tag & 7 == 2 and depth < DEPTH_MAX and self._add_message(field[read_varint(field, at)[1] :], depth + 1):
                self._message_tags.add(field[:at])
                is_flat = False
        if is_flat and depth > 0 and [field[0] >> 3 for field in fields] == [1, 2]:
            fields = [data, fields[1] + fields[0]]
        self._parts.update(fields)
        return True

    def _examine(self, stored: bytes) -> tuple[bool, bytes | None]:
        """Whether a key consists of the parts, and a lower bound for the next one that does."""
        bounds: list[bytes] = []
        starts = {0}
        at = 0
        steps = 0
        while starts:
            steps += 1
            if steps > STEPS_MAX:
                return True, stored
            at = min(starts)
            starts.remove(at)
            rest = stored[at:]
            starts.update(at + size for size in self._lengths if size <= len(rest) and rest[:size] in self._parts)
            greater = bisect_right(self._sorted, rest)
            if greater < len(self._sorted):
                bounds.append(stored[:at] + self._sorted[greater])
            length, next_zero = _negative_zero(rest)
            if length is not None:
                starts.add(at + length)
            if next_zero is not None:
                bounds.append(stored[:at] + next_zero)
            for tag in self._message_tags:
                if tag > rest:
                    bounds.append(stored[:at] + tag)
                elif rest.startswith(tag):
                    try:
                        end = read_varint(stored, at + len(tag))[1]
                    except (ValueError, IndexError):
                        bounds.append(stored)
                        continue
                    starts.add(end)
                    bounds.append(stored[: end - 1] + bytes([stored[end - 1] + 1]))
            bounds = sorted(bounds)[:1]
        return at == len(stored), min(bounds, default=None)


def _negative_zero(rest: bytes) -> tuple[int | None, bytes | None]:
    """The length of a field with -0.0 that begins here, and a lower bound for the next such field."""
    first = rest[0] if rest else 0
    if first & 7 not in NEGATIVE_ZEROS:
        return None, next((bytes([tag]) for tag in range(first, 256) if tag & 7 in NEGATIVE_ZEROS), None)
    try:
        end = read_varint(rest, 0)[1]
    except (ValueError, IndexError):
        return None, rest
    field = rest[:end] + NEGATIVE_ZEROS[first & 7]
    if field > rest:
        return None, field
    return len(field) if rest.startswith(field) else None, rest[: end - 1] + bytes([rest[end - 1] + 1])


def _fields(data: bytes) -> Iterator[bytes]:
    at = 0
    while at < len(data):
        tag, value = read_varint(data, at)
        if tag & 7 == 3:
            raise ValueError("no SDK writes groups")
        end = skip(data, value, len(data), tag)
        yield data[at:end]
        at = end


def _shortly_before(bound: bytes) -> bytes:
    """The host lists the keys after a given one, but the bound itself may be stored."""
    return bound[:-1] + bytes([bound[-1] - 1]) + PADDING if bound[-1] else bound[:-1]
