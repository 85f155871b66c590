"""The data of a replicated entity under test, on one node."""

from __future__ import annotations

from typing import Any

from stead._contract import ByCustom, ByReverseTime, ByTime, Place, RegisterClock, Tally
from stead.rejection import Code, Rejected
from stead.replicated.values import int64

KEY_BYTES_MAX = 64 * 1024
KEYS_MAX = 15

#: A place, the name of a type, and in a set the element.
Path = tuple[bytes | str, ...]


class FakeData:
    def __init__(self) -> None:
        self.now_ms = 0
        #: The values never change.
        self.parts: dict[Path, Any] = {}

    def counter(self, at: Place) -> int:
        return int(self.parts.get((*at, "counter"), 0))

    def counter_add(self, at: Place, n: int) -> int:
        if n:
            self._put(at, ("counter",), int64(self.counter(at) + n))
        return self.counter(at)

    def flag(self, at: Place) -> bool:
        return (*at, "flag") in self.parts

    def flag_enable(self, at: Place) -> None:
        self._put(at, ("flag",), True)

    def register(self, at: Place) -> bytes | None:
        return self.parts.get((*at, "register"))

    def register_set(self, at: Place, value: bytes, clock: RegisterClock) -> bool:
        present = self.parts.get((*at, "clock"))
        number = getattr(clock, "value", self.now_ms if isinstance(clock, ByTime) else -self.now_ms)
        if present is not None:
            if isinstance(clock, ByReverseTime) or (isinstance(clock, ByCustom) and number < present):
                return False
            if not isinstance(clock, ByCustom):
                number = max(number, present + 1)
        self._put(at, ("clock",), number)
        self._put(at, ("register",), value)
        return True

    def set_size(self, at: Place) -> int:
        return len(self._keys((*at, "set")))

    def set_contains(self, at: Place, element: bytes) -> bool:
        return (*at, "set", element) in self.parts

    def set_elements(self, at: Place, after: bytes | None, most: int) -> list[bytes]:
        return self._keys((*at, "set"), after)[:most]

    def set_insert(self, at: Place, element: bytes) -> bool:
        return self._put(at, ("set", element), True)

    set_add = set_insert

    def set_remove(self, at: Place, element: bytes) -> bool:
        return self._remove((*at, "set", element))

    def set_clear(self, at: Place) -> None:
        self._remove((*at, "set"))

    def map_size(self, at: Place) -> int:
        return len(self._keys(tuple(at)))

    def map_contains(self, at: Place, key: bytes) -> bool:
        return bool(self._below((*at, key)))

    def map_keys(self, at: Place, after: bytes | None, most: int) -> list[bytes]:
        return self._keys(tuple(at), after)[:most]

    def map_remove(self, at: Place, key: bytes) -> bool:
        return self._remove((*at, key))

    def map_clear(self, at: Place) -> None:
        self._remove(tuple(at))

    def votes(self, at: Place) -> Tally:
        mine = self.parts.get((*at, "vote"), False)
        return Tally(int(mine), 1, mine)

    def vote(self, at: Place, vote: bool) -> None:
        self._put(at, ("vote",), vote)

    def _put(self, at: Place, part: Path, value: object) -> bool:
        """Returns whether the part is new."""
        path = (*at, *part)
        if len(at) > KEYS_MAX:
            raise Rejected(Code.RESOURCE_EXHAUSTED, f"maps are nested at most {KEYS_MAX - 1} deep")
        if max(map(len, path)) > KEY_BYTES_MAX:
            raise Rejected(Code.RESOURCE_EXHAUSTED, f"a key or an element has at most {KEY_BYTES_MAX} bytes")
        is_new = path not in self.parts
        self.parts[path] = value
        return is_new

    def _below(self, prefix: Path) -> list[Path]:
        return [path for path in self.parts if path[: len(prefix)] == prefix]

    def _remove(self, prefix: Path) -> bool:
        paths = self._below(prefix)
        for path in paths:
            del self.parts[path]
        return bool(paths)

    def _keys(self, prefix: Path, after: bytes | None = None) -> list[bytes]:
        keys = {path[len(prefix)] for path in self._below(prefix)}
        return sorted(key for key in keys if isinstance(key, bytes) and (after is None or key > after))
