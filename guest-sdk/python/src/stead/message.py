"""Protobuf messages as classes with typed fields. `stead build` writes them from a .proto:

    class LineItem(Message, name="shop.v1.LineItem"):
        product_id: str = field(1, "string")
        quantity: int = field(2, "int32")

A message is created with keywords, compared by its fields, and taken apart by `match`. A field without a
value has that of its type, or `None` if the .proto says `optional`, or for a message or a member of a oneof.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, make_dataclass
from enum import IntEnum
from typing import Any, ClassVar, TypeVar, cast, dataclass_transform

M = TypeVar("M", bound="Message")


class Enum(IntEnum):
    """An enum of a .proto. A number that has no name in it stays an `int`."""


class DecodeError(ValueError):
    """The bytes are not a message of this type."""


#: A scalar type of protobuf, or a function that returns the class of a message or an enum.
Kind = str | Callable[[], type["Message"] | type[Enum]]


@dataclass(slots=True, eq=False, repr=False)
class Field:
    """What the codec knows about a field."""

    number: int
    kind: Kind
    key: str | None
    repeated: bool
    packed: bool
    optional: bool
    oneof: str | None
    attribute: str = ""
    native: bool = False
    appended: bool = False

    def is_set(self, value: Any) -> bool:
        has_presence = self.optional or self.oneof is not None or isinstance(value, Message)
        has_presence |= self.native and not self.repeated and self.key is None
        return value is not None and (has_presence or bool(value))


def field(
    number: int,
    kind: Kind,
    *,
    key: str | None = None,
    repeated: bool = False,
    packed: bool = True,
    optional: bool = False,
    oneof: str | None = None,
    native: bool = False,
    appended: bool = False,
) -> Any:
    """Declares a field. `key` is the type of a map's keys, and `oneof` the name of the group of which at most
    one member is set. A `native` field is decoded as a `datetime` or a `timedelta`. An `appended` one has
    `(stead.child_table) = APPEND`."""
    return Field(number, kind, key, repeated, packed, optional, oneof, native=native, appended=appended)


class _OfDataclass:
    """Makes `dataclasses.replace` and `fields` work, as `dataclass_transform` promises. Made at the first use, because
    that takes long."""

    def __set_name__(self, _: type, name: str) -> None:
        self.name = name

    def __get__(self, _: object, kind: type[Message]) -> Any:
        fields = [(name, object) for name in kind.__slots__]
        twin = make_dataclass("Twin", fields, namespace={"__doc__": "-"}, init=False, repr=False, eq=False)
        value = getattr(twin, self.name)
        setattr(kind, self.name, value)
        return value


@dataclass_transform(kw_only_default=True, eq_default=True)
class _MessageType(type):
    def __new__(
        mcs, class_name: str, bases: tuple[type, ...], namespace: dict[str, Any], *, name: str = ""
    ) -> _MessageType:
        fields = {key: value for key, value in namespace.items() if isinstance(value, Field)}
        for attribute, declared in fields.items():
            declared.attribute = attribute
            del namespace[attribute]
        names = tuple(fields)
        namespace.update(
            __slots__=names,
            __fields__=tuple(sorted(fields.values(), key=lambda declared: declared.number)),
            __type_name__=name,
            __decode_usual__=None,
            __dataclass_fields__=_OfDataclass(),
            __dataclass_params__=_OfDataclass(),
        )
        if bases:
            from stead import _codec

            namespace.update(_codec.UNPREPARED)
        return super().__new__(mcs, class_name, bases, namespace)


class Message(metaclass=_MessageType):
    """The base of all messages."""

    __slots__: ClassVar[tuple[str, ...]]
    __type_name__: ClassVar[str]
    __fields__: ClassVar[tuple[Field, ...]]
    __encode__: ClassVar[Callable[[Any], bytes]]
    __decode__: ClassVar[Callable[[bytes, int, int], Any]]
    #: In a component: a faster decoder for what encoders write, which gives None for anything else.
    __decode_usual__: ClassVar[Callable[[bytes], Any] | None]

    def __eq__(self, other: object) -> bool:
        if type(other) is not type(self):
            return NotImplemented
        return all(getattr(self, name) == getattr(other, name) for name in self.__slots__)

    # A message can change.
    __hash__ = None  # type: ignore[assignment]

    def __repr__(self) -> str:
        by_name = {declared.attribute: declared for declared in self.__fields__}
        values = ((name, getattr(self, name)) for name in self.__slots__)
        shown = [f"{name}={value!r}" for name, value in values if by_name[name].is_set(value)]
        return f"{type(self).__qualname__}({', '.join(shown)})"

    def __replace__(self: M, /, **changes: Any) -> M:
        return type(self)(**{name: getattr(self, name) for name in self.__slots__} | changes)

    def __copy__(self: M) -> M:
        return self.__replace__()

    def __reduce__(self) -> Any:
        return decode, (type(self), encode(self))


def encode(message: Message) -> bytes:
    """The message in protobuf's binary encoding. Raises a `TypeError` that names the field if a value does not
    fit its type."""
    try:
        return type(message).__encode__(message)
    except Exception:
        from stead import _codec

        fault = _codec.fault(message)
        if fault is None:
            raise
    raise TypeError(fault)


def decode(kind: type[M], data: bytes) -> M:
    """Reads a message from its binary encoding, or raises a `DecodeError`."""
    usual = kind.__decode_usual__
    message: M | None = None if usual is None else usual(data)
    if message is not None:
        return message
    try:
        return cast(M, kind.__decode__(data, 0, len(data)))
    except (ValueError, IndexError, RecursionError) as error:
        reason = "it ends within a field" if isinstance(error, IndexError) else str(error)
    raise DecodeError(f"not a valid {kind.__type_name__}: {reason}")
