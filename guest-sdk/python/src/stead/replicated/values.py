"""Data without elements."""

from __future__ import annotations

from typing import Any, Final, Generic, TypeVar

from stead import _host
from stead._contract import ByCustom, ByCustomOrNext, ByReverseTime, ByTime, Place, RegisterClock, Tally
from stead.rejection import Code, Rejected
from stead.replicated.encoding import Encoding
from stead.replicated.place import Data, Maker

T = TypeVar("T")


def int64(n: int) -> int:
    if not isinstance(n, int):
        raise TypeError(f"a counter or a clock takes int, not {type(n).__qualname__}")
    if not -(2**63) <= n < 2**63:
        raise Rejected(Code.RESOURCE_EXHAUSTED, f"{n} exceeds the range of 64 bits")
    return n


class Counter(Data):
    """A whole number of 64 bits, to which all nodes may add."""

    @property
    def value(self) -> int:
        return _host.current.data.counter(self._place)

    def add(self, n: int) -> int:
        """Returns the new value."""
        return _host.current.data.counter_add(self._place, int64(n))


class GrowCounter(Counter):
    """A counter that only grows."""

    def add(self, n: int) -> int:
        if n < 0:
            raise ValueError(f"a GrowCounter cannot add {n}: use a Counter")
        return super().add(n)


class Flag(Data):
    """It is false at first, and stays true once a node has enabled it."""

    @property
    def is_enabled(self) -> bool:
        return _host.current.data.flag(self._place)

    def __bool__(self) -> bool:
        return self.is_enabled

    def enable(self) -> None:
        _host.current.data.flag_enable(self._place)


class Clock:
    """Decides which value of a register counts. Use one kind of clock for a register."""

    #: The last value counts.
    TIME: Final = ByTime()
    #: The first value counts.
    REVERSE_TIME: Final = ByReverseTime()

    @staticmethod
    def custom(n: int) -> RegisterClock:
        """The value with the greatest number counts."""
        return ByCustom(int64(n))

    @staticmethod
    def custom_or_next(n: int) -> RegisterClock:
        """As `custom`, but the number is at least one more than that of the present value."""
        return ByCustomOrNext(int64(n))


class Holder(Data, Generic[T]):
    """The base of the types that hold values of one type."""

    def __init__(self, place: Place, encoding: Encoding[T]) -> None:
        self._place = place
        self._encoding = encoding

    @classmethod
    def _maker(cls, where: str, *arguments: Any) -> Maker:
        encoding = Encoding[T](arguments[0], where)
        return lambda place: cls(place, encoding)


class Register(Holder[T]):
    """One value. If nodes write at the same time, a `Clock` decides."""

    def get(self) -> T | None:
        """None if nothing was written."""
        data = _host.current.data.register(self._place)
        return None if data is None else self._encoding.decode(data)

    def set(self, value: T, clock: RegisterClock = Clock.TIME) -> bool:
        """Returns whether the value counts now. If not, nothing has changed."""
        if not isinstance(clock, RegisterClock):
            raise TypeError(f"{clock!r} is no clock: use one of `Clock`, such as Clock.custom(7)")
        return _host.current.data.register_set(self._place, self._encoding.encode(value), clock)


class Votes(Data):
    """One vote of each node of the cluster."""

    @property
    def tally(self) -> Tally:
        return _host.current.data.votes(self._place)

    def vote(self, vote: bool) -> None:
        """Sets the vote of the node that runs this command. The vote ends when the node restarts or leaves the cluster."""
        _host.current.data.vote(self._place, bool(vote))
