"""The data are in the host. An object in a function knows only their place within the entity."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, ClassVar, get_args, get_origin, get_type_hints

from stead._contract import Place

#: Makes the object for the data at a place.
Maker = Callable[[Place], Any]


class Data:
    """The base of all replicated types."""

    def __init__(self, place: Place) -> None:
        self._place = place

    @classmethod
    def _maker(cls, where: str, *arguments: Any) -> Maker:
        """`arguments` are those of the annotation, and `where` names it in errors."""
        return cls


def maker(annotation: Any, where: str) -> Maker:
    kind, arguments = get_origin(annotation) or annotation, get_args(annotation)
    if not (isinstance(kind, type) and issubclass(kind, Data)):
        raise TypeError(f"{where} is not replicated: use a type of stead.replicated, or ClassVar for a constant")
    if len(arguments) != len(getattr(kind, "__parameters__", ())):
        raise TypeError(f"{where} does not say what it holds: write it like Set[str] or Map[str, Counter]")
    return kind._maker(where, *arguments)


_FIELDS: dict[type, dict[str, Maker]] = {}


class Record(Data):
    """Several fields as the value of a map. A subclass declares them as an entity does, and may have methods."""

    def __init__(self, place: Place) -> None:
        for name, make in _FIELDS[type(self)].items():
            vars(self)[name] = make([*place, name.encode()])

    @classmethod
    def _maker(cls, where: str, *arguments: Any) -> Maker:
        if cls.__init__ is not Record.__init__:
            raise TypeError(f"{cls.__qualname__} cannot have an __init__: replicated data begin empty")
        if cls not in _FIELDS:
            # A record may have a map of its own type.
            _FIELDS[cls] = {}
            try:
                for name, annotation in get_type_hints(cls).items():
                    if ClassVar not in (annotation, get_origin(annotation)):
                        _FIELDS[cls][name] = maker(annotation, f"{cls.__qualname__}.{name}")
            except Exception:
                del _FIELDS[cls]
                raise
        return cls

    # A type checker that saw it would allow every attribute.
    if not TYPE_CHECKING:

        def __setattr__(self, name: str, value: object) -> None:
            raise AttributeError(
                f"{type(self).__qualname__}.{name} cannot be assigned: change replicated data by their methods"
            )
