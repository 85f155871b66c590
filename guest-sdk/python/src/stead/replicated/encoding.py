"""As in all SDKs, texts and bytes are stored as they are. A number or a bool is field 1 of a message."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Generic, TypeVar, cast

from stead._canonical import canonical
from stead._contract import Place
from stead.message import Message, decode, encode
from stead.wellknown import BoolValue, DoubleValue, Int64Value

T = TypeVar("T")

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

    def key(self, value: T, place: Place, is_stored: Callable[[Place, bytes], bool]) -> bytes:
        """For an element of a set or a key of a map, which the host compares by its bytes: the same for equal values,
        unless `is_stored` finds those of an older SDK."""
        given = self.encode(value)
        if self._kind in (str, bytes):
            return given
        data = canonical(WRAPPERS.get(self._kind, self._kind), given)
        return given if data == given or is_stored(place, given) else data

    def decode(self, data: bytes) -> T:
        kind = self._kind
        if kind in (str, bytes):
            return cast(T, data.decode() if kind is str else data)
        return cast(T, decode(WRAPPERS[kind], data).value if kind in WRAPPERS else decode(kind, data))
