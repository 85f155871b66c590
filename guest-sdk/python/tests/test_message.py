"""Messages: what users see of them, and that Google's library reads and writes the same."""

from __future__ import annotations

import copy
import importlib
import math
import random
import sys
from pathlib import Path
from typing import Any

import pytest
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory
from stead.build.generate import Generator
from stead.message import DecodeError, Enum, Message, decode, encode, field

SCALARS = {
    "double": 1,
    "float": 2,
    "int64": 3,
    "uint64": 4,
    "int32": 5,
    "fixed64": 6,
    "fixed32": 7,
    "bool": 8,
    "string": 9,
    "bytes": 12,
    "uint32": 13,
    "sfixed32": 15,
    "sfixed64": 16,
    "sint32": 17,
    "sint64": 18,
}
MESSAGE, ENUM, OPTIONAL, REPEATED = 11, 14, 1, 3


class Color(Enum):
    NONE = 0
    RED = 1


class Item(Message, name="shop.Item"):
    name: str = field(1, "string")
    quantity: int = field(2, "int32")
    color: Color = field(3, lambda: Color)
    gift: Item | None = field(4, lambda: Item)


class Choice(Message, name="shop.Choice"):
    text: str | None = field(1, "string", oneof="value")
    item: Item | None = field(2, lambda: Item, oneof="value")


class Flags(Message, name="shop.Flags"):
    ok: bool = field(1, "bool")
    maybe: bool | None = field(2, "bool", optional=True)
    each: list[bool] = field(3, "bool", repeated=True)
    named: dict[str, bool] = field(4, "bool", key="string")


def test_a_message_is_compared_shown_and_copied_by_its_fields() -> None:
    item = Item(name="kettle", quantity=2, gift=Item())
    assert item == Item(name="kettle", quantity=2, gift=Item())
    assert item != Item(name="kettle")
    assert repr(item) == "Item(name='kettle', quantity=2, gift=Item())"
    copied = copy.copy(item)
    copied.quantity = 3
    assert item.quantity == 2
    match item:
        case Item(name=name, gift=Item()):
            assert name == "kettle"


def test_a_field_that_is_unknown_is_passed_over() -> None:
    class Newer(Message, name="shop.Item"):
        name: str = field(1, "string")
        price: float = field(9, "double")
        tags: list[str] = field(10, "string", repeated=True)

    data = encode(Newer(name="kettle", price=3.5, tags=["hot", "new"]))
    assert decode(Item, data) == Item(name="kettle")


def test_an_unknown_number_of_an_enum_stays_a_number() -> None:
    item = decode(Item, b"\x18\x07")
    assert item.color == 7 and encode(item) == b"\x18\x07"
    assert decode(Item, b"\x18\x01").color is Color.RED


def test_a_message_in_two_parts_is_merged() -> None:
    data = encode(Item(gift=Item(name="cup"))) + encode(Item(gift=Item(quantity=3)))
    assert decode(Item, data) == Item(gift=Item(name="cup", quantity=3))


def test_the_last_member_of_a_oneof_counts() -> None:
    data = encode(Choice(text="a")) + encode(Choice(item=Item()))
    assert decode(Choice, data) == Choice(item=Item())
    assert decode(Choice, encode(Choice(text=""))) == Choice(text="")


@pytest.mark.parametrize(
    ("message", "fault"),
    [
        (Item(name=3), "Item.name is 3; it must be a str"),  # type: ignore[arg-type]
        (Item(quantity=1 << 31), "Item.quantity is 2147483648, which does not fit into int32"),
        (Item(gift=Item(quantity="2")), "Item.quantity is '2'; it must be an int"),  # type: ignore[arg-type]
        (Item(name="\ud800"), "Item.name cannot be encoded as UTF-8: surrogates not allowed"),
        (Choice(text="a", item=Item()), "Choice.item and text are both set, and belong to the oneof value"),
    ],
)
def test_a_value_that_does_not_fit_is_named(message: Message, fault: str) -> None:
    with pytest.raises(TypeError) as raised:
        encode(message)
    assert str(raised.value) == fault


@pytest.mark.parametrize("value", ["false", "No", b"0"])
def test_a_text_that_says_no_does_not_become_true(value: Any) -> None:
    for name, given in {"ok": value, "maybe": value, "each": [value], "named": {"a": value}}.items():
        with pytest.raises(TypeError, match=rf"Flags\.{name}.* must be a bool"):
            encode(Flags(**{name: given}))


def test_a_bool_takes_other_values_as_an_if_does_and_is_unset_by_none() -> None:
    for number in (0, 2, "", "Ada", [1]):
        given, wanted = (Flags(ok=v, maybe=v, each=[v], named={"a": v}) for v in (number, bool(number)))
        assert encode(given) == encode(wanted) and decode(Flags, encode(given)) == wanted
    assert encode(Flags(ok=None)) == b""


