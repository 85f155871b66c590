"""Sets and maps. They iterate in the order of the encoded elements and keys, so texts are sorted."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any, Generic, TypeVar

from stead import _host
from stead._contract import Place
from stead.replicated.encoding import Encoding, ListKeys
from stead.replicated.place import Data, Maker, maker
from stead.replicated.values import Holder

T = TypeVar("T")
K = TypeVar("K")
D = TypeVar("D", bound=Data)

#: So many keys or elements are read at once.
PAGE = 1000


def _pages(read: ListKeys, place: Place) -> Iterator[bytes]:
    after = None
    while page := read(place, after, PAGE):
        yield from page
        after = page[-1]


class GrowSet(Holder[T]):
    """A set from which nothing is removed. It costs less than a `Set` if the same elements are added again and again."""

    def _encoded(self, element: T) -> bytes:
        data = _host.current.data
        return self._encoding.key(element, self._place, data.set_contains, data.set_elements)

    def __len__(self) -> int:
        return _host.current.data.set_size(self._place)

    def __contains__(self, element: T) -> bool:
        return _host.current.data.set_contains(self._place, self._encoded(element))

    def __iter__(self) -> Iterator[T]:
        return map(self._encoding.decode, _pages(_host.current.data.set_elements, self._place))

    def add(self, element: T) -> bool:
        """Returns whether the element is new."""
        return _host.current.data.set_add(self._place, self._encoded(element))


class Set(GrowSet[T]):
    """An element that one node adds while another one removes it stays."""

    def add(self, element: T) -> bool:
        return _host.current.data.set_insert(self._place, self._encoded(element))

    def discard(self, element: T) -> bool:
        """Returns whether the element was there."""
        data = _host.current.data
        return self._encoding.remove(element, self._place, data.set_remove, data.set_elements)

    def clear(self) -> None:
        _host.current.data.set_clear(self._place)


class Map(Data, Generic[K, D]):
    """Any replicated data by keys: `Map[str, Counter]`, a map of maps, or of `Record`s. If one node removes a key while
    another one writes there, the other one's writes stay."""

    def __init__(self, place: Place, encoding: Encoding[K], make: Callable[[Place], D]) -> None:
        self._place = place
        self._encoding = encoding
        self._make = make

    @classmethod
    def _maker(cls, where: str, *arguments: Any) -> Maker:
        encoding, make = Encoding[K](arguments[0], where), maker(arguments[1], f"{where}[..]")
        return lambda place: cls(place, encoding, make)

    def _encoded(self, key: K) -> bytes:
        data = _host.current.data
        return self._encoding.key(key, self._place, data.map_contains, data.map_keys)

    def __getitem__(self, key: K) -> D:
        """The data at this key, to read and to change. They are empty if the key is not there; the first write adds it."""
        return self._make([*self._place, self._encoded(key)])

    def __delitem__(self, key: K) -> None:
        if not self.discard(key):
            raise KeyError(key)

    def __len__(self) -> int:
        return _host.current.data.map_size(self._place)

    def __contains__(self, key: K) -> bool:
        return _host.current.data.map_contains(self._place, self._encoded(key))

    def __iter__(self) -> Iterator[K]:
        return self.keys()

    def keys(self) -> Iterator[K]:
        return map(self._encoding.decode, _pages(_host.current.data.map_keys, self._place))

    def values(self) -> Iterator[D]:
        return (value for _, value in self.items())

    def items(self) -> Iterator[tuple[K, D]]:
        for key in _pages(_host.current.data.map_keys, self._place):
            yield self._encoding.decode(key), self._make([*self._place, key])

    def discard(self, key: K) -> bool:
        """Returns whether the key was there."""
        data = _host.current.data
        return self._encoding.remove(key, self._place, data.map_remove, data.map_keys)

    def clear(self) -> None:
        _host.current.data.map_clear(self._place)
