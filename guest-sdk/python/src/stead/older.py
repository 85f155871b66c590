"""The events that a function reads: those of its present types, and older ones, which become new."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Any

from stead._contract import Encoded
from stead.function import named_types, parameter_types
from stead.message import Message, decode

#: Makes an event of an older one, or several in a list, or nothing. It depends on nothing but the event.
Older = Callable[[Any], Message | Sequence[Message] | None]


class EventTypes:
    __slots__ = ("name", "known", "older")

    def __init__(self, name: str, known: dict[str, type[Message]], functions: Sequence[Older]) -> None:
        #: What the function with these events is called.
        self.name = name
        self.known = known
        #: The older types, and the functions for their events.
        self.older: dict[str, tuple[type[Message], Older]] = {}
        results: dict[str, dict[str, type[Message]]] = {}
        for function in functions:
            made = _results(function)
            for old, kind in parameter_types(function, 0).items():
                if old in known or old in self.older:
                    where = "an event of" if old in known else "given to two functions for older events of"
                    raise TypeError(
                        f"{kind.__qualname__} is {where} {name}: {function.__qualname__} cannot take it too"
                    )
                self.older[old] = kind, function
                results[old] = made
        for old, made in results.items():
            for result in made.keys() - known.keys() - self.older.keys():
                raise TypeError(
                    f"{self.older[old][1].__qualname__} returns a {made[result].__qualname__}, which is no event of {name}"
                )
        later = set(results)
        for _ in results:
            later = {result for old in later for result in results[old] if result in results}
        if later:
            names = " and ".join(sorted(self.older[old][1].__qualname__ for old in later))
            raise TypeError(f"{name}: the functions for older events lead in a circle: {names}")

    def read(self, event: Encoded) -> Iterator[Message]:
        """The event, or what has become of it. Raises a `ValueError` if its type is unknown."""
        if event.type_name in self.known:
            yield decode(self.known[event.type_name], event.data)
        elif event.type_name in self.older:
            yield from self._become(decode(self.older[event.type_name][0], event.data))
        else:
            raise ValueError(f"no event of {self.name}: one is of type {event.type_name}")

    def successors(self, name: str) -> list[str]:
        """The present types that events of this type may become."""
        if name not in self.older:
            return [name]
        return sorted({each for result in _results(self.older[name][1]) for each in self.successors(result)})

    def _become(self, event: Message) -> Iterator[Message]:
        found = self.older.get(event.__type_name__)
        if found is None:
            yield event
            return
        made = found[1](event)
        for each in [made] if isinstance(made, Message) else made or ():
            yield from self._become(each)


def _results(function: Older) -> dict[str, type[Message]]:
    annotation = function.__annotations__.get("return")
    if annotation in (None, "None") and "return" in function.__annotations__:
        return {}
    return named_types(annotation, function.__globals__, f"the result of {function.__qualname__}")
