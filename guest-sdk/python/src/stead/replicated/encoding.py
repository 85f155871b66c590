"""As in all SDKs, texts and bytes are stored as they are. A number or a bool is field 1 of a message."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any, Generic, TypeVar, cast

from stead._canonical import canonical, has_one_encoding
from stead._contract import Place
from stead.message import DecodeError, Message, decode, encode
from stead.replicated.search import Search
from stead.wellknown import BoolValue, DoubleValue, Int64Value

T = TypeVar("T")
ListKeys = Callable[[Place, bytes | None, int], list[bytes]]

WRAPPERS: dict[type, Any] = {bool: BoolValue, int: Int64Value, float: DoubleValue}


class Encoding(Generic[T]):
    def __init__(self, kind: Any, where: str) -> None:
        if kind not in (str, bytes, *WRAPPERS) and not (isinstance(kind, type) and issubclass(kind, Message)):
            raise TypeError(f"{where} cannot hold {kind!r}: use str, bytes, bool, int, float or a message")
        self._kind = kind
        self._where = where

    def encode(self, value: T) -> bytes:
        kind = self._kind
        if not isinstance(value, (int, float) if kind is float else kind):
            raise TypeError(f"{self._where} takes {kind.__qualname__}, not {type(value).__qualname__}")
        if isinstance(value, str):
            return value.encode()
        if isinstance(value, bytes):
            return value
        return encode(value if isinstance(value, Message) else WRAPPERS[kind](value=value))

    def key(self, value: T, place: Place, is_stored: Callable[[Place, bytes], bool], read: ListKeys) -> bytes:
        """For an element of a set or a key of a map, which the host compares by its bytes: those of an equal value
        that is stored, or else the canonical ones."""
        given = self.encode(value)
        kind = WRAPPERS.get(self._kind, self._kind)
        if kind in (str, bytes) or has_one_encoding(kind) or is_stored(place, given):
            return given
        usual = canonical(kind, given)
        if usual != given and is_stored(place, usual):
            return usual
        return next(_equal_keys(kind, usual, place, read), usual)

    def remove(self, value: T, place: Place, remove: Callable[[Place, bytes], bool], read: ListKeys) -> bool:
        """Removes every encoding of a key, and returns whether there was one."""
        given = self.encode(value)
        kind = WRAPPERS.get(self._kind, self._kind)
        existed = remove(place, given)
        if kind in (str, bytes) or has_one_encoding(kind):
            return existed
        for key in _equal_keys(kind, canonical(kind, given), place, read):
            existed |= remove(place, key)
        return existed

    def decode(self, data: bytes) -> T:
        kind = self._kind
        if kind in (str, bytes):
            return cast(T, data.decode() if kind is str else data)
        return cast(T, decode(WRAPPERS[kind], data).value if kind in WRAPPERS else decode(kind, data))


def _equal_keys(kind: type[Message], usual: bytes, place: Place, read: ListKeys) -> Iterator[bytes]:
    for key in Search(usual).candidates(lambda after: read(place, after, 1)):
        try:
            is_equal = len(key) >= len(usual) and canonical(kind, key) == usual
        except DecodeError:
            # An unreadable key must not fail the use of another one.
            continue
        if is_equal:
            yield key