def test_bytes_that_are_no_message_are_refused() -> None:
    data = encode(Item(name="kettle", quantity=300, gift=Item(name="cup")))
    for end in (1, 4, 9, len(data) - 1):
        with pytest.raises(DecodeError, match=r"not a valid shop\.Item"):
            decode(Item, data[:end])
    for wrong in (b"\x0a\x02\xff\xff", b"\x00\x01", b"\x0f", b"\x10" + b"\xff" * 11, b"\x22\x02\x10\x80"):
        with pytest.raises(DecodeError):
            decode(Item, wrong)


def everything() -> Any:
    """A .proto with fields of all types, alone, repeated, optional, in maps and in a oneof."""
    file = descriptor_pb2.FileDescriptorProto(name="every/thing.proto", package="every", syntax="proto3")
    color = file.enum_type.add(name="Color")
    color.value.add(name="NONE", number=0)
    color.value.add(name="RED", number=-1)
    message = file.message_type.add(name="Thing")
    kinds = [(name, number, "") for name, number in SCALARS.items()]
    kinds += [("color", ENUM, ".every.Color"), ("thing", MESSAGE, ".every.Thing")]
    message.oneof_decl.add(name="choice")
    for at, (name, number, type_name) in enumerate(kinds):
        options = {"type": number, "type_name": type_name or None}
        message.field.add(name=f"one_{name}", number=1 + at, label=OPTIONAL, **options)
        message.field.add(name=f"many_{name}", number=101 + at, label=REPEATED, **options)
        message.field.add(name=f"either_{name}", number=201 + at, label=OPTIONAL, oneof_index=0, **options)
        entry = message.nested_type.add(name=f"By{name.title()}Entry")
        entry.options.map_entry = True
        entry.field.add(name="key", number=1, label=OPTIONAL, type=SCALARS["string"])
        entry.field.add(name="value", number=2, label=OPTIONAL, **options)
        of = f".every.Thing.{entry.name}"
        message.field.add(name=f"by_{name}", number=301 + at, label=REPEATED, type=MESSAGE, type_name=of)
    for at, (name, number, type_name) in enumerate(kinds[:-1]):
        options = {"type": number, "type_name": type_name or None, "oneof_index": 1 + at, "proto3_optional": True}
        message.field.add(name=f"maybe_{name}", number=401 + at, label=OPTIONAL, **options)
        message.oneof_decl.add(name=f"_maybe_{name}")
    return file


def some(kind: str, numbers: random.Random, depth: int, thing: Any) -> Any:
    match kind:
        case "bool":
            return numbers.random() < 0.5
        case "string":
            return numbers.choice(["", "kettle", "süß ☕", "x" * 200])
        case "bytes":
            return numbers.randbytes(numbers.choice([0, 3, 200]))
        case "double":
            return numbers.choice([0.0, 1.5, -math.pi, math.inf])
        case "float":
            return numbers.choice([0.0, 1.5, -0.25])
        case "color":
            return numbers.choice([0, -1, 7])
        case "thing":
            return fill(thing(), numbers, depth + 1, thing)
    bits = 32 if "32" in kind else 64
    low, high = (0, 1 << bits) if kind[0] in "uf" else (-(1 << bits - 1), 1 << bits - 1)
    return numbers.choice([0, 1, 127, 128, low, high - 1, numbers.randrange(low, high)])


def fill(message: Any, numbers: random.Random, depth: int, thing: Any) -> Any:
    """Sets some fields of a message of Google's library."""
    for each in message.DESCRIPTOR.fields:
        if numbers.random() < 0.6 or depth > 2:
            continue
        how, kind = each.name.split("_", 1)
        values = [some(kind, numbers, depth, thing) for _ in range(3)]
        if how == "many":
            getattr(message, each.name).extend(values)
        elif how == "by" and kind == "thing":
            for key, value in zip("abc", values, strict=True):
                message.by_thing[key].CopyFrom(value)
        elif how == "by":
            getattr(message, each.name).update(zip("abc", values, strict=True))
        elif kind == "thing":
            getattr(message, each.name).CopyFrom(values[0])
        else:
            setattr(message, each.name, values[0])
    return message


def test_googles_library_reads_and_writes_the_same(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    file = everything()
    pool = descriptor_pool.DescriptorPool()
    pool.Add(file)
    theirs = message_factory.GetMessageClass(pool.FindMessageTypeByName("every.Thing"))
    Generator(descriptor_pb2.FileDescriptorSet(file=[file]).SerializeToString()).write(tmp_path / "generated")
    monkeypatch.syspath_prepend(tmp_path)
    ours = importlib.import_module("generated.every.thing").Thing
    numbers = random.Random(7)
    for _ in range(200):
        message = fill(theirs(), numbers, 0, theirs)
        read = decode(ours, message.SerializeToString())
        written = theirs.FromString(encode(read))
        assert written == message
        assert decode(ours, encode(read)) == read
    for name in [name for name in sys.modules if name.partition(".")[0] == "generated"]:
        del sys.modules[name]
